internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// The duties of the *coordinator*, the directory's leader: it collects the leaders' reports, and decides when to plan.
///
/// A *report* describes a group's members and progress. The pure function `plan` compares the reports with the
/// directory, and returns steps: commands for the directory, and *orders* for the groups' leaders. An order is
/// *pending* until its group changes or its time is up. Commands never wait for any of this.
///
/// Every node has this part, but it is *idle* unless the node coordinates. It is then either *planning*, several times
/// a second, or *at rest*, and planning rarely, until `wake` or a changed report says that an input has changed.
///
/// - It keeps nothing that is not in the directory or repeated by the leaders, so a new coordinator can continue any
///   move (`follow`).
/// - A report never replaces one of a later term or configuration (`heard`).
/// - The planner knows every pending order, so it gives a group one at a time (`nextSteps`).
/// - The planner sees no report from before a group's recovery (`clusterReport`).
/// - The time before this node coordinated, or while it was paused, does not count against a node that is out of reach
///   (`resumed`, `Peers.health`).
struct Coordinator {
    /// What this node knows of the cluster at one point in time, apart from the reports.
    struct Observation {
        /// The committed state.
        var directory: DirectoryState
        var peers: Peers
        /// The kinds that this node runs.
        var kinds: Set<String>
        var now: Instant
        var wall: WallTime
    }

    private let node: NodeID
    /// The newest report of each group, by (term, configuration index).
    private var reports: [GroupID: LeaderReport] = [:]
    /// When each was last sent or confirmed.
    private var receipts: [GroupID: (leader: NodeID, digest: UInt64, hasLag: Bool, at: Instant)] = [:]
    /// With the time of sending.
    private var pending: [(order: GroupOrder, sent: Instant)] = []
    /// Since when this node has been the coordinator; nil if it is not.
    private var since: Instant?
    private var lastPlan: Instant = .zero
    /// The last plan found all members steady and nothing to do, and its inputs have not changed since.
    private(set) var isAtRest = false
    private var load = LoadMeter()

    init(node: NodeID) { self.node = node }

    /// - Returns: whether this node has just become the coordinator.
    mutating func follow(isCoordinator: Bool, now: Instant) -> Bool {
        guard isCoordinator != (since != nil) else { return false }
        if isCoordinator { since = now } else { self = Coordinator(node: node) }
        return isCoordinator
    }

    /// A coordinator that was paused has received nothing, which is no evidence against the members.
    mutating func resumed(now: Instant) { if since != nil { since = now } }

    /// Something that the plan depends on has changed.
    mutating func wake() { isAtRest = false }

    // MARK: Reports

    /// The group's leader, by its newest report.
    func leader(of group: GroupID) -> NodeID? { reports[group]?.report.leader }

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

    // MARK: Planning

    /// Whether to plan now. Then it drops orders whose group has another configuration or leader, or that took too
    /// long.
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

    /// Plans. The engine must carry out the steps in their order. Call it only if the directory has no open proposals,
    /// which the plan would make again.
    mutating func nextSteps(_ seen: Observation, _ settings: EngineSettings) -> [Step] {
        assert(since != nil, "only the coordinator gets reports")
        var report = clusterReport(seen, settings)
        report.rates = load.measure(report.groups, now: seen.now, window: settings.plan.loadWindow)
        let steps = plan(seen.directory, report, settings: settings.plan)
        isAtRest =
            steps.isEmpty && pending.isEmpty
            && seen.peers.areSteady(seen.directory.members, besides: node, now: seen.now, settings)
        for step in steps {
            switch step {
            // Load from before a move says little about the load after it.
            case .propose(.place): load = LoadMeter()
            case .order(let order): pending.append((order, seen.now))
            case .propose, .setCopysets: break
            }
        }
        return steps
    }

    /// The planner's input.
    func clusterReport(_ seen: Observation, _ settings: EngineSettings) -> ClusterReport {
        let since = since ?? seen.now
        let own = NodeHealth(
            node: node, silence: .zero, reachableFor: seen.now - since + settings.plan.steadyAfter, kinds: seen.kinds)
        var groups = reports.values.map(\.report)
        if !settings.broken.contains(.trustOldReports) {
            // The members in a report from before a group's recovery are lost, but it may have the higher index.
            let epochs = seen.directory.recoveries.epochs
            groups.removeAll { $0.term.epoch < (epochs[$0.group] ?? 0) }
        }
        var report = ClusterReport(
            nodes: [own] + seen.peers.health(since: since, now: seen.now),
            groups: groups.sorted { $0.group < $1.group }, pending: pending.map(\.order))
        report.time = seen.wall
        return report
    }

    // MARK: The cluster's status

    /// The shards as their leaders have reported them, or else as the directory has recorded them.
    /// - Parameters:
    ///   - copies: how many replicas the shards of each kind can have.
    ///   - isForDiagnosis: leave out the shards that have a leader and no replica that is behind.
    func shardStates(
        in directory: DirectoryState, copies: [String: Int], isForDiagnosis: Bool, peers: Peers, now: Instant,
        _ settings: EngineSettings
    ) -> [ClusterStatus.ShardState] {
        let lifetime = settings.reportLifetime
        return directory.shards.compactMap { record in
            // A leader that has lost its majority steps down without a successor, and stops confirming its report.
            let receipt = receipts[record.group].flatMap {
                now - $0.at <= lifetime && ($0.leader == node || peers.isInReach($0.leader)) ? $0 : nil
            }
            if isForDiagnosis, receipt?.hasLag == false { return nil }
            let known = reports[record.group]
            assert(receipt == nil || receipt?.leader == known?.report.leader, "a receipt belongs to another report")
            var state = ClusterStatus.ShardState(
                shard: record.name, group: record.group, owner: receipt?.leader, term: known?.report.term,
                voters: known?.report.voters ?? record.reported.voters,
                learners: known?.report.learners ?? record.reported.learners, wanted: record.replicas,
                copies: copies[record.kind] ?? 0, commit: known?.report.commit, behind: known?.behind ?? [])
            state.pinned = record.pinnedLeader
            return state
        }
    }

    /// What will still change in a cluster whose members all respond, and whose shards have their wanted replicas.
    /// - Parameters:
    ///   - own: the report of the directory's group.
    ///   - hasProposals: whether the directory has changes that are not committed.
    ///   - mayMove: whether each of a shard's replicas could lead it.
    func nextChange(
        _ seen: Observation, own: GroupReport, hasProposals: Bool, _ settings: EngineSettings,
        mayMove: (ShardRecord) -> Bool
    ) -> String? {
        // The planner gives nothing to a node before it is steady.
        for member in seen.directory.membersUp where member.id != node {
            guard seen.peers.isSteady(member.id, now: seen.now, settings),
                member.startCounter >= seen.peers.startCounter(of: member.id), own.caughtUp.contains(member.id)
            else { return "node \(member.id) has only just connected" }
        }
        if hasProposals { return "the directory is being changed" }
        for shard in seen.directory.shards {
            guard let report = reports[shard.group]?.report else { continue }
            if let late = report.voters.first(where: { !report.caughtUp.contains($0) }) {
                return "node \(late) is catching up with \(shard.name)"
            }
            if let preferred = shard.preferredLeader, preferred != report.leader, mayMove(shard) {
                return "\(shard.name) has not yet moved to node \(preferred)"
            }
        }
        guard !isAtRest else { return nil }
        let isPlanned = plan(seen.directory, clusterReport(seen, settings), settings: settings.plan).contains { step in
            // Transfers were judged above.
            guard case .order(let order) = step, case .transfer = order.action else { return true }
            return order.group == .directory
        }
        return isPlanned ? "a move is planned" : nil
    }
}

extension EngineSettings {
    fileprivate var reportLifetime: Span { max(fullReportInterval, reportInterval) * 3 + extraPatience }
}
