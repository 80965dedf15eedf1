import HoldfastDirectory
import HoldfastPrimitives
import TestSupport
import Testing

/// Scenarios as transcripts: the plan of each round until it is empty. Leaves out rounds that only record
/// configurations.
@Suite("plan, step by step", .queued)
struct PlanTests {
    private static let transcripts = Transcripts()

    func model(nodes count: Int, shards: Int = 1) throws -> ClusterModel {
        var state = try DirectoryState.cluster(count)
        if shards > 0 { try state.perform(.registerKind(name: "counter", shards: shards, replication: nil)) }
        var model = ClusterModel(state, seed: 7)
        model.catchUpPercent = 100
        model.settlePercent = 100
        #expect(model.converge(within: 100) != nil)
        model.steps = []
        return model
    }

    func transcript(_ model: inout ClusterModel) -> String {
        #expect(model.converge(within: 200) != nil)
        #expect(model.violations.isEmpty, "\(model.violations)")
        return model.steps.compactMap { step in
            switch step {
            case .propose(.reportConfigurations): nil
            case .propose(.place(let placements)):
                placements.map {
                    "place \($0.group) on \($0.replicas), leader \($0.preferredLeader.map { "\($0)" } ?? "none")"
                }.joined(separator: "; ")
            case .setCopysets: "\(step)"
            case .propose(let command): "\(command)"
            case .order(let order): "group \(order.group): \(order.action)"
            }
        }.joined(separator: "\n")
    }

    @Test("A second node follows the directory and takes a replica; the directory keeps one voter")
    func secondNode() throws {
        var model = try model(nodes: 1)
        try model.directory.perform(
            .join(file: unique(2), name: "", address: address(2), startCounter: 1, process: unique(5)))
        model.revive(NodeID(2))
        #expect(Self.transcripts.difference(transcript(&model), "second-node") == nil)
    }

    @Test("A third node makes three directory voters, one at a time")
    func thirdNode() throws {
        var model = try model(nodes: 2, shards: 0)
        try model.directory.admit(3)
        model.start(NodeID(3))
        #expect(Self.transcripts.difference(transcript(&model), "third-node") == nil)
    }

    @Test("A spare replaces a node that stays down, and gets its copy before the removal")
    func spare() throws {
        var model = try model(nodes: 4, shards: 2)
        let victim = try #require(model.directory.shards[0].replicas.first { $0 != model.groups[1].leader })
        #expect(model.directory.placement(1)?.replicas == nodes(1, 2, 3) && victim == NodeID(2))
        #expect(model.directory.placement(2)?.replicas == nodes(1, 2, 4))
        model.kill(victim)
        #expect(Self.transcripts.difference(transcript(&model), "spare") == nil)
    }

    @Test("Without a spare a node that stays down keeps its place")
    func noSpare() throws {
        var model = try model(nodes: 3, shards: 3)
        let before = model.directory.shards.map(\.replicas)
        model.kill(NodeID(3))
        _ = transcript(&model)
        #expect(model.directory.shards.map(\.replicas) == before)
        #expect(model.directory.directoryVoters == nodes(1, 2, 3))
        #expect(model.directory.shards.allSatisfy { $0.preferredLeader != NodeID(3) })
        #expect(
            !model.steps.contains {
                if case .order(let order) = $0, case .remove = order.action { true } else { false }
            })
    }

    @Test("A dead node that an operator removes leaves at once, and the other two continue")
    func removeDead() throws {
        var model = try model(nodes: 3)
        model.kill(NodeID(3))
        try model.directory.perform(.remove(node: NodeID(3)))
        #expect(Self.transcripts.difference(transcript(&model), "remove-dead") == nil)
    }

    @Test("A leaving leader hands over first, is emptied, and is removed last")
    func leavingLeader() throws {
        var model = try model(nodes: 4)
        let leader = try #require(model.groups[1].leader)
        #expect(leader == NodeID(1) && model.groups[0].leader == leader)
        try model.directory.perform(.remove(node: leader))
        #expect(Self.transcripts.difference(transcript(&model), "leaving-leader") == nil)
    }

    @Test("An operator's move brings the data first, then the leadership")
    func move() throws {
        var model = try model(nodes: 4)
        try model.directory.perform(.move(group: GroupID(1), node: NodeID(4)))
        let placed = try #require(model.directory.placement(1)?.replicas)
        #expect(placed == nodes(1, 2, 4))
        #expect(Self.transcripts.difference(transcript(&model), "move") == nil)
    }

    @Test("Nothing is removed while a wanted voter is silent and does not count as lost yet")
    func blocked() throws {
        var model = try model(nodes: 4)
        try model.directory.perform(.move(group: GroupID(1), node: NodeID(4)))
        while model.groups[1].voters.count < 4 { model.round() }
        model.kill(NodeID(2))
        for _ in 0..<8 { model.round() }
        #expect(model.groups[1].voters == nodes(1, 2, 3, 4), "two live copies would not be three")
        #expect(model.converge(within: 100) != nil)
        #expect(model.groups[1].voters == nodes(1, 3, 4))
        #expect(model.violations.isEmpty, "\(model.violations)")
    }

    @Test("A coordinator that hears no majority of the directory's voters plans nothing")
    func isolated() throws {
        let model = try model(nodes: 3, shards: 3)
        func steps(_ silent: [NodeID], directory: Bool = true) -> [Step] {
            let reports = nodes(1, 2, 3).map {
                NodeHealth(
                    node: $0, silence: silent.contains($0) ? .seconds(3_600) : .zero,
                    reachableFor: silent.contains($0) ? .zero : .seconds(99))
            }
            let groups = model.groups.compactMap(\.report).filter { directory || $0.group != .directory }
            return plan(model.directory, ClusterReport(nodes: reports, groups: groups), settings: model.settings)
        }
        #expect(!steps(nodes(3)).isEmpty)
        #expect(steps(nodes(2, 3)).isEmpty)
        #expect(steps(nodes(3), directory: false).isEmpty)
    }

    @Test("A flapping node gets neither leadership nor replicas until it is steady")
    func flapping() throws {
        var model = try model(nodes: 3, shards: 3)
        let victim = NodeID(3)
        model.kill(victim)
        for _ in 0..<8 { model.round() }
        #expect(model.directory.member(victim)?.status == .down)
        for _ in 0..<6 {
            model.revive(victim)
            model.steps = []
            model.round()
            #expect(model.steps.isEmpty, "\(model.steps)")
            model.kill(victim)
            for _ in 0..<4 { model.round() }
        }
    }

    @Test("The planner tolerates nodes and groups that the directory does not know yet")
    func strangers() throws {
        var model = try model(nodes: 3, shards: 1)
        model.groups[1].learners = nodes(9)
        var report = model.report
        let stranger = GroupReport(
            group: GroupID(77), leader: NodeID(9), term: Term(1), configurationIndex: .zero, isSettled: true,
            voters: nodes(9), learners: [], caughtUp: nodes(9))
        report = ClusterReport(
            nodes: report.nodes + [NodeHealth(node: NodeID(9), silence: .zero, reachableFor: .zero)],
            groups: report.groups + [stranger],
            pending: [
                GroupOrder(
                    group: GroupID(77), leader: NodeID(9), term: Term(1), configurationIndex: .zero,
                    action: .addLearner(node: NodeID(99)))
            ])
        let steps = plan(model.directory, report, settings: model.settings)
        #expect(steps.map(\.description) == ["order group 1 at 0, leader 1 in term 2: remove 9"])
    }

    @Test("A leader that was away for a moment gets its shards back only when it has been heard for a while")
    func steadyBeforeTransfer() throws {
        var model = try model(nodes: 3, shards: 3)
        let victim = try #require(model.directory.shards[0].preferredLeader)
        model.kill(victim)
        model.round()
        model.revive(victim)
        model.steps = []
        model.round()
        #expect(model.groups[1].leader != victim && model.groups[1].caughtUp.contains(victim))
        #expect(model.steps.isEmpty, "\(model.steps)")
        #expect(model.converge(within: 50) != nil)
        #expect(model.groups[1].leader == victim)
    }

    @Test("A leaving node keeps its replicas and its vote while the spare has not been heard for long enough")
    func leavingWaits() throws {
        var model = try model(nodes: 4, shards: 1)
        #expect(model.directory.placement(1)?.replicas == nodes(1, 2, 3))
        model.kill(NodeID(4))
        model.round()
        model.revive(NodeID(4))
        try model.directory.perform(.remove(node: NodeID(3)))
        model.round()
        #expect(model.directory.placement(1)?.replicas == nodes(1, 2, 3))
        #expect(model.directory.directoryVoters == nodes(1, 2, 3))
        #expect(model.converge(within: 100) != nil)
        #expect(model.directory.placement(1)?.replicas == nodes(1, 2, 4))
        #expect(model.directory.directoryVoters == nodes(1, 2, 4))
        #expect(model.directory.member(NodeID(3))?.status == .removed)
    }

    @Test("Two hosts beside a lost node make one directory voter, never two")
    func oddVoters() throws {
        var model = try model(nodes: 4, shards: 0)
        model.kill(NodeID(4))
        #expect(model.converge(within: 100) != nil)
        try model.directory.perform(.remove(node: NodeID(3)))
        #expect(model.converge(within: 100) != nil)
        #expect(model.directory.directoryVoters == nodes(1))
        #expect(model.directory.member(NodeID(3))?.status == .removed)
    }

    @Test("A node can leave while a lost node is kept for lack of a spare")
    func lostDoesNotBlock() throws {
        var state = try DirectoryState.cluster(5)
        try state.perform(.registerKind(name: "counter", shards: 1, replication: 5))
        var model = ClusterModel(state, seed: 1)
        #expect(model.converge(within: 100) != nil)
        model.kill(NodeID(2))
        #expect(model.converge(within: 100) != nil)
        try model.directory.perform(.remove(node: NodeID(3)))
        #expect(model.converge(within: 100) != nil)
        #expect(model.groups[1].voters == nodes(1, 2, 4, 5))
        #expect(model.directory.member(NodeID(3))?.status == .removed)
        #expect(model.violations.isEmpty, "\(model.violations)")
    }
}
