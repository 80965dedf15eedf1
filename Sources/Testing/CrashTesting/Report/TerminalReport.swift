import HoldfastNode

/// The report of a run with the user's commands, on one screen. `ReportPage` has the rest.
struct TerminalReport {
    static let (columns, rows) = (120, 30)
    /// The output of the failed commands gets at least so many rows, and all that the rest leaves free.
    private static let outputRowsMin = 10
    private static let findingsMax = 3

    let report: CrashTestReport
    let workload: WorkloadReport

    var lines: [String] {
        let failures = report.resultRows(of: workload).filter(\.isFailure)
        let free = Self.rows - Self.height(failures.flatMap(\.lines) + cause + details + ending)
        let share = max(free, Self.outputRowsMin) / max(1, failures.count { !$0.output.isEmpty })
        let beginning = failures.flatMap { $0.lines(outputMax: share, columns: Self.columns) } + cause
        return beginning + Self.cut(details, to: Self.rows - Self.height(beginning + ending)) + ending
    }

    private var cause: [String] {
        let row = report.likelyCause.map { ReportRow("likely cause", [$0.observation, $0.advice]) }
        return report.findings.prefix(Self.findingsMax).map { "FOUND: \($0)" } + (row?.lines ?? [])
    }

    /// The lines that are cut if the screen is full.
    private var details: [String] {
        var rows = [report.faultsRow] + (report.passed ? report.resultRows(of: workload) : [])
        rows += report.notes.map { ReportRow("note", $0) }
        // The test may have failed because its fault never came.
        if workload.isManual, !workload.run.passed, let missed = report.missed {
            rows.append(ReportRow("not tested", missed.reason))
        }
        let rejected = workload.rejected.map { "\($0.summary), as in \($0.example.text): \($0.example.message)" }
        rows.append(ReportRow("rejected", rejected))
        if !report.passed { rows.append(ReportRow("roles", RoleHistory.all(of: report).flatMap(\.lines))) }
        return rows.flatMap { $0.lines(outputMax: 1, columns: Self.columns) }
    }

    private var ending: [String] {
        let files = [report.folder.map { "journals and logs: \($0)" }, report.page.map { "full report: \($0)" }]
        return [report.verdict] + files.compactMap { $0 }
    }

    static func height(_ lines: [String]) -> Int { lines.map { max(0, $0.count - 1) / columns + 1 }.reduce(0, +) }

    private static func cut(_ lines: [String], to room: Int) -> [String] {
        guard height(lines) > room else { return lines }
        var left = room - 1
        let shown = lines.prefix {
            left -= height([$0])
            return left >= 0
        }
        return shown + ["… and \(counted(lines.count - shown.count, "more line")) in the full report"]
    }
}
