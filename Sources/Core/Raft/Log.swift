internal import DequeModule
public import HoldfastPrimitives

/// The newest part of a group's log, in memory: everything that is not yet durable and applied, and some earlier
/// entries for peers that are a little behind. Entries before `base` are only in the journal.
struct Log: Sendable {
    /// A position in the log, with everything needed to append after it.
    struct Position: Hashable, Sendable {
        var index: LogIndex
        var term: Term
        var checksum: UInt64
    }

    /// Directly before the first entry in memory.
    private(set) var base: Position
    private(set) var last: Position
    private var entries: Deque<Entry> = []
    /// The window's size, by `Log.cost`.
    private(set) var bytes = 0
    /// The payload bytes of all entries that were ever appended to this value.
    private(set) var appendedBytes = 0

    /// An entry's own size in memory beside its payload, so that empty payloads are bounded as well.
    private static let entryOverhead = 64

    init(base: Position) {
        self.base = base
        last = base
    }

    static func cost(_ entry: Entry) -> Int { entry.payload.count + entryOverhead }

    var isEmpty: Bool { entries.isEmpty }

    func contains(_ index: LogIndex) -> Bool { index > base.index && index <= last.index }

    /// The entry at `index`, which must be in the window.
    subscript(index: LogIndex) -> Entry {
        precondition(contains(index), "entry \(index) is outside of the window \(base.index)..\(last.index)")
        return entries[offset(index)]
    }

    /// Nil before the base and after the last entry.
    func term(at index: LogIndex) -> Term? {
        if index == last.index { return last.term }
        if index == base.index { return base.term }
        return contains(index) ? entries[offset(index)].term : nil
    }

    /// Nil before the base and after the last entry.
    func checksum(at index: LogIndex) -> UInt64? {
        if index == last.index { return last.checksum }
        if index == base.index { return base.checksum }
        return contains(index) ? entries[offset(index)].checksum : nil
    }

    func slice(from: LogIndex, through: LogIndex) -> [Entry] {
        guard from <= through else { return [] }
        precondition(
            from > base.index && through <= last.index,
            "entries \(from)...\(through) are outside of the window \(base.index)..\(last.index)")
        return Array(entries[offset(from)...offset(through)])
    }

    /// The entries from `from` on that fit one message: at least one if there is one, and always up to the end of a run.
    /// - Parameters:
    ///   - newest: the last entries of this log. Saves a copy if they are the result.
    ///   - cutsRuns: only for the simulator's mutations.
    func batch(from: LogIndex, entriesMax: Int, bytesMax: Int, newest: [Entry] = [], cutsRuns: Bool = false) -> (
        entries: [Entry], bytes: Int
    ) {
        precondition(from > base.index, "entry \(from) is before the window's base \(base.index)")
        guard from <= last.index else { return ([], 0) }
        let start = offset(from)
        let limit = min(entries.count, start + max(1, entriesMax))
        var end = start
        var total = 0
        while end < limit {
            let cost = Self.cost(entries[end])
            if end > start, total + cost > bytesMax { break }
            total += cost
            end += 1
        }
        while end < entries.count, entries[end - 1].continuesRun, !cutsRuns {
            total += Self.cost(entries[end])
            end += 1
        }
        let isNewest = newest.count == end - start && newest[0].index == from
        return (isNewest ? newest : Array(entries[start..<end]), total)
    }

    /// The newest position at or before `index` whose term is at most `term`; the base if the window has none.
    ///
    /// Terms ascend along a log, so this is a binary search.
    func newest(atOrBefore index: LogIndex, termAtMost term: Term) -> Position {
        guard index > base.index else { return base }
        var low = 0
        var high = min(offset(index) + 1, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].term <= term { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? base : position(entries[low - 1])
    }

    // MARK: Changing

    mutating func append(_ entry: Entry) {
        entries.append(entry)
        bytes += Self.cost(entry)
        appendedBytes += entry.payload.count
        last = position(entry)
    }

    /// Removes every entry from `index` on, which must be in the window.
    mutating func truncate(from index: LogIndex) {
        precondition(contains(index), "truncation from \(index) is outside of the window \(base.index)..\(last.index)")
        let count = entries.count - offset(index)
        for entry in entries.suffix(count) { bytes -= Self.cost(entry) }
        entries.removeLast(count)
        last = entries.last.map(position) ?? base
    }

    /// Drops entries from the front: those up to `unneeded`, and those up to `limit` while the window is larger than
    /// `bytesMax`. It drops whole runs, so that a peer gets each run either from the journal or from memory.
    mutating func trim(through limit: LogIndex, unneeded: LogIndex, bytesMax: Int, cutsRuns: Bool = false) {
        var isInRun = false
        while let first = entries.first, first.index <= limit, isInRun || first.index <= unneeded || bytes > bytesMax {
            isInRun = first.continuesRun && !cutsRuns
            base = position(first)
            bytes -= Self.cost(first)
            entries.removeFirst()
        }
    }

    /// Releases the memory of a burst if the log is empty.
    mutating func release() {
        if entries.isEmpty { entries = [] }
    }

    /// Drops everything; the log continues after `position`.
    mutating func reset(to position: Position) {
        base = position
        last = position
        entries = []
        bytes = 0
    }

    private func offset(_ index: LogIndex) -> Int { index - base.index - 1 }
    private func position(_ entry: Entry) -> Position {
        Position(index: entry.index, term: entry.term, checksum: entry.checksum)
    }
}

/// Which part of a group's outputs is durable.
///
/// Every output has a sequence number, batches become durable in order, and a point names the last number in a batch. So
/// an older batch cannot prove entries that a later truncation removed.
struct Durability: Sendable {
    private struct Truncation: Sendable {
        var sequence: UInt64
        var from: LogIndex
    }

    /// Distinguishes this replica's points from those of earlier replicas of its group on this node.
    let incarnation: UInt64
    /// The number of the last output.
    private(set) var sequence: UInt64 = 0
    /// All outputs up to here are durable.
    private(set) var durableSequence: UInt64 = 0
    /// The end of the durable prefix of the log as it is now.
    private(set) var index: LogIndex
    private var truncations: [Truncation] = []

    init(index: LogIndex, incarnation: UInt64) {
        self.index = index
        self.incarnation = incarnation
    }

    func point(lastIndex: LogIndex) -> PersistencePoint {
        PersistencePoint(sequence: sequence, lastIndex: lastIndex, incarnation: incarnation)
    }

    mutating func countOutput() { sequence += 1 }

    /// The log was truncated: from `from` on, earlier outputs no longer count.
    mutating func countTruncation(from: LogIndex) {
        sequence += 1
        truncations.append(Truncation(sequence: sequence, from: from))
        index = min(index, from.previous)
    }

    /// A batch is durable. False if that was known before, or does not concern this replica.
    mutating func confirm(_ point: PersistencePoint) -> Bool {
        guard point.incarnation == incarnation else { return false }
        precondition(point.sequence <= sequence, "point \(point.sequence) is after \(sequence), the last handed out")
        guard point.sequence > durableSequence else { return false }
        durableSequence = point.sequence
        if !truncations.isEmpty { truncations.removeAll { $0.sequence <= point.sequence } }
        var durable = point.lastIndex
        for truncation in truncations { durable = min(durable, truncation.from.previous) }
        index = max(index, durable)
        return true
    }
}

/// A position in a log. The log with the greater last position is more up to date (Raft §5.4.1).
public struct LogPosition: Hashable, Comparable, Sendable {
    public var term: Term
    public var index: LogIndex

    public init(term: Term, index: LogIndex) {
        self.term = term
        self.index = index
    }

    public static func < (left: LogPosition, right: LogPosition) -> Bool {
        (left.term, left.index) < (right.term, right.index)
    }
}

/// What the journal had of a group when the node started.
public struct RestoredLog: Hashable, Sendable {
    public var term: Term
    public var vote: NodeID?
    /// The newest checkpoint: the in-memory log starts after it. `SnapshotPoint.origin` for a new group.
    public var base: SnapshotPoint
    /// Every entry after `base.index`: contiguous, durable, its checksum chain verified. Configuration entries among
    /// them take effect.
    public var entries: [Entry]
    /// A lower bound of the commit index, as it is persisted lazily; within `base.index ... last index`.
    public var commit: LogIndex
    /// The oldest entry in the journal: 1 unless it was trimmed, `base.index + 1` after a snapshot replaced the log.
    public var firstAvailable: LogIndex
    /// The furthest log end of earlier replicas of this group that this node gave up. Other nodes may still count on
    /// what they acknowledged. So until the new log reaches this position, the node does not campaign, and votes only
    /// for logs that do.
    public var promised: LogPosition?

    public init(
        term: Term, vote: NodeID?, base: SnapshotPoint, entries: [Entry], commit: LogIndex, firstAvailable: LogIndex,
        promised: LogPosition? = nil
    ) {
        self.term = term
        self.vote = vote
        self.base = base
        self.entries = entries
        self.commit = commit
        self.firstAvailable = firstAvailable
        self.promised = promised
    }

    /// A replica without history on this node. A founding member gets the first `configuration`; one that joins later
    /// gets `.none` and learns the configuration from the log.
    public static func newborn(_ configuration: Configuration) -> RestoredLog {
        RestoredLog(
            term: .zero, vote: nil, base: .origin(configuration), entries: [], commit: .zero,
            firstAvailable: LogIndex(1))
    }
}
