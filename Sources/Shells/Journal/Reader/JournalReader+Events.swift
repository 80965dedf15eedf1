internal import HoldfastEngine
package import HoldfastEntities
public import HoldfastPrimitives
package import HoldfastProtocol
import HoldfastRaft
package import HoldfastShards

/// Reads events: an entity's history and a shard's feed.
extension JournalReader {
    /// An entity's committed events with revisions above `after`, oldest first, at most `limit`.
    ///
    /// - Parameters:
    ///   - from: skips entries below this index.
    ///   - committed: the commit index, if the caller knows it; the file's own may lag.
    ///   - bytesMax: stops adding events when they have this many bytes.
    ///   - isWanted: polled between segments; the walk ends with what it has when it returns false.
    /// - Throws: `.corrupt` if an entry's checksum is wrong, so that no client sees damaged data.
    /// - Complexity: a binary search for `after`, a look-up in each run of the index by entity, four bytes of hash per
    ///   later entry of the group, and the entity's own entries.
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
            let end = pages.count <= Self.indexedPagesMax ? try log.indexedEnd(replica, from: walk.from) : nil
            for slot in walk.scans.indices {
                if let end, !walk.scans[slot].isDone {
                    try collectIndexed(before: end.position, in: group, &walk.scans[slot], isWanted)
                    walk.scans[slot].from = end.index
                }
                let scan = walk.scans[slot]
                guard scan.after > 0, scan.events.isEmpty, !scan.isDone else { continue }
                walk.scans[slot].from = max(scan.from, try startIndex(of: scan, in: group, isWanted))
            }
            let segment = try connection.prepare(
                """
                \(Segment.select) WHERE replica = ?1 AND first_index >= (
                  SELECT coalesce(max(first_index), 0) FROM segments WHERE replica = ?1 AND first_index <= ?2)
                ORDER BY first_index
                """, [.integer(replica), .unsigned(walk.from.rawValue)])
            while !walk.isDone, try segment.step() {
                guard isWanted() else {
                    segment.reset()
                    return walk.events
                }
                guard walk.scans.count > 1 || Segment.has(walk.scans[0].hash, segment) else { continue }
                try collect(Segment(segment).run, in: group, &walk)
            }
            if !walk.isDone, let run = log.index.run(replica) { try collect(run, in: group, &walk) }
            return walk.events
        }
    }

    /// For more entities, one walk over the segments' hashes is faster than a search of the index for each.
    private static let indexedPagesMax = 8

    /// The first entry that can have an entity's event after this revision. If the checkpoint has no later revision, as
    /// for an unknown id, the entries before it need no search.
    func earliestEntry(_ id: GroupID, of name: [UInt8], after: UInt64) throws(JournalError) -> LogIndex {
        try reading { () throws(JournalError) in
            guard let replica = try group(id)?.replica else { return .zero }
            do throws(JournalError) {
                if let state = try entity(replica, name)?.stored(), state.revision > after || state.unapplied != nil {
                    return .zero
                }
            } catch {
                // The events are still of use when the state is damaged.
                guard error.code == .corrupt else { throw error }
                return .zero
            }
            return try checkpointRow(replica).point.index.next
        }
    }

    // MARK: Through the index by entity

    /// Collects an entity's events from the rows before a position.
    private func collectIndexed(
        before end: Int64, in group: StoredGroup, _ scan: inout EventScan, _ isWanted: () -> Bool
    ) throws(JournalError) {
        guard let replica = group.replica else { return }
        var start = scan.from > group.first ? try log.positions(replica, from: scan.from, limit: 1).first ?? 0 : 0
        start = min(start, end)
        if scan.after > 0 { start = try startPosition(of: scan, among: start..<end, in: group, isWanted) }
        try log.entities?.forEachPosition(of: scan.entity, in: replica, start..<end) { position throws(JournalError) in
            let entry = try log.indexedEntry(replica, at: position)
            guard entry.index >= max(group.first, scan.from) else { return true }
            guard entry.index <= max(group.commit, scan.committed), isWanted() else {
                scan.isDone = true
                return false
            }
            guard try isIntact(entry, at: position, in: group) else {
                throw .wrongChecksum(path, entry.index, of: group)
            }
            scan.add(entry, at: position, of: group)
            scan.isDone = scan.isFull
            return !scan.isDone
        }
    }

    /// Like `startIndex`: a position before which the entity has no event after `scan.after`, and close to the first.
    private func startPosition(
        of scan: EventScan, among range: Range<Int64>, in group: StoredGroup, _ isWanted: () -> Bool
    ) throws(JournalError) -> Int64 {
        guard let replica = group.replica else { return range.lowerBound }
        var low = range.lowerBound
        var high = range.upperBound
        while high - low > 16, isWanted() {
            let middle = low + (high - low) / 2
            var found: (position: Int64, revision: UInt64)?
            try log.entities?.forEachPosition(of: scan.entity, in: replica, middle..<high) {
                position throws(JournalError) in
                let entry = try log.indexedEntry(replica, at: position)
                // If the walk reads a damaged entry, it reports it.
                guard entry.index >= group.first, let revision = scan.firstRevision(in: entry),
                    try isIntact(entry, at: position, in: group)
                else { return true }
                found = (position, revision)
                return false
            }
            if let found, found.revision - 1 <= scan.after { low = found.position } else { high = middle }
        }
        return low
    }

    private func isIntact(_ entry: Entry, at position: Int64, in group: StoredGroup) throws(JournalError) -> Bool {
        guard let replica = group.replica else { return false }
        if entry.index > group.first, let near = try log.nearChecksum(before: entry.index, at: position, in: replica) {
            return entry.follows(near)
        }
        return try point(before: entry.index, in: group, replica).map { entry.follows($0.checksum) } ?? false
    }

    // MARK: Through the hashes in segments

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
        var low = -1
        var high = firsts.count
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
        guard try row.step(), Segment.has(scan.hash, row) else { return nil }
        let segment = try Segment(row)
        row.reset()
        for offset in segment.positions.indices where segment.hashes[offset] == scan.hash {
            if let revision = try firstRevision(at: offset, of: segment.run, scan, in: group) { return revision }
        }
        return nil
    }

    /// Nil if the entry has no event of the entity. If the walk reads a damaged entry, it reports it.
    private func firstRevision(at offset: Int, of run: PositionIndex.Run, _ scan: EventScan, in group: StoredGroup)
        throws(JournalError) -> UInt64?
    {
        let index = run.first + offset
        guard index > group.first, let replica = group.replica,
            let entry = try log.entry(replica, index, at: run.positions[offset]),
            let before = try checksum(before: offset, of: run, in: group), entry.follows(before)
        else { return nil }
        return scan.firstRevision(in: entry)
    }

    /// Like `startIndex`, within a run: a busy entity can have thousands of entries there.
    private func startOffset(of scan: EventScan, in run: PositionIndex.Run, from start: Int, _ group: StoredGroup)
        throws(JournalError) -> Int
    {
        guard scan.after > 0, scan.events.isEmpty else { return start }
        let (hashes, hash) = (run.hashes, scan.hash)
        let offsets = (start..<hashes.count).filter { hashes[$0] == hash }
        var (low, high) = (0, offsets.count)
        while high - low > 16 {
            let middle = low + (high - low) / 2
            let revision = try firstRevision(at: offsets[middle], of: run, scan, in: group)
            // An entry without a revision says nothing, so the search goes on before it.
            if let revision, revision - 1 <= scan.after { low = middle } else { high = middle }
        }
        return low > 0 ? offsets[low] : start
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
        var start = walk.from > run.first ? walk.from - run.first : 0
        guard start < run.positions.count else { return }
        if walk.scans.count == 1 { start = try startOffset(of: walk.scans[0], in: run, from: start, group) }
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
        scan.add(entry, at: run.positions[offset], of: group)
        return scan.isFull
    }

    // MARK: Feeds

    /// A shard's events from a position on, in log order, as an encoded `FeedPage`.
    ///
    /// - Parameters:
    ///   - through: the last entry to read; it must be committed.
    ///   - form: the form in which to show events; nil: as they are stored.
    ///   - stale: has the erasures that the journal does not know yet.
    /// - Throws: `.corrupt` if an entry's checksum is wrong.
    /// - Complexity: the entries of the returned events; with a filter that matches few events,
    ///   `EventSelection.pageBytesMax` bytes of entries.
    package func feed(
        _ id: GroupID, _ selection: EventSelection, through: LogIndex, as form: EventUpcaster? = nil,
        stale: StaleStates = StaleStates()
    ) throws(JournalError) -> [UInt8] {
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
            walk.take(stale.blankingErased(entry))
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
    /// Nil for other kinds than `counter`, and if the entry does not tell.
    package var counterChange: CounterChange?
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

    var isFull: Bool { !events.isEmpty && (events.count >= limit || bytes >= bytesMax) }

    /// Nil if the entry is not one of the entity's.
    private func record(in entry: Entry) -> EntryRecord? {
        guard entry.type == .record, let record = try? EntryRecord(encoded: entry.payload), record.entity == entity
        else { return nil }
        return record
    }

    /// The revision of the entity's first event in an entry; nil if there is none.
    func firstRevision(in entry: Entry) -> UInt64? {
        guard let record = record(in: entry), record.firstRevision > 0, !JSONArray.elements(record.events).isEmpty
        else { return nil }
        return record.firstRevision
    }

    /// Adds the wanted events of a verified entry, until it is full.
    mutating func add(_ entry: Entry, at position: Int64, of group: StoredGroup) {
        guard let record = record(in: entry) else { return }
        var revision = record.firstRevision
        let stored = JSONArray.elements(record.events)
        let changes = group.descriptor.kind == Counter.kind ? CounterChange.all(in: record, events: stored) : nil
        for (offset, event) in stored.enumerated() {
            if revision > after {
                events.append(
                    StoredEvent(
                        position: position, shard: events.last?.shard ?? group.name, index: entry.index,
                        term: entry.term, entity: entity, revision: revision, event: event,
                        version: record.details?.version ?? 1, request: record.request, caller: record.caller,
                        recordedAt: record.recordedAt, counterChange: changes?[offset]))
                bytes += event.count
                if isFull { return }
            }
            revision &+= 1
        }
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
