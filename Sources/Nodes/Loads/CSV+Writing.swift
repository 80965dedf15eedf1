import HoldfastNode

/// Writes rows that a spreadsheet and the loader read as the same texts and numbers.
///
/// Quotes do not keep a spreadsheet from reading `007` as 7, or from running `=1+1`, and in Gnumeric a leading tab does
/// not either. So such a text becomes a formula that consists of that text.
/// - SeeAlso: https://owasp.org/www-community/attacks/CSV_Injection
extension CSV {
    package enum Cell {
        /// A number, nothing, or something else that the caller knows to be harmless.
        case plain(String)
        case text(String)
    }

    package static let commas = CSV(delimiter: UInt8(ascii: ","))

    /// Without a line end.
    package func row(_ cells: [Cell]) -> String {
        cells.map(Self.written).joined(separator: String(Unicode.Scalar(delimiter)))
    }

    private static func written(_ cell: Cell) -> String {
        switch cell {
        case .plain(let text):
            // Gnumeric would take the minus in `"a",-3` for a delimiter. In quotes it is still a number.
            let needsQuotes = text.hasPrefix("-") || dialects.contains { text.utf8.contains($0.delimiter) }
            return needsQuotes ? quoted(text) : text
        // Always in quotes, as the spreadsheet may also split at other delimiters.
        case .text(let text): return quoted(staysText(text) ? text : TextFormula.of(text))
        }
    }

    private static func quoted(_ text: String) -> String {
        "\"" + text.unicodeScalars.map { $0 == "\"" ? "\"\"" : String($0) }.joined() + "\""
    }

    /// False for what could be a number, a formula, a truth value, or a date such as `Dec-1`, and for what would lose a
    /// character.
    private static func staysText(_ text: String) -> Bool {
        guard !text.unicodeScalars.contains(where: { Printable.isControl($0) }), text.last?.isWhitespace == false else {
            return false
        }
        let word = text.prefix(while: \.isLetter).lowercased()
        guard !word.isEmpty else { return text.hasPrefix("{") || text.hasPrefix("[") }
        let isDate = word.count >= 3 && dateWords.contains { $0.hasPrefix(word) } && text.contains(where: \.isNumber)
        return !isDate && !["true", "false"].contains(word)
    }

    private static let dateWords = [
        "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
        "december", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday",
    ]
}
