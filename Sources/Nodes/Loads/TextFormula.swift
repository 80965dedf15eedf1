import HoldfastNode

/// A spreadsheet's formula that stands for a string, such as `="007"`. Our CSV output has them, and the loader reads them.
enum TextFormula {
    static func of(_ text: String) -> String {
        var formula = "=\""
        for (offset, scalar) in text.unicodeScalars.enumerated() {
            // Excel allows a literal 255 units of UTF-16.
            if offset % 120 == 119 { formula += "\"&\"" }
            // Spreadsheets differ in how a literal escapes the first two, and a terminal would obey the others.
            let isTerm = scalar == "\"" || scalar == "\\" || Printable.isControl(scalar)
            formula += isTerm ? "\"&\(scalar.isASCII ? "" : "UNI")CHAR(\(scalar.value))&\"" : String(scalar)
        }
        return formula + "\""
    }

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
            guard skip("&CHAR(") || skip("&UNICHAR(") else { return nil }
            let digits = String(decoding: rest.prefix(while: \.isDigit), as: UTF8.self)
            guard let scalar = UInt32(digits).flatMap(Unicode.Scalar.init), skip(digits + ")&\"") else { return nil }
            text += String(scalar).utf8
        }
        return nil
    }
}
