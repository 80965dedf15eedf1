// What a kind can declare about its commands, refusals and timers, and strict settlements.
import Holdfast
import HoldfastLedger
import HoldfastTesting

/// Lets one caller pass.
struct Gate: Entity {
    static let kind = "gate"
    static let commands: Commands<Self> = ["pass": Pass.self]
    static let queries: Queries<Self> = ["refused": Refused.self]
    static let timersBeforeCommands = ["open"]

    var isClosed = false

    enum Event: Codable, Sendable { case closed }

    mutating func apply(_ event: Event) { isClosed = true }

    struct Closed: ExpiringRefusal { var expiresAt: Moment? }

    struct Pass: TargetedCommand {
        var to: String

        func targets(of id: String) -> [CommandTarget] {
            [CommandTarget(kind: Gate.kind, id: to, commands: ["pass"], amount: 1, member: "to")]
        }

        func leavesKeyUnused(after refusal: Closed) -> Bool { true }

        func decide(_ gate: Gate) throws(Closed) -> Decision<Event, Done> {
            guard !gate.isClosed else { throw Closed() }
            return Decision(.closed)
        }
    }

    struct Refused: RefusedMessagesQuery {
        var of: UInt64?

        static func refusals(in reply: [String]) -> [String] { reply }

        func answer(_ gate: Gate) -> [String] { [] }
    }
}

func runDeclarations() throws {
    let target = CommandTarget(kind: "gate", id: "a", commands: ["pass"])
    try check(target.amount == nil && target.member == nil)
    settable(target, String.self, \.kind, \.id)
    settable(target, [String].self, \.commands)
    settable(target, Int64?.self, \.amount)
    settable(target, String?.self, \.member)

    try check(Gate.Closed().adviceWithoutExpiry == nil)
    let refusal = Counter.OutOfRange(balance: 1, by: 1, max: 1)
    try check((refusal as any ExpiringRefusal).expiresAt == nil)
    try check(!Counter.Add(by: 1).leavesKeyUnused(after: refusal))
    try check(Counter.timersBeforeCommands.count == 1)
}

func runLedger() throws {
    var settle = Ledger.Settle(hold: "a", by: -11)
    let commands: [any TargetedCommand<Ledger>] = [Ledger.Add(by: -11), Ledger.Reserve(hold: "a", by: -11), settle]
    for (command, name) in zip(commands, ["add", "reserve", "settle"]) {
        let expected = CommandTarget(kind: "ledger", id: "ann", commands: [name], amount: -11)
        try check(Set(command.targets(of: "ann")) == [expected])
    }

    let credit = EntityTester<Ledger>()
    try credit.send(Ledger.Reserve(hold: "a", by: -10))
    settle.strict = true
    do {
        try credit.send(settle)
        try check(false)
    } catch let refusal as Ledger.Refusal {
        try check(!settle.leavesKeyUnused(after: refusal))
    }
    settle.strict = nil
    try check(credit.send(settle).overrun == 1)
    try check(Ledger.UndeliveredChanges.refusals(in: credit.ask(Ledger.UndeliveredChanges(of: nil))).isEmpty)
}

func compileConformances() {
    let _: any AlwaysStorable = Counter()
    let _: any DirectJSON.Type = Ledger.Event.self
    let _: any RefusedMessagesQuery<Ledger> = Ledger.UndeliveredChanges(of: 1)
}
