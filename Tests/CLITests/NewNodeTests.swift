import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastNode
import Testing

@testable import HoldfastCLI

/// Commands that reach a new node before it has registered its kinds.
@Suite(.timeLimit(.minutes(1))) struct NewNodeTests {
    private func withNode(running kinds: [any Entity.Type], _ body: (Node, Cluster) async throws -> Void) async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("new-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder)
        (configuration.listenAddress, configuration.logger) = ("127.0.0.1:0", .silent)
        let node = try await Node.start(configuration, kinds: kinds)
        try await node.waitUntilReady()
        try await ClusterOptions.parse(["--connect", node.address]).withCluster { try await body(node, $0) }
        await node.stop()
    }

    @Test func `a counter's command waits until the node has registered counters`() async throws {
        try await withNode(running: [Counter.self]) { node, cluster in
            async let counters = cluster.counters(timeout: .seconds(30))
            try await Task.sleep(for: .milliseconds(300))
            _ = try await node.entities(Counter.self, shards: 1)
            #expect(try await counters["a"].send(Counter.Increment(by: 2)).reply == 2)
        }
    }

    @Test func `it does not wait for a node that runs no counters`() async throws {
        try await withNode(running: []) { _, cluster in
            let failure = await #expect(throws: Failure.self) { try await cluster.counters(timeout: .seconds(30)) }
            #expect(failure?.code == .unknownKind)
        }
    }
}
