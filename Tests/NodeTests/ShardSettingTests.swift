import Foundation
import Holdfast
import HoldfastEngine
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import InMemoryLogging
import Logging
import TestSupport
import Testing

/// What programs set about the memory of requests.
@Suite(.queued) struct ShardSettingTests {
    /// - Returns: the errors that the node has logged.
    @discardableResult
    private func run(_ settings: ShardSettings, _ body: (Node) async throws -> Void = { _ in }) async throws -> [String]
    {
        var configuration = NodeConfiguration(dataDirectory: NSTemporaryDirectory() + "/holdfast-\(UUID())")
        defer { try? FileManager.default.removeItem(atPath: configuration.dataDirectory) }
        configuration.listenAddress = "127.0.0.1:0"
        configuration.engine.shard = settings
        let log = InMemoryLogHandler()
        configuration.logger = Logger(label: "test") { _ in log }
        let node = try await Node.start(configuration)
        do { try await body(node) } catch { Issue.record(error) }
        await node.stop()
        return log.entries.filter { $0.level == .error }.map { "\($0.message)" }
    }

    private func windows(on node: Node) async throws -> [Int64?] {
        try await node.questions(about: Counter.kind).codes().map { try $0.code.get().keys.rememberSeconds }
    }

    @Test func `keysRememberedFor gives a shard its window before its first command`() async throws {
        var settings = ShardSettings()
        settings.keysRememberedFor = .seconds(4_000_000)
        let errors = try await run(settings) { node in
            try await node.entities(Counter.self, shards: 1)["a"].send(Counter.Increment(by: 1))
            #expect(try await windows(on: node) == [4_000_000])
        }
        #expect(errors.isEmpty)
    }

    @Test func `a kind is registered with its window, and receipts say what is replayed`() async throws {
        try await run(ShardSettings()) { node in
            let counters = try await node.entities(Counter.self, shards: 2, rememberKeysFor: .days(35))
            _ = try await node.entities(Counter.self, shards: 2, rememberKeysFor: .days(1))
            #expect(try await windows(on: node) == [3_024_000, 3_024_000])
            await #expect(throws: Failure.self) {
                try await node.entities(Counter.self, shards: 2, rememberKeysFor: .zero)
            }
            let first = try await counters["a"].send(Counter.Increment(by: 1), requestID: "k")
            let second = try await counters["a"].send(Counter.Increment(by: 1), requestID: "k")
            #expect(!first.isReplayed && second.isReplayed && first == second)
        }
    }
}
