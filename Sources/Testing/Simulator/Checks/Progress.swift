internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// What the cluster has achieved since the last fault, while the callers went on.
struct ProgressCheck {
    struct Replica: Hashable {
        var group: GroupID
        var node: NodeID
    }

    /// Whether a command that began after the last fault has succeeded.
    var hasCommitted = false
    /// The replicas that have applied, at one check, all that was committed at the check before.
    var caughtUp: Set<Replica> = []
    /// Each group's number of committed entries at the last check.
    var committed: [GroupID: Int] = [:]
    /// How many entries the shards' learners lacked at the last call of `areLearnersGaining`.
    var uncopied = Int.max
}

/// The time between the last fault and the end of the load. Any cluster catches up once nothing is written, so only
/// this phase finds a response to trouble that never ends under load.
extension Simulation {
    /// A caller's pause in this phase. The shards then write less than the slowest scenario can replicate.
    func steadyThinking() -> Span { span(40, 120) }

    /// What is still missing; nil once every shard has served and every replica has caught up.
    func missingProgress() -> String? {
        var missing: [String?] = []
        let groups = [GroupID.directory] + watch.directory.shards.map(\.group)
        for group in groups {
            let owner = hosts.first { host in
                guard host.isRunning, Int(group.rawValue) < host.seen.count else { return false }
                let seen = host.seen[Int(group.rawValue)]
                return seen.role == .leader && seen.term == watch.newestTerm(of: group)
            }
            if let owner {
                missing += [silence(of: group, at: owner), laggard(of: group, at: owner)]
            } else {
                missing.append("group \(group) has no leader")
            }
            progress.committed[group] = watch.count(group)
        }
        if recovery.named != nil { return "the recovery is not done" }
        return missing.compactMap { $0 }.first ?? (progress.hasCommitted ? nil : "no command has succeeded")
    }

    /// A low limit on copies may be below the rate of the writes. It does not apply to voters.
    var isThrottled: Bool { scenario.settings.copyBytesPerSecondMax < EngineSettings().copyBytesPerSecondMax }

    /// With one entry for each round trip, a learner may receive little more than the callers write.
    var copiesSingleEntries: Bool { scenario.settings.raft.appendEntriesMax == 1 }

    /// Whether learners still lack entries, but fewer than at the last call.
    ///
    /// The time for slow copies grows with the logs, so no fixed bound fits. Copies that make no progress still fail.
    func areLearnersGaining() -> Bool {
        var uncopied = 0
        for host in hosts {
            for shard in watch.directory.shards {
                guard let raft = host.engine?.raft(of: shard.group), raft.role == .leader else { continue }
                for peer in raft.progress where peer.isLearner { uncopied += Int(raft.lastIndex - peer.matching) }
            }
        }
        log("learners lack \(uncopied) entries")
        defer { progress.uncopied = uncopied }
        return uncopied > 0 && uncopied < progress.uncopied
    }

    /// Asks the owner a linearizable question until it has answered one, as not every shard gets commands.
    private func silence(of group: GroupID, at owner: SimulatedHost) -> String? {
        guard let shard = watch.directory.shards.first(where: { $0.group == group }),
            !hosts.contains(where: { routes.done.contains(RouteCheck.token($0, shard)) })
        else { return nil }
        askRoute(to: shard, through: owner)
        return "\(shard.name) does not respond"
    }

    /// Replicas that the directory only plans count too, so a move must get its copy under load.
    private func laggard(of group: GroupID, at owner: SimulatedHost) -> String? {
        let configuration = owner.engine?.raft(of: group)?.configuration ?? .none
        let planned = watch.directory.shards.first { $0.group == group }?.replicas ?? []
        let nodes = isThrottled ? configuration.voters : configuration.members + planned
        var laggard: String?
        for node in nodes where !watch.isRemoved(node) {
            let replica = ProgressCheck.Replica(group: group, node: node)
            guard let host = hostOfNode[node], !host.isGone, !progress.caughtUp.contains(replica) else { continue }
            let applied = host.engine?.applied(of: group) ?? .zero
            if let committed = progress.committed[group], applied.rawValue >= committed {
                progress.caughtUp.insert(replica)
            } else {
                laggard = "node \(node) has applied \(applied) of \(watch.count(group)) entries of group \(group)"
            }
        }
        return laggard
    }
}
