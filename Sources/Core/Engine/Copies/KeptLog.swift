internal import DequeModule
internal import HoldfastPrimitives
internal import HoldfastRaft

/// The entries that a leader keeps from being trimmed for the followers to which it sends a checkpoint
/// (hazard endless-copy).
///
/// A follower needs every entry after the checkpoint. If those were trimmed during the copy, it would need another
/// copy, and under steady load one after each. So it has a *claim* on the log from the time that the checkpoint is read
/// until it has caught up. Claims are only in the leader's memory: the next leader sends one more copy if it lacks the
/// entries.
///
/// A claim only delays trimming. An erasure overwrites the kept entries like any others.
struct KeptLog {
    private struct Claim {
        /// The oldest entry that the follower needs.
        var first: LogIndex
        /// The checkpoint, once all of it has been sent.
        var offered: LogIndex?
        /// The size of the checkpoint and of the entries that were sent with it.
        var copyBytes = 0
        /// Log positions with their `RaftGroup.appendedBytes`. The first is the beginning of the claim, or the newest
        /// that the follower has reached.
        var marks: Deque<(index: LogIndex, bytes: Int)>
    }

    enum Verdict { case needed, overLimit, ended }

    private var claims: [NodeID: Claim] = [:]

    /// The size of the kept log is known to this fraction of its limit.
    private static let marksPerLimit = 256

    var isEmpty: Bool { claims.isEmpty }
    var followers: [NodeID] { claims.keys.sorted() }
    /// The oldest entry that any follower needs.
    var first: LogIndex? { claims.values.lazy.map(\.first).min() }
    func first(for peer: NodeID) -> LogIndex? { claims[peer]?.first }

    mutating func claim(from first: LogIndex, for peer: NodeID, in raft: RaftGroup) {
        claims[peer] = Claim(first: first, marks: [(raft.lastIndex, raft.appendedBytes)])
    }

    mutating func noteCopy(bytes: Int, for peer: NodeID) { claims[peer]?.copyBytes += bytes }
    mutating func noteOffer(at index: LogIndex, to peer: NodeID) { claims[peer]?.offered = index }
    mutating func release(_ peer: NodeID) { claims[peer] = nil }

    /// Moves a claim forward with its follower.
    ///
    /// The limit is `bytesMax` more than the size of the copy. While a link that is faster than the writes carries the
    /// copy, the shard writes less than that size, so a shard of any size stays within the limit.
    /// - Parameter isCopying: the checkpoint is being read or sent.
    mutating func follow(_ peer: PeerProgress, isCopying: Bool, in raft: RaftGroup, bytesMax: Int) -> Verdict {
        guard var claim = claims.removeValue(forKey: peer.node) else { return .ended }
        defer { claims[peer.node] = claim }
        assert(!claim.marks.isEmpty, "the size of a claim is measured from its first mark")
        if let offered = claim.offered {
            // The leader has the remaining entries in memory.
            if peer.matching >= max(offered, raft.windowBase) { return .ended }
            claim.first = max(offered, peer.matching).next
        } else if !isCopying {
            return .ended
        }
        if raft.appendedBytes - claim.marks[claim.marks.count - 1].bytes > bytesMax / Self.marksPerLimit {
            claim.marks.append((raft.lastIndex, raft.appendedBytes))
        }
        while claim.marks.count > 1, claim.marks[1].index <= peer.matching { claim.marks.removeFirst() }
        return raft.appendedBytes - claim.marks[0].bytes - claim.copyBytes > bytesMax ? .overLimit : .needed
    }
}
