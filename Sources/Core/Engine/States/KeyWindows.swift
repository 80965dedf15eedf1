internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Sets how long the shards that this node leads remember idempotency keys, and watches their number.
extension Engine {
    /// An operator's or a program's request; answered once the shard has that window.
    func change(_ change: KeyWindowChange, _ pending: OpenRequest, _ replica: ShardReplica) {
        guard !isFenced(replica) else { return enqueue(pending, in: replica) }
        let done = Response.document(Array("{}".utf8))
        let current = keyWindow(of: replica)
        var window = Span.seconds(change.seconds)
        if change.keepsLonger { window = max(window, current, settings.shard.keyWindow ?? window) }
        if let own = settings.shard.keyWindow, window < own {
            let message =
                "the program on node \(node) sets keysRememberedFor to \(own.milliseconds / 1_000) s, and would undo a "
                + "shorter time for \(replica.name). Remove that setting first"
            return reject(pending, RequestFailure(.invalid, .conflict, message))
        }
        // An earlier attempt may have proposed it.
        if change.keepsLonger ? window == current : window == replica.shard.chosenKeyWindow {
            return respondOnceCommitted(done, at: replica.raft.lastIndex, for: pending, in: replica)
        }
        guard !disk.isImpaired else { return reject(pending, disk.failure) }
        guard let index = propose(keyWindow: window, in: replica) else { return reject(pending, .moving) }
        respondOnceCommitted(done, at: index, for: pending, in: replica)
    }

    /// Called from time to time while this node's code serves the shard.
    func settleKeys(of replica: ShardReplica) {
        guard !disk.isImpaired, !isFenced(replica) else { return }
        // Only entries make a shard forget, so an idle one would be reported as nearly full forever.
        if hasManyKeys(replica) { makeRoom(in: replica) }
        if separatesKeys, replica.shard.shouldSeparateKeys { _ = propose(keyAction: .separateKeys, in: replica) }
        guard let own = settings.shard.keyWindow, !StableName.isReserved(replica.kind), keyWindow(of: replica) < own
        else { return }
        _ = propose(keyWindow: own, in: replica)
    }

    private var separatesKeys: Bool { formatFloor >= FormatVersion.separateKeys }

    /// How long the shard remembers a chosen key, including what this leader has proposed or will propose in time.
    private func keyWindow(of replica: ShardReplica) -> Span {
        let memory = settings.shard.memory
        return replica.shard.chosenKeyWindow ?? (separatesKeys ? memory.chosenKeysFor : memory.keysFor)
    }

    private func propose(keyWindow window: Span, in replica: ShardReplica) -> LogIndex? {
        guard let index = propose(keyAction: .rememberKeys(milliseconds: window.milliseconds), in: replica) else {
            return nil
        }
        notice("remembers idempotency keys for \(window.milliseconds / 1_000) s", group: replica.group, isMinor: true)
        return index
    }

    private func propose(keyAction action: Action, in replica: ShardReplica) -> LogIndex? {
        let payload = replica.shard.keyRecord(
            action, version: version(activatedIn: replica), wall: time, at: now, salt: salt())
        guard let payload, let (index, _) = propose(payload, in: replica) else { return nil }
        replica.shard.proposed(keyAction: action)
        return index
    }

    // MARK: Their number

    /// Whether the shard or this node has reached half of a limit.
    func hasManyKeys(_ replica: ShardReplica) -> Bool {
        memoryBudget.keys.chosen != nil || memoryBudget.keys.generated != nil
            || max(replica.shard.keyCount(of: .chosen), replica.shard.keyCount(of: .generated))
                > (settings.shard.keysMax - 1) / 2
    }

    /// For the node's memory, and for the shards that it leads.
    var keyProblems: [Problem] {
        let led = replicas.shards.filter { $0.servingTerm != nil && hasManyKeys($0) }
        let usages = KeySort.allCases.flatMap { sort in
            [memoryBudget.keys[sort]].compactMap { $0 } + led.map { $0.shard.keyUsage(of: sort) }
        }
        return usages.filter(\.isHigh).map { usage in
            var problem = Problem(
                usage.isFull ? .keysFull : .keysHigh, nodes: [node], subject: usage.kind,
                "on node \(node), \(usage.summary)")
            problem.advice = usage.remedies
            return problem
        }
    }

    func keys(of replica: ShardReplica) -> ShardKeys {
        let count = replica.shard.keyCount(of: .chosen) + replica.shard.keyCount(of: .generated)
        return ShardKeys(window: keyWindow(of: replica), count: count, max: settings.shard.keysMax)
    }
}
