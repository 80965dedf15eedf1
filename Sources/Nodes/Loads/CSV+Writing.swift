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
        var row: [UInt8] = []
        row.reserveCapacity(128)
        for position in cells.indices {
            if position > 0 { row.append(delimiter) }
            Self.append(cells[position], to: &row)
        }
        return String(decoding: row, as: UTF8.self)
    }

    private static func append(_ cell: Cell, to row: inout [UInt8]) {
        switch cell {
        case .plain(let text):
            // Gnumeric would take the minus in `"a",-3` for a delimiter. In quotes it is still a number.
            let needsQuotes =
                text.utf8.first == UInt8(ascii: "-") || dialects.contains { text.utf8.contains($0.delimiter) }
            if needsQuotes { append(quoted: text, to: &row) } else { row += text.utf8 }
        // Always in quotes, as the spreadsheet may also split at other delimiters.
        case .text(let text): append(quoted: staysText(text) ? text : TextFormula.of(text), to: &row)
        }
    }

    private static func append(quoted text: String, to row: inout [UInt8]) {
        row.append(.quote)
        for byte in text.utf8 {
            if byte == .quote { row.append(.quote) }
            row.append(byte)
        }
        row.append(.quote)
    }

    /// False for what could be a number, a formula, a truth value, or a date such as `Dec-1`, and for what would lose a
    /// character.
    private static func staysText(_ text: String) -> Bool {
        let scalars = text.unicodeScalars
        guard !Printable.hasControls(text), let last = scalars.last else { return false }
        guard last.isASCII ? last != " " : !last.properties.isWhitespace else { return false }
        let word = String(scalars.prefix(while: isLetter)).lowercased()
        guard !word.isEmpty else { return scalars.first == "{" || scalars.first == "[" }
        let isDate = dateWords.contains(word) && text.contains(where: \.isNumber)
        return !isDate && word != "true" && word != "false"
    }

    /// Unicode's tables are too slow for every letter of a million IDs.
    private static func isLetter(_ scalar: Unicode.Scalar) -> Bool {
        scalar.isASCII ? ("a"..."z").contains(scalar) || ("A"..."Z").contains(scalar) : scalar.properties.isAlphabetic
    }

    /// The names of months and days, and their abbreviations of at least three letters.
    private static let dateWords = Set(
        [
            "january", "february", "march", "april", "may", "june", "july", "august", "september", "october",
            "november", "december", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday",
        ].flatMap { name in (3...name.count).map { String(name.prefix($0)) } })
}
