internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Which version of a kind's code serves a shard: one at a time, whatever the members run (hazard foreign-state).
///
/// The old version serves until a majority of the shard's voters run a newer one. Then an entry *activates* the newer
/// one. From there on, members with older code store and vote, but decide and answer nothing. So replicas never differ
/// by the code that made their states, and a failover during a rollout finds a node that can read them.
struct VersionActivation {
    /// The version that this node last activated, and in which term.
    fileprivate var last: (term: Term, version: UInt32)?
}

extension Engine {
    /// Whether this node's program may decide and answer there.
    func mayServe(_ replica: Replica) -> Bool {
        // Runs with every command: read properties, do not copy the machine.
        let isOwn = replica.shard?.version == replica.shard?.runtime.version
        if isOwn, replica.activation.last == nil { return true }
        if replica.isAbsent { return false }
        guard replica.isShard, !settings.broken.contains(.serveAnyVersion)
        else { return true }
        return isOwn && version(activatedIn: replica) == replica.shard!.version
    }

    /// The version that serves the shard, or will once an entry that this leader appended is committed: no decision of
    /// other code may follow that entry.
    private func version(activatedIn replica: Replica) -> UInt32 {
        guard let activated = replica.activation.last, activated.term == replica.raft.term,
            !settings.broken.contains(.decideBehindActivation)
        else {
            return replica.shard!.version
        }
        return max(activated.version, replica.shard!.version)
    }

    /// The version of the kind's code on a node, as far as this one has heard; nil if the node does not run the kind.
    func version(of kind: String, on peer: NodeID) -> UInt32? {
        if peer == node { return runtimes[kind]?.version }
        guard runs(kind, on: peer) else { return nil }
        return peers[peer]?.versions[kind] ?? 1
    }

    /// Whether a majority of the shard's voters run this version or a newer one.
    private func isRunByMajority(_ version: UInt32, _ replica: Replica) -> Bool {
        let voters = replica.raft.configuration.voters
        let count = voters.count { voter in
            (voter == node || peers[voter]?.isConnected ?? false)
                && self.version(of: replica.kind, on: voter).map { $0 >= version } ?? false
        }
        return 2 * count > voters.count
    }

    /// Whether a node may lead the shard: its code is the serving version, or the next one.
    func mayServe(_ replica: Replica, on peer: NodeID) -> Bool {
        guard replica.isShard else { return true }
        guard runs(replica.kind, on: peer) else { return false }
        guard !settings.broken.contains(.serveAnyVersion) else { return true }
        let served = version(activatedIn: replica)
        guard let version = version(of: replica.kind, on: peer), version >= served else { return false }
        return version == served || isRunByMajority(version, replica)
    }

    /// Activates this program's code, or hands the shard to a node that may serve it. Called from time to time while
    /// this node leads.
    func settleVersion(of replica: Replica) {
        guard replica.servingTerm != nil, !isStopping, replica.isShard else { return }
        // Read as in `mayServe`.
        let (served, own) = (replica.shard!.version, replica.shard!.runtime.version)
        if replica.isAbsent { return handOver(replica, isForVersion: true) }
        if mayServe(replica) {
            beginWork(of: replica)
        } else if served < own, isRunByMajority(own, replica) {
            return activate(replica)
        }
        // If most nodes run newer code, it will become the serving version.
        let isBehind = replica.raft.configuration.voters.contains { peer in
            version(of: replica.kind, on: peer).map { $0 > max(served, own) && isRunByMajority($0, replica) } ?? false
        }
        if isBehind || !mayServe(replica) { handOver(replica, isForVersion: true) }
    }

    private func activate(_ replica: Replica) {
        guard replica.activation.last?.term != replica.raft.term, !disk.isImpaired, !isFenced(replica) else { return }
        _ = append(replica.shard!.runtime.version, to: replica)
    }

    /// Appends the entry that activates a version; nil if that is not possible now.
    private func append(_ version: UInt32, to replica: Replica) -> LogIndex? {
        let payload = replica.shard!.versionRecord(version, wall: time, at: now, salt: salt())
        guard let (index, term) = propose(payload, in: replica) else { return nil }
        replica.activation.last = (term, version)
        notice("activates version \(version) of the kind's code", group: replica.group)
        return index
    }

    /// An operator need not wait until most nodes run a version. If this node runs another one, it stops deciding and
    /// hands the shard over.
    func activate(_ version: UInt32, isDryRun: Bool, _ pending: OpenRequest, _ replica: Replica) {
        guard !isFenced(replica) else { return enqueue(pending, in: replica) }
        let (shard, served) = (replica.name, self.version(activatedIn: replica))
        guard version >= served else {
            return respond(to: pending.origin, .failed(.versionGoesBack(shard, to: version, from: served)))
        }
        var index = replica.raft.lastIndex
        if version > served {
            let running = replica.raft.configuration.voters.filter { $0 == node || isFit($0) }.map {
                (node: $0, version: self.version(of: replica.kind, on: $0))
            }
            guard running.contains(where: { $0.version == version }) else {
                return respond(to: pending.origin, .failed(.versionNotRun(shard, version, running)))
            }
            guard !disk.isImpaired else { return respond(to: pending.origin, .failed(disk.failure)) }
            if !isDryRun {
                guard let appended = append(version, to: replica) else {
                    return respond(to: pending.origin, .failed(.moving))
                }
                index = appended
            }
        }
        respondOnceConfirmed(.document(Array("{}".utf8)), after: index, for: pending, in: replica)
    }

    /// A request for a shard that this program's code does not serve. It waits for a node that does, if there is one.
    func refuseVersion(_ pending: OpenRequest, _ replica: Replica) {
        if pending.work != nil { return respond(to: pending.origin, .failed(.moving)) }
        let shard = replica.shard!
        let isPassing =
            (shard.version < shard.runtime.version && isRunByMajority(shard.runtime.version, replica))
            || replica.raft.configuration.voters.contains { $0 != node && isFit($0) && mayServe(replica, on: $0) }
        if isPassing { return enqueue(pending, in: replica) }
        respond(to: pending.origin, .failed(unserved(replica)))
    }

    /// Why this program does not serve the shard.
    func unserved(_ replica: Replica) -> RequestFailure {
        let shard = replica.shard!
        return shard.runtime.isAbsent
            ? .noRunner(of: replica.kind)
            : .versionUnreadable(replica.name, served: shard.version, own: shard.runtime.version)
    }

    // MARK: What nodes tell each other

    /// Each kind by its name, and once more as `order:3` if its version is above 1.
    var ownKinds: [String] {
        runtimes.values.flatMap { $0.version == 1 ? [$0.name] : [$0.name, "\($0.name):\($0.version)"] }.sorted()
    }

}

/// Which node runs which kinds. Nodes tell each other; the directory does not store it, as it changes with each
/// process.
extension Engine {
    /// As far as this node has heard. A node that has not reported its kinds yet is assumed to run all.
    func runs(_ kind: String, on peer: NodeID) -> Bool {
        peer == node ? runtimes[kind] != nil : peers[peer]?.kinds?.contains(kind) ?? true
    }

    /// Repeated, as a message may be lost. A peer without it assumes that this node runs version 1 of every kind.
    func repeatKinds() {
        guard runtimes.contains(where: { $0.value.version > 1 }) || replicas.contains(where: \.isAbsent) else { return }
        broadcast(.kinds(ownKinds))
    }

    /// Whether any reachable node runs the kind.
    func isRun(_ kind: String) -> Bool {
        runtimes[kind] != nil || peers.connected.contains { runs(kind, on: $0) }
    }

    /// Kinds of this program that cannot be used yet: not registered, or with shards whose owner is unknown. Shards
    /// without a majority do not count.
    var unservedKinds: [String] {
        runtimes.keys.sorted().filter { kind in
            // The cluster's own kinds are registered at their first use.
            guard let record = router.kinds[kind] else { return !StableName.isReserved(kind) }
            return (0..<record.shards).contains { number in
                let group = GroupID(record.firstGroup.rawValue + UInt32(number))
                if let replica = replica(group) {
                    return replica.raft.leader == nil && !replica.majority.isLost || replica.transfers.installing != nil
                }
                return !(router.replicas[group] ?? []).contains(where: peers.isInReach)
            }
        }
    }

    /// Whether the next request is answered, whatever kind of this program it is for.
    public var isServing: Bool { isReady && unservedKinds.isEmpty }
}

extension Engine {
    func answerVersions(_ pending: OpenRequest, _ replica: Replica) {
        guard let shard = replica.shard else { return respond(to: pending.origin, .failed(.notLeader)) }
        var entities = quarantine[replica.group]
        for name in shard.quarantines {
            entities[Array(name.utf8)] = ShardMachine.quarantineMessage(name, of: replica.kind)
        }
        let sorted = entities.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        let code = ShardCode(
            version: shard.version, owner: node, running: shard.runtime.version,
            quarantined: sorted.map {
                ShardCode.Quarantined(entity: String(decoding: $0.key, as: UTF8.self), reason: $0.value)
            },
            effects: effectHandlers, heldTimers: shard.heldTimers.map(HeldTimers.init(count:oldest:)))
        respondOnceConfirmed(.json(code), after: replica.applied, for: pending, in: replica)
    }

    /// What each reachable member runs.
    func runningKinds(_ members: [NodeID]) -> [RunningKinds] {
        members.filter { $0 == node || peers[$0]?.isConnected ?? false }.map { member in
            let names = member == node ? runtimes.keys.sorted() : (peers[member]?.kinds ?? []).sorted()
            return RunningKinds(
                node: member,
                kinds: names.map { RunningKinds.Version(kind: $0, version: version(of: $0, on: member) ?? 1) })
        }
    }
}
