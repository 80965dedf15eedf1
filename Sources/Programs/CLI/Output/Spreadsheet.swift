import ArgumentParser
import HoldfastJSON
import HoldfastOperations

struct CSVOptions: ParsableArguments {
    @Flag(
        help: """
            Print CSV with a header, for a spreadsheet. A string that a spreadsheet would alter, such as 007, is \
            written as =\"007\".
            """)
    var csv = false

    func check(beside output: OutputOptions) throws {
        if csv, output.json { throw ValidationError("give either --csv or --json.") }
    }
}

/// Prints the output of `--csv`.
enum Spreadsheet {
    /// With a byte order mark, without which Excel does not read UTF-8.
    static func print(header: [String]) {
        StandardOutput.line("\u{FEFF}" + row(header.map(JSONValue.string)), isOwn: true)
    }

    static func print(_ values: [JSONValue]) { StandardOutput.line(row(values)) }

    static func row(_ values: [JSONValue]) -> String { CSV.commas.row(values.map(cell)) }

    private static func cell(_ value: JSONValue) -> CSV.Cell {
        if value.isNull { return .plain("") }
        // Spreadsheets keep 15 digits, so a longer integer stays exact only as a text.
        let isPlain = value.bool != nil || value.double.map { $0.magnitude < 1e15 } == true
        return isPlain ? .plain(value.cellText) : .text(value.cellText)
    }
}
