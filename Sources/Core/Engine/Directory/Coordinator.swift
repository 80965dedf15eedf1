internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// A group's state as its leader reports it, for the coordinator and for `cluster status`.
struct LeaderReport: Hashable {
    var report: GroupReport
    var behind: [ClusterStatus.Lag]
}

/// Decides what this node, as the leader of groups, reports to the coordinator, and when.
struct Reporter {
    private var reported: [GroupID: LeaderReport] = [:]
    private var lastReport: Instant = .zero
    private var lastFullReport: Instant

    init(now: Instant) { lastFullReport = now }

    enum Due { case changes, everything }

    /// A report may be lost with its connection, so everything is repeated from time to time.
    mutating func due(now: Instant, _ settings: EngineSettings) -> Due? {
        guard now - lastReport >= settings.reportInterval else { return nil }
        lastReport = now
        guard now - lastFullReport >= settings.fullReportInterval else { return .changes }
        lastFullReport = now
        repeatAll()
        return .everything
    }

    /// Those of the groups' states that have not been reported yet.
    mutating func news(_ states: [LeaderReport]) -> [LeaderReport] {
        states.filter { reported.updateValue($0, forKey: $0.report.group) != $0 }
    }

    mutating func repeatAll() { reported = [:] }
    mutating func forget(_ group: GroupID) { reported[group] = nil }
}

/// The reports and open orders of the coordinator, the directory's leader; decides when it plans. In memory only: a new
/// coordinator starts empty.
struct Coordinator {
    /// The newest report of each group, by (term, configuration index).
    private(set) var reports: [GroupID: LeaderReport] = [:]
    private var heardAt: [GroupID: Instant] = [:]
    /// Orders sent and not yet carried out, with the time of sending.
    fileprivate var pending: [(order: GroupOrder, sent: Instant)] = []
    /// Since when this node has been the coordinator; nil if it is not.
    private(set) var since: Instant?
    private var lastPlan: Instant = .zero
    fileprivate var load = LoadMeter()

    /// - Returns: whether this node has just become the coordinator.
    mutating func follow(isCoordinator: Bool, now: Instant) -> Bool {
        guard isCoordinator != (since != nil) else { return false }
        if isCoordinator { since = now } else { self = Coordinator() }
        return isCoordinator
    }

    /// A coordinator that was paused has heard from nobody, which says nothing about them.
    mutating func resumed(now: Instant) { if since != nil { since = now } }

    /// Whether the group's leader still repeats its report. One that has lost its majority steps down without a successor.
    func isLed(_ group: GroupID, now: Instant, _ settings: EngineSettings) -> Bool {
        heardAt[group].map { now - $0 <= max(settings.fullReportInterval, settings.reportInterval) * 3 } ?? false
    }

    mutating func heard(_ news: [LeaderReport], now: Instant) {
        for state in news {
            if let known = reports[state.report.group]?.report,
                (known.term, known.configurationIndex) > (state.report.term, state.report.configurationIndex)
            {
                continue
            }
            reports[state.report.group] = state
            heardAt[state.report.group] = now
        }
    }

    /// Whether to plan now. Then it drops orders whose group has another configuration or leader, or that took too long.
    mutating func beginPlan(now: Instant, _ settings: EngineSettings) -> Bool {
        guard now - lastPlan >= settings.planInterval else { return false }
        lastPlan = now
        pending.removeAll { item in
            if now - item.sent > settings.plan.orderPatience { return true }
            guard let report = reports[item.order.group]?.report else { return false }
            return report.term != item.order.term || report.leader != item.order.leader
                || report.configurationIndex != item.order.configurationIndex
        }
        return true
    }
}

/// Reports from groups' leaders to the coordinator, plans, and orders back.
extension Engine {
    // MARK: A group's leader

    /// Reports changes in the groups that this node leads to the coordinator.
    func report() {
        guard let target = directoryReplica?.raft.leader, let due = reporter.due(now: now, settings) else { return }
        if due == .everything {
            repeatKinds()
            tellZone(to: target)
            migrateFormat()
        }
        let states = replicas.filter { $0.servingTerm != nil }.map(state)
        let news = reporter.news(states)
        guard !news.isEmpty else { return }
        if target == node { coordinator.heard(news, now: now) } else { post(.report(news), to: target) }
    }

    private func state(of replica: Replica) -> LeaderReport {
        let raft = replica.raft
        let last = raft.lastIndex
        var caughtUp = [node]
        var behind: [ClusterStatus.Lag] = []
        for peer in raft.progress {
            let lag = last.rawValue - min(last, peer.matching).rawValue
            if peer.isActive, lag <= UInt64(settings.raft.promotionLagMax) { caughtUp.append(peer.node) }
            behind.append(ClusterStatus.Lag(node: peer.node, entries: lag))
        }
        let report = GroupReport(
            group: replica.group, leader: node, term: raft.term, configurationIndex: raft.configurationIndex,
            isSettled: raft.configurationIndex <= raft.commit, voters: raft.configuration.voters,
            learners: raft.configuration.learners, caughtUp: caughtUp.sorted(), commit: raft.commit)
        return LeaderReport(report: report, behind: behind)
    }

    /// Carries out what the coordinator asks, if it still fits.
    func obey(_ order: GroupOrder) {
        guard let replica = replica(order.group), replica.servingTerm != nil, !isStopping else { return }
        let validity = order.validity(at: state(of: replica).report) { peer in peer == node || isFit(peer) }
        if case .transfer(let peer) = order.action, !mayServe(replica, on: peer) { return }
        guard validity == .obey || settings.broken.contains(.obeyUnsafeOrders) else { return }
        step(replica) { raft, outputs in
            // A refusal means that the group has changed; the next report tells the coordinator.
            switch order.action {
            case .addLearner(let peer): _ = try? raft.changeConfiguration(.addLearner(peer), into: &outputs)
            case .promote(let peer): _ = try? raft.changeConfiguration(.promote(peer), into: &outputs)
            case .remove(let peer, _): _ = try? raft.changeConfiguration(.remove(peer), into: &outputs)
            case .transfer(let peer): try? raft.transferLeadership(to: peer, now: now, into: &outputs)
            }
        }
    }

    // MARK: The coordinator

    /// Plans and carries out, one safe step for each group at a time. Commands never wait for it.
    func coordinate() {
        let isCoordinator = directoryReplica?.servingTerm != nil
        if coordinator.follow(isCoordinator: isCoordinator, now: now) { reporter.repeatAll() }
        guard isCoordinator, let replica = directoryReplica, !isStopping, coordinator.beginPlan(now: now, settings)
        else { return }
        guard let directory = replica.directory, directory.newestIndex == directory.applied else { return }
        // A new member's zone is recorded before the member is up and gets replicas.
        let zones = zoneChanges(directory.committed)
        guard zones.isEmpty else { return record(zones, ownRequest, replica) }
        var report = clusterReport()
        report.rates = coordinator.load.measure(report.groups, now: now, window: settings.plan.loadWindow)
        for step in plan(directory.committed, report, settings: settings.plan) {
            switch step {
            case .propose(let command):
                // Load from before a move says little about the load after it.
                if case .place = command { coordinator.load = LoadMeter() }
                decide(command, ownRequest, replica)
            case .setCopysets(let sets): record([.copysetsChanged(copysets: sets)], ownRequest, replica)
            case .order(let order):
                coordinator.pending.append((order, now))
                if order.leader == node { obey(order) } else { post(.order(order), to: order.leader) }
            }
        }
    }

    private var ownRequest: OpenRequest {
        OpenRequest(request: .cluster(.status), origin: .none, hops: 0, arrived: now)
    }

    func clusterReport() -> ClusterReport {
        let since = coordinator.since ?? now
        var nodes = [
            NodeReport(
                node: node, silence: .zero, heardFor: now - since + settings.plan.steadyAfter, kinds: Set(runtimes.keys)
            )
        ]
        for peer in peers.order {
            let link = peers[peer]!
            let silence =
                link.isConnected && !link.isSuspected
                ? now - (link.lastHeard ?? since) : now - max(since, link.lastHeard ?? since)
            nodes.append(
                NodeReport(
                    node: peer, silence: silence, heardFor: link.heardSince.map { now - $0 } ?? .zero,
                    kinds: link.kinds))
        }
        let groups = sinceRecoveries(coordinator.reports.values.map(\.report)).sorted { $0.group < $1.group }
        var report = ClusterReport(nodes: nodes, groups: groups, pending: coordinator.pending.map(\.order))
        report.time = wall
        return report
    }

    func clusterStatus() -> ClusterStatus? {
        guard let replica = directoryReplica, replica.servingTerm != nil, let directory = replica.directory?.committed
        else { return nil }
        var owned: [NodeID: Int] = [:]
        var held: [NodeID: Int] = [:]
        var shards: [ClusterStatus.ShardState] = []
        var copies: [String: Int] = [:]
        // Includes members that an uncommitted proposal marks as up: the map shows them, and those who wait for them
        // ask here next.
        let newest = replica.directory!.newest
        for kind in directory.kinds {
            let runners = newest.membersUp.count { runs(kind.name, on: $0.id) }
            copies[kind.name] = min(newest.copies(of: kind), max(1, runners))
        }
        for record in directory.shards {
            let state = coordinator.reports[record.group]
            let isLed =
                state.map { isReachable($0.report.leader) && coordinator.isLed(record.group, now: now, settings) }
                ?? false
            if isLed, let owner = state?.report.leader { owned[owner, default: 0] += 1 }
            for voter in state?.report.voters ?? record.reported.voters { held[voter, default: 0] += 1 }
            shards.append(
                ClusterStatus.ShardState(
                    shard: record.name, group: record.group, owner: isLed ? state?.report.leader : nil,
                    term: state?.report.term, voters: state?.report.voters ?? record.reported.voters,
                    learners: state?.report.learners ?? record.reported.learners, wanted: record.replicas,
                    copies: copies[record.kind] ?? 0, commit: state?.report.commit, behind: state?.behind ?? []))
        }
        let own = self.state(of: replica)
        shards.insert(
            ClusterStatus.ShardState(
                shard: "directory", group: .directory, owner: node, term: own.report.term, voters: own.report.voters,
                learners: own.report.learners, wanted: directory.directoryVoters,
                copies: directory.directoryVotersWanted, commit: own.report.commit,
                behind: own.behind), at: 0)
        let members = directory.members.map { state(of: $0, owned: owned[$0.id] ?? 0, replicas: held[$0.id] ?? 0) }
        var status = ClusterStatus(
            cluster: cluster, coordinator: node, members: members, shards: shards,
            programs: runningKinds(directory.members.filter { $0.status != .removed }.map(\.id)),
            timersHeldBefore: directory.timersHeldBefore, format: directory.formatFloor, problems: problems)
        status.zoneWarning = directory.zoneWarning
        return status
    }

    private func isReachable(_ peer: NodeID) -> Bool { peer == node || peers.isInReach(peer) }
}
