internal import HoldfastPrimitives
internal import HoldfastShards

/// Divides a node's memory for entities among its shards.
struct MemoryBudget {
    fileprivate var nextDivision = Instant.zero
    /// What the shards used at the last division.
    fileprivate var used: [Int] = []
    /// The keys of all replicas, for each sort that has reached half of its limit.
    fileprivate(set) var keys = BySort<KeyUsage?> { _ in nil }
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
        let shards = Array(replicas.shards)
        limitTimers(of: shards)
        limitKeys(of: shards)
        // One shard at a time, as it takes a pass over the slots.
        _ = shards.contains { $0.shard.freeSpareSlots() }
        let used = shards.map { $0.shard.entityMemoryBytes }
        guard used != memoryBudget.used else { return }
        memoryBudget.used = used
        let total = settings.entityMemoryBytes ?? EngineSettings.defaultEntityMemoryBytes(of: .max)
        var evictions = MemoryBudget.evictionsPerTick
        for (replica, limit) in zip(shards, MemoryBudget.limits(used: used, total: total)) {
            evictions -= replica.shard.limitEntityMemory(to: limit, evicting: evictions)
        }
        if evictions == 0 { memoryBudget.nextDivision = now }
    }

    /// Each shard may use all the room that is left, so the node can exceed its limit by one second's new timers.
    private func limitTimers(of shards: [ShardReplica]) {
        // An eighth is the default budget for entities.
        let room = shards.reduce(settings.machineMemoryBytes / 8 * 7) { $0 - $1.shard.chargedTimerBytes }
        for replica in shards { replica.shard.limitTimers(toAnother: room) }
    }

    /// As with timers, the node can exceed its limit by one second's new keys.
    private func limitKeys(of shards: [ShardReplica]) {
        memoryBudget.keys = BySort { sort in
            guard keyCount(of: sort) > (nodeKeysMax - 1) / 2 else { return nil }
            return KeyUsage(ofNode: shards.map { $0.shard.keyUsage(of: sort) }, limit: nodeKeysMax)
        }
        for replica in shards { replica.shard.limitKeys(by: memoryBudget.keys) }
    }

    /// The most keys of one sort that the node's memory allows.
    var nodeKeysMax: Int { KeyUsage.limit(forMemory: settings.machineMemoryBytes) }

    /// In all replicas.
    func keyCount(of sort: KeySort) -> Int { replicas.shards.reduce(0) { $0 + $1.shard.keyCount(of: sort) } }

    /// The estimated bytes of all replicas, by what they are used for.
    var memoryInUse: [String: Int] {
        let shards = replicas.shards.map { $0.shard.memory() }
        return [
            "entities": shards.reduce(0) { $0 + $1.entities }, "timers": shards.reduce(0) { $0 + $1.timers },
            "keys": shards.reduce(0) { $0 + $1.keys }, "erasures": shards.reduce(0) { $0 + $1.erasures },
            "transfers": replicas.reduce(0) { $0 + $1.receiver.bufferedBytes },
        ]
    }
}
