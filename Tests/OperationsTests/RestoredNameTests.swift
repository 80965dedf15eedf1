import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastOperations
import HoldfastPrimitives
import HoldfastRaft
import TestSupport
import Testing

@testable import HoldfastNode

/// The first start of a restored node.
@Suite(.queued, .endsIfHung) final class RestoredNameTests: Sendable {
    private let folder = NSTemporaryDirectory() + "/holdfast-\(UUID().uuidString)"

    /// Leaves a cluster in "old", and its restore in "restored".
    init() async throws {
        let old = try await start("old", as: "first")
        _ = try await old.entities(Counter.self, shards: 1)["calls"].send(Counter.Increment(by: 7))
        let cluster = try await Cluster.connect(to: [old.address])
        try await Backups.take(of: cluster, to: "\(folder)/backup")
        await cluster.close()
        await old.stop()
        try Backups.restore("\(folder)/backup", to: "\(folder)/restored")
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    private func start(_ directory: String, as name: String, seed: Node? = nil) async throws -> Node {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(directory)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.name = name
        configuration.seeds = seed.map { [$0.address] } ?? []
        let node = try await Node.start(configuration, kinds: [Counter.self])
        try await node.waitUntilReady()
        return node
    }

    private func names(on node: Node) async throws -> [String] { try await node.clusterMap().members.map(\.name) }

    @Test func `it takes its configured name, so that the real node-1 can join`() async throws {
        let restored = try await start("restored", as: "node-2")
        let joined = try await start("joined", as: "node-1", seed: restored)
        for node in [restored, joined] { #expect(try await names(on: node) == ["node-2", "node-1"]) }
        #expect(try await joined.entities(Counter.self, shards: 1)["calls"].state().state.balance == 7)
        for node in [joined, restored] { await node.abandon() }

        let reader = try JournalReader(directory: "\(folder)/restored")
        defer { reader.close() }
        #expect(try reader.verify().isSound)
        #expect(try reader.replayDirectory().members.map(\.name) == ["node-2", "node-1"])
    }

    @Test(arguments: [("restored", "", "node-1"), ("restored", "db2", "db2"), ("old", "first", "first")])
    func `a later start keeps the name`(directory: String, first: String, kept: String) async throws {
        try await start(directory, as: first).abandon()
        let again = try await start(directory, as: "other")
        #expect(try await names(on: again) == [kept])
        await again.stop()
    }

    @Test func `a start that yields to the old cluster says which is outdated, and is not the first`() async throws {
        let old = try await start("old", as: "first")
        let error = try await #require(throws: NodeError.self) { try await start("restored", as: "db2", seed: old) }
        #expect(error.message.contains("was restored from that cluster, so the seed is outdated"), "\(error)")
        await old.stop()
        let restored = try await start("restored", as: "db3")
        #expect(try await names(on: restored) == ["db3"])
        await restored.stop()
    }

    @Test func `a node that has only copied the restored entries does not rename the founder`() throws {
        let file = try JournalFile.open(directory: "\(folder)/restored")
        var recovery = try file.recover()
        try file.close()
        var joined = recovery
        joined.identity.node = NodeID(2)
        joined.groups[0].descriptor.configuration = .none
        #expect(try RestoredName.change(to: "db2", in: &joined) == nil)
        #expect(try RestoredName.change(to: "db2", in: &recovery) != nil)
    }
}
