import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// What was in flight when a process was lost must not crash the next one (hazard trapping-code), and nothing else may
/// cost a fork.
@Suite(.queued) struct SuspectTests {
    private func command(_ key: String?, _ attempt: Attempt = .first, by: Int = 1) -> Request {
        .command(
            EntityCommand(
                kind: Counter.kind, entity: Array("a".utf8), name: "increment", payload: Array(#"{"by":\#(by)}"#.utf8),
                request: key.map { .key(Array($0.utf8)) }, attempt: attempt))
    }

    /// The last command that was forwarded, as the peer receives it.
    private func passedOn(_ node: LoneNode) throws -> EntityCommand {
        var reader = ByteReader(node.engine.peers[NodeID(2)]!.main.bytes)
        var found: EntityCommand?
        while !reader.isAtEnd {
            if case .forward(_, _, .command(let command)) = try reader.readPeerMessage() { found = command }
        }
        return try #require(found)
    }

    private func passOn(_ request: Request, at node: LoneNode) -> OpenRequest {
        // As `admit` counts it.
        _ = node.engine.admission.enter(bytes: 0, countMax: .max, bytesMax: .max)
        return OpenRequest(request: request, origin: .local(99), hops: 0, arrived: node.engine.now)
    }

    @Test func `a keyed command that was forwarded to a lost process gets a trial, here or at the next owner`()
        throws
    {
        let node = try LoneNode()
        node.trialsTakeTime = true
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 10) }
        let engine = node.engine
        engine.forward(passOn(command("k"), at: node), to: NodeID(2), of: GroupID(1))
        #expect(try passedOn(node).attempt == .first)
        node.turn { $0.peerDisconnected(NodeID(2)) }
        guard case .failed(.lostForwarded)? = node.responses[99] else {
            Issue.record("\(String(describing: node.responses[99]))")
            return
        }
        node.turn { $0.peerConnected(NodeID(2), startCounter: 2, version: 10) }
        engine.forward(passOn(command("k"), at: node), to: NodeID(2), of: GroupID(1))
        #expect(try passedOn(node).attempt == .afterLoss)
        engine.forward(passOn(command("other", by: 2), at: node), to: NodeID(2), of: GroupID(1))
        #expect(try passedOn(node).attempt == .first)

        let other = node.ask(command("other", by: 2))
        #expect(node.onTrial == nil && node.responses[other] != nil)
        _ = node.ask(command("k"))
        #expect(node.onTrial != nil)
    }

    @Test func `an entity's requests keep their order behind one that is tried, without a trial of their own`() throws {
        let node = try LoneNode()
        node.trialsTakeTime = true
        let tokens = [command("first", .afterLoss), command("second", by: 2), command(nil, by: 3)].map(node.ask)
        #expect(tokens.allSatisfy { node.responses[$0] == nil })
        node.endTrial()
        let revisions = tokens.map { token -> UInt64 in
            if case .committed(let done)? = node.responses[token] { done.revision } else { 0 }
        }
        #expect(revisions == [1, 2, 3] && node.onTrial == nil)
        let later = node.ask(command("later", by: 4))
        #expect(node.responses[later] != nil)
    }

    private func leader(of cluster: ThreeEngines) throws -> Engine {
        try #require(cluster.running.first { $0.replica(GroupID(1))?.servingTerm != nil })
    }

    /// A cluster in which all trials are survived, and whose processes are no longer new.
    private func settledCluster(_ runtime: KindRuntime = KindRuntime(Counter.self)) throws -> ThreeEngines {
        let cluster = try ThreeEngines(runtime, shards: 1)
        cluster.performs = { engine, outputs in
            for run in outputs.trials { engine.tried(run, .survived) }
            return !outputs.trials.isEmpty
        }
        try cluster.pass(.seconds(31))
        return cluster
    }

    /// Sends the request to the leader, and returns the number of forks that it causes.
    private func trials(for request: Request, in cluster: ThreeEngines) throws -> UInt64 {
        let leader = try leader(of: cluster)
        let before = leader.tally.trials
        let token = cluster.ask(request, at: leader.node)
        try cluster.deliver()
        if case .failed(let failure) = try #require(cluster.responses[token]) { Issue.record("\(failure)") }
        return leader.tally.trials - before
    }

    @Test func `a leader that was paused or slow does not fork, even for a flagged retry`() throws {
        let cluster = try settledCluster()
        let leader = try leader(of: cluster)
        leader.beginTurn(now: cluster.now + .seconds(2), wall: leader.wall)
        leader.tick()
        #expect(try trials(for: command("new"), in: cluster) == 0)
        #expect(try trials(for: command("retry", .afterLoss), in: cluster) == 0)
        #expect(try trials(for: query("balance", .afterLoss), in: cluster) == 0)
    }

    @Test func `after a leader is killed, only flagged retries are tried, and only for a while`() throws {
        let cluster = try settledCluster()
        cluster.kill(try leader(of: cluster).node.rawValue)
        try cluster.pass(.seconds(2))
        #expect(try trials(for: command("new"), in: cluster) == 0)
        #expect(try trials(for: query("balance", .first, .local), in: cluster) == 0)
        #expect(try trials(for: command("retry", .afterLoss, by: 2), in: cluster) == 1)
        #expect(try trials(for: query("balance", .afterLoss), in: cluster) == 1)
        try cluster.pass(.seconds(30))
        #expect(try trials(for: command("late", .afterLoss, by: 3), in: cluster) == 0)
    }

    @Test(arguments: [false, true], [0, 1])
    func `a request that was forwarded to a lost process is tried, although its retry goes through another node`(
        isCommand: Bool, forwarder: Int
    ) throws {
        let cluster = try settledCluster()
        let lost = try leader(of: cluster).node
        let request = isCommand ? command("k") : query()
        cluster.ask(request, at: cluster.engines.filter { $0.node != lost }[forwarder].node)
        cluster.kill(lost.rawValue)
        try cluster.pass(.seconds(2))
        #expect(try trials(for: request, in: cluster) == 1)
    }

    @Test func `the loss of a node causes no trial of a built-in kind`() throws {
        var runtime = KindRuntime(Counter.self)
        runtime.isBuiltIn = true
        let cluster = try settledCluster(runtime)
        let lost = try leader(of: cluster).node
        for engine in cluster.engines where engine.node != lost { cluster.ask(command("forwarded"), at: engine.node) }
        cluster.kill(lost.rawValue)
        try cluster.pass(.seconds(2))
        var frame = ByteWriter(reserving: 64)
        frame.write(PeerMessage.crashNotice(.started(last: try execution(query()))))
        try leader(of: cluster).received(frame.bytes, from: lost)
        for request in [command("forwarded"), command("retry", .afterLoss), query(), query("balance", .afterLoss)] {
            #expect(try trials(for: request, in: cluster) == 0)
        }
    }

    @Test(arguments: [(Int64(1), UInt64(1)), (5, 0)])
    func `a timer is tried if it was due before the failover`(expiresIn: Int64, trials: UInt64) throws {
        let cluster = try settledCluster()
        let add = EntityCommand(
            kind: Counter.kind, entity: Array("a".utf8), name: "add",
            payload: Array(#"{"by":1,"expiresIn":\#(expiresIn)}"#.utf8), request: nil)
        #expect(try self.trials(for: .command(add), in: cluster) == 0)
        try cluster.pass(.milliseconds(950))
        cluster.kill(try leader(of: cluster).node.rawValue)
        // The survivors cannot elect a leader before the earlier timer is due.
        cluster.loses = { _, _ in true }
        try cluster.pass(.milliseconds(200))
        cluster.loses = { _, _ in false }
        try cluster.pass(.seconds(6))
        #expect(try leader(of: cluster).openWork.isEmpty)
        #expect(try leader(of: cluster).tally.trials == trials)
    }

    @Test func `a forwarded request is no longer flagged once another leader has responded to it`() throws {
        let cluster = try settledCluster()
        let lost = try leader(of: cluster).node
        for engine in cluster.engines where engine.node != lost { cluster.ask(command(nil), at: engine.node) }
        cluster.kill(lost.rawValue)
        try cluster.pass(.seconds(2))
        let leader = try leader(of: cluster)
        let follower = try #require(cluster.running.first { $0 !== leader })
        for _ in 0..<5 {
            cluster.ask(command(nil), at: follower.node)
            try cluster.deliver()
        }
        #expect(leader.tally.trials == 1)
    }

    @Test(arguments: [Attempt.first, .afterLoss])
    func `the load of a state is tried if a flagged retry needs it`(attempt: Attempt) throws {
        var settings = EngineSettings()
        settings.shard.cleanEntitiesMax = 1
        settings.checkpointInterval = .milliseconds(100)
        let node = try LoneNode(settings: settings)
        let replica = try #require(node.engine.replica(GroupID(1)))
        for entity in ["a", "b", "c"] {
            _ = node.ask(
                .command(
                    EntityCommand(
                        kind: Counter.kind, entity: Array(entity.utf8), name: "increment",
                        payload: Array(#"{"by":1}"#.utf8), request: nil)))
            try node.pass(.seconds(1)) { replica.checkpoints.written == replica.applied }
        }
        node.trialsTakeTime = true
        _ = node.ask(query("balance", attempt))
        let tried = node.engine.execution(0, of: TrialRun(count: 1, isAlone: false))
        #expect(tried?.step == (attempt == .afterLoss ? .load : nil))
    }

    @Test func `a request without a flag is tried if a copy has just crashed in an equal one`() throws {
        let node = try LoneNode()
        node.trialsTakeTime = true
        _ = node.ask(command("first", .afterLoss))
        let equal = node.ask(command("second"))
        node.endTrial(.ended(after: 0, isProof: true))
        #expect(node.responses[equal] == nil)
        for _ in 0..<10 where node.onTrial != nil { node.endTrial(.ended(after: 0, isProof: true)) }
        #expect(isFatal(node.responses[equal]))
    }

    private func query(
        _ name: String = "balance", _ attempt: Attempt = .first, _ consistency: ReadConsistency = .linearizable
    ) -> Request {
        .query(
            EntityQuery(
                kind: Counter.kind, entity: Array("a".utf8), name: name, payload: Array("{}".utf8),
                consistency: consistency,
                attempt: attempt))
    }

    private func execution(_ request: Request) throws -> Execution {
        guard case .query(let query) = request else { throw LoneNode.Unanswered() }
        return Execution(query)
    }

    private func isFatal(_ response: Response?) -> Bool {
        if case .failed(let failure)? = response { failure.failure.code == .fatal } else { false }
    }

    private func isUntried(_ response: Response?) -> Bool {
        if case .failed(.untried)? = response { true } else { false }
    }

    @Test
    func
        `a query that was forwarded to a lost process gets a trial here, and is marked for the next owner`()
        throws
    {
        let node = try LoneNode()
        node.trialsTakeTime = true
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 10) }
        node.engine.forward(passOn(query(), at: node), to: NodeID(2), of: GroupID(1))
        node.turn { $0.peerDisconnected(NodeID(2)) }
        let token = node.ask(query())
        #expect(node.onTrial == 1 && node.responses[token] == nil)
        node.endTrial()
        guard case .answered? = node.responses[token] else {
            Issue.record("\(String(describing: node.responses[token]))")
            return
        }
        // A command that did not crash is no longer suspect.
        _ = node.ask(query())
        #expect(node.onTrial == nil)
    }

    @Test func `a query that is forwarded after a loss is marked as a retry`() throws {
        let node = try LoneNode()
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 10) }
        node.engine.crashGuard.heard(.suspect(try execution(query())), from: NodeID(2), now: node.engine.now)
        node.engine.forward(passOn(query(), at: node), to: NodeID(2), of: GroupID(1))
        var reader = ByteReader(node.engine.peers[NodeID(2)]!.main.bytes)
        var attempts: [Attempt] = []
        while !reader.isAtEnd {
            if case .forward(_, _, .query(let query)) = try reader.readPeerMessage() { attempts.append(query.attempt) }
        }
        #expect(attempts == [.afterLoss])
    }

    @Test(arguments: [ReadConsistency.linearizable, .local])
    func `a query that crashed two trials is refused for ten minutes without another trial`(
        consistency: ReadConsistency
    ) throws {
        let node = try LoneNode()
        node.trialsTakeTime = true
        let first = node.ask(query("balance", .afterLoss, consistency))
        let other = node.ask(query("balance", .afterLoss, consistency))
        node.endTrial(.ended(after: 0, isProof: true))
        #expect(node.responses[first] == nil && node.onTrial == 1, "one crash among others is no verdict yet")
        node.endTrial(.ended(after: 0, isProof: true))
        if node.onTrial != nil { node.endTrial(.ended(after: 0, isProof: true)) }
        #expect(isFatal(node.responses[first]) && isFatal(node.responses[other]))
        let again = node.ask(query("balance", .first, consistency))
        #expect(isFatal(node.responses[again]) && node.onTrial == nil)
        node.turn(after: .seconds(601)) { $0.tick() }
        try node.pass(.seconds(5)) { node.engine.replica(GroupID(1))?.servingTerm != nil }
        let later = node.ask(query("balance", .first, consistency))
        #expect(!isFatal(node.responses[later]))
    }

    @Test func `an inconclusive trial neither blames nor executes a request`() throws {
        let node = try LoneNode()
        node.trialsTakeTime = true
        let token = node.ask(query("balance", .afterLoss))
        for _ in 0..<10 where node.onTrial != nil { node.endTrial(.ended(after: 0, isProof: false)) }
        #expect(isUntried(node.responses[token]))
        // A repeated request is tried again, and may pass then.
        let again = node.ask(query("balance", .afterLoss))
        #expect(node.onTrial == 1)
        node.endTrial()
        guard case .answered? = node.responses[again] else {
            Issue.record("\(String(describing: node.responses[again]))")
            return
        }
    }

    @Test func `a harmless request does not wait for the trial of one that never returns`() throws {
        let node = try LoneNode()
        node.trialsTakeTime = true
        let loop = node.ask(query("loop", .afterLoss))
        node.endTrial(.ended(after: 0, isProof: false))
        #expect(node.onTrial == 1, "it is tried alone")
        for number in 0..<20 {
            let token = node.ask(query("balance \(number)", .afterLoss))
            node.endTrial(at: 1, .survived)
            #expect(node.responses[token] != nil)
        }
        #expect(node.responses[loop] == nil)
        node.endTrial(.ended(after: 0, isProof: true))
        #expect(isFatal(node.responses[loop]))
    }

    @Test func `a crash in a batch of trials affects only its own request, and the others are executed`() throws {
        let node = try LoneNode()
        node.trialsTakeTime = true
        // Only the keys become suspect, as the lost commands had another payload.
        func lose(_ key: String) throws {
            try #require(node.engine.crashGuard.lost(command(key, by: 2), now: node.engine.now) != nil)
        }
        try lose("first")
        _ = node.ask(command("first"))
        // More requests arrive during the first trial.
        var tokens: [UInt64] = []
        for number in 0..<5 {
            try lose("k\(number)")
            tokens.append(node.ask(command("k\(number)")))
        }
        node.endTrial()
        // All have the same payload. So the first one's success says nothing about the others' keys, and the third one
        // crashes its process.
        while node.onTrial != nil { node.endTrial(node.onTrial! >= 3 ? .ended(after: 2, isProof: true) : .survived) }
        #expect(tokens.allSatisfy { node.responses[$0] != nil && !isFatal(node.responses[$0]) })
    }

    @Test func `the request that a peer's last process was executing gets a trial, from any caller`() throws {
        let node = try LoneNode()
        node.trialsTakeTime = true
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 10) }
        var frame = ByteWriter(reserving: 64)
        frame.write(PeerMessage.crashNotice(.started(last: try execution(query()))))
        try node.engine.received(frame.bytes, from: NodeID(2))
        _ = node.ask(query())
        #expect(node.onTrial == 1)
    }

    @Test func `a process that stopped cleanly causes no trials`() throws {
        let node = try LoneNode()
        node.turn(after: .seconds(31)) { $0.tick() }
        node.trialsTakeTime = true
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 10) }
        var frame = ByteWriter(reserving: 64)
        frame.write(PeerMessage.crashNotice(.leaving))
        try node.engine.received(frame.bytes, from: NodeID(2))
        node.turn { $0.peerDisconnected(NodeID(2)) }
        _ = node.ask(query("balance", .afterLoss, .local))
        #expect(node.onTrial == nil)
    }

    @Test func `without forking, a request that is known to have crashed a process is not executed`() throws {
        let node = try LoneNode()
        node.trialsTakeTime = true
        node.engine.crashGuard.heard(.suspect(try execution(query())), from: NodeID(2), now: node.engine.now)
        let named = node.ask(query())
        node.endTrial(.impossible)
        #expect(isUntried(node.responses[named]))
        let marked = node.ask(command("k", .afterLoss))
        node.endTrial(.impossible)
        guard case .committed? = node.responses[marked] else {
            Issue.record("\(String(describing: node.responses[marked]))")
            return
        }
    }

    @Test func `the newest suspects are remembered, for ten minutes`() {
        var suspects = Suspects()
        let requests = (0..<5_000).map { Suspects.Key.request(.key(Array("\($0)".utf8))) }
        let begin = Instant(nanoseconds: 0)
        for request in requests + requests.suffix(2_000) { suspects.insert(request, now: begin) }
        #expect(!suspects.contains(requests[0], now: begin))
        #expect(requests.suffix(4_096).allSatisfy { suspects.contains($0, now: begin) })
        #expect(!suspects.contains(requests[4_999], now: begin + .seconds(601)))
        suspects.forget(now: begin + .seconds(601))
        #expect(suspects.isEmpty)
    }
}
