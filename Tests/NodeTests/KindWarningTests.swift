import Foundation
import Holdfast
import InMemoryLogging
import Logging
import TestSupport
import Testing

@Suite(.queued, .endsIfHung) struct KindWarningTests {
    private struct Purse: Entity {
        static let kind = "purse"
        static let commands: Commands<Self> = ["put": Put.self]
        var tips: Int?
        enum Event: Codable { case deposited(cents: Int, tip: Int?) }
        mutating func apply(_: Event) { tips = 5 }

        struct Put: Command {
            func decide(_: Purse) -> Decision<Event, Done> { Decision(.deposited(cents: 100, tip: 5)) }
        }
    }

    private struct Renamed: Entity {
        static let kind = "purse"
        static let commands: Commands<Self> = [:]
        static let version: UInt32 = 2
        /// Nodes trust a closure, which may still leave a field unread.
        static let upcasts: Upcasts = [.change("deposited", in: 2) { _ in }]
        var cents = 0
        enum Event: Codable { case deposited(cents: Int, gratuity: Int?) }
        mutating func apply(_ event: Event) { if case .deposited(let amount, _) = event { cents += amount } }
    }

    private struct Customer: Entity {
        static let kind = "customer"
        static let commands: Commands<Self> = [:]
        var token = UUID()
        func apply(_: Int) {}
    }

    private let directory = NSTemporaryDirectory() + "/holdfast-\(UUID().uuidString)"
    private let log = InMemoryLogHandler()

    private func start(_ kind: any Entity.Type, taggedKinds: Set<String> = []) async throws -> Node {
        var configuration = NodeConfiguration(dataDirectory: directory)
        configuration.listenAddress = "127.0.0.1:0"
        configuration.taggedKinds = taggedKinds
        configuration.createsKindsWithoutTags = true
        configuration.logger = Logger(label: "test") { _ in log }
        let node = try await Node.start(configuration, kinds: [kind])
        try await node.waitUntilReady()
        return node
    }

    private func warnings(_ key: String) -> [String] {
        log.entries.filter { $0.level == .warning }.compactMap { $0.metadata[key]?.description }
    }

    @Test func `a node warns once about a stored field that it does not read, and keeps serving`() async throws {
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let old = try await start(Purse.self)
        for _ in 1...3 { _ = try await old.entities(Purse.self, shards: 1)["a"].send(Purse.Put()) }
        await old.stop()
        #expect(warnings("field") == [])
        let new = try await start(Renamed.self)
        #expect(try await new.entities(Renamed.self)["a"].state().state.cents == 300)
        await new.stop()
        #expect(warnings("field") == ["deposited.tip"])
    }

    @Test func `a node warns about the names in taggedKinds that have no effect`() async throws {
        defer { try? FileManager.default.removeItem(atPath: directory) }
        func tagWarnings() -> [String] {
            log.entries.filter { $0.level == .warning && $0.message.description.contains("tag") }.map {
                "\($0.metadata["kind"] ?? ""): \($0.message)"
            }
        }
        let old = try await start(Purse.self)
        _ = try await old.entities(Purse.self, shards: 1)
        await old.stop()
        let new = try await start(Customer.self, taggedKinds: ["customer", "purse", "wallet"])
        try await wait("the warning about the last name") { tagWarnings().contains { $0.hasPrefix("wallet") } }
        await new.stop()
        #expect(
            tagWarnings() == [
                "purse: the kind exists without tags, so atomic requests fail; only a restore can add tags",
                "wallet: taggedKinds names a kind that neither this node nor the cluster has; check its spelling",
            ])
    }

    @Test func `a node warns about an initial state that differs between two calls`() async throws {
        defer { try? FileManager.default.removeItem(atPath: directory) }
        try await start(Customer.self).stop()
        #expect(warnings("reason").contains { $0.hasPrefix("`Customer()` returned") })
    }
}
