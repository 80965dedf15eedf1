import Foundation
import Holdfast
import HoldfastEngine
import HoldfastPrimitives
import HoldfastShards
import InMemoryLogging
import Logging
import Testing

/// Sets deprecated properties without the compiler's warning.
private protocol Remembering {
    var keysRememberedFor: Span { get set }
    var sessionsMax: Int { get set }
}

extension ShardSettings: Remembering {}

/// The settings of release 0.2 that are constants of the format.
@Suite struct ShardSettingTests {
    private func settings(keysFor: Span, sessionsMax: Int) -> ShardSettings {
        var settings: any Remembering = ShardSettings()
        (settings.keysRememberedFor, settings.sessionsMax) = (keysFor, sessionsMax)
        return settings as! ShardSettings
    }

    @Test func `a program that relies on a longer memory of keys starts, and is told the consequence`() async throws {
        var configuration = NodeConfiguration(dataDirectory: NSTemporaryDirectory() + "/holdfast-\(UUID())")
        defer { try? FileManager.default.removeItem(atPath: configuration.dataDirectory) }
        configuration.listenAddress = "127.0.0.1:0"
        configuration.engine.shard = settings(keysFor: .seconds(86_400), sessionsMax: 10_000)
        let log = InMemoryLogHandler()
        configuration.logger = Logger(label: "test") { _ in log }
        try await Node.start(configuration).stop()
        #expect(log.entries.contains { $0.level == .error && "\($0.message)".contains("applied twice") })
    }

    @Test func `other values are named in a warning`() {
        let lower = settings(keysFor: .seconds(1), sessionsMax: 50_000)
        #expect(lower.keyWindowProblem == nil && lower.ignored == ["sessionsMax", "keysRememberedFor"])
        #expect(settings(keysFor: .seconds(600), sessionsMax: 10_000).ignored.isEmpty)
    }
}
