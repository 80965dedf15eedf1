import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Groups at rest cost nothing, and wake without the sweep, which takes half a second for 150 shards.
@Suite(.queued) struct RestTests {
    struct Alarm: Entity {
        static let kind = "alarm"
        static let commands: Commands<Self> = ["wind": Wind.self, "ring": Ring.self]
        var rings = 0
        enum Event: Codable, Sendable { case rang }
        mutating func apply(_: Event) { rings += 1 }

        struct Wind: Command {
            func decide(_: Alarm) -> Decision<Event, Done> {
                Decision.reply(Done()).after(.seconds(2), as: "bell", send: Ring())
            }
        }
        struct Ring: Command { func decide(_: Alarm) -> Decision<Event, Done> { Decision(.rang) } }
    }

    private func cluster(shards: Int = 150) throws -> ThreeEngines {
        try ThreeEngines(KindRuntime(Alarm.self), shards: shards)
    }

    /// Sends the command to 100 entities in one turn.
    private func send(_ name: String, to cluster: ThreeEngines) throws {
        for number in 0..<100 {
            let command = EntityCommand(
                kind: Alarm.kind, entity: Array("\(number)".utf8), name: name, payload: Array("{}".utf8), request: nil)
            cluster.ask(.command(command))
        }
        try cluster.deliver()
    }

    private func committed(_ cluster: ThreeEngines) -> UInt64 {
        cluster.engines.reduce(0) { $0 + $1.tally(of: Alarm.kind).counts.committed }
    }

    private func isStatusCurrent(_ cluster: ThreeEngines) throws -> Bool {
        try #require(cluster.engines[0].clusterStatus()).shards.allSatisfy {
            $0.owner != nil && $0.commit == cluster.engines[0].raft(of: $0.group)?.commit
        }
    }

    @Test func `commit indexes reach all journals when the disks are quiet, ahead of the heartbeat`() throws {
        let cluster = try cluster(shards: 3)
        func lagging(in role: Role) -> Int {
            cluster.engines.flatMap(\.replicas).count {
                $0.isShard && $0.raft.role == role && $0.journaledCommit != $0.raft.lastIndex
            }
        }
        // At each phase of the interval in which a busy node writes them.
        for _ in 0..<5 {
            try send("ring", to: cluster)
            try send("ring", to: cluster)
            #expect(lagging(in: .leader) == 3)
            try cluster.pass(.milliseconds(50))
            #expect(lagging(in: .leader) == 0 && lagging(in: .follower) == 0)
        }
    }

    @Test func `a busy node stores what it knows with its next batch, and never a batch for that alone`() throws {
        let cluster = try cluster(shards: 3)
        cluster.performs = { _, outputs in
            #expect(outputs.batch?.needsFlush != false)
            return false
        }
        let replicas = cluster.engines.flatMap(\.replicas)
        for round: Int64 in 1...3 {
            let known = replicas.map(\.raft.commit)
            for engine in cluster.engines {
                engine.beginTurn(now: cluster.now + .milliseconds(round), wall: engine.wall)
            }
            try send("ring", to: cluster)
            #expect(zip(replicas, known).allSatisfy { ($1...$0.raft.commit).contains($0.journaledCommit) })
        }
    }

    @Test func `a node that was cut off tells its journal which shards are behind, until they have caught up`() throws {
        let cluster = try cluster(shards: 3)
        let (late, slow) = (cluster.engines[2], GroupID(1))
        var behind: Set<GroupID> = []
        cluster.performs = { engine, outputs in
            for (group, isBehind) in outputs.batch?.isBehind ?? [:] where engine === late {
                if isBehind { behind.insert(group) } else { behind.remove(group) }
            }
            return false
        }
        try #require(late.raft(of: slow)?.role == .follower)
        cluster.deaf = [late.node]
        cluster.loses = { sender, _ in sender == late.node }
        try cluster.pass(.seconds(2))
        try send("ring", to: cluster)
        cluster.deaf = []
        cluster.loses = { _, message in if case .raft(slow, .append) = message { true } else { false } }
        try cluster.pass(.milliseconds(500))
        #expect(behind == [slow])
        cluster.loses = { _, _ in false }
        try cluster.pass(.seconds(1))
        #expect(behind == [])

        // One broken link hides one owner's shards. That counts as soon as the others write.
        let owner = try #require(late.raft(of: slow)?.leader)
        cluster.loses = { _, message in if case .raft(slow, _) = message { true } else { false } }
        late.step(try #require(late.replica(slow))) { $0.peerLost(owner, now: cluster.now, into: &$1) }
        try cluster.deliver()
        #expect(behind == [])
        try send("ring", to: cluster)
        #expect(behind == [slow])
    }

    @Test func `a shard is behind if others wrote before the silence of its owner was noticed`() throws {
        let cluster = try cluster(shards: 3)
        let (late, slow) = (cluster.engines[2], GroupID(1))
        let owner = try #require(late.raft(of: slow)?.leader)
        var behind: [GroupID: Bool] = [:]
        cluster.performs = { engine, outputs in
            if engine === late { behind.merge(outputs.batch?.isBehind ?? [:]) { $1 } }
            return false
        }
        cluster.brokenLinks = [[late.node, owner]]
        try cluster.pass(.milliseconds(100))
        try send("ring", to: cluster)
        try cluster.pass(.milliseconds(100))
        cluster.deaf = [late.node]
        try cluster.pass(.seconds(3))
        #expect(behind[slow] == true)
    }

    @Test func `groups at rest send nothing, write nothing and are not visited`() throws {
        let cluster = try cluster()
        try send("ring", to: cluster)
        try cluster.pass(.seconds(1))
        (cluster.frames, cluster.batches) = ([], 0)
        try cluster.pass(.seconds(10))
        let aboutGroups = cluster.frames.joined().count {
            switch ($0, $0.controlMessage) {
            case (.pulse, _), (.clock, _), (.kinds, _), (_, .zone), (_, .reportDigest): false
            default: true
            }
        }
        #expect(aboutGroups == 0 && cluster.batches == 0)
        // One frame every 100 ms in each of six directions, and a few with digests.
        #expect(cluster.frames.count <= 630)
        #expect(cluster.engines.allSatisfy { $0.activeReplicas.isEmpty } && cluster.engines[0].coordinator.isAtRest)
        #expect(cluster.engines.flatMap(\.replicas).allSatisfy { $0.journaledCommit == $0.raft.lastIndex })
        #expect(try isStatusCurrent(cluster))
    }

    @Test func `one frame acknowledges all groups of a leader`() throws {
        let cluster = try cluster(shards: 30)
        cluster.frames = []
        try send("ring", to: cluster)
        let counts = cluster.frames.map { $0.count { if case .raft(_, .appendResponse) = $0 { true } else { false } } }
        #expect(committed(cluster) == 100)
        #expect(counts.count { $0 > 0 } == 6 && counts.reduce(0, +) > 50)
    }

    @Test func `timers of groups at rest fire on time`() throws {
        let cluster = try cluster()
        try send("wind", to: cluster)
        try cluster.pass(.milliseconds(1_900))
        #expect(committed(cluster) == 100)
        try cluster.pass(.milliseconds(150))
        #expect(committed(cluster) == 200)
    }

    @Test func `groups at rest replace a silent leader at once, and the coordinator plans again`() throws {
        let cluster = try cluster()
        let silent = NodeID(3)
        #expect(cluster.engines[0].replicas.count { $0.raft.leader == silent } == 50)
        cluster.loses = { sender, _ in sender == silent }
        try cluster.pass(.milliseconds(800))
        #expect(cluster.engines[0].replicas.allSatisfy { $0.raft.leader != nil && $0.raft.leader != silent })
        #expect(!cluster.engines[0].coordinator.isAtRest)
    }

    @Test func `lost reports are repeated`() throws {
        let cluster = try cluster(shards: 30)
        cluster.loses = { _, message in if case .report = message { true } else { false } }
        try send("ring", to: cluster)
        try cluster.pass(.seconds(1))
        #expect(try !isStatusCurrent(cluster))
        cluster.loses = { _, _ in false }
        try cluster.pass(.milliseconds(2_200))
        #expect(try isStatusCurrent(cluster))
        let hasDigests = cluster.frames.joined().contains {
            if case .reportDigest = $0.controlMessage { true } else { false }
        }
        #expect(hasDigests)
    }

    @Test func `a control message that only a newer program knows is ignored, and the frame is read on`() throws {
        let engine = try cluster(shards: 1).engines[0]
        let peer = engine.peers.order[0]
        var writer = ByteWriter()
        writer.write(PeerMessage.control(Array(#"{"later":{"count":1}}"#.utf8)))
        writer.write(PeerMessage.pulse(isImpaired: true))
        #expect(engine.isFit(peer))
        try engine.received(writer.bytes, from: peer)
        #expect(!engine.isFit(peer))
    }

    @Test func `owners at rest hand over as soon as a node with newer code is ready`() throws {
        let cluster = try cluster()
        let engine = cluster.engines[0]
        func hear(_ message: PeerMessage) throws {
            var writer = ByteWriter()
            writer.write(message)
            for peer in engine.peers.order { try engine.received(writer.bytes, from: peer) }
        }
        func owned() -> Int { engine.replicas.count { $0.isShard && $0.servingTerm != nil } }
        cluster.loses = { _, message in
            switch message {
            case .pulse, .kinds: true
            default: false
            }
        }
        try hear(.pulse(isImpaired: true))
        try hear(.kinds(ProgramReport(kinds: [ProgramReport.Kind(name: Alarm.kind, version: 2)])))
        try cluster.pass(.milliseconds(300))
        #expect(owned() == 50)
        try hear(.pulse(isImpaired: false))
        try cluster.pass(.milliseconds(50))
        #expect(owned() == 0)
    }

    @Test func `the periodic sweep finds a replica that missed its wake-up`() throws {
        let cluster = try cluster()
        for replica in cluster.engines[1].replicas { replica.journaledCommit = .zero }
        try cluster.pass(.seconds(1))
        #expect(cluster.engines[1].replicas.allSatisfy { $0.journaledCommit == $0.raft.commit })
    }
}
