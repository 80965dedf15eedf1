internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Sets how long the shards that this node owns remember idempotency keys.
extension Engine {
    /// An operator's or a program's request; answered once the shard has that window.
    func change(_ change: KeyWindowChange, _ pending: OpenRequest, _ replica: ShardReplica) {
        guard !isFenced(replica) else { return enqueue(pending, in: replica) }
        let done = Response.document(Array("{}".utf8))
        let chosen = replica.shard.chosenKeyWindow
        var window = Span.seconds(change.seconds)
        if change.keepsLonger { window = max(window, chosen ?? window, settings.shard.keyWindow ?? window) }
        if let own = settings.shard.keyWindow, window < own {
            let message =
                "the program on node \(node) sets keysRememberedFor to \(own.milliseconds / 1_000) s, and would undo a "
                + "shorter time for \(replica.name). Remove that setting first"
            return reject(pending, RequestFailure(.invalid, .conflict, message))
        }
        // An earlier attempt may have proposed it.
        if window == chosen { return respondOnceCommitted(done, at: replica.raft.lastIndex, for: pending, in: replica) }
        guard !disk.isImpaired else { return reject(pending, disk.failure) }
        guard let index = propose(keyWindow: window, in: replica) else { return reject(pending, .moving) }
        respondOnceCommitted(done, at: index, for: pending, in: replica)
    }

    /// Called from time to time while this node's code serves the shard.
    func settleKeys(of replica: ShardReplica) {
        guard !disk.isImpaired, !isFenced(replica) else { return }
        // Only entries make a shard forget, so an idle one would be reported as nearly full forever.
        if hasManyKeys(replica), let payload = replica.shard.agingRecord(wall: time, at: now, salt: salt()) {
            _ = propose(payload, in: replica)
        }
        guard let own = settings.shard.keyWindow,
            !StableName.isReserved(replica.kind), (replica.shard.chosenKeyWindow ?? .zero) < own
        else { return }
        _ = propose(keyWindow: own, in: replica)
    }

    private func propose(keyWindow window: Span, in replica: ShardReplica) -> LogIndex? {
        let payload = replica.shard.keyWindowRecord(
            window, version: version(activatedIn: replica), wall: time, at: now, salt: salt())
        guard let payload, let (index, _) = propose(payload, in: replica) else { return nil }
        replica.shard.proposed(keyWindow: window)
        notice("remembers idempotency keys for \(window.milliseconds / 1_000) s", group: replica.group, isMinor: true)
        return index
    }

    /// The most keys that a shard owned here accepts.
    var keysMax: Int { settings.shard.keysMax }

    /// Whether the shard has half of them.
    func hasManyKeys(_ replica: ShardReplica) -> Bool { replica.shard.keyCount > (keysMax - 1) / 2 }

    func keys(of replica: ShardReplica) -> ShardKeys {
        ShardKeys(window: replica.shard.keyWindow, count: replica.shard.keyCount, max: keysMax)
    }
}
