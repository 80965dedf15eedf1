import Holdfast
import TestSupport
import Testing

/// What an application sees when it uses an embedded node in a wrong or unusual way.
@Suite(.queued, .endsIfHung) struct EmbeddingTests {
    private struct Gauge: Entity {
        static let kind = "gauge"
        static let commands: Commands<Self> = ["dump": Dump.self, "arm": Arm.self, "tell": Tell.self]
        static let queries: Queries<Self> = ["ratio": Ratio.self, "text": Text.self]
        func apply(_: Int) {}

        struct Ratio: Query {
            func answer(_: Gauge) -> Double { .nan }
        }

        struct Text: Query {
            func answer(_: Gauge) -> String { String(repeating: "x", count: 1 << 20) }
        }

        struct Dump: Command {
            func decide(_ gauge: Gauge) -> Decision<Int, String> { Decision(1, reply: Text().answer(gauge)) }
        }

        struct Unlisted: Command {
            func decide(_: Gauge) -> Decision<Int, Done> { Decision(1) }
        }

        struct Arm: Command {
            func decide(_: Gauge) -> Decision<Int, Done> { Decision(1).after(.seconds(1), as: "t", send: Unlisted()) }
        }

        struct Tell: Command {
            func decide(_: Gauge) -> Decision<Int, Done> {
                Decision(1).tell(Counter.self, "a", Counter.Increment(by: 1), refused: .ignore)
            }
        }
    }

    private func rejection(of command: some Command<Gauge>, by gauge: EntityReference<Gauge>) async -> Failure? {
        do { try await gauge.send(command) } catch { if case .notCommitted(let failure) = error { return failure } }
        return nil
    }

    @Test func `unusable replies and unlisted commands fail, and change nothing`() async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration()) { node in
            let gauge = try await node.entities(Gauge.self, shards: 1)["a"]
            let ratio = await #expect(throws: Failure.self) { try await gauge.ask(Gauge.Ratio()) }
            let text = await #expect(throws: Failure.self) { try await gauge.ask(Gauge.Text()).count }
            #expect(ratio?.code == .unstorable && text?.code == .tooLarge)
            #expect(await rejection(of: Gauge.Dump(), by: gauge)?.code == .tooLarge)
            #expect(await rejection(of: Gauge.Unlisted(), by: gauge)?.code == .unknownCommand)
            #expect(await rejection(of: Gauge.Arm(), by: gauge)?.message.contains("Unlisted") == true)
            #expect(try await gauge.state().revision == 0)
        }
    }

    @Test func `a message to a kind that no node runs is reported as unfinished`() async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration()) { node in
            let gauge = try await node.entities(Gauge.self, shards: 1)["a"]
            let receipt = try await gauge.send(Gauge.Tell())
            let failure = await #expect(throws: Failure.self) {
                try await gauge.wait(for: receipt, timeout: .milliseconds(100))
            }
            #expect(failure?.code == .unfinished)
        }
    }

    @Test func `a node that the application no longer refers to keeps its data directory`() async throws {
        let directory = NodeDirectory()
        let configuration = directory.configuration()
        weak var forgotten: Node?
        do {
            let node = try await Node.start(configuration)
            try await node.waitUntilReady()
            forgotten = node
        }
        await #expect(throws: NodeError.self) { try await Node.start(configuration) }
        try await #require(forgotten).stop()
    }

    @Test func `every node serves reads, lists and feeds, even without a replica`() async throws {
        let directory = NodeDirectory()
        var nodes: [Node] = []
        for number in 1...4 {
            var configuration = directory.configuration()
            configuration.dataDirectory += "/\(number)"
            configuration.name = "node\(number)"
            configuration.seeds = nodes.prefix(1).map(\.address)
            nodes.append(try await Node.start(configuration, kinds: [Counter.self]))
        }
        try await nodes[0].entities(Counter.self, shards: 1)["a"].send(Counter.Increment(by: 7))
        try await nodes[0].waitUntilSettled(members: nodes.count, timeout: hangLimit)
        for node in nodes {
            let counters = try await node.entities(Counter.self, timeout: hangLimit)
            #expect(try await counters["a"].ask(Counter.Balance()) == 7)
            try await wait("a local read") { try await counters["a"].ask(Counter.Balance(), consistency: .local) == 7 }
            #expect(try await counters.list().items.count == 1)
            var changes = counters.changes().makeAsyncIterator()
            let first = try await changes.next()
            #expect(first?.revision == 1)
        }
        for node in nodes { await node.abandon() }
    }
}
