import Foundation
import HoldfastEntities
import HoldfastJournal
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import HoldfastShards
import TestSupport
import Testing

/// `holdfast` has the code of ledgers, and is also used on the data of applications.
@Suite(.queued, .endsIfHung) struct ApplicableKindsTests {
    private struct OwnLedger: Entity {
        static let kind = "ledger"
        static let commands: Commands<Self> = ["add": Add.self]
        enum Event: Codable, Sendable { case added(by: Int64, balance: Int64) }
        var lines = 0
        mutating func apply(_ event: Event) { lines += 1 }

        struct Add: Command {
            func decide(_ ledger: OwnLedger) -> Decision<Event, Done> { Decision(.added(by: 1, balance: 1)) }
        }
    }

    /// The kinds that apply to a node's journal, which has checkpoints, and to a cluster's backup, which has none.
    private func applicable<C: Command>(after command: C) async throws -> [[String]] {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("kinds-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/node")
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration, kinds: [C.Target.self])
        try await node.waitUntilReady()
        try await node.entities(C.Target.self, shards: 2)["a"].send(command)
        let cluster = try await Cluster.connect(to: [node.address])
        _ = try await Backups.take(of: cluster, to: "\(folder)/backup")
        await cluster.close()
        await node.stop()
        let readers = [try JournalReader(directory: "\(folder)/node"), try BackupSource("\(folder)/backup").reader]
        defer { for reader in readers { reader.close() } }
        return try readers.map { try $0.applicable(KindRuntime.withForms([Counter.self, Ledger.self])).map(\.name) }
    }

    @Test func `the built-in ledgers are replayed`() async throws {
        #expect(try await applicable(after: Ledger.Add(by: 1)) == [["counter", "ledger"], ["counter", "ledger"]])
    }

    @Test func `an application's kind of that name is not`() async throws {
        #expect(try await applicable(after: OwnLedger.Add()) == [["counter"], ["counter"]])
    }
}
