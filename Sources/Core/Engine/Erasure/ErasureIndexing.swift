internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// Spreads the indexing that a shard's first erasure needs over many turns, as a shard may have a million timers.
///
/// The leader indexes before it proposes the erasure, and serves commands meanwhile. A follower learns the key of the
/// hashes only from that entry, so it stops applying there until its index is complete. It still stores and acknowledges
/// entries, and its other shards go on.
struct ErasureIndexing {
    /// What all shards together have spent since the last tick; see `ShardMachine.indexForErasures`.
    fileprivate var spent = 0
}

extension Engine {
    /// Takes one step.
    /// - Returns: whether the replica can apply erasures with this pepper without further indexing.
    func indexForErasures(by pepper: UniqueID, in replica: ShardReplica) -> Bool {
        // The minimum keeps a small shard from waiting for a large one.
        let minimum = max(settings.indexingPerTick / 64, 2 * ShardMachine.indexingCostOfWork)
        let step = replica.shard.indexForErasures(
            by: pepper, budget: max(settings.indexingPerTick - erasureIndexing.spent, minimum))
        erasureIndexing.spent += step.spent
        return step.isComplete
    }

    /// The next committed entry, unless the replica must leave it for a later turn.
    /// - Parameter start: the last entry that the replica had applied before this step.
    @inline(__always)
    func nextEntryToApply(in replica: ShardReplica, since start: LogIndex) -> Entry? {
        guard let entry = replica.raft.committedEntry(after: replica.applied) else {
            replica.hasDeferredEntries = false
            return nil
        }
        // A leader begins to serve only when it has applied all earlier entries, and it has indexed for its own.
        guard replica.servingTerm != replica.raft.term, mustDefer(entry, in: replica, since: start)
        else { return entry }
        replica.hasDeferredEntries = true
        keepActive(replica)
        return nil
    }

    private func mustDefer(_ entry: Entry, in replica: ShardReplica, since start: LogIndex) -> Bool {
        // The entries that have gathered meanwhile would be a long step too.
        if replica.hasDeferredEntries, entry.index - start > settings.deferredEntriesPerStep { return true }
        return replica.shard.firstPepper(in: entry).map { !indexForErasures(by: $0, in: replica) } ?? false
    }

    /// Call it with each tick.
    func applyDeferredEntries() {
        erasureIndexing = ErasureIndexing()
        for replica in activeReplicas.shards where replica.hasDeferredEntries {
            applyCommitted(replica)
            followRole(replica)
        }
    }
}
