// What an author implements, and the values around it.
import Holdfast

struct Lamp: Entity, Equatable {
    static let kind: String = "lamp"
    static let commands: Commands<Self> = ["light": Light.self, "reset": Reset.self]
    static let queries: Queries<Self> = ["is-lit": IsLit.self]

    enum Event: Codable, Equatable { case lit, reset }
    struct AlreadyLit: Error, Codable, Equatable {}

    var isLit = false

    mutating func apply(_ event: Event) { isLit = event == .lit }

    struct Light: Command {
        func decide(_ lamp: Lamp) throws(AlreadyLit) -> Decision<Event, Bool> {
            if lamp.isLit { throw AlreadyLit() }
            return Decision(.lit, reply: true)
        }
    }

    struct Reset: Command {
        func decide(_ lamp: Lamp) -> Decision<Event, Done> { lamp.isLit ? Decision(.reset) : .reply(Done()) }
    }

    struct IsLit: Query {
        func answer(_ lamp: Lamp) -> Bool { lamp.isLit }
    }
}

/// Implements only the requirements that have no default.
struct Minimal: Entity {
    static let kind = "minimal"
    mutating func apply(_ event: Int) {}
}

func compile<E: Entity, C: Command<E>, Q: Query<E>>(_ command: C, _ query: Q) throws(C.Refusal) {
    let _: (String, Commands<E>, Queries<E>) = (E.kind, E.commands, E.queries)
    var entity: C.Target = Q.Target()
    let decision: Decision<E.Event, C.Reply> = try command.decide(entity)
    entity.apply(decision.events[0])
    let reply: Q.Reply = query.answer(entity)
    let _: [any Codable & Sendable] = [entity, command, query, decision.events, decision.reply, reply]
    let _: [any Sendable] = [decision, E.commands, E.queries]
    settable(decision, [E.Event].self, \.events)
    settable(decision, C.Reply.self, \.reply)
}

func runCounter() throws {
    var counter = Counter()
    let (increment, event) = (Counter.Increment(by: 2), Counter.Event.incremented(by: 2))
    try check(increment.decide(counter) == Decision<Counter.Event, Int64>(events: [event], reply: 2))
    counter.apply(event)
    switch event {
    case .incremented(by: let amount): try check(Counter.Balance().answer(counter) == amount as Int64)
    }
    try check(Counter.kind == "counter")
    try check(Counter.commands.name(of: Counter.Increment.self) == "increment")
    try check(Counter.queries.name(of: Counter.Balance.self) == "balance")

    let overflow: Counter.Increment.Refusal = Counter.Overflow(balance: .max, by: 1)
    settable(counter, Int64.self, \.balance)
    settable(increment, Int64.self, \.by)
    settable(overflow, Int64.self, \.balance, \.by)
    let _: any Error & CustomStringConvertible = overflow
    let _: [any Codable & Hashable & Sendable] = [counter, increment, event, overflow, Counter.Balance(), Done()]
}

func runMessages() throws {
    let commands: [(name: String, type: any Command<Lamp>.Type)] = Lamp.commands.listed
    let queries: [(name: String, type: any Query<Lamp>.Type)] = Lamp.queries.listed
    try check(commands.map(\.name) == ["light", "reset"] && queries.map(\.name) == ["is-lit"])

    let message = EncodedMessage(name: "increment", payload: Array(#"{"by":2}"#.utf8))
    try check(Counter.Increment(by: 2).encodedMessage() == message)
    try check(Counter.Balance().encodedMessage().name == "balance")
    try check(Counter.Balance.reply(from: Array("7".utf8)) == 7)
    settable(message, String.self, \.name)
    settable(message, [UInt8].self, \.payload)

    let shard = ShardID(kind: "counter", number: 0)
    let response = CommandResponse.replied(
        Receipt(reply: Array("7".utf8), shard: shard, index: .init(3), term: .init(1), revision: 2))
    let receipt: Receipt<Int64> = try Counter.Increment.receipt(from: response)
    try check(receipt == Receipt(reply: 7, shard: shard, index: .init(3), term: .init(1), revision: 2))
    settable(receipt, Int64.self, \.reply)
    settable(receipt, ShardID.self, \.shard)
    settable(receipt, UInt64.self, \.revision, \.index.rawValue, \.term.rawValue)
    let _: [any Hashable & Sendable] = [message, response, receipt]
}

func runIdentifiers() throws {
    let id = try EntityID("alice")
    try EntityID.validate(id.bytes as [UInt8])
    try check(EntityID(utf8: id.bytes) == id && id.description == "alice" && id.shard(of: 1) == 0 as Int)
    try check((try? EntityID("")) == nil)

    let shard = ShardID(kind: "lamp", number: 3)
    try check(ShardID(shard.description) == shard && shard < ShardID(kind: "lamp", number: 4))
    settable(shard, String.self, \.kind)
    settable(shard, Int.self, \.number)

    let envelope: ShardEnvelope<Counter.Balance> = ShardEnvelope(id, Counter.Balance())
    settable(envelope, EntityID.self, \.entityID)
    settable(envelope, Counter.Balance.self, \.message)

    try check(StableName.isValid("lamp") && !StableName.isValid("1"))
    let _: String = StableName.rule
    let _: any Comparable & LosslessStringConvertible = shard
    let _: [any Hashable & Sendable] = [id, shard, envelope]
}

func runFailureCodes() throws {
    let codes: [String: Failure.Code] = [
        "malformed": .malformed, "too-large": .tooLarge, "unknown-kind": .unknownKind,
        "unknown-command": .unknownCommand, "unknown-query": .unknownQuery, "request-id-conflict": .conflict,
        "session-expired": .sessionExpired, "already-acknowledged": .alreadyAcknowledged, "quarantined": .quarantined,
        "unstorable": .unstorable, "fatal": .fatal, "overloaded": .overloaded, "unavailable": .unavailable,
        "timed-out": .timedOut, "unreadable-reply": .unreadableReply,
    ]
    for (name, code) in codes { try check(code == Failure.Code(name) && code == Failure.Code(rawValue: name)) }
}

func compile(_ response: CommandResponse, _ error: CommandError<Lamp.AlreadyLit>) {
    var failure = Failure(.overloaded, "busy", retryAfterMilliseconds: 10)
    switch response {
    case .replied(let receipt): let _: Receipt<[UInt8]> = receipt
    case .refused(json: let bytes, message: let text): let _: ([UInt8], String) = (bytes, text)
    case .notCommitted(let cause), .outcomeUnknown(let cause): failure = cause
    }
    switch error {
    case .refused(let refusal): let _: Lamp.AlreadyLit = refusal
    case .notCommitted(let cause), .outcomeUnknown(let cause): failure = cause
    }
    settable(failure, Failure.Code.self, \.code)
    settable(failure, String.self, \.message, \.code.rawValue)
    settable(failure, Int64?.self, \.retryAfterMilliseconds)
    let _: [any Error & Equatable & CustomStringConvertible] = [error, Failure(.fatal, "trapped")]
    let _: [any Hashable & Sendable & CustomStringConvertible] = [failure, failure.code]
    let _: any RawRepresentable<String> = failure.code
}
