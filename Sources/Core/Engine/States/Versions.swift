internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Which version of a kind's code serves a shard: one at a time, whatever the members run (hazard foreign-state).
///
/// The old version serves until a majority of the shard's voters run a newer one. Then an entry *activates* the newer
/// one. From there on, members with older code store and vote, but decide and answer nothing. So replicas never differ
/// by the code that made their states, and a failover during a rollout finds a node that can read them.
///
/// A majority activates another form of the serving version in the same way. Code that would change stored data is
/// *refused*, and only an operator can activate it; see `FormReport`.
struct VersionActivation {
    /// The version that this node last activated, and in which term.
    fileprivate var last: (term: Term, version: UInt32)?
    /// The term in which this node last recorded its form, and whether with its meanings.
    fileprivate var form: (term: Term, hasMeanings: Bool)?
    /// Whether the next tick calls `settleVersion`: the sweep has come, or its last attempt may have failed.
    var isDue = false
}

extension Engine {
    /// Whether this node's program may decide and answer there.
    func mayServe(_ replica: Replica) -> Bool {
        guard let replica = replica.asShard else { return true }
        // Runs with every command: read properties, do not copy the machine.
        let isOwn = replica.shard.runsServingCode
        if isOwn, replica.activation.last == nil { return true }
        if replica.isAbsent { return false }
        guard !settings.broken.contains(.serveAnyVersion) else { return true }
        return isOwn && version(activatedIn: replica) == replica.shard.version
    }

    /// The version that serves the shard, or will once an entry that this leader appended is committed: no decision of
    /// other code may follow that entry.
    func version(activatedIn replica: ShardReplica) -> UInt32 {
        guard let activated = replica.activation.last, activated.term == replica.raft.term,
            !settings.broken.contains(.decideBehindActivation)
        else { return replica.shard.version }
        return max(activated.version, replica.shard.version)
    }

    /// The version of the kind's code on a node, as far as this one knows; nil if the node does not run the kind.
    func version(of kind: String, on peer: NodeID) -> UInt32? {
        if peer == node { return runtimes[kind]?.version }
        guard runs(kind, on: peer) else { return nil }
        return peers[peer]?.versions[kind] ?? 1
    }

    /// Whether a majority of the shard's voters run this version or a newer one.
    private func isRunByMajority(_ version: UInt32, _ replica: ShardReplica) -> Bool {
        isMajority(of: replica) { peer in
            (self.version(of: replica.kind, on: peer) ?? 0) >= version && !isRefused(replica, on: peer)
        }
    }

    private func isMajority(of replica: ShardReplica, where counts: (NodeID) -> Bool) -> Bool {
        let voters = replica.raft.configuration.voters
        return 2 * voters.count { ($0 == node || peers[$0]?.isConnected ?? false) && counts($0) } > voters.count
    }

    /// Whether a node may lead the shard: its code is the serving version, or the next one.
    func mayServe(_ replica: Replica, on peer: NodeID) -> Bool {
        guard let replica = replica.asShard else { return true }
        guard runs(replica.kind, on: peer) else { return false }
        guard !settings.broken.contains(.serveAnyVersion) else { return true }
        let served = version(activatedIn: replica)
        guard let version = version(of: replica.kind, on: peer), version >= served, !isRefused(replica, on: peer) else {
            return false
        }
        return (version == served && !hasOtherForm(replica, on: peer)) || runsNextCode(replica, on: peer)
    }

    /// Whether a node's code does not serve the shard yet, and may be activated.
    private func runsNextCode(_ replica: ShardReplica, on peer: NodeID) -> Bool {
        guard let version = version(of: replica.kind, on: peer), !isRefused(replica, on: peer) else { return false }
        if version > replica.shard.version { return isRunByMajority(version, replica) }
        guard hasOtherForm(replica, on: peer), let form = form(of: replica, on: peer), form.obstacle == nil else {
            return false
        }
        return isMajority(of: replica) { formID(of: replica.kind, on: $0) == form.id }
    }

    /// Activates this program's code, or hands the shard to a node that may serve it. Called from time to time while
    /// this node leads.
    func settleVersion(of replica: ShardReplica) {
        replica.activation.isDue = false
        guard replica.servingTerm != nil, !isStopping else { return }
        // Read as in `mayServe`.
        let own = replica.shard.runtime.version
        if replica.isAbsent { return handOver(replica, isForVersion: true) }
        if mayServe(replica) {
            if lacksOwnForm(replica) { activate(replica) }
            settleKeys(of: replica)
            beginWork(of: replica)
        } else if runsNextCode(replica, on: node), own >= version(activatedIn: replica) {
            return activate(replica)
        }
        // If most nodes run newer code, it will become the serving version.
        let isBehind = replica.raft.configuration.voters.contains { peer in
            peer != node && runsNextCode(replica, on: peer)
        }
        if isBehind { replica.activation.isDue = true }
        if isBehind || !mayServe(replica) { handOver(replica, isForVersion: true) }
    }

    private func activate(_ replica: ShardReplica) {
        replica.activation.isDue = true
        guard !disk.isImpaired, !isFenced(replica) else { return }
        let (own, term) = (replica.shard.runtime.version, replica.raft.term)
        if own > replica.shard.version {
            if replica.activation.last?.term != term { _ = append(own, to: replica) }
        } else if replica.activation.form.map({ $0 != (term, recordsMeanings) }) ?? true,
            proposeForm(in: replica) != nil
        {
            replica.activation.form = (term, recordsMeanings)
            guard let difference = form(of: replica, on: node)?.difference else { return }
            notice(
                "the kind has changed without a new version: its states are rebuilt from their events",
                group: replica.group, detail: difference)
        }
    }

    private var recordsMeanings: Bool { formatFloor >= FormatVersion.meanings }

    /// Whether the shard has yet to record the form of the serving code, which this program runs.
    private func lacksOwnForm(_ replica: ShardReplica) -> Bool {
        guard let own = replica.shard.runtime.form else { return false }
        let recorded = replica.shard.forms.newest
        return recorded?.version != own.version || recordsMeanings && recorded?.meanings != own.meanings
    }

    private func proposeForm(in replica: ShardReplica) -> (LogIndex, Term)? {
        if recordsMeanings { replica.shard.isFinalized = true }
        return propose(.form, in: replica)
    }

    /// Appends the entry that activates a version; nil if that is not possible now.
    private func append(_ version: UInt32, to replica: ShardReplica) -> LogIndex? {
        let isOwnForm = version == replica.shard.runtime.version && replica.shard.runtime.form != nil
        let appended = isOwnForm ? proposeForm(in: replica) : propose(.activation(version: version), in: replica)
        guard let (index, term) = appended else { return nil }
        replica.activation.last = (term, version)
        notice("activates version \(version) of the kind's code", group: replica.group)
        return index
    }

    /// An operator need not wait until most nodes run a version, and can override its refusal. If this node runs another
    /// one, it stops deciding and hands the shard over.
    func activate(_ version: UInt32, isDryRun: Bool, _ pending: OpenRequest, _ replica: ShardReplica) {
        guard !isFenced(replica) else { return enqueue(pending, in: replica) }
        let shard = replica.name
        let served = self.version(activatedIn: replica)
        guard version >= served else {
            return reject(pending, .versionGoesBack(shard, to: version, from: served))
        }
        let done = Response.document(Array("{}".utf8))
        if version > served {
            let running = replica.raft.configuration.voters.filter { $0 == node || isFit($0) }.map {
                (node: $0, version: self.version(of: replica.kind, on: $0))
            }
            guard running.contains(where: { $0.version == version }) else {
                return reject(pending, .versionNotRun(shard, version, running))
            }
            guard !disk.isImpaired else { return reject(pending, disk.failure) }
            if !isDryRun {
                guard let appended = append(version, to: replica) else {
                    return reject(pending, .moving)
                }
                return respondOnceCommitted(done, at: appended, for: pending, in: replica)
            }
        }
        respondOnceConfirmed(done, after: replica.raft.lastIndex, for: pending, in: replica)
    }

    /// A request for a shard that this program's code does not serve. It waits for a node that does, if there is one.
    func refuseVersion(_ pending: OpenRequest, _ replica: ShardReplica) {
        if pending.work != nil { return reject(pending, .moving) }
        let isTemporary =
            runsNextCode(replica, on: node)
            || replica.raft.configuration.voters.contains { $0 != node && isFit($0) && mayServe(replica, on: $0) }
        if isTemporary { return enqueue(pending, in: replica) }
        reject(pending, unserved(replica))
    }

    /// Why this program does not serve the shard.
    func unserved(_ replica: ShardReplica) -> RequestFailure {
        let shard = replica.shard
        if !shard.runsServingCode, let problem = form(of: replica, on: node)?.problem {
            return .otherForm(replica.name, on: node, problem)
        }
        return shard.runtime.isAbsent
            ? .noRunner(of: replica.kind, advice: settings.optionalKinds[replica.kind])
            : .versionUnreadable(replica.name, served: shard.version, own: shard.runtime.version)
    }

    // MARK: Reports to other nodes

    var ownKinds: ProgramReport {
        let forms = ownForms
        // A leader of the previous release would keep handing its shards to a majority with a newer version, refused or
        // not. It does respect an obstacle under the serving version.
        let kinds = runtimes.values.map { kind in
            let refused = forms.first { $0.kind == kind.name }?.refused
            return ProgramReport.Kind(name: kind.name, version: refused?.serving ?? kind.version)
        }
        return ProgramReport(kinds: kinds.sorted { $0.name < $1.name }, forms: forms)
    }
}

/// Which node runs which kinds. Nodes report it to each other; the directory does not store it, as it changes with each
/// process.
extension Engine {
    /// A node that has not reported its kinds yet is assumed to run all.
    func runs(_ kind: String, on peer: NodeID) -> Bool {
        peer == node ? runtimes[kind] != nil : peers[peer]?.kinds?.contains(kind) ?? true
    }

    /// Repeated, as a message may be lost. A peer without it assumes that this node runs version 1 of every kind.
    func repeatKinds() {
        guard
            runtimes.contains(where: { $0.value.version > 1 || $0.value.form != nil })
                || replicas.shards.contains(where: \.isAbsent)
        else { return }
        broadcast(.kinds(ownKinds))
    }

    /// Whether any reachable node runs the kind.
    func isRun(_ kind: String) -> Bool { runtimes[kind] != nil || peers.connected.contains { runs(kind, on: $0) } }

    /// Kinds of this program that cannot be used yet: not registered, or with shards whose owner is unknown. Shards
    /// without a majority do not count.
    var unservedKinds: [String] {
        runtimes.keys.sorted().filter { kind in
            guard let record = router.kinds[kind] else { return awaitsRegistration(of: kind) }
            return (0..<record.shards).contains { number in
                let group = GroupID(record.firstGroup.rawValue + UInt32(number))
                if let replica = replica(group) {
                    return replica.raft.leader == nil && !hasLostMajority(replica) || replica.isInstalling
                }
                return !(router.replicas[group] ?? []).contains(where: peers.isInReach)
            }
        }
    }

    /// Whether the next request is answered, whatever kind of this program it is for.
    public var isServing: Bool { isReady && unservedKinds.isEmpty }

    /// What each reachable member runs.
    func runningKinds(_ members: [NodeID]) -> [RunningKinds] {
        members.filter { $0 == node || peers[$0]?.isConnected ?? false }.map { member in
            let names = member == node ? runtimes.keys.sorted() : (peers[member]?.kinds ?? []).sorted()
            let forms = forms(on: member)
            let kinds = names.map { kind in
                var running = RunningKinds.Version(kind: kind, version: version(of: kind, on: member) ?? 1)
                running.problem = forms.first { $0.kind == kind }?.problem
                return running
            }
            return RunningKinds(node: member, kinds: kinds)
        }
    }
}
