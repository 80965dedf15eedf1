public import HoldfastEntities
public import HoldfastMacros
internal import HoldfastTesting
import Testing

public enum Venue {
    /// Public, nested, and in another file than the entity that it tells.
    @Entity("concert") public struct Concert {
        var sold = 0
        public init() {}
        public enum Event: Hashable, Sendable { case sold }
        public mutating func apply(_ event: Event) { sold += 1 }

        @Command public func sell(to buyer: String) -> Decision<Event, Done> {
            Decision(.sold).tell(Account.self, buyer, Account.Withdraw(cents: 5))
        }
    }
}

@Suite struct TellTests {
    @Test func `an entity tells an entity of another file`() throws {
        let concert = EntityTester<Venue.Concert>()
        _ = try concert.send(Venue.Concert.Sell(to: "alice"))
        #expect(concert.messages.map { [$0.kind, $0.id, $0.command] } == [["account", "alice", "withdraw"]])
    }
}
