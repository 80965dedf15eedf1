internal import HoldfastPrimitives
internal import HoldfastRaft

/// Limits the bytes per second that this node sends to new replicas, so that moves leave disk and network to commands.
///
/// It is a token bucket that may go into debt, because the size of a read is known only afterwards. Nothing is read to
/// be sent to a new replica while the budget is spent: `postpone` keeps reads of entries, and `OutgoingCopies` asks
/// again for a checkpoint's pieces with each tick. Encoding a checkpoint does not wait for it.
struct CopyBudget {
    /// A read of entries, with the term of the leader that asked for it.
    typealias Read = (load: EngineOutputs.EntryLoad, term: Term)

    private var bytes = 1.0
    private var postponed: [Read] = []
    /// For how long in all it has been spent.
    private(set) var timeSpent = Span.zero

    var isSpent: Bool { bytes <= 0 }

    mutating func spend(_ count: Int) { bytes -= Double(count) }

    mutating func postpone(_ read: Read) {
        assert(isSpent, "a read would wait for a tick without need")
        postponed.append(read)
    }

    /// Saves up a tenth of a second at most.
    /// - Returns: the postponed reads, to be asked for again.
    mutating func refill(after span: Span, bytesPerSecond: Int) -> [Read] {
        if isSpent { timeSpent = timeSpent + span }
        let rate = Double(max(1, bytesPerSecond))
        bytes = min(rate / 10, bytes + rate * Double(span.nanoseconds) / 1e9)
        return exchange(&postponed, with: [])
    }
}

extension RaftGroup {
    /// Whether `CopyBudget` applies to a follower. Voters and the directory have no limit, because commits and routing
    /// wait for them.
    func limitsCopy(to peer: NodeID) -> Bool { group != .directory && configuration.learners.contains(peer) }
}
