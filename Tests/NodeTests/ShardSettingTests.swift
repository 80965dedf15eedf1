import Foundation
import Holdfast
import HoldfastEngine
import HoldfastPrimitives
import HoldfastShards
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

    @Test func `a node does not start for a program that relies on a longer memory of keys`() async throws {
        var configuration = NodeConfiguration(dataDirectory: NSTemporaryDirectory() + "/holdfast-\(UUID())")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.engine.shard = settings(keysFor: .seconds(86_400), sessionsMax: 10_000)
        let error = await #expect(throws: NodeError.self) { try await Node.start(configuration).stop() }
        #expect("\(String(describing: error))".contains("keysRememberedFor"))
        #expect(!FileManager.default.fileExists(atPath: configuration.dataDirectory))
    }

    @Test func `other values are named in a warning`() {
        let lower = settings(keysFor: .seconds(1), sessionsMax: 50_000)
        #expect(lower.refusal == nil && lower.ignored == ["sessionsMax", "keysRememberedFor"])
        #expect(settings(keysFor: .seconds(600), sessionsMax: 10_000).ignored.isEmpty)
    }
}
