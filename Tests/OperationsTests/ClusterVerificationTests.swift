import Foundation
import HoldfastEntities
import HoldfastNode
import TestSupport
import Testing

@testable import HoldfastOperations

/// What `journal verify --connect` reports if replicas have equal logs but different states.
@Suite(.queued, .endsIfHung)
struct ClusterVerificationTests {
    private protocol Code { static var factor: Int { get } }
    private enum Sound: Code { static let factor = 1 }
    /// `apply` was changed without raising the version.
    private enum Careless: Code { static let factor = 10 }

    private struct Basket<Program: Code>: Entity {
        static var kind: String { "basket" }
        static var commands: Commands<Self> { ["add": Add<Program>.self] }
        var count = 0
        mutating func apply(_ event: Int) { count += event * Program.factor }
    }

    private struct Add<Program: Code>: Command {
        func decide(_ basket: Basket<Program>) -> Decision<Int, Int> { Decision(1, reply: basket.count) }
    }

    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)")
        .path

    private func start(_ name: String, _ kind: any Entity.Type, seeds: [String] = []) async throws -> Node {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.name = name
        configuration.seeds = seeds
        return try await Node.start(configuration, kinds: [kind])
    }

    private func verify(_ node: Node) async throws -> ClusterVerification.Report {
        let cluster = try await Cluster.connect(to: [node.address])
        let report = try await ClusterVerification(cluster, isQuick: false, limit: hangLimit).run()
        await cluster.close()
        return report
    }

    @Test func `verification names the entities whose states differ, and how to repair them`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let one = try await start("one", Basket<Sound>.self)
        try await one.waitUntilReady()
        let two = try await start("two", Basket<Sound>.self, seeds: [one.address])
        var three = try await start("three", Basket<Careless>.self, seeds: [one.address])
        try await one.waitFor(members: 3)
        let baskets = try await one.entities(Basket<Sound>.self, shards: 1)
        try await one.waitUntilSettled()
        for name in ["a", "b"] { _ = try await baskets[name].send(Add()) }

        let report = try await verify(one)
        #expect(report.problems.isEmpty && report.unchecked.isEmpty && !report.sound, "\(report)")
        #expect(report.differing == ["basket/a", "basket/b"])
        let failure = #expect(throws: OperationFailure.self) { try report.check() }
        #expect(failure.map { "\($0)".contains("entity rebuild") } ?? false, "\(String(describing: failure))")

        await three.stop()
        three = try await start("three", Basket<Sound>.self, seeds: [one.address])
        try await three.waitUntilReady()
        try await one.waitUntilSettled()
        _ = try await one.rebuildStates(nil, of: "basket")
        let repaired = try await verify(one)
        #expect(repaired.sound && repaired.differing.isEmpty, "\(repaired)")
        for node in [three, two, one] { await node.stop() }
    }
}
