internal import HoldfastPrimitives
internal import HoldfastRaft

/// Limits the bytes a second that this node sends to new replicas, so that moves leave disk and network to commands.
///
/// A token bucket that may go into debt, as the size of a read is known only afterwards.
struct CopyBudget {
    private var bytes = 1.0
    /// Reads of the journal that wait for bytes, with the term of the leader that asked.
    fileprivate var waiting: [(load: EngineOutputs.EntryLoad, term: Term)] = []
    /// For how long in all it has been spent.
    private(set) var timeSpent = Span.zero

    var isSpent: Bool { bytes <= 0 }

    mutating func spend(_ count: Int) { bytes -= Double(count) }

    /// Saves up a tenth of a second at most.
    mutating func refill(after span: Span, bytesPerSecond: Int) {
        if isSpent { timeSpent = timeSpent + span }
        let rate = Double(max(1, bytesPerSecond))
        bytes = min(rate / 10, bytes + rate * Double(span.nanoseconds) / 1e9)
    }
}

extension Replica {
    /// Voters and the directory have no limit, as commits and routing wait for them.
    func isCopied(to peer: NodeID) -> Bool { isShard && raft.configuration.learners.contains(peer) }
}

extension Engine {
    func loadEntries(_ load: EngineOutputs.EntryLoad, of replica: Replica) {
        guard copyBudget.isSpent, replica.isCopied(to: load.peer) else { return outputs.entryLoads.append(load) }
        copyBudget.waiting.append((load, replica.raft.term))
    }

    func resumeCopies(after span: Span) {
        copyBudget.refill(after: span, bytesPerSecond: settings.copyBytesPerSecondMax)
        for (load, term) in exchange(&copyBudget.waiting, with: []) {
            if let replica = replica(load.group), replica.raft.term == term { loadEntries(load, of: replica) }
        }
    }
}
