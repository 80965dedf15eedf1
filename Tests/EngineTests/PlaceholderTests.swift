import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Three nodes with the entity “a”, for which some journals have a placeholder.
@Suite(.queued) struct PlaceholderTests {
    private final class Nodes {
        let cluster: ThreeEngines
        let (id, group, runtime) = (Array("a".utf8), GroupID(1), KindRuntime(RebuildTests.List.self))
        /// What each journal has.
        var states: [NodeID: StoredState] = [:]
        var checkpoints: [NodeID: ShardCheckpoint] = [:]
        var trimmed: Set<NodeID> = []
        /// Whether the journals have the entity's first event.
        var hasEvents = true
        /// While it is not nil, the journals collect their answers to loads here.
        var lateAnswers: [() -> Void]?
        var leader: Engine { cluster.engines.first { $0.replica(group)?.servingTerm != nil }! }
        var followers: [Engine] { cluster.engines.filter { $0 !== leader } }

        init(retaining retained: Int? = nil) throws {
            var settings = EngineSettings()
            (settings.checkpointEntries, settings.checkpointBytes, settings.retainedEntries) = (1, 1, retained)
            settings.unreadEntriesMax = 0
            cluster = try ThreeEngines(runtime, shards: 1, settings: settings)
            cluster.performs = { [unowned self] in perform($1, on: $0) }
            try add(2)
        }

        func add(_ count: Int) throws {
            for _ in 0..<count {
                let command = EntityCommand(kind: runtime.name, entity: id, name: "add", payload: [], request: nil)
                cluster.ask(.command(command))
                try cluster.deliver()
            }
            try cluster.pass(.seconds(1))
        }

        /// Starts the node's shard again from its checkpoint.
        func restart(_ engine: Engine, running runtime: KindRuntime) throws {
            let replica = try #require(engine.shardReplica(group))
            let restored = RestoredShard(try #require(checkpoints[engine.node]))
            try #require(restored.index == replica.applied)
            replica.shard = try ShardMachine(runtime: runtime, settings: ShardSettings(), restored: restored)
            replica.migration = StateMigration()
            trimmed.remove(engine.node)
        }

        func restartWithPlaceholder(_ engine: Engine) throws {
            states[engine.node] = StoredState(revision: 2, state: Array("null".utf8), version: 0)
            try restart(engine, running: runtime)
        }

        func state(on engine: Engine) -> String? {
            states[engine.node].map { String(decoding: $0.state, as: UTF8.self) }
        }

        func releaseAnswers() throws {
            for answer in exchange(&lateAnswers, with: nil) ?? [] { answer() }
            try cluster.pass(.seconds(1))
        }

        private func perform(_ outputs: EngineOutputs, on engine: Engine) -> Bool {
            let node = engine.node
            for case .checkpoint(group, _, let state) in outputs.batch?.operations ?? [] {
                checkpoints[node] = state
                for row in state.entities { states[node] = row.stored() }
            }
            for case .trim(group, _) in outputs.batch?.operations ?? [] { trimmed.insert(node) }
            for load in outputs.loads {
                let results = load.requests.map { request -> LoadResult in
                    guard request.isRebuild, hasEvents, let stored = states[node] else {
                        return LoadResult(state: states[node])
                    }
                    return LoadResult(
                        state: StoredState(events: [EventRun(Array("[0,1]".utf8), of: 1)], insteadOf: stored))
                }
                let answer = { engine.loaded(load.group, load.requests, results, isCheckpoint: load.isCheckpoint) }
                if lateAnswers == nil { answer() } else { lateAnswers?.append(answer) }
            }
            for read in outputs.reads {
                var page = StateDigests(index: checkpoints[node]?.index ?? .zero, isLast: true)
                if let stored = states[node] { _ = page.add(EntityRow(entity: id, stored: stored)) }
                engine.readEnded(read.token, .document(page.encoded()))
            }
            for run in outputs.trials { engine.tried(run, .survived) }
            return !outputs.loads.isEmpty || !outputs.reads.isEmpty || !outputs.trials.isEmpty
        }
    }

    @Test func `a placeholder is rebuilt although nobody asks for its entity`() throws {
        let nodes = try Nodes()
        try nodes.restartWithPlaceholder(nodes.followers[0])
        try nodes.cluster.pass(.seconds(1))
        #expect(nodes.state(on: nodes.followers[0]) == #"{"items":[0,1]}"#)
    }

    @Test func `nothing is trimmed until the rebuilt state is on disk`() throws {
        let nodes = try Nodes(retaining: 1)
        let follower = nodes.followers[0]
        try nodes.restartWithPlaceholder(follower)
        nodes.lateAnswers = []
        // Entries of the shard itself, which do not load the entity.
        for _ in 0..<3 { _ = nodes.leader.propose(.comparisonPoint, in: nodes.leader.shardReplica(nodes.group)!) }
        try nodes.cluster.pass(.seconds(1))
        #expect(!nodes.trimmed.contains(follower.node))
        try nodes.releaseAnswers()
        #expect(nodes.state(on: follower) == #"{"items":[0,1]}"# && nodes.trimmed.contains(follower.node))
    }

    @Test(arguments: [true, false])
    func `without its events, the state comes from a replica that has it`(isLeader: Bool) throws {
        let nodes = try Nodes()
        let lacking = [isLeader ? nodes.leader : nodes.followers[1], nodes.followers[0]]
        nodes.hasEvents = false
        for engine in lacking { try nodes.restartWithPlaceholder(engine) }
        try nodes.cluster.pass(.seconds(1))
        #expect(lacking.map(nodes.state) == [#"{"items":[0,1]}"#, #"{"items":[0,1]}"#])
        try nodes.add(1)
        #expect(nodes.cluster.engines.allSatisfy { nodes.state(on: $0) == #"{"items":[0,1,2]}"# })
    }

    @Test func `a state that no replica has does not stop trimming, and is asked for again`() throws {
        let nodes = try Nodes(retaining: 1)
        let (follower, real) = (nodes.followers[0], nodes.states[nodes.leader.node])
        nodes.hasEvents = false
        for engine in nodes.cluster.engines { try nodes.restartWithPlaceholder(engine) }
        for _ in 0..<3 { _ = nodes.leader.propose(.comparisonPoint, in: nodes.leader.shardReplica(nodes.group)!) }
        try nodes.cluster.pass(.seconds(1))
        #expect(nodes.state(on: follower) == "null" && nodes.trimmed.contains(follower.node))
        nodes.states[nodes.followers[1].node] = real
        try nodes.restart(nodes.followers[1], running: nodes.runtime)
        try nodes.cluster.pass(EngineSettings().comparisonInterval + .seconds(5))
        #expect(nodes.state(on: follower) == #"{"items":[0,1]}"#)
    }

    @Test(arguments: [true, false])
    func `a node without the kind stores a placeholder only if it has the whole log`(isTrimmed: Bool) throws {
        let nodes = try Nodes()
        let follower = nodes.followers[0]
        try nodes.restart(follower, running: KindRuntime(absent: nodes.runtime.name))
        if isTrimmed { follower.replica(nodes.group)?.raft.retained(from: LogIndex(2)) }
        try nodes.add(1)
        #expect(nodes.state(on: follower) == (isTrimmed ? #"{"items":[0,1]}"# : "null"))
    }
}
