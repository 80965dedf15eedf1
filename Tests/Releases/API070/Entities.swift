// Upcasts of fields, atomic requests in tests, and the attempts of a paid call.
import Holdfast
import HoldfastLedger
import HoldfastTesting

struct TipJar: Entity {
    static let kind = "tip-jar"
    static let version: UInt32 = 2
    static let commands: Commands<Self> = ["tip": Tip.self]
    static let upcasts: Upcasts = [
        Upcast.renameField("tipped.amount", to: "cents", in: 2), Upcast.dropField("tipped.note", in: 2),
    ]

    var cents = 0

    enum Event: Codable, Sendable { case tipped(cents: Int) }

    mutating func apply(_ event: Event) { if case .tipped(let tip) = event { cents += tip } }

    struct Tip: Command {
        var cents: Int

        func decide(_: TipJar) -> Decision<Event, Done> { Decision(.tipped(cents: cents)) }
    }
}

func runFieldUpcasts() throws {
    let jar = try EntityTester<TipJar>(stored: [#"{"tipped":{"amount":5,"note":"thanks"}}"#], by: 1)
    try check(jar.state.cents == 5)
}

func runAtomicTester() throws {
    let counters = AtomicTester<Counter>()
    let (quota, usage): (Int64, Int64) = try counters.atomically(
        .send(Counter.Add(by: 2, max: 3), to: "quota:@a", ifRevision: UInt64(0)),
        .send(Counter.Increment(by: 5), to: "usage:@a"))
    try check(quota == 2 && usage == 5)

    let commands: [AtomicCommand<Counter, Int64>] = [
        .send(Counter.Increment(by: 5), to: "usage:@a"), .send(Counter.Add(by: 2, max: 3), to: "quota:@a"),
    ]
    do {
        let _: [Int64] = try counters.atomically(commands)
        try check(false)
    } catch let refusal as AtomicRefusal {
        try check(refusal.index == 1 && refusal.id == "quota:@a" && refusal.reason is Counter.OutOfRange)
        try check(refusal.description.contains("quota:@a"))
    }
    let unchanged: EntityTester<Counter> = counters["usage:@a"]
    try check(unchanged.state.balance == 5)
}

func runAttempts() throws {
    let credit = EntityTester<Ledger>()
    for hold in ["attempt~call~1", "attempt~other~1", "plain"] { try credit.send(Ledger.Reserve(hold: hold, by: -10)) }
    var query = Ledger.Attempts()
    try check(credit.ask(query).holds.count == 2)
    query.prefix = "attempt~call~"
    try check(query == Ledger.Attempts(prefix: "attempt~call~"))
    let list: Ledger.Attempts.List = try credit.ask(query)
    let holds: [Ledger.OpenHold] = list.holds
    try check(holds.map(\.hold) == ["attempt~call~1"] && list.balance == 0)
    let _: [Int64] = [list.held, list.available]
    let _: any Codable & Hashable & Sendable = list
}

func compileTests() async throws {
    var workload = Workload<Counter>(command: { _ in Counter.Increment(by: 1) }, invariant: { _ in true })
    workload.atomicCommands = { (_: inout RandomGenerator) in [(id: "a:@t", command: Counter.Increment(by: 1))] }
    let _: Int = try await TestCluster.run(kinds: [Counter.self], taggedKinds: ["counter"]) { _ in 1 }
    try await TestCluster.run(
        nodes: 1, kinds: [Counter.self], taggedKinds: ["counter"], shards: 1, effects: EffectHandlers(),
        body: { (_: TestCluster) in })
}

func compileConformances() {
    let _: [any DirectJSON.Type] = [
        Ledger.Add.self, Ledger.Reserve.self, Ledger.Settle.self, Ledger.Release.self, Ledger.Figures.self,
        Ledger.Reserved.self, Ledger.Settled.self,
    ]
}
