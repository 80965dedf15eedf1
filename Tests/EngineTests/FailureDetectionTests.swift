import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// How a node notices that it has lost a peer, an owner or the majority.
@Suite(.queued) struct FailureDetectionTests {
    private func at(_ milliseconds: Int64) -> Instant { .zero + .milliseconds(milliseconds) }

    @Test func `a silent peer is suspected once, but not for the time that this process was paused`() {
        let peer = PeerState()
        #expect(!peer.connected(startCounter: 1, version: 10) && !peer.heard(now: at(0)))
        peer.resumed(now: at(5_000))
        let suspicions = [5_600, 5_601, 5_700].map { peer.suspect(ifSilentFor: .milliseconds(600), now: at($0)) }
        #expect(suspicions == [false, true, false])
        #expect(peer.heard(now: at(6_000)) && peer.heardSince == at(6_000))
    }

    @Test func `a restarted peer must report its kinds again`() {
        let peer = PeerState()
        _ = peer.connected(startCounter: 1, version: 10)
        peer.runs(ProgramReport(kinds: [.init(name: "counter", version: 1), .init(name: "order", version: 3)]))
        #expect(!peer.connected(startCounter: 1, version: 10))
        #expect(peer.kinds == ["counter", "order"] && peer.versions == ["counter": 1, "order": 3])
        #expect(peer.connected(startCounter: 2, version: 10) && peer.kinds == nil)
    }

    private let noLeader = [ProblemType.noOwner.headline(nodes: [])]

    /// The obstacles of all running nodes, if these have been ready before.
    private func obstacles(in cluster: ThreeEngines) -> [[String]] {
        cluster.running.map { $0.obstacles(hasCaughtUp: true) }
    }

    @Test func `a failover makes no node unready, unless it does not end`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 3)
        cluster.loses = { _, message in
            if case .raft(_, .voteRequest) = message { true } else { false }
        }
        cluster.kill(1)
        try cluster.pass(.seconds(4))
        #expect(obstacles(in: cluster) == [[], []] && cluster.running.map(\.obstacles) == [noLeader, noLeader])
        try cluster.pass(.seconds(2))
        #expect(obstacles(in: cluster) == [noLeader, noLeader])
        cluster.loses = { _, _ in false }
        try cluster.pass(.seconds(2))
        #expect(obstacles(in: cluster) == [[], []])
    }

    @Test func `a new replica makes no node unready`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 8)
        try cluster.join()
        try cluster.pass(.seconds(1))
        // Its new replicas never hear of their leaders.
        cluster.loses = { _, message in
            if case .raft(let group, .append) = message { return group != .directory }
            if case .raft(let group, .heartbeat) = message { return group != .directory }
            return false
        }
        let newcomer = cluster.engines[3]
        for _ in 0..<100 where !newcomer.replicas.shards.contains(where: { $0.raft.leader == nil }) {
            try cluster.pass(.milliseconds(50))
        }
        #expect(newcomer.obstacles == noLeader && obstacles(in: cluster) == [[], [], [], []])
    }

    @Test func `a node that is cut off is unready at once`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 3)
        for node in [1, 2] as [UInt32] { cluster.kill(node) }
        #expect(obstacles(in: cluster) == [noLeader])
        #expect(cluster.running[0].obstacles(hasCaughtUp: true, scope: .any) == noLeader)
        try cluster.pass(.seconds(7))
        #expect(cluster.running[0].isCutOff(from: .any))
    }

    @Test func `nodes that serve some shards pass the probe for any shard while another has no majority`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 3)
        try cluster.order(.registerKind(name: "pairs", shards: 3, replication: 2))
        try cluster.pass(.seconds(3))
        cluster.kill(3)
        for _ in 0..<16 {
            try cluster.pass(.milliseconds(500))
            #expect(cluster.running.map { $0.obstacles(hasCaughtUp: true, scope: .any) } == [[], []])
        }
        let affected = cluster.running.filter { $0.isCutOff(from: .all) }
        #expect(!affected.isEmpty)
        for engine in affected {
            #expect(engine.obstacles(hasCaughtUp: true).first?.hasPrefix("no-majority") == true)
            #expect(!engine.isCutOff(from: .any) && engine.obstacles(hasCaughtUp: false, scope: .any) == [])
        }
    }
}
