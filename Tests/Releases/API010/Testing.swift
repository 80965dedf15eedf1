// What an application's tests use.
import Holdfast
import HoldfastTesting

private let workload = Workload<Lamp>(
    command: { random in Bool.random(using: &random) ? Lamp.Light() as any Command<Lamp> : Lamp.Reset() },
    query: { _ in Lamp.IsLit() }, invariant: { _ in true })

func runTester() throws {
    let tester = try EntityTester<Lamp>(after: [.lit])
    try check(tester.ask(Lamp.IsLit()))
    try check(tester.send(Lamp.Reset()) == Done())
    try check(tester.events == [.lit, .reset] && tester.newestEvents == [.reset])
    try check(tester.revision == 2 as UInt64 && tester.state == EntityTester<Lamp>().state)
}

func runSimulation() async throws {
    let summary: SimulationSummary = try await workload.simulate(seeds: 1...1)
    try check(summary.runs == 1 && summary.committed > 0)
    settable(summary, Int.self, \.runs, \.operations, \.committed)
    settable(summary, [String: Int].self, \.faults)
}

func runTestCluster() async throws {
    let isLit: Bool = try await TestCluster.run(nodes: 3, kinds: [Lamp.self], shards: 1) { (cluster: TestCluster) in
        let lamps: EntityCollection<Lamp> = try await cluster.entities(Lamp.self)
        _ = try await lamps["hall"].send(Lamp.Light())
        await cluster.kill(1)
        try await cluster.restart(1)
        try await cluster.waitUntilSettled()
        await cluster.stop(2)
        return try await lamps["hall"].ask(Lamp.IsLit())
    }
    try check(isLit)
}

func compileWorkload() async throws {
    try await TestCluster.run(kinds: [Lamp.self], body: { _ in })
    _ = Workload<Lamp>(command: workload.command, invariant: workload.invariant)
    settable(workload, Int.self, \.readPercent, \.entities)
    settable(workload, (@Sendable (Lamp) -> Bool).self, \.invariant)
    settable(workload, \.command, to: workload.command)
    settable(workload, \.query, to: nil)
    try workload.simulate(seed: 1, trace: { (_: String) in })

    let program: String = try builtProgram("API010")
    let faults: [CrashFault] = [.kill, .killAll, .pause, .terminate, .point, .cut, .delay]
    let summary: CrashTestSummary = try await workload.crashTest(
        program: program, nodes: 3, for: .seconds(1), faults: faults, callers: 2, seed: 1, progress: { (_: String) in })
    settable(summary, UInt64.self, \.seed)
    settable(summary, Int.self, \.replies, \.refusals, \.answers, \.entriesCompared)
    settable(summary, [String: Int].self, \.faults)
    let _: any Hashable & Sendable & CustomStringConvertible = faults[0]
    let _: [any Hashable & Sendable] = try await [workload.simulate(), workload.crashTest(program: program)]
}

func compile(_ flaw: EntityFlaw, _ rule: BrokenRule, _ failure: CrashTestFailure) {
    let _: Set<EntityFlaw.Rule> = [.listed, .coding, .determinism, .purity, .replay, .init(rawValue: "own")]
    let _: any RawRepresentable<String> = flaw.rule
    settable(flaw, EntityFlaw.Rule.self, \.rule)
    settable(flaw, String.self, \.detail, \.rule.rawValue)
    settable(rule, UInt64.self, \.seed)
    settable(rule, String.self, \.finding)
    settable(failure, UInt64.self, \.seed)
    settable(failure, [String].self, \.findings)
    settable(failure, String.self, \.folder)
    let _: [any Error & Hashable & CustomStringConvertible] = [flaw, rule, failure]
}
