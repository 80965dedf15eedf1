internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// Reads all events of the kind: asks one shard after the other, at any node, and remembers its position.
struct FeedReader {
    /// Takes the place of a client's number in a token.
    static let tokens: UInt64 = 0xFE00

    let number: Int
    /// By shard; nil for the oldest event that still exists.
    var places: [LogCursor?]
    var shard = 0
    var asked: Instant?
    var question = EventSelection(start: .oldest, limit: 1)
    var attempt: UInt64 = 0
    /// Whether to ask the shard's owner, as the last node could not answer or was behind.
    var asksOwner = false
    var events = 0

    var token: UInt64 { (Self.tokens + UInt64(number)) << 40 | attempt }
}

/// Readers of the kind's feed, under every fault: they must get the committed log, in order and without a gap.
extension Simulation {
    func startReaders(_ count: Int) {
        for number in 0..<count {
            readers.append(FeedReader(number: number, places: Array(repeating: nil, count: scenario.shards)))
            after(span(100, 900)) { $0.read(number) }
        }
    }

    /// Sends the next request, or repeats one that was not answered.
    private func read(_ number: Int) {
        guard phase != .over else { return }
        after(span(5, 60)) { $0.read(number) }
        if let asked = readers[number].asked, now - asked < .milliseconds(700) { return }
        if scenario.settings.unreadEntriesMax > 0 { tellConsumed() }
        guard !watch.directory.kinds.isEmpty,
            let host = pick(hosts.filter { $0.isRunning && !$0.isPaused && $0.node != nil })
        else { return }
        let shard = readers[number].shard
        let start = readers[number].places[shard].map { EventSelection.Start.after($0) } ?? .oldest
        let question = EventSelection(start: start, limit: UInt32.random(in: 1...30, using: &generator))
        readers[number].question = question
        readers[number].asked = now
        readers[number].attempt += 1
        let request = Request.shard(
            ShardQuestion(
                kind: runtime.name, shard: UInt32(shard), topic: .events(question),
                consistency: readers[number].asksOwner ? .linearizable : .local))
        let token = readers[number].token
        turn(host) { $0.request(request, token: token) }
    }

    /// Reports to a node, as production nodes do regularly, how far all readers have read.
    private func tellConsumed() {
        guard let host = pick(hosts.filter { $0.isRunning && !$0.isPaused && $0.node != nil }) else { return }
        let read = (0..<scenario.shards).map { shard in readers.map { $0.places[shard]?.index ?? .zero }.min() ?? .zero
        }
        turn(host) { $0.noteConsumed([runtime.name: read]) }
    }

    func readerAnswered(_ token: UInt64, _ response: Response) {
        let number = Int(token >> 40) - Int(FeedReader.tokens)
        // A late answer to a request that was repeated.
        guard readers[number].token == token, readers[number].asked != nil else { return }
        readers[number].asked = nil
        guard case .document(let body) = response else { return }
        guard let page = try? FeedPage(encoded: body) else {
            return fail("reader \(number) was answered what is no page of events")
        }
        let shard = readers[number].shard
        switch page.standing {
        case .there:
            check(page, of: shard, number)
            readers[number].places[shard] = page.through
            readers[number].events += page.events.count
        case .trimmed
        where scenario.settings.retainedEntries != nil && scenario.settings.unreadEntriesMax == 0
            && readers[number].asksOwner:
            readers[number].places[shard] = page.through
        case .trimmed, .otherLog:
            guard !readers[number].asksOwner else {
                return fail(
                    "reader \(number) gets \(page.standing) of shard \(shard) behind \(readers[number].question.start)")
            }
            readers[number].asksOwner = true
            return
        }
        readers[number].asksOwner = false
        readers[number].shard = (shard + 1) % scenario.shards
    }

    /// Compares a page with the committed log.
    private func check(_ page: FeedPage, of shard: Int, _ number: Int) {
        guard let kind = watch.directory.kind(runtime.name) else {
            return fail("reader \(number) was answered before there was a kind")
        }
        let log = watch.log(GroupID(kind.firstGroup.rawValue + UInt32(shard)))
        guard page.through.index.rawValue <= log.count else {
            return fail(
                "reader \(number) was told of shard \(shard) through entry \(page.through.index), of which \(log.count) are committed"
            )
        }
        var from = LogCursor(index: .zero, term: .zero)
        if case .after(let place) = readers[number].question.start {
            from = place
        } else if scenario.settings.retainedEntries != nil, let first = page.events.first {
            // Events that were trimmed before may be missing.
            from.index = first.place.index.previous
        }
        // A trimmed shard may have no events left.
        let isTrimmed =
            scenario.settings.retainedEntries != nil && readers[number].question.start == .oldest && page.events.isEmpty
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
        let told = page.events.filter { !Self.isErasable($0.entity) }
        expected.removeAll { Self.isErasable($0.entity) }
        guard told == expected,
            page.through.index == .zero || log[Int(page.through.index.rawValue) - 1].term == page.through.term
        else {
            return fail(
                "reader \(number) was told \(page.events.count) events of shard \(shard) from \(from) through \(page.through), where "
                    + "\(expected.count) are committed")
        }
    }

    private static func events(_ walk: FeedWalk) -> [FeedEvent] {
        (try? FeedPage(encoded: walk.encodedPage(through: .zero)))?.events ?? []
    }

    /// Like the journal's reader.
    func feedRead(_ host: SimulatedHost, _ load: JournalRead, _ selection: EventSelection) {
        guard let group = host.disk.groups[load.group] else {
            return turn(host) { $0.readEnded(load.token, .failed(.overloadedForNow)) }
        }
        if !broken.contains(.skipChecksums), !group.isSound(0..<group.entries.count) { return damaged(host) }
        let before = LogCursor(index: group.before.index, term: group.before.term)
        let place = if case .after(let place) = selection.start { place } else { before }
        let page: [UInt8]
        if place.index < before.index {
            page = FeedPage(through: before, isLast: false, standing: .trimmed).encoded()
        } else if place.index > group.last.index
            || (place.index > before.index ? group.entry(place.index)?.term : before.term) != place.term
        {
            page = FeedPage(through: place, isLast: false, standing: .otherLog).encoded()
        } else {
            var walk = FeedWalk(selection, from: place)
            for entry in group.entries where entry.index > place.index && entry.index <= load.through && !walk.isFull {
                walk.take(entry)
            }
            page = walk.encodedPage(through: load.through)
        }
        turn(host) { $0.readEnded(load.token, .document(page)) }
    }

    func tracesRead(_ host: SimulatedHost, _ load: JournalRead, of entity: [UInt8]) {
        var traces = ShardMachine.Traces(
            through: load.through.rawValue, entries: [], keys: [],
            first: host.disk.groups[load.group]?.before.index.next ?? .zero)
        for entry in host.disk.groups[load.group]?.entries ?? []
        where entry.index <= load.through && entry.type == .record {
            guard let record = try? EntryRecord(encoded: entry.payload), record.entity == entity else { continue }
            traces.entries.append(entry.index.rawValue)
            if case .key(let key)? = record.request { traces.keys.append(key) }
        }
        traces.keys += host.disk.groups[load.group]?.tables.keys.keys.filter { $0.entity == entity }.map(\.key) ?? []
        guard let body = try? JSON.encode(traces) else { return }
        turn(host) { $0.readEnded(load.token, .document(body)) }
    }

    /// Whether every reader has received all committed events.
    var areReadersDone: Bool {
        guard !readers.isEmpty, let kind = watch.directory.kind(runtime.name) else { return true }
        return readers.allSatisfy { reader in
            reader.places.enumerated().allSatisfy { shard, place in
                place?.passed ?? 0 == 0
                    && (place?.index.rawValue ?? 0) >= watch.count(GroupID(kind.firstGroup.rawValue + UInt32(shard)))
            }
        }
    }
}

extension RequestFailure {
    fileprivate static let overloadedForNow = RequestFailure(.notCommitted, .overloaded, "the replica is gone")
}
