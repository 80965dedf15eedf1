import HoldfastPrimitives

extension Planner {
    /// Records reports that are newer than the directory: each step of a group is recorded before the next begins.
    mutating func planReports() {
        var newer: [ReportedConfiguration] = []
        for group in report.groups.dropFirst() where group.isSettled && newer.count < settings.placementsMax {
            guard let shard = directory.shard(group.group), group.configurationIndex > shard.reported.index else {
                continue
            }
            newer.append(
                ReportedConfiguration(
                    group: group.group, index: group.configurationIndex, voters: group.voters,
                    learners: group.learners))
        }
        if !newer.isEmpty { steps.append(.propose(.reportConfigurations(configurations: newer))) }
    }

    /// The next step of each group from its current members to the wanted ones. Groups with the fewest live copies go
    /// first.
    mutating func planOrders() {
        var budget = OrderBudget(self)
        var candidates: [Candidate] = []
        if let order = directoryGroupOrder(), budget.isFree(.directory) {
            candidates.append(Candidate(urgency: .min, order: order))
        }
        for group in report.groups.dropFirst() {
            guard let offset = directory.shardOffset(group.group), !replaced[offset], budget.isFree(group.group) else {
                continue
            }
            let shard = directory.shards[offset]
            guard group.isSettled, isRecorded(group, shard), isAlive(group.leader) else { continue }
            if let candidate = candidate(group, shard) { candidates.append(candidate) }
        }
        // The group breaks ties, so that the result is deterministic.
        candidates.sort { ($0.urgency, $0.order.group) < ($1.urgency, $1.order.group) }
        for candidate in candidates where budget.admit(candidate.order) { steps.append(.order(candidate.order)) }
    }

    /// Whether the directory has the members that the group's leader reports.
    ///
    /// The index alone is not enough: a leader that started from a checkpoint knows its members as of that entry, which
    /// may be later than the one that set them. Every later change has a greater index than both.
    private func isRecorded(_ group: GroupReport, _ shard: ShardRecord) -> Bool {
        group.configurationIndex == shard.reported.index
            || (group.configurationIndex < shard.reported.index && group.voters == shard.reported.voters
                && group.learners == shard.reported.learners)
    }

    private struct Candidate {
        /// Live, caught-up voters minus those wanted: negative while copies are missing.
        var urgency: Int
        var order: GroupOrder
    }

    private func candidate(_ group: GroupReport, _ shard: ShardRecord) -> Candidate? {
        let wanted = shard.replicas
        if group.voters == wanted, group.learners.isEmpty {
            // An owner ignores a transfer to a node without the kind, which would then use up `transfersMax` forever.
            guard let preferred = shard.preferredLeader, preferred != group.leader, view(preferred).isSteady,
                view(preferred).runs(shard.kind)
            else { return nil }
            return order(group, .transfer(to: preferred)).map { Candidate(urgency: 0, order: $0) }
        }
        let good = group.voters.count { $0 == group.leader || (isAlive($0) && group.caughtUp.contains($0)) }
        guard let order = nextChange(group, voters: wanted, learners: [], leader: shard.preferredLeader) else {
            return nil
        }
        return Candidate(urgency: good - wanted.count, order: order)
    }

    /// All members follow the directory, and its wanted voters vote. A removed member stays until it has learned of its
    /// removal.
    private func directoryGroupOrder() -> GroupOrder? {
        let group = directoryGroup
        guard group.isSettled, isAlive(group.leader) else { return nil }
        let voters = directory.directoryVoters
        let others = nodes.filter { $0.status != .removed && !voters.contains($0.id) }.map(\.id)
        let departing = group.learners.filter {
            isAlive($0) && view($0).status == .removed && !group.caughtUp.contains($0)
        }
        return nextChange(group, voters: voters, learners: others + departing, leader: nil)
    }

    // MARK: - One group's next change

    /// The first safe step of: drop unwanted learners; drop an unwanted voter once enough others are alive and caught
    /// up; promote a learner that has caught up; add a missing member; transfer the leadership.
    private func nextChange(
        _ group: GroupReport, voters: [NodeID], learners: [NodeID], leader preferred: NodeID?
    ) -> GroupOrder? {
        for node in group.learners where !voters.contains(node) && !learners.contains(node) {
            if let order = order(group, .remove(node: node, keeping: 0)) { return order }
        }
        if let order = removal(group, voters, preferred) { return order }
        for node in group.learners where voters.contains(node) {
            if let order = order(group, .promote(node: node)) { return order }
        }
        for node in voters + learners where isAlive(node) {
            if let order = order(group, .addLearner(node: node)) { return order }
        }
        if let preferred, voters.contains(preferred), view(preferred).isSteady {
            return order(group, .transfer(to: preferred))
        }
        return nil
    }

    private func removal(_ group: GroupReport, _ voters: [NodeID], _ preferred: NodeID?) -> GroupOrder? {
        let surplus = group.voters.filter { !voters.contains($0) }
        guard !surplus.isEmpty else { return nil }
        // Lost nodes are wanted only if there is no spare for them, and nobody waits for them.
        let keeping = voters.count { !view($0).isLost }
        // Dead nodes go first, as they only make majorities harder. Then those of the zone with the most voters, so that
        // no zone keeps a majority while the next replica is copied.
        let most = surplus.filter(isAlive).map { zones.count(group.voters, beside: $0) }.max()
        let deadFirst =
            surplus.filter { !isAlive($0) }
            + surplus.filter { isAlive($0) && zones.count(group.voters, beside: $0) == most }
        for node in deadFirst where node != group.leader {
            if let order = order(group, .remove(node: node, keeping: keeping)) { return order }
        }
        guard surplus.contains(group.leader) else { return nil }
        // The leader goes last, and only if the group can do without it.
        let good = group.voters.count { $0 != group.leader && isAlive($0) && group.caughtUp.contains($0) }
        guard good >= keeping else { return nil }
        for successor in [preferred].compactMap({ $0 }) + voters {
            if let order = order(group, .transfer(to: successor)) { return order }
        }
        return nil
    }

    /// The order, unless its leader would have to refuse it.
    private func order(_ group: GroupReport, _ action: GroupOrder.Action) -> GroupOrder? {
        let order = GroupOrder(
            group: group.group, leader: group.leader, term: group.term,
            configurationIndex: group.configurationIndex, action: action)
        let isSafe = order.validity(at: group, isAlive: isAlive) == .obey
        return isSafe || settings.broken.contains(.obeyUnsafeOrders) ? order : nil
    }
}

/// The limits on concurrent work, minus what is under way.
struct OrderBudget {
    private var orders: Int
    private var transfers: Int
    private var copies: Int
    private var copiesPerNode: [Int]
    private let busy: Set<GroupID>

    init(_ planner: Planner) {
        let settings = planner.settings
        orders = settings.ordersMax
        transfers = settings.transfersMax
        copies = settings.copiesMax
        copiesPerNode = Array(repeating: settings.copiesPerNodeMax, count: planner.nodes.count)
        busy = Set(planner.report.pending.map(\.group))
        for order in planner.report.pending { _ = admit(order) }
        for group in planner.report.groups.dropFirst() {
            // A dead node copies nothing, and one that has caught up is done.
            for node in group.learners where planner.isAlive(node) && !group.caughtUp.contains(node) {
                copies -= 1
                copiesPerNode[node.slot] -= 1
            }
        }
    }

    func isFree(_ group: GroupID) -> Bool { !busy.contains(group) }

    /// Whether `order` may be sent; if so, it is counted.
    mutating func admit(_ order: GroupOrder) -> Bool {
        guard orders > 0 else { return false }
        switch order.action {
        case .addLearner(let node) where order.group != .directory:
            guard copies > 0, copiesPerNode.indices.contains(node.slot), copiesPerNode[node.slot] > 0 else {
                return false
            }
            copies -= 1
            copiesPerNode[node.slot] -= 1
        case .transfer:
            guard transfers > 0 else { return false }
            transfers -= 1
        case .addLearner, .promote, .remove: break
        }
        orders -= 1
        return true
    }
}
