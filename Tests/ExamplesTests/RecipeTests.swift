import Holdfast
import HoldfastTesting
import Testing

// The entities of the article *Acting together*.

/// Who has an e-mail address. The address is the entity's id, so there is one for all users, and two of them cannot
/// both have it.
struct Address: Entity {
    static let kind = "address"
    static let commands: Commands<Self> = ["claim": Claim.self, "release": Release.self]

    var owner: String?

    enum Event: Codable, Hashable, Sendable { case claimed(by: String), released }

    mutating func apply(_ event: Event) {
        switch event {
        case .claimed(let user): owner = user
        case .released: owner = nil
        }
    }

    struct Taken: Error, Codable, Hashable {}

    struct Claim: InternalCommand {
        var user: String
        func decide(_ address: Address) throws(Taken) -> Decision<Event, Done> {
            guard address.owner ?? user == user else { throw Taken() }
            return address.owner == nil ? Decision(.claimed(by: user)) : .reply(Done())
        }
    }

    struct Release: InternalCommand {
        var user: String
        func decide(_ address: Address) -> Decision<Event, Done> {
            address.owner == user ? Decision(.released) : .reply(Done())
        }
    }
}

struct User: Entity {
    static let kind = "user"
    static let commands: Commands<Self> = [
        "changeEmail": ChangeEmail.self, "confirmed": Confirmed.self, "rejected": Rejected.self,
    ]

    var email: String?
    /// Asked for, and not yet answered.
    var wanted: String?

    enum Event: Codable, Hashable, Sendable { case wanted(String), confirmed(String), rejected(String) }

    mutating func apply(_ event: Event) {
        switch event {
        case .wanted(let address): wanted = address
        case .confirmed(let address): (email, wanted) = (address, nil)
        case .rejected: wanted = nil
        }
    }

    enum Denial: Error, Codable, Hashable { case busy }

    struct ChangeEmail: Command {
        var address: String
        func decide(_ user: User, in context: Context) throws(Denial) -> Decision<Event, Done> {
            guard user.wanted == nil else { throw .busy }
            return Decision(.wanted(address))
                .tell(
                    Address.self, address.lowercased(), Address.Claim(user: context.id),
                    replied: Confirmed(address: address), refused: Rejected(address: address))
        }
    }

    /// The address is this user's; the one before is free again.
    struct Confirmed: OwnCommand {
        var address: String
        func decide(_ user: User, in context: Context) -> Decision<Event, Done> {
            let decision = Decision(Event.confirmed(address))
            guard let old = user.email?.lowercased(), old != address.lowercased() else { return decision }
            return decision.tell(Address.self, old, Address.Release(user: context.id))
        }
    }

    struct Rejected: OwnCommand {
        var address: String
        func decide(_ user: User) -> Decision<Event, Done> {
            Decision(.rejected(address))
        }
    }
}

/// A flight, a room and a car, one after the other. If one is not to be had, those before are given back.
struct Trip: Entity {
    static let kind = "trip"
    static let commands: Commands<Self> = ["book": Book.self, "got": Got.self, "missed": Missed.self]
    static let steps = ["flight", "room", "car"]

    enum Progress: String, Codable, Sendable { case new, booking, booked, failed }
    var progress = Progress.new
    var got: [String] = []

    enum Event: Codable, Hashable, Sendable { case began, got(String), missed(String) }

    mutating func apply(_ event: Event) {
        switch event {
        case .began: progress = .booking
        case .got(let step):
            got.append(step)
            if got == Trip.steps { progress = .booked }
        case .missed: (progress, got) = (.failed, [])
        }
    }

    enum Denial: Error, Codable, Hashable { case begunAlready }

    struct Book: Command {
        func decide(_ trip: Trip) throws(Denial) -> Decision<Event, Done> {
            guard trip.progress == .new else { throw .begunAlready }
            return Decision(.began).asking(for: Trip.steps[0])
        }
    }

    struct Got: OwnCommand {
        var step: String
        func decide(_ trip: Trip) -> Decision<Event, Done> {
            let next = Trip.steps.dropFirst(trip.got.count + 1).first
            return next.map { Decision(.got(step)).asking(for: $0) } ?? Decision(.got(step))
        }
    }

    struct Missed: OwnCommand {
        var step: String
        func decide(_ trip: Trip) -> Decision<Event, Done> {
            trip.got.reduce(Decision(.missed(step))) { $0.tell(Offer.self, $1, Offer.GiveBack()) }
        }
    }
}

extension Decision<Trip.Event, Done> {
    func asking(for step: String) -> Self {
        tell(Offer.self, step, Offer.Take(), replied: Trip.Got(step: step), refused: Trip.Missed(step: step))
    }
}

/// So many of something that are to be had.
struct Offer: Entity {
    static let kind = "offer"
    static let commands: Commands<Self> = ["take": Take.self, "giveBack": GiveBack.self]

    var left = 1

    enum Event: Codable, Hashable, Sendable { case taken, givenBack }
    mutating func apply(_ event: Event) { left += event == .taken ? -1 : 1 }

    struct SoldOut: Error, Codable, Hashable {}

    struct Take: Command {
        func decide(_ offer: Offer) throws(SoldOut) -> Decision<Event, Done> {
            guard offer.left > 0 else { throw SoldOut() }
            return Decision(.taken)
        }
    }

    struct GiveBack: Command {
        func decide(_: Offer) -> Decision<Event, Done> { Decision(.givenBack) }
    }
}

@Suite struct RecipeTests {
    @Test func `an address has one owner, and is free again once he has another`() throws {
        let (ann, bob, address) = (EntityTester<User>(), EntityTester<User>(), EntityTester<Address>())
        (ann.context, bob.context) = (Context(id: "ann"), Context(id: "bob"))
        try ann.send(User.ChangeEmail(address: "Me@Example.org"))
        try bob.send(User.ChangeEmail(address: "me@example.org"))
        #expect(ann.messages[0].id == "me@example.org" && bob.messages[0].id == "me@example.org")
        for user in [ann, bob] { try user.answer(user.messages[0], isTaken: try address.receive(user.messages[0])) }
        #expect(ann.state.email == "Me@Example.org" && bob.state.email == nil && bob.state.wanted == nil)

        try ann.send(User.ChangeEmail(address: "ann@example.org"))
        try ann.answer(ann.messages[0], isTaken: true)
        #expect(ann.messages.map(\.command) == ["release"])
        #expect(try address.receive(ann.messages[0]))
        #expect(address.state.owner == nil)
    }

    @Test(arguments: [nil, "flight", "room", "car"]) func `a trip is booked as a whole, or nothing of it`(
        _ soldOut: String?
    ) throws {
        let trip = EntityTester<Trip>()
        let offers = Dictionary(uniqueKeysWithValues: Trip.steps.map { ($0, EntityTester<Offer>()) })
        if let soldOut { try offers[soldOut]!.send(Offer.Take()) }
        let before = offers.mapValues(\.state.left)

        try trip.send(Trip.Book())
        while let message = trip.messages.first {
            try trip.answer(message, isTaken: try offers[message.id]!.receive(message))
        }
        #expect(trip.state.progress == (soldOut == nil ? .booked : .failed))
        #expect(offers.mapValues(\.state.left) == before.mapValues { soldOut == nil ? $0 - 1 : $0 })
    }
}
