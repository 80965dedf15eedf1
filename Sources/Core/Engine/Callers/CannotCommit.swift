internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// What keeps a group from committing, as one of its voters sees it.
enum Blockage: Equatable {
    /// It has no leader, and too few voters can be reached to elect one.
    case noMajority
    /// It stays at this commit index, although it has work or needs a leader. A stalled disk or a long copy causes that.
    case noProgress(commit: LogIndex)
}

/// A group *cannot commit* once the same blockage has lasted for `EngineSettings.strandedAfter`.
///
/// It then refuses new requests at once, because waiting requests hold connections and threads that the other shards
/// need. A retry of a command that is in the leader's log still waits for its entry.
extension Engine {
    func watchCommits(of replica: Replica) {
        let current = blockage(of: replica)
        if replica.blocked?.cause != current { replica.blocked = current.map { ($0, now) } }
        guard hasLostMajority(replica) else { return }
        for pending in replica.callers.takeQueue() { enqueue(pending, in: replica) }
    }

    /// Nil unless the group cannot commit.
    func lastingBlockage(of replica: Replica) -> Blockage? {
        guard let (cause, since) = replica.blocked, now - since >= settings.strandedAfter else { return nil }
        return cause == blockage(of: replica) ? cause : nil
    }

    func hasLostMajority(_ replica: Replica) -> Bool { lastingBlockage(of: replica) == .noMajority }

    /// The failure for a request that would have to wait for a group that cannot commit; nil if it may wait.
    func refusal(of pending: OpenRequest, by replica: Replica) -> RequestFailure? {
        guard let cause = lastingBlockage(of: replica) else { return nil }
        if cause == .noMajority { return .noMajority(replica, lost: lostVoters(of: replica)).asCannotCommit }
        // This cause may end at any moment. Requests to the directory and the engine's own hold up no shard meanwhile.
        guard replica.isShard, pending.origin.isCounted else { return nil }
        let failure: RequestFailure =
            replica.raft.role != .leader ? .noOwner : disk.isImpaired ? disk.failure : .notCommitting(replica.name)
        return failure.asCannotCommit
    }

    /// The same state for a shard without a replica here: whether all of its nodes have been silent for that long.
    func cannotCommitElsewhere(_ group: GroupID) -> Bool {
        router.replicas[group]?.allSatisfy {
            $0 != node && now - (peers[$0]?.lastHeard ?? startTime) >= settings.strandedAfter
        } ?? false
    }

    private func blockage(of replica: Replica) -> Blockage? {
        if awaitsLeader(replica) {
            return reachesMajority(replica) ? .noProgress(commit: replica.raft.commit) : .noMajority
        }
        guard replica.raft.role == .leader, replica.raft.commit < replica.raft.lastIndex || disk.isImpaired else {
            return nil
        }
        return .noProgress(commit: replica.raft.commit)
    }
}
