import ArgumentParser
import HoldfastJSON
import HoldfastNode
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

/// Writes CSV (RFC 4180) that a spreadsheet reads as the same texts and numbers.
///
/// Quotes do not keep it from reading `007` as 7, or from running `=1+1`, and in Gnumeric a leading tab does not either.
/// So such a text becomes a formula that consists of that text.
enum Spreadsheet {
    /// With a byte order mark, without which Excel does not read UTF-8.
    static func print(header: [String]) {
        StandardOutput.line("\u{FEFF}" + row(header.map(JSONValue.string)), isOwn: true)
    }

    static func print(_ values: [JSONValue]) { StandardOutput.line(row(values)) }

    static func row(_ values: [JSONValue]) -> String { values.map(cell).joined(separator: ",") }

    private static func cell(_ value: JSONValue) -> String {
        if value.isNull { return "" }
        // Spreadsheets keep 15 digits, so a longer integer stays exact only as a text.
        if value.bool != nil || value.double.map({ $0.magnitude < 1e15 }) == true {
            // Gnumeric would take the minus in `"a",-3` for a delimiter. In quotes it is still a number.
            return value.description.hasPrefix("-") ? "\"\(value)\"" : value.description
        }
        let text = Printable.text(value.string ?? value.description)
        // Always in quotes, as the spreadsheet may also split at other delimiters.
        let content = staysText(text) ? text : TextFormula.of(text)
        return "\"" + content.unicodeScalars.map { $0 == "\"" ? "\"\"" : String($0) }.joined() + "\""
    }

    /// False for what could be a number, a formula, a truth value, or a date such as `Dec-1`.
    private static func staysText(_ text: String) -> Bool {
        let word = text.prefix(while: \.isLetter).lowercased()
        guard !word.isEmpty else { return text.hasPrefix("{") || text.hasPrefix("[") }
        let isDate = word.count >= 3 && dateWords.contains { $0.hasPrefix(word) } && text.contains(where: \.isNumber)
        return !isDate && !["true", "false"].contains(word) && text.last?.isWhitespace == false
    }

    private static let dateWords = [
        "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
        "december", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday",
    ]
}
