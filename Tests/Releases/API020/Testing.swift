// What an application's tests use.
import Holdfast
import HoldfastTesting

func runFollowUps() throws {
    let (alarm, jar) = (EntityTester<Alarm>(), EntityTester<Jar>())
    alarm.context = Context(id: "hall")
    try alarm.send(Alarm.Arm())
    try check(alarm.timers == ["wake": alarm.context.now + .seconds(60)])
    let (message, effect): (SentMessage, RequestedEffect) = (alarm.messages[0], alarm.effects[0])
    try check([message.kind, message.id, message.command, message.payload] == ["jar", "hall", "add", #"{"coins":1}"#])
    try check([effect.name, effect.payload] == ["notice", "{}"])
    try alarm.answer(message, isTaken: jar.receive(message))
    try alarm.conclude(effect, isDone: true)
    try check(alarm.fire("wake"))
    try check(alarm.state.rings == 3 && jar.state.coins == 1)
}

func runVersions() throws {
    let events = [#"{"buzzed":{}}"#, #"{"chimed":{"times":2}}"#, #"{"dusted":{}}"#]
    try check(EntityTester<Alarm>(stored: events, by: 1).state.rings == 5)
    try check(EntityTester<Alarm>(storedState: #"{"buzzes":4}"#, by: 1).state.rings == 4)
}

func runEffects() async throws {
    let (calls, continuation) = AsyncStream<EffectCall>.makeStream()
    var effects = EffectHandlers()
    effects.handle(Alarm.Notice.self) { (_: Alarm.Notice, call: EffectCall) async throws in continuation.yield(call) }
    try await TestCluster.run(nodes: 1, kinds: [Alarm.self, Jar.self], shards: 1, effects: effects) { cluster in
        try await cluster.entities(Alarm.self)["hall"].arm()
        let call = await calls.first { _ in true }
        try check(call?.entity == "hall")
    }
}

func compile(_ tester: EntityTester<Alarm>, _ refusal: RefusedFollowUp, _ nothing: NothingPending) throws {
    try EntityTester<Alarm>.checkSchema()
    try EntityTester<Alarm>.checkSchema(file: #filePath)
    try tester.answer(tester.messages[0], isTaken: false, after: .seconds(1))
    try tester.conclude(tester.effects[0], isDone: false, after: .seconds(1))
    settable(tester.messages[0], String.self, \.kind, \.id, \.command, \.payload)
    settable(tester.effects[0], String.self, \.name, \.payload)
    settable(refusal, String.self, \.command)
    settable(nothing, String.self, \.description)
    let _: [any Error & Hashable & CustomStringConvertible] = [refusal, nothing]
    let _: [any Hashable & Sendable] = [tester.messages, tester.effects, EntityFlaw.Rule.schema]
}

func compile(_ alarms: Workload<Alarm>, _ jars: Workload<Jar>) async throws -> [CrashTestSummary] {
    settable(alarms, Int?.self, \.commandsPerEntity)
    let mixed = MixedWorkload(alarms, jars, problems: compileProblems)
    let _: any Sendable = MixedWorkload(alarms)
    let faults: [CrashFault] = [.old, .locker, .clock, .gone] + CrashFault.allCases
    let log: @Sendable (String) -> Void = { _ in }
    return try await [
        alarms.crashTest(programs: [""]), mixed.crashTest(programs: [""]), mixed.crashTest(program: ""),
        alarms.crashTest(programs: [""], nodes: 3, for: .zero, faults: faults, callers: 1, seed: 1, progress: log),
        mixed.crashTest(programs: [""], nodes: 3, for: .zero, faults: faults, callers: 1, seed: 1, progress: log),
        mixed.crashTest(program: "", nodes: 3, for: .zero, faults: faults, callers: 1, seed: 1, progress: log),
    ]
}

private func compileProblems(_ history: CommittedHistory) throws -> [String] {
    let _: [String: Jar] = try history.states(of: Jar.self)
    let events: [CommittedEvent<Jar>] = try history.events(of: Jar.self)
    settable(events[0], String.self, \.id)
    settable(events[0], UInt64.self, \.revision)
    settable(events[0], Jar.Event.self, \.event)
    settable(events[0], Moment.self, \.recordedAt)
    settable(events[0], Bool.self, \.isOwn)
    let _: [any Sendable] = [history, events]
    return []
}
