import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// What the engine says about an erasure or a drop stays true.
@Suite(.queued) struct ErasureTests {
    private let cluster: ThreeEngines
    private let entity = Array("a".utf8)

    init() throws {
        cluster = try ThreeEngines(KindRuntime(EffectTests.Shop.self), shards: 1)
        cluster.performs = { engine, outputs in
            for read in outputs.reads {
                engine.tracesRead(
                    read.token, .init(through: read.through.rawValue, entries: [], keys: [], first: .zero))
            }
            return !outputs.reads.isEmpty
        }
    }

    private func answer(_ request: Request, within span: Span = .zero) throws -> Response {
        let token = cluster.ask(request)
        try cluster.pass(span)
        return try #require(cluster.responses[token])
    }

    private func question(_ topic: ShardQuestion.Content) -> Request {
        .shard(ShardQuestion(kind: EffectTests.Shop.kind, shard: 0, topic))
    }

    private func document<Value: Decodable>(_ topic: ShardQuestion.Content) throws -> Value {
        guard case .document(let body) = try answer(question(topic)) else { throw LoneNode.Unanswered() }
        return try JSON.decode(Value.self, from: body)
    }

    private func send(_ name: String, _ payload: String = "{}") throws {
        let command = EntityCommand(
            kind: EffectTests.Shop.kind, entity: entity, name: name, payload: Array(payload.utf8), request: nil)
        guard case .committed = try answer(.command(command)) else { throw LoneNode.Unanswered() }
    }

    private func erasure() throws -> ShardQuestion.Content {
        let traces: ShardMachine.Traces = try document(.read(.traces(of: entity)))
        return .operation(.erase(ErasureRequest(entity: entity, traces: try JSON.encode(traces))))
    }

    @Test(arguments: [true, false]) func `a change that is proposed and not confirmed has an unknown outcome`(
        isErasure: Bool
    ) throws {
        try send(isErasure ? "sold" : "sell", isErasure ? "{}" : #"{"isTold":true}"#)
        let topic = isErasure ? try erasure() : .operation(.settle(work: 1, isDropped: true))
        cluster.loses = { _, message in if case .raft = message { true } else { false } }
        guard case .failed(let failure) = try answer(question(topic), within: .seconds(3)) else {
            throw LoneNode.Unanswered()
        }
        #expect(failure.outcome == .unknown && !failure.failure.message.contains("nothing happened"))
    }

    @Test(arguments: [9, 10] as [UInt16])
    func `the failure for an erased history carries the erasure's revision`(version: UInt16) throws {
        try send("sold")
        let receipt: ErasureReceipt = try document(try erasure())
        let history = EntityHistory(
            kind: EffectTests.Shop.kind, entity: entity, after: 0, limit: 1, consistency: .linearizable)
        let sent = Response.failed(try #require(history.failure(ifErasedAt: receipt.revision)))
        var writer = ByteWriter()
        writer.write(sent.spoken(in: version))
        var reader = ByteReader(writer.bytes)
        guard case .failed(let failed) = try reader.readResponse() else { throw LoneNode.Unanswered() }
        #expect(writer.bytes.first == (version == 9 ? 4 : 9) && reader.isAtEnd)
        #expect(failed.failure.resumeAfter == (version == 9 ? nil : receipt.revision))
        #expect(failed.failure.message.hasSuffix(" \(receipt.revision)"))
    }

    @Test func `a forwarded erasure whose answer is lost has an unknown outcome`() throws {
        try send("sold")
        let request = question(try erasure())
        let other = try #require(cluster.engines.first { $0.replica(GroupID(1))?.servingTerm == nil }).node
        cluster.loses = { sender, _ in sender != other }
        let token = cluster.ask(request, at: other)
        try cluster.pass(.seconds(7))
        guard case .failed(let failure)? = cluster.responses[token] else { throw LoneNode.Unanswered() }
        #expect(failure.outcome == .unknown)
    }

    @Test func `a late copy of a request does not erase what was written since`() throws {
        try send("sold")
        let request = try erasure()
        let first: ErasureReceipt = try document(request)
        try send("sold")
        #expect(try document(request) == first)
        #expect(try (document(erasure()) as ErasureReceipt).revision == first.revision + 2)
    }

    @Test func `an erasure for a revision leaves an entity that has changed, and a late copy gets the first answer`()
        throws
    {
        try send("sold")
        var request = ShardQuestion(kind: EffectTests.Shop.kind, shard: 0, try erasure())
        guard case .operation(.erase(var conditional)) = request.content else { throw LoneNode.Unanswered() }
        conditional.expectedRevision = 1
        request.content = .operation(.erase(conditional))
        try send("sold")
        guard case .failed(let failure) = try answer(.shard(request)) else { throw LoneNode.Unanswered() }
        #expect(failure.outcome == .invalid && failure.failure.code == .revisionMismatch)

        conditional.expectedRevision = 2
        request.content = .operation(.erase(conditional))
        let first = try answer(.shard(request))
        guard case .document(let receipt) = first else { throw LoneNode.Unanswered() }
        #expect(try JSON.decode(ErasureReceipt.self, from: receipt).revision == 3)
        try send("sold")
        #expect(try answer(.shard(request)) == first)
    }

    @Test func `very many keys are proposed over several ticks, and no other erasure comes between them`() throws {
        try send("sold")
        let other = Array("b".utf8)
        let command = EntityCommand(
            kind: EffectTests.Shop.kind, entity: other, name: "sold", payload: Array("{}".utf8), request: nil)
        _ = try answer(.command(command))
        guard case .operation(.erase(let begun)) = try erasure() else { throw LoneNode.Unanswered() }
        let position = begun.traces
        let hashes = Array(1...UInt64(80_000))
        cluster.performs = { [entity] engine, outputs in
            for read in outputs.reads {
                var traces = ShardMachine.Traces(through: read.through.rawValue, entries: [], keys: [], first: .zero)
                if case .traces(entity) = read.subject { traces.keyHashes = hashes }
                engine.tracesRead(read.token, traces)
            }
            return !outputs.reads.isEmpty
        }
        let tokens = [entity, other].map {
            cluster.ask(question(.operation(.erase(ErasureRequest(entity: $0, traces: position)))))
        }
        try cluster.pass(.milliseconds(50))
        #expect(tokens.allSatisfy { cluster.responses[$0] == nil })
        try cluster.pass(.milliseconds(50))
        #expect(tokens.allSatisfy { cluster.responses[$0] != nil })
        try cluster.pass(.seconds(1))
        for engine in cluster.engines {
            let erased = try #require(cluster.tombstones[engine.node]?.values)
            #expect(erased.sorted { $0.index < $1.index }.map { $0.requestIDs.count / 8 } == [hashes.count, 0])
        }
    }

    @Test func `a search that takes longer than a request still leads to its erasure`() throws {
        try send("sold")
        let request = question(try erasure())
        var waiting: [(engine: Engine, read: JournalRead)] = []
        cluster.performs = { engine, outputs in
            waiting += outputs.reads.map { (engine, $0) }
            return false
        }
        _ = cluster.ask(request)
        try cluster.pass(.seconds(8))
        let (owner, read) = try #require(waiting.first)
        owner.tracesRead(read.token, .init(through: read.through.rawValue, entries: [], keys: [], first: .zero))
        try cluster.pass(.seconds(1))
        #expect(cluster.engines.allSatisfy { cluster.tombstones[$0.node]?.values.map(\.revision) == [2] })
    }

    @Test func `a stream of erasures shares checkpoints, and a single one does not wait`() {
        var checkpoints = Checkpoints(written: .zero)
        checkpoints.noteErasures(count: 1, now: .zero)
        #expect(!checkpoints.collectsErasures(count: 1, now: .zero))
        checkpoints.noteErasures(count: 500, now: .zero)
        #expect(checkpoints.collectsErasures(count: 500, now: .zero + .milliseconds(900)))
        #expect(!checkpoints.collectsErasures(count: 500, now: .zero + .seconds(1)))
        #expect(!checkpoints.collectsErasures(count: 5_000, now: .zero))
    }

    @Test func `a node reports an erasure as clean only once its files are wiped`() throws {
        var blocked = WipeState()
        (blocked.isPending, blocked.isBlocked) = (true, true)
        cluster.engines[1].wipeReported(blocked)
        try send("sold")
        let receipt: ErasureReceipt = try document(erasure())
        func progress() throws -> ErasureProgress {
            for _ in 1...3 {
                let _: ErasureProgress = try document(.read(.erasureProgress(at: receipt.index)))
                try cluster.pass(.milliseconds(200))
            }
            return try document(.read(.erasureProgress(at: receipt.index)))
        }
        let held = try progress()
        #expect(held.clean == [NodeID(1), NodeID(3)] && held.pending.map { $0.reason.contains("sqlite3") } == [true])
        // The files were clean in between, and another erasure has followed.
        blocked.count += 1
        cluster.engines[1].wipeReported(blocked)
        #expect(try progress().pending.isEmpty)
    }

    @Test func `a follower with a full disk is pending for that reason`() throws {
        try send("sold")
        let receipt: ErasureReceipt = try document(erasure())
        let follower = try #require(cluster.engines.last { $0.replica(GroupID(1))?.servingTerm == nil })
        follower.diskReported(isFull: true)
        try cluster.pass(.seconds(2))
        let progress: ErasureProgress = try document(.read(.erasureProgress(at: receipt.index)))
        #expect(progress.pending.contains { $0.node == follower.node && $0.reason.contains("disk is full") })
    }

    @Test func `a member that cannot be reached is pending, as it may have had a replica`() throws {
        try cluster.join()
        try cluster.pass(.seconds(10))
        let away = try #require(cluster.engines.dropFirst().first { $0.replica(GroupID(1)) == nil }).node
        cluster.kill(away.rawValue)
        try send("sold")
        let receipt: ErasureReceipt = try document(erasure())
        let progress: ErasureProgress = try document(.read(.erasureProgress(at: receipt.index)))
        #expect(progress.pending.contains { $0.node == away && $0.reason.contains("may have had a replica") })
    }

    @Test func `a node without a replica is pending until it says that it has none`() {
        var wipes = Wipes()
        let (node, group, index) = (NodeID(4), GroupID(1), LogIndex(9))
        #expect(wipes.obstacle(on: node, to: index, in: group, isReplica: false) != nil)
        let report = WipeReport(group: group, index: index, hasReplica: false)
        wipes.check(report, for: NodeID(1), batches: 2, now: .zero)
        #expect(wipes.tick(batches: 1, now: .zero).isEmpty, "the batch that gives up its replica is not durable yet")
        #expect(wipes.tick(batches: 2, now: .zero).map(\.report) == [report])
        wipes.heard(report, from: node)
        #expect(wipes.obstacle(on: node, to: index, in: group, isReplica: false) == nil)
        #expect(wipes.obstacle(on: node, to: index, in: group, isReplica: true) != nil, "it has got one since")
    }
}
