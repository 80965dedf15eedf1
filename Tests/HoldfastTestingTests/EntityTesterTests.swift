import Holdfast
import HoldfastTesting
import TestSupport
import Testing

/// Entities that break one rule each, and what the tester reports.
@Suite(.queued) struct EntityTesterTests {
    private func flaw(_ body: () throws -> Void) -> EntityFlaw.Rule? {
        do { try body() } catch { return (error as? EntityFlaw)?.rule }
        return nil
    }

    @Test func `a message names its sender's kind as caller, and timers and follow-ups have none`() throws {
        let (sender, receiver) = (EntityTester<Guestbook>(), EntityTester<Guestbook>())
        (sender.context.caller, receiver.context.caller) = ("alice", "bob")
        try sender.send(Guestbook.Invite())
        let message = try #require(sender.messages.first)
        try sender.answer(message, isTaken: try receiver.receive(message))
        try sender.fire("later")
        try receiver.send(Guestbook.Sign())
        #expect(sender.state.callers == ["alice", nil, nil])
        #expect(receiver.state.callers == ["guestbook/", "bob"])
    }

    @Test func `a correct entity produces replies and refusals, and no complaint`() throws {
        let counter = EntityTester<Counter>()
        #expect(try counter.send(Counter.Increment(by: 3)) == 3)
        #expect(throws: Counter.OutOfRange(balance: 3, by: .max)) { try counter.send(Counter.Increment(by: .max)) }
        #expect(counter.newestEvents == [])
        #expect(try counter.ask(Counter.Balance()) == 3)
        #expect(counter.events == [.incremented(by: 3)])
        #expect(counter.revision == 1)
        let later = try EntityTester<Counter>(after: [.incremented(by: 3), .incremented(by: 4)])
        #expect(later.state.balance == 7 && later.revision == 2)
    }

    @Test func `a message that is not listed is noticed`() {
        #expect(flaw { try EntityTester<Flawed>().send(Flawed.Unlisted()) } == .listed)
    }

    @Test func `a decision that depends on more than state and command is noticed`() {
        #expect(flaw { try EntityTester<Flawed>().send(Flawed.Drawing()) } == .determinism)
    }

    @Test func `a command that loses something in its JSON is noticed`() {
        #expect(flaw { try EntityTester<Flawed>().send(Flawed.Forgetful(number: 5)) } == .coding)
    }

    @Test func `an event without JSON is noticed`() {
        #expect(flaw { try EntityTester<Flawed>().send(Flawed.Measure()) } == .coding)
    }

    @Test func `a state that a checkpoint does not keep is noticed`() throws {
        let flawed = EntityTester<Flawed>()
        try flawed.send(Flawed.Hide(number: 1))
        // The state's JSON lacks a property, so the two copies differ at the first event that uses it.
        #expect(flaw { try flawed.send(Flawed.Reveal()) } == .replay)
    }

    @Test func `a state that is shared with its copies is noticed`() {
        #expect(flaw { try EntityTester<Shared>().send(Shared.Touch()) } == .purity)
    }

    @Test(arguments: [true, false])
    func `a state that follows the order of a set is noticed, and the set named`(inEvent: Bool) throws {
        let flawed = EntityTester<Unsorted>()
        let tags = ["a", "b", "c", "d", "e", "f"]
        if !inEvent { try flawed.send(Unsorted.Tag(tags: tags)) }
        let error = #expect(throws: EntityFlaw.self) {
            if inEvent { try flawed.send(Unsorted.Put(tags: Set(tags))) } else { try flawed.send(Unsorted.List()) }
        }
        #expect(
            error?.rule == .replay && error?.detail.contains("The order of “tags”, a Set, ") ?? false,
            "\(String(describing: error))")
    }

    @Test func `sets, dictionaries of any keys and floating-point numbers are sound where their order does not count`()
        throws
    {
        let tester = EntityTester<Unsorted>()
        for number in 1...5 { try tester.send(Unsorted.Tag(tags: (0...number).map { "tag \($0)" })) }
        #expect(tester.state.tags.count == 6 && tester.state.counts[["tag 0"]] == 5 && tester.state.ratio == 0.1 * 5)
    }

    @Test func `an answer that depends on more than the state is noticed`() {
        #expect(flaw { _ = try EntityTester<Flawed>().ask(Flawed.Guess()) } == .determinism)
    }
}

private struct Flawed: Entity {
    static let kind = "flawed"
    static let commands: Commands<Self> = [
        "drawing": Drawing.self, "forgetful": Forgetful.self, "measure": Measure.self, "hide": Hide.self,
        "reveal": Reveal.self,
    ]
    static let queries: Queries<Self> = ["guess": Guess.self]

    var sum = 0
    var hidden = 0

    private enum CodingKeys: CodingKey { case sum }

    enum Event: Codable, Sendable {
        case added(Int)
        case measured(Double)
        case hidden(Int)
        case revealed
    }

    mutating func apply(_ event: Event) {
        switch event {
        case .added(let number): sum += number
        case .measured: break
        case .hidden(let number): hidden += number
        case .revealed: sum += hidden
        }
    }

    struct Unlisted: Command {
        func decide(_ entity: Flawed) -> Decision<Event, Done> { Decision(.added(1)) }
    }

    struct Drawing: Command {
        func decide(_ entity: Flawed) -> Decision<Event, Done> { Decision(.added(.random(in: 1...Int.max))) }
    }

    struct Forgetful: Command {
        var number = 0
        private enum CodingKeys: CodingKey {}
        func decide(_ entity: Flawed) -> Decision<Event, Done> { Decision(.added(number)) }
    }

    struct Measure: Command {
        func decide(_ entity: Flawed) -> Decision<Event, Done> { Decision(.measured(.nan)) }
    }

    struct Hide: Command {
        var number: Int
        func decide(_ entity: Flawed) -> Decision<Event, Done> { Decision(.hidden(number)) }
    }

    struct Reveal: Command {
        func decide(_ entity: Flawed) -> Decision<Event, Done> { Decision(.revealed) }
    }

    struct Guess: Query {
        func answer(_ entity: Flawed) -> Int { .random(in: .min ... .max) }
    }
}

/// The order of its elements differs between nodes.
private struct Unsorted: Entity {
    static let kind = "unsorted"
    static let commands: Commands<Self> = ["tag": Tag.self, "put": Put.self, "list": List.self]

    var tags: Set<String> = []
    var counts: [[String]: Int] = [:]
    var ratio: Float = 0
    var list: [String] = []

    enum Event: Codable, Sendable { case tagged([String]), put(tags: Set<String>), listed }

    mutating func apply(_ event: Event) {
        switch event {
        case .tagged(let tags):
            self.tags.formUnion(tags)
            for tag in tags { counts[[tag], default: 0] += 1 }
            ratio = 0.1 * Float(counts[["tag 0"]] ?? 0)
        case .put(let tags): list = Array(tags)
        case .listed: list = Array(tags)
        }
    }

    struct Tag: Command {
        var tags: [String]
        func decide(_ entity: Unsorted) -> Decision<Event, Done> { Decision(.tagged(tags)) }
    }
    struct Put: Command {
        var tags: Set<String>
        func decide(_ entity: Unsorted) -> Decision<Event, Done> { Decision(.put(tags: tags)) }
    }
    struct List: Command {
        func decide(_ entity: Unsorted) -> Decision<Event, Done> { Decision(.listed) }
    }
}

/// Its copies share one object.
private struct Shared: Entity {
    static let kind = "shared"
    static let commands: Commands<Self> = ["touch": Touch.self]

    final class Box: Codable, @unchecked Sendable { var touches = 0 }
    var box = Box()

    enum Event: Codable, Sendable { case touched }
    mutating func apply(_ event: Event) { box.touches += 1 }

    struct Touch: Command {
        func decide(_ entity: Shared) -> Decision<Event, Done> { Decision(.touched) }
    }
}

/// Records who sent each command.
private struct Guestbook: Entity {
    static let kind = "guestbook"
    static let commands: Commands<Self> = ["invite": Invite.self, "sign": Sign.self]
    var callers: [String?] = []

    enum Event: Codable, Sendable { case signed(by: String?) }

    mutating func apply(_ event: Event) { if case .signed(let caller) = event { callers.append(caller) } }

    struct Sign: Command {
        func decide(_: Guestbook, in context: Context) -> Decision<Event, Done> {
            Decision(.signed(by: context.caller))
        }
    }

    struct Invite: Command {
        func decide(_: Guestbook, in context: Context) -> Decision<Event, Done> {
            Decision(.signed(by: context.caller)).tell(
                Guestbook.self, "other", Sign(), replied: Sign(), refused: Sign()
            )
            .after(.seconds(1), as: "later", send: Sign())
        }
    }
}
