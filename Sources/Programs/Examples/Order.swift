import Holdfast

/// An order that expires unless it is paid in time, and sends a receipt when it is.
struct Order: Entity {
    static let kind = "order"
    static let commands: Commands<Self> = ["place": Place.self, "pay": Pay.self, "expire": Expire.self]

    var items: [Item] = []
    var total: Int64 = 0
    /// Nil until it is placed.
    var status: Status?

    struct Item: Codable, Hashable, Sendable {
        var sku: String
        var quantity: Int64
        /// The price of one piece.
        var cents: Int64
    }

    enum Status: String, Codable, Sendable { case placed, paid, expired }

    enum Event: Codable, Hashable, Sendable {
        case placed(items: [Item], total: Int64)
        case paid(cents: Int64)
        case expired
    }

    mutating func apply(_ event: Event) {
        switch event {
        case .placed(let items, let total): (self.items, self.total, status) = (items, total, .placed)
        case .paid: status = .paid
        case .expired: status = .expired
        }
    }
}

extension Order {
    /// Replies with the total.
    struct Place: Command {
        var items: [Item]
        var expiresAfterMilliseconds: Int64

        func decide(_ order: Order) throws(Denial) -> Decision<Event, Int64> {
            guard order.status == nil else { throw .alreadyPlaced }
            guard !items.isEmpty, expiresAfterMilliseconds >= 0 else { throw .malformed }
            var total: Int64 = 0
            for item in items {
                let (price, isOver) = item.quantity.multipliedReportingOverflow(by: item.cents)
                let (sum, isTooMuch) = total.addingReportingOverflow(price)
                guard item.quantity > 0, item.cents >= 0, !isOver, !isTooMuch else { throw .malformed }
                total = sum
            }
            return Decision(.placed(items: items, total: total), reply: total)
                .after(.milliseconds(expiresAfterMilliseconds), as: "expiry", send: Expire())
        }
    }

    /// Requires exactly the total.
    struct Pay: Command {
        var cents: Int64

        func decide(_ order: Order, in context: Context) throws(Denial) -> Decision<Event, Done> {
            guard order.status == .placed else { throw .notPayable(order.status) }
            guard cents == order.total else { throw .notTheTotal(order.total) }
            return Decision(.paid(cents: cents)).cancel("expiry").perform(SendReceipt(order: context.id, cents: cents))
        }
    }

    /// Sent by the timer when the time to pay is over.
    struct Expire: OwnCommand {
        func decide(_ order: Order) throws(Denial) -> Decision<Event, Done> {
            guard order.status == .placed else { throw .notPayable(order.status) }
            return Decision(.expired)
        }
    }

    /// Tells the shop's own systems that the order is paid.
    struct SendReceipt: Effect {
        static let name = "receipt"
        var order: String
        var cents: Int64
    }

    enum Denial: Error, Codable, Hashable, CustomStringConvertible {
        case alreadyPlaced
        case malformed
        case notPayable(Status?)
        case notTheTotal(Int64)

        var description: String {
            switch self {
            case .alreadyPlaced: "the order is placed already"
            case .malformed:
                "an order has items, each with a quantity of one or more and a price in cents, and a time to pay"
            case .notPayable(let status): "the order is \(status?.rawValue ?? "not placed")"
            case .notTheTotal(let total): "the total is \(total) cents"
            }
        }
    }
}
