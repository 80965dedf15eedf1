import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import Synchronization
import TestSupport
import Testing

@testable import HoldfastOperations

/// An erasure overwrites old entries, so it also changes the moments before it.
@Suite(.queued, .endsIfHung) struct ErasureDuringCopyTests {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)")
        .path

    struct Payer: Entity {
        static let kind = "payer"
        static let commands: Commands<Self> = ["pay": Pay.self]

        enum Event: Codable { case paid }

        mutating func apply(_ event: Event) {}

        struct Pay: Command {
            var to: String

            func decide(_ payer: Payer) -> Decision<Event, Done> {
                Decision(.paid).tell(Counter.self, to, Counter.Increment(by: 1), refused: .ignore)
            }
        }
    }

    private func start(_ name: String) async throws -> Node {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration, kinds: [Counter.self, Payer.self])
        try await node.waitUntilReady()
        return node
    }

    /// The times of an entity's events in the journal of the node `one`.
    private func times(_ kind: String, _ id: String) throws -> [WallTime] {
        let reader = try JournalReader(file: "\(folder)/one/journal.db")
        defer { reader.close() }
        let shard = try #require(try reader.shards().first { $0.shard == "\(kind)/0" })
        return try reader.events(shard.group, entity: Array(id.utf8), after: 0, limit: 99).map(\.recordedAt)
    }

    @Test func `a backup includes an erasure that overwrites entries before they are copied`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one")
        let counter = try await node.entities(Counter.self, shards: 1)["c"]
        for _ in 0..<3 { try await counter.send(Counter.Increment(by: 1)) }
        try #require(try times("counter", "c").count == 3)
        let cluster = try await Cluster.connect(to: [node.address])
        var erasure: Task<UInt64, any Error>?
        _ = try await Backups.copy(
            cluster, into: "\(folder)/backup", within: hangLimit,
            released: {
                erasure = erasure ?? Task { try await counter.erase().revision }
                block("the overwriting") { (try? times("counter", "c"))?.isEmpty == true }
            }, copying: { _, _ in })
        await cluster.close()
        await node.stop()

        try Backups.restore("\(folder)/backup", to: "\(folder)/two", options: RestoreOptions().withoutList)
        let again = try await start("two")
        let receipt = try await again.entities(Counter.self, shards: 1)["c"].send(Counter.Increment(by: 1))
        #expect(receipt.revision == (try await #require(erasure).value) + 1)
        await again.stop()
    }

    @Test func `a backup counts the messages that are under way`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one")
        // The receiver's kind is not registered, so the message waits.
        let payer = try await node.entities(Payer.self, shards: 1)["alice"]
        let cluster = try await Cluster.connect(to: [node.address])
        for count in 0...1 {
            let taken = try await Backups.copy(
                cluster, into: "\(folder)/\(count)", within: hangLimit, copying: { _, _ in })
            #expect(taken.messagesUnderWay == count)
            try await payer.send(Payer.Pay(to: "bob"))
        }
        await cluster.close()
        await node.stop()
    }

    @Test func `a restore to an earlier moment keeps a message whose sender was erased later`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one")
        _ = try await node.entities(Counter.self, shards: 1)
        let payer = try await node.entities(Payer.self, shards: 1)["alice"]
        var (sent, arrived): ([WallTime], [WallTime]) = ([], [])
        // Until a message takes more than a millisecond.
        while sent.last == arrived.last {
            try await payer.send(Payer.Pay(to: "bob"))
            while try min(times("counter", "bob").count, times("payer", "alice").count) == sent.count {
                try await Task.sleep(for: .milliseconds(5))
            }
            (sent, arrived) = (try times("payer", "alice"), try times("counter", "bob"))
        }
        /// Whether the restore goes beyond the moment for a message.
        func addsEntries(until moment: WallTime?) throws -> Bool {
            let reader = try JournalReader(file: "\(folder)/one/journal.db")
            defer { reader.close() }
            return try Restoration(reader, until: moment).summary.notes != nil
        }
        #expect(try !addsEntries(until: sent.last))

        // Refused until the payer's shard has recorded the delivery.
        while (try? await payer.erase()) == nil { try await Task.sleep(for: .milliseconds(20)) }
        while try !times("payer", "alice").isEmpty { try await Task.sleep(for: .milliseconds(20)) }
        await node.stop()
        #expect(try addsEntries(until: sent.last) && !addsEntries(until: arrived.last))
        #expect(try !addsEntries(until: WallTime(milliseconds: sent[0].milliseconds - 1)))
        try Backups.restore(
            "\(folder)/one/journal.db", to: "\(folder)/two",
            options: RestoreOptions(until: sent.last.map(Moment.init)).withoutList)
        let again = try await start("two")
        #expect(try await again.entities(Counter.self, shards: 1)["bob"].state().revision == UInt64(arrived.count))
        await again.stop()
    }

    @Test func `a restore has its folder only when it is whole`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one")
        try await node.entities(Counter.self, shards: 1)["c"].send(Counter.Increment(by: 1))
        await node.stop()
        let target = "\(folder)/two"
        let sawFolder = Mutex<Set<Bool>>([])
        var options = RestoreOptions()
        options.progress = { _, _ in
            sawFolder.withLock { _ = $0.insert(FileManager.default.fileExists(atPath: target)) }
        }
        try Backups.restore("\(folder)/one/journal.db", to: target, options: options)
        #expect(sawFolder.withLock { $0 } == [false] && Paths.entries(in: folder).sorted() == ["one", "two"])
    }
}
