import HoldfastNode

/// One fact of a report. The terminal shows it as labelled lines, and the page as a row of a table.
struct ReportRow {
    let label: String
    let texts: [String]
    /// The last lines that a command has printed.
    let output: [String]
    /// Whether it is the result of a part that has failed.
    let isFailure: Bool

    private static let labelWidth = 17

    init(_ label: String, _ texts: [String], output: [String] = [], isFailure: Bool = false) {
        self.label = label
        self.texts = texts
        self.output = output
        self.isFailure = isFailure
    }

    init(_ label: String, _ text: String) { self.init(label, [text]) }

    /// Without the output.
    var lines: [String] {
        texts.enumerated().map { position, text in
            let start = position == 0 ? label + ":" : ""
            return start + String(repeating: " ", count: max(1, Self.labelWidth - start.count)) + text
        }
    }

    /// With the end of the output, cut to the width of the terminal.
    func lines(outputMax: Int, columns: Int) -> [String] {
        lines
            + output.suffix(outputMax).map { text in
                let line = "  | " + Printable.text(text, keepsLines: true)
                return line.count > columns ? line.prefix(columns - 1) + "…" : line
            }
    }
}
