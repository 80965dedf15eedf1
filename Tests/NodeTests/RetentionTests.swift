import Foundation
import Holdfast
import HoldfastEngine
import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import InMemoryLogging
import Logging
import TestSupport
import Testing

@testable import HoldfastJournal

/// Nodes that keep only a part of their log, and a replica that must start from a checkpoint.
@Suite(.queued, .endsIfHung)
struct RetentionTests {
    let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)").path

    func configuration(_ name: String, seeds: [String] = []) -> NodeConfiguration {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.seeds = seeds
        configuration.engine.checkpointEntries = 50
        configuration.engine.retainedEntries = 10
        // Sends even a small state in many pieces.
        configuration.engine.checkpointPieceBytes = 100
        configuration.engine.checkpointWindowBytes = 300
        return configuration
    }

    /// The first and last index that each shard's log still has.
    func logs(_ name: String) throws -> [String: ClosedRange<UInt64>] {
        let reader = try JournalReader(directory: "\(folder)/\(name)")
        defer { reader.close() }
        var logs: [String: ClosedRange<UInt64>] = [:]
        for shard in try reader.shards() {
            logs[shard.shard] = shard.firstIndex.rawValue...max(shard.firstIndex.rawValue, shard.lastIndex.rawValue)
        }
        return logs
    }

    private struct Credit: Entity {
        static let kind = "credit"
        static let commands: Commands<Self> = ["grant": Grant.self]
        var total = 0
        mutating func apply(_ event: Int) { total += event }

        struct Grant: Command {
            func decide(_ credit: Credit) -> Decision<Int, Int> { Decision(1, reply: credit.total) }
        }
    }

    @Test func `only the named kind is trimmed, and a misspelt name is reported`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let log = InMemoryLogHandler()
        var settings = configuration("one")
        settings.logger = Logger(label: "test") { _ in log }
        settings.engine.retainedEntries = nil
        settings.engine.retainedEntriesByKind = ["counter": 10, "credits": 10]
        let node = try await Node.start(settings, kinds: [Counter.self, Credit.self])
        try await node.waitUntilReady()
        let counters = try await node.entities(Counter.self, shards: 1)
        let credits = try await node.entities(Credit.self, shards: 1)
        while try logs("one")["counter/0"]?.lowerBound ?? 1 < 100 {
            try await credits["alice"].send(Credit.Grant())
            try await counters["alice"].send(Counter.Increment(by: 1))
        }
        await node.stop()
        #expect(try logs("one").filter { $0.value.lowerBound > 1 }.map(\.key) == ["counter/0"])
        let warnings = log.entries.filter { $0.message.description.hasPrefix("retention is set") }
        #expect(warnings.map { $0.metadata["advice"]?.description } == ["did you mean credit?"])
    }

    @Test func `a trimmed shard has exact sums, and says which earlier states it no longer knows`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await Node.start(configuration("one"))
        try await node.waitUntilReady()
        let counters = try await node.entities(Counter.self, shards: 1)
        try await counters["idle"].send(Counter.Increment(by: 7))
        let early = try #require(try await counters["idle"].events().first { _ in true }).recordedAt
        var count: Int64 = 0
        while try logs("one")["counter/0"]?.lowerBound ?? 1 < 50 {
            try await counters["busy"].send(Counter.Increment(by: 1))
            count += 1
        }
        try await counters["busy"].send(Counter.Increment(by: 1))
        #expect(try await counters.sum(of: "balance") == count + 8)
        for (id, balance) in [("idle", 7), ("busy", count + 1)] {
            let failure = await #expect(throws: Failure.self) { try await counters[id].state(asOf: early) }
            #expect(failure?.code == .historyTrimmed)
            #expect(try await counters[id].state(asOf: early + .days(1)).state.balance == balance)
        }
        await node.stop()
    }

    @Test func `a new replica of a trimmed log installs a checkpoint, and a retry there gets the first answer`()
        async throws
    {
        let one = try await Node.start(configuration("one"))
        try await one.waitUntilReady()
        let counters = try await one.entities(Counter.self, shards: 2)
        let receipt = try await counters["alice"].send(Counter.Increment(by: 7), requestID: "first")
        #expect(receipt.reply == 7)
        for number in 1...400 {
            _ = try await counters["c\(number % 20)"].send(Counter.Increment(by: 1))
        }
        // Each checkpoint trims what the previous one covers. Both wait for a tick.
        let shard = "\(receipt.shard)"
        let clock = ContinuousClock()
        let end = clock.now + hangLimit
        while clock.now < end, (try logs("one")[shard]?.lowerBound ?? 1) < 50 {
            try await clock.sleep(for: .milliseconds(20))
        }
        #expect(try logs("one")[shard]?.lowerBound ?? 0 > 50)
        let failure = await #expect(throws: Failure.self) { _ = try await one.rebuildStates("alice", of: "counter") }
        #expect(failure?.code.rawValue == "events-trimmed")
        #expect(try await counters["alice"].ask(Counter.Balance()) == 7)

        let two = try await Node.start(configuration("two", seeds: [one.address]), kinds: [Counter.self])
        let three = try await Node.start(configuration("three", seeds: [one.address]), kinds: [Counter.self])
        try await one.waitFor(members: 3)
        try await one.waitUntilSettled()
        let copied = try logs("two")
        let status = try await one.status()
        #expect(copied[shard]?.lowerBound ?? 0 > 50, "\(copied) \(status)")
        await one.stop()

        let rest = try await two.entities(Counter.self, shards: 2)
        #expect(try await rest["alice"].ask(Counter.Balance()) == 7)
        for number in 0..<20 { #expect(try await rest["c\(number)"].ask(Counter.Balance()) == 20) }
        #expect(try await rest["alice"].send(Counter.Increment(by: 7), requestID: "first").reply == 7)
        #expect(try await rest["alice"].send(Counter.Increment(by: 1)).reply == 8)
        await two.stop()
        await three.stop()

        // The same after a restart from that checkpoint.
        let again = try await Node.start(configuration("two"), kinds: [Counter.self])
        let other = try await Node.start(configuration("three", seeds: [again.address]), kinds: [Counter.self])
        try await again.waitUntilReady()
        let last = try await again.entities(Counter.self, shards: 2)
        #expect(try await last["alice"].send(Counter.Increment(by: 7), requestID: "first").reply == 7)
        #expect(try await last["alice"].ask(Counter.Balance()) == 8)
        await again.stop()
        await other.stop()
        try? FileManager.default.removeItem(atPath: folder)
    }

    @Test func `new replicas get the entries that are kept, and those of an erased entity stay blank`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        func start(_ name: String, seeds: [String] = []) async throws -> Node {
            var configuration = configuration(name, seeds: seeds)
            (configuration.engine.retainedEntries, configuration.engine.catchUpBytesMax) = (100, 2_000)
            let node = try await Node.start(configuration, kinds: [Counter.self])
            try await node.waitUntilReady()
            return node
        }
        let one = try await start("one")
        let counters = try await one.entities(Counter.self, shards: 1)
        for _ in 0..<150 { try await counters["old"].send(Counter.Increment(by: 1)) }
        for name in ["kept", "secret-name"] {
            for _ in 0..<30 { try await counters[name].send(Counter.Increment(by: 1)) }
        }
        _ = try await counters["secret-name"].erase()
        func shard(_ name: String) throws -> ShardStatus? {
            let reader = try JournalReader(directory: "\(folder)/\(name)")
            defer { reader.close() }
            return try reader.shards().first { $0.shard == "counter/0" }
        }
        while try shard("one").map({ $0.checkpointIndex < $0.lastIndex || $0.firstIndex < LogIndex(100) }) ?? true {
            try await Task.sleep(for: .milliseconds(20))
        }
        let others = [try await start("two", seeds: [one.address]), try await start("three", seeds: [one.address])]
        try await one.waitFor(members: 3)
        while try await one.status().shards.contains(where: { $0.voters.count < 3 }) {
            try await Task.sleep(for: .milliseconds(20))
        }
        for node in others + [one] { await node.stop() }
        for name in ["two", "three"] {
            let (reader, status) = (try JournalReader(directory: "\(folder)/\(name)"), try #require(try shard(name)))
            defer { reader.close() }
            #expect(status.lastIndex - status.firstIndex >= 99)
            #expect(try reader.events(status.group, entity: Array("kept".utf8), after: 0, limit: 99).count == 30)
            #expect(try reader.verify().problems == [])
            let bytes = try #require(FileManager.default.contents(atPath: reader.path))
            #expect(bytes.range(of: Data("secret-name".utf8)) == nil)
        }
    }

    @Test func `a node whose directory has lost its state is refused`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await Node.start(configuration("one"), kinds: [Counter.self])
        try await node.waitUntilReady()
        await node.stop()
        let connection = try Connection(path: "\(folder)/one/journal.db", access: .readWrite)
        try connection.execute("DELETE FROM entities WHERE entity = 'directory'")
        connection.close()
        let error = await #expect(throws: NodeError.self) { _ = try await Node.start(configuration("one")) }
        #expect(error?.code == .journal)
    }

    @Test func `fetching a checkpoint in pieces does not lose other callers' answers`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await Node.start(configuration("one"))
        let counters = try await node.entities(Counter.self, shards: 1)
        while (try? await node.checkpoint(of: GroupID(1), on: node.id)) == nil {
            try await counters["c"].send(Counter.Increment(by: 1))
        }
        let piece = ReplicaInquiry(node: node.id, group: GroupID(1), .checkpoint(offset: 1))
        // Both in one turn, with less time than a second attempt needs.
        let response: Response = await withCheckedContinuation { continuation in
            node.perform(
                together: [
                    NodeCall(.cluster(.replica(piece)), timeout: hangLimit) { _ in },
                    NodeCall(.cluster(.shardMap), timeout: hangLimit) { continuation.resume(returning: $0) },
                ])
        }
        await node.stop()
        #expect(try (response.decoded() as ClusterMap).node == node.id)
    }

    @Test func `a consumer that has processed nothing learns that its events are trimmed`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = configuration("one")
        configuration.engine.unreadEntriesMax = 20
        try await withNode(configuration, kinds: [Counter.self]) { node in
            let counters = try await node.entities(Counter.self, shards: 1)
            try await counters["c"].send(Counter.Increment(by: 1))
            #expect(try await counters.changes(as: "failing").first { _ in true }?.revision == 1)
            try await wait("the first event is trimmed") {
                for _ in 0..<20 { try await counters["c"].send(Counter.Increment(by: 1)) }
                return try await counters.changes().first { _ in true }?.revision != 1
            }
            let error = await #expect(throws: FeedError.self) {
                try await counters.changes(as: "failing").contains { _ in true }
            }
            #expect(error?.failure.code == .positionGone)
        }
    }

    @Test(arguments: [1_000_000, 100]) func `entries that a consumer has not read are kept, up to a bound`(
        unreadMax: Int
    )
        async throws
    {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = configuration("one")
        configuration.engine.unreadEntriesMax = unreadMax
        let node = try await Node.start(configuration, kinds: [Counter.self])
        try await node.waitUntilReady()
        let counters = try await node.entities(Counter.self, shards: 1)
        _ = try await counters["c"].send(Counter.Increment(by: 1))
        let consumer = counters.changes(as: "slow")
        var iterator = consumer.makeAsyncIterator()
        try await consumer.acknowledge(try #require(try await iterator.next()))
        for _ in 0..<400 { _ = try await counters["c"].send(Counter.Increment(by: 1)) }
        let shard = "counter/0"
        func first() throws -> UInt64 { try logs("one")[shard]?.lowerBound ?? 0 }
        guard unreadMax > 1_000 else {
            // A consumer that is too far behind gets an error, rather than filling the disk.
            while try first() < 200 { try await Task.sleep(for: .milliseconds(50)) }
            while await !node.concerns().contains(where: { $0.hasPrefix("consumer-stopped") }) {
                try await Task.sleep(for: .milliseconds(50))
            }
            await node.stop()
            return
        }
        // Long enough for several checks.
        try await Task.sleep(for: .seconds(5))
        #expect(try first() < 10)
        var last: Change<Counter>?
        for _ in 0..<400 { last = try await iterator.next() }
        try await consumer.acknowledge(try #require(last))
        while try first() < 200 {
            _ = try await counters["c"].send(Counter.Increment(by: 1))
            try await Task.sleep(for: .milliseconds(50))
        }
        await node.stop()
    }
}
