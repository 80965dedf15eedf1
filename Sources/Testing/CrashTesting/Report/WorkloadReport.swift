import HoldfastNode

/// The part of a report about the user's own commands.
struct WorkloadReport: Encodable, Sendable {
    var command: String
    /// Whether it is the command of `--test`.
    var isTest = false
    /// Whether the test has chosen its own faults.
    var isManual = false
    var run: CommandResult
    var server: CommandResult?
    var check: CommandResult?
    /// HTTP requests without an answer, or with a status from 500 on.
    var requestsFailed: Int
    /// The distinct receipts in HTTP answers. Each was looked up in the journals, unless all had trimmed its entry.
    var receipts: Int
    var receiptsTrimmed = 0
    var areJournalsChecked = false
    /// Whether it has had a command applied, a read or a refusal during or after a fault.
    var hasMetFault = true
    /// The faults during and after which no command took effect, or with a server none of the server's.
    var faultsWithoutEffect: [String] = []
    /// Whether an HTTP request or a command has reached the cluster.
    var hasSentAnything = true
    var isServerSilent = false
    var commands = 0
    /// How many attempts of commands the proxy has failed, by `AnswerFault`.
    var failedOnPurpose: [String: Int] = [:]
    var unanswered: UnansweredReport?
    var rejected: [Rejections.Group] = []

    var name: String { isTest ? "test" : "workload" }
}

extension CrashTestReport {
    /// The parts of a run with a workload that have failed, each with the reason.
    var workloadFailures: [(part: String, reason: String)] {
        guard let workload else { return [] }
        var failures: [(part: String, reason: String)] = []
        func add(_ part: String, _ result: CommandResult?) {
            if let result, result.isJudged, !result.passed { failures.append((part, result.ending)) }
        }
        add(workload.name, workload.run)
        add("server", workload.server)
        if findingsCount > 0 {
            failures.append(("journals", "a fault of Holdfast, not of the \(workload.name); report it"))
        }
        add("check", workload.check)
        if let toolFailure { failures.append(("tool", toolFailure)) }
        // A test that has failed is short for that reason, and a silent server explains every missed fault.
        let isWhole =
            workload.areJournalsChecked && (workload.run.passed || !workload.isTest) && !workload.isServerSilent
        if isWhole, let gap = gapInCoverage(of: workload) { failures.append(("coverage", gap)) }
        if failures.isEmpty, !isInterrupted, let doubt = doubt(about: workload) {
            failures.append(("unverified", doubt))
        }
        return failures
    }

    /// Two calls may send like commands, so only the user can tell whether one call has counted twice.
    private func doubt(about workload: WorkloadReport) -> String? {
        guard workload.check == nil, !workload.isManual, let first = workload.unanswered?.repeated.first else {
            return nil
        }
        return "\(Role(of: first.proxied).text) may have counted a call twice. Add a --check that verifies the result"
    }

    private func gapInCoverage(of workload: WorkloadReport) -> String? {
        if workload.commands == 0 {
            return "no command took effect. The \(workload.name) must use HOLDFAST_URLS or HOLDFAST_CONNECT"
        }
        if let missed, missed.areRequired { return missed.reason }
        if workload.isManual { return nil }
        if faults.isEmpty { return "no fault happened. Let the workload run longer, or raise --pace or --seconds" }
        return workload.hasMetFault
            ? nil : "no request of the workload succeeded once the faults had begun. Let it send for longer"
    }

    func verdict(of workload: WorkloadReport) -> String {
        if isInterrupted { return "NO VERDICT: the run was interrupted" }
        if let toolFailure { return "NO VERDICT: the crash test itself could not go on: \(toolFailure)" }
        let codes = workload.rejected.map(\.summary).joined(separator: ", ")
        let rejected = codes.isEmpty ? "" : "; rejected: \(codes)"
        guard passed else {
            let start = "FAILED: " + workloadFailures.map { "\($0.part) (\($0.reason))" }.joined(separator: ", ")
            return start + rejected + (workload.isManual ? "" : "; run again with --seed \(seed)")
        }
        var parts = workload.run.isJudged ? [workload.name] : []
        if workload.server != nil { parts.append("server") }
        parts.append("journals")
        if workload.check != nil { parts.append("check") }
        let last = parts.removeLast()
        let start = "passed: " + (parts.isEmpty ? last : "\(parts.joined(separator: ", ")) and \(last)")
        return ([start] + reservations).joined(separator: "; ") + rejected
    }

    /// What a reader must know before relying on a run that has passed.
    var reservations: [String] {
        var texts: [String] = []
        if workload?.run.isJudged == false {
            texts.append("not judged: the workload, which was cut off. Use --test to judge it")
        }
        if let missed { texts.append("not tested: \(missed.names)") }
        if let workload, !workload.faultsWithoutEffect.isEmpty {
            let commands = workload.server == nil ? "command" : "command of the server"
            let names = workload.faultsWithoutEffect.joined(separator: ", ")
            texts.append("not tested, as no \(commands) took effect: \(names)")
        }
        texts += roles?.reservations ?? []
        if readsSpared > 0 {
            let entities = readsSpared == 1 ? "1 entity that was" : "\(readsSpared) entities that were"
            texts.append(
                "not fully tested: reads for \(entities) read fewer than \(ReadFaults.repeatedMin) times")
        }
        // Only the long faults explain so long a silence; a server that hangs does.
        if case let seconds = timeline.silenceAtEnd / 1_000_000_000, seconds >= 10 {
            texts.append("no HTTP request was completed in the last \(seconds) s")
        }
        return texts
    }

    func trafficRows(of workload: WorkloadReport) -> [ReportRow] {
        let requests = "\(operations) completed, \(workload.requestsFailed) failed, not counting refused connections"
        var rows = [ReportRow("HTTP requests", requests)]
        if !workload.failedOnPurpose.isEmpty { rows.append(ReportRow("injected", text(workload.failedOnPurpose))) }
        let hasWithheld = faults[Fault.withhold.rawValue] != nil || faults[Fault.reads.rawValue] != nil
        if passed, hasWithheld || faults[Fault.doubt.rawValue] != nil {
            let seconds = (hasWithheld ? NemesisPlan.withholdTime : NemesisPlan.doubtTime).components.seconds
            let limits = [
                "requests failed for at most \(seconds) s, so a client with a longer timeout has never given up.",
                "A test that repeats a call sooner may have repaired an error.",
            ]
            rows.append(ReportRow("limits", limits))
        }
        return rows
    }

    /// The verdict of each part, the failed ones first, and what was not tested.
    func resultRows(of workload: WorkloadReport) -> [ReportRow] {
        func row(_ label: String, _ result: CommandResult, showsOutput: Bool) -> ReportRow {
            let verdict = !result.isJudged ? "not judged" : result.passed ? "passed" : "FAILED"
            return ReportRow(
                label, ["\(verdict): \(result.ending)"], output: showsOutput ? result.output : [],
                isFailure: result.isJudged && !result.passed)
        }
        let run = workload.run
        var rows = [row(workload.name, run, showsOutput: workload.isTest || !run.passed || !run.isJudged)]
        if let server = workload.server { rows.append(row("server", server, showsOutput: !passed)) }
        if let check = workload.check {
            rows.append(row("check", check, showsOutput: true))
        } else if workload.isTest {
            rows.append(ReportRow("check", "none. Only the test itself can notice a command that is lost"))
        } else {
            rows.append(
                ReportRow("check", "none. Without --check, a command that the workload has lost goes unnoticed"))
        }
        rows.append(ReportRow("journals", [journalsText(of: workload)], isFailure: findingsCount > 0))
        if let missed { rows.append(ReportRow("not tested", run.passed ? missed.reason : missed.names)) }
        if let roles {
            let complete = roles.all.count { $0.missed.isEmpty }
            let summary = "\(complete) of \(roles.all.count) met all faults that are aimed at roles"
            rows.append(ReportRow("roles", [summary] + (run.passed ? roles.reasons : [])))
        }
        return rows.filter(\.isFailure) + rows.filter { !$0.isFailure }
    }

    private func journalsText(of workload: WorkloadReport) -> String {
        guard workload.areJournalsChecked else { return findingsCount == 0 ? "not judged" : "FAILED" }
        return "\(findingsCount == 0 ? "passed" : "FAILED"): \(counted(workload.commands, "command")), "
            + "\(counted(workload.receipts - workload.receiptsTrimmed, "receipt")) looked up, "
            + (workload.receiptsTrimmed > 0 ? "\(workload.receiptsTrimmed) already trimmed, " : "")
            + "\(entriesCompared) entries equal on other replicas"
    }
}
