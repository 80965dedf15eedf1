// Contexts, messages, timers, effects, versions and macros.
import HoldfastClient
import HoldfastMacros

struct Alarm: CallableEntity, AlwaysStorable {
    static let kind = "alarm"
    static let version: UInt32 = 2
    static let commands: Commands<Self> = ["arm": Arm.self, "ring": Ring.self]
    static let upcasts: Upcasts = [
        Upcast.rename("buzzed", to: "rang", in: 2),
        Upcast.change("rang", in: 2) { (event: inout JSONObject) throws in event["times"] = 1 },
        Upcast.split("chimed", in: 2) { (event: JSONObject) throws in [("rang", event), ("rang", event)] },
        Upcast.drop("dusted", in: 2),
    ]

    static func upgrade(_ state: JSONObject, from version: UInt32) throws -> JSONObject? {
        ["rings": state["buzzes"] ?? 0]
    }

    enum Event: Codable {
        case armed
        case rang(times: Int)
    }

    var rings = 0

    mutating func apply(_ event: Event) {
        if case .rang(let times) = event { rings += times }
    }

    struct Arm: Command {
        static let ignoresUnknownMembers: Bool = true

        func decide(_ alarm: Alarm, in context: Context) -> Decision<Event, Done> {
            Decision(.armed)
                .after(.seconds(60), as: "wake", send: Ring())
                .tell(Jar.self, context.id, Jar.Add(coins: 1), replied: Ring())
                .perform(Notice(), done: Ring(), failed: Ring())
        }
    }

    struct Ring: Command {
        func decide(_ alarm: Alarm) -> Decision<Event, Done> { Decision(.rang(times: 1)) }
    }

    struct Notice: Effect {
        static let name: String = "notice"
    }

    struct Calls: EntityCalls {
        let arm: @Sendable () async throws -> Void

        init(_ entity: EntityReference<Alarm>) { arm = { _ = try await entity.send(Arm()) } }
    }
}

@Entity("jar", version: 1) struct Jar {
    @Query var coins: Int64 = 0

    enum Event { case added(coins: Int64) }

    mutating func apply(_ event: Event) {
        switch event {
        case .added(let added): coins += added
        }
    }

    @Command("add", "put") func add(coins: Int64) -> Decision<Event, Int64> {
        Decision(.added(coins: coins), reply: self.coins + coins)
    }

    @Query("has") func contains(coins: Int64) -> Bool { self.coins >= coins }
}

@DirectJSON struct Label: Equatable {
    var text: String
}

func compile(_ decision: Decision<Alarm.Event, Done>, _ ring: Alarm.Ring) -> Decision<Alarm.Event, Done> {
    decision.tell(Alarm.self, "other", ring)
        .tell(Alarm.self, "other", ring, refused: ring)
        .tell(Alarm.self, "other", ring, replied: ring, refused: ring)
        .after(.seconds(1), as: "snooze", send: ring, every: .seconds(1))
        .at(cron: "0 7 * * *", in: "UTC", as: "daily", send: ring)
        .cancel("wake")
        .perform(Alarm.Notice())
}

func compile<E: CallableEntity, C: Command<E>, F: Effect>(_ entity: EntityReference<E>, _ command: C, _: F) throws {
    let _: (UInt32, Upcasts, JSONObject?) = try (E.version, E.upcasts, E.upgrade([:], from: 1))
    let _: (Bool, String) = (C.ignoresUnknownMembers, F.name)
    let _: Decision<E.Event, C.Reply> = try command.decide(E(), in: Context(id: "hall"))
    let _: any EntityCalls<E> = E.Calls(entity)
    let _: any AlwaysStorable = Counter()
}

func runContext() throws {
    let start = Moment(milliseconds: 1_000)
    let context = Context(id: "hall", revision: 3, now: start + .seconds(1), caller: "alice")
    try check(context.id == "hall" && context.requestID == String?.none)
    try check(start < context.now && context.now - start == Duration.seconds(1))
    settable(context, UInt64.self, \.revision)
    settable(context, Moment.self, \.now)
    settable(context, String?.self, \.caller)
    settable(context, Bool.self, \.isOwn)
    settable(start, Int64.self, \.milliseconds)
    let _: (any Sendable, any RandomNumberGenerator) = (context, context.random)
    let _: any Codable & Comparable & Hashable & Sendable & CustomStringConvertible = start
}

func runFailures() throws {
    let codes: [String: Failure.Code] = [
        "unknown-member": .unknownMember, "revision-mismatch": .revisionMismatch, "bad-expression": .badExpression,
        "position-gone": .positionGone, "position-of-another-history": .positionOfAnotherHistory,
        "consumer-taken": .consumerTaken, "erased": .erased, "not-found": .notFound,
    ]
    for (name, code) in codes { try check(code.rawValue == name) }

    let failure = Failure(.timedOut, "late", retryAfterMilliseconds: nil, requestID: "once")
    settable(failure, String?.self, \.requestID)
    try check(CommandError<Failure>.refused(failure).refusal == failure)
    try check(CommandError<Never>.notCommitted(failure).notCommitted == failure)
    try check(CommandError<Never>.outcomeUnknown(failure).unknownOutcome == failure)
}
