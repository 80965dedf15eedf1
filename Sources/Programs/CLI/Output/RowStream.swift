import HoldfastJSON
import HoldfastNode

/// Prints rows with fixed columns page by page, as text, CSV or JSON lines, so that a long list needs little memory.
struct RowStream {
    private let columns: [String]
    private let isJSON: Bool
    private let isCSV: Bool
    private let hasTitles: Bool
    private let line: ([String]) -> String
    private var hasBegun = false

    /// - Parameters:
    ///   - hasTitles: whether the text begins with the columns' names. CSV always does.
    ///   - line: lays out a row's cells as text. A null is an empty cell.
    init(
        _ columns: [String], _ output: OutputOptions, _ format: CSVOptions, hasTitles: Bool = false,
        line: @escaping ([String]) -> String
    ) {
        self.columns = columns
        isJSON = output.json
        isCSV = format.csv
        self.hasTitles = hasTitles
        self.line = line
    }

    /// The header is printed with the first page, even an empty one, so that a command that fails at once prints nothing.
    mutating func print(_ rows: [[JSONValue]]) {
        if !hasBegun { printHeader() }
        hasBegun = true
        for row in rows {
            if isJSON {
                StandardOutput.line(JSONValue.object(JSONObject(zip(columns, row).map { ($0, $1) })).description)
            } else if isCSV {
                Spreadsheet.print(row)
            } else {
                StandardOutput.line(line(row.map { $0.isNull ? "" : Printable.text($0.cellText) }))
            }
        }
        StandardOutput.flush()
    }

    private func printHeader() {
        if isCSV {
            Spreadsheet.print(header: columns)
        } else if hasTitles, !isJSON {
            StandardOutput.line(line(columns.map { $0.uppercased() }))
        }
    }
}

extension JSONValue {
    /// A string without its quotes, and anything else as JSON.
    var cellText: String {
        switch self {
        case .string(let text): text
        case .integer(let number): String(number)
        default: description
        }
    }
}
