import ArgumentParser
import Foundation
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastSimulator

struct SimulateCommand: AsyncParsableCommand {
    static var configuration: CommandConfiguration { Program.current.forApplications(description) }

    private static let description = CommandConfiguration(
        commandName: "simulate",
        abstract: "Simulate whole clusters with injected faults, and check all invariants after every step.",
        discussion: """
            Each simulation runs the production code in a cluster of three to seven nodes, with simulated disks, \
            network, clocks and callers. The same seed gives the same run, on every machine. The exit code is 0 if \
            every invariant held; otherwise the seed is printed, with the command that runs it again.

              holdfast simulate --seeds 2000        two thousand runs, and how often each hazard occurred
              holdfast simulate --seed 17 --verbose one run, step by step
              holdfast simulate --exhaustive        every state of a small group
            """)

    @Option(number: "Run one simulation with this random seed.")
    var seed: UInt64?

    @Option(number: "Run this many simulations, each with a different random seed. Default: 100.", in: 1...100_000_000)
    var seeds: Int?

    @Option(number: "The first seed that --seeds runs. Default: 1.")
    var from: UInt64 = 1

    @Flag(
        help: """
            Instead of running random simulations, explore every reachable state of a three-node Raft group, breadth \
            first.
            """)
    var exhaustive = false

    @Option(
        number: "With --exhaustive: the number of steps to explore from the first election. Default: 8.", in: 1...30)
    var depth = 8

    @Flag(help: "Print each step of the run.")
    var verbose = false

    @Option(
        help: ArgumentHelp(
            "For development: break a rule of the core and see that the checks notice. “all”: each, at the seed that is known to show it.",
            valueName: "name", visibility: .hidden))
    var mutation: String?

    @OptionGroup var output: OutputOptions

    func validate() throws {
        if seed != nil, seeds != nil { throw ValidationError("Give --seed or --seeds, not both.") }
        if verbose, seed == nil { throw ValidationError("--verbose needs --seed: it prints one run.") }
        if exhaustive, seed != nil || seeds != nil { throw ValidationError("--exhaustive has no seed.") }
        guard from <= UInt64.max - 100_000_000 else { throw ValidationError("--from is too large.") }
    }

    private func brokenRule() throws -> Mutation? {
        guard let mutation else { return nil }
        guard let known = Mutation.named(mutation) else {
            let names = Mutation.all.map { "  \($0.name): \($0.rule)" }.joined(separator: "\n")
            throw CommandFailure.noSuchThing(
                "there is no mutation “\(mutation)”. There are, each with the rule that it breaks:\n\(names)")
        }
        return known
    }

    func run() async throws {
        guard mutation == nil || BrokenRules.areCompiled else {
            throw CommandFailure(
                .usage, "no-mutations",
                "release builds cannot break rules, so that no node ever does. A debug build of the sources can: "
                    + "swift run holdfast simulate --mutation \(mutation!)")
        }
        if mutation == "all" { return try await runAllMutations() }
        let mutation = try brokenRule()
        if exhaustive {
            var bounds = ExhaustiveBounds(mutation: mutation)
            bounds.depth = depth
            return try runExhaustively(bounds)
        }
        if let seed {
            try runOne(seed, mutation)
        } else {
            try runMany(count: seeds ?? 100, mutation)
        }
    }
}

/// `--mutation all`: breaks each rule, at the seed that is known to detect it.
///
/// Each run is a process of its own, as an assertion may end it.
extension SimulateCommand {
    private struct MutationResult: Encodable {
        var mutation: String
        var rule: String
        var seed: UInt64
        var isCaught: Bool
        var byWhat: String
    }

    private func runAllMutations() async throws {
        var results: [MutationResult] = []
        for mutation in Mutation.all {
            let found = try await check(mutation)
            results.append(found)
            if output.json { StandardOutput.json(found) }
        }
        if !output.json {
            var table = TextTable(("mutation", .left), ("seed", .right), ("caught by", .left))
            for found in results {
                table.add(found.mutation, "\(found.seed)", found.isCaught ? found.byWhat : "NOTHING")
            }
            table.print()
        }
        let missed = results.filter { !$0.isCaught }.map(\.mutation)
        guard missed.isEmpty else {
            throw CommandFailure(
                .journal, "mutation-missed",
                "no check noticed \(missed.joined(separator: ", ")) at the seed that used to show it. Run tools/simulate --find-seeds"
            )
        }
    }

    private func check(_ mutation: Mutation) async throws -> MutationResult {
        let child: ChildProcess
        do throws(ChildError) {
            child = try ChildProcess.start(
                ChildProcess.Launch(
                    executable: ownExecutable(),
                    arguments: ["simulate", "--mutation", mutation.name, "--seed", "\(mutation.seed)", "--json"],
                    errorFile: "/dev/null"))
        } catch {
            throw CommandFailure(.unavailable, "process", "a run could not be started: \(error)")
        }
        let exit = await child.waitForExit(timeout: .seconds(60))
        let isCaught = exit != .code(CommandExit.done.rawValue) && exit != .code(CommandExit.usage.rawValue)
        return MutationResult(
            mutation: mutation.name, rule: mutation.rule, seed: mutation.seed, isCaught: isCaught,
            byWhat: violation(in: child.output) ?? "an assertion of the core")
    }

    /// The start of the violation that a run printed; nil if it crashed before that.
    private func violation(in output: String) -> String? {
        guard let start = output.range(of: "\"violation\":\"") else { return nil }
        let text = output[start.upperBound...].prefix { $0 != "\"" }
        return text.count > 100 ? text.prefix(100) + "…" : String(text)
    }
}

/// `--exhaustive`: visits every state of a small group.
extension SimulateCommand {
    private func runExhaustively(_ bounds: ExhaustiveBounds) throws {
        var check = ExhaustiveCheck(bounds)
        let clock = ContinuousClock()
        let start = clock.now
        check.run()
        let seconds = (clock.now - start) / .seconds(1)
        var lines: [String] = [
            "3 nodes, \(bounds.commands) commands, \(bounds.crashes) crash, \(bounds.cuts) cut, \(bounds.timeouts) timers, "
                + "up to \(bounds.depth) steps after the first election",
            "states by distance: \(check.levels.map(String.init).joined(separator: " "))",
            "\(check.states) states, \(check.steps) steps, \(check.committing) states with something committed, "
                + "\(check.reelecting) with leaders of several terms, in \((seconds * 10).rounded() / 10) s",
            check.isComplete
                ? "all states within the bounds were visited" : "the bound of \(bounds.statesMax) states was reached",
        ]
        if check.violation == nil { lines.append("every rule held") }
        output.show(ExhaustiveSummary(check, seconds), lines: lines)
        if let violation = check.violation { throw CommandFailure(.journal, "rule-broken", violation) }
    }

    private struct ExhaustiveSummary: Encodable {
        var passed: Bool
        var isComplete: Bool
        var states: Int
        var steps: Int
        var levels: [Int]
        var violation: String?
        var seconds: Double

        init(_ check: ExhaustiveCheck, _ seconds: Double) {
            passed = check.violation == nil
            isComplete = check.isComplete
            states = check.states
            steps = check.steps
            levels = check.levels
            violation = check.violation
            self.seconds = seconds
        }
    }
}
