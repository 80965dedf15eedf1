import Holdfast
import HoldfastTesting
import TestSupport
import Testing

/// Lets one caller pass, and opens again a minute after the first knock.
private struct Gate: CallableEntity {
    static let kind = "gate"
    static let commands: Commands<Self> = ["pass": Pass.self, "knock": Knock.self, "open": Open.self]

    var isClosed = false

    enum Event: Codable, Hashable { case closed, knocked, opened }

    mutating func apply(_ event: Event) { isClosed = event != .opened }

    struct Closed: ExpiringRefusal { var expiresAt: Moment? }

    struct Pass: Command {
        var name: String

        func leavesKeyUnused(after refusal: Closed) -> Bool { true }

        func decide(_ gate: Gate) throws(Closed) -> Decision<Event, Done> {
            guard !gate.isClosed else { throw Closed() }
            return Decision(.closed).tell(
                Counter.self, name, Counter.Increment(by: 1), replied: Pass(name: name), refused: .ignore)
        }
    }

    struct Knock: Command {
        func decide(_ gate: Gate) -> Decision<Event, Done> {
            Decision(.knocked).after(.seconds(60), as: "open", send: Open(), unlessPending: true)
        }
    }

    struct Open: OwnCommand {
        func decide(_ gate: Gate) -> Decision<Event, Done> { Decision(.opened) }
    }

    struct Calls: EntityCalls {
        let knock: @Sendable () async throws -> Void

        init(_ gate: EntityReference<Gate>) { knock = { try await gate.send(Knock()) } }
    }
}

/// What an application's own kind can declare, without macros.
@Suite(.queued, .endsIfHung) struct DeclarationTests {
    @Test func `a timer that is set unless it is pending keeps its first time`() throws {
        let gate = EntityTester<Gate>()
        try gate.send(Gate.Knock())
        let first = gate.timers
        gate.context.now += .seconds(40)
        try gate.send(Gate.Knock())
        #expect(gate.timers == first)
        #expect(try gate.fire("open") && !gate.state.isClosed)
        try gate.send(Gate.Knock())
        #expect(gate.timers.count == 1 && gate.timers != first)
    }

    @Test func `the tester reports a follow-up that its entity refuses`() throws {
        let gate = EntityTester<Gate>()
        try gate.send(Gate.Pass(name: "ann"))
        #expect(throws: RefusedFollowUp.self) { try gate.deliver(gate.messages[0], to: EntityTester<Counter>()) }
    }

    @Test func `a refusal can leave its key unused`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Gate.self], shards: 1) { cluster in
            let gate = try await cluster.entities(Gate.self)["north"]
            try await gate.knock()
            // If the first refusal used the key, the second command would get a conflict instead.
            for name in ["ann", "bob"] {
                let error = await #expect(throws: CommandError<Gate.Closed>.self) {
                    try await gate.send(Gate.Pass(name: name), requestID: "same")
                }
                let refusal = try #require(error?.refusal)
                #expect(refusal.expiresAt == nil)
            }
        }
    }
}
