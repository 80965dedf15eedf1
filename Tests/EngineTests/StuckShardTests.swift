import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// A shard that cannot commit keeps no request waiting, whatever the cause, and serves again when the cause ends.
@Suite(.queued) struct StuckShardTests {
    enum Role: Int {
        case leader, follower, otherFollower
    }

    private func cluster(shards: Int? = 1) throws -> ThreeEngines {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: shards)
        cluster.loadsNewEntities()
        return cluster
    }

    /// The nodes in the order of `Role`.
    private func nodes(of cluster: ThreeEngines) throws -> [NodeID] {
        let replica = cluster.engines[0].replicas.first(where: \.isShard)
        let leader = try #require(replica?.raft.leader)
        return [leader] + cluster.engines.map(\.node).filter { $0 != leader }
    }

    private func increment(_ id: String) -> Request {
        .command(
            EntityCommand(
                kind: "counter", entity: Array(id.utf8), name: "increment", payload: Array(#"{"by":1}"#.utf8),
                request: nil))
    }

    private func read(_ id: String) -> Request {
        .query(EntityQuery(kind: "counter", entity: Array(id.utf8), name: "", payload: [], consistency: .linearizable))
    }

    /// What each running node responds without any time passing.
    private func outcomes(of request: Request, in cluster: ThreeEngines) throws -> Set<String> {
        let tokens = cluster.running.map { cluster.ask(request, at: $0.node) }
        try cluster.deliver()
        return Set(
            tokens.map { token in
                guard let response = cluster.responses[token] else { return "waits" }
                guard case .failed(let failed) = response else { return "served" }
                return failed.outcome == .notCommitted && failed.cannotCommit
                    ? failed.failure.code.rawValue : "retries soon"
            })
    }

    private func keepBusy(_ cluster: ThreeEngines, seconds: Int) throws -> Set<String> {
        var seen: Set<String> = []
        for _ in 0..<seconds * 2 {
            seen.formUnion(try outcomes(of: increment("busy"), in: cluster))
            try cluster.pass(.milliseconds(500))
        }
        return seen
    }

    @Test(arguments: [
        (dead: [Role.follower], stalled: [Role.otherFollower]), ([.follower], [.leader]), ([.leader], [.follower]),
        ([], [.follower, .otherFollower]), ([], [.leader, .follower]), ([], [.leader, .follower, .otherFollower]),
    ])
    func `requests wait for five seconds, and are then refused until the disks work`(dead: [Role], stalled: [Role])
        throws
    {
        let cluster = try cluster()
        let nodes = try nodes(of: cluster)
        cluster.stalled = Set(stalled.map { nodes[$0.rawValue] })
        for role in dead { cluster.kill(nodes[role.rawValue].rawValue) }
        #expect(try keepBusy(cluster, seconds: 4).isSubset(of: ["waits", "retries soon"]))
        _ = try keepBusy(cluster, seconds: 4)
        #expect(try keepBusy(cluster, seconds: 12) == ["unavailable"])
        #expect(try outcomes(of: read("busy"), in: cluster) == ["unavailable"])
        cluster.stalled = []
        try cluster.pass(.seconds(2))
        #expect(try keepBusy(cluster, seconds: 1) == ["served"])
    }

    @Test func `a majority counts as lost after five unbroken seconds, and no longer once it is back`() throws {
        let cluster = try cluster()
        let nodes = try nodes(of: cluster)
        cluster.kill(nodes[0].rawValue)
        // Without votes the shard gets no leader, even while its two remaining nodes reach each other.
        cluster.loses = { _, message in if case .raft(_, .voteRequest) = message { true } else { false } }
        for seconds in [4, 4, 7] as [Int64] {
            cluster.brokenLinks = [[nodes[1], nodes[2]]]
            try cluster.pass(.seconds(seconds))
            #expect(try outcomes(of: increment("a"), in: cluster) == [seconds > 5 ? "no-majority" : "waits"])
            cluster.brokenLinks = []
            try cluster.pass(.milliseconds(500))
            #expect(try outcomes(of: increment("a"), in: cluster) == ["waits"])
        }
    }

    @Test func `a leader that cannot commit still serves reads of unchanged entities`() throws {
        let cluster = try cluster()
        cluster.stalled = Set(try nodes(of: cluster).dropFirst())
        _ = try keepBusy(cluster, seconds: 6)
        #expect(try outcomes(of: increment("idle"), in: cluster) == ["unavailable"])
        #expect(try outcomes(of: read("idle"), in: cluster) == ["served"])
    }

    @Test func `a follower with a stalled disk leaves local reads of events to its leader`() throws {
        let cluster = try cluster()
        let nodes = try nodes(of: cluster)
        cluster.stalled = [nodes[1]]
        #expect(try keepBusy(cluster, seconds: 2) == ["served"])
        var readers: [NodeID] = []
        cluster.performs = { engine, outputs in
            readers += outputs.reads.map { _ in engine.node }
            return false
        }
        let history = EntityHistory(
            kind: "counter", entity: Array("busy".utf8), after: 0, limit: 9, consistency: .local)
        let feed = ShardQuestion(
            kind: "counter", shard: 0, .read(.events(EventSelection(start: .oldest, limit: 9))), consistency: .local)
        for request in [Request.history(history), .shard(feed)] { cluster.ask(request, at: nodes[1]) }
        try cluster.deliver()
        #expect(readers == [nodes[0], nodes[0]])
    }

    @Test func `a shard that commits slowly is not stuck`() throws {
        let cluster = try cluster()
        let followers = Set(try nodes(of: cluster).dropFirst())
        for _ in 0..<4 {
            cluster.stalled = followers
            #expect(try keepBusy(cluster, seconds: 4) == ["waits"])
            cluster.stalled = []
            try cluster.deliver()
        }
    }

    @Test func `an idle shard is stuck if all its disks are full`() throws {
        let cluster = try cluster()
        for engine in cluster.engines { engine.diskReported(isFull: true) }
        try cluster.pass(.seconds(7))
        #expect(try outcomes(of: increment("a"), in: cluster) == ["disk-full"])
        for engine in cluster.engines { engine.diskReported(isFull: false) }
        try cluster.pass(.milliseconds(50))
        #expect(try outcomes(of: increment("a"), in: cluster) == ["served"])
    }

    @Test func `a shard is stuck if its only node is down`() throws {
        let cluster = try cluster(shards: nil)
        try cluster.order(.registerKind(name: "counter", shards: 1, replication: 1))
        try cluster.pass(.seconds(3))
        for engine in cluster.engines where engine.replicas.contains(where: \.isShard) {
            cluster.kill(engine.node.rawValue)
        }
        #expect(try keepBusy(cluster, seconds: 4) == ["retries soon"])
        try cluster.pass(.seconds(2))
        #expect(try outcomes(of: increment("a"), in: cluster) == ["unavailable"])
    }
}
