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

    private func plan(forTestWithServer hasServer: Bool, faults: [Fault]? = nil, seed: UInt64 = 1) -> NemesisPlan {
        var settings = CrashTestSettings(seed: seed, folder: "")
        settings.faults = (faults ?? Fault.defaultsOfTest(hasServer: hasServer)).reversed()
        settings.workload = WorkloadSettings(command: "true")
        settings.workload?.isTest = true
        settings.workload?.server = hasServer ? "true" : nil
        settings.workload?.requiresAllFaults = faults != nil
        return NemesisPlan(settings)
    }

    private func firstPass(of plan: inout NemesisPlan) -> [Fault] {
        var faults: [Fault] = []
        while case var ahead = plan, ahead.next().isInFirstPass { faults.append(plan.next().fault) }
        return faults
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>)
    func `a test meets the kills first and the long faults last, and the seed alone picks the nodes`(seed: UInt64) {
        var plan = plan(forTestWithServer: true, seed: seed)
        let quick: [Fault] = [.kill, .workload, .killall, .errors]
        let long: [Fault] = [.withhold, .lag, .reads, .away]
        #expect(firstPass(of: &plan) == [.kill, .workload, .workload, .workload, .killall, .errors] + long)
        for number in 1...2 {
            let pass = (0..<8).map { _ in plan.next() }
            #expect(Set(pass.prefix(4).map(\.fault)) == Set(quick))
            #expect(pass.suffix(4).map(\.fault) == long)
            #expect(pass.first { $0.fault == .away }?.victims == [number])
            #expect(pass.allSatisfy { !$0.strikesOwner && !$0.isInFirstPass })
        }
    }

    @Test func `without a server, no client gives up in the first pass unless the user asks for it`() {
        var byDefault = plan(forTestWithServer: false)
        #expect(firstPass(of: &byDefault) == [.kill, .killall, .errors, .doubt, .lag, .away])
        #expect((0..<7).map { _ in byDefault.next().fault }.suffix(4) == [.withhold, .lag, .reads, .away])
        var named = plan(forTestWithServer: false, faults: [.withhold, .doubt, .pause])
        #expect(firstPass(of: &named) == [.pause, .withhold, .doubt])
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
