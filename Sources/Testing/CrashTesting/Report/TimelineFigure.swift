import Foundation

/// The faults, responses and latency of a run over time, as SVG. `ReportPage` has its styles.
struct TimelineFigure {
    private let report: CrashTestReport
    private let intervals: [Timeline.Interval]
    /// In nanoseconds.
    private let intervalLength: Int64

    private static let (left, width, laneHeight, chartHeight) = (84.0, 900.0, 28.0, 130.0)

    init(_ report: CrashTestReport) {
        self.report = report
        var timeline = report.timeline
        timeline.extend(to: Int64(report.seconds * 1e9))
        intervalLength = timeline.intervalLength
        intervals = timeline.intervals
    }

    var svg: String {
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
            aria-label="Faults, responses and latency over time">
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
        where position == report.nodes ? record.isOfWorkload : record.victims.contains(position) {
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
            #"Requests a second: <tspan class="answered">■</tspan> completed <tspan class="lost">■</tspan> failed"#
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
            #"Latency: <tspan class="answered">●</tspan> median <tspan class="slowest">●</tspan> slowest"#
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

    static func seconds(_ nanoseconds: Int64) -> String { String(format: "%.2f s", Double(nanoseconds) / 1e9) }

    /// The next of 1, 2, 5, 10, 20 and so on.
    private static func roundedUp(_ value: Double) -> Double {
        let power = pow(10, log10(max(value, 1)).rounded(.down))
        return [1, 2, 5].map { $0 * power }.first { $0 >= value } ?? 10 * power
    }
}
