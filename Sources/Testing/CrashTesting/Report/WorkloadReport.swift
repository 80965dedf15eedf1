/// The part of a report about the user's own commands.
struct WorkloadReport: Encodable, Sendable {
    var command: String
    var run: CommandResult
    var check: CommandResult?
    /// HTTP requests without an answer, or with a status from 500 on.
    var requestsFailed: Int
    /// The distinct receipts in HTTP answers. Each was looked up in the journals, unless all had trimmed its entry.
    var receipts: Int
    var receiptsTrimmed = 0
    /// Whether it has sent something during or after a fault.
    var hasMetFault = true
    var commands = 0
}

extension CrashTestReport {
    /// The parts of a run with a workload that have failed, each with the reason.
    var workloadFailures: [(part: String, reason: String)] {
        guard let workload else { return [] }
        var failures: [(part: String, reason: String)] = []
        if !workload.run.passed { failures.append(("workload", workload.run.ending)) }
        if findingsCount > 0 { failures.append(("journals", "a fault of Holdfast, not of the workload; report it")) }
        if let check = workload.check, !check.passed { failures.append(("check", check.ending)) }
        if workload.commands == 0 {
            failures.append(
                ("coverage", "no command took effect. The workload must use HOLDFAST_URLS or HOLDFAST_CONNECT"))
        } else if faults.isEmpty {
            failures.append(
                ("coverage", "no fault happened. Let the workload run longer, or raise --pace or --seconds"))
        } else if !workload.hasMetFault {
            failures.append(("coverage", "the workload sent nothing once the faults had begun. Let it send for longer"))
        }
        return failures
    }

    func lines(of workload: WorkloadReport) -> [String] {
        func lines(_ label: String, _ result: CommandResult, showsOutput: Bool) -> [String] {
            ["\(label)\(result.passed ? "passed" : "FAILED"): \(result.ending)"]
                + (showsOutput ? result.output.map { "               | \($0)" } : [])
        }
        return [
            "HTTP requests:   \(operations) answered, \(workload.requestsFailed) failed",
            "journals:        \(findingsCount == 0 ? "passed" : "FAILED"): \(workload.commands) commands, "
                + "\(workload.receipts - workload.receiptsTrimmed) receipts looked up, "
                + (workload.receiptsTrimmed > 0 ? "\(workload.receiptsTrimmed) already trimmed, " : "")
                + "\(entriesCompared) entries equal on other replicas",
        ] + lines("workload:        ", workload.run, showsOutput: !workload.run.passed)
            + (workload.check.map { lines("check:           ", $0, showsOutput: true) }
                ?? ["check:           none. Without --check, a command that the workload has doubled goes unnoticed"])
    }
}
