import DequeModule

/// Estimates of the memory that a replica uses, in bytes.
package struct ShardMemory: Sendable {
    package var entities: Int
    package var timers: Int
    package var keys: Int
    /// Erasures that wait for a checkpoint. Loaded tombstones count as entities.
    package var erasures: Int

    /// What a timer counts for against the node's limit, besides its id and payload. That is more than it needs,
    /// which leaves room for starts and copies.
    package static let bytesPerTimer = 400
}

/// Keeps a replica within its share of the node's memory. The members are `mutating`, so that a call copies nothing.
extension ShardMachine {
    package mutating func memory() -> ShardMemory {
        ShardMemory(
            entities: entities.memoryBytes, timers: work.timers.memoryBytes, keys: keys.indexBytes,
            erasures: tombstones.memoryBytes)
    }

    /// The estimated memory of its entities.
    package var entityMemoryBytes: Int { mutating get { entities.memoryBytes } }

    /// From now on evicts unchanged entities while `entityMemoryBytes` is above the limit.
    /// - Returns: how many it evicted at once, up to `count`.
    @discardableResult
    package mutating func limitEntityMemory(to bytes: Int, evicting count: Int = .max) -> Int {
        entities.memoryBytesMax = bytes
        return entities.evictExcess(atMost: count)
    }

    /// Frees the slots of evicted entities if there are many. That moves the other slots, so it does nothing while a
    /// proposal or a checkpoint refers to them.
    /// - Returns: whether it has freed any.
    package mutating func freeSpareSlots() -> Bool {
        guard entities.spareCount > max(entities.count, settings.spareSlotsMax), proposals.queue.isEmpty,
            checkpoint == nil
        else { return false }
        entities = entities.compacted(settings)
        return true
    }

    package var chargedTimerBytes: Int { mutating get { work.timers.chargedBytes } }

    /// Rejects commands that add timers once the shard has gained as many as fit into these bytes.
    package mutating func limitTimers(toAnother bytes: Int) {
        let each = max(ShardMemory.bytesPerTimer, work.timers.chargedBytes / max(work.timers.count, 1))
        timersInMemoryMax = (work[.timers]?.count ?? 0) + max(bytes, 0) / each
    }
}
