import HoldfastEngine
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastSimulator

@Suite(.queued) struct SimulationTests {
    @Test(arguments: [1, 2, 3] as [UInt64])
    func `the same seed gives the same run, step by step`(seed: UInt64) {
        var first: [String] = []
        var second: [String] = []
        let one = Simulation(seed: seed) { first.append($0) }.run()
        let other = Simulation(seed: seed) { second.append($0) }.run()
        #expect(one.digest == other.digest)
        #expect(one.turns == other.turns)
        #expect(first == second)
        #expect(!first.isEmpty)
    }

    @Test func `a trace changes nothing`() {
        #expect(Simulation(seed: 4).run().digest == Simulation(seed: 4) { _ in }.run().digest)
    }

    @Test func `another seed gives another run`() {
        #expect(Simulation(seed: 5).run().digest != Simulation(seed: 6).run().digest)
    }

    @Test(arguments: [1, 2, 3] as [UInt64])
    func `a new fault changes no run in which it is off`(seed: UInt64) {
        let simulation = Simulation(seed: seed)
        let on = simulation.scenario.faults.map(\.fault)
        #expect(on.count < simulation.scenario.possibleFaults.count)
        let digest = simulation.run().digest
        #expect(Simulation(seed: seed, faults: on.reversed()).run().digest == digest)
        #expect(Simulation(seed: seed, faults: []).run().digest != digest)
    }

    @Test func `whether a fault is on, when it strikes and what it draws depend on no other fault`() {
        var seen: Set<SimulatedFault> = []
        for seed in 1...50 as ClosedRange<UInt64> {
            for load in [Scenario.Load.counters, .purses] {
                let together = Scenario(seed: seed, load: load).faults
                #expect(Set(together.map(\.generator)).count == together.count)
                for planned in together {
                    let alone = Scenario(seed: seed, load: load, faults: [planned.fault]).faults.first
                    #expect(alone?.times == planned.times && alone?.generator == planned.generator)
                    seen.insert(planned.fault)
                }
            }
        }
        #expect(seen == Set(SimulatedFault.allCases))
    }

    @Test func `a fault's choices leave the run's generator alone`() {
        let simulation = Simulation(seed: 1)
        let before = simulation.generator
        let numbers = (0..<2).map { _ in simulation.drawing(for: .lostWrite) { simulation.generator.next() } }
        #expect(numbers[0] != numbers[1])
        #expect(simulation.generator == before)
    }

    @Test func `readers get the committed log without a gap, and reach its end`() {
        for seed in modelSeeds(fixed: 1...25, new: 100) {
            let report = Simulation(seed: seed, readers: 2).run()
            #expect(report.violation == nil, "seed \(seed), with 2 readers")
            #expect(isNewSeed(seed) || report.eventsFollowed > 0, "seed \(seed)")
        }
    }

    @Test func `readers get every event of commands that have several`() {
        var cutCommands = 0
        for seed in modelSeeds(fixed: 1...8, new: 40) {
            let simulation = Simulation(seed: seed, load: .purses, readers: 2)
            #expect(simulation.run().violation == nil, "seed \(seed), with 2 readers")
            cutCommands += simulation.readers.reduce(0) { $0 + $1.cutCommands }
        }
        #expect(cutCommands > 0)
    }

    @Test func `messages that the other version cannot read arrive after the rollout, in both directions`() {
        var reasons: Set<String> = []
        for seed in 1...6 as ClosedRange<UInt64> {
            let simulation = Simulation(seed: seed, load: .changingPurses)
            func watch(_ run: Simulation) {
                for (_, work) in run.hosts.flatMap({ $0.engine?.openWork ?? [] })
                where work.problem?.hasPrefix("\(work.command ?? "") cannot be read") == true {
                    reasons.insert("\(work.type) of format \(work.payload.contains(#""format":1"#) ? 1 : 2)")
                }
                if run.isChaos { run.after(.milliseconds(50), watch) }
            }
            simulation.after(.milliseconds(50), watch)
            #expect(simulation.run().violation == nil, "seed \(seed)")
        }
        #expect(reasons.isSuperset(of: ["message of format 1", "message of format 2"]))
    }

    /// This run ends while a new replica has a checkpoint that lies between some erased entries and their erasure.
    @Test func `a new replica need not have the messages and timers of erased entities`() {
        #expect(Simulation(seed: 856_121_180, load: .purses).run().violation == nil)
    }

    /// In this run, a leader hands its shard over at the moment at which a forwarded query crashes it.
    @Test func `a request that follows its shard may crash the next leader too`() {
        #expect(Simulation(seed: 943_776_782).run().violation == nil)
    }

    /// In this run, two learners get one entry per message, and need more than one period to catch up.
    @Test func `learners that gain on their leaders may take longer`() {
        #expect(Simulation(seed: 966_976_627, nodes: nil, load: .purses, isAtomic: true).run().violation == nil)
    }

    @Test func `a short campaign passes, with over a thousand commits and checked operations`() {
        var campaign = Campaign()
        for seed in 1...20 as ClosedRange<UInt64> { campaign.add(Simulation(seed: seed).run()) }
        #expect(campaign.passed, "\(campaign.failures.map(\.seed))")
        #expect(campaign.committed > 1_000)
        #expect(campaign.operations > 1_000)
    }
}
