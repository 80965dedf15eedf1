import Foundation
import HoldfastNode

/// A report as one HTML page, without scripts or other files.
package struct ReportPage {
    private let report: CrashTestReport
    private let intervals: [Timeline.Interval]
    /// In nanoseconds.
    private let intervalLength: Int64

    private static let (left, width, laneHeight, chartHeight) = (84.0, 900.0, 28.0, 130.0)

    package init(_ report: CrashTestReport) {
        self.report = report
        var timeline = report.timeline
        timeline.extend(to: Int64(report.seconds * 1e9))
        intervalLength = timeline.intervalLength
        intervals = timeline.intervals
    }

    package var html: String {
        """
        <!doctype html>
        <html lang="en">
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <title>Crash test, seed \(report.seed): \(outcome)</title>
        <style>\(Self.style)</style>
        <h1 class="\(outcome)">\(Self.escaped(report.verdict))</h1>
        \(report.workload.map { "<p>\($0.name.capitalized): <code>\(Self.escaped($0.command))</code></p>" } ?? "")
        <p>\(gapText)</p>
        \(figure)
        <h2>Summary</h2>
        <pre>\(Self.escaped(report.lines.joined(separator: "\n")))</pre>
        <h2>Faults</h2>
        <table>
        <tr><th>at</th><th>for</th><th>fault</th><th>of</th></tr>
        \(report.records.map(row).joined(separator: "\n"))
        </table>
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
            return "Answers and latency are measured over HTTP, and this workload got no answer there."
        }
        let faults = report.records.filter { $0.at < gap.upperBound && $0.endedAt > gap.lowerBound }
        let cause = faults.isEmpty ? "" : ", during " + faults.map(\.fault.rawValue).joined(separator: " and ")
        let end = report.timeline.isLongestGapAtEnd ? "to the end" : "on"
        return "The longest time without an answer was <b>\(Self.seconds(gap.upperBound - gap.lowerBound))</b>, "
            + "from \(report.clock.timeOfDay(gap.lowerBound)) \(end)\(cause). It is shaded below. Times are UTC."
    }

    private func row(_ record: FaultRecord) -> String {
        let cells = [
            report.clock.timeOfDay(record.at), Self.seconds(record.endedAt - record.at),
            record.fault.rawValue, record.victimNames,
        ]
        return "<tr>" + cells.map { "<td>\($0)</td>" }.joined() + "</tr>"
    }

    // MARK: The figure

    private var figure: String {
        var names = (0..<report.nodes).map(nodeName)
        if let workload = report.workload { names.append(workload.server == nil ? workload.name : "server") }
        let answersTop = Double(names.count) * Self.laneHeight + 40
        let latencyTop = answersTop + Self.chartHeight + 44
        let bottom = latencyTop + Self.chartHeight
        var parts = timeAxis(bottom: bottom)
        if let gap = report.timeline.longestGap { parts.append(box("gap", gap, y: 0, height: bottom)) }
        parts += names.indices.flatMap { lane($0, named: names[$0]) }
        parts += answers(top: answersTop) + latency(top: latencyTop)
        return """
            <svg viewBox="0 0 \(Self.left + Self.width + 30) \(bottom + 24)" role="img" \
            aria-label="Faults, answers and latency over time">
            \(parts.joined(separator: "\n"))
            </svg>
            """
    }

    private func x(_ time: Int64) -> Double {
        let share = Double(time) / Double(intervalLength) / Double(intervals.count)
        return Self.left + Self.width * min(max(share, 0), 1)
    }

    private func span(ofInterval position: Int) -> Range<Int64> {
        let from = Int64(position) * intervalLength
        return from..<from + intervalLength
    }

    private func timeAxis(bottom: Double) -> [String] {
        let seconds = Double(intervalLength) * Double(intervals.count) / 1e9
        let step = Int64(Self.roundedUp(seconds / 10)) * 1_000
        let first = step - report.clock.startMilliseconds % step
        return stride(from: first, through: Int64(seconds * 1_000), by: Int(step)).flatMap { milliseconds in
            let x = x(milliseconds * 1_000_000)
            let label = String(report.clock.timeOfDay(milliseconds * 1_000_000).prefix("12:00:00".count))
            return [Self.line(from: (x, 0), to: (x, bottom)), Self.text(label, "middle", x: x, y: bottom + 18)]
        }
    }

    private func lane(_ position: Int, named name: String) -> [String] {
        let y = Double(position) * Self.laneHeight
        var parts = [
            Self.text(name, "end", x: Self.left - 8, y: y + 18),
            box("lane", 0..<Int64.max, y: y + 11, height: 6),
        ]
        for record in report.records
        where position == report.nodes ? record.fault == .workload : record.victims.contains(position) {
            let time = record.at..<max(record.at, record.endedAt)
            let label = record.fault.rawValue
            let title = "\(label), \(Self.seconds(time.upperBound - time.lowerBound))"
            parts.append(box("fault \(label)", time, y: y + 3, height: 22, title: title))
            let from = x(time.lowerBound)
            let to = x(time.upperBound)
            if to - from > 6.5 * Double(label.count) {
                parts.append(Self.text(label, "middle label", x: (from + to) / 2, y: y + 18))
            }
        }
        return parts
    }

    private func answers(top: Double) -> [String] {
        let perCall = 1e9 / Double(intervalLength)
        let most = Self.roundedUp(Double(intervals.map { $0.answered + $0.failed }.max() ?? 0) * perCall)
        let bottom = top + Self.chartHeight
        let title =
            #"Requests a second: <tspan class="answered">■</tspan> answered <tspan class="lost">■</tspan> failed"#
        var parts = [Self.text(title, "title", x: Self.left, y: top - 10)]
        parts += [0, 0.5, 1].flatMap { level(String(format: "%g", most * $0), y: bottom - Self.chartHeight * $0) }
        for (position, interval) in intervals.enumerated() {
            var y = bottom
            for (style, count) in [("answered", interval.answered), ("lost", interval.failed)] where count > 0 {
                // A single failure must be visible.
                let height = max(Self.chartHeight * Double(count) * perCall / most, 2)
                y -= height
                parts.append(box(style, span(ofInterval: position), y: y, height: height))
            }
        }
        return parts
    }

    /// On a logarithmic scale from 0.1 ms to 10 s.
    private func latency(top: Double) -> [String] {
        func y(_ nanoseconds: Int64) -> Double {
            top + Self.chartHeight * (1 - min(max(log10(Double(max(nanoseconds, 1))) - 5, 0), 5) / 5)
        }
        let title =
            #"Latency of answers: <tspan class="answered">●</tspan> median <tspan class="slowest">●</tspan> slowest"#
        var parts = [Self.text(title, "title", x: Self.left, y: top - 10)]
        for (power, label) in ["0.1 ms", "1 ms", "10 ms", "100 ms", "1 s", "10 s"].enumerated() {
            parts += level(label, y: top + Self.chartHeight * (1 - Double(power) / 5))
        }
        for (position, interval) in intervals.enumerated() {
            guard let median = interval.median else { continue }
            let x = Self.number(x(span(ofInterval: position).lowerBound + intervalLength / 2))
            for (style, value) in [("slowest", interval.slowest), ("answered", median)] {
                parts.append(#"<circle class="\#(style)" cx="\#(x)" cy="\#(Self.number(y(value)))" r="1.8"/>"#)
            }
        }
        return parts
    }

    // MARK: Shapes

    private func level(_ label: String, y: Double) -> [String] {
        [
            Self.line(from: (Self.left, y), to: (Self.left + Self.width, y)),
            Self.text(label, "end", x: Self.left - 8, y: y + 4),
        ]
    }

    private func box(_ style: String, _ time: Range<Int64>, y: Double, height: Double, title: String = "") -> String {
        let from = x(time.lowerBound)
        let to = x(time.upperBound)
        let place = zip(["x", "y", "width", "height"], [from, y, max(to - from, 2), height])
            .map { #"\#($0)="\#(Self.number($1))""# }.joined(separator: " ")
        return #"<rect class="\#(style)" \#(place)>\#(title.isEmpty ? "" : "<title>\(title)</title>")</rect>"#
    }

    private static func line(from: (x: Double, y: Double), to: (x: Double, y: Double)) -> String {
        #"<path d="M\#(number(from.x)) \#(number(from.y))L\#(number(to.x)) \#(number(to.y))"/>"#
    }

    private static func text(_ content: String, _ style: String, x: Double, y: Double) -> String {
        #"<text class="\#(style)" x="\#(number(x))" y="\#(number(y))">\#(content)</text>"#
    }

    private static func number(_ value: Double) -> String { String(format: "%.1f", value) }

    private static func seconds(_ nanoseconds: Int64) -> String { String(format: "%.2f s", Double(nanoseconds) / 1e9) }

    /// The next of 1, 2, 5, 10, 20 and so on.
    private static func roundedUp(_ value: Double) -> Double {
        let power = pow(10, log10(max(value, 1)).rounded(.down))
        return [1, 2, 5].map { $0 * power }.first { $0 >= value } ?? 10 * power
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
        pre, code { font-size: 13px; white-space: pre-wrap; overflow-wrap: anywhere; }
        table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
        th, td { text-align: left; padding: .15em 2em .15em 0; border-bottom: 1px solid var(--faint); }
        svg { width: 100%; font-size: 12px; fill: currentColor; }
        path { stroke: var(--faint); }
        .middle { text-anchor: middle; } .end { text-anchor: end; } .title { font-size: 13px; }
        .label { fill: #fff; font-size: 11px; pointer-events: none; }
        .lane { fill: var(--faint); } .gap { fill: #e6a70033; }
        .fault { fill: #66707c; rx: 3px; } .kill, .killall, .workload { fill: #b5382f; }
        .pause, .cut, .lag, .away { fill: #a8650b; } .answers, .errors, .withhold, .reads { fill: #7a52b3; }
        .answered { fill: #2f76c4; } .lost { fill: #d9483b; } .slowest { fill: #e08a1e; }

        """
}
