import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Some clients, as over HTTP, do not say that they retry after a crash. Their command must not crash the next owner as
/// well (hazard trapping-code).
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
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 2) }
        let engine = node.engine
        engine.forward(passOn(command("k"), at: node), to: NodeID(2), of: GroupID(1))
        #expect(try passedOn(node).attempt == .first)
        node.turn { $0.peerDisconnected(NodeID(2)) }
        guard case .failed(.lostForwarded)? = node.responses[99] else {
            Issue.record("\(String(describing: node.responses[99]))")
            return
        }
        node.turn { $0.peerConnected(NodeID(2), startCounter: 2, version: 2) }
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

    @Test(arguments: [(400, 0), (2_000, 1)])
    func `an owner that may have been replaced during a pause tries requests first`(pause: Int64, trials: Int) throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        let owner = try #require(cluster.engines.first { $0.replica(GroupID(1))?.servingTerm != nil })
        owner.beginTurn(now: cluster.now + .milliseconds(pause), wall: owner.wall)
        owner.tick()
        cluster.ask(command("k"), at: owner.node)
        var outputs = EngineOutputs()
        owner.flush(into: &outputs)
        #expect(outputs.trials.count == trials)
    }

    @Test func `an owner that is elected before its predecessor counts as lost tries requests first`() throws {
        var settings = EngineSettings()
        (settings.raft.heartbeatInterval, settings.raft.electionTimeout) = (.milliseconds(50), .milliseconds(200))
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1, settings: settings)
        let isOwner = { (engine: Engine) in engine.replica(GroupID(1))?.servingTerm != nil }
        let silent = try #require(cluster.engines.first(where: isOwner)).node
        // An idle shard would wait for the owner to count as lost.
        cluster.ask(command("wakes"), at: silent)
        try cluster.deliver()
        cluster.loses = { sender, _ in sender == silent }
        try cluster.pass(.milliseconds(550))
        let owner = try #require(cluster.engines.first { $0.node != silent && isOwner($0) })
        try #require(owner.peers.isInReach(silent))
        cluster.ask(command("k"), at: owner.node)
        var outputs = EngineOutputs()
        owner.flush(into: &outputs)
        #expect(outputs.trials.count == 1)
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
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 2) }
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

    @Test(arguments: [UInt16(2), 3])
    func `a query that is forwarded after a loss is marked as a retry`(version: UInt16) throws {
        let node = try LoneNode()
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: version) }
        node.engine.crashGuard.suspects.insert(.execution(try execution(query())), now: node.engine.now)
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
        node.engine.crashGuard.suspects.insert(.request(.key(Array("first".utf8))), now: node.engine.now)
        _ = node.ask(command("first"))
        // More requests arrive during the first trial.
        var tokens: [UInt64] = []
        for number in 0..<5 {
            node.engine.crashGuard.suspects.insert(.request(.key(Array("k\(number)".utf8))), now: node.engine.now)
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
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 2) }
        var frame = ByteWriter(reserving: 64)
        frame.write(PeerMessage.crashNotice(.started(last: try execution(query()))))
        try node.engine.received(frame.bytes, from: NodeID(2))
        _ = node.ask(query())
        #expect(node.onTrial == 1)
    }

    @Test func `a local read gets one trial while a lost peer has not reported its last execution`() throws {
        let node = try LoneNode()
        node.trialsTakeTime = true
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 2) }
        node.turn { $0.peerDisconnected(NodeID(2)) }
        _ = node.ask(query("balance", .first, .local))
        #expect(node.onTrial == 1)
        node.endTrial()
        _ = node.ask(query("balance", .first, .local))
        #expect(node.onTrial == nil, "what has survived is not tried again")
        _ = node.ask(query("", .first, .local))
        #expect(node.onTrial == 1)
        node.endTrial()
        node.turn { $0.peerConnected(NodeID(2), startCounter: 2, version: 2) }
        var frame = ByteWriter(reserving: 64)
        frame.write(PeerMessage.crashNotice(.started(last: nil)))
        try node.engine.received(frame.bytes, from: NodeID(2))
        _ = node.ask(query("other", .first, .local))
        #expect(node.onTrial == nil)
    }

    @Test(arguments: [UInt64(1), 2])
    func
        `trials continue until a restarted peer reports its last execution, however often it connects`(
            start: UInt64
        ) throws
    {
        let node = try LoneNode()
        node.trialsTakeTime = true
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 2) }
        node.turn { $0.peerDisconnected(NodeID(2)) }
        for _ in 0..<2 { node.turn { $0.peerConnected(NodeID(2), startCounter: start, version: 2) } }
        _ = node.ask(query("balance", .first, .local))
        #expect(node.onTrial == (start == 1 ? nil : 1))
    }

    @Test func `a process that stopped cleanly causes no trials`() throws {
        let node = try LoneNode()
        node.trialsTakeTime = true
        node.turn { $0.peerConnected(NodeID(2), startCounter: 1, version: 2) }
        var frame = ByteWriter(reserving: 64)
        frame.write(PeerMessage.crashNotice(.leaving))
        try node.engine.received(frame.bytes, from: NodeID(2))
        node.turn { $0.peerDisconnected(NodeID(2)) }
        _ = node.ask(query("balance", .first, .local))
        #expect(node.onTrial == nil)
    }

    @Test func `without forking, a request that is known to have crashed a process is not executed`() throws {
        let node = try LoneNode()
        node.trialsTakeTime = true
        node.engine.crashGuard.suspects.insert(.execution(try execution(query())), now: node.engine.now)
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
