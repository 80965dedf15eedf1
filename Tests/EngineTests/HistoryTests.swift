import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct HistoryTests {
    @Test
    func
        `a read of events is answered at once if its replica is removed, and the late result is ignored`()
    {
        let engine = Engine(
            recovery: Recovery(
                identity: FileIdentity(
                    file: .random(), cluster: nil, node: nil, name: nil,
                    starts: StartHistory(count: 1, process: .random()))),
            cluster: .random(), node: NodeID(1), runtimes: [], settings: EngineSettings(), seed: 1,
            now: Instant(nanoseconds: 1), wall: .zero)
        let tokens = ([(40, 3), (50, 8), (60, 3)] as [(UInt64, UInt32)]).map { caller, group in
            engine.reads.begin(for: .local(caller), of: GroupID(group), now: .zero)
        }
        engine.abandonReads(of: GroupID(3))
        engine.readEnded(tokens[0], .document([1]))
        engine.readEnded(tokens[1], .document([2]))
        var outputs = EngineOutputs()
        engine.flush(into: &outputs)
        let told = outputs.localResponses.map { "\($0.token): \(isDocument($0.response) ? "events" : "none")" }
        #expect(told == ["40: none", "60: none", "50: events"])
        #expect(outputs.readsAbandoned == [tokens[0], tokens[2]])
    }

    @Test func `only a few pages of lists run at a time, and the others follow in their order`() throws {
        let node = try LoneNode()
        let list = Request.shard(ShardQuestion(kind: "counter", shard: 0, .read(.entities(EntitySelection(limit: 1)))))
        let callers = (0..<JournalReads.listsMax + 3).map { _ in node.ask(list) }
        func running() -> [UInt64] { node.engine.reads.tokens(where: \.isList) }
        for (position, caller) in callers.enumerated() {
            #expect(running().count == min(JournalReads.listsMax, callers.count - position))
            #expect(node.responses[caller] == nil)
            let oldest = try #require(running().first)
            node.turn { $0.readEnded(oldest, .document([UInt8(position)])) }
            #expect(node.responses[caller] == .document([UInt8(position)]))
        }
        #expect(node.engine.reads.isEmpty)

        // Pages that wait expire like those that run, and leave their room behind.
        let late = (0..<2 * JournalReads.listsMax).map { _ in node.ask(list) }
        try node.pass(.seconds(10)) { late.allSatisfy { node.responses[$0] != nil } }
        #expect(node.engine.reads.isEmpty && node.engine.admission.count == 0)
        #expect(late.allSatisfy { node.responses[$0] == .failed(.expiredPage) })
        _ = node.ask(list)
        #expect(running().count == 1)
    }

    @Test func `a forwarded page that expires reports overload, and another read a timeout`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        let page = Request.shard(ShardQuestion(kind: "counter", shard: 0, .read(.entities(EntitySelection(limit: 1)))))
        let history = Request.history(
            EntityHistory(kind: "counter", entity: [97], after: 0, from: .zero, limit: 1, consistency: .linearizable))
        // These engines have no journals, so no read ends. Two of them pass the requests on.
        let asked = cluster.engines.map { (cluster.ask(page, at: $0.node), cluster.ask(history, at: $0.node)) }
        try cluster.pass(.seconds(10))
        #expect(asked.allSatisfy { cluster.responses[$0.0] == .failed(.expiredPage) })
        #expect(asked.count { cluster.responses[$0.1] == .failed(.unansweredForwarded) } == 2)
    }

    @Test func `pages of lists wait in order, and one is dropped if its caller has left`() throws {
        let node = try LoneNode()
        let pages = (0..<JournalReads.listsMax + 2).map { _ in
            node.ask(.shard(ShardQuestion(kind: "counter", shard: 0, .read(.entities(EntitySelection(limit: 1))))))
        }
        let (gone, last) = (pages[JournalReads.listsMax], pages[JournalReads.listsMax + 1])
        node.engine.isAwaited = { $0 != gone }
        node.turn(after: .milliseconds(100)) { _ in }
        #expect(node.engine.listDelay >= .milliseconds(100))
        for _ in 0...JournalReads.listsMax {
            let oldest = try #require(node.engine.reads.tokens(where: \.isList).first)
            node.turn { $0.readEnded(oldest, .document([])) }
        }
        #expect(node.responses[last] == .document([]) && node.responses[gone] == .failed(.overloaded))
        #expect(node.engine.listDelay == .zero)
    }

    @Test func `a read ends when its client disconnects, and when it times out`() throws {
        let node = try LoneNode()
        var writer = ByteWriter()
        writer.write(UInt64(1))
        writer.write(
            Request.history(EntityHistory(kind: "counter", entity: [97], after: 0, limit: 5, consistency: .local)))
        try node.turnThrowing { try $0.received(writer.bytes, from: ClientID(1)) }
        #expect(node.engine.reads.all.count == 1 && node.abandoned.isEmpty)
        node.turn { $0.clientDisconnected(ClientID(1)) }
        #expect(node.engine.reads.isEmpty && node.abandoned.count == 1 && node.engine.admission.count == 0)
        let token = node.ask(
            .history(EntityHistory(kind: "counter", entity: [97], after: 0, limit: 5, consistency: .local)))
        try node.pass(.seconds(10)) { node.responses[token] != nil }
        #expect(node.abandoned.count == 2)
    }

    private func isDocument(_ response: Response) -> Bool { if case .document = response { true } else { false } }
}
