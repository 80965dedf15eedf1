/// One fact of a report. The terminal shows it as labelled lines, and the page as a row of a table.
struct ReportRow {
    let label: String
    let texts: [String]
    /// The last lines that a command has printed.
    let output: [String]

    private static let labelWidth = 17

    init(_ label: String, _ texts: [String], output: [String] = []) {
        self.label = label
        self.texts = texts
        self.output = output
    }

    init(_ label: String, _ text: String, output: [String] = []) { self.init(label, [text], output: output) }

    var lines: [String] {
        let labelled = texts.enumerated().map { position, text in
            let start = position == 0 ? label + ":" : ""
            return start + String(repeating: " ", count: max(1, Self.labelWidth - start.count)) + text
        }
        return labelled + output.map { String(repeating: " ", count: Self.labelWidth - 2) + "| " + $0 }
    }
}
