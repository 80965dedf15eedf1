import CoreMetrics
import Foundation
import HoldfastGateway
import HoldfastNode
import TestSupport
import Testing

import struct HoldfastEntities.Counter

/// No gateway runs here; its registry only stands in for an application's swift-metrics backend.
@Suite(.queued, .endsIfHung) struct EmbeddedMetricsTests {
    @Test func `a node reports counters, gauges and histograms to swift-metrics`() async throws {
        var configuration = NodeConfiguration(dataDirectory: NSTemporaryDirectory() + "/holdfast-\(UUID().uuidString)")
        defer { try? FileManager.default.removeItem(atPath: configuration.dataDirectory) }
        configuration.listenAddress = "127.0.0.1:0"
        let registry = TelemetryRegistry()
        func value(of series: String) -> Int? {
            var exposition = Exposition()
            registry.write(to: &exposition)
            let line = exposition.text.split(separator: "\n").first { $0.hasPrefix(series) }
            return line.flatMap { Int($0.dropFirst(series.count + 1)) }
        }

        let node = try await withMetricsFactory(registry) { try await Node.start(configuration) }
        let counter = try await node.entities(Counter.self, shards: 2)["alice"]
        let commands = #"holdfast_commands_total{kind="counter",node="1",outcome="committed"}"#
        let replicas = #"holdfast_replicas{node="1"}"#
        for count in 1...2 {
            try await counter.send(Counter.Increment(by: 1))
            try await wait("the command is reported") { value(of: commands) == count && value(of: replicas) == 3 }
        }
        await node.stop()
        let commits = try #require(value(of: #"holdfast_commit_seconds_count{node="1"}"#))
        #expect(commits > 0 && value(of: #"holdfast_commit_seconds_bucket{le="+Inf",node="1"}"#) == commits)
        #expect(value(of: commands) == 2 && value(of: replicas) == 0)
    }
}
