import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// A shard's first erasure indexes its entities and timers over many turns.
@Suite(.queued) struct FirstErasureTests {
    private static let counters = 200
    private static let group = GroupID(1)
    private let cluster: ThreeEngines

    init() throws {
        var settings = EngineSettings()
        // A tenth of the timers.
        settings.indexingPerTick = Self.counters / 10 * ShardMachine.indexingCostOfWork
        settings.deferredEntriesPerStep = 5
        cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1, settings: settings)
        cluster.performs = { engine, outputs in
            for read in outputs.reads {
                engine.tracesRead(
                    read.token, .init(through: read.through.rawValue, entries: [], keys: [], first: .zero))
            }
            for run in outputs.trials { engine.tried(run, .survived) }
            return !outputs.reads.isEmpty || !outputs.trials.isEmpty
        }
        try add(to: (0..<Self.counters).map { "c\($0)" })
    }

    private var replicas: [ShardReplica] { cluster.running.compactMap { $0.shardReplica(Self.group) } }
    private var followers: [ShardReplica] { replicas.filter { $0.servingTerm == nil } }

    private func leader() throws -> NodeID {
        try #require(cluster.running.first { $0.replica(Self.group)?.servingTerm != nil }).node
    }

    /// Gives each counter a timer, without a tick.
    private func add(to ids: [String]) throws {
        let node = try leader()
        let payload = Array(#"{"by":1,"expiresIn":600}"#.utf8)
        let tokens = ids.map { id in
            let command = EntityCommand(
                kind: Counter.kind, entity: Array(id.utf8), name: "add", payload: payload, request: nil)
            return cluster.ask(.command(command), at: node)
        }
        try cluster.deliver()
        for token in tokens {
            guard case .committed? = cluster.responses[token] else { throw LoneNode.Unanswered() }
        }
    }

    /// - Returns: the number of ticks until the erasure is acknowledged.
    private func erase(_ id: String, eachTick: (Int) throws -> Void = { _ in }) throws -> Int {
        let traces = try JSON.encode(ShardMachine.Traces(through: 0, entries: [], keys: [], first: .zero))
        let question = ShardQuestion(
            kind: Counter.kind, shard: 0, .operation(.erase(ErasureRequest(entity: Array(id.utf8), traces: traces))))
        let token = cluster.ask(.shard(question), at: try leader())
        try cluster.deliver()
        var ticks = 0
        while cluster.responses[token] == nil, ticks < 100 {
            try eachTick(ticks)
            try cluster.pass(.milliseconds(50))
            ticks += 1
        }
        guard case .document? = cluster.responses[token] else { throw LoneNode.Unanswered() }
        return ticks
    }

    private func expectTimers(of ids: Set<String>) {
        for replica in replicas {
            #expect(replica.shard.allWork.map(\.entity).sorted() == ids.sorted())
            #expect(replica.applied == replica.raft.commit && !replica.hasDeferredEntries)
        }
    }

    @Test func `the leader serves commands while it indexes, and later erasures do not wait`() throws {
        var ids = Set((0..<Self.counters).map { "c\($0)" })
        let ticks = try erase("c7") { tick in
            try add(to: ["new\(tick)"])
            ids.insert("new\(tick)")
        }
        #expect((10...14).contains(ticks))
        try cluster.pass(.seconds(2))
        #expect(try erase("new0") == 0)
        try cluster.pass(.milliseconds(200))
        expectTimers(of: ids.subtracting(["c7", "new0"]))
    }

    @Test func `a follower waits at the erasure, and then applies what has gathered in steps`() throws {
        _ = try erase("c7")
        let later = (0..<30).map { "later\($0)" }
        try add(to: later)
        try cluster.pass(.milliseconds(100))
        let follower = try #require(followers.first)
        #expect(follower.hasDeferredEntries && follower.raft.commit - follower.applied > later.count)
        for _ in 0..<40 {
            let before = follower.applied
            try cluster.pass(.milliseconds(50))
            #expect(follower.applied - before <= 5)
        }
        expectTimers(of: Set((0..<Self.counters).map { "c\($0)" } + later).subtracting(["c7"]))
    }

    @Test func `a follower that is elected while it indexes serves once it has applied the erasure`() throws {
        _ = try erase("c7")
        try add(to: (0..<300).map { "c\(100 + $0)" })
        try cluster.pass(.milliseconds(100))
        cluster.kill(try leader().rawValue)
        var hasWaitedAsLeader = false
        for _ in 0..<200 where followers.count == 2 {
            hasWaitedAsLeader = hasWaitedAsLeader || replicas.contains { $0.raft.role == .leader }
            try cluster.pass(.milliseconds(50))
        }
        #expect(hasWaitedAsLeader)
        try cluster.pass(.seconds(4))
        try add(to: ["c7"])
        #expect(try erase("c8") == 0)
        try cluster.pass(.milliseconds(200))
        expectTimers(of: Set((0..<400).map { "c\($0)" }).subtracting(["c8"]))
    }
}

@Suite(.queued) struct DiscardedShardTests {
    @Test func `the state of a replica that moves away is passed to the shell to be freed`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 4)
        var discarded = 0
        cluster.performs = { _, outputs in
            discarded += outputs.discardedShards.count
            return false
        }
        try cluster.join()
        try cluster.pass(.seconds(20))
        let moved = cluster.engines[3].replicas.count(where: \.isShard)
        #expect(moved > 0 && discarded >= moved)
    }
}
