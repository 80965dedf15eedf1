import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Rebuilds and quarantines of the entity “a” on three nodes.
@Suite(.queued) struct RebuildTests {
    struct List: Entity {
        static let kind = "list"
        static let commands: Commands<Self> = ["add": Add.self]
        var items: [Int] = []
        mutating func apply(_ event: Int) { items.append(event) }

        struct Add: Command { func decide(_ list: List) -> Decision<Int, Done> { Decision(list.items.count) } }
    }

    /// Lists its set itself, so equal states are written in different orders.
    struct Bag: Entity {
        static let kind = "bag"
        static let commands: Commands<Self> = ["add": Add.self]
        var items = Items()
        mutating func apply(_ event: Int) { items.all.insert(event) }

        struct Add: Command { func decide(_ bag: Bag) -> Decision<Int, Done> { Decision(bag.items.all.count) } }
        struct Items: Codable {
            var all: Set<Int> = []
            init() {}
            init(from decoder: any Decoder) throws { all = try Set(from: decoder) }
            func encode(to encoder: any Encoder) throws { try all.encode(to: encoder) }
        }
    }

    private final class Nodes {
        let cluster: ThreeEngines
        let kind: String
        let (id, group) = (Array("a".utf8), GroupID(1))
        /// What each journal has.
        var states: [NodeID: StoredState] = [:]
        var checkpoints: [NodeID: LogIndex] = [:]
        /// The events that each journal returns; nil if they are trimmed.
        var events: [NodeID: String] = [:]
        /// While it is not nil, the journals collect their answers to loads here.
        var lateAnswers: [() -> Void]?
        var owner: Engine { cluster.engines.first { $0.replica(group)?.servingTerm != nil }! }
        var isQuarantined: Bool { owner.shardReplica(group)!.shard.quarantines == [id] }
        /// Not node 1, which all requests go through.
        var follower: NodeID { cluster.engines.last { $0 !== owner }!.node }

        init(_ runtime: KindRuntime, events count: Int = 2) throws {
            (cluster, kind) = (try ThreeEngines(runtime, shards: 1), runtime.name)
            cluster.performs = { [unowned self] in perform($1, on: $0) }
            for _ in 0..<count {
                cluster.ask(.command(EntityCommand(kind: kind, entity: id, name: "add", payload: [], request: nil)))
                try cluster.deliver()
            }
            try cluster.pass(.seconds(1))
            for engine in cluster.engines { events[engine.node] = "\(Array(0..<count))".filter { $0 != " " } }
        }

        private func perform(_ outputs: EngineOutputs, on engine: Engine) -> Bool {
            let node = engine.node
            for case .checkpoint(group, let point, let state) in outputs.batch?.operations ?? [] {
                checkpoints[node] = point.index
                for row in state.entities { states[node] = row.stored() }
            }
            for load in outputs.loads {
                let results = load.requests.map { request -> LoadResult in
                    guard request.isRebuild, let events = events[node], let stored = states[node] else {
                        return LoadResult(state: states[node])
                    }
                    return LoadResult(
                        state: StoredState(events: [EventRun(Array(events.utf8), of: 1)], insteadOf: stored))
                }
                let answer = { engine.loaded(load.group, load.requests, results, isCheckpoint: load.isCheckpoint) }
                if lateAnswers == nil { answer() } else { lateAnswers?.append(answer) }
            }
            for read in outputs.reads {
                var page = StateDigests(index: checkpoints[node] ?? .zero, isLast: true)
                if let stored = states[node] { _ = page.add(EntityRow(entity: id, stored: stored)) }
                engine.readEnded(read.token, .document(page.encoded()))
            }
            // After a peer fell silent, loads are tried in a forked copy first.
            for run in outputs.trials { engine.tried(run, .survived) }
            return !outputs.loads.isEmpty || !outputs.reads.isEmpty || !outputs.trials.isEmpty
        }

        func rebuild(on node: NodeID) throws -> RebuildReport {
            let token = cluster.ask(
                .cluster(.replica(ReplicaInquiry(node: node, group: group, .rebuild([id])))))
            try cluster.deliver()
            while cluster.responses[token] == nil { try cluster.pass(.milliseconds(50)) }
            guard case .document(let body)? = cluster.responses[token] else { throw LoneNode.Unanswered() }
            return try JSON.decode(RebuildReport.self, from: body)
        }

        /// Gives a follower the items in another order, as an `apply` does that walks over a set.
        func reorder() throws {
            events[follower] = "[1,0]"
            _ = try rebuild(on: follower)
        }

        func awaitComparison() throws { try cluster.pass(EngineSettings().comparisonInterval + .seconds(5)) }
    }

    @Test func `a rebuilt state is on disk when the rebuild is answered`() throws {
        let nodes = try Nodes(KindRuntime(List.self))
        try nodes.reorder()
        #expect(nodes.states[nodes.follower]?.state == Array(#"{"items":[1,0]}"#.utf8))
    }

    @Test(arguments: [(1, true), (12, false)] as [(Int64, Bool)])
    func `a caller that was told to ask again gets the result for a while`(seconds: Int64, isKept: Bool) throws {
        let nodes = try Nodes(KindRuntime(List.self))
        nodes.lateAnswers = []
        #expect(throws: LoneNode.Unanswered.self) { try nodes.rebuild(on: NodeID(1)) }
        for answer in exchange(&nodes.lateAnswers, with: nil) ?? [] { answer() }
        try nodes.cluster.pass(.seconds(seconds))
        // Only a new rebuild finds the events trimmed.
        nodes.events[NodeID(1)] = nil
        let (first, new) = (RebuildReport(remade: 1, kept: []), RebuildReport(remade: 0, kept: ["a"]))
        #expect(try nodes.rebuild(on: NodeID(1)) == (isKept ? first : new))
        #expect(try nodes.rebuild(on: NodeID(1)) == new)
    }

    @Test func `a quarantine outlasts rebuilds until all replicas are equal`() throws {
        let nodes = try Nodes(KindRuntime(List.self))
        try nodes.reorder()
        try nodes.awaitComparison()
        try #require(nodes.isQuarantined)
        let owner = nodes.owner.node
        #expect(try nodes.rebuild(on: owner) == RebuildReport(remade: 1, kept: []) && nodes.isQuarantined)
        nodes.events[owner] = nil
        #expect(try nodes.rebuild(on: owner) == RebuildReport(remade: 0, kept: ["a"]) && nodes.isQuarantined)
        nodes.events[nodes.follower] = "[0,1]"
        _ = try nodes.rebuild(on: nodes.follower)
        #expect(nodes.isQuarantined)
        _ = try nodes.rebuild(on: owner)
        #expect(!nodes.isQuarantined)
    }

    @Test func `a quarantine stays while a replica is silent, and ends with a later comparison`() throws {
        let nodes = try Nodes(KindRuntime(List.self))
        try nodes.reorder()
        try nodes.awaitComparison()
        let silent = nodes.follower
        nodes.events[silent] = "[0,1]"
        _ = try nodes.rebuild(on: silent)
        nodes.cluster.loses = { sender, _ in sender == silent }
        try nodes.cluster.pass(.seconds(1))
        _ = try nodes.rebuild(on: nodes.owner.node)
        #expect(nodes.isQuarantined)
        nodes.cluster.loses = { _, _ in false }
        try nodes.awaitComparison()
        try nodes.awaitComparison()
        #expect(!nodes.isQuarantined)
    }

    @Test func `equal states that are written in different orders are not quarantined`() throws {
        let nodes = try Nodes(KindRuntime(Bag.self), events: 50)
        try nodes.awaitComparison()
        #expect(nodes.owner.tally.statesCompared == 2 && !nodes.isQuarantined)
    }
}
