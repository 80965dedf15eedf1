import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastNode
import TestSupport
import Testing

@testable import HoldfastCLI

/// Commands that reach a new node before it has registered its kinds.
@Suite(.queued, .timeLimit(.minutes(1))) struct NewNodeTests {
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
            // Only a call that has seen the kind missing, and has then waited for it, fails with this reason.
            try await wait("a call that waits for the kind") {
                let failure = await #expect(throws: Failure.self) {
                    try await cluster.counters(timeout: .milliseconds(200))
                }
                try #require(failure?.code == .timedOut)
                return failure?.message.contains("is not registered in the cluster yet") == true
            }
            async let counters = cluster.counters(timeout: .seconds(30))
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
