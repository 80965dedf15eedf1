import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// An effect is tried until it is done or a person decides, under one key that no other effect has.
@Suite(.queued) struct EffectTests {
    struct Shop: Entity {
        static let kind = "shop"
        static let commands: Commands<Self> = ["sell": Sell.self, "sold": Sold.self, "lost": Lost.self]
        var told: [String] = []
        enum Event: Codable, Sendable { case told(String) }
        mutating func apply(_ event: Event) { if case .told(let word) = event { told.append(word) } }

        struct Sell: Command {
            var isTold: Bool
            func decide(_: Shop) -> Decision<Event, Done> {
                isTold
                    ? Decision.reply(Done()).perform(Receipt(), done: Sold(), failed: Lost())
                    : Decision.reply(Done()).perform(Receipt()).perform(Receipt())
            }
        }
        struct Sold: Command { func decide(_: Shop) -> Decision<Event, Done> { Decision(.told("sold")) } }
        struct Lost: Command { func decide(_: Shop) -> Decision<Event, Done> { Decision(.told("lost")) } }
        struct Receipt: Effect { static let name = "receipt" }
    }

    private func node(seed: UInt64 = 1) throws -> LoneNode {
        try LoneNode(runtime: KindRuntime(Shop.self), seed: seed)
    }

    private func sell(_ node: LoneNode, isTold: Bool = false) throws -> EngineOutputs.EffectRun {
        let count = node.effects.count
        let command = EntityCommand(
            kind: Shop.kind, entity: Array("a".utf8), name: "sell", payload: Array(#"{"isTold":\#(isTold)}"#.utf8),
            request: nil)
        let token = node.ask(.command(command))
        try node.pass(.seconds(5)) { node.responses[token] != nil && node.effects.count > count }
        return try #require(node.effects.last)
    }

    private func end(_ run: EngineOutputs.EffectRun, _ end: EffectEnd, on node: LoneNode) {
        node.turn { $0.effectEnded(run.group, run.work, end) }
    }

    private func work(_ node: LoneNode) throws -> [ShardWork] {
        try node.document(
            node.ask(
                .shard(
                    ShardQuestion(
                        kind: Shop.kind, shard: 0, .read(.work(after: 0, isParkedOnly: false)),
                        consistency: .linearizable))))
    }

    /// How long it is until the effect is handed out again.
    private func pause(_ node: LoneNode) throws -> Span {
        let (begin, count) = (node.now, node.effects.count)
        try node.pass(.seconds(100_000), step: .milliseconds(500)) { node.effects.count > count }
        return node.now - begin
    }

    // MARK: Keys

    @Test func `effect keys differ between two new clusters, and begin with what the outbox shows`()
        throws
    {
        let keys = try (UInt64(1)...2).map { seed in
            let node = try node(seed: seed)
            let first = try sell(node)
            end(first, .done, on: node)
            try node.pass(.seconds(5)) { node.effects.count == 2 }
            return node.effects.map(\.key)
        }
        #expect(Set(keys.joined()).count == 4, "\(keys)")
        for keys in keys { #expect(keys[0].hasPrefix("shop/0-1-") && keys[1].hasPrefix("shop/0-2-"), "\(keys)") }
    }

    @Test func `an effect keeps its key in every attempt`() throws {
        let node = try node()
        let first = try sell(node)
        #expect(first.key.hasPrefix("shop/0-1-"))
        end(first, .failed("no"), on: node)
        _ = try pause(node)
        #expect(node.effects.count > 1 && node.effects.last?.key == first.key)
    }

    // MARK: Attempts

    @Test func `an effect backs off while its receiver is down for an hour, and is done soon after its return`()
        throws
    {
        let node = try node()
        var run = try sell(node)
        let begin = node.now
        var pauses: [Int64] = []
        while node.now - begin < .seconds(3_600) {
            end(run, .failed("connection refused"), on: node)
            pauses.append(try pause(node).milliseconds / 1_000)
            run = try #require(node.effects.last)
            #expect(run.work == 1, "what the entity asked for later waits for it")
        }
        #expect(pauses.prefix(10) == [1, 2, 4, 8, 16, 32, 64, 128, 256, 300] && pauses.max() == 300, "\(pauses)")
        #expect(try work(node).first?.problem == "connection refused")
        #expect(try work(node).first?.attempts == pauses.count)
        end(run, .done, on: node)
        try node.pass(.seconds(5)) { node.effects.last?.work == 2 }
    }

    @Test func `a retry time that the receiver gives is respected each time`() throws {
        let node = try node()
        let run = try sell(node)
        for seconds: Int64 in [2, 2, 2, 600, 2] {
            end(run, .failed("later", retryAfter: .seconds(seconds)), on: node)
            #expect(try pause(node).milliseconds / 1_000 == seconds)
        }
    }

    @Test func `an effect that is given up is parked until an operator retries it`() throws {
        let node = try node()
        let run = try sell(node)
        end(run, .givenUp("gone"), on: node)
        try node.pass(.seconds(5)) { node.effects.last?.work == 2 }
        #expect(try work(node).map(\.parked) == ["gone", nil])
        let token = node.ask(
            .shard(
                ShardQuestion(
                    kind: Shop.kind, shard: 0, .operation(.settle(work: run.work, isDropped: false)),
                    consistency: .linearizable)))
        end(node.effects.last!, .done, on: node)
        try node.pass(.seconds(5)) { node.responses[token] != nil && node.effects.last?.work == 1 }
        #expect(node.effects.last?.key == run.key)
    }

    @Test func `an entity gets one follow-up, however often the handler reports success`() throws {
        let node = try node()
        let run = try sell(node, isTold: true)
        // It has taken too long, is tried again, and then both attempts come to their end.
        end(run, .failed("time-out"), on: node)
        _ = try pause(node)
        end(run, .done, on: node)
        end(run, .done, on: node)
        #expect(try work(node).isEmpty)
        let given = try sell(node, isTold: true)
        end(given, .givenUp("gone"), on: node)
        let query = EntityQuery(
            kind: Shop.kind, entity: Array("a".utf8), name: "", payload: [], consistency: .linearizable)
        let token = node.ask(.query(query))
        try node.pass(.seconds(5)) { node.responses[token] != nil }
        guard case .answered(let answer)? = node.responses[token] else {
            Issue.record("\(String(describing: node.responses[token]))")
            return
        }
        #expect(String(decoding: answer.value, as: UTF8.self) == #"{"told":["sold","lost"]}"#)
    }
}
