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

/// Sets deprecated properties without the compiler's warning.
private protocol Remembering {
    var keysRememberedMin: Int { get set }
    var sessionsMax: Int { get set }
}

extension ShardSettings: Remembering {}

/// What programs set about the memory of requests.
@Suite(.queued) struct ShardSettingTests {
    private func settings(keysMin: Int = 100_000, sessionsMax: Int = 10_000) -> ShardSettings {
        var settings: any Remembering = ShardSettings()
        (settings.keysRememberedMin, settings.sessionsMax) = (keysMin, sessionsMax)
        return settings as! ShardSettings
    }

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
        try await node.questions(about: Counter.kind).codes().map { try $0.code.get().keys?.rememberSeconds }
    }

    @Test func `keysRememberedFor gives a shard its window before its first command`() async throws {
        var settings = ShardSettings()
        settings.keysRememberedFor = .seconds(86_400)
        let errors = try await run(settings) { node in
            try await node.entities(Counter.self, shards: 1)["a"].send(Counter.Increment(by: 1))
            #expect(try await windows(on: node) == [86_400])
        }
        #expect(errors.isEmpty && settings.ignored.isEmpty)
        #expect(settings.keyWindowProblem(floor: FormatVersion.third)?.contains("cluster finalize") == true)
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

    @Test func `a program that relies on a larger number of keys starts, with a warning about the consequence`()
        async throws
    {
        #expect(try await run(settings(keysMin: 200_000)).contains { $0.contains("applied twice") })
    }

    @Test func `ignored settings are named in a warning`() {
        let lower = settings(keysMin: 1, sessionsMax: 50_000)
        #expect(lower.keyWindowProblem(floor: FormatVersion.newest) == nil)
        #expect(lower.ignored == ["sessionsMax", "keysRememberedMin"] && settings().ignored.isEmpty)
    }
}
