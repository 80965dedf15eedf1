import Foundation
import Holdfast
import HoldfastEngine
import HoldfastPrimitives
import HoldfastProtocol
import Testing

@Suite(.timeLimit(.minutes(1)))
struct StatusTests {
    @Test func `shards that have lost their majority are shown without an owner`() async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        func start(_ name: String, seeds: [String]) async throws -> Node {
            var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
            configuration.listenAddress = "127.0.0.1:0"
            configuration.seeds = seeds
            configuration.engine.fullReportInterval = .milliseconds(400)
            return try await Node.start(configuration, kinds: [Counter.self])
        }
        let one = try await start("one", seeds: [])
        _ = try await one.entities(Counter.self, shards: 4)
        let two = try await start("two", seeds: [one.address])
        try await one.waitFor(members: 2)
        try await one.waitUntilSettled()
        func owned() async throws -> [String] { try await one.status().shards.filter { $0.owner != nil }.map(\.shard) }

        await two.abandon()
        let end = ContinuousClock.now + .seconds(15)
        while try await owned().count > 1, ContinuousClock.now < end { try await Task.sleep(for: .milliseconds(50)) }
        // The directory of two members has one voter.
        #expect(try await owned() == ["directory"])
        await one.stop()
    }
}
