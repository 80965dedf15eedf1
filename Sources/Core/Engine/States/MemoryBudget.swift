internal import HoldfastPrimitives
internal import HoldfastShards

/// Divides a node's memory for entities among its shards.
struct MemoryBudget {
    fileprivate var lastDivided: Instant?

    /// A limit for each shard; together they are at most `total`.
    ///
    /// A shard may double its memory until the next division. If that is too much, the largest get equal parts of what
    /// the others leave.
    static func limits(used: [Int], total: Int) -> [Int] {
        var limits = used
        var left = max(total, 0)
        let least = left / 8 / max(used.count, 1)
        for (rank, shard) in used.indices.sorted(by: { used[$0] < used[$1] }).enumerated() {
            limits[shard] = min(max(2 * used[shard], least), left / (used.count - rank))
            left -= limits[shard]
        }
        return limits.map { $0 + left / used.count }
    }
}

extension Engine {
    func divideMemory() {
        if let last = memoryBudget.lastDivided, now - last < .seconds(1) { return }
        memoryBudget.lastDivided = now
        let shards = replicas.filter(\.isShard)
        let limits = MemoryBudget.limits(
            used: shards.map { $0.shard!.entityMemoryBytes },
            total: settings.entityMemoryBytes ?? EngineSettings.defaultEntityMemoryBytes(of: .max))
        for (replica, limit) in zip(shards, limits) { replica.shard!.limitEntityMemory(to: limit) }
    }
}
