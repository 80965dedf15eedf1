import Foundation
import HoldfastJSON
import HoldfastNode
import HoldfastTesting
import TestSupport
import Testing

/// Runs code that the README and the guides show.
@Suite(.queued, .endsIfHung) struct GuideTests {
    private struct Enough: Error {}

    private struct Basket: Entity {
        static let kind = "basket"
        static let commands: Commands<Self> = [:]
        static let version: UInt32 = 2
        static let upcasts: Upcasts = [
            .rename("added", to: "itemAdded", in: 2),
            .change("itemAdded", in: 2) { $0["quantity"] = $0["quantity"] ?? 1 },
            .drop("viewed", in: 2),
        ]

        enum Event: Codable, Hashable { case itemAdded(quantity: Int) }
        func apply(_ event: Event) {}
    }

    @Test func `old events are renamed, completed and dropped`() throws {
        let basket = try EntityTester<Basket>(stored: [#"{"viewed":{}}"#, #"{"added":{}}"#], by: 1)
        #expect(basket.events == [.itemAdded(quantity: 1)])
    }

    @Test func `a node in the program's own process takes a deposit`() async throws {
        let folder = NSTemporaryDirectory() + "/holdfast-readme-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder)
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration)
        let accounts = try await node.entities(Account.self, shards: 10)
        let balance = try await accounts["alice"].deposit(cents: 500)
        #expect(balance == 500)
        await node.stop()
    }

    @Test func `a reader continues after its position, and a consumer gets every event`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Account.self], shards: 1) { cluster in
            let accounts = try await cluster.entities(Account.self)
            for id in ["a", "b", "c"] { try await accounts[id].deposit(cents: 1) }
            let first = try await accounts.changes().first { _ in true }
            let position = try #require(first?.position)
            var (seen, saved): ([String], [String]) = ([], [])
            func index(_ id: String, _: Account.Event) async throws {
                seen.append(id)
                if id == "c" { throw Enough() }
            }
            func save(_ position: String) async throws { saved.append(position) }
            func send(_ change: Change<Account>) async throws { try await index(change.id, change.event) }

            do {
                for try await change in accounts.changes(.after(position)) {
                    try await index(change.id, change.event)
                    if let position = change.position { try await save("\(position)") }
                }
            } catch is Enough {}
            #expect(seen == ["b", "c"] && saved.count == 1)

            seen = []
            do {
                let mailer = accounts.changes(as: "mailer")
                for try await change in mailer {
                    try await send(change)
                    try await mailer.acknowledge(change)
                }
            } catch is Enough {}
            #expect(seen == ["a", "b", "c"])
        }
    }
}
