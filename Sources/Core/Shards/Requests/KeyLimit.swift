import HoldfastEntities
package import HoldfastPrimitives

/// Refuses new idempotency keys when the shard or its node has no room for them. Only the leader decides that, so
/// replicas with other limits still have the same states.
extension ShardMachine {
    /// The keys of a sort that the shard remembers. `mutating`, so that a tick copies nothing.
    package mutating func keyCount(of sort: KeySort) -> Int { keys.count(of: sort) }

    package mutating func keyUsage(of sort: KeySort) -> KeyUsage {
        KeyUsage(
            kind: runtime.name, sort: sort, window: keys.retention.window(of: sort), count: keys.count(of: sort),
            limit: settings.keysMax, growth: keys.growth(of: sort),
            timeUntilRoom: keys.retention.timeUntilRoom(for: sort, at: clock.reading))
    }

    /// From now on refuses new keys of each sort whose usage on this node is full.
    package mutating func limitKeys(by node: BySort<KeyUsage?>) { keysOfNode = node }

    /// Call it before a decision is recorded. A call that has begun can always end, so none begins without room.
    /// - Parameter isAccepted: whether the decision has events.
    @inline(__always)
    mutating func checkRoomForKey(of command: CommandRequest, isAccepted: Bool) throws(Failure) {
        guard isFull(of: .chosen) || isFull(of: .generated) else { return }
        try checkRoomAtLimit(for: command, isAccepted: isAccepted)
    }

    @inline(__always)
    private mutating func isFull(of sort: KeySort) -> Bool {
        keysOfNode[sort]?.isFull == true || keys.count(of: sort) + proposals.keyCount >= settings.keysMax
    }

    @inline(never)
    private mutating func checkRoomAtLimit(for command: CommandRequest, isAccepted: Bool) throws(Failure) {
        let step = runtime.entity.callStep(ofCommand: command.name, payload: command.payload)
        // Also if it is refused, as the clients of the previous release use up the key on the other ledgers of a
        // call before they settle it.
        if step == .last { return }
        var needed: [KeySort] = step == .first && isAccepted ? [.chosen] : []
        if case .key(let key)? = command.request { needed.append(KeySort(of: key)) }
        guard let sort = needed.first(where: { isFull(of: $0) }) else { return }
        if let node = keysOfNode[sort], node.isFull { throw node.failure }
        var own = keyUsage(of: sort)
        own.count = max(own.count, own.limit)
        throw own.failure
    }

    /// The payload of `ShardEntry.aging`, if it frees some keys, and none was requested since; nil otherwise.
    ///
    /// Without it, a shard that refuses all commands for lack of room would never append the entry that makes room.
    package mutating func agingRecord(wall: WallTime, at instant: Instant, salt: UniqueID) -> [UInt8]? {
        clock.read(at: instant, wall: wall)
        let retention = keys.retention
        guard KeySort.allCases.contains(where: { retention.timeUntilRoom(for: $0, at: clock.reading) == .zero }),
            agedFor != retention.horizons
        else { return nil }
        agedFor = retention.horizons
        return payload(of: .aging, wall: wall, at: instant, salt: salt)
    }
}
