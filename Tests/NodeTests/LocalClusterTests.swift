import Foundation
import Holdfast
import HoldfastEntities
import HoldfastNode
import TestSupport
import Testing

/// Complete nodes in this process, on loopback, with journals on disk.
@Suite(.queued, .endsIfHung)
struct LocalClusterTests {
    let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)").path

    func configuration(_ name: String, seeds: [String] = []) -> NodeConfiguration {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.name = name
        configuration.seeds = seeds

        return configuration
    }

    @Test func `one node keeps a counter`() async throws {
        let node = try await Node.start(configuration("a"))
        try await node.waitUntilReady()
        try await node.waitFor(members: 1)
        let counters = try await node.entities(Counter.self, shards: 4)
        let receipt = try await counters["alice"].send(Counter.Increment(by: 10))
        #expect(receipt.reply == 10)
        #expect(try await counters["alice"].send(Counter.Increment(by: 5)).reply == 15)
        #expect(try await counters["alice"].ask(Counter.Balance()) == 15)
        await node.stop()

        let again = try await Node.start(configuration("a"), kinds: [Counter.self])
        try await again.waitUntilReady()
        let same = try await again.entities(Counter.self, shards: 4)
        #expect(try await same["alice"].ask(Counter.Balance()) == 15)
        await again.stop()
        try? FileManager.default.removeItem(atPath: folder)
    }

    @Test func `looking a kind up ends at the caller's time-out, not at the default of ten seconds`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await Node.start(configuration("a"), kinds: [Counter.self])
        try await node.waitUntilReady()
        let cluster = try await Cluster.connect(to: [node.address])
        await node.stop()
        // With the default, no call could ever end this early.
        try await wait("a call that ends before the default") {
            let start = ContinuousClock.now
            await #expect(throws: Failure.self) {
                try await cluster.entities(Counter.self, timeout: .milliseconds(100))
            }
            return ContinuousClock.now - start < .seconds(9)
        }
        await cluster.close()
    }

    @Test func `three nodes keep a counter, and any node answers`() async throws {
        let one = try await Node.start(configuration("one"))
        try await one.waitUntilReady()
        let two = try await Node.start(configuration("two", seeds: [one.address]), kinds: [Counter.self])
        let three = try await Node.start(configuration("three", seeds: [one.address]), kinds: [Counter.self])
        try await one.waitFor(members: 3)
        let counters = try await one.entities(Counter.self, shards: 10)
        try await one.waitUntilSettled()
        for name in ["alice", "bob", "carol", "dave"] {
            for _ in 0..<10 { _ = try await counters[name].send(Counter.Increment(by: 1)) }
        }
        let cluster = try await Cluster.connect(to: [three.address])
        let outside = try await cluster.entities(Counter.self)
        for name in ["alice", "bob", "carol", "dave"] {
            #expect(try await outside[name].ask(Counter.Balance()) == 10)
        }
        await cluster.close()
        await two.stop()
        #expect(try await counters["alice"].send(Counter.Increment(by: 1)).reply == 11)
        await three.stop()
        await one.stop()
        try? FileManager.default.removeItem(atPath: folder)
    }

    @Test func `nodes that all come back at new addresses find each other through one seed`() async throws {
        let names = ["one", "two", "three"]
        let first = try await Node.start(configuration(names[0]))
        try await first.waitUntilReady()
        let others = [
            try await Node.start(configuration(names[1], seeds: [first.address]), kinds: [Counter.self]),
            try await Node.start(configuration(names[2], seeds: [first.address]), kinds: [Counter.self]),
        ]
        try await first.waitFor(members: 3)
        let counters = try await first.entities(Counter.self, shards: 4)
        try await first.waitUntilSettled()
        _ = try await counters["alice"].send(Counter.Increment(by: 7))
        let ports = Set(([first] + others).map(\.address))
        for node in others + [first] { await node.stop() }

        let seed = try await Node.start(configuration(names[0]), kinds: [Counter.self])
        let back = [
            try await Node.start(configuration(names[1], seeds: [seed.address]), kinds: [Counter.self]),
            try await Node.start(configuration(names[2], seeds: [seed.address]), kinds: [Counter.self]),
        ]
        #expect(ports.isDisjoint(with: ([seed] + back).map(\.address)))
        try await seed.waitUntilReady()
        for node in back { try await node.waitUntilReady() }
        let same = try await back[1].entities(Counter.self, shards: 4)
        #expect(try await same["alice"].ask(Counter.Balance()) == 7)
        for node in back + [seed] { await node.stop() }
        try? FileManager.default.removeItem(atPath: folder)
    }
}

/// Kinds whose names would be ambiguous in a URL or on a command line.
@Suite(.queued) struct KindNamesTests {
    private struct Twice: Entity {
        static let kind = "twice"
        static let commands: Commands<Self> = ["total": Add.self]
        static let queries: Queries<Self> = ["total": Total.self]
        var sum = 0
        mutating func apply(_ event: Int) { sum += event }
    }

    private struct Add: Command {
        func decide(_ twice: Twice) -> Decision<Int, Int> { Decision(1, reply: 1) }
    }

    private struct Total: Query {
        func answer(_ twice: Twice) -> Int { twice.sum }
    }

    private struct Eventful: Entity {
        static let kind = "eventful"
        static let commands: Commands<Self> = [:]
        static let queries: Queries<Self> = ["events": All.self]
        mutating func apply(_ event: Int) {}
    }

    private struct All: Query {
        func answer(_ eventful: Eventful) -> Int { 0 }
    }

    @Test func `duplicate and reserved names are refused at the start, and the error names them`() async throws {
        for (kind, name) in [(Twice.self, "total"), (Eventful.self, "events")] as [(any Entity.Type, String)] {
            let error = await #expect(throws: NodeError.self) {
                _ = try await Node.start(NodeConfiguration(dataDirectory: "/nowhere/holdfast"), kinds: [kind])
            }
            #expect(
                error?.code == .configuration && error?.message.contains("“\(name)”") == true, "\(error?.message ?? "")"
            )
        }
    }
}
