import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// A node that has a command in its log never reports a retry of it as not committed, but still does so for a new one.
@Suite(.queued) struct LoggedRetryTests {
    private struct Stage {
        let cluster: ThreeEngines
        let isAtomic: Bool
        let leader: Engine
        let followers: [Engine]

        init(isAtomic: Bool, settings: EngineSettings = EngineSettings()) throws {
            var settings = settings
            settings.taggedKinds = ["counter"]
            let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1, settings: settings)
            cluster.loadsNewEntities()
            let leader = try #require(cluster.engines.first { $0.replicas.shards.contains { $0.servingTerm != nil } })
            self.cluster = cluster
            self.isAtomic = isAtomic
            self.leader = leader
            followers = cluster.engines.filter { $0 !== leader }
        }

        func ask(_ key: String, at engine: Engine) throws -> UInt64 {
            let message = EncodedMessage(name: "increment", payload: Array(#"{"by":1}"#.utf8))
            let parts = ["a:@t", "b:@t"].map { AtomicRequest.Part(entity: Array($0.utf8), message) }
            let id = RequestID.key(Array(key.utf8))
            let single = EntityCommand(
                kind: "counter", entity: parts[0].entity, name: message.name, payload: message.payload, request: id)
            let command = isAtomic ? try AtomicRequest(kind: "counter", parts).command(key: id) : single
            return cluster.ask(.command(command), at: engine.node)
        }

        func outcome(_ token: UInt64) throws -> String {
            try cluster.deliver()
            return switch cluster.responses[token] {
            case nil: "waits"
            case .failed(let failed)?: "\(failed.outcome) \(failed.failure.code.rawValue)"
            case let response?: response.isReplayed ? "replayed" : "served"
            }
        }

        func send(_ key: String, to engine: Engine) throws -> String { try outcome(ask(key, at: engine)) }

        /// Puts the command with the key "first" into every log, where it stays uncommitted.
        func logWithoutCommit() throws {
            cluster.stalled = Set(followers.map(\.node))
            #expect(try send("first", to: leader) == "waits")
        }
    }

    @Test(arguments: [false, true], [false, true])
    func `a retry waits for its entry on a leader that cannot commit`(isAtomic: Bool, isDiskFull: Bool) throws {
        let stage = try Stage(isAtomic: isAtomic)
        try stage.logWithoutCommit()
        for engine in stage.cluster.engines { engine.diskReported(isFull: isDiskFull) }
        try stage.cluster.pass(.seconds(6))
        let retries = try stage.cluster.engines.map { try stage.ask("first", at: $0) }
        #expect(try retries.map(stage.outcome) == ["waits", "waits", "waits"])
        #expect(try stage.send("new", to: stage.leader) == "notCommitted \(isDiskFull ? "disk-full" : "unavailable")")
        stage.cluster.stalled = []
        #expect(try retries.map(stage.outcome) == ["replayed", "replayed", "replayed"])
    }

    @Test(arguments: [false, true], [false, true])
    func `a node without a majority leaves the outcome unknown`(isAtomic: Bool, wasLeader: Bool) throws {
        let stage = try Stage(isAtomic: isAtomic)
        #expect(try stage.send("committed", to: stage.leader) == "served")
        try stage.cluster.pass(.seconds(1))
        try stage.logWithoutCommit()
        let survivor = wasLeader ? stage.leader : stage.followers[0]
        for engine in stage.cluster.engines where engine !== survivor { stage.cluster.kill(engine.node.rawValue) }
        try stage.cluster.pass(.seconds(8))
        #expect(try stage.send("committed", to: survivor) == "unknown no-majority")
        #expect(try stage.send("first", to: survivor) == "unknown no-majority")
        #expect(try stage.send("new", to: survivor) == "notCommitted no-majority")
    }

    @Test(arguments: [false, true])
    func `a retry that waits in vain for a new leader ends as unknown`(isAtomic: Bool) throws {
        let stage = try Stage(isAtomic: isAtomic)
        try stage.logWithoutCommit()
        stage.cluster.loses = { _, message in if case .raft = message { true } else { false } }
        try stage.cluster.pass(.seconds(2))
        let tokens = try ["first", "new"].map { try stage.ask($0, at: stage.leader) }
        try stage.cluster.pass(.seconds(6))
        #expect(try tokens.map(stage.outcome) == ["unknown unavailable", "notCommitted unavailable"])
    }

    @Test(arguments: [false, true])
    func `an overloaded leader leaves the outcome unknown`(isAtomic: Bool) throws {
        var settings = EngineSettings()
        settings.pendingRequestsMax = 1
        let stage = try Stage(isAtomic: isAtomic, settings: settings)
        try stage.logWithoutCommit()
        for engine in stage.cluster.engines {
            #expect(try stage.send("first", to: engine) == "unknown overloaded")
            #expect(try stage.send("new", to: engine) == "notCommitted overloaded")
        }
    }

    @Test func `a node corrects the refusal of a peer that lacks the entry`() throws {
        let stage = try Stage(isAtomic: false)
        try stage.logWithoutCommit()
        stage.cluster.deaf = [stage.leader.node]
        let follower = stage.followers[0]
        let tokens = try ["first", "new"].map { try stage.ask($0, at: follower) }
        for id in follower.forwarded.ids(where: \.origin.isCounted) {
            follower.forwardedReply(id, .failed(.moving), from: stage.leader.node)
        }
        #expect(try tokens.map(stage.outcome) == ["unknown owner-changed", "notCommitted owner-changed"])
    }

    @Test func `a repeated change of the directory ends as unknown while its entry is uncommitted`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: nil)
        let coordinator = try #require(cluster.engines.first { $0.directoryReplica?.servingTerm != nil }).node
        cluster.stalled = Set(cluster.engines.map(\.node)).subtracting([coordinator])
        let change = DirectoryChange(.registerKind(name: "other", shards: 1, replication: nil), request: .zero)
        let tokens = (0..<2).map { _ in cluster.ask(DirectoryRequest.change(change).request, at: coordinator) }
        try cluster.pass(.seconds(6))
        let outcomes = tokens.map { token -> RequestFailure.Outcome? in
            if case .failed(let failed)? = cluster.responses[token] { failed.outcome } else { nil }
        }
        #expect(outcomes == [.unknown, .unknown])
    }
}
