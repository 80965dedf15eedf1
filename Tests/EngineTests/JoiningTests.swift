import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct JoiningTests {
    private let founder = NodeID(1)
    private let leader = NodeID(5)

    /// A blank node that the cluster has accepted as node 6.
    private func joiner() throws -> Engine {
        let engine = Engine(
            recovery: Recovery(
                identity: FileIdentity(
                    file: .random(), cluster: nil, node: nil, name: nil,
                    starts: StartHistory(count: 1, process: .random()))),
            cluster: .random(), node: NodeID(6), runtimes: [], settings: EngineSettings(), seed: 1,
            now: Instant(nanoseconds: 1), wall: .zero)
        engine.beginTurn(now: Instant(nanoseconds: 2), wall: .zero)
        engine.adopt(name: "")
        engine.learnPeers([
            EngineOutputs.PeerAddress(node: founder, address: "a:1"),
            EngineOutputs.PeerAddress(node: leader, address: "e:5"),
        ])
        return engine
    }

    @Test func `a joining node keeps connections to members that its early directory entries lack`() throws {
        let engine = try joiner()
        var directory = DirectoryState()
        let found = DirectoryCommand.found(
            cluster: .random(), file: .random(), name: "a", address: try NodeAddress("a:1"), startCounter: 1,
            process: .random())
        for event in try directory.decide(found) { directory.apply(event) }
        engine.followMembers(directory)
        #expect(engine.addressBook.addresses.map(\.node) == [founder, leader])
        // A repetition changes nothing.
        engine.followMembers(directory)
        #expect(engine.addressBook.addresses.map(\.node) == [founder, leader])
    }

    @Test func `a first voter that learns late of its shard takes part until the shard has replaced it`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: nil)
        let (late, group) = (NodeID(3), GroupID(1))
        cluster.deaf = [late]
        // It will get the first entry that it lacks alone, and the others at once.
        try cluster.order(.pauseEffects(handler: "mail"))
        try cluster.order(.registerKind(name: Counter.kind, shards: 1, replication: nil))
        try cluster.join()
        // Its successor never catches up with the shard.
        cluster.loses = { sender, message in
            if case .raft(group, _) = message { sender == NodeID(4) } else { false }
        }
        try cluster.pass(.seconds(3))
        try cluster.order(.remove(node: late))
        try cluster.pass(.seconds(3))
        let shard = try #require(cluster.engines[0].directory?.shard(group))
        try #require(shard.reported.index > .zero && shard.reported.voters.contains(late))
        try #require(!shard.replicas.contains(late))
        cluster.deaf = []
        try cluster.pass(.seconds(1))
        #expect(cluster.engines[2].replica(group)?.raft.leader != nil)
    }

    /// The node was killed before a commit index for the directory's first entries was on its disk, so it knows no
    /// members.
    @Test func `a node whose directory is empty answers the members that dial it`() throws {
        let engine = Engine(
            recovery: Recovery(
                identity: FileIdentity(
                    file: .random(), cluster: nil, node: nil, name: nil,
                    starts: StartHistory(count: 1, process: .random()))),
            cluster: .random(), node: NodeID(6), runtimes: [], settings: EngineSettings(), seed: 1,
            now: Instant(nanoseconds: 1), wall: .zero)
        engine.beginTurn(now: Instant(nanoseconds: 2), wall: .zero)
        engine.adopt(name: "")
        var outputs = EngineOutputs()
        engine.flush(into: &outputs)
        outputs = EngineOutputs()
        engine.meet(leader, at: "e:5", starts: StartHistory(count: 1, process: .random()))
        engine.flush(into: &outputs)
        #expect(outputs.peers == [EngineOutputs.PeerAddress(node: leader, address: "e:5")])

        // The directory's first entry does not list the leader. The node must answer it all the same, to receive the
        // rest.
        var directory = DirectoryState()
        let found = DirectoryCommand.found(
            cluster: .random(), file: .random(), name: "a", address: try NodeAddress("a:1"), startCounter: 1,
            process: .random())
        for event in try directory.decide(found) { directory.apply(event) }
        engine.followMembers(directory)
        #expect(engine.addressBook.addresses.map(\.address) == ["a:1", "e:5"])
        // The leader's next process has another address.
        engine.meet(leader, at: "f:5", starts: StartHistory(count: 2, process: .random()))
        engine.followMembers(directory)
        #expect(engine.addressBook.addresses.map(\.address) == ["a:1", "f:5"])
    }

    @Test func `a removed member is disconnected`() throws {
        let engine = try joiner()
        var directory = DirectoryState()
        let found = DirectoryCommand.found(
            cluster: .random(), file: .random(), name: "a", address: try NodeAddress("a:1"), startCounter: 1,
            process: .random())
        for event in try directory.decide(found) { directory.apply(event) }
        for number in 2...5 {
            let join = DirectoryCommand.join(
                file: .random(), name: "n\(number)", address: try NodeAddress("n:\(number)"), startCounter: 1,
                process: .random())
            for event in try directory.decide(join) { directory.apply(event) }
        }
        directory.apply(.statusChanged(node: leader, status: .removed))
        engine.followMembers(directory)
        #expect(engine.addressBook.addresses.map(\.node) == (1...4).map { NodeID($0) })
    }
}

extension JoiningTests {
    @Test(arguments: [1, 2, 3, 4, 7, 8] as [UInt32])
    func `a cluster of an older format serves no shard before its migration is committed`(floor: UInt32) throws {
        var settings = EngineSettings()
        settings.formats = floor...floor
        // Returns as soon as the shard is served.
        let node = try LoneNode(settings: settings)
        #expect(node.engine.directory?.formatFloor == FormatVersion.oldest && node.engine.migrationProblem == nil)
    }
}
