import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct NemesisPlanTests {
    private func steps(_ nodes: Int, _ faults: [Fault], seed: UInt64 = 1, count: Int = 600) -> [PlannedFault] {
        var settings = CrashTestSettings(seed: seed, folder: "")
        settings.nodes = nodes
        settings.faults = faults
        var plan = NemesisPlan(settings)
        return (0..<count).map { _ in plan.next() }
    }

    @Test func `a minimum is read as it is written, and any other text is refused`() throws {
        let minimum = CrashTestMinimum(faults: 3, commands: 100)
        #expect(try minimum.environment.values.map { try CrashTestMinimum(parsing: $0) } == [minimum])
        for text in ["3", "3:", "3:-1", "3:1:1", "kill:1"] {
            #expect(throws: (any Error).self) { try CrashTestMinimum(parsing: text) }
        }
    }

    @Test func `the same seed gives the same faults, and another seed different ones`() {
        #expect(steps(3, Fault.allCases, seed: 4) == steps(3, Fault.allCases, seed: 4))
        #expect(steps(3, Fault.allCases, seed: 4) != steps(3, Fault.allCases, seed: 5))
    }

    @Test(arguments: [3, 4, 5, 7])
    func `at most a minority is down, except when all nodes are killed`(nodes: Int) {
        let steps = steps(nodes, Fault.allCases, count: 30 * Fault.allCases.count)
        for step in steps {
            #expect(Set(step.victims).count == step.victims.count)
            #expect(step.victims.allSatisfy((0..<nodes).contains))
            switch step.fault {
            case .killall, .delay, .answers, .doubt, .errors, .withhold, .reads: #expect(step.victims.count == nodes)
            case .workload: #expect(step.victims.isEmpty && !step.strikesOwner)
            case .full: #expect(step.victims.count == nodes || step.victims.count == 1)
            case .clock, .upgrade: #expect((1...nodes).contains(step.victims.count))
            default: #expect(step.victims.count <= (nodes - 1) / 2)
            }
        }
        for fault in Fault.allCases { #expect(steps.count { $0.fault == fault } > 15) }
        #expect(steps.contains { $0.killAgainAfter != nil })
    }

    @Test func `each fault occurs once before any occurs again`() {
        let faults = Fault.allCases.filter { $0 != .killall }
        #expect(Set(steps(3, faults, count: faults.count).map(\.fault)) == Set(faults))
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `with a workload, killall has one turn in a round too`(seed: UInt64) {
        var settings = CrashTestSettings(seed: seed, folder: "")
        settings.faults = [.answers, .kill, .killall, .pause, .workload]
        settings.workload = WorkloadSettings(command: "true")
        var plan = NemesisPlan(settings)
        #expect(Set(settings.faults.map { _ in plan.next().fault }) == Set(settings.faults))
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `a test meets the faults in their order, the long ones last, and the seed alone picks the nodes`(seed: UInt64)
    {
        var settings = CrashTestSettings(seed: seed, folder: "")
        settings.faults = Fault.ofTests.reversed()
        settings.workload = WorkloadSettings(command: "true")
        settings.workload?.isTest = true
        var plan = NemesisPlan(settings)
        #expect(plan.next().fault == .doubt)
        let repeated = Fault.ofTests.filter { $0 != .doubt }
        let rounds = (0..<3).map { _ in repeated.map { _ in plan.next() } }
        #expect(rounds[0].map(\.fault) == repeated)
        for (number, round) in rounds.enumerated() {
            #expect(Set(round.map(\.fault)) == Set(repeated))
            #expect(round.suffix(3).map(\.fault) == [.withhold, .away, .reads])
            #expect(round.first { $0.fault == .away }?.victims == [number])
            #expect(round.allSatisfy { !$0.strikesOwner })
        }
    }

    @Test func `every node gets a fault`() {
        let struck = steps(5, [.kill]).flatMap(\.victims)
        for node in 0..<5 { #expect(struck.count { $0 == node } > 100) }
    }

    @Test func `a short run also kills all nodes once`() {
        #expect(steps(3, [.kill, .killall], count: 3).contains { $0.fault == .killall })
    }

    @Test func `a short run with two programs switches between them`() {
        var settings = CrashTestSettings(seed: 1, folder: "")
        (settings.faults, settings.earlierProgram) = ([.kill, .killall, .upgrade], "earlier")
        var plan = NemesisPlan(settings)
        #expect((0..<6).map { _ in plan.next().fault }.count { $0 == .upgrade } >= 3)
    }

    @Test func `a single node also gets faults`() {
        #expect(steps(1, [.kill], count: 20).allSatisfy { $0.victims == [0] })
    }
}
