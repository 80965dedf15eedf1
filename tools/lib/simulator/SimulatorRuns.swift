import Foundation
import HoldfastPrimitives
import HoldfastSimulator

/// The simulator without the rest of the program, so that `tools/simulate` need not build that: many seeds, one broken
/// rule, every state of a small group. People use `holdfast simulate`.
@main
struct SimulatorRuns {
    private static let usage = """
        usage: SimulatorRuns MODE
          seeds COUNT [FROM]    runs with counters; `trace SEED` prints one
          purses COUNT [FROM]   runs with messages, timers and two code versions; `purse SEED` prints one
          atomic COUNT [FROM]   runs with atomic requests, odd seeds with purses; `trace-atomic SEED` prints one
          rollouts COUNT [FROM] runs purses whose commands change; `trace-rollout SEED` prints one
          large NODES COUNT [FROM]
                                runs with that many nodes, odd seeds with purses; `trace-large NODES SEED` prints one
          exhaustive DEPTH      visits every state of a small group
          mutations             lists the mutations and their recorded seeds
          mutation NAME SEED    fails unless the seed notices the mutation
          control NAME SEED     fails unless the same run passes without the mutation
          find NAME FROM COUNT [FAULT...]
                                tries COUNT seeds that have the mutation's faults, or these, until one notices it
        """

    static func main() {
        var words = CommandLine.arguments.dropFirst()
        func next<Value>(_ parse: (String) -> Value?) -> Value {
            guard let value = words.popFirst().flatMap(parse) else { end(usage, code: 64) }
            return value
        }
        func number() -> UInt64 { UInt64(next { UInt32($0) }) }
        func nodes() -> Int { next { Int($0).flatMap { (3...Limits.nodesMax).contains($0) ? $0 : nil } } }

        switch words.popFirst() {
        case "seeds": seeds(number(), from: words.isEmpty ? 1 : number(), load: nil)
        case "purses": seeds(number(), from: words.isEmpty ? 1 : number(), load: .purses)
        case "atomic":
            campaign(number(), from: words.isEmpty ? 1 : number(), replay: "trace-atomic") { atomic(seed: $0) }
        case "rollouts":
            campaign(number(), from: words.isEmpty ? 1 : number(), replay: "trace-rollout") {
                Simulation(seed: $0, load: .changingPurses)
            }
        case "trace-rollout": expectPass(Simulation(seed: number(), load: .changingPurses, trace: say))
        case "trace-atomic": expectPass(atomic(seed: number(), trace: say))
        case "large":
            let size = nodes()
            campaign(number(), from: words.isEmpty ? 1 : number(), replay: "trace-large \(size)") {
                large(size, seed: $0)
            }
        case "trace-large": expectPass(large(nodes(), seed: number(), trace: say))
        case "trace": expectPass(Simulation(seed: number(), trace: say))
        case "purse": expectPass(Simulation(seed: number(), load: .purses, trace: say))
        case "exhaustive": exhaustive(depth: Int(number()))
        case "mutations": for mutation in Mutation.all { say("\(mutation.name) \(mutation.seed)") }
        case "mutation": expectNoticed(next(Mutation.named), seed: number())
        case "control":
            let mutation = next(Mutation.named)
            expectPass(Simulation(seed: number(), nodes: nil, load: mutation.load, isAtomic: mutation.isAtomic))
        case "find":
            var mutation = next(Mutation.named)
            let (first, count) = (number(), number())
            if !words.isEmpty { mutation.faults = words.indices.map { _ in next(SimulatedFault.init) } }
            find(mutation, from: first, count: Int(count))
        default: end(usage, code: 64)
        }
    }

    private static func seeds(_ count: UInt64, from first: UInt64, load: EntityLoad?) {
        var campaign = Campaign()
        let start = ContinuousClock.now
        for seed in first..<first + count {
            // The last of them is the one that an assertion of the core has ended.
            FileHandle.standardError.write(Data("\rseed \(seed) ".utf8))
            let report = Simulation(seed: seed, load: load).run()
            campaign.add(report)
            let again = load == nil ? "holdfast simulate --seed \(seed) --verbose" : "SimulatorRuns purse \(seed)"
            if let violation = report.violation { say("\nseed \(seed): \(violation)\n  again: \(again)") }
        }
        let seconds = max((ContinuousClock.now - start) / .seconds(1), 0.001)
        say("\n\(campaign.runs) runs in \(Int(seconds)) s, \(Int(Double(campaign.runs) / seconds)) a second")
        for line in campaign.lines { say(line) }
        // Some hazards are only counted with counters, and new seeds may miss one by chance.
        guard load == nil, first == 1 else { exit(campaign.failures.isEmpty ? 0 : 1) }
        if !campaign.blindSpots.isEmpty, campaign.runs >= Campaign.runsForHazards {
            say("never provoked: \(campaign.blindSpots)")
        }
        exit(campaign.passed ? 0 : 1)
    }

    private static func large(_ nodes: Int, seed: UInt64, trace: ((String) -> Void)? = nil) -> Simulation {
        Simulation(seed: seed, nodes: nodes, load: seed.isMultiple(of: 2) ? nil : .purses, trace: trace)
    }

    private static func atomic(seed: UInt64, trace: ((String) -> Void)? = nil) -> Simulation {
        Simulation(seed: seed, nodes: nil, load: seed.isMultiple(of: 2) ? nil : .purses, isAtomic: true, trace: trace)
    }

    private static func campaign(
        _ count: UInt64, from first: UInt64, replay: String, _ simulation: (UInt64) -> Simulation
    ) {
        var campaign = Campaign()
        for seed in first..<first + count {
            let report = simulation(seed).run()
            campaign.add(report)
            let failure = report.violation.map { "\($0)\n  again: SimulatorRuns \(replay) \(seed)" }
            say("seed \(seed): \(failure ?? "\(report.simulated.milliseconds) ms, \(report.turns) steps")")
        }
        for line in campaign.lines { say(line) }
        exit(campaign.failures.isEmpty ? 0 : 1)
    }

    private static func expectPass(_ simulation: Simulation) {
        if let violation = simulation.run().violation { end("seed \(simulation.seed): \(violation)", code: 1) }
    }

    /// An assertion of the core may notice first, and ends the process by a signal.
    private static func expectNoticed(_ mutation: Mutation, seed: UInt64) {
        guard let violation = Simulation(seed: seed, mutation: mutation).run().violation else {
            end("seed \(seed) does not notice that this rule is broken: \(mutation.rule)", code: 1)
        }
        say("\(mutation.name): \(violation)")
    }

    /// Prints each seed before its run, so the last line has the one that noticed, also after a trap.
    private static func find(_ mutation: Mutation, from first: UInt64, count: Int) {
        var left = count
        // The bound ends a search for faults that no seed has.
        for seed in first..<first + 50_000_000 where mutation.isSuited(by: seed) {
            guard left > 0 else { break }
            left -= 1
            say("\(seed)")
            if Simulation(seed: seed, mutation: mutation).run().violation != nil { return }
        }
        end("none of \(count - left) seeds notices that this rule is broken: \(mutation.rule)", code: 1)
    }

    private static func exhaustive(depth: Int) {
        var bounds = ExhaustiveBounds(mutation: nil)
        bounds.depth = depth
        var check = ExhaustiveCheck(bounds)
        check.run()
        say(
            "\(check.states) states of a small group, \(check.steps) steps, \(check.committing) states with something committed, "
                + "\(check.reelecting) with leaders of several terms")
        if let violation = check.violation { end(violation, code: 1) }
    }

    /// Unbuffered, so that a trap loses nothing.
    private static func say(_ line: String) { FileHandle.standardOutput.write(Data((line + "\n").utf8)) }

    private static func end(_ message: String, code: Int32) -> Never {
        FileHandle.standardError.write(Data((message + "\n").utf8))
        exit(code)
    }
}
