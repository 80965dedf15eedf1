import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// When all nodes are ready, any one may stop; and a node does not wait for another that is down.
@Suite(.queued) struct ReadinessTests {
    private let cluster: ThreeEngines

    init() throws { cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 3) }

    private func status() throws -> ClusterStatus {
        try #require(cluster.running.lazy.compactMap { $0.clusterStatus() }.first)
    }

    private func reason(_ node: UInt32) throws -> String? { try status().catchUpReason(of: NodeID(node)) }

    /// The reasons that the node gives until it is ready.
    private func waitUntilReady(_ node: UInt32) throws -> Set<String> {
        var reasons: Set<String> = []
        let end = cluster.now + .seconds(90)
        while let reason = try reason(node) {
            try #require(cluster.now < end, "\(reason)")
            reasons.insert(reason)
            try cluster.pass(.milliseconds(50))
        }
        return reasons
    }

    private func expectVoters(_ nodes: UInt32...) throws {
        #expect(try Set(status().shards.map(\.voters)) == [nodes.map { NodeID($0) }])
    }

    @Test(arguments: [true, false])
    func `a node on an empty volume is ready when it has replaced the former one`(heals: Bool) throws {
        cluster.kill(3)
        try cluster.join(at: "node:3")
        if heals { try cluster.order(.remove(node: NodeID(3))) }
        #expect(try reason(1) == nil && reason(2) == nil)
        #expect(try waitUntilReady(4).contains("the replicas of node 3, which had this address, are not replaced yet"))
        try expectVoters(1, 2, 4)
    }

    @Test func `a node that completes a cluster is ready when it votes everywhere`() throws {
        try cluster.order(.remove(node: NodeID(3)))
        try cluster.pass(.seconds(10))
        #expect(try reason(1) == nil && reason(2) == nil)
        try cluster.join()
        #expect(try waitUntilReady(4).contains("the node is catching up with 4 shards"))
        #expect(try status().shards.allSatisfy { $0.voters.contains(NodeID(4)) })
    }

    @Test func `a further node does not wait for replicas that only balance the cluster`() throws {
        try cluster.join()
        #expect(try waitUntilReady(4).isSubset(of: ["the node has only just joined its cluster"]))
        for _ in 1...100 {
            try cluster.pass(.milliseconds(50))
            #expect(try reason(4) == nil)
        }
    }

    @Test func `the others are ready while a node never comes back`() throws {
        cluster.kill(3)
        for _ in 1...8 {
            try cluster.pass(.seconds(10))
            #expect(try reason(1) == nil && reason(2) == nil)
        }
    }

    @Test func `a voter that is far behind is not ready, unless the shard has no owner to catch up with`() throws {
        var status = try status()
        status.shards[1].behind = [ClusterStatus.Lag(node: NodeID(3), entries: 1_025)]
        status.shards[2].behind = [ClusterStatus.Lag(node: NodeID(2), entries: 1_024)]
        #expect(
            (1...3).map { status.catchUpReason(of: NodeID($0)) } == [nil, nil, "the node is catching up with 1 shard"])
        status.shards[1].owner = nil
        #expect(status.catchUpReason(of: NodeID(3)) == nil)
    }
}
