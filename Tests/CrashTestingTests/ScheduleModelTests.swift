import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastCrashTesting

/// The promises of the guide "Test your service's recovery from crashes".
@Suite(.queued) struct ScheduleModelTests {
    private typealias Model = ScheduleModel

    private static let ids = ["views", "likes", "orders", "revenue"]

    /// Three tests in a row. Each call of the last one sends two commands.
    private func suite(calls: Int, bug: Model.Bug? = nil, in id: String = "") -> [Model.Call] {
        [["views"], ["likes"], ["orders", "revenue"]].flatMap { route in
            Array(repeating: route.map { Model.Command(id: $0, bug: $0 == id ? bug : nil) }, count: calls)
        }
    }

    private func name(_ number: Int) -> String {
        String(String(number).utf8.map { Character(Unicode.Scalar($0 + 49)) })
    }

    /// Checks what holds for every run of a correct service, and returns the finished model.
    private func run(_ setup: Model.Setup, seed: UInt64, isCorrect: Bool = true) -> Model {
        var model = Model(setup, seed: seed)
        let hasEnded = model.run()
        #expect(hasEnded, "seed \(seed)")
        guard isCorrect else { return model }
        #expect(model.wrongIDs.isEmpty, "seed \(seed)")
        #expect(model.longestCall <= .seconds(55), "seed \(seed)")
        // What the report calls tested has really reached a caller.
        for entry in model.roles {
            for strike in entry.given {
                guard let response = strike.response else { continue }
                #expect(model.seen[entry.role.id]?[strike.fault]?.contains(response) == true, "seed \(seed)")
            }
        }
        return model
    }

    @Test(arguments: [(300, 15), (1_000, 15), (3_000, 20)])
    func `every role of a suite meets every fault with about 15 commands`(startMilliseconds: Int, calls: Int) {
        for seed in modelSeeds(fixed: 0..<4, new: 20) {
            let setup = Model.Setup(callers: [suite(calls: calls)], serverStart: .milliseconds(startMilliseconds))
            let model = run(setup, seed: seed)
            #expect(model.roles.map(\.role.id) == Self.ids)
            #expect(model.roles.flatMap(\.missed) == [], "seed \(seed)")
            #expect(model.faults.count { $0 == .withhold } == 8)
            if startMilliseconds <= 1_000 { #expect(model.now < .seconds(360), "seed \(seed)") }
        }
    }

    @Test(arguments: Model.Bug.allCases)
    func `a bug is found in any command of a suite`(bug: ScheduleModel.Bug) {
        for (seed, id) in Self.ids.enumerated() {
            let setup = Model.Setup(callers: [suite(calls: 20, bug: bug, in: id)])
            #expect(run(setup, seed: UInt64(seed), isCorrect: false).wrongIDs == [id])
        }
    }

    @Test func `a role that doubles its commands still meets withhold`() {
        let model = run(Model.Setup(callers: [suite(calls: 20, bug: .noKey, in: "views")]), seed: 1, isCorrect: false)
        #expect(model.wrongIDs == ["views"] && model.seen["views"]?[.withhold]?.count == 3)
    }

    @Test(arguments: 1...16)
    func `a single call of a new route cannot outrun the kills and errors`(callsBefore: Int) {
        let first = Array(repeating: [Model.Command(id: "bill")], count: callsBefore)
        let model = run(Model.Setup(callers: [first + [[Model.Command(id: "views")]]]), seed: UInt64(callsBefore))
        #expect(model.roles.flatMap(\.missed).filter(\.isFirst) == [])
    }

    @Test func `a suite whose tests make one call each cannot outrun them either`() {
        let model = run(Model.Setup(callers: [(0..<20).map { [Model.Command(id: name($0))] }]), seed: 1)
        #expect(model.roles.count == 20 && model.roles.flatMap(\.missed).filter(\.isFirst) == [])
    }

    @Test(arguments: [Model.Bug.ignoresError, .ignoresOnly503, .newKeyAfterError], [1, 2])
    func `customers whose names are in the IDs meet withhold together`(bug: ScheduleModel.Bug, callsEach: Int) {
        let calls = (0..<20).flatMap {
            Array(repeating: [Model.Command(id: "calls:" + name($0), bug: bug)], count: callsEach)
        }
        #expect(!run(Model.Setup(callers: [calls]), seed: 1, isCorrect: false).wrongIDs.isEmpty)
    }

    @Test(arguments: [true, false])
    func `a command gets 503 after its commit`(hasServer: Bool) {
        let model = run(Model.Setup(callers: [suite(calls: 6)], hasServer: hasServer, faults: [.errors]), seed: 1)
        #expect(model.unavailableAfterCommit == Set(Self.ids))
    }

    @Test(arguments: [1, 3])
    func `unless the server is killed, two retries outlast the errors`(callers: Int) {
        for seed in modelSeeds(fixed: 0..<3, new: 10) {
            let calls = Array(repeating: suite(calls: 6), count: callers)
            let model = run(Model.Setup(callers: calls, hasServer: seed % 2 == 0, faults: [.errors]), seed: seed)
            #expect(model.errorsOfOneCommandMax == 2 && model.roles.flatMap(\.missed) == [], "seed \(seed)")
        }
    }

    @Test func `a test of 30 calls meets all faults`() {
        for seed in modelSeeds(fixed: 0..<4, new: 20) {
            let call = [Model.Command(id: "price", isRead: true), Model.Command(id: "a")]
            let model = run(Model.Setup(callers: [Array(repeating: call, count: 30)]), seed: seed)
            #expect(Set(model.faults) == Set(Fault.defaultsOfTest(hasServer: true)), "seed \(seed)")
        }
    }

    @Test(arguments: [2, 5])
    func `parallel callers share the faults, and cannot outrun them`(count: Int) {
        for seed in modelSeeds(fixed: 0..<3, new: 10) {
            let callers = (0..<count).map { caller in
                ["first", "second"].flatMap { Array(repeating: [Model.Command(id: $0 + name(caller))], count: 15) }
            }
            let model = run(Model.Setup(callers: callers), seed: seed)
            #expect(model.roles.count == 2 * count && model.roles.flatMap(\.missed) == [], "seed \(seed)")
            #expect(model.faults.count { $0 == .withhold } <= 6, "seed \(seed)")
        }
    }

    @Test(arguments: modelSeeds(fixed: 0..<40, new: 200))
    func `no call of any suite waits longer than promised, and the faults do not use up its time`(seed: UInt64) {
        var generator = RandomGenerator(seed: seed)
        func number(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &generator) }
        let callers = (0..<number(1...3)).map { _ in
            (0..<number(1...3)).flatMap { _ in
                let call = (0..<number(1...5)).map { _ in
                    let id = name(number(1...6))
                    return Model.Command(
                        id: id, hasRandomKey: id == name(4), isRefused: id == name(5), isRead: id == name(6))
                }
                return Array(repeating: call, count: number(1...12))
            }
        }
        var setup = Model.Setup(callers: callers, seconds: [20, 200, 600][number(0...2)])
        setup.serverStart = .milliseconds([200, 1_000, 4_000, 20_000, 44_000][number(0...4)])
        setup.failover = .seconds([1, 4, 44][number(0...2)])
        setup.pause = .milliseconds([0, 0, 500, 3_000][number(0...3)])
        let model = run(setup, seed: seed)
        let ownTime = callers.map { setup.pause * $0.count + .milliseconds(200) * $0.joined().count }.max() ?? .zero
        #expect(model.unexcusedTime <= setup.serverStart + ownTime + .seconds(2))
    }

    @Test func `a short time limit leaves out withhold, but no kill or error`() {
        let model = run(Model.Setup(callers: [suite(calls: 6)], seconds: 5), seed: 1)
        #expect(model.unexcusedTime < .seconds(5) && Set(model.faults) == [.kill, .workload, .killall, .errors])
        #expect(model.roles.allSatisfy { $0.missed == Strike.all(of: .withhold) && $0.obstacles == [.withhold: .time] })
    }

    @Test func `the work for very many roles is bounded, and the others are named`() throws {
        let calls = (0..<100).flatMap { Array(repeating: [Model.Command(id: name($0))], count: 12) }
        let model = run(Model.Setup(callers: [calls]), seed: 1)
        #expect(model.roles.prefix(RoleCoverage.struckMax).flatMap(\.missed).filter(\.isFirst) == [])
        #expect(model.faults.count { $0 == .withhold } <= RoleCoverage.withholdingsMax + 1)
        let report = try #require(RoleReport(model.schedule.roles))
        #expect(report.all.count == 100 && report.reservations.last?.contains("more roles") == true)
    }

    @Test(arguments: [1, 3, 8])
    func `a series of new roles does not keep a named fault from coming`(callsEach: Int) {
        let calls = (0..<48 / callsEach).flatMap { Array(repeating: [Model.Command(id: name($0))], count: callsEach) }
        let faults: [Fault] = [.kill, .workload, .killall, .errors, .withhold, .lag, .away]
        let model = run(Model.Setup(callers: [calls], faults: faults), seed: 1)
        #expect(
            model.schedule.coverage.missed(of: faults, struck: Set(model.faults), areRequired: true) { _ in nil } == nil
        )
    }

    @Test func `without a server, each role meets doubt, and no client gives up`() {
        for seed in modelSeeds(fixed: 0..<6, new: 20) {
            let callers = Array(repeating: suite(calls: 10), count: 1 + Int(seed % 3))
            let model = run(Model.Setup(callers: callers, hasServer: false), seed: seed)
            #expect(!model.hasClientGivenUp && model.roles.flatMap(\.missed) == [], "seed \(seed)")
            #expect(model.roles.allSatisfy { $0.given.contains(.doubt) })
        }
    }

    @Test func `a role whose commands are all refused does not hold up the run`() throws {
        let calls = Array(repeating: [Model.Command(id: "empty", isRefused: true)], count: 80)
        let model = run(Model.Setup(callers: [calls], faults: [.workload, .errors]), seed: 1)
        #expect(try #require(model.roles.first).obstacles == [.workload: .refusals, .errors: .refusals])
    }

    @Test func `a long test meets the faults again, and finishes`() {
        let calls = Array(repeating: [Model.Command(id: "a")], count: 400)
        let model = run(Model.Setup(callers: [calls, calls], seconds: 700, pause: .seconds(2)), seed: 1)
        let later = model.faults.drop { $0 != .away }.dropFirst()
        #expect(Set(later) == [.kill, .workload, .killall, .errors, .withhold, .lag, .away])
    }
}
