import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct LoadTests {
    private func increment(_ entity: String, key: String) -> Request {
        .command(
            EntityCommand(
                kind: Counter.kind, entity: Array(entity.utf8), name: "increment", payload: Array(#"{"by":1}"#.utf8),
                request: .key(Array(key.utf8)),
                attempt: .first))
    }

    private func isDone(_ response: Response?) -> Bool { if case .committed? = response { true } else { false } }

    @Test func `a node keeps its entities within its memory budget`() throws {
        var settings = EngineSettings()
        settings.entityMemoryBytes = 10_000
        settings.checkpointInterval = .milliseconds(100)
        let node = try LoneNode(settings: settings)
        let replica = try #require(node.engine.shardReplica(GroupID(1)))
        for number in 0..<200 { _ = node.ask(increment("e\(number)", key: "k")) }
        #expect(replica.shard.entityMemoryBytes > 20_000)
        try node.pass(.seconds(3)) { replica.shard.entityMemoryBytes <= 10_000 }
        #expect(replica.shard.entityMemoryBytes > 9_000)
    }

    @Test(arguments: [false, true])
    func `an entity stays in memory while a request for it waits for a trial`(isQuery: Bool) throws {
        var settings = EngineSettings()
        settings.shard.cleanEntitiesMax = 1
        settings.checkpointInterval = .milliseconds(100)
        let node = try LoneNode(settings: settings)
        let replica = try #require(node.engine.shardReplica(GroupID(1)))
        func change(_ entities: String...) throws {
            for entity in entities { _ = node.ask(increment(entity, key: "k")) }
            try node.pass(.seconds(1)) { replica.checkpoints.written == replica.applied }
        }
        try change("a")
        let id = Array("a".utf8)
        let command = EntityCommand(
            kind: Counter.kind, entity: id, name: "increment", payload: Array(#"{"by":1}"#.utf8), request: .key(id),
            attempt: .afterLoss)
        var query = EntityQuery(kind: Counter.kind, entity: id, name: "balance", payload: [], consistency: .local)
        query.attempt = .afterLoss
        node.trialsTakeTime = true
        _ = node.ask(isQuery ? .query(query) : .command(command))
        #expect(node.onTrial == 1)
        try change("b", "c")
        #expect(replica.shard.newestRevision(of: id) == 1)
        node.endTrial()
        try change("d", "e")
        #expect(replica.shard.newestRevision(of: id) == 0)
    }

    @Test func `a rebuild wakes a replica that rests`() throws {
        let node = try LoneNode()
        let replica = try #require(node.engine.replica(GroupID(1)))
        _ = node.ask(increment("a", key: "k"))
        func isActive() -> Bool { node.engine.activeReplicas.contains { $0 === replica } }
        try node.pass(.seconds(20)) { !isActive() }
        let inquiry = ReplicaInquiry(node: NodeID(1), group: replica.group, .rebuild([Array("a".utf8)]))
        _ = node.ask(.cluster(.replica(inquiry)))
        #expect(isActive() && replica.hasBusyParts)
    }

    @Test func `a rebuilt state is stored before the answer and can be rebuilt again, with no entry in between`() throws
    {
        let node = try LoneNode()
        let replica = try #require(node.engine.replica(GroupID(1)))
        _ = node.ask(increment("a", key: "k"))
        let events = EventRun(Array(#"[{"incremented":{"by":1}}]"#.utf8), of: 1)
        node.stored.state = StoredState(events: [events], insteadOf: StoredState(revision: 1, state: []))
        let inquiry = ReplicaInquiry(node: NodeID(1), group: replica.group, .rebuild([Array("a".utf8)]))
        for isUnchanged in [false, true] {
            let token = node.ask(.cluster(.replica(inquiry)))
            #expect((node.responses[token] != nil) == isUnchanged, "only a changed entity waits for a tick")
            try node.pass(.seconds(1)) { node.responses[token] != nil }
            #expect(try node.document(token) == RebuildReport(remade: 1, kept: []))
            #expect(!replica.hasUnsavedChanges && replica.checkpoints.stage == .idle)
        }
    }

    /// A node begins one checkpoint with each tick, and all these shards want one with each tick.
    @Test func `every busy shard gets its checkpoints, and one with a rebuild does not wait for the others`() throws {
        var settings = EngineSettings()
        settings.checkpointEntries = 1
        let node = try LoneNode(settings: settings, shards: 30)
        let shards = node.engine.replicas.filter(\.isShard)
        try node.pass(.seconds(5)) { shards.allSatisfy { $0.servingTerm != nil } }
        var entities: [GroupID: [UInt8]] = [:]
        for id in (0..<1_000).map({ Array("\($0)".utf8) }) {
            if let group = node.engine.router.group(kind: Counter.kind, entity: id) { entities[group] = id }
        }
        func tick() {
            for replica in shards {
                let command = EntityCommand(
                    kind: Counter.kind, entity: entities[replica.group]!, name: "increment",
                    payload: Array(#"{"by":1}"#.utf8), request: nil)
                _ = node.ask(.command(command))
            }
            node.turn(after: .milliseconds(50)) { $0.tick() }
        }
        for _ in 1...2 {
            let before = shards.map(\.applied)
            for _ in 0...shards.count { tick() }
            #expect(zip(shards, before).allSatisfy { $0.checkpoints.written > $1 })
        }
        let last = try #require(shards.max { $0.checkpoints.written < $1.checkpoints.written })
        let inquiry = ReplicaInquiry(node: NodeID(1), group: last.group, .rebuild([entities[last.group]!]))
        let token = node.ask(.cluster(.replica(inquiry)))
        try node.pass(.milliseconds(250)) { node.responses[token] != nil }
        _ = try node.document(token) as RebuildReport
    }

    @Test func `large shards share the memory that small ones leave`() {
        #expect(MemoryBudget.limits(used: [0, 0], total: 3_200) == [1_600, 1_600])
        #expect(MemoryBudget.limits(used: [3_000, 0, 150, 900], total: 3_200) == [1_400, 100, 300, 1_400])
        #expect(MemoryBudget.limits(used: [5], total: .max) == [.max])
        #expect(MemoryBudget.limits(used: [5], total: .min) == [0])
        #expect(MemoryBudget.limits(used: [], total: 1).isEmpty)
    }

    /// There is room for one entity and one key. The two commands would evict each other's data forever if each only
    /// loaded what it lacks.
    @Test func `requests that evict each other's entities and keys are all answered`() throws {
        var settings = EngineSettings()
        settings.shard.cleanEntitiesMax = 1
        settings.shard.cachedKeysMax = 1
        settings.checkpointInterval = .milliseconds(100)
        let node = try LoneNode(settings: settings)
        // Once the shard has stored keys, only the journal can tell whether a key is known.
        for number in 0..<8 {
            let token = node.ask(increment("x", key: "\(number)"))
            #expect(isDone(node.responses[token]))
        }
        try node.pass(.seconds(5)) {
            node.engine.replica(GroupID(1))!.checkpoints.written == node.engine.replica(GroupID(1))!.applied
        }
        _ = node.ask(
            .query(
                EntityQuery(
                    kind: Counter.kind, entity: Array("b".utf8), name: "balance", payload: Array("{}".utf8),
                    consistency: .local)))
        node.turn { engine in
            engine.request(increment("a", key: "first"), token: 1_000)
            engine.request(increment("b", key: "second"), token: 1_001)
        }
        #expect(isDone(node.responses[1_000]))
        #expect(isDone(node.responses[1_001]))
    }
}
