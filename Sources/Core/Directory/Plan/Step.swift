package import HoldfastPrimitives

/// One thing the coordinator does next.
package enum Step: Hashable, Sendable {
    /// Propose this to the directory.
    case propose(DirectoryCommand)
    /// Send this to the group's leader (which may be the coordinator itself).
    case order(GroupOrder)
    /// Record these copysets in the directory.
    case setCopysets([[NodeID]])
}

/// A change that a group's leader is asked to begin. Late or duplicate orders have no effect: see
/// `validity(at:isAlive:)`.
package struct GroupOrder: Hashable, Codable, Sendable {
    package var group: GroupID
    /// The node that gets the order.
    package var leader: NodeID
    /// The leader's term and the configuration that the order assumes.
    package var term: Term
    package var configurationIndex: LogIndex
    package var action: Action

    package enum Action: Hashable, Codable, Sendable {
        case addLearner(node: NodeID)
        case promote(node: NodeID)
        /// Remove a voter or a learner. `keeping`: the number of live, caught-up voters that must remain; 0 for a
        /// learner.
        case remove(node: NodeID, keeping: Int)
        case transfer(to: NodeID)
    }

    package init(group: GroupID, leader: NodeID, term: Term, configurationIndex: LogIndex, action: Action) {
        self.group = group
        self.leader = leader
        self.term = term
        self.configurationIndex = configurationIndex
        self.action = action
    }

    package enum Validity: String, Hashable, Sendable {
        case obey
        /// The group has changed since, or a change is under way.
        case stale
        /// It would now leave the group with too few live voters.
        case unsafe
    }
}

extension GroupOrder.Action {
    /// The node to add, promote, remove or transfer to.
    package var node: NodeID {
        switch self {
        case .addLearner(let node), .promote(let node), .remove(let node, _), .transfer(let node): node
        }
    }
}

extension GroupOrder {
    /// Whether the leader carries the order out now.
    ///
    /// The coordinator planned with older information than the leader has, so safety is checked again here by the same
    /// rules.
    /// - Parameters:
    ///   - report: what the leader would report of its group now.
    ///   - isAlive: whether this leader has had a recent message from a node.
    package func validity(at report: GroupReport, isAlive: (NodeID) -> Bool) -> Validity {
        guard report.group == group, report.leader == leader, report.term == term,
            report.configurationIndex == configurationIndex, report.isSettled
        else { return .stale }
        func isGood(_ node: NodeID) -> Bool {
            node == leader || (isAlive(node) && report.caughtUp.contains(node))
        }
        switch action {
        case .addLearner(let node):
            return report.voters.contains(node) || report.learners.contains(node) ? .stale : .obey
        case .promote(let node):
            guard report.learners.contains(node) else { return .stale }
            let good = report.voters.count { isGood($0) } + 1
            return isGood(node) && good > (report.voters.count + 1) / 2 ? .obey : .unsafe
        case .remove(let node, let keeping):
            if report.learners.contains(node) { return .obey }
            guard report.voters.contains(node) else { return .stale }
            // Leadership is transferred first, so that the group keeps a leader.
            guard node != leader else { return .unsafe }
            let remaining = report.voters.filter { $0 != node }
            let good = remaining.count { isGood($0) }
            return good >= keeping && good > remaining.count / 2 ? .obey : .unsafe
        case .transfer(let node):
            guard report.voters.contains(node), node != leader else { return .stale }
            return isGood(node) ? .obey : .unsafe
        }
    }
}

// One line for each step, for logs and transcripts.

extension Step: CustomStringConvertible {
    package var description: String {
        switch self {
        case .propose(let command): "propose \(command)"
        case .order(let order): "order \(order)"
        case .setCopysets(let sets): "copysets \(sets)"
        }
    }
}

extension GroupOrder: CustomStringConvertible {
    package var description: String {
        "group \(group) at \(configurationIndex), leader \(leader) in term \(term): \(action)"
    }
}

extension GroupOrder.Action: CustomStringConvertible {
    package var description: String {
        switch self {
        case .addLearner(let node): "add learner \(node)"
        case .promote(let node): "promote \(node)"
        case .remove(let node, 0): "remove \(node)"
        case .remove(let node, let keeping): "remove \(node) keeping \(keeping)"
        case .transfer(let node): "transfer to \(node)"
        }
    }
}

extension DirectoryCommand: CustomStringConvertible {
    package var description: String {
        switch self {
        case .found(let cluster, _, let name, let address, _, _): "found \(cluster) as '\(name)' at \(address)"
        case .join(let file, let name, let address, let startCounter, _):
            "join file \(file) as '\(name)' at \(address), start \(startCounter)"
        case .started(let node, _, let startCounter, _, let address):
            "started node \(node) at \(address), start \(startCounter)"
        case .setStatus(let node, let status): "node \(node) is \(status.rawValue)"
        case .remove(let node): "remove node \(node)"
        case .registerKind(let name, let shards, _): "register \(name) with \(shards) shards"
        case .place(let placements): "place \(placements.count) shards"
        case .reportConfigurations(let configurations): "record \(configurations.count) configurations"
        case .setDirectoryVoters(let voters): "directory voters \(voters)"
        case .move(let group, let node): "move group \(group) to node \(node)"
        case .unpin(let group): "unpin group \(group)"
        case .finalizeFormat(let floor): "finalize format \(floor)"
        case .pauseEffects(let handler): "pause the effects of \(handler)"
        case .resumeEffects(let handler): "resume the effects of \(handler)"
        case .holdTimers(let moment): "suspend the timers due before \(moment)"
        case .releaseTimers: "release the timers"
        }
    }
}
