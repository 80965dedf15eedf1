internal import HoldfastDirectory
package import HoldfastPrimitives

/// How many shards a node must serve to be ready.
package enum ReadinessScope: String, Sendable {
    case all
    /// For a load balancer that never uses an unready node. One shard without a majority can make all nodes unready.
    case any
}

extension ClusterStatus {
    /// Under load a replica always lacks some entries. By default a learner gets its vote with this many.
    private static let lagMax: UInt64 = 1_024

    /// What a node that has started must still do before another one may stop; nil if nothing. Names no kind, as
    /// `/readyz` shows it without a token.
    ///
    /// Other nodes that are down do not count: this one must get requests meanwhile, and they are not ready themselves.
    package func catchUpReason(of node: NodeID) -> String? {
        guard let member = members.first(where: { $0.node == node }), member.status != .joining else {
            return "the node has only just joined its cluster"
        }
        // As after the loss of a volume. The former member has no process that could report that it is not ready.
        for former in members where former.address == member.address && former.node < node && !former.isReachable {
            let isReplacing = shards.contains {
                $0.voters.contains(former.node) && !($0.voters.contains(node) && $0.wanted.contains(former.node))
            }
            if isReplacing {
                return "the replicas of node \(former.node), which had this address, are not replaced yet"
            }
        }
        let reachable = reachable
        // A shard without an owner makes no progress, so the wait would not end.
        let awaited = shards.count { shard in
            guard shard.owner != nil else { return false }
            if shard.voters.contains(node) {
                return shard.behind.contains { $0.node == node && $0.entries > Self.lagMax }
            }
            guard shard.wanted.contains(node) else { return shard.wanted.count < shard.copies }
            return shard.voters.count(where: reachable.contains) < shard.wanted.count
        }
        return awaited == 0 ? nil : "the node is catching up with \(awaited) \(awaited == 1 ? "shard" : "shards")"
    }
}
