import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Any node answers for any entity, wherever replicas have moved.
@Suite(.queued) struct RouteTests {
    /// Sends a command for each shard through each node, and returns those that were not committed at once.
    /// - Parameter joining: nodes that get no commands yet.
    private func failures(_ cluster: ThreeEngines, except joining: Set<NodeID> = []) throws -> [String] {
        let kind = try #require(cluster.engines[0].directory?.kinds.first)
        let ids = Dictionary((0..<200).map { Array("c\($0)".utf8) }.map { (kind.shard(of: $0), $0) }) { $1 }
        var asked: [(token: UInt64, route: String)] = []
        for engine in cluster.running where !joining.contains(engine.node) {
            for (shard, id) in ids.sorted(by: { $0.key < $1.key }) {
                let command = EntityCommand(
                    kind: kind.name, entity: id, name: "increment", payload: Array(#"{"by":1}"#.utf8), request: nil)
                asked.append((cluster.ask(.command(command), at: engine.node), "shard \(shard) at \(engine.node)"))
            }
        }
        try cluster.deliver()
        return asked.compactMap { if case .committed? = cluster.responses[$0.token] { nil } else { $0.route } }
    }

    @Test func `every node answers for every shard after each step of a cluster's growth`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 10)
        for _ in 4...9 {
            try cluster.join()
            try cluster.pass(.seconds(8))
            #expect(try failures(cluster) == [], "with \(cluster.engines.count) nodes")
        }
    }

    @Test func `no route fails for a second while three nodes grow to twelve and back`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 4)
        // A command that a node had when it ended is next tried in a forked copy.
        cluster.performs = { engine, outputs in
            for run in outputs.trials { engine.tried(run, .survived) }
            return !outputs.trials.isEmpty
        }
        func runUntilSettled() throws {
            var recent: [Set<String>] = []
            // New nodes get the directory one after the other, and are not ready before that.
            var joining = Set(cluster.running.filter { !$0.isReady }.map(\.node))
            let end = cluster.now + .seconds(60)
            repeat {
                try #require(cluster.now < end)
                try cluster.pass(.milliseconds(250))
                joining.subtract(cluster.running.filter(\.isReady).map(\.node))
                recent = recent.suffix(4) + [Set(try failures(cluster, except: joining))]
                try #require(recent.count < 5 || recent.reduce(recent[0]) { $0.intersection($1) }.isEmpty, "\(recent)")
            } while !cluster.running.compactMap({ $0.clusterStatus() }).contains(where: { $0.unsettledReason == nil })
            #expect(try failures(cluster) == [])
        }
        for _ in 4...12 { try cluster.join() }
        try runUntilSettled()
        for node in UInt32(4)...12 { try cluster.order(.remove(node: NodeID(node))) }
        try runUntilSettled()
        #expect(cluster.running.count == 3)
    }

    @Test func `a node whose new replica still waits for its copy forwards requests`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 4)
        cluster.loses = { _, message in
            guard case .raft(let group, _) = message else { return false }
            return group != .directory
        }
        // The shards are at rest, so they lose nothing but the copies.
        try cluster.join()
        let fourth = cluster.engines[3]
        while fourth.replicas.count == 1 { try cluster.pass(.milliseconds(50)) }
        cluster.loses = { _, _ in false }
        try #require(fourth.replicas.contains { $0.raft.leader == nil })
        #expect(try failures(cluster) == [])
    }

    @Test func `a node that finds no owner is asked last, for a while`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        var router = cluster.engines[0].router
        let (group, now) = (GroupID(1), cluster.now)
        let nodes = try #require(router.replicas[group])
        #expect(nodes.first == cluster.engines[0].raft(of: group)?.leader)
        for node in nodes + nodes {
            #expect(router.route(to: group, now: now) { _ in true } == node)
            router.missed(group, at: node, now: now)
        }
        router.missed(group, at: nodes[0], now: now)
        #expect(router.route(to: group, now: now + .seconds(11)) { _ in true } == nodes[0])
    }
}
