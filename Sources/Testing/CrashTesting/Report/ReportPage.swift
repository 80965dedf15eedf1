import Foundation
import HoldfastNode

/// A report as one HTML page, without scripts or other files.
package struct ReportPage {
    private let report: CrashTestReport

    package init(_ report: CrashTestReport) { self.report = report }

    package var html: String {
        """
        <!doctype html>
        <html lang="en">
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <title>Crash test, seed \(report.seed): \(outcome)</title>
        <style>\(Self.style)</style>
        <h1 class="\(outcome)">\(Self.prose(report.verdict))</h1>
        \(sections.joined(separator: "\n"))
        </html>

        """
    }

    private var outcome: String {
        if report.isInterrupted || report.toolFailure != nil { return "incomplete" }
        guard report.passed else { return "failed" }
        return report.reservations.isEmpty ? "passed" : "incomplete"
    }

    private var gapText: String {
        guard let gap = report.timeline.longestGap else {
            return "Requests and latency are measured over HTTP, and this workload got no response there."
        }
        let faults = report.records.filter { $0.at < gap.upperBound && $0.endedAt > gap.lowerBound }
        var named: Set<Fault> = []
        let names = faults.map(\.fault).filter { named.insert($0).inserted }.map(\.rawValue)
        let cause = names.isEmpty ? "" : ", during " + names.joined(separator: " and ")
        let end = report.timeline.isLongestGapAtEnd ? "to the end" : "on"
        let length = TimelineFigure.seconds(gap.upperBound - gap.lowerBound)
        return "The longest time without a final response was <b>\(length)</b>, "
            + "from \(report.clock.timeOfDay(gap.lowerBound)) \(end)\(cause). It is shaded below. Times are UTC."
    }

    // MARK: Sections

    private var sections: [String] {
        var sections = [findings]
        if let workload = report.workload {
            let results = report.resultRows(of: workload)
            sections = [Self.table("What failed", results.filter(\.isFailure)), findings, cause]
            sections += [histories(workload.unanswered), roles, rejected(workload.rejected)]
            sections.append(Self.table("Results", results.filter { !$0.isFailure }))
        }
        sections += [timeline, faults, details]
        return sections.filter { !$0.isEmpty }
    }

    private var cause: String {
        guard let cause = report.likelyCause else { return "" }
        return "<h2>Likely cause</h2>\n<p><b>\(Self.prose(cause.observation))</b></p>\n"
            + "<p>\(Self.prose(cause.advice))</p>"
    }

    private var findings: String {
        let omitted = report.findingsCount - report.findings.count
        let texts = report.findings + (omitted > 0 ? ["… and \(omitted) more"] : [])
        return Self.table("Findings", columns: [], texts.map { [$0] })
    }

    private var roles: String {
        guard let roles = report.roles else { return "" }
        return Self.table("Faults that each role met", columns: ["Role of command"] + roles.columns, roles.table)
    }

    private func rejected(_ groups: [Rejections.Group]) -> String {
        let rows = groups.map {
            ["\($0.status) \($0.code)", "\($0.count)", "\($0.example.text)\n\($0.example.message)"]
        }
        return Self.table("Rejected requests", columns: ["Response", "Count", "Example"], rows)
    }

    private func histories(_ commands: UnansweredReport?) -> String {
        let rows = RoleHistory.all(of: report).filter { !$0.stories.isEmpty || !$0.retried.isEmpty }.map { role in
            let stories = role.stories.map { story in
                let examples = Self.prose(story.examples.joined(separator: "\n"))
                return "<details><summary>\(Self.prose(story.text))</summary>\(examples)</details>"
            }
            return "<td>\(Self.prose(role.name))</td><td>\(stories.joined())\(Self.prose(role.retriesText ?? ""))</td>"
        }
        guard let commands, !rows.isEmpty else { return "" }
        var html = Self.table("What each role did next", htmlRows: rows)
        for note in commands.omissions { html += "\n<p>\(Self.prose(note))</p>" }
        if let query = commands.query {
            html += "\n<p>To see what followed the first one, run:</p>\n<pre>\(Self.escaped(query))</pre>"
        }
        return html
    }

    private var timeline: String {
        "<h2>Timeline</h2>\n<p>\(gapText)</p>\n<figure>\(TimelineFigure(report).svg)</figure>"
    }

    private var faults: String {
        let rows = report.records.map { record in
            let length = TimelineFigure.seconds(record.endedAt - record.at)
            return [report.clock.timeOfDay(record.at), length, record.name, record.victimNames]
        }
        return Self.table("Faults", columns: ["Start", "Duration", "Fault", "Affected"], rows)
    }

    private var details: String {
        var rows = [ReportRow("run", report.heading)]
        if let workload = report.workload { rows.append(ReportRow(workload.name, [], output: [workload.command])) }
        rows += report.detailRows
        if let folder = report.folder { rows.append(ReportRow("files", folder)) }
        return Self.table("Details", rows)
    }

    // MARK: HTML

    /// Empty if there are no rows.
    private static func table(_ title: String, _ rows: [ReportRow]) -> String {
        guard !rows.isEmpty else { return "" }
        let html = rows.map { row in
            var output = row.output.isEmpty ? "" : "<pre>\(escaped(row.output.joined(separator: "\n")))</pre>"
            if !row.isFailure, row.output.count > 1 { output = "<details><summary>Output</summary>\(output)</details>" }
            return "<th>\(row.label)</th><td>\(prose(row.texts.joined(separator: "\n")))\(output)</td>"
        }
        return table(title, htmlRows: html)
    }

    /// Empty if there are no rows.
    private static func table(_ title: String, columns: [String], _ rows: [[String]]) -> String {
        guard !rows.isEmpty else { return "" }
        let head = columns.isEmpty ? [] : [columns.map { "<th>\($0)</th>" }.joined()]
        let body = rows.map { cells in cells.map { "<td>\(prose($0))</td>" }.joined() }
        return table(title, htmlRows: head + body)
    }

    private static func table(_ title: String, htmlRows: [String]) -> String {
        "<h2>\(title)</h2>\n<table>\n\(htmlRows.map { "<tr>\($0)</tr>\n" }.joined())</table>"
    }

    /// The report's own sentences put names between backticks.
    private static func prose(_ text: String) -> String {
        escaped(text).replacing(#/`([^`\n]*)`/#) { "<code>\($0.1)</code>" }
    }

    private static func escaped(_ text: String) -> String {
        Printable.text(text, keepsLines: true).replacingOccurrences(of: "&", with: "&amp;").replacingOccurrences(
            of: "<", with: "&lt;")
    }

    private static let style = """

        :root { color-scheme: light dark; --faint: #8883; }
        body { font: 15px/1.5 system-ui, sans-serif; max-width: 1040px; margin: 2em auto; padding: 0 1em; }
        h1 { font-size: 1.3em; padding: .5em .8em; border-left: 6px solid; }
        h1.passed { border-color: #2a8a4a; background: #2a8a4a22; }
        h1.failed { border-color: #c8372d; background: #c8372d22; }
        h1.incomplete { border-color: #e6a700; background: #e6a70022; }
        h2 { font-size: 1.1em; margin-top: 1.6em; }
        p, pre, td:last-child { overflow-wrap: anywhere; }
        pre { font-size: 13px; white-space: pre-wrap; margin: .3em 0; padding: .4em .6em; background: #8881; }
        table { width: 100%; border-collapse: collapse; font-variant-numeric: tabular-nums; }
        th, td { text-align: left; vertical-align: top; padding: .3em 1em .3em 0; border-bottom: 1px solid var(--faint); }
        th { white-space: nowrap; } td { white-space: pre-line; }
        figure { margin: 0; overflow-x: auto; }
        svg { width: 100%; min-width: 760px; font-size: 12px; fill: currentColor; }
        path { stroke: var(--faint); }
        .middle { text-anchor: middle; } .end { text-anchor: end; } .title { font-size: 13px; }
        .label { fill: #fff; font-size: 11px; pointer-events: none; }
        .lane { fill: var(--faint); } .gap { fill: #e6a70033; }
        .fault { fill: #66707c; rx: 3px; } .kill, .killall, .workload { fill: #b5382f; }
        .pause, .cut, .lag, .away { fill: #a8650b; } .answers, .doubt, .errors, .withhold, .reads { fill: #7a52b3; }
        .answered { fill: #2f76c4; } .lost { fill: #d9483b; } .slowest { fill: #e08a1e; }

        """
}
