import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastNode
import TestSupport
import Testing

@testable import HoldfastCLI

/// Commands that reach a new node before it has registered its kinds.
@Suite(.queued, .endsIfHung) struct NewNodeTests {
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
            let reason = "is not registered in the cluster yet"
            let failure = try await withGrowingTimeout(from: .milliseconds(200)) { timeout in
                await #expect(throws: Failure.self) { try await cluster.counters(timeout: timeout) }
            } until: {
                $0?.code != .timedOut || $0?.message.contains(reason) == true
            }
            #expect(failure?.code == .timedOut && failure?.message.contains(reason) == true)
            async let counters = cluster.counters(timeout: hangLimit)
            _ = try await node.entities(Counter.self, shards: 1)
            #expect(try await counters["a"].send(Counter.Increment(by: 2)).reply == 2)
        }
    }

    @Test func `a stopped node is not ready`() async throws {
        try await withNode(running: []) { node, _ in
            await node.stop()
            await #expect(throws: NodeError.self) { try await node.waitUntilReady() }
        }
    }

    @Test func `an empty path is rejected as a data directory`() async {
        let error = await #expect(throws: NodeError.self) { try await Node.start(NodeConfiguration(dataDirectory: "")) }
        #expect(error?.message.contains("the path of the data directory is empty") == true)
    }

    @Test func `it does not wait for a node that runs no counters`() async throws {
        try await withNode(running: []) { _, cluster in
            let failure = await #expect(throws: Failure.self) { try await cluster.counters(timeout: hangLimit) }
            #expect(failure?.code == .unknownKind)
        }
    }
}
