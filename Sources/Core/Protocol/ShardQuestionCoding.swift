internal import HoldfastEntities
internal import HoldfastPrimitives

// The encoding of requests about shards; see `docs/reference/wire-protocol.md`.

/// Says what a request about a shard asks for.
private enum ShardTag {
    static let events: UInt8 = 2
    static let settle: UInt8 = 4
    static let status: UInt8 = 5
    static let traces: UInt8 = 6
    static let erasureProgress: UInt8 = 8
    static let activate: UInt8 = 9
    static let checkpointReplicas: UInt8 = 10
    static let erasures: UInt8 = 11
    static let entities: UInt8 = 13
    static let work: UInt8 = 14
    static let setKeyWindow: UInt8 = 15
    static let erase: UInt8 = 16
    static let flow: UInt8 = 17
}

/// Says where a page of events begins.
private enum StartTag {
    static let oldest: UInt8 = 0
    static let after: UInt8 = 1
    static let end: UInt8 = 2
}

/// Says what a list returns.
private enum ResultTag {
    static let states: UInt8 = 0
    static let revisions: UInt8 = 1
    static let ranking: UInt8 = 2
    static let aggregate: UInt8 = 3
    static let groups: UInt8 = 4
    static let idsWithoutEvents: UInt8 = 5
}

/// Says which work items are listed.
private enum FilterTag {
    static let outbox: UInt8 = 0
    static let timers: UInt8 = 1
    static let flow: UInt8 = 2
}

extension ByteWriter {
    mutating func write(_ question: ShardQuestion) {
        writeShort(question.kind)
        write(question.shard)
        write(question.consistency)
        switch question.content {
        case .read(let read): write(read)
        case .operation(let operation): write(operation)
        }
    }

    private mutating func write(_ read: ShardRead) {
        switch read {
        case .entities(let selection):
            write(ShardTag.entities)
            write(selection)
        case .events(let selection):
            write(ShardTag.events)
            write(selection)
        case .work(let after, let isParkedOnly, let filter):
            write(ShardTag.work)
            write(after)
            write(isParkedOnly)
            write(filter != nil)
            if let filter { write(filter) }
        case .flow(let wait):
            write(ShardTag.flow)
            writeShort(wait.entity)
            write(wait.index.rawValue)
            write(wait.milliseconds)
        case .status: write(ShardTag.status)
        case .traces(let entity):
            write(ShardTag.traces)
            writeShort(entity)
        case .erasureProgress(let index):
            write(ShardTag.erasureProgress)
            write(index.rawValue)
        case .erasures(let first):
            write(ShardTag.erasures)
            write(first)
        }
    }

    private mutating func write(_ operation: ShardOperation) {
        switch operation {
        case .settle(let work, let isDropped):
            write(ShardTag.settle)
            write(work)
            write(isDropped)
        case .erase(let request):
            write(ShardTag.erase)
            writeShort(request.entity)
            writeLong(request.traces)
            write(request.key != nil)
            if let key = request.key { writeShort(key) }
            write(request.expectedRevision != nil)
            if let revision = request.expectedRevision { write(revision) }
        case .activate(let version, let isDryRun):
            write(ShardTag.activate)
            write(version)
            write(isDryRun)
        case .checkpointReplicas: write(ShardTag.checkpointReplicas)
        case .setKeyWindow(let change):
            write(ShardTag.setKeyWindow)
            write(change.seconds)
            write(change.keepsLonger)
        }
    }

    private mutating func write(_ selection: EntitySelection) {
        writeShort(selection.after)
        writeShort(selection.prefix)
        // The tag follows a zero byte in the condition's field.
        writeShort(Array(selection.condition.utf8) + (selection.tag.isEmpty ? [] : [0] + selection.tag))
        write(selection.limit)
        writeShort(selection.select)
        switch selection.result {
        case .states: write(ResultTag.states)
        case .revisions: write(ResultTag.revisions)
        case .ranking: write(ResultTag.ranking)
        case .aggregate: write(ResultTag.aggregate)
        case .groups: write(ResultTag.groups)
        case .idsWithoutEvents: write(ResultTag.idsWithoutEvents)
        }
        for text in selection.result.texts { writeShort(text) }
    }

    private mutating func write(_ selection: EventSelection) {
        switch selection.start {
        case .oldest: write(StartTag.oldest)
        case .after(let cursor):
            write(StartTag.after)
            write(cursor)
        case .end: write(StartTag.end)
        }
        write(selection.limit)
        write(UInt16(clamping: selection.types.count))
        for type in selection.types.prefix(Int(UInt16.max)) { writeShort(type) }
    }

    private mutating func write(_ filter: WorkFilter) {
        switch filter {
        case .outbox: write(FilterTag.outbox)
        case .timers(let entity):
            write(FilterTag.timers)
            writeShort(entity)
        case .flow(let entity, let index):
            write(FilterTag.flow)
            writeShort(entity)
            write(index.rawValue)
        }
    }

    mutating func write(_ cursor: LogCursor) {
        write(cursor.index.rawValue)
        write(cursor.term.rawValue)
        write(cursor.passed)
    }
}

extension ByteReader {
    mutating func readShardQuestion() throws(MalformedBytes) -> ShardQuestion {
        let kind = try readShortString()
        let shard = try read(UInt32.self)
        let consistency = try readConsistency()
        return ShardQuestion(kind: kind, shard: shard, try readContent(), consistency: consistency)
    }

    private mutating func readContent() throws(MalformedBytes) -> ShardQuestion.Content {
        switch try read(UInt8.self) {
        case ShardTag.entities: return .read(.entities(try readEntitySelection()))
        case ShardTag.events: return .read(.events(try readEventSelection()))
        case ShardTag.work:
            let after = try read(UInt64.self)
            let isParkedOnly = try readBool()
            let filter = try readBool() ? try readWorkFilter() : nil
            return .read(.work(after: after, isParkedOnly: isParkedOnly, filter: filter))
        case ShardTag.flow:
            return .read(
                .flow(FlowWait(entity: try readShortString(), index: try readIndex(), milliseconds: try read())))
        case ShardTag.status: return .read(.status)
        case ShardTag.traces: return .read(.traces(of: try readShort()))
        case ShardTag.erasureProgress: return .read(.erasureProgress(at: try readIndex()))
        case ShardTag.erasures: return .read(.erasures(from: try read()))
        case ShardTag.settle: return .operation(.settle(work: try read(), isDropped: try readBool()))
        case ShardTag.erase:
            var request = ErasureRequest(entity: try readShort(), traces: try readLong(limit: Self.fieldBytesMax))
            if try readBool() { request.key = try readShort() }
            if try readBool() { request.expectedRevision = try read(UInt64.self) }
            return .operation(.erase(request))
        case ShardTag.activate: return .operation(.activate(version: try read(), isDryRun: try readBool()))
        case ShardTag.checkpointReplicas: return .operation(.checkpointReplicas)
        case ShardTag.setKeyWindow: return .operation(.setKeyWindow(try readKeyWindowChange()))
        case let other: throw MalformedBytes("request \(other) about a shard is not known")
        }
    }

    private mutating func readEntitySelection() throws(MalformedBytes) -> EntitySelection {
        var selection = EntitySelection(
            after: try readShort(), prefix: try readShort(), condition: try readShortString(), limit: try read())
        let condition = Array(selection.condition.utf8)
        if let zero = condition.firstIndex(of: 0), condition[(zero + 1)...].first == UInt8(ascii: "@") {
            selection.condition = String(decoding: condition[..<zero], as: UTF8.self)
            selection.tag = Array(condition[(zero + 1)...])
        } else if condition.suffix(2).elementsEqual([0, UInt8(ascii: ":")]) {
            // Release 0.11 marks a list with parameters like this.
            selection.condition = String(decoding: condition.dropLast(2), as: UTF8.self)
        }
        selection.select = try readShortString()
        selection.result =
            switch try read(UInt8.self) {
            case ResultTag.states: .states
            case ResultTag.revisions: .revisions
            case ResultTag.idsWithoutEvents: .idsWithoutEvents
            case ResultTag.ranking: .ranking(order: try readShortString())
            case ResultTag.aggregate:
                .aggregate(sum: try readShortString(), min: try readShortString(), max: try readShortString())
            case ResultTag.groups:
                .groups(
                    by: try readShortString(), sum: try readShortString(), min: try readShortString(),
                    max: try readShortString())
            case let other: throw MalformedBytes("result \(other) of a list is not known")
            }
        return selection
    }

    private mutating func readEventSelection() throws(MalformedBytes) -> EventSelection {
        let start: EventSelection.Start =
            switch try read(UInt8.self) {
            case StartTag.oldest: .oldest
            case StartTag.after: .after(try readLogCursor())
            case StartTag.end: .end
            case let other: throw MalformedBytes("a feed cannot begin at \(other)")
            }
        var selection = EventSelection(start: start, limit: try read())
        for _ in 0..<(try read(UInt16.self)) { selection.types.append(try readShortString()) }
        return selection
    }

    private mutating func readWorkFilter() throws(MalformedBytes) -> WorkFilter {
        switch try read(UInt8.self) {
        case FilterTag.outbox: return .outbox
        case FilterTag.timers: return .timers(of: try readShortString())
        case FilterTag.flow: return .flow(of: try readShortString(), try readIndex())
        case let other: throw MalformedBytes("a shard's work cannot be filtered by \(other)")
        }
    }

    private mutating func readKeyWindowChange() throws(MalformedBytes) -> KeyWindowChange {
        let seconds = try read(Int64.self)
        let keepsLonger = try readBool()
        do throws(Failure) { return try KeyWindowChange(seconds: seconds, keepsLonger: keepsLonger) } catch {
            throw MalformedBytes(error.message)
        }
    }

    mutating func readLogCursor() throws(MalformedBytes) -> LogCursor {
        LogCursor(index: try readIndex(), term: Term(try read()), passed: try read())
    }
}
