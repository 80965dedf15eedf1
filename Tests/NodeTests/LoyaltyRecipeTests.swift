import Holdfast
import TestSupport
import Testing

/// The manual's consumer that sends a command for each event.
@Suite(.queued, .endsIfHung) struct LoyaltyRecipeTests {
    private struct Order: Entity {
        static let kind = "order"
        static let commands: Commands<Self> = ["place": Place.self]

        enum Event: Codable, Sendable { case placed, invoiced }
        func apply(_: Event) {}

        struct Place: Command {
            func decide(_: Order) -> Decision<Event, Int> { Decision(events: [.placed, .invoiced], reply: 0) }
        }
    }

    private struct Points: Entity {
        static let kind = "points"
        static let commands: Commands<Self> = ["award": Award.self]

        var total = 0

        enum Event: Codable, Sendable { case awarded(points: Int) }
        mutating func apply(_ event: Event) { if case .awarded(let points) = event { total += points } }

        struct Award: Command {
            var points: Int
            func decide(_: Points) -> Decision<Event, Int> { Decision(.awarded(points: points), reply: points) }
        }
    }

    @Test func `each order counts once, even if an earlier handler has sent another command for it`() async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration(), kinds: [Order.self, Points.self]) { node in
            var orders = try await node.entities(Order.self, shards: 1)
            var awards = try await node.entities(Points.self, shards: 1)
            (orders.timeout, awards.timeout) = (hangLimit, hangLimit)
            let points = awards
            for id in ["a", "b"] { try await orders[id].send(Order.Place()) }
            let earlier = try #require(try await orders.changes(as: "loyalty").first { _ in true })
            try await points["all"].send(Points.Award(points: 10), requestID: earlier.key)
            // Otherwise the service would wait for that reader.
            try await node.consumers(timeout: hangLimit).delete("loyalty")

            let placed = orders.changes(as: "loyalty", types: ["placed"])
            let loyalty = ConsumerService(placed, acknowledging: .inBatches) { change in
                try await points["all"].matchingKeyOnly().send(Points.Award(points: 1), requestID: change.key)
            }
            let task = Task { try await loyalty.run() }
            try await wait("the second order's points") { try await points["all"].state().revision >= 2 }
            task.cancel()
            _ = await task.result
            #expect(try await points["all"].state().state.total == 11)
        }
    }
}
