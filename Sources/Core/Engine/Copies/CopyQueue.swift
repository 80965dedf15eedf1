internal import HoldfastPrimitives

/// Decides when this node reads a checkpoint for a follower, across all groups.
///
/// Each transfer takes a temporary file here and buffers on both nodes, and a new node may need thousands. A request is
/// first *waiting*, then *reading* while the journal encodes the checkpoint, and then belongs to its group's
/// `OutgoingCopies`.
///
/// - A request waits at most once, and each peer's requests begin in their order (`add`, `takeNext`).
/// - No read begins while the peer has `transfersPerPeer` reads and transfers (`takeNext`).
struct CopyQueue {
    private var waiting: [EngineOutputs.CheckpointLoad] = []
    private var reading: [EngineOutputs.CheckpointLoad] = []

    private static let transfersPerPeer = 4

    /// Sorted.
    var waitingPeers: [NodeID] { Set(waiting.lazy.map(\.peer)).sorted() }

    func isReading(_ group: GroupID, for peer: NodeID) -> Bool {
        reading.contains { $0.group == group && $0.peer == peer }
    }

    mutating func add(_ load: EngineOutputs.CheckpointLoad) { if !waiting.contains(load) { waiting.append(load) } }

    /// The peer's oldest request, if it has room for another. Pass it to `beginRead`, or drop it.
    /// - Parameter sending: the number of transfers to the peer that are in progress.
    mutating func takeNext(for peer: NodeID, sending: Int) -> EngineOutputs.CheckpointLoad? {
        guard sending + reads(for: peer) < Self.transfersPerPeer else { return nil }
        return waiting.firstIndex { $0.peer == peer }.map { waiting.remove(at: $0) }
    }

    mutating func beginRead(_ load: EngineOutputs.CheckpointLoad) {
        assert(reads(for: load.peer) < Self.transfersPerPeer, "the read has not come from `takeNext`")
        reading.append(load)
    }

    mutating func endRead(of group: GroupID, for peer: NodeID) {
        reading.removeAll { $0.group == group && $0.peer == peer }
    }

    private func reads(for peer: NodeID) -> Int { reading.count { $0.peer == peer } }
}
