import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// "Settled" means that all members answer, and that no move is planned or under way.
@Suite(.queued) struct SettledTests {
    private func status(_ cluster: ThreeEngines) -> ClusterStatus? {
        cluster.engines.lazy.compactMap { $0.clusterStatus() }.first
    }

    private func placement(_ cluster: ThreeEngines) -> [[NodeID]] {
        status(cluster)?.shards.map { [$0.owner ?? NodeID(0)] + $0.voters } ?? []
    }

    @Test func `nothing moves once a grown cluster is called settled`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 10)
        for _ in 4...6 {
            try cluster.join()
            let end = cluster.now + .seconds(30)
            while status(cluster).map({ $0.unsettledReason != nil }) ?? true {
                try #require(cluster.now < end, "\(status(cluster)?.unsettledReason ?? "no coordinator")")
                try cluster.pass(.milliseconds(50))
            }
            let settled = placement(cluster)
            try cluster.pass(.seconds(10))
            #expect(placement(cluster) == settled)
            #expect(status(cluster)?.unsettledReason == nil)
        }
    }

    @Test func `a cluster is not settled while a member does not answer`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 3)
        #expect(try #require(status(cluster)).unsettledReason == nil)
        cluster.kill(3)
        try cluster.pass(.seconds(2))
        let found = try #require(status(cluster))
        #expect(found.unsettledReason == "node 3 does not respond")
        #expect(found.isSettled, "every shard has an owner and its replicas")
    }
}
