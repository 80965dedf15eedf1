internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// Refuses requests at once for a shard that has been unable to commit for `EngineSettings.strandedAfter`.
///
/// Waiting requests hold their callers' connections and threads, which the other shards need. Unlike a lost majority,
/// the cause may end at any moment, as a stalled disk or a long copy does. So the refusal asks for a retry after a long
/// pause, and clients keep trying until their own deadlines.
extension Engine {
    func watchCommits(of replica: ShardReplica) {
        guard isBlocked(replica) else { return replica.blocked = nil }
        if replica.blocked?.commit != replica.raft.commit { replica.blocked = (now, replica.raft.commit) }
    }

    /// Refuses a request that would have to wait for a stuck shard.
    /// - Returns: whether it did.
    func refuseIfStuck(_ pending: OpenRequest, in replica: Replica) -> Bool {
        guard let failure = refusalIfStuck(replica), pending.origin.isCounted else { return false }
        reject(pending, failure)
        return true
    }

    func refusalIfStuck(_ replica: Replica) -> RequestFailure? {
        guard let blocked = replica.blocked, now - blocked.since >= settings.strandedAfter,
            blocked.commit == replica.raft.commit, isBlocked(replica)
        else { return nil }
        let failure: RequestFailure =
            replica.raft.role != .leader ? .noOwner : disk.isImpaired ? disk.failure : .notCommitting(replica.name)
        return failure.withLongPause
    }

    /// The same rule for a shard without a replica here: whether all of its nodes have been silent for that long.
    func isStuckElsewhere(_ group: GroupID) -> Bool {
        router.replicas[group]?.allSatisfy {
            $0 != node && now - (peers[$0]?.lastHeard ?? startTime) >= settings.strandedAfter
        } ?? false
    }

    /// `MajorityWatch` covers a shard whose majority cannot be reached.
    private func isBlocked(_ replica: Replica) -> Bool {
        guard replica.raft.role == .leader else { return awaitsLeader(replica) && reachesMajority(replica) }
        return replica.raft.commit < replica.raft.lastIndex || disk.isImpaired
    }
}
