public import HoldfastEntities
public import HoldfastMacros
internal import HoldfastTesting
import TestSupport
import Testing
internal import Venue

public enum Season {
    /// Public, nested, with a `Hashable` event, and in another file than the entities that it tells.
    @Entity("concert") public struct Concert {
        var sold = 0
        public init() {}
        public enum Event: Hashable, Sendable { case sold }
        public mutating func apply(_ event: Event) { sold += 1 }

        @Command public func sell(to buyer: String) -> Decision<Event, Done> {
            Decision().tell(Account.self, buyer, Account.Withdraw(cents: 5), replied: Paid(), refused: .ignore)
        }

        @OwnCommand("was-paid") public func paid() -> Decision<Event, Done> {
            Decision(.sold)
                .tell(Hall.self, "main", Hall.Admit())
                .tell(Counter.self, "sales", Counter.Increment(by: 1), refused: .ignore)
                .tell(Concert.self, "encore", Sell(to: "bob"))
        }
    }
}

@Suite(.queued) struct TellTests {
    @Test func `an entity tells entities of another file and module, handwritten ones, and its own kind`() throws {
        let (agent, concert) = (EntityTester<Agent>(), EntityTester<Season.Concert>())
        let account = try EntityTester<Account>(after: [.deposited(cents: 7)])
        try agent.send(Agent.Book())
        try concert.receive(try #require(agent.messages.first))
        let charge = try #require(concert.messages.first)
        try concert.answer(charge, isTaken: try account.receive(charge))
        #expect(account.state.balance == 2 && concert.events == [.sold])
        try #require(concert.messages.map(\.kind) == ["hall", "counter", "concert"])

        let (hall, counter) = (EntityTester<Hall>(), EntityTester<Counter>())
        try hall.receive(concert.messages[0])
        try counter.receive(concert.messages[1])
        #expect(hall.events == [.admitted] && counter.state.balance == 1)
    }

    @Test func `the macros declare who may send a command`() {
        #expect(Season.Concert.commands.listed.map(\.name) == ["sell", "was-paid"])
        #expect(Season.Concert.commands.offered.map(\.name) == ["sell"])
        #expect(Hall.commands.offered.isEmpty)
        #expect(Hall.Admit.denial(named: "admit", isOwn: false, isMessage: true) == nil)
        #expect(Season.Concert.Paid.denial(named: "was-paid", isOwn: false, isMessage: true) != nil)
    }
}
