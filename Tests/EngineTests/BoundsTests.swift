import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Clients can send anything, and any amount at once. Each limit is reached here, and the node continues to work
/// (hazard floods).
@Suite(.queued) struct BoundsTests {
    private func command(_ by: String = #"{"by":1}"#, entity: String = "a", key: String? = nil) -> Request {
        .command(
            EntityCommand(
                kind: Counter.kind, entity: Array(entity.utf8), name: "increment", payload: Array(by.utf8),
                request: key.map { .key(Array($0.utf8)) }))
    }

    private func query(_ kind: String = Counter.kind, _ consistency: ReadConsistency = .linearizable) -> Request {
        .query(
            EntityQuery(kind: kind, entity: [97], name: "balance", payload: Array("{}".utf8), consistency: consistency))
    }

    private func hold(_ cut: UInt64) -> Request {
        .cluster(
            .replica(ReplicaInquiry(node: NodeID(1), group: GroupID(1), .fence(backup: cut, milliseconds: 5_000)))
        )
    }

    private func release(_ cut: UInt64) -> Request {
        .cluster(.replica(ReplicaInquiry(node: NodeID(1), group: GroupID(1), .liftFence(backup: cut))))
    }

    private func frame(_ requests: [Request]) -> [UInt8] {
        var writer = ByteWriter()
        for (number, request) in requests.enumerated() {
            writer.write(UInt64(number))
            writer.write(request)
        }
        return writer.bytes
    }

    /// All answers in a node's frames, by request number.
    private func answers(_ frames: [[UInt8]]) throws -> [UInt64: Response] {
        var answers: [UInt64: Response] = [:]
        for frame in frames {
            var reader = ByteReader(frame)
            while !reader.isAtEnd {
                let number: UInt64 = try reader.read()
                #expect(answers.updateValue(try reader.readResponse(), forKey: number) == nil)
            }
        }
        return answers
    }

    private func isOverloaded(_ response: Response?) -> Bool {
        if case .failed(let failure)? = response {
            failure.failure.code == .overloaded && failure.outcome == .notCommitted
        } else {
            false
        }
    }

    private func isCommitted(_ response: Response?) -> Bool { if case .committed? = response { true } else { false } }

    @Test func `the answers to a full frame of requests are split into frames within the client's limit`() throws {
        let node = try LoneNode()
        let count = 90_000
        let questions = [UInt8](frame([query("x", .local)]))
        #expect(questions.count * count <= 3 << 20)
        var bytes: [UInt8] = []
        for _ in 0..<count { bytes += questions }
        try node.turnThrowing { try $0.received(bytes, from: ClientID(1)) }
        #expect(node.clientFrames.count > 1)
        // A megabyte plus one answer.
        #expect(node.clientFrames.allSatisfy { $0.count <= 1 << 20 + 4_096 })
        var answered = 0
        for frame in node.clientFrames {
            var reader = ByteReader(frame)
            while !reader.isAtEnd {
                _ = try reader.read(UInt64.self)
                _ = try reader.readResponse()
                answered += 1
            }
        }
        #expect(answered == count)
        #expect(node.engine.admission.count == 0 && node.engine.admission.bytes == 0)
    }

    @Test func `past one turn's limit of answers, reads must retry, and committed commands are still answered`()
        throws
    {
        var settings = EngineSettings()
        settings.clientAnswerBytesMax = 2_000
        settings.frameBytesMax = 500
        let node = try LoneNode(settings: settings)
        let requests = (0..<400).map { $0 % 2 == 0 ? query() : command(entity: "e\($0)") }
        try node.turnThrowing { try $0.received(frame(requests), from: ClientID(1)) }
        let answers = try answers(node.clientFrames)
        #expect(answers.count == 400)
        #expect(answers.filter { $0.key % 2 == 1 }.allSatisfy { isCommitted($0.value) })
        #expect(answers.contains { isOverloaded($0.value) })
    }

    @Test func `past that limit, a committed change of the directory is not reported as overloaded`() throws {
        var settings = EngineSettings()
        settings.clientAnswerBytesMax = 1
        let node = try LoneNode(settings: settings)
        let change = DirectoryChange(.registerKind(name: "other", shards: 1, replication: nil), request: .zero)
        let requests = [DirectoryRequest.change(change).request, .cluster(.shardMap)]
        try node.turnThrowing { try $0.received(frame(requests), from: ClientID(1)) }
        #expect(node.engine.router.kinds["other"] != nil)
        #expect(try answers(node.clientFrames).mapValues { isOverloaded($0) } == [0: false, 1: true])
    }

    @Test func `the number of waiting requests is bounded`() throws {
        var settings = EngineSettings()
        settings.pendingRequestsMax = 20
        let node = try LoneNode(settings: settings)
        _ = node.ask(hold(1))
        let tokens = (0..<30).map { _ in node.ask(command()) }
        #expect(tokens[..<20].allSatisfy { node.responses[$0] == nil })
        #expect(tokens[20...].allSatisfy { isOverloaded(node.responses[$0]) })
        #expect(node.engine.admission.count == 20)
    }

    @Test func `the bytes of waiting requests are bounded, and answers free them`() throws {
        var settings = EngineSettings()
        settings.pendingBytesMax = 1_000
        let node = try LoneNode(settings: settings)
        _ = node.ask(hold(1))
        let long = #"{"by":1, "note":""# + String(repeating: "x", count: 80) + #""}"#
        let tokens = (0..<20).map { _ in node.ask(command(long)) }
        let waiting = tokens.filter { node.responses[$0] == nil }
        #expect(waiting.count == 1_000 / (long.utf8.count + 1))
        #expect(tokens.filter { isOverloaded(node.responses[$0]) }.count == 20 - waiting.count)
        #expect(node.engine.admission.bytes == waiting.count * (long.utf8.count + 1))
        _ = node.ask(release(1))
        #expect(waiting.allSatisfy { node.responses[$0] != nil })
        #expect(node.engine.admission.bytes == 0)
        let after = node.ask(command())
        #expect(isCommitted(node.responses[after]))
    }

    @Test func `queries that wait for their confirmation count towards the byte bound`() throws {
        var settings = EngineSettings()
        settings.pendingBytesMax = 100
        let node = try LoneNode(settings: settings)
        node.turn { engine in for token in 1_000..<1_100 { engine.request(self.query(), token: UInt64(token)) } }
        let answers = (1_000..<1_100).compactMap { node.responses[UInt64($0)] }
        #expect(answers.count == 100)
        let refused = answers.count { isOverloaded($0) }
        #expect(refused > 50 && refused < 100)
        #expect(node.engine.admission.bytes == 0)
    }

    @Test func `a shard without an owner leaves room for the others`() throws {
        var settings = EngineSettings()
        settings.waitingRequestsMax = 5
        let node = try LoneNode(settings: settings)
        _ = node.ask(hold(1))
        let tokens = (0..<10).map { _ in node.ask(command()) }
        #expect(tokens.count { node.responses[$0] == nil } == 5)
        #expect(tokens.count { isOverloaded(node.responses[$0]) } == 5)
        settings.waitingRequestsMax = 100
        settings.waitingBytesMax = 30
        let other = try LoneNode(settings: settings)
        _ = other.ask(hold(1))
        let more = (0..<10).map { _ in other.ask(command()) }
        #expect(more.count { other.responses[$0] == nil } == 3)
    }

    @Test func `an overloaded node finishes old requests, and refuses new ones that have waited too long`()
        throws
    {
        let node = try LoneNode()
        let first = node.ask(command())
        node.engine.isTurnOver = { true }
        let early = (0..<3).map { _ in node.ask(command()) }
        let status = node.ask(.cluster(.status))
        #expect(isCommitted(node.responses[first]))
        #expect(node.responses[status] != nil)
        #expect(early.allSatisfy { node.responses[$0] == nil } && node.engine.hasBacklog)
        // At least one, however little time there is.
        node.turn(after: .milliseconds(100)) { $0.proceed() }
        #expect(isCommitted(node.responses[early[0]]) && node.responses[early[1]] == nil)
        node.turn(after: .milliseconds(500)) { $0.proceed() }
        #expect(isOverloaded(node.responses[early[1]]))
        node.engine.isTurnOver = { false }
        let late = node.ask(command())
        #expect(node.responses[late] == nil)
        node.turn { $0.proceed() }
        #expect(isOverloaded(node.responses[early[2]]) && isCommitted(node.responses[late]))
        #expect(!node.engine.hasBacklog && node.engine.accountProblem == nil)
    }

    @Test func `a waiting request is not decided after its client has disconnected`() throws {
        let node = try LoneNode()
        node.engine.isTurnOver = { true }
        for client in [ClientID(1), ClientID(2)] {
            node.engine.clientConnected(client)
            try node.turnThrowing { try $0.received(frame([command()]), from: client) }
        }
        node.turn { $0.clientDisconnected(ClientID(1)) }
        node.engine.isTurnOver = { false }
        node.turn { $0.proceed() }
        #expect(node.engine.shardReplica(GroupID(1))?.shard.newestRevision(of: [97]) == 1)
    }

    @Test func `refused callers get retry times that match the node's capacity`() throws {
        let node = try LoneNode()
        node.engine.isTurnOver = { true }
        let tokens = (0..<300).map { _ in node.ask(command()) }
        // A hundred take one second.
        for _ in 0..<49 { node.turn(after: .milliseconds(10)) { $0.proceed() } }
        node.engine.isTurnOver = { false }
        node.turn(after: .milliseconds(20)) { $0.proceed() }
        let pauses = tokens.compactMap { token in
            if case .failed(let failure)? = node.responses[token] {
                failure.failure.retryAfterMilliseconds
            } else {
                nil
            }
        }
        #expect(pauses.count == 251)
        #expect(pauses == pauses.sorted())
        #expect((2_400...2_700).contains(pauses.last ?? 0))
    }

    @Test func `impossible indexes and terms are refused`() throws {
        for message in [
            Message.appendResponse(AppendResponse(term: Term(.max), result: .matching(LogIndex(1)), round: 1)),
            .appendResponse(AppendResponse(term: Term(1), result: .matching(LogIndex(.max)), round: 1)),
            .append(
                AppendRequest(
                    term: Term(1), previousIndex: LogIndex(1 << 63), previousTerm: Term(1), entries: [], commit: .zero,
                    round: 1)),
        ] {
            var writer = ByteWriter()
            writer.write(PeerMessage.raft(.directory, message))
            let node = try LoneNode()
            #expect(throws: MalformedBytes.self) {
                try node.turnThrowing { try $0.received(writer.bytes, from: NodeID(2)) }
            }
        }
    }

    @Test func `a reply to a forwarded request is accepted only from the node that it was sent to`() throws {
        let node = try LoneNode()
        let id = node.engine.forwarded.add(
            Forwarded(
                origin: .none, to: NodeID(2), group: .directory, request: .cluster(.status), hops: 0, arrived: node.now)
        )
        var writer = ByteWriter()
        writer.write(PeerMessage.reply(id: id, .document([])))
        try node.turnThrowing { try $0.received(writer.bytes, from: NodeID(3)) }
        #expect(node.engine.forwarded[id] != nil)
        try node.turnThrowing { try $0.received(writer.bytes, from: NodeID(2)) }
        #expect(node.engine.forwarded[id] == nil)
    }
}
