import Holdfast
import HoldfastTesting
import TestSupport
import Testing

@Suite(.queued, .endsIfHung) struct AtomicTests {
    @Test func `a request has typed receipts and a typed refusal, also after a failover`() async throws {
        try await TestCluster.run(kinds: [Counter.self], taggedKinds: ["counter"]) { cluster in
            let counters = try await cluster.entities(Counter.self)
            let (quota, usage) = try await counters.atomically(
                .send(Counter.Add(by: 512, max: 1_000), to: "quota:@acme"),
                .send(Counter.Increment(by: 512), to: "usage:@acme"),
                requestID: "call-17")
            #expect(quota.reply == 512 && usage.revision == 1 && quota.shard == usage.shard)

            await cluster.kill(0)
            let commands: [AtomicCommand<Counter, Int64>] = [
                .send(Counter.Increment(by: 512), to: "usage:@acme"),
                .send(Counter.Add(by: 512, max: 1_000), to: "quota:@acme"),
            ]
            #expect(try await counters.atomically(commands, requestID: "call-17") == [usage, quota])
            let error = await #expect(throws: CommandError<AtomicRefusal>.self) {
                try await counters.atomically(commands)
            }
            let refusal = try #require(error?.refusal)
            #expect(refusal.id == "quota:@acme" && refusal.index == 1)
            #expect((refusal.reason as? Counter.OutOfRange)?.balance == 512)

            let (used, billed) = try await counters.askAtomically(
                .ask(Counter.Balance(), of: "quota:@acme"), .ask(Counter.Balance(), of: "usage:@acme"))
            #expect(used == 512 && billed == 512)
        }
    }

    private struct Seat: Entity {
        static let kind = "seat"
        static let hasTags = true
        static let commands: Commands<Self> = ["take": Take.self]

        var taken = 0

        enum Event: Codable, Sendable { case taken }
        mutating func apply(_ event: Event) { taken += 1 }

        struct Take: Command {
            func decide(_ seat: Seat) -> Decision<Event, Int> { Decision(.taken, reply: seat.taken + 1) }
        }
    }

    @Test func `a type declares its tags, and lists, sums and erasures select one`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Seat.self]) { cluster in
            let seats = try await cluster.entities(Seat.self)
            let tags = ["@1", "@12", "@123", "@2", "@3"]
            for tag in tags {
                _ = try await seats.atomically(.send(Seat.Take(), to: "a:\(tag)"), .send(Seat.Take(), to: "b:\(tag)"))
            }
            for tag in tags {
                let first = try await seats.list(tag: tag, limit: 1)
                let second = try await seats.list(tag: tag, limit: 1, after: first.next)
                #expect((first.items + second.items).map(\.id) == ["a:\(tag)", "b:\(tag)"] && second.next == nil)
                #expect(try await seats.sum(of: "taken", tag: tag) == 2)
            }
            #expect(try await seats.count(tag: "@12", prefix: "a:") == 1)
            #expect(try await seats.prepareErasure(tag: "@12").erase().erased == 2)
            #expect(try await seats.all(tag: "@123").reduce(0) { count, _ in count + 1 } == 2)
            #expect(try await seats.count() == 8)
            await #expect(throws: Failure.self) { try await seats.prepareErasure(tag: "") }
        }
    }

    @Test func `the tester applies all commands or none, and rejects what a cluster would`() throws {
        let counters = AtomicTester<Counter>()
        func transfer(to id: String) throws -> (Int64, Int64) {
            try counters.atomically(
                .send(Counter.Increment(by: 5), to: id), .send(Counter.Add(by: -5, min: -5), to: "a:@t"))
        }
        #expect(throws: Failure.self) { try transfer(to: "b:@other") }
        #expect(try transfer(to: "b:@t") == (5, -5))
        let refusal = #expect(throws: AtomicRefusal.self) { try transfer(to: "b:@t") }
        #expect(refusal?.id == "a:@t" && counters["b:@t"].state.balance == 5)
    }

    @Test func `simulated transfers keep their sum`() async throws {
        var counters = Workload<Counter> { _ in
            Counter.Increment(by: 1)
        } invariant: {
            $0.balance >= -10
        }
        counters.atomicCommands = { random in
            let ids = ["a:@t", "b:@t", "c:@t"].shuffled(using: &random)
            return [(ids[0], Counter.Increment(by: 4)), (ids[1], Counter.Add(by: -4, min: -10))]
        }
        let workload = MixedWorkload(counters) { history in
            let balances = try history.states(of: Counter.self).filter { $0.key.hasSuffix("@t") }.values.map(\.balance)
            return !balances.isEmpty && balances.reduce(0, +) == 0 ? [] : ["the balances are \(balances)"]
        }
        #expect(try await workload.simulate(seeds: 1...3).operations > 200)
    }
}
