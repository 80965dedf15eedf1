import Holdfast
import HoldfastTesting
import TestSupport
import Testing

/// Random numbers belong into `decide`, and never into `apply`.
@Suite(.queued, .endsIfHung) struct RandomnessTests {
    private struct Chest: Entity {
        static let kind = "chest"
        static let commands: Commands<Self> = ["find": Find.self, "gamble": Gamble.self]

        var finds: [UInt64] = []

        enum Event: Codable, Sendable {
            case found(UInt64)
            case gambled
        }

        mutating func apply(_ event: Event) {
            switch event {
            case .found(let number): finds.append(number)
            case .gambled: finds.append(.random(in: .min ... .max))
            }
        }

        struct Find: Command {
            func decide(_: Chest, in context: Context) -> Decision<Event, UInt64> {
                var random = context.random
                let number = random.next()
                return Decision(.found(number), reply: number)
            }
        }

        struct Gamble: Command {
            func decide(_: Chest) -> Decision<Event, Done> { Decision(.gambled) }
        }
    }

    @Test func `a tester gives each command other random numbers, and the same in every run`() throws {
        let runs = try (1...2).map { _ in
            let chest = EntityTester<Chest>()
            return try (1...50).map { _ in try chest.send(Chest.Find()) }
        }
        #expect(Set(runs[0]).count == 50 && runs[0] == runs[1])
    }

    #if DEBUG
        @Test func `a node rejects a command whose events give another state when they are applied again`() async throws
        {
            try await TestCluster.run(nodes: 1, kinds: [Chest.self], shards: 1) { cluster in
                let chests = try await cluster.entities(Chest.self)
                let first = try await chests["a:@t"].send(Chest.Find()).reply
                let single = await #expect(throws: CommandError<Never>.self) {
                    try await chests["a:@t"].send(Chest.Gamble())
                }
                let atomic = await #expect(throws: CommandError<AtomicRefusal>.self) {
                    try await chests.atomically([.send(Chest.Gamble(), to: "a:@t")])
                }
                for failure in [single?.notCommitted, atomic?.notCommitted] {
                    #expect(failure?.code == .unstorable && failure?.message.contains("applied twice") == true)
                }
                let second = try await chests["a:@t"].send(Chest.Find()).reply
                #expect(try await chests["a:@t"].state().state.finds == [first, second])
            }
        }
    #endif
}
