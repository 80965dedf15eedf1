import HoldfastDirectory
import HoldfastPrimitives
import TestSupport
import Testing

@Suite("GroupOrder", .queued)
struct GroupOrderTests {
    /// Voters 1, 2, 3 and learner 4, led by 1, all caught up.
    let report = GroupReport(
        group: GroupID(7), leader: NodeID(1), term: Term(3), configurationIndex: LogIndex(20), isSettled: true,
        voters: nodes(1, 2, 3), learners: nodes(4), caughtUp: nodes(1, 2, 3, 4))

    func order(_ action: GroupOrder.Action) -> GroupOrder {
        GroupOrder(
            group: GroupID(7), leader: NodeID(1), term: Term(3), configurationIndex: LogIndex(20), action: action)
    }

    func validity(
        _ action: GroupOrder.Action, dead: [NodeID] = [], _ change: (inout GroupReport) -> Void = { _ in }
    ) -> GroupOrder.Validity {
        var report = report
        change(&report)
        return order(action).validity(at: report, isAlive: { !dead.contains($0) })
    }

    @Test("An order is ignored for another term, configuration, leader or group, and during a change")
    func stale() {
        let action = GroupOrder.Action.remove(node: NodeID(3), keeping: 2)
        #expect(validity(action) == .obey)
        #expect(validity(action) { $0.term = Term(4) } == .stale)
        #expect(validity(action) { $0.configurationIndex = LogIndex(21) } == .stale)
        #expect(validity(action) { $0.leader = NodeID(2) } == .stale)
        #expect(validity(action) { $0.group = GroupID(8) } == .stale)
        #expect(validity(action) { $0.isSettled = false } == .stale)
    }

    @Test("An order that is already carried out is stale")
    func done() {
        #expect(validity(.addLearner(node: NodeID(4))) == .stale)
        #expect(validity(.addLearner(node: NodeID(2))) == .stale)
        #expect(validity(.addLearner(node: NodeID(5))) == .obey)
        #expect(validity(.promote(node: NodeID(2))) == .stale)
        #expect(validity(.promote(node: NodeID(5))) == .stale)
        #expect(validity(.remove(node: NodeID(5), keeping: 2)) == .stale)
        #expect(validity(.transfer(to: NodeID(1))) == .stale)
        #expect(validity(.transfer(to: NodeID(4))) == .stale)
    }

    @Test("A learner votes only when it is alive and caught up")
    func promote() {
        #expect(validity(.promote(node: NodeID(4))) == .obey)
        #expect(validity(.promote(node: NodeID(4)), dead: nodes(4)) == .unsafe)
        #expect(validity(.promote(node: NodeID(4))) { $0.caughtUp = nodes(1, 2, 3) } == .unsafe)
        // It makes four voters: with one of them dead there is a majority, with two dead there is none.
        #expect(validity(.promote(node: NodeID(4)), dead: nodes(2)) == .obey)
        #expect(validity(.promote(node: NodeID(4)), dead: nodes(2, 3)) == .unsafe)
    }

    @Test("A voter is removed only if enough others are alive and caught up, and form a majority")
    func remove() {
        #expect(validity(.remove(node: NodeID(3), keeping: 3)) == .unsafe)
        #expect(validity(.remove(node: NodeID(3), keeping: 2), dead: nodes(3)) == .obey)
        #expect(validity(.remove(node: NodeID(3), keeping: 2), dead: nodes(2)) == .unsafe)
        #expect(validity(.remove(node: NodeID(3), keeping: 2)) { $0.caughtUp = nodes(1, 3, 4) } == .unsafe)
        // Whatever the order says, one of two is not a majority.
        #expect(validity(.remove(node: NodeID(3), keeping: 0), dead: nodes(2)) == .unsafe)
        #expect(validity(.remove(node: NodeID(1), keeping: 2)) == .unsafe, "the leader hands over first")
        #expect(
            validity(.remove(node: NodeID(4), keeping: 0), dead: nodes(2, 3, 4)) == .obey, "a learner votes for nothing"
        )
    }

    /// An owner ignores such an order, so it would take the place of other shards' transfers forever.
    @Test("Shards of a kind that no node runs do not hold up the transfers of others")
    func unservedKind() throws {
        var directory = try DirectoryState.cluster(3)
        for kind in ["gone", "used"] { try directory.perform(.registerKind(name: kind, shards: 30, replication: nil)) }
        let members = nodes(1, 2, 3)
        func led(_ group: GroupID, _ index: LogIndex) -> GroupReport {
            GroupReport(
                group: group, leader: NodeID(1), term: Term(1), configurationIndex: index, isSettled: true,
                voters: members, learners: [], caughtUp: members)
        }
        let report = ClusterReport(
            nodes: members.map { NodeHealth(node: $0, silence: .zero, reachableFor: .seconds(600), kinds: ["used"]) },
            groups: [led(.directory, .zero)] + directory.shards.map { led($0.group, $0.reported.index) })
        let transferred = plan(directory, report, settings: PlanSettings()).compactMap { step -> String? in
            guard case .order(let order) = step, case .transfer = order.action else { return nil }
            return directory.shard(order.group)?.kind
        }
        #expect(Set(transferred) == ["used"])
    }

    @Test("Leadership goes to a voter that is alive and caught up")
    func transfer() {
        #expect(validity(.transfer(to: NodeID(2))) == .obey)
        #expect(validity(.transfer(to: NodeID(2)), dead: nodes(2)) == .unsafe)
        #expect(validity(.transfer(to: NodeID(2))) { $0.caughtUp = nodes(1, 3) } == .unsafe)
    }
}
