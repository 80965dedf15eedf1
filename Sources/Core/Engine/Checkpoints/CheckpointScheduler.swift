internal import HoldfastPrimitives

/// Decides whose checkpoint a node writes next, and tracks those that the journal writes in slices.
///
/// Checkpoints share the disk with commands, so the engine begins a due one only while no other is in progress. A large
/// one is written in *slices*, between other batches, so the end of its batch does not mean that it is durable.
///
/// - No replica waits forever: at least every other checkpoint is the one that has been due longest (`order`).
/// - Sliced checkpoints are numbered consecutively, and the journal finishes them in that order (`beginSlices`,
///   `takeFinished`).
struct CheckpointScheduler {
    struct Sliced {
        let number: UInt64
        let group: GroupID
        let index: LogIndex
    }

    /// Whether the last checkpoint began ahead of its turn.
    private var wasLastPreferred = false
    /// A shell that never reports on slices gets every checkpoint in one transaction.
    private var areSlicesReported = false
    private var lastNumber: UInt64 = 0
    private var unfinished: [Sliced] = []

    /// Sorts the replicas whose checkpoints are due into the order in which to try them.
    /// - Parameter isAwaited: whether a caller waits for it, who cannot wait behind thousands of others.
    mutating func order<Item>(_ due: inout [Item], dueSince: (Item) -> Instant, isAwaited: (Item) -> Bool) {
        due.sort { dueSince($0) < dueSince($1) }
        let preferred = wasLastPreferred ? nil : due.firstIndex(where: isAwaited)
        if let preferred { due.insert(due.remove(at: preferred), at: 0) }
        wasLastPreferred = (preferred ?? 0) > 0
    }

    /// - Returns: the checkpoint's number; nil if it must be written in one transaction.
    mutating func beginSlices(of group: GroupID, at index: LogIndex) -> UInt64? {
        guard areSlicesReported else { return nil }
        assert(unfinished.last.map { $0.number == lastNumber } ?? true, "a checkpoint was finished out of order")
        lastNumber += 1
        unfinished.append(Sliced(number: lastNumber, group: group, index: index))
        return lastNumber
    }

    /// The oldest of the checkpoints that the journal has finished.
    /// - Parameter number: the last one that the journal has reported.
    mutating func takeFinished(through number: UInt64) -> Sliced? {
        areSlicesReported = true
        guard let next = unfinished.first, next.number <= number else { return nil }
        return unfinished.removeFirst()
    }
}
