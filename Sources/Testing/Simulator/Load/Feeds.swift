internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// Reads all events of the kind: asks one shard after the other, at any node, and remembers its position.
final class FeedReader {
    /// The upper bits of the first reader's tokens.
    static let tokens: UInt64 = 0xFE00

    let number: Int
    /// By shard; nil for the oldest event that still exists.
    var cursors: [LogCursor?]
    var shard = 0
    var asked: Instant?
    var question = EventSelection(start: .oldest, limit: 1)
    var attempt: UInt64 = 0
    /// Whether to ask the shard's owner, as the last node could not answer or was behind.
    var asksOwner = false
    var events = 0
    /// How many pages have ended inside a command with several events.
    var cutCommands = 0
    /// By shard, the last revision of each entity since the reader has begun, or has passed over trimmed events.
    var revisions: [Int: [[UInt8]: UInt64]] = [:]

    init(number: Int, shards: Int) {
        self.number = number
        cursors = Array(repeating: nil, count: shards)
    }

    var token: UInt64 { (Self.tokens + UInt64(number)) << 40 | attempt }
}

/// Readers of the kind's feed, under every fault: they must get the committed log, in order and without a gap.
extension Simulation {
    func startReaders(_ count: Int) {
        for number in 0..<count {
            let reader = FeedReader(number: number, shards: scenario.shards)
            readers.append(reader)
            after(span(100, 900)) { $0.read(reader) }
        }
    }

    /// Sends the next request, or repeats one that was not answered.
    private func read(_ reader: FeedReader) {
        guard phase != .over else { return }
        after(span(5, 60)) { $0.read(reader) }
        if let asked = reader.asked, now - asked < .milliseconds(700) { return }
        if scenario.settings.unreadEntriesMax > 0 { reportConsumed() }
        guard !watch.directory.kinds.isEmpty, let host = pickMember() else { return }
        let start = reader.cursors[reader.shard].map { EventSelection.Start.after($0) } ?? .oldest
        reader.question = EventSelection(start: start, limit: UInt32.random(in: 1...30, using: &generator))
        reader.asked = now
        reader.attempt += 1
        let question = ShardQuestion(
            kind: runtime.name, shard: UInt32(reader.shard), .read(.events(reader.question)),
            consistency: reader.asksOwner ? .linearizable : .local)
        turn(host) { $0.request(.shard(question), token: reader.token) }
    }

    private func pickMember() -> SimulatedHost? { pick(hosts.filter { $0.isResponsive && $0.node != nil }) }

    /// Reports to a node, as production nodes do regularly, how far all readers have read.
    private func reportConsumed() {
        guard let host = pickMember() else { return }
        let read = (0..<scenario.shards).map { shard in
            readers.map { $0.cursors[shard]?.index ?? .zero }.min() ?? .zero
        }
        turn(host) { $0.noteConsumed([runtime.name: read]) }
    }

    func readerAnswered(_ token: UInt64, _ response: Response) {
        let reader = readers[Int(token >> 40) - Int(FeedReader.tokens)]
        // A late answer to a request that was repeated.
        guard reader.token == token, reader.asked != nil else { return }
        reader.asked = nil
        guard case .document(let body) = response else { return }
        guard let page = try? FeedPage(encoded: body) else {
            return fail("reader \(reader.number) got a response that is not a page of events")
        }
        let shard = reader.shard
        switch page.status {
        case .there:
            check(page, of: shard, reader)
            reader.cursors[shard] = page.through
            reader.events += page.events.count
            if page.through.passed > 0 { reader.cutCommands += 1 }
            // Unlike `check`, this does not depend on how pages are made.
            for event in page.events where !Self.isErasable(event.entity) {
                let last = reader.revisions[shard, default: [:]].updateValue(event.revision, forKey: event.entity)
                guard let last, event.revision != last + 1 else { continue }
                return fail("reader \(reader.number) got revision \(event.revision) of an entity after \(last)")
            }
        case .trimmed
        where scenario.settings.retainedEntries(of: runtime.name) != nil && scenario.settings.unreadEntriesMax == 0
            && reader.asksOwner:
            reader.revisions[shard] = nil
            reader.cursors[shard] = page.through
        case .trimmed, .otherLog:
            guard !reader.asksOwner else {
                return fail(
                    "reader \(reader.number) gets \(page.status) of shard \(shard) behind \(reader.question.start)")
            }
            reader.asksOwner = true
            return
        }
        reader.asksOwner = false
        reader.shard = (shard + 1) % scenario.shards
    }

    /// Compares a page with the committed log.
    private func check(_ page: FeedPage, of shard: Int, _ reader: FeedReader) {
        guard let kind = watch.directory.kind(runtime.name) else {
            return fail("reader \(reader.number) got a response before there was a kind")
        }
        let log = watch.log(GroupID(kind.firstGroup.rawValue + UInt32(shard)))
        guard page.through.index.rawValue <= log.count else {
            return fail("reader \(reader.number) got uncommitted entry \(page.through.index) of shard \(shard)")
        }
        var from = LogCursor(index: .zero, term: .zero)
        if case .after(let cursor) = reader.question.start {
            from = cursor
        } else if scenario.settings.retainedEntries(of: runtime.name) != nil, let first = page.events.first {
            // Events that were trimmed before may be missing.
            from.index = first.cursor.index.previous
        }
        // A trimmed shard may have no events left.
        let isTrimmed =
            scenario.settings.retainedEntries(of: runtime.name) != nil && reader.question.start == .oldest
            && page.events.isEmpty
        guard page.through.index >= from.index, !isTrimmed else { return }
        let selection = EventSelection(start: .after(from), limit: EventSelection.limitMax)
        var walk = FeedWalk(selection, from: from)
        for entry in log[Int(from.index.rawValue)..<Int(page.through.index.rawValue)] { walk.take(entry) }
        var expected = Self.events(walk)
        if page.through.passed > 0, Int(page.through.index.rawValue) < log.count {
            var next = FeedWalk(
                selection,
                from: page.through.index == from.index
                    ? from : LogCursor(index: page.through.index, term: page.through.term))
            next.take(log[Int(page.through.index.rawValue)])
            expected += Self.events(next).prefix(
                Int(page.through.passed) - (page.through.index == from.index ? Int(from.passed) : 0))
        }
        let received = page.events.filter { !Self.isErasable($0.entity) }
        expected.removeAll { Self.isErasable($0.entity) }
        guard received == expected,
            page.through.index == .zero || log[Int(page.through.index.rawValue) - 1].term == page.through.term
        else {
            return fail(
                "reader \(reader.number) got \(page.events.count) events of shard \(shard) from \(from) through \(page.through), where "
                    + "\(expected.count) are committed")
        }
    }

    private static func events(_ walk: FeedWalk) -> [FeedEvent] {
        (try? FeedPage(encoded: walk.encodedPage(through: .zero)))?.events ?? []
    }

    /// Like the journal's reader.
    func feedRead(_ host: SimulatedHost, _ load: JournalRead, _ selection: EventSelection) {
        guard let group = host.disk.groups[load.group] else {
            let failure = RequestFailure(.notCommitted, .overloaded, "the replica is gone")
            return turn(host) { $0.readEnded(load.token, .failed(failure)) }
        }
        if verifiesChecksums, !group.isSound { return damaged(host) }
        let before = LogCursor(index: group.before.index, term: group.before.term)
        let cursor = if case .after(let cursor) = selection.start { cursor } else { before }
        let page: [UInt8]
        if cursor.index < before.index {
            page = FeedPage(through: before, isLast: false, status: .trimmed).encoded()
        } else if cursor.index > group.last.index
            || (cursor.index > before.index ? group.entry(cursor.index)?.term : before.term) != cursor.term
        {
            page = FeedPage(through: cursor, isLast: false, status: .otherLog).encoded()
        } else {
            var walk = FeedWalk(selection, from: cursor)
            for entry in group.entries where entry.index > cursor.index && entry.index <= load.through && !walk.isFull {
                walk.take(entry)
            }
            page = walk.encodedPage(through: load.through)
        }
        turn(host) { $0.readEnded(load.token, .document(page)) }
    }

    func tracesRead(_ host: SimulatedHost, _ load: JournalRead, of entity: [UInt8]) {
        let group = host.disk.groups[load.group]
        var traces = ShardMachine.Traces(
            through: load.through.rawValue, entries: [], keys: [], first: group?.before.index.next ?? .zero)
        for entry in group?.entries ?? [] where entry.index <= load.through {
            guard let record = entry.decodedRecord, record.entity == entity else { continue }
            traces.entries.append(entry.index.rawValue)
            if case .key(let key)? = record.request { traces.keys.append(key) }
        }
        traces.keys += group?.tables.keys.keys.filter { $0.entity == entity }.map(\.key) ?? []
        turn(host) { [traces] in $0.tracesRead(load.token, traces) }
    }

    /// Whether every reader has received all committed events.
    var areReadersDone: Bool {
        guard !readers.isEmpty, let kind = watch.directory.kind(runtime.name) else { return true }
        return readers.allSatisfy { reader in
            reader.cursors.enumerated().allSatisfy { shard, cursor in
                (cursor?.passed ?? 0) == 0
                    && (cursor?.index.rawValue ?? 0) >= watch.count(GroupID(kind.firstGroup.rawValue + UInt32(shard)))
            }
        }
    }
}
