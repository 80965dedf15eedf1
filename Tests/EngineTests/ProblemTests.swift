import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct ProblemTests {
    private struct Shop: Entity {
        static let kind = "shop"
        static let commands: Commands<Self> = ["sell": Sell.self]
        enum Event: Codable, Sendable { case sold }
        mutating func apply(_ event: Event) {}

        struct Sell: Command {
            func decide(_: Shop) -> Decision<Event, Done> { Decision(.sold).perform(Receipt()).perform(Receipt()) }
        }
        struct Receipt: Effect { static let name = "receipt" }
    }

    private var list = ProblemList()

    private func away(_ message: String, node: UInt32 = 3, since: Int64? = nil) -> Problem {
        Problem(.nodeUnreachable, nodes: [NodeID(node)], since: since.map { WallTime(milliseconds: $0) }, message)
    }

    /// On node 1, with node 2 as the coordinator.
    private mutating func shown(_ found: [Problem], at second: Int64) -> [Problem] {
        list.update(
            found, on: NodeID(1), coordinator: NodeID(2), now: Instant.zero + .seconds(second),
            wall: WallTime(milliseconds: second * 1_000))
        return list.all
    }

    @Test mutating func `a problem is shown once it has lasted, with the time at which it began`() {
        let steps = [(0, true), (2, false), (3, true), (5, true), (6, true), (7, false)] as [(Int64, Bool)]
        var lists: [[Problem]] = []
        for (second, isAway) in steps { lists.append(shown(isAway ? [away("gone")] : [], at: second)) }
        #expect(lists == [[], [], [], [], [away("gone", since: 3_000)], []])
    }

    @Test mutating func `merged reports keep the coordinator's text and the earliest time, and expire`() throws {
        _ = shown([away("mine")], at: 0)
        list.heard([away("theirs", since: 2_000)], from: NodeID(2), now: Instant.zero + .seconds(5))
        let (merged, expired) = (shown([away("mine")], at: 6), shown([], at: 11))
        #expect(merged == [away("theirs", since: 0)] && expired.isEmpty)
    }

    @Test mutating func `a flood of one type hides neither other types nor those of a newer program`() throws {
        var newer = away("new")
        newer.name = "from-the-future"
        list.heard([newer] + (1...99).map { away("gone", node: $0) }, from: NodeID(2), now: .zero)
        let names = shown([Problem(.diskFull, nodes: [NodeID(1)], "full")], at: 0).map(\.name)
        #expect(names == ["disk-full"] + Array(repeating: "node-unreachable", count: 20) + ["from-the-future"])
    }

    /// The problems of each running node, after they have lasted long enough.
    private func problems(_ cluster: ThreeEngines) throws -> [[String]] {
        for _ in 1...12 {
            for engine in cluster.running { engine.findProblems(adding: []) }
            try cluster.pass(.seconds(1))
        }
        return cluster.running.map { $0.problems.map { "\($0.name): \($0.message)" } }
    }

    @Test func `a node that can send but gets nothing is named, and cannot blame the others`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        cluster.deaf = [NodeID(3)]
        let found = try problems(cluster)
        let expected = ["node-unreachable: node 3 gets no messages from node 1, although it can send"]
        #expect(Array(found[..<2]) == [expected, expected])
        #expect(found[2].first?.hasPrefix("no-majority") == true)
        #expect(cluster.running.map(\.health.coordinator) == [NodeID(1), NodeID(1), nil])
        cluster.deaf = []
        #expect(try problems(cluster) == [[], [], []])
    }

    @Test func `replicas that share a host are a problem, unless the whole cluster is on one`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 2)
        #expect(try problems(cluster) == [[], [], []])
        try cluster.join(at: "other:1")
        try cluster.pass(.seconds(10))
        let message =
            "nodes 1, 2 and 3 run on node, whose loss would take the majority of directory, counter/0 and counter/1"
        #expect(try problems(cluster) == Array(repeating: ["shared-host: \(message)"], count: 4))
        #expect(cluster.running.compactMap { $0.clusterStatus() }.map(\.unsettledReason) == [nil])

        try cluster.join(at: "third:1")
        try cluster.order(.remove(node: NodeID(2)))
        try cluster.order(.remove(node: NodeID(3)))
        try cluster.pass(.seconds(15))
        // Real nodes refuse the connections of removed ones.
        cluster.kill(2)
        cluster.kill(3)
        #expect(try problems(cluster) == [[], [], []])
    }

    @Test func `a kind with fewer copies than the cluster could have is a problem on every node`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        try cluster.join(running: KindRuntime(Shop.self))
        try cluster.pass(.seconds(10))
        // Three nodes run counters, which is enough.
        #expect(try problems(cluster) == [[], [], [], []])

        try cluster.order(.registerKind(name: Shop.kind, shards: 1, replication: nil))
        let message = "“shop” should have 3 copies, but only 1 node can serve it: it does not run on nodes 1, 2 and 3"
        #expect(try problems(cluster) == Array(repeating: ["too-few-copies: \(message)"], count: 4))
        // Each finds it by itself, so a coordinator of an older release does not hide it.
        let own = cluster.running.flatMap(\.problemList.own)
        #expect(own.map(\.id) == Array(repeating: "too-few-copies shop", count: 4))
        #expect(own.first?.nodes == [NodeID(1), NodeID(2), NodeID(3)])
        #expect(cluster.running.compactMap { $0.clusterStatus() }.map(\.unsettledReason) == [nil])

        for engine in cluster.running.prefix(2) { engine.register(KindRuntime(Shop.self)) }
        #expect(try problems(cluster) == [[], [], [], []])
        #expect(cluster.running.compactMap { $0.clusterStatus()?.shards.last?.voters.count } == [3])
    }

    private func problems(_ node: LoneNode) throws -> [String] {
        node.turn { $0.findProblems(adding: []) }
        let map: ClusterMap = try node.document(node.ask(.cluster(.shardMap)))
        let status: ClusterStatus = try node.document(node.ask(.cluster(.status)))
        #expect(map.problems == status.problems)
        return map.problems.map { "\($0.name): \($0.message)" }
    }

    @Test func `a node reports its full disk and its entities in quarantine`() throws {
        let node = try LoneNode()
        #expect(try problems(node).isEmpty)
        let replica = try #require(node.engine.shardReplica(GroupID(1)))
        node.turn { $0.diskReported(isFull: true) }
        node.turn { $0.noteQuarantine(of: Array("alice".utf8), "unreadable", replica) }
        #expect(
            try problems(node) == [
                "disk-full: the disk of node 1 is full, so it takes no new commands",
                "quarantine: counter/0 on node 1 has “alice” in quarantine",
            ])
        #expect(
            node.engine.obstacles == [
                "disk-full: a node's disk is full or almost full, so the node accepts no new commands (node 1)"
            ])
    }

    @Test func `a shard whose time is ahead of the clocks is reported, until they have caught up`() throws {
        let node = try LoneNode()
        node.wall = WallTime(milliseconds: 3_600_000)
        let command = EntityCommand(
            kind: "counter", entity: Array("a".utf8), name: "increment", payload: Array(#"{"by":1}"#.utf8),
            request: nil)
        _ = node.ask(.command(command))
        #expect(try problems(node).isEmpty)
        node.wall = .zero
        #expect(try problems(node).isEmpty, "it may be over in a moment")
        for _ in 0..<100 { node.turn(after: .milliseconds(100)) { $0.tick() } }
        #expect(try problems(node) == ["shard-time-ahead: counter/0 on node 1 is 3600 s ahead of the clocks"])
        let status: ShardCode = try node.document(
            node.ask(.shard(ShardQuestion(kind: "counter", shard: 0, .read(.status)))))
        #expect(status.time == ShardTime(shard: Moment(milliseconds: 3_605_000), clocks: Moment(milliseconds: 0)))
        node.wall = WallTime(milliseconds: 3_600_000)
        #expect(try problems(node).isEmpty)
    }

    @Test func `effects that fill their bound, fail or are parked are reported`() throws {
        var settings = EngineSettings()
        settings.shard.workMax = 2
        let node = try LoneNode(settings: settings, runtime: KindRuntime(Shop.self))
        _ = node.ask(
            .command(EntityCommand(kind: "shop", entity: [97], name: "sell", payload: Array("{}".utf8), request: nil)))
        func end(attempt: Int, _ end: EffectEnd) throws {
            try node.pass(.seconds(10)) { node.effects.count == attempt }
            let run = node.effects[attempt - 1]
            node.turn { $0.effectEnded(run.group, run.work, end) }
        }
        for attempt in 1...3 { try end(attempt: attempt, .failed("refused")) }
        #expect(
            try problems(node) == [
                "backlog-full: shop/0 on node 1 has reached its bound of 2 effects for the handler “receipt”",
                "work-failing: shop/0 on node 1 has failing effects for the handler “receipt”: refused",
            ])
        try end(attempt: 4, .givenUp("gone"))
        try end(attempt: 5, .done)
        #expect(try problems(node) == ["work-parked: shop/0 on node 1 has 1 parked effect"])
        #expect(node.engine.health.backlogs[["shop", "effect", "receipt"]] == 0.5)
    }

    @Test func `a shard that the program cannot serve is reported`() throws {
        let node = try LoneNode()
        let replica = try #require(node.engine.shardReplica(GroupID(1)))
        node.turn {
            _ = $0.propose(.activation(version: 2), in: replica)
        }
        try node.pass(.seconds(10), step: .milliseconds(250)) { try !problems(node).isEmpty }
        #expect(
            try problems(node) == [
                "kind-unserved: counter/0 on node 1 needs version 2, and the node's program has other code"
            ])
    }
}
