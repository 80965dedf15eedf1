package import HoldfastPrimitives

/// The coordinator's next steps towards what the directory and its rules demand; empty if there is nothing to do.
///
/// Pure. Call it when proposals have been applied or reports have changed: it continues from any state of the cluster.
/// Before the next plan, all proposals of the last one must be applied or known to be lost.
///
/// - Parameters:
///   - directory: the committed state.
///   - report: without a report of group 0, or without a live majority of its voters, nothing is planned: such a
///     coordinator cannot commit anything, and is probably partitioned from the others.
/// - Returns: proposals (at most one of each type except statuses), then orders, at most one for each group.
/// - Complexity: linear in shards and reports when there is nothing to do; moves are limited by `placementsMax`. It
///   runs between two steps of the engine and must take far less than an election time-out.
package func plan(_ directory: DirectoryState, _ report: ClusterReport, settings: PlanSettings) -> [Step] {
    guard var planner = Planner(directory, report, settings) else { return [] }
    planner.planStatuses()
    planner.planDirectoryVoters()
    planner.planPlacements()
    planner.planReports()
    planner.planOrders()
    return planner.steps
}

/// One run of the planner. Each aspect is in a file of its own and appends to `steps`.
struct Planner {
    let directory: DirectoryState
    let report: ClusterReport
    let settings: PlanSettings
    /// One per member, by `NodeID.slot`.
    let nodes: [NodeView]
    let zones: ZoneMap
    /// The report of group 0.
    let directoryGroup: GroupReport
    var steps: [Step] = []
    /// Shards whose placement this plan changes, by offset: they get no order in the same round.
    var replaced: [Bool]

    init?(_ directory: DirectoryState, _ report: ClusterReport, _ settings: PlanSettings) {
        guard let first = report.groups.first, first.group == .directory else { return nil }
        self.directory = directory
        self.report = report
        self.settings = settings
        directoryGroup = first
        var nodes = directory.members.map { NodeView($0, nil, settings) }
        for known in report.nodes where nodes.indices.contains(known.node.slot) {
            nodes[known.node.slot] = NodeView(directory.members[known.node.slot], known, settings)
        }
        self.nodes = nodes
        zones = ZoneMap(directory.members, isIgnored: settings.broken.contains(.ignoreZonesOfVoters))
        replaced = Array(repeating: false, count: directory.shards.count)
        let alive = first.voters.count { isAlive($0) }
        guard alive > first.voters.count / 2 else { return nil }
    }

    /// While a zone is renamed node by node, it looks like two zones. So only lost replicas are replaced for a while.
    var isRenamingZones: Bool {
        guard let renamed = directory.zoneRenamedAt.map({ WallTime(milliseconds: $0) }) else { return false }
        return max(report.time - renamed, renamed - report.time) < settings.zonePatience
    }

    /// For a node that the directory names.
    func view(_ node: NodeID) -> NodeView { nodes[node.slot] }
    /// For a node in a report, which may be newer than the directory.
    func isAlive(_ node: NodeID) -> Bool { nodes.indices.contains(node.slot) && nodes[node.slot].isAlive }
}

/// The planner's judgement of a member.
struct NodeView {
    let id: NodeID
    let status: MemberStatus
    let isAlive: Bool
    let silence: Span
    let isSteady: Bool
    /// Keeps its replicas: a member that is up, or down for a short time.
    let isHost: Bool
    /// Silent for so long that a spare node replaces it, if there is one.
    let isLost: Bool
    private let kinds: Set<String>?

    init(_ member: Member, _ report: NodeHealth?, _ settings: PlanSettings) {
        id = member.id
        status = member.status
        // A node without any report is neither alive nor lost.
        silence = report?.silence ?? .zero
        isAlive = report.map { $0.silence < settings.aliveWithin } ?? false
        isSteady = isAlive && (report.map { $0.reachableFor >= settings.steadyAfter } ?? false)
        isLost = status.isActive && silence >= settings.replaceAfterSpan
        isHost = status.isActive && !isLost
        kinds = report?.kinds
    }

    /// Whether its program runs the kind, as far as known. A replica elsewhere could not serve.
    func runs(_ kind: String) -> Bool { kinds?.contains(kind) ?? true }

    var acceptsReplicas: Bool { status == .up && isHost && isSteady }
    /// May be a preferred leader.
    var canLead: Bool { status == .up && isHost }
}

/// Times and limits of the planner.
public struct PlanSettings: Hashable, Sendable {
    /// A node with a message within this time is alive.
    package var aliveWithin: Span = .seconds(2)
    /// A node silent for this long becomes `down`, and its shards get other preferred leaders.
    public var downAfter: Duration {
        get { Duration(downAfterSpan) }
        set { downAfterSpan = newValue.span }
    }
    package var downAfterSpan: Span = .seconds(10)
    /// A node silent for this long is replaced, if there is a spare one.
    public var replaceAfter: Duration {
        get { Duration(replaceAfterSpan) }
        set { replaceAfterSpan = newValue.span }
    }
    package var replaceAfterSpan: Span = .seconds(60)
    /// A node gets replicas and leaderships, and is `up` again, only after messages have arrived for this long.
    package var steadyAfter: Span = .seconds(2)
    /// How long an order stays in `ClusterReport.pending` without effect.
    package var orderPatience: Span = .seconds(5)
    /// After a node's zone got another name, replicas move only for repairs for this long.
    package var zonePatience: Span = .seconds(600)
    /// The time over which the shards' load is measured.
    package var loadWindow: Span = .seconds(20)
    /// A move for load must relieve a node of this many entries a second; above zero.
    package var loadGainMin = 100.0

    /// Shards whose replicas one plan changes, and about as many whose leaders it changes. Limits the size of a
    /// directory entry and the planner's work.
    package var placementsMax = 256
    /// Orders under way.
    package var ordersMax = 64
    /// Replicas being copied, in total and to one node.
    package var copiesMax = 16
    package var copiesPerNodeMax = 8
    /// Leadership transfers under way.
    package var transfersMax = 8

    /// Rules broken by a test; empty otherwise.
    package var broken: BrokenRules = []

    public init() {}
}

/// The reports that the coordinator has received recently. Kept in its memory only: a new coordinator starts empty.
package struct ClusterReport: Hashable, Sendable {
    /// Sorted by node.
    package private(set) var nodes: [NodeHealth]
    /// Sorted by group, group 0 included. A group without a known leader is missing.
    package private(set) var groups: [GroupReport]
    /// Orders that were sent and are neither answered nor given up. These groups get no further order, and they count
    /// against the limits.
    ///
    /// Keep an order until its group's report shows a newer configuration or leader, or for
    /// `PlanSettings.orderPatience`, so that an order that cannot be carried out is not repeated in every round.
    package var pending: [GroupOrder]
    /// The coordinator's wall clock.
    package var time = WallTime.zero
    /// From `LoadMeter`.
    package var rates: [[GroupID: Double]] = []

    package init(nodes: [NodeHealth], groups: [GroupReport], pending: [GroupOrder] = []) {
        self.nodes = nodes.sorted { $0.node < $1.node }
        self.groups = groups.sorted { $0.group < $1.group }
        self.pending = pending
    }
}

/// What the coordinator knows about a node. Its own silence is zero.
package struct NodeHealth: Hashable, Sendable {
    package var node: NodeID
    /// The time since the node's last message, at most as long as this node has been the coordinator.
    package var silence: Span
    /// How long messages have arrived without a gap of `PlanSettings.aliveWithin` or more.
    package var reachableFor: Span
    /// The kinds that its program runs; nil if not reported, which means all.
    package var kinds: Set<String>?

    package init(node: NodeID, silence: Span, reachableFor: Span, kinds: Set<String>? = nil) {
        self.node = node
        self.silence = silence
        self.reachableFor = reachableFor
        self.kinds = kinds
    }
}

/// A leader's report of its group. The coordinator keeps the one with the highest (term, configurationIndex).
package struct GroupReport: Hashable, Codable, Sendable {
    package var group: GroupID
    package var leader: NodeID
    package var term: Term
    /// The index of the newest configuration in the leader's log; 0 for the group's first one.
    package var configurationIndex: LogIndex
    /// Whether that configuration is committed and the leader may begin another change.
    package var isSettled: Bool
    /// Sorted.
    package var voters: [NodeID]
    /// Sorted.
    package var learners: [NodeID]
    /// Voters and learners whose durable log is at most `promotionLagMax` entries behind the leader's; the leader
    /// itself included. Sorted.
    package var caughtUp: [NodeID]
    package var commit: LogIndex

    package init(
        group: GroupID, leader: NodeID, term: Term, configurationIndex: LogIndex, isSettled: Bool,
        voters: [NodeID], learners: [NodeID], caughtUp: [NodeID], commit: LogIndex = .zero
    ) {
        self.group = group
        self.leader = leader
        self.term = term
        self.configurationIndex = configurationIndex
        self.isSettled = isSettled
        self.voters = voters
        self.learners = learners
        self.caughtUp = caughtUp
        self.commit = commit
    }
}

extension Planner {
    /// Updates statuses from recent messages, and removes a leaving member without replicas.
    mutating func planStatuses() {
        for node in nodes {
            guard let status = nextStatus(of: node) else { continue }
            steps.append(.propose(.setStatus(node: node.id, status: status)))
        }
    }

    private func nextStatus(of node: NodeView) -> MemberStatus? {
        switch node.status {
        case .joining: node.isAlive ? .up : nil
        case .up: node.silence >= settings.downAfterSpan ? .down : nil
        case .down: node.isSteady ? .up : nil
        case .leaving: isEmpty(node.id) ? .removed : nil
        case .removed: nil
        }
    }

    private func isEmpty(_ node: NodeID) -> Bool {
        !directory.directoryVoters.contains(node) && !directoryGroup.voters.contains(node)
            && !directory.shards.contains { $0.replicas.contains(node) || $0.reported.contains(node) }
            && !report.groups.dropFirst().contains { $0.voters.contains(node) || $0.learners.contains(node) }
            && !report.pending.contains { $0.group != .directory && $0.action.node == node }
    }

    // MARK: - The directory's own voters

    /// An odd number of voters, spread over the zones, with as few changes as possible.
    mutating func planDirectoryVoters() {
        let members = nodes.filter { $0.isHost || $0.isLost }.map(\.id)
        let hosts = nodes.count { $0.isHost }
        let current = directory.directoryVoters
        if isRenamingZones, current.count > 1, current.allSatisfy({ view($0).isHost }) { return }
        let keptLost = current.filter { view($0).isLost }
        let count = Self.odd(min(zones.directoryVoterCount(among: members), hosts + keptLost.count))
        guard count > 0 else { return }

        let kept = current.filter { view($0).isHost }.sorted { precedence($0) < precedence($1) }
        let spares = nodes.filter { $0.acceptsReplicas && !current.contains($0.id) }.map(\.id)
            .sorted { precedence($0) < precedence($1) }
        let spread = zones.limit(kept + spares, to: zones.quota(for: count, among: kept + spares))
        let chosen = (spread + keptLost).prefix(count).sorted()
        // Some host cannot take over yet.
        guard chosen.count == count, chosen != current else { return }
        steps.append(.propose(.setDirectoryVoters(voters: chosen)))
    }

    private static func odd(_ count: Int) -> Int { count % 2 == 0 ? count - 1 : count }

    private func precedence(_ node: NodeID) -> (Int, Int, Int, NodeID) {
        (
            node == directoryGroup.leader ? 0 : 1, isAlive(node) ? 0 : 1,
            directoryGroup.voters.contains(node) ? 0 : 1, node
        )
    }
}
