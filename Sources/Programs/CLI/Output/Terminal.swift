import Foundation
import HoldfastNode
import Synchronization

/// Properties of the terminal at standard output.
enum Terminal {
    static var isOutput: Bool { isatty(STDOUT_FILENO) == 1 }

    /// The terminal's columns; 80 if unknown.
    static var columns: Int {
        for file in [STDOUT_FILENO, STDERR_FILENO, STDIN_FILENO] {
            var size = winsize()
            if ioctl(file, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0 { return Int(size.ws_col) }
        }
        return 80
    }

    /// Only on a terminal, and not if `NO_COLOR` is set (https://no-color.org) or the terminal is dumb.
    static func hasColor(
        isTerminal: Bool = isOutput, environment: [String: String] = ProcessInfo.processInfo.environment
    ) -> Bool {
        isTerminal && (environment["NO_COLOR"] ?? "").isEmpty && environment["TERM"] != "dumb"
    }
}

/// Styles of text on a terminal with colours.
enum TextStyle: String {
    case bold = "1"
    case red = "31"
    case green = "32"
    case yellow = "33"

    func applied(to text: String) -> String { "\u{1B}[\(rawValue)m\(text)\u{1B}[0m" }
}

/// A progress bar on standard error. Silent with `--json`, and if standard error is not a terminal.
///
/// ```
/// copying  [##########··········]  50 %  512 of 1,024 MiB  3 s left
/// ```
final class ProgressBar: Sendable {
    private let label: String
    private let unit: Unit
    let isShown: Bool
    /// From the first update on, as a bar may be made long before its step begins.
    private let shown = Mutex<(first: ContinuousClock.Instant, last: ContinuousClock.Instant)?>(nil)

    enum Unit: Sendable {
        case bytes
        /// The counted things: `entries`.
        case count(String)

        var name: String {
            switch self {
            case .bytes: "MiB"
            case .count(let name): name
            }
        }

        func text(_ value: Int64) -> String {
            if case .bytes = self { grouped(value >> 20) } else { grouped(value) }
        }
    }

    /// The time between updates.
    private static let interval = Duration.milliseconds(100)
    private static let cells = 20

    init(_ label: String, _ unit: Unit = .count("entries"), isQuiet: Bool) {
        self.label = label
        self.unit = unit
        isShown = !isQuiet && StandardError.isTerminal
    }

    /// Call it from any thread, as often as needed.
    func show(_ done: Int64, of total: Int64?) {
        guard isShown else { return }
        let now = ContinuousClock.now
        let begun: ContinuousClock.Instant? = shown.withLock { shown in
            if let shown, now - shown.last < Self.interval { return nil }
            shown = (shown?.first ?? now, now)
            return shown?.first
        }
        guard let begun else { return }
        StandardError.write("\r" + Self.line(label, unit, done, of: total, after: now - begun) + "\u{1B}[K")
    }

    /// Removes the line.
    func end() {
        guard isShown else { return }
        StandardError.write("\r\u{1B}[K")
    }

    static func line(_ label: String, _ unit: Unit, _ done: Int64, of total: Int64?, after time: Duration) -> String {
        guard let total, total > 0 else { return "\(label)  \(unit.text(done)) \(unit.name)" }
        let done = min(max(done, 0), total)
        let share = Double(done) / Double(total)
        let filled = Int(share * Double(cells))
        let bar = String(repeating: "#", count: filled) + String(repeating: "·", count: cells - filled)
        var line =
            "\(label)  [\(bar)]  \(Int(share * 100)) %  \(unit.text(done)) of \(unit.text(total)) \(unit.name)"
        let seconds = time / .seconds(1)
        // An estimate from the first moments would be wrong.
        if seconds > 1, share > 0.01, share < 1 {
            let left = seconds / share - seconds
            line += left < 90 ? "  \(Int(left.rounded(.up))) s left" : "  \(Int((left / 60).rounded(.up))) min left"
        }
        return line
    }
}
