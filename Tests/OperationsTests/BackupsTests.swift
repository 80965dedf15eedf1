import Foundation
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import TestSupport
import Testing

/// Backups made by a program, without the command line.
@Suite(.queued, .endsIfHung) struct BackupsTests {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)")
        .path

    private func start(_ name: String) async throws -> Node {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration, kinds: [Counter.self])
        try await node.waitUntilReady()
        return node
    }

    @Test func `a cluster is restored from its backup unchanged`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let node = try await start("one")
        let counters = try await node.entities(Counter.self, shards: 3)
        for number in 1...20 { _ = try await counters["c\(number % 4)"].send(Counter.Increment(by: Int64(number))) }
        let cluster = try await Cluster.connect(to: [node.address])
        let manifest = try await Backups.take(of: cluster, to: "\(folder)/backup")
        #expect(manifest.shards.count == 3)
        let late = try await counters["c0"].send(Counter.Increment(by: 1_000))
        await cluster.close()
        await node.stop()

        try Backups.verify("\(folder)/backup", kinds: [Counter.self])
        try Backups.restore("\(folder)/backup", to: "\(folder)/two")
        let again = try await start("two")
        let restored = try await again.entities(Counter.self, shards: 3)
        #expect(try await restored["c0"].ask(Counter.Balance()) == late.reply - 1_000)
        await again.stop()

        // Existing folders are not replaced, and a damaged backup leaves nothing behind.
        #expect(throws: OperationFailure.self) { try Backups.restore("\(folder)/backup", to: "\(folder)/two") }
        let file = try #require(FileHandle(forUpdatingAtPath: "\(folder)/backup/shards.db"))
        try file.truncate(atOffset: 8_192)
        try file.close()
        let failure = #expect(throws: OperationFailure.self) {
            try Backups.restore("\(folder)/backup", to: "\(folder)/three")
        }
        #expect(failure?.kind == .journal && failure?.code == "corrupt")
        #expect(!FileManager.default.fileExists(atPath: "\(folder)/three"))
    }
}
