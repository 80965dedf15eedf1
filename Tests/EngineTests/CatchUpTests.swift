import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Three nodes with one shard under steady load, whose journals take a while to read a checkpoint.
private final class LoadedCluster {
    let cluster: ThreeEngines
    let group = GroupID(1)
    var readTime = Span.seconds(1)
    var isReadable = true
    private(set) var installations = 0
    private var log: [LogIndex: Entry] = [:]
    private var checkpoints: [NodeID: (point: SnapshotPoint, bytes: [UInt8])] = [:]
    private var reads: [(end: Instant, complete: () -> Void)] = []
    private var commands = 0

    init(_ change: (inout EngineSettings) -> Void = { _ in }) throws {
        var settings = EngineSettings()
        (settings.retainedEntriesByKind, settings.unreadEntriesMax) = (["counter": 0], 0)
        (settings.checkpointEntries, settings.raft.windowBytesMax) = (5, 400)
        change(&settings)
        cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1, settings: settings)
        cluster.performs = { [unowned self] in perform($1, of: $0) }
    }

    var leader: Engine { cluster.running.first { $0.replica(group)?.servingTerm != nil } ?? cluster.engines[0] }
    /// How many entries the leader's journal has.
    var logLength: Int { leader.replica(group).map { $0.raft.lastIndex - $0.raft.firstAvailable } ?? .max }
    var messages: [String] { cluster.running[0].problems.filter { $0.type == .replicaBehind }.map(\.message) }

    func lag(of node: NodeID) -> Int {
        (leader.applied(of: group) ?? .zero) - (cluster.engines[Int(node.rawValue) - 1].applied(of: group) ?? .zero)
    }

    /// Sends a command with each tick, which makes 20 a second.
    func run(seconds: Double, isLoaded: Bool = true) throws {
        for _ in 0..<Int(seconds * 20) {
            commands += 1
            let command = EntityCommand(
                kind: "counter", entity: Array("c\(commands)".utf8), name: "increment",
                payload: Array(#"{"by":1}"#.utf8), request: nil)
            if isLoaded { cluster.ask(.command(command), at: leader.node) }
            while let read = reads.first, read.end <= cluster.now {
                reads.removeFirst()
                read.complete()
            }
            if commands.isMultiple(of: 20) { for engine in cluster.running { engine.findProblems(adding: []) } }
            try cluster.pass(.milliseconds(50))
        }
    }

    /// Cuts a follower off until it needs a checkpoint.
    func leaveFollowerBehind() throws -> NodeID {
        let follower = try #require(cluster.engines.last { $0 !== leader }).node
        cutOff(follower)
        try run(seconds: 1.5)
        cluster.brokenLinks = []
        return follower
    }

    func cutOff(_ node: NodeID) { cluster.brokenLinks = Set(cluster.engines.map { [$0.node, node] }) }

    private func perform(_ outputs: EngineOutputs, of engine: Engine) -> Bool {
        for operation in outputs.batch?.operations ?? [] {
            switch operation {
            case .append(group, let entries): for entry in entries { log[entry.index] = entry }
            // It has only the changed states, which is enough, as no counter is used twice.
            case .checkpoint(group, let point, let state): checkpoints[engine.node] = (point, state.encoded())
            case .installSnapshot: installations += 1
            default: break
            }
        }
        for load in outputs.checkpointLoads {
            let found = checkpoints[engine.node].flatMap { point, bytes in
                isReadable ? (point, BytesInMemory(bytes) as any CheckpointBytes, Checksum.xxh64(bytes, seed: 0)) : nil
            }
            reads.append((cluster.now + readTime, { engine.checkpointRead(load.group, for: load.peer, found) }))
        }
        for load in outputs.loads {
            engine.loaded(
                load.group, load.requests, load.requests.map { _ in LoadResult() }, isCheckpoint: load.isCheckpoint)
        }
        for (group, load) in outputs.pieceLoads { engine.piecesLoaded(group, load, load.read()) }
        for (group, arrival) in outputs.checkpointArrivals {
            engine.checkpointDecoded(group, arrival, arrival.decode())
        }
        for load in outputs.retainedLoads {
            let previous = log[load.from.previous]
            let entries = (load.from.rawValue...load.through.rawValue).compactMap { log[LogIndex($0)] }
            engine.retainedLoaded(
                load,
                RetainedEntries(
                    previousTerm: previous?.term ?? .zero, previousChecksum: previous?.checksum ?? 0, entries: entries))
        }
        for run in outputs.trials { engine.tried(run, .survived) }
        return outputs.loads.count + outputs.pieceLoads.count + outputs.checkpointArrivals.count
            + outputs.retainedLoads.count + outputs.trials.count > 0
    }
}

@Suite(.queued) struct CatchUpTests {
    @Test(arguments: [true, false])
    func `one copy is enough under load, but only if the leader keeps the log`(keepsLog: Bool) throws {
        let loaded = try LoadedCluster { if !keepsLog { $0.breakRules(.trimDuringCatchUp) } }
        let follower = try loaded.leaveFollowerBehind()
        try loaded.run(seconds: 5)
        if keepsLog {
            #expect(loaded.installations == 1 && loaded.lag(of: follower) < 3)
            #expect(loaded.logLength < 10 && loaded.leader.replica(loaded.group)?.copies.hasClaims == false)
        } else {
            #expect(loaded.installations >= 1 && loaded.lag(of: follower) > 50)
        }
    }

    @Test func `a new leader takes the copy over, and the old one trims again`() throws {
        let loaded = try LoadedCluster()
        loaded.readTime = .seconds(3)
        let follower = try loaded.leaveFollowerBehind()
        try loaded.run(seconds: 2)
        let old = loaded.leader
        let replica = try #require(old.replica(loaded.group))
        #expect(loaded.logLength > 30)
        let successor = try #require(loaded.cluster.engines.first { $0 !== old && $0.node != follower })
        try loaded.cluster.order(.move(group: loaded.group, node: successor.node))
        try loaded.run(seconds: 2)
        #expect(loaded.leader === successor && replica.raft.lastIndex - replica.raft.firstAvailable < 10)
        try loaded.run(seconds: 4)
        #expect(loaded.installations == 1 && loaded.lag(of: follower) < 3)
    }

    @Test func `the log is kept for a silent follower until it counts as down`() throws {
        let loaded = try LoadedCluster { $0.plan.downAfter = .seconds(3) }
        let follower = try loaded.leaveFollowerBehind()
        try loaded.run(seconds: 0.5)
        loaded.cutOff(follower)
        try loaded.run(seconds: 2)
        #expect(loaded.logLength > 40)
        try loaded.run(seconds: 2)
        #expect(loaded.logLength < 10)
    }

    @Test func `a full disk ends the keeping of the log`() throws {
        let loaded = try LoadedCluster()
        loaded.readTime = .seconds(10)
        _ = try loaded.leaveFollowerBehind()
        try loaded.run(seconds: 2)
        let leader = loaded.leader
        #expect(loaded.logLength > 30)
        for engine in loaded.cluster.engines { engine.diskReported(isFull: true) }
        try loaded.run(seconds: 0.05, isLoaded: false)
        #expect(leader.replica(loaded.group).map { $0.raft.lastIndex - $0.raft.firstAvailable < 10 } == true)
    }

    @Test func `the kept log has a limit, and the problem names it`() throws {
        let loaded = try LoadedCluster { $0.keptLogBytesMax = 500 }
        loaded.readTime = .seconds(2)
        // The copy then never ends.
        loaded.cluster.loses = { _, message in if case .checkpointProgress = message { true } else { false } }
        let follower = try loaded.leaveFollowerBehind()
        var longest = 0
        for _ in 1...15 {
            try loaded.run(seconds: 1)
            longest = max(longest, loaded.logLength)
        }
        #expect(longest < 60)
        let message = try #require(loaded.messages.first)
        #expect(message.hasPrefix("node \(follower) cannot catch up with counter/0: "))
        #expect(message.hasSuffix("kept for the replica reached its size limit"))
    }

    @Test func `a checkpoint that cannot be read is a problem until the follower has caught up`() throws {
        let loaded = try LoadedCluster()
        loaded.isReadable = false
        _ = try loaded.leaveFollowerBehind()
        try loaded.run(seconds: 10)
        #expect(loaded.messages.first?.hasSuffix("the checkpoint's temporary file") == true)
        loaded.isReadable = true
        try loaded.run(seconds: 10)
        #expect(loaded.messages == [] && loaded.installations == 1)
    }

    @Test(arguments: [(200, true), (3_000, false)])
    func `a new replica is a problem only if it comes no closer`(bytesPerSecond: Int, isProblem: Bool) throws {
        let loaded = try LoadedCluster {
            $0.retainedEntriesByKind = [:]
            ($0.copyBytesPerSecondMax, $0.raft.appendEntriesMax, $0.raft.promotionLagMax) = (bytesPerSecond, 4, 8)
        }
        try loaded.cluster.join()
        try loaded.run(seconds: isProblem ? 4 : 60)
        try loaded.cluster.order(.move(group: loaded.group, node: NodeID(4)))
        try loaded.run(seconds: 28)
        #expect(loaded.lag(of: NodeID(4)) > 8)
        #expect(loaded.messages.count == (isProblem ? 1 : 0))
        for message in loaded.messages {
            #expect(message.hasPrefix("node 4 cannot catch up with counter/0: the log grows by 20 entries per second"))
            #expect(message.hasSuffix("has reached its --copy-bytes-per-second of 200"))
        }
    }

    @Test func `a transfer is not stale while its leader's journal reads a page`() {
        let (follower, settings) = (NodeID(2), EngineSettings())
        let point = SnapshotPoint(index: LogIndex(6), term: Term(1), checksum: 0, configuration: .none)
        var sender = CheckpointSender()
        sender.begin(point, BytesInMemory([1]), digest: 9, first: LogIndex(2), to: follower, now: .zero)
        _ = sender.acknowledge(1, of: point.index, from: follower, now: .zero)
        _ = sender.nextLoad(for: follower, isThrottled: false, now: .zero)
        var verdicts = [sender.isStale(follower, now: .zero + .seconds(60), settings)]
        sender.pageRead(bytes: 1, for: follower, now: .zero + .seconds(60))
        verdicts += [65, 66].map { sender.isStale(follower, now: .zero + .seconds($0), settings) }
        #expect(verdicts == [false, false, true])
    }
}
