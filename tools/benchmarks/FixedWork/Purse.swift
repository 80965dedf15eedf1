import HoldfastEntities

/// An application's entity, with nothing but what the compiler makes for it, that sends money to others of its kind.
struct Purse: Entity {
    static let kind = "purse"
    static let commands: Commands<Self> = ["give": Give.self, "take": Take.self, "given": Given.self]
    static let queries: Queries<Self> = [:]

    var cents: Int64 = 0
    var underWay: Int64 = 0

    enum Event: Codable, Hashable, Sendable {
        case gave(cents: Int64, to: String)
        case took(cents: Int64)
        case given(cents: Int64)
    }

    mutating func apply(_ event: Event) {
        switch event {
        case .gave(let amount, _): (cents, underWay) = (cents - amount, underWay + amount)
        case .took(let amount): cents += amount
        case .given(let amount): underWay -= amount
        }
    }

    struct Give: Command {
        var to: String
        var cents: Int64

        func decide(_ purse: Purse) -> Decision<Event, Int64> {
            Decision(.gave(cents: cents, to: to), reply: purse.cents - cents)
                .tell(Purse.self, to, Take(cents: cents), replied: Given(cents: cents), refused: Given(cents: cents))
        }
    }

    struct Take: Command {
        var cents: Int64
        func decide(_ purse: Purse) -> Decision<Event, Int64> {
            Decision(.took(cents: cents), reply: purse.cents + cents)
        }
    }

    struct Given: Command {
        var cents: Int64
        func decide(_ purse: Purse) -> Decision<Event, Done> { Decision(.given(cents: cents)) }
    }
}
