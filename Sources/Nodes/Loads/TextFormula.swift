/// A spreadsheet's formula that stands for a string, such as `="007"`. Our CSV output has them, and the loader reads them.
package enum TextFormula {
    /// Spreadsheets differ in how a literal escapes these, so each is a term of its own.
    private static let escaped: [Unicode.Scalar] = ["\"", "\\"]

    package static func of(_ text: String) -> String {
        var formula = "=\""
        for (offset, scalar) in text.unicodeScalars.enumerated() {
            // Excel allows a literal 255 units of UTF-16.
            if offset % 120 == 119 { formula += "\"&\"" }
            formula += escaped.contains(scalar) ? "\"" + separator(for: scalar) : String(scalar)
        }
        return formula + "\""
    }

    /// What stands for an escaped character between one literal's closing quote and the next one's content.
    private static func separator(for scalar: Unicode.Scalar) -> String { "&CHAR(\(scalar.value))&\"" }

    /// The string of a formula in the form that ``of(_:)`` writes; nil for anything else.
    static func text(of formula: [UInt8]) -> [UInt8]? {
        guard formula.starts(with: "=\"".utf8) else { return nil }
        var rest = formula.dropFirst(2)
        var text: [UInt8] = []
        func skip(_ part: String) -> Bool {
            guard rest.starts(with: part.utf8) else { return false }
            rest.removeFirst(part.utf8.count)
            return true
        }
        while let end = rest.firstIndex(of: .quote) {
            text += rest[..<end]
            rest = rest[(end + 1)...]
            if rest.isEmpty { return text }
            if skip("&\"") { continue }
            guard let scalar = escaped.first(where: { skip(separator(for: $0)) }) else { return nil }
            text.append(UInt8(ascii: scalar))
        }
        return nil
    }
}
