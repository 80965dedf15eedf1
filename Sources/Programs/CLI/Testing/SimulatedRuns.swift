import Foundation
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastSimulator

/// `--seed`: one run.
extension SimulateCommand {
    func runOne(_ seed: UInt64, _ mutation: Mutation?) throws {
        SeedTrap.watch(seed, command: replayCommand(seed, mutation))
        let trace: ((String) -> Void)? = verbose ? { StandardOutput.line($0) } : nil
        let report = Simulation(seed: seed, mutation: mutation, trace: trace).run()
        output.show(RunSummary(report), lines: lines(report))
        if let violation = report.violation {
            throw CommandFailure(.journal, "rule-broken", "seed \(seed): \(violation)")
        }
    }

    private func lines(_ report: RunReport) -> [String] {
        let faults = SimulatedFault.allCases.filter { report.tally[$0] > 0 }.map {
            "\($0.rawValue) \(report.tally[$0])"
        }
        let hazards = Hazard.allCases.filter { report.tally[hazard: $0] > 0 }
            .map { "\($0.rawValue) \(report.tally[hazard: $0])" }
        return [
            "seed \(report.seed): \(report.hosts) machines, \(report.simulated.milliseconds) ms on the simulated clock, \(report.turns) steps",
            "\(report.committed) entries committed, \(report.operations) operations judged",
            "faults: \(faults.joined(separator: ", "))",
            "hazards: \(hazards.joined(separator: ", "))",
            "digest of the run: \(hexadecimal(report.digest))",
            report.violation.map { "A rule was broken: \($0)" } ?? "every rule held",
        ]
    }

    private struct RunSummary: Encodable {
        var seed: UInt64
        var passed: Bool
        var violation: String?
        var digest: String
        var machines: Int
        var steps: UInt64
        var operations: Int
        var committed: Int
        var simulatedMilliseconds: Int64
        var faults: [NamedCount]
        var hazards: [NamedCount]

        init(_ report: RunReport) {
            seed = report.seed
            passed = report.violation == nil
            violation = report.violation
            digest = hexadecimal(report.digest)
            machines = report.hosts
            steps = report.turns
            operations = report.operations
            committed = report.committed
            simulatedMilliseconds = report.simulated.milliseconds
            faults = NamedCount.faults(report.tally)
            hazards = NamedCount.hazards(report.tally)
        }
    }
}

private func replayCommand(_ seed: UInt64, _ mutation: Mutation?) -> String {
    "holdfast simulate --seed \(seed) --verbose" + (mutation.map { " --mutation \($0.name)" } ?? "")
}

/// How often a fault or hazard occurred.
private struct NamedCount: Encodable {
    var name: String
    var count: Int

    static func faults(_ tally: Tally) -> [NamedCount] {
        tally.faults.map { NamedCount(name: $0.rawValue, count: tally[$0]) }
    }

    static func hazards(_ tally: Tally) -> [NamedCount] {
        Hazard.allCases.map { NamedCount(name: $0.rawValue, count: tally[hazard: $0]) }
    }
}

/// `--seeds`: many runs, with their speed and the counts of hazards.
extension SimulateCommand {
    func runMany(count: Int, _ mutation: Mutation?) throws {
        var campaign = Campaign()
        let clock = ContinuousClock()
        let start = clock.now
        var lastProgress = start
        for seed in from..<from + UInt64(count) {
            SeedTrap.watch(seed, command: replayCommand(seed, mutation))
            let report = Simulation(seed: seed, mutation: mutation).run()
            campaign.add(report)
            if let violation = report.violation {
                StandardError.line("seed \(seed): \(violation)\n  again: \(replayCommand(seed, mutation))")
                // Once is enough: the rule is known to be broken.
                if mutation != nil { break }
            }
            if StandardError.isTerminal, clock.now - lastProgress > .seconds(1) {
                lastProgress = clock.now
                StandardError.write("\r\(campaign.runs) of \(count) runs, \(campaign.failures.count) failed ")
            }
        }
        if StandardError.isTerminal { StandardError.write("\r\u{1B}[K") }
        let seconds = (clock.now - start) / .seconds(1)
        output.show(CampaignSummary(campaign, from, mutation, seconds), lines: lines(campaign, seconds))
        try conclude(campaign, mutation)
    }

    private func conclude(_ campaign: Campaign, _ mutation: Mutation?) throws {
        if let first = campaign.failures.first {
            throw CommandFailure(
                .journal, "rule-broken",
                "\(campaign.failures.count) of \(counted(campaign.runs, "run")) broke a rule; "
                    + "the first is seed \(first.seed): \(replayCommand(first.seed, mutation))"
            )
        }
        guard campaign.passed else {
            throw CommandFailure(
                .journal, "blind-spot",
                "no run provoked \(campaign.blindSpots.joined(separator: ", ")): what was never tried proves nothing")
        }
    }

    private func lines(_ campaign: Campaign, _ seconds: Double) -> [String] {
        let runs = counted(campaign.runs, "run")
        let rate = Double(campaign.runs) / max(seconds, 0.001)
        return ["\(runs) from seed \(from) in \(rounded(seconds)) s: \(rounded(rate)) a second"] + campaign.lines
    }

    private func rounded(_ value: Double) -> String { "\((value * 10).rounded() / 10)" }

    private struct CampaignSummary: Encodable {
        var runs: Int
        var from: UInt64
        var passed: Bool
        var seconds: Double
        var runsPerSecond: Double
        var steps: UInt64
        var operations: Int
        var committed: Int
        var failures: [FailedRun]
        var blindSpots: [String]
        var faults: [NamedCount]
        var hazards: [NamedCount]

        struct FailedRun: Encodable {
            var seed: UInt64
            var violation: String
            var replay: String
        }

        init(_ campaign: Campaign, _ from: UInt64, _ mutation: Mutation?, _ seconds: Double) {
            runs = campaign.runs
            self.from = from
            passed = campaign.passed
            self.seconds = seconds
            runsPerSecond = Double(campaign.runs) / max(seconds, 0.001)
            steps = campaign.turns
            operations = campaign.operations
            committed = campaign.committed
            failures = campaign.failures.map {
                FailedRun(seed: $0.seed, violation: $0.violation ?? "", replay: replayCommand($0.seed, mutation))
            }
            blindSpots = campaign.runs < Campaign.runsForHazards ? [] : campaign.blindSpots
            faults = NamedCount.faults(campaign.tally)
            hazards = NamedCount.hazards(campaign.tally)
        }
    }
}

/// Prints the seed when an assertion ends the process during a run.
///
/// An assertion cannot be caught. So the message is ready before each run, and the signal's handler only writes it.
private enum SeedTrap {
    /// Written by one thread before each run, read by a handler on that same thread.
    nonisolated(unsafe) private static var message = UnsafeMutablePointer<CChar>.allocate(capacity: capacity)
    nonisolated(unsafe) private static var length = 0
    nonisolated(unsafe) private static var isInstalled = false
    private static let capacity = 512

    static func watch(_ seed: UInt64, command: String) {
        let text = "Error: an assertion of the core failed in seed \(seed).\n  again: \(command)\n"
        length = 0
        for byte in text.utf8.prefix(capacity) {
            message[length] = CChar(bitPattern: byte)
            length += 1
        }
        guard !isInstalled else { return }
        isInstalled = true
        for number in [SIGILL, SIGTRAP] {
            signal(number) { _ in
                _ = write(STDERR_FILENO, SeedTrap.message, SeedTrap.length)
                _exit(CommandExit.journal.rawValue)
            }
        }
    }
}
