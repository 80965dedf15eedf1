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

    struct Missing {
        var reason: String
        /// Set if it is the lag of a learner.
        var learner: Replica?

        init(_ reason: String, learner: Replica? = nil) {
            self.reason = reason
            self.learner = learner
        }
    }

    var faultsEnded = Instant.zero
    /// What the last check under load has found.
    var missing: [Missing] = []
    /// Whether a command that began after the last fault has succeeded.
    var hasCommitted = false
    /// The replicas that have applied, at one check, all that was committed at the check before.
    var caughtUp: Set<Replica> = []
    /// Each group's number of committed entries at the last check.
    var committed: [GroupID: Int] = [:]
    /// When the current period began: each group's number of committed entries, and the end of each replica's log.
    var ends: [GroupID: Int] = [:]
    var held: [Replica: Int] = [:]
}

/// The time between the last fault and the end of the load. Any cluster catches up once nothing is written, so only
/// this phase finds a response to trouble that never ends under load.
extension Simulation {
    /// A caller's pause in this phase. The shards then write less than the slowest scenario can replicate.
    func steadyThinking() -> Span { span(40, 120) }

    /// What is still missing; nil once every shard has served and every replica has caught up.
    func missingProgress() -> String? {
        var missing = recovery.named == nil ? [] : [ProgressCheck.Missing("the recovery is not done")]
        for group in allGroups {
            if let owner = leader(of: group) {
                if let silence = silence(of: group, at: owner) { missing.append(ProgressCheck.Missing(silence)) }
                missing += laggards(of: group, at: owner)
            } else {
                missing.append(ProgressCheck.Missing("group \(group) has no leader"))
            }
            progress.committed[group] = watch.count(group)
        }
        if !progress.hasCommitted { missing.append(ProgressCheck.Missing("no command has succeeded")) }
        progress.missing = missing
        // A learner may be excused, so it comes last.
        return (missing.first { $0.learner == nil } ?? missing.first)?.reason
    }

    /// A low limit on copies may be below the rate of the writes. It does not apply to voters.
    var isThrottled: Bool { scenario.settings.copyBytesPerSecondMax < EngineSettings().copyBytesPerSecondMax }

    var copiesSingleEntries: Bool { scenario.copiesSingleEntries }

    /// Records the lags that `areLearnersGaining` compares with.
    func beginPeriod(after earlier: Phase) {
        if earlier == .chaos { progress.faultsEnded = now }
        progress.held = [:]
        progress.ends = [:]
        for group in allGroups {
            progress.ends[group] = watch.count(group)
            for host in hosts {
                guard let node = host.node else { continue }
                progress.held[ProgressCheck.Replica(group: group, node: node)] = host.lastEntry(of: group)
            }
        }
    }

    /// Whether only learners are behind, and together lack fewer entries than when the period began.
    ///
    /// The time for slow copies grows with the logs, so no fixed bound fits. Copies that make no progress still fail.
    func areLearnersGaining() -> Bool {
        guard let learners = isCatchingUp ? onlyLaggingLearners : onlyUnfinishedLearners else { return false }
        var (before, lag) = (0, 0)
        for learner in learners {
            before += max(0, progress.ends[learner.group, default: 0] - progress.held[learner, default: 0])
            lag += max(0, watch.count(learner.group) - (hostOfNode[learner.node]?.lastEntry(of: learner.group) ?? 0))
        }
        log("\(learners.count) learners lack \(lag) entries, and lacked \(before) when the period began")
        return lag < before
    }

    /// The learners that the period under load waits for; nil if it waits for anything else.
    private var onlyLaggingLearners: [ProgressCheck.Replica]? {
        let learners = progress.missing.compactMap(\.learner)
        return learners.count == progress.missing.count ? learners : nil
    }

    /// The learners that the period after the load waits for; nil if something is missing that they cannot explain.
    /// Placement and routes are only judged once the cluster has settled, which takes all copies.
    private var onlyUnfinishedLearners: [ProgressCheck.Replica]? {
        guard recovery.named == nil, callers.allSatisfy({ $0.operation == nil && $0.required.isEmpty }),
            areReadersDone, unfinishedWork == nil
        else { return nil }
        var learners: [ProgressCheck.Replica] = []
        for group in allGroups {
            guard let configuration = leader(of: group)?.engine?.raft(of: group)?.configuration else { return nil }
            learners += configuration.learners.map { ProgressCheck.Replica(group: group, node: $0) }
        }
        return learners
    }

    private var allGroups: [GroupID] { [.directory] + watch.directory.shards.map(\.group) }

    private func leader(of group: GroupID) -> SimulatedHost? {
        hosts.first { host in
            guard host.isRunning, Int(group.rawValue) < host.seen.count else { return false }
            let seen = host.seen[Int(group.rawValue)]
            return seen.role == .leader && seen.term == watch.newestTerm(of: group)
        }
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
    private func laggards(of group: GroupID, at owner: SimulatedHost) -> [ProgressCheck.Missing] {
        let configuration = owner.engine?.raft(of: group)?.configuration ?? .none
        let planned = watch.directory.shards.first { $0.group == group }?.replicas ?? []
        let nodes = isThrottled ? configuration.voters : configuration.members + planned
        var laggards: [ProgressCheck.Missing] = []
        for node in nodes where !watch.isRemoved(node) {
            let replica = ProgressCheck.Replica(group: group, node: node)
            guard let host = hostOfNode[node], !host.isGone, !progress.caughtUp.contains(replica) else { continue }
            let applied = host.engine?.applied(of: group) ?? .zero
            if let committed = progress.committed[group], applied.rawValue >= committed {
                progress.caughtUp.insert(replica)
            } else {
                let reason = "node \(node) has applied \(applied) of \(watch.count(group)) entries of group \(group)"
                laggards.append(
                    ProgressCheck.Missing(reason, learner: configuration.learners.contains(node) ? replica : nil))
            }
        }
        return laggards
    }
}

extension SimulatedHost {
    /// From the disk, as the process may not be running.
    fileprivate func lastEntry(of group: GroupID) -> Int { Int(disk.groups[group]?.last.index.rawValue ?? 0) }
}
