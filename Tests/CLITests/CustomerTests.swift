import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastCLI

/// The commands that bill and erase a customer who has both counters and ledgers.
@Suite(.queued, .endsIfHung) struct CustomerTests {
    private struct Shop {
        var node: Node
        var counters: EntityCollection<Counter>
        var ledgers: EntityCollection<Ledger>

        func erase(_ line: String) async throws {
            let words = line.split(separator: " ").map(String.init) + ["--connect", node.address, "--json"]
            try await EntityErase.parse(words).run()
        }

        /// The numbers of counters and ledgers.
        func counts() async throws -> [Int] { [try await counters.count(), try await ledgers.count()] }
    }

    private func withShop(tagged: Set<String>, _ body: (Shop) async throws -> Void) async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("shop-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder)
        configuration.listenAddress = "127.0.0.1:0"
        configuration.logger = .silent
        configuration.taggedKinds = tagged
        configuration.createsKindsWithoutTags = true
        let node = try await Node.start(configuration, kinds: [Counter.self, Ledger.self])
        try await node.waitUntilReady()
        let shop = Shop(
            node: node, counters: try await node.entities(Counter.self, shards: 2),
            ledgers: try await node.entities(Ledger.self, shards: 2))
        for tag in ["@acme", "@acme-labs"] {
            try await shop.counters["rate:\(tag)"].send(Counter.Increment(by: 1))
            for id in ["credit:\(tag)", "usage:\(tag):1"] { try await shop.ledgers[id].send(Ledger.Add(by: 1)) }
        }
        try await body(shop)
        await node.stop()
    }

    @Test func `an erasure without a kind covers every kind with tags, after one confirmation`() async throws {
        try await withShop(tagged: ["counter", "ledger"]) { shop in
            let preview = await #expect(throws: CommandFailure.self) { try await shop.erase("--tag @acme") }
            for part in ["counter: 1 of 2", "ledger: 2 of 4", "--yes --count 3"] {
                #expect(preview?.message.contains(part) == true)
            }
            let mismatch = await #expect(throws: Failure.self) { try await shop.erase("--tag @acme --yes --count 1") }
            #expect(mismatch?.code.rawValue == "count-mismatch")
            #expect(try await shop.counts() == [2, 4])
            try await shop.erase("--tag @acme --yes --count 3")
            #expect(try await shop.counts() == [1, 2])
            try await shop.erase("--tag @acme --yes")
            #expect(try await shop.counts() == [1, 2])
        }
    }

    @Test func `an erasure with a kind covers only that kind, and names the others`() async throws {
        try await withShop(tagged: ["counter", "ledger"]) { shop in
            try await shop.erase("--tag @acme-labs counter --yes")
            #expect(try await shop.counts() == [1, 4])
            #expect(try await shop.counters.prepareErasure(tag: "@acme").erase().otherKinds == ["ledger"])
            #expect(try await shop.ledgers.prepareErasure(tag: "@acme").erase().otherKinds == nil)
        }
    }

    @Test(arguments: [[], ["ledger"]] as [Set<String>])
    func `an erasure without a kind covers the kinds without tags too`(tagged: Set<String>) async throws {
        try await withShop(tagged: tagged) { shop in
            try await shop.erase("--tag @acme --yes")
            #expect(try await shop.counts() == [1, 2])
        }
    }

    @Test(arguments: [[], ["--prefix", "a"], ["--where", "true"], ["--tag", "@a", "--where", "true"]])
    func `only a tag can be erased without a kind`(words: [String]) {
        #expect(throws: (any Error).self) { try EntityErase.parse(words + ["--yes"]) }
    }

    @Test func `a statement for a period fails if trimmed events may be in it`() throws {
        func isAccepted(_ words: [String], trimmed: UInt64? = 7, next: Int64?) throws -> Bool {
            let statement = try LedgerStatement.parse(["credit"] + words)
            return (try? statement.requireWholePeriod(trimmedThrough: trimmed, nextTime: next)) != nil
        }
        let (time, start) = ("2020-01-01T00:00:00Z", Int64(1_577_836_800_000))
        #expect(try isAccepted([], next: start))
        #expect(try isAccepted(["--since", time], trimmed: nil, next: start))
        #expect(try isAccepted(["--since", time], next: start - 1))
        #expect(try !isAccepted(["--since", time], next: start))
        #expect(try !isAccepted(["--since", time], next: nil))
        #expect(try !isAccepted(["--until", time], next: start - 1))
    }

    @Test func `a tag is recorded as erased only when it is confirmed, and only in the kinds that are erased`()
        async throws
    {
        try await withShop(tagged: ["counter", "ledger"]) { shop in
            func kinds() async throws -> [String?] {
                try await shop.node.erasures().shards.map { ShardID($0.shard)?.kind }
            }
            try await shop.erase("--tag @gone")
            try await shop.erase("ledger --tag @gone --prefix credit: --yes")
            #expect(try await kinds() == [])
            try await shop.erase("ledger --tag @gone --yes")
            #expect(try await kinds() == ["ledger"])
            #expect(try await shop.node.erasures().count == 0)
        }
    }

    @Test func `a statement of an erased ledger fails until its ID is used again`() async throws {
        try await withShop(tagged: ["ledger"]) { shop in
            let statement = try LedgerStatement.parse(["credit:@acme", "--connect", shop.node.address])
            try await shop.erase("--tag @acme --yes")
            let failure = await #expect(throws: Failure.self) { try await statement.run() }
            #expect(failure?.code == .erased)
            try await shop.ledgers["credit:@acme"].send(Ledger.Add(by: 1))
            try await statement.run()
        }
    }

    @Test func `a statement names a call by its key once it is settled`() throws {
        func settled(_ hold: String, key: String) throws -> EntityEvent {
            let event = Ledger.Event.settled(
                by: -1, balance: 0, hold: hold, estimate: -1, late: nil, note: nil, from: nil, also: nil)
            return EntityEvent(
                revision: 1, index: .zero, term: .zero, event: try JSONText(try JSON.encode(event)), requestID: key,
                recordedAt: 0)
        }
        let keys = try CallKeys(settledIn: [
            settled("attempt~a~1", key: "settle:call-1"), settled("attempt~b~1", key: "random"),
            settled("cart-1", key: "settle:order-1"),
        ])
        let labels = ["attempt~a~1", "attempt~a~2", "attempt~b~1", "cart-1"].map(keys.label)
        #expect(labels == ["call call-1", "call call-1", "hold attempt~b~1", "hold cart-1"])
    }
}
