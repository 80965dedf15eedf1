import Foundation
import HoldfastEntities
import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastGateway
@testable import HoldfastNode

/// Events that older code has stored, as today's program calls them.
@Suite(.queued, .endsIfHung) struct EventFormTests {
    /// What was stored under "added", "paidAndSent" and "viewed".
    private struct Old: Entity {
        static let kind = "order"
        static let commands: Commands<Self> = ["record": Record.self]
        var count = 0

        enum Event: Codable, Sendable {
            case added(sku: String)
            case paidAndSent(cents: Int)
            case viewed
        }
        mutating func apply(_: Event) { count += 1 }

        struct Record: Command {
            var events: [Event]
            func decide(_: Old) -> Decision<Event, Bool> { Decision(events: events, reply: true) }
        }
    }

    private struct New: Entity {
        static let kind = "order"
        static let version: UInt32 = 2
        static let upcasts: Upcasts = [
            .rename("added", to: "itemAdded", in: 2),
            .split("paidAndSent", in: 2) { [("paid", $0), ("sent", [:])] },
            .drop("viewed", in: 2),
        ]
        static let commands: Commands<Self> = ["add": Add.self]
        var count = 0

        enum Event: Codable, Hashable, Sendable {
            case itemAdded(sku: String)
            case paid(cents: Int)
            case sent
        }
        mutating func apply(_: Event) { count += 1 }

        struct Add: Command {
            var sku: String
            func decide(_: New) -> Decision<Event, Bool> { Decision(.itemAdded(sku: sku), reply: true) }
        }
    }

    /// A node whose program calls events otherwise than the one before it.
    private func run(_ body: @escaping @Sendable (Node, _ address: String) async throws -> Void) async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("gateway-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let old = try await Node.start(GatewayStage.configuration("a", folder), kinds: [Old.self])
        try await old.waitUntilReady()
        let before = try await old.entities(Old.self, shards: 1)
        _ = try await before["a"].send(
            Old.Record(events: [.viewed, .added(sku: "x"), .paidAndSent(cents: 5), .viewed, .added(sku: "y")]))
        await old.stop()

        let node = try await Node.start(GatewayStage.configuration("a", folder), kinds: [New.self])
        do {
            try await node.waitUntilReady()
            _ = try await node.entities(New.self)["a"].send(New.Add(sku: "z"))
            try await GatewayStage.run(node) { try await body(node, $0) }
        } catch {
            await node.stop()
            throw error
        }
        await node.stop()
    }

    private static func types(_ answer: HTTPAnswer) -> [String] {
        answer.json["events"]?.array?.map { $0["type"]?.string ?? "?" } ?? []
    }

    @Test func `a filter by current event names also finds events stored under older names`() async throws {
        try await run { node, _ in
            let orders = try await node.entities(New.self)
            let wanted: [([String], [New.Event])] = [
                (["itemAdded"], [.itemAdded(sku: "x"), .itemAdded(sku: "y"), .itemAdded(sku: "z")]),
                (["sent"], [.sent]),
                ([], [.itemAdded(sku: "x"), .paid(cents: 5), .sent, .itemAdded(sku: "y"), .itemAdded(sku: "z")]),
            ]
            for (types, events) in wanted {
                var seen: [New.Event] = []
                for try await change in orders.changes(types: types) {
                    seen.append(change.event)
                    if seen.count == events.count { break }
                }
                #expect(seen == events)
            }
            let consumer = orders.changes(as: "packer", types: ["itemAdded"])
            var seen: [New.Event] = []
            for try await change in consumer {
                seen.append(change.event)
                try await consumer.acknowledge(change)
                if seen.count == 3 { break }
            }
            #expect(seen == wanted[0].1)
        }
    }

    @Test func `a feed over HTTP uses current event names, whatever is stored`() async throws {
        try await run { _, address in
            for (query, expected) in [
                ("type=itemAdded", ["itemAdded", "itemAdded", "itemAdded"]), ("type=sent", ["sent"]),
                ("type=added", ["itemAdded", "itemAdded", "itemAdded"]),
                ("type=viewed,paidAndSent", []), ("", ["itemAdded", "paid", "sent", "itemAdded", "itemAdded"]),
            ] {
                for limit in [1, 2, 100] {
                    var (found, more, position) = ([String](), true, "")
                    while more {
                        let page = try await HTTPAnswer.to(
                            "GET", "/v1/events/order?limit=\(limit)&\(query)\(position)", at: address)
                        #expect(page.status == 200, "\(page)")
                        found += Self.types(page)
                        more = page.json["more"]?.bool ?? false
                        position = (query.isEmpty ? "" : "&") + "after=\(page.json["position"]?.string ?? "")"
                    }
                    #expect(found == expected, "\(query) in pages of \(limit)")
                }
            }
        }
    }

    @Test func `an entity's events use current names, and dropped events are not reported as a gap`() async throws {
        try await run { _, address in
            let path = "/v1/entities/order/a/events"
            let all = try await HTTPAnswer.to("GET", path, at: address)
            #expect(Self.types(all) == ["itemAdded", "paid", "sent", "itemAdded", "itemAdded"], "\(all)")
            let revisions = all.json["events"]?.array?.map { $0["revision"]?.integer ?? 0 }
            #expect(revisions == [2, 3, 3, 5, 6])
            let rest = try await HTTPAnswer.to("GET", "\(path)?after=3", at: address)
            #expect(rest.status == 200 && Self.types(rest) == ["itemAdded", "itemAdded"], "\(rest)")
            let past = try await HTTPAnswer.to("GET", "/v1/entities/order/a?revision=3", at: address)
            #expect(past.json["state"]?["count"]?.integer == 3, "\(past)")
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send("GET \(path) HTTP/1.1\r\nHost: h\r\nAccept: text/event-stream\r\n\r\n")
                #expect(try await reader.read(until: "id: 6\n"))
                let text = String(decoding: reader.received, as: UTF8.self)
                #expect(text.contains(#""type":"sent""#) && !text.contains("added\""), "\(text)")
                // Who is lost between the parts of an event has all of them again.
                let ids = text.split(whereSeparator: \.isNewline).filter { $0.hasPrefix("id: ") }
                #expect(ids == ["id: 2", "id: 3", "id: 5", "id: 6"])
            }
        }
    }
}
