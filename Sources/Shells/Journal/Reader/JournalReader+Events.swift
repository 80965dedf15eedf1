internal import HoldfastEngine
package import HoldfastEntities
public import HoldfastPrimitives
package import HoldfastProtocol
import HoldfastRaft
public import HoldfastShards

/// Reads events: an entity's history, a shard's feed, and the entries that an erasure must overwrite.
extension JournalReader {
    /// An entity's committed events with revisions above `after`, oldest first, at most `limit`.
    ///
    /// - Parameters:
    ///   - from: skips entries below this index.
    ///   - committed: the commit index, if the caller knows it; the file's own is up to half a second old.
    ///   - bytesMax: stops adding events when they have this many bytes.
    ///   - isWanted: polled between segments; the walk ends with what it has when it returns false.
    /// - Throws: `.corrupt` if an entry's checksum is wrong, so that no client sees damaged data.
    /// - Complexity: a binary search for `after` among the segments, then four bytes of hash per entry of the group,
    ///   plus the entity's own entries.
    public func events(
        _ id: GroupID, entity: [UInt8], after: UInt64, limit: Int, from: LogIndex = .zero, committed: LogIndex = .zero,
        bytesMax: Int = .max, isWanted: () -> Bool = { true }
    ) throws(JournalError) -> [StoredEvent] {
        try events(
            id, [EventPage(entity: entity, after: after, limit: limit)], from: from, committed: committed,
            bytesMax: bytesMax, isWanted: isWanted)[0]
    }

    /// Reads several entities' events in one walk.
    /// - Parameter bytesMax: applies to each entity.
    func events(
        _ id: GroupID, _ pages: [EventPage], from: LogIndex = .zero, committed: LogIndex = .zero, bytesMax: Int = .max,
        isWanted: () -> Bool = { true }
    ) throws(JournalError) -> [[StoredEvent]] {
        try reading(findsEntries: true) { () throws(JournalError) in
            var walk = EventWalk(pages, from: from, committed: committed, bytesMax: bytesMax)
            guard let group = try group(id), let replica = group.replica else { return walk.events }
            let run = log.index.run(replica)
            for slot in walk.scans.indices where walk.scans[slot].after > 0 {
                walk.scans[slot].from = max(
                    walk.scans[slot].from, try startIndex(of: walk.scans[slot], in: group, isWanted))
            }
            let segment = try connection.prepare(
                Segment.select + " WHERE replica = \(replica) AND first_index + count > ?1 ORDER BY first_index",
                [.unsigned(walk.from.rawValue)])
            while !walk.isDone, try segment.step() {
                guard isWanted() else {
                    segment.reset()
                    return walk.events
                }
                try collect(Segment(segment).run, in: group, &walk)
            }
            if !walk.isDone, let run { try collect(run, in: group, &walk) }
            return walk.events
        }
    }

    /// Finds the last segment in which the entity's first event has a revision of `after + 1` at most. Revisions only
    /// grow along the log, so earlier segments can be skipped.
    private func startIndex(of scan: EventScan, in group: StoredGroup, _ isWanted: () -> Bool) throws(JournalError)
        -> LogIndex
    {
        let row = try connection.prepare(
            "SELECT first_index FROM segments WHERE replica = \(group.replica ?? 0) AND first_index > ?1 ORDER BY first_index",
            [.unsigned(scan.from.rawValue)])
        var firsts: [LogIndex] = []
        while try row.step() { firsts.append(LogIndex(row.unsigned(0))) }
        var (low, high) = (-1, firsts.count)
        while high - low > 1, isWanted() {
            let middle = low + (high - low) / 2
            var candidate = middle
            var revision: UInt64?
            while candidate < high, revision == nil {
                revision = try firstRevision(in: firsts[candidate], of: scan, in: group)
                if revision == nil { candidate += 1 }
            }
            if let revision, revision <= scan.after || revision - 1 <= scan.after {
                low = candidate
            } else {
                high = middle
            }
        }
        return low < 0 ? .zero : firsts[low]
    }

    /// The revision of the entity's first event in the segment that begins at `first`; nil if there is none.
    private func firstRevision(in first: LogIndex, of scan: EventScan, in group: StoredGroup) throws(JournalError)
        -> UInt64?
    {
        let row = try connection.prepare(Segment.select + " WHERE replica = \(group.replica ?? 0) AND first_index = ?1")
        row.bind(1, first.rawValue)
        guard try row.step() else { return nil }
        let segment = try Segment(row)
        row.reset()
        for offset in segment.positions.indices where segment.hashes[offset] == scan.hash {
            let index = segment.first + offset
            guard index > group.first, let replica = group.replica,
                let entry = try log.entry(replica, index, at: segment.positions[offset]),
                let before = try checksum(before: offset, of: segment.run, in: group),
                entry.follows(before), entry.type == .record
            else { continue }  // If the walk reads a damaged entry, it reports it.
            guard let record = try? EntryRecord(encoded: entry.payload), record.entity == scan.entity,
                record.firstRevision > 0, !JSONArray.elements(record.events).isEmpty
            else { continue }
            return record.firstRevision
        }
        return nil
    }

    /// The checksum that an entry of a run continues; nil if the journal does not contain it.
    private func checksum(before offset: Int, of run: PositionIndex.Run, in group: StoredGroup)
        throws(JournalError) -> UInt64?
    {
        let index = run.first + offset
        guard offset > 0, index > group.first else {
            return try point(before: index, in: group, group.replica!)?.checksum
        }
        let row = statements.checksum
        row.bind(1, run.positions[offset - 1])
        guard try row.step() else { return nil }
        defer { row.reset() }
        return row.integer(0) == group.replica && row.unsigned(1) == index.previous.rawValue ? row.unsigned(2) : nil
    }

    /// Collects the entities' events from these entries.
    private func collect(_ run: PositionIndex.Run, in group: StoredGroup, _ walk: inout EventWalk) throws(JournalError)
    {
        let start = walk.from > run.first ? walk.from - run.first : 0
        guard start < run.positions.count else { return }
        let (filter, hashes) = (walk.filter, run.hashes)
        for offset in start..<hashes.count where filter[EventWalk.bucket(of: hashes[offset])] {
            for slot in walk.slots[run.hashes[offset]] ?? [] where !walk.scans[slot].isDone {
                walk.scans[slot].isDone = try collect(offset, of: run, in: group, &walk.scans[slot])
                if walk.scans[slot].isDone, walk.isDone { return }
            }
        }
    }

    /// Collects an entry's events if they are the entity's; true if the walk can end.
    private func collect(_ offset: Int, of run: PositionIndex.Run, in group: StoredGroup, _ scan: inout EventScan)
        throws(JournalError) -> Bool
    {
        let index = run.first + offset
        // An entry may be found in both the run and a segment while it moves from one to the other.
        if index < max(group.first, scan.from) || scan.events.last.map({ index <= $0.index }) ?? false { return false }
        guard index <= max(group.commit, scan.committed) else { return true }
        guard let entry = try log.entry(group.replica!, index, at: run.positions[offset]),
            let before = try checksum(before: offset, of: run, in: group)
        else { return true }
        guard entry.follows(before) else { throw .wrongChecksum(path, index, of: group) }
        // An entry that is not a record has no events.
        guard entry.type == .record, let record = try? EntryRecord(encoded: entry.payload), record.entity == scan.entity
        else { return false }
        var revision = record.firstRevision
        for event in JSONArray.elements(record.events) {
            if revision > scan.after {
                scan.add(
                    StoredEvent(
                        position: run.positions[offset], shard: scan.events.last?.shard ?? group.name, index: index,
                        term: entry.term, entity: scan.entity, revision: revision, event: event,
                        version: record.details?.version ?? 1, request: record.request, caller: record.caller,
                        recordedAt: record.recordedAt))
                if scan.isFull { return true }
            }
            revision &+= 1
        }
        return false
    }

    // MARK: Feeds

    /// A shard's events from a position on, in log order, as an encoded `FeedPage`.
    ///
    /// - Parameters:
    ///   - through: the last entry to read; it must be committed.
    ///   - form: the form in which to show events; nil: as they are stored.
    /// - Throws: `.corrupt` if an entry's checksum is wrong.
    /// - Complexity: the entries of the returned events; with a filter that matches few events,
    ///   `EventSelection.pageBytesMax` bytes of entries.
    package func feed(_ id: GroupID, _ selection: EventSelection, through: LogIndex, as form: EventUpcaster? = nil)
        throws(JournalError) -> [UInt8]
    {
        let start: LogCursor
        switch selection.start {
        case .after(let cursor): start = cursor
        case .oldest, .end: start = try cursorBeforeFirst(of: id)
        }
        // Every shard of a kind is asked for a share of the page, so long events make short pages.
        let bytesMax =
            selection.types.isEmpty
            ? min(EventSelection.pageBytesMax, max(1, Int(selection.limit)) * Self.entryBytes)
            : EventSelection.pageBytesMax
        var walk = FeedWalk(selection, from: start, as: form)
        var bytes = 0
        let term = try forEachEntry(id, from: start.index.next, through: through) { entry in
            walk.take(entry)
            bytes += entry.payload.count
            return !walk.isFull && bytes < bytesMax
        }
        guard let term else {
            let oldest = try cursorBeforeFirst(of: id)
            // Only events before the log's start can have been trimmed.
            return FeedPage(through: oldest, isLast: false, status: start.index < oldest.index ? .trimmed : .otherLog)
                .encoded()
        }
        guard term == start.term else { return FeedPage(through: start, isLast: false, status: .otherLog).encoded() }
        return walk.encodedPage(through: through)
    }

    /// Larger than most entries.
    private static let entryBytes = 512

    private func cursorBeforeFirst(of id: GroupID) throws(JournalError) -> LogCursor {
        try reading { () throws(JournalError) in
            let point = try group(id)?.beforeFirst
            return LogCursor(index: point?.index ?? .zero, term: point?.term ?? .zero)
        }
    }

    // MARK: Erasure

    /// A shard's entries that name an entity, and their request keys. Of a long history only the newest entries.
    ///
    /// - Throws: `.corrupt` if an entry's checksum is wrong.
    /// - Complexity: at most four bytes of hash per entry of the group, plus the listed entries and the keys.
    public func traces(_ id: GroupID, of entity: [UInt8], through: LogIndex) throws(JournalError) -> ShardMachine.Traces
    {
        try reading(findsEntries: true) { () throws(JournalError) in
            guard let group = try group(id), let replica = group.replica else {
                return ShardMachine.Traces(through: through.rawValue, entries: [], keys: [], first: .zero)
            }
            // Keys outlive their entries, whether those are trimmed or not listed.
            var (entries, keys): ([LogIndex], [[UInt8]]) = ([], try self.keys(of: entity, replica))
            let checkpoint = try checkpointRow(replica).point.index
            let hash = entity.withUnsafeBytes { JournalRow.entityHash($0) }
            // Reading what an earlier erasure is still overwriting would hold the WAL until that has ended.
            let start = log.scrubs.filter { $0.replica == replica && $0.isOf(entity) }.map(\.before).reduce(
                group.first, max)
            let isComplete = try log.forEachRecord(hash: hash, in: replica, start..<max(start, through.next)) {
                index, record in
                guard record.entity == entity else { return true }
                entries.append(index)
                if index > checkpoint, case .key(let key)? = record.request { keys.append(key) }
                return index > checkpoint || entries.count < options.listedEntriesMax
            }
            let first = isComplete ? group.first : entries.last ?? group.first
            if !isComplete { entries += try answeredEntries(of: entity, in: replica, group.first..<first) }
            return ShardMachine.Traces(
                through: through.rawValue, entries: entries.sorted().map(\.rawValue), keys: keys, first: first)
        }
    }

    /// An entity's entries whose answers the sessions of the checkpoint still have. Only a list in the erasure lets all
    /// replicas blank the same answers.
    private func answeredEntries(of entity: [UInt8], in replica: Int64, _ range: Range<LogIndex>) throws(JournalError)
        -> [LogIndex]
    {
        var answered: [LogIndex] = []
        let row = try connection.prepare("SELECT \(StateRows.sessionColumns) FROM sessions WHERE replica = \(replica)")
        while try row.step() {
            answered += try StateRows.session(row).replies.map(\.reply.index).filter(range.contains)
        }
        var own: [LogIndex] = []
        for index in answered.sorted() {
            guard let entry = try log.entry(replica, index) else { continue }
            if (try? EntryRecord(encoded: entry.payload))?.entity == entity { own.append(index) }
        }
        return own
    }
}

/// An event as the journal stores it.
public struct StoredEvent: Hashable, Sendable {
    public var position: Int64
    /// `counter/7`
    public var shard: String
    public var index: LogIndex
    public var term: Term
    public var entity: [UInt8]
    /// The entity's revision after this event.
    public var revision: UInt64
    /// The event as JSON: `{"incremented":{"by":10}}`.
    public var event: [UInt8]
    /// The version of the kind's code that decided it.
    public var version: UInt32
    public var request: RequestID?
    /// Who sent the command; nil if the node requires no authentication.
    public var caller: String?
    public var recordedAt: WallTime
}

/// Selects an entity's events: at most `limit`, with revisions above `after`.
struct EventPage {
    var entity: [UInt8]
    var after: UInt64
    var limit: Int
}

/// The state of a walk over a group's entries for the events of some entities.
private struct EventWalk {
    var scans: [EventScan]
    /// The indexes into `scans` by entity hash.
    let slots: [UInt32: [Int]]
    /// Whether `slots` has a hash of a bucket. This rules most entries out much faster than the dictionary.
    private(set) var filter = [Bool](repeating: false, count: 1 << 14)

    static func bucket(of hash: UInt32) -> Int { Int(hash >> 18) }

    init(_ pages: [EventPage], from: LogIndex, committed: LogIndex, bytesMax: Int) {
        let scans = pages.map { EventScan($0, from: from, committed: committed, bytesMax: bytesMax) }
        self.scans = scans
        slots = Dictionary(grouping: scans.indices) { scans[$0].hash }
        for scan in scans { filter[Self.bucket(of: scan.hash)] = true }
    }

    var isDone: Bool { scans.allSatisfy(\.isDone) }
    /// The first entry to read.
    var from: LogIndex { scans.lazy.map(\.from).min() ?? .zero }
    var events: [[StoredEvent]] { scans.map(\.events) }
}

/// The state of the search for one entity's events.
private struct EventScan {
    let entity: [UInt8]
    let hash: UInt32
    let after: UInt64
    let limit: Int
    var from: LogIndex
    let committed: LogIndex
    let bytesMax: Int
    var isDone: Bool
    private(set) var events: [StoredEvent] = []
    private var bytes = 0

    init(_ page: EventPage, from: LogIndex, committed: LogIndex, bytesMax: Int) {
        entity = page.entity
        hash = page.entity.withUnsafeBytes { JournalRow.entityHash($0) }
        after = page.after
        limit = page.limit
        isDone = page.limit <= 0
        // No log gets that long, and higher indexes do not fit SQLite's integers.
        self.from = min(from, LogIndex(1 << 62))
        self.committed = committed
        self.bytesMax = bytesMax
    }

    var isFull: Bool { events.count >= limit || bytes >= bytesMax }

    mutating func add(_ event: StoredEvent) {
        events.append(event)
        bytes += event.event.count
    }
}

/// Splits the text of a JSON array into the texts of its elements.
enum JSONArray {
    /// Empty if the text is not an array. Does not validate the elements: the node did so before it journaled them.
    static func elements(_ text: [UInt8]) -> [[UInt8]] {
        text.withUnsafeBytes { text in
            let array = trimmed(text)
            var elements: [[UInt8]] = []
            var offset = 0
            while let element = EventArray.next(in: array, from: &offset).map(trimmed) {
                if !element.isEmpty { elements.append(Array(element)) }
            }
            return offset == array.count - 1 ? elements : []
        }
    }

    private static func trimmed(_ bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 }
        var rest = bytes.drop(while: isSpace)
        while let last = rest.last, isSpace(last) { rest.removeLast() }
        return UnsafeRawBufferPointer(rebasing: rest)
    }
}
