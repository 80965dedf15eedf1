import Foundation
import Holdfast
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

/// An unfinished rollout: two nodes run the first version of a kind's code, one runs the second.
@Suite(.queued, .endsIfHung)
struct KindVersionTests {
    private protocol Code {
        static var version: UInt32 { get }
        /// What `apply` makes of an event.
        static var factor: Int { get }
    }
    private enum First: Code { static let (version, factor): (UInt32, Int) = (1, 1) }
    private enum Second: Code { static let (version, factor): (UInt32, Int) = (2, 1) }
    /// `apply` was changed without raising the version.
    private enum Careless: Code { static let (version, factor): (UInt32, Int) = (1, 10) }

    /// Records which version decided.
    private struct Basket<Program: Code>: Entity {
        static var kind: String { "basket" }
        static var version: UInt32 { Program.version }
        static var commands: Commands<Self> { ["add": Add<Program>.self] }
        var count = 0
        mutating func apply(_ event: Int) { count += event * Program.factor }
    }

    private struct Add<Program: Code>: Command {
        func decide(_ basket: Basket<Program>) -> Decision<Int, UInt32> { Decision(1, reply: Program.version) }
    }

    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)")
        .path

    private func start(_ name: String, _ kind: (any Entity.Type)?, seeds: [String] = [], retaining entries: Int? = nil)
        async throws -> Node
    {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.name = name
        configuration.seeds = seeds
        configuration.engine.comparisonInterval = .milliseconds(200)
        configuration.engine.retainedEntries = entries
        if entries != nil { configuration.engine.checkpointEntries = 50 }
        return try await Node.start(configuration, kinds: kind.map { [$0] } ?? [])
    }

    @Test func `an operator activates a version that one node runs, and there is no way back`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let one = try await start("one", Basket<First>.self)
        try await one.waitUntilReady()
        let two = try await start("two", Basket<First>.self, seeds: [one.address])
        let three = try await start("three", Basket<Second>.self, seeds: [one.address])
        try await one.waitFor(members: 3)
        let baskets = try await one.entities(Basket<First>.self, shards: 2)
        try await one.waitUntilSettled()
        #expect(try await baskets["a"].send(Add()).reply == 1)

        let questions = try await one.questions(about: "basket")
        await #expect(throws: Failure.self, "nobody runs it") { try await questions.activate(3) }
        #expect(try await baskets["a"].send(Add()).reply == 1)
        try await questions.activate(1)
        try await questions.activate(2)
        for name in ["a", "b", "c", "d"] { #expect(try await baskets[name].send(Add()).reply == 2) }
        for (shard, code) in await questions.codes() {
            let code = try code.get()
            #expect(code.version == 2 && code.running == 2, "\(shard) is served by version \(code.version)")
        }
        let failure = await #expect(throws: Failure.self) { try await questions.activate(1) }
        #expect(failure?.code.rawValue == "version-goes-back")
        for node in [three, two, one] { await node.stop() }
    }

    @Test
    func
        `a kind that a rolling update removes keeps its replicas, is served while possible, and can return`()
        async throws
    {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let names = ["one", "two", "three"]
        var nodes = [try await start("one", Basket<First>.self)]
        try await nodes[0].waitUntilReady()
        for name in names.dropFirst() {
            nodes.append(try await start(name, Basket<First>.self, seeds: [nodes[0].address]))
        }
        try await nodes[0].waitFor(members: 3)
        let baskets = try await nodes[0].entities(Basket<First>.self, shards: 2)
        try await nodes[0].waitUntilSettled()
        for name in ["a", "b", "c"] { _ = try await baskets[name].send(Add()) }

        func restart(_ number: Int, _ kind: (any Entity.Type)?) async throws {
            await nodes[number].stop()
            nodes[number] = try await start(names[number], kind, seeds: [nodes[(number + 1) % 3].address])
            try await nodes[number].waitUntilReady()
            try await nodes[number].waitUntilSettled()
        }
        for number in [2, 1] {
            try await restart(number, nil)
            for name in ["a", "b", "c"] { _ = try await nodes[0].entities(Basket<First>.self)[name].send(Add()) }
            let shards = try await nodes[0].status().shards.filter { $0.shard.hasPrefix("basket") }
            #expect(shards.map(\.voters.count) == [3, 3])
        }
        try await restart(0, nil)
        let reason = "no member that can be reached runs a program with the kind"
        let refusal = try await withGrowingTimeout { timeout in
            let error = await #expect(throws: (any Error).self) {
                try await nodes[0].entities(Basket<First>.self, timeout: timeout)["a"].send(Add())
            }
            return String(describing: error)
        } until: {
            $0.contains(reason)
        }
        #expect(refusal.contains(reason), "\(refusal)")
        for number in 0..<3 { try await restart(number, Basket<First>.self) }
        for name in ["a", "b", "c"] {
            #expect(try await nodes[0].entities(Basket<First>.self)[name].state().state.count == 3)
        }
        for node in nodes { await node.stop() }
    }

    /// Without `upgrade`, states of older code can only be rebuilt from events, perhaps long before anybody reads them.
    /// So this must happen before the events are trimmed.
    @Test func `states of older code are rebuilt before their events are trimmed`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let old = try await start("one", Basket<First>.self)
        try await old.waitUntilReady()
        let names = (0..<40).map { "quiet\($0)" }
        let before = try await old.entities(Basket<First>.self, shards: 1)
        for name in names { for _ in 1...2 { _ = try await before[name].send(Add()) } }
        await old.stop()

        let new = try await start("one", Basket<Second>.self, retaining: 10)
        try await new.waitUntilReady()
        let baskets = try await new.entities(Basket<Second>.self)
        let reader = try JournalReader(directory: "\(folder)/one")
        defer { reader.close() }
        let end = ContinuousClock.now + hangLimit
        func isTrimmed() throws -> Bool {
            try reader.shards().contains { $0.shard == "basket/0" && $0.firstIndex > LogIndex(100) }
        }
        while try !isTrimmed(), ContinuousClock.now < end { _ = try await baskets["busy"].send(Add()) }
        #expect(try isTrimmed())
        let states = try reader.states(GroupID(1), at: .zero, after: [])
        #expect(states.states.count >= names.count && states.states.allSatisfy { $0.version == 2 }, "\(states)")
        for name in names { #expect(try await baskets[name].state().state.count == 2) }
        await new.stop()
    }

    @Test
    func `an entity whose replicas differ is quarantined until they agree and it is rebuilt`()
        async throws
    {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let one = try await start("one", Basket<First>.self)
        try await one.waitUntilReady()
        let two = try await start("two", Basket<First>.self, seeds: [one.address])
        var three = try await start("three", Basket<Careless>.self, seeds: [one.address])
        try await one.waitFor(members: 3)
        let baskets = try await one.entities(Basket<First>.self, shards: 1)
        try await one.waitUntilSettled()
        _ = try await baskets["a"].send(Add())
        _ = try await baskets["b"].send(Add())

        let end = ContinuousClock.now + hangLimit
        var failure: Failure?
        while failure == nil, ContinuousClock.now < end {
            do { _ = try await baskets["a"].state() } catch { if error.code == .quarantined { failure = error } }
            try await Task.sleep(for: .milliseconds(20))
        }
        #expect(failure != nil, "nobody has noticed")
        // A single difference triggers the alarm.
        _ = try await baskets["b"].send(Add())
        let codes = try await one.questions(about: "basket").codes()
        #expect(try codes[0].code.get().quarantined.map(\.entity) == ["a"])

        let inVain = try await one.rebuildStates("a", of: "basket")
        #expect(inVain.pending.values.contains { $0.contains("keeps “a” in quarantine") }, "\(inVain)")

        await three.stop()
        three = try await start("three", Basket<First>.self, seeds: [one.address])
        try await three.waitUntilReady()
        try await one.waitUntilSettled()
        let rebuilt = try await one.rebuildStates(nil, of: "basket")
        #expect(rebuilt.entities == 2 && rebuilt.nodes.count == 3 && rebuilt.pending.isEmpty, "\(rebuilt)")
        #expect(try await baskets["a"].send(Add()).reply == 1)
        for node in [three, two, one] {
            let own = try await node.entities(Basket<First>.self, shards: 1)
            #expect(try await own["b"].state(consistency: .local).state.count == 2)
        }
        for node in [three, two, one] { await node.stop() }
    }
}
