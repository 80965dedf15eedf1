internal import HoldfastPrimitives
internal import HoldfastShards

/// Divides a node's memory for entities among its shards.
struct MemoryBudget {
    fileprivate var nextDivision = Instant.zero
    /// What the shards used at the last division.
    fileprivate var used: [Int] = []
    /// They take a few milliseconds.
    fileprivate static let evictionsPerTick = 8_192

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
        guard now >= memoryBudget.nextDivision else { return }
        memoryBudget.nextDivision = now + .seconds(1)
        let shards = replicas.filter { $0.isShard }
        let used = shards.map { $0.shard!.entityMemoryBytes }
        guard used != memoryBudget.used else { return }
        memoryBudget.used = used
        let total = settings.entityMemoryBytes ?? EngineSettings.defaultEntityMemoryBytes(of: .max)
        var evictions = MemoryBudget.evictionsPerTick
        for (replica, limit) in zip(shards, MemoryBudget.limits(used: used, total: total)) {
            evictions -= replica.shard!.limitEntityMemory(to: limit, evicting: evictions)
        }
        if evictions == 0 { memoryBudget.nextDivision = now }
    }
}
