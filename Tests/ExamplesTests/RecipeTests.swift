import Holdfast
import HoldfastTesting
import TestSupport
import Testing

// The entities of the article *A unique name*.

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

@Suite(.queued) struct RecipeTests {
    @Test func `an address has one owner, and is free again once the owner changes it`() throws {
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
}
