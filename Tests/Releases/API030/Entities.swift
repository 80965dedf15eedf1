// Commands that only some may send, answers in follow-ups, and their tests.
import Holdfast
import HoldfastMacros
import HoldfastTesting

/// Passes its coins on to the safe “main”.
struct Till: Entity {
    static let kind = "till"
    static let commands: Commands<Self> = ["take": Take.self, "stored": Stored.self, "returned": Returned.self]

    enum Event: Codable, Hashable {
        case taken(coins: Int)
        case stored(total: Int?)
        case returned(Full?, message: String?)
    }

    var taken = 0

    mutating func apply(_ event: Event) {
        if case .taken(let coins) = event { taken += coins }
    }

    struct Take: Command {
        var coins: Int

        func decide(_ till: Till) -> Decision<Event, Done> {
            Decision(.taken(coins: coins))
                .tell(Safe.self, "main", Safe.Store(coins: coins), replied: Stored(), refused: Returned())
        }
    }

    struct Stored: OwnCommand {
        func decide(_ till: Till, in context: Context) -> Decision<Event, Done> {
            Decision(.stored(total: context.reply(to: Safe.Store.self)))
        }
    }

    struct Returned: OwnCommand {
        func decide(_ till: Till, in context: Context) -> Decision<Event, Done> {
            Decision(.returned(context.refusal(of: Safe.Store.self), message: context.refusalMessage))
        }
    }
}

struct Full: Error, Codable, Hashable, CustomStringConvertible {
    var room: Int
    var description: String { "full" }
}

@Entity("safe") struct Safe {
    var coins = 0

    enum Event { case stored(coins: Int) }

    mutating func apply(_ event: Event) {
        switch event {
        case .stored(let added): coins += added
        }
    }

    @InternalCommand func store(coins: Int) throws(Full) -> Decision<Event, Int> {
        guard self.coins + coins <= 10 else { throw Full(room: 10 - self.coins) }
        return Decision(.stored(coins: coins), reply: self.coins + coins)
    }

    @OwnCommand("count", "audit") func recount() -> Decision<Event, Done> { Decision(.stored(coins: 0)) }
}

struct Notice: Effect {
    static let name = "notice"
}

func compile(_ context: Context, _ own: some OwnCommand<Till>) {
    let _: String? = context.traceparent
    let _: [any InternalCommand<Till>] = [own]
    let _: any InternalCommand<Safe> = Safe.Store(coins: 1)
    let _: any OwnCommand<Safe> = Safe.Recount()
}

func runConstants() throws {
    try check([Duration.minutes(2), .hours(Int8(1)), .days(1)] == [.seconds(120), .seconds(3_600), .seconds(86_400)])
    let codes: [String: Failure.Code] = [
        "history-trimmed": .historyTrimmed, "unknown-revision": .unknownRevision, "backlog-full": .backlogFull,
        "unfinished": .unfinished,
    ]
    for (name, code) in codes { try check(code.rawValue == name) }
}

func runTester() throws {
    let (till, safe) = (EntityTester<Till>(), EntityTester<Safe>())
    try till.send(Till.Take(coins: 7))
    try check(till.deliver(till.messages[0], to: safe) && till.events.last == .stored(total: 7))
    try till.send(Till.Take(coins: 7))
    try check(!till.deliver(till.messages[0], to: safe))
    try check(till.events.last == .returned(Full(room: 3), message: "full"))
    do {
        try safe.send(Safe.Store(coins: 1))
        try check(false)
    } catch let flaw as EntityFlaw {
        try check(flaw.rule == .sender)
    }
}

func runSimulation() async throws {
    var tills = Workload<Till>(command: { _ in Till.Take(coins: 1) }, invariant: { $0.taken >= 0 })
    tills.ids = ["left", "right"]
    let mixed: MixedWorkload = MixedWorkload(tills).including(Safe.self) { (safe: Safe) in safe.coins <= 10 }
    let _: SimulationSummary = try await mixed.simulate(seeds: 1...2)
    var lines = 0
    try mixed.simulate(seed: 1) { (_: String) in lines += 1 }
    try check(lines > 0)
}

func compile(_ mixed: MixedWorkload) async throws { _ = try await mixed.including(Safe.self).simulate() }
