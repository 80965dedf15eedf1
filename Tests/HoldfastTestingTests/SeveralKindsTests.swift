import Foundation
import Holdfast
import HoldfastTesting
import TestSupport
import Testing

/// Kinds that send each other messages, in memory, simulated and in a cluster.
@Suite(.queued) struct SeveralKindsTests {
    private func buyers(_ command: some Command<Buyer>) -> Workload<Buyer> {
        Workload(command: { _ in command }, invariant: { !$0.answers.contains("lost") })
    }

    @Test func `a tester gives follow-ups the same answers as a cluster`() async throws {
        let (buyer, shelf) = (EntityTester<Buyer>(), EntityTester<Shelf>())
        try shelf.send(Shelf.Fill())
        for _ in 1...2 {
            try buyer.send(Buyer.Buy())
            try buyer.deliver(buyer.messages[0], to: shelf)
        }
        #expect(buyer.state.answers == ["1 for buyer/", "Empty(taken: 1) after 1"])
        let real = try await TestCluster.run(nodes: 1, kinds: [Buyer.self, Shelf.self], shards: 1) { cluster in
            try await cluster.entities(Shelf.self)["main"].send(Shelf.Fill())
            let alice = try await cluster.entities(Buyer.self)["alice"]
            for _ in 1...2 { try await alice.waiting(upTo: .seconds(30)).send(Buyer.Buy()) }
            return try await alice.state().state.answers
        }
        #expect(real == buyer.state.answers)
    }

    @Test func `an answer that contradicts the receiver has no value`() throws {
        let buyer = EntityTester<Buyer>()
        try buyer.send(Buyer.Buy())
        #expect(try !EntityTester<Shelf>().receive(buyer.messages[0]))
        try buyer.answer(buyer.messages[0], isTaken: true)
        #expect(buyer.state.answers == ["lost"])
    }

    @Test func `a tester takes commands only from the senders that a cluster allows`() throws {
        let (buyer, shelf) = (EntityTester<Buyer>(), EntityTester<Shelf>())
        try shelf.send(Shelf.Fill())
        #expect(#expect(throws: EntityFlaw.self) { try shelf.send(Shelf.Take()) }?.rule == .sender)
        (buyer.context.caller, shelf.context.caller) = ("shelf/", "buyer/")
        #expect(try shelf.send(Shelf.Take()) == "1 for buyer/")
        #expect(#expect(throws: EntityFlaw.self) { try buyer.send(Buyer.Note()) }?.rule == .sender)
        try buyer.send(Buyer.Buy())
        #expect(try buyer.fire("late"))
        #expect(buyer.context.now == Moment(milliseconds: 900_000))
    }

    @Test func `kinds are simulated together, with chosen ids and timers that outlast the run`() async throws {
        var shelves = Workload<Shelf>(command: { _ in Shelf.Fill() }, invariant: { $0.taken <= $0.filled })
        shelves.ids = ["main"]
        let shop = MixedWorkload(buyers(Buyer.Buy()), shelves) { history in
            let bought = try history.states(of: Buyer.self).values.flatMap(\.answers).count { $0.hasSuffix("buyer/") }
            let taken = try history.states(of: Shelf.self).mapValues(\.taken)
            return taken.filter { $0.key != "main" || $0.value != bought }.map { "\($0), and \(bought) were bought" }
        }
        var operations = 0
        for seed in modelSeeds(fixed: 1...4, new: 96) {
            operations += try await shop.simulate(seeds: seed...seed).operations
        }
        #expect(operations > 100)

        let strict = MixedWorkload(buyers(Buyer.Buy()), shelves) {
            try $0.states(of: Shelf.self)["main"]?.taken ?? 0 > 0 ? ["something was sold"] : []
        }
        #expect(
            await #expect(throws: BrokenRule.self) { try await strict.simulate(seeds: 1...4) }?.finding
                == "something was sold")
    }

    @Test func `a simulation names the author's mistake`() async throws {
        let alone = MixedWorkload(buyers(Buyer.Buy()))
        try await alone.including(Shelf.self).simulate(seeds: 1...1)
        for (workload, words) in [
            (alone, "the workload lacks the kind “shelf”"),
            (alone.including(Shelf.self) { _ in false }, "the invariant does not hold"),
            (MixedWorkload(buyers(Buyer.Note())), "only from the entity itself"),
            (
                MixedWorkload(buyers(Buyer.Haggle())).including(Shelf.self),
                "would wait for an operator: haggle was refused"
            ),
            (MixedWorkload(buyers(Buyer.Pace())), "a timer that sets itself again"),
        ] {
            let broken = try await #require(throws: BrokenRule.self) { try await workload.simulate(seeds: 1...1) }
            #expect(broken.finding.contains(words), "\(broken)")
        }
    }
}

private struct Shelf: Entity {
    static let kind = "shelf"
    static let commands: Commands<Self> = ["fill": Fill.self, "take": Take.self]

    var filled = 0
    var taken = 0

    enum Event: Codable { case filled, taken }
    mutating func apply(_ event: Event) { if event == .filled { filled += 1 } else { taken += 1 } }

    struct Empty: Error, Codable { var taken: Int }

    struct Fill: Command {
        func decide(_ shelf: Shelf) -> Decision<Event, Done> { Decision(.filled) }
    }

    struct Take: InternalCommand {
        func decide(_ shelf: Shelf, in context: Context) throws(Empty) -> Decision<Event, String> {
            guard shelf.taken < shelf.filled else { throw Empty(taken: shelf.taken) }
            return Decision(.taken, reply: "\(shelf.taken + 1) for \(context.caller ?? "nobody")")
        }
    }
}

private struct Buyer: Entity {
    static let kind = "buyer"
    static let commands: Commands<Self> = [
        "buy": Buy.self, "note": Note.self, "rest": Rest.self, "haggle": Haggle.self, "pace": Pace.self,
    ]

    var answers: [String] = []

    enum Event: Codable { case asked, answered(String) }
    mutating func apply(_ event: Event) { if case .answered(let text) = event { answers.append(text) } }

    struct Buy: Command {
        func decide(_ buyer: Buyer) -> Decision<Event, Done> {
            Decision(.asked).tell(Shelf.self, "main", Shelf.Take(), replied: Note(), refused: Note())
                .after(.minutes(15), as: "late", send: Rest())
                .after(.seconds(1), as: "often", send: Rest(), every: .seconds(1))
                .at(cron: "0 3 * * *", in: "UTC", as: "nightly", send: Rest())
        }
    }

    struct Note: OwnCommand {
        func decide(_ buyer: Buyer, in context: Context) -> Decision<Event, Done> {
            let refusal = context.refusal(of: Shelf.Take.self).map {
                "\(context.refusalMessage ?? "") after \($0.taken)"
            }
            return Decision(.answered(context.reply(to: Shelf.Take.self) ?? refusal ?? "lost"))
        }
    }

    struct Rest: OwnCommand {
        func decide(_ buyer: Buyer) -> Decision<Event, Done> { .reply(Done()) }
    }

    /// Refuses its own follow-up.
    struct Haggle: Command {
        func decide(_ buyer: Buyer, in context: Context) throws(Shelf.Empty) -> Decision<Event, Done> {
            guard !context.isOwn else { throw Shelf.Empty(taken: 0) }
            return Decision(.asked).tell(Shelf.self, "main", Shelf.Take(), refused: self)
        }
    }

    /// Never ends.
    struct Pace: Command {
        func decide(_ buyer: Buyer) -> Decision<Event, Done> {
            Decision(.asked).after(.seconds(5), as: "pace", send: self)
        }
    }
}
