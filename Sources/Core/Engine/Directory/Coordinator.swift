internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// A group's state as its leader reports it, for the coordinator and for `cluster status`.
struct LeaderReport: Hashable {
    var report: GroupReport
    var behind: [ClusterStatus.Lag]

    /// The XXH64 of its encoding.
    var digest: UInt64 {
        var writer = ByteWriter(reserving: 160)
        writer.write(self)
        return writer.bytes.withUnsafeBytes { Checksum.xxh64($0, seed: 0) }
    }
}

/// Decides what this node, as the leader of groups, reports to the coordinator, and when.
struct Reporter {
    /// The digest of each led group's last report.
    private var reported: [GroupID: UInt64] = [:]
    /// The coordinator that has them; nil if all must be repeated.
    private var target: NodeID?
    private var lastReport: Instant = .zero
    private var lastFullReport: Instant

    init(now: Instant) { lastFullReport = now }

    enum Due { case changes, everything }

    /// A report may be lost with its connection, so everything is confirmed or repeated from time to time.
    mutating func due(now: Instant, _ settings: EngineSettings) -> Due? {
        guard now - lastReport >= settings.reportInterval else { return nil }
        lastReport = now
        guard now - lastFullReport >= settings.fullReportInterval else { return .changes }
        lastFullReport = now
        return .everything
    }

    /// Those of the groups' states that have not been reported yet.
    mutating func news(_ states: [LeaderReport]) -> [LeaderReport] {
        states.filter { state in
            let digest = state.digest
            return reported.updateValue(digest, forKey: state.report.group) != digest
        }
    }

    /// - Returns: whether this coordinator needs the reports of all groups.
    mutating func begin(for coordinator: NodeID) -> Bool {
        guard target != coordinator else { return false }
        reported = [:]
        target = coordinator
        return true
    }

    var digest: UInt64 { reported.values.reduce(0, &+) }

    mutating func repeatAll() { target = nil }
    mutating func forget(_ group: GroupID) { reported[group] = nil }
}

/// The reports and open orders of the coordinator, the directory's leader; decides when it plans. In memory only: a new
/// coordinator starts empty.
struct Coordinator {
    /// The newest report of each group, by (term, configuration index).
    private(set) var reports: [GroupID: LeaderReport] = [:]
    /// When each was last sent or confirmed.
    private var receipts: [GroupID: (leader: NodeID, digest: UInt64, hasLag: Bool, at: Instant)] = [:]
    /// Orders sent and not yet carried out, with the time of sending.
    fileprivate var pending: [(order: GroupOrder, sent: Instant)] = []
    /// Since when this node has been the coordinator; nil if it is not.
    private(set) var since: Instant?
    private var lastPlan: Instant = .zero
    /// The last plan found all members steady and nothing to do, and its inputs have not changed since.
    var isAtRest = false
    fileprivate var load = LoadMeter()

    /// - Returns: whether this node has just become the coordinator.
    mutating func follow(isCoordinator: Bool, now: Instant) -> Bool {
        guard isCoordinator != (since != nil) else { return false }
        if isCoordinator { since = now } else { self = Coordinator() }
        return isCoordinator
    }

    /// A coordinator that was paused has received nothing, which is no evidence against the members.
    mutating func resumed(now: Instant) { if since != nil { since = now } }

    /// Whether the group's leader still repeats its report. One that has lost its majority steps down without a successor.
    func isLed(_ group: GroupID, now: Instant, _ settings: EngineSettings) -> Bool {
        receipts[group].map { now - $0.at <= settings.reportLifetime } ?? false
    }

    /// The group's leader, if its report is recent and no replica is behind.
    func healthyOwner(of group: GroupID, now: Instant, within lifetime: Span) -> NodeID? {
        receipts[group].flatMap { now - $0.at <= lifetime && !$0.hasLag ? $0.leader : nil }
    }

    /// Renews a leader's unexpired reports if the sum of their digests is the leader's.
    mutating func confirm(_ digest: UInt64, of leader: NodeID, now: Instant, _ settings: EngineSettings) -> Bool {
        let lifetime = settings.reportLifetime
        let current = receipts.indices.filter {
            receipts.values[$0].leader == leader && now - receipts.values[$0].at <= lifetime
        }
        guard current.reduce(0, { $0 &+ receipts.values[$1].digest }) == digest else { return false }
        for index in current { receipts.values[index].at = now }
        return true
    }

    mutating func heard(_ news: [LeaderReport], now: Instant) {
        for state in news {
            var known = reports[state.report.group]?.report
            if let known, (known.term, known.configurationIndex) > (state.report.term, state.report.configurationIndex)
            {
                continue
            }
            // Only `LoadMeter` reads commit indexes.
            known?.commit = state.report.commit
            if known != state.report { isAtRest = false }
            reports[state.report.group] = state
            receipts[state.report.group] = (
                state.report.leader, state.digest, state.behind.contains { $0.entries > 0 }, now
            )
        }
    }

    /// Whether to plan now. Then it drops orders whose group has another configuration or leader, or that took too long.
    mutating func beginPlan(now: Instant, _ settings: EngineSettings) -> Bool {
        // At rest only time can change the plan, by the load or by a pause that ends.
        let interval = max(settings.planInterval, isAtRest ? settings.plan.loadWindow / 4 : .zero)
        guard now - lastPlan >= interval else { return false }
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

extension EngineSettings {
    fileprivate var reportLifetime: Span { max(fullReportInterval, reportInterval) * 3 + extraPatience }
}

/// Reports from groups' leaders to the coordinator, plans, and orders back.
extension Engine {
    // MARK: A group's leader

    /// Reports changes in the groups that this node leads to the coordinator.
    func report() {
        guard let target = directoryReplica?.raft.leader, let due = reporter.due(now: now, settings) else { return }
        let readsDigests = target == node || peers[target].map { $0.version >= FormatVersion.controlMessages } ?? false
        if due == .everything {
            repeatKinds()
            sendZone(to: target)
            migrateFormat()
            if !readsDigests { reporter.repeatAll() }
        }
        let changed = reporter.begin(for: target) ? replicas : activeReplicas.filter(\.isReportDue)
        for replica in changed { replica.isReportDue = false }
        let news = reporter.news(changed.filter { $0.servingTerm != nil }.map(state))
        if target == node {
            coordinator.heard(news, now: now)
            if due == .everything, !coordinator.confirm(reporter.digest, of: node, now: now, settings) {
                reporter.repeatAll()
            }
        } else {
            if !news.isEmpty { post(.report(news), to: target) }
            if due == .everything { post(.reportDigest(sum: reporter.digest), to: target) }
        }
    }

    private func state(of replica: Replica) -> LeaderReport { replica.readRaft { state(of: $0) } }

    private func state(of raft: RaftGroup) -> LeaderReport {
        let last = raft.lastIndex
        var caughtUp = [node]
        var behind: [ClusterStatus.Lag] = []
        for peer in raft.progress {
            let lag = last.rawValue - min(last, peer.matching).rawValue
            if peer.isActive, lag <= UInt64(settings.raft.promotionLagMax) { caughtUp.append(peer.node) }
            behind.append(ClusterStatus.Lag(node: peer.node, entries: lag))
        }
        let report = GroupReport(
            group: raft.group, leader: node, term: raft.term, configurationIndex: raft.configurationIndex,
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
            // A refusal means that the group has changed; the next report shows that.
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
        guard isCoordinator, let replica = directoryReplica, !isStopping else { return }
        if coordinator.isAtRest, !areMembersSteady { coordinator.isAtRest = false }
        guard coordinator.beginPlan(now: now, settings) else { return }
        let directory = replica.directory
        guard directory.newestIndex == directory.applied else { return }
        // A new member's zone is recorded before the member is up and gets replicas.
        let zones = zoneChanges(directory.committed)
        guard zones.isEmpty else { return record(zones, nil, replica) }
        var report = clusterReport()
        report.rates = coordinator.load.measure(report.groups, now: now, window: settings.plan.loadWindow)
        let steps = plan(directory.committed, report, settings: settings.plan)
        coordinator.isAtRest = steps.isEmpty && coordinator.pending.isEmpty && areMembersSteady
        for step in steps {
            switch step {
            case .propose(let command):
                // Load from before a move says little about the load after it.
                if case .place = command { coordinator.load = LoadMeter() }
                decide(command, nil, replica)
            case .setCopysets(let sets): record([.copysetsChanged(copysets: sets)], nil, replica)
            case .order(let order):
                coordinator.pending.append((order, now))
                if order.leader == node { obey(order) } else { post(.order(order), to: order.leader) }
            }
        }
    }

    private var areMembersSteady: Bool {
        (directoryReplica?.directory.committed.members ?? []).allSatisfy { member in
            member.id == node || member.status == .removed || isSteady(member.id)
        }
    }

    private func isSteady(_ peer: NodeID) -> Bool {
        peers[peer]?.heardSince.map { now - $0 >= settings.plan.steadyAfter } ?? false
    }

    func clusterReport() -> ClusterReport {
        let since = coordinator.since ?? now
        var nodes = [
            NodeHealth(
                node: node, silence: .zero, reachableFor: now - since + settings.plan.steadyAfter,
                kinds: Set(runtimes.keys)
            )
        ]
        for peer in peers.order {
            let link = peers[peer]!
            let silence =
                peers.isInReach(peer) ? now - (link.lastHeard ?? since) : now - max(since, link.lastHeard ?? since)
            nodes.append(
                NodeHealth(
                    node: peer, silence: silence, reachableFor: link.heardSince.map { now - $0 } ?? .zero,
                    kinds: link.kinds))
        }
        let groups = sinceRecoveries(coordinator.reports.values.map(\.report)).sorted { $0.group < $1.group }
        var report = ClusterReport(nodes: nodes, groups: groups, pending: coordinator.pending.map(\.order))
        report.time = wall
        return report
    }

    /// - Parameter isForDiagnosis: leave out the shards that have an owner and no replica that is behind.
    func clusterStatus(isForDiagnosis: Bool = false) -> ClusterStatus? {
        guard let replica = directoryReplica, replica.servingTerm != nil else { return nil }
        let directory = replica.directory.committed
        var owned: [NodeID: Int] = [:]
        var held: [NodeID: Int] = [:]
        var shards: [ClusterStatus.ShardState] = []
        var copies: [String: Int] = [:]
        // Includes members that an uncommitted proposal marks as up: the map shows them, and those who wait for them
        // ask here next.
        let newest = replica.directory.newest
        for kind in directory.kinds {
            let runners = newest.membersUp.count { runs(kind.name, on: $0.id) }
            copies[kind.name] = min(newest.copies(of: kind), max(1, runners))
        }
        let lifetime = settings.reportLifetime
        for record in directory.shards {
            if isForDiagnosis,
                coordinator.healthyOwner(of: record.group, now: now, within: lifetime).map(isReachable) == true
            {
                continue
            }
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
            shards[shards.count - 1].pinned = record.pinnedLeader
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
        guard !isForDiagnosis else { return status }
        status.time = wall.milliseconds
        let heard = directory.membersUp.compactMap { peers[$0.id]?.lastHeard }.min()
        status.silenceMax = (now - (heard ?? now)).milliseconds
        if status.unsettledReason == nil { status.nextChange = nextChange(in: directory, own.report) }
        return status
    }

    /// What will still change in a cluster whose members all answer, and whose shards have their wanted replicas.
    private func nextChange(in directory: DirectoryState, _ own: GroupReport) -> String? {
        if isStopping { return "node \(node) is stopping" }
        // The planner gives nothing to a node before it is steady.
        for member in directory.membersUp where member.id != node {
            guard isSteady(member.id), member.startCounter >= (peers[member.id]?.startCounter ?? 0),
                own.caughtUp.contains(member.id)
            else { return "node \(member.id) has only just connected" }
        }
        if let machine = directoryReplica?.directory, machine.newestIndex != machine.applied {
            return "the directory is being changed"
        }
        for shard in directory.shards {
            guard let report = coordinator.reports[shard.group]?.report else { continue }
            if let late = report.voters.first(where: { !report.caughtUp.contains($0) }) {
                return "node \(late) is catching up with \(shard.name)"
            }
            if let owner = shard.preferredLeader, owner != report.leader, isServedAlike(shard) {
                return "\(shard.name) is moving to node \(owner)"
            }
        }
        guard !coordinator.isAtRest else { return nil }
        let isPlanned = plan(directory, clusterReport(), settings: settings.plan).contains { step in
            // Transfers were judged above.
            guard case .order(let order) = step, case .transfer = order.action else { return true }
            return order.group == .directory
        }
        return isPlanned ? "a move is planned" : nil
    }

    /// Whether each replica may own the shard. Otherwise, as during a rollout, it stays with a node that can serve it.
    private func isServedAlike(_ shard: ShardRecord) -> Bool {
        let (kind, nodes) = (shard.kind, shard.replicas)
        let versions = Set(nodes.map { version(of: kind, on: $0) })
        return versions.count == 1 && !versions.contains(nil)
            && Set(nodes.compactMap { formID(of: kind, on: $0) }).count <= 1
            && !problems.contains { $0.subject == kind && ($0.type == .kindUnserved || $0.type == .formsDiffer) }
    }

    func isReachable(_ peer: NodeID) -> Bool { peer == node || peers.isInReach(peer) }
}
