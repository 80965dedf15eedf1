internal import HoldfastPrimitives
internal import HoldfastShards

/// Spreads the indexing that a shard's first erasure needs over many ticks, as a shard may have a million timers.
///
/// An erasure names its entity by a keyed hash, so each replica must index its entities and timers by that hash once.
/// The leader indexes before it proposes the erasure, and serves commands meanwhile. A follower learns the key only
/// from that entry, so it *defers* the entry: it stops applying there until its index is complete. It still stores and
/// acknowledges entries, and its other shards go on.
///
/// All shards together spend `EngineSettings.indexingPerTick` in a tick. Beyond that, each step still gets a small
/// budget, so that a small shard does not wait for a large one (`index`).
struct ErasureIndexing {
    /// What all shards have spent since the last tick; see `ShardMachine.indexForErasures`.
    private var spent = 0

    mutating func beginTick() { spent = 0 }

    /// Takes one step.
    /// - Returns: whether the shard can apply erasures with this pepper without further indexing.
    mutating func index(_ shard: inout ShardMachine, by pepper: UniqueID, _ settings: EngineSettings) -> Bool {
        let minimum = max(settings.indexingPerTick / 64, 2 * ShardMachine.indexingCostOfWork)
        let step = shard.indexForErasures(by: pepper, budget: max(settings.indexingPerTick - spent, minimum))
        spent += step.spent
        return step.isComplete
    }
}
