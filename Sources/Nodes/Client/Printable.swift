/// Escapes text from data that could control the terminal: cursor movements, colours, and changes of direction.
///
/// Uses JSON's escapes, so that JSON stays valid. `StandardOutput` and `StandardError` apply it to every line. They
/// cannot tell whose a tab or a line break is, so a command that prints rows also applies it to each cell.
package enum Printable {
    /// - Parameter keepsLines: for this program's own text, which may have line breaks and tabs.
    package static func text(_ text: String, keepsLines: Bool = false) -> String {
        escaping(text, keepsLines: keepsLines) { "\\u" + String(repeating: "0", count: 4 - $0.count) + $0 }
    }

    /// - Parameter escape: gets a control character's code in hexadecimal.
    package static func escaping(_ text: String, keepsLines: Bool = false, with escape: (String) -> String) -> String {
        guard hasControls(text, keepsLines: keepsLines) else { return text }
        return text.unicodeScalars.map { isControl($0, keepsLines) ? escape(String($0.value, radix: 16)) : String($0) }
            .joined()
    }

    package static func hasControls(_ text: String, keepsLines: Bool = false) -> Bool {
        // Most text is printable ASCII, which needs no decoding.
        text.utf8.contains { $0 < 0x20 || $0 >= 0x7F } && text.unicodeScalars.contains { isControl($0, keepsLines) }
    }

    package static func isControl(_ scalar: Unicode.Scalar, _ keepsLines: Bool = false) -> Bool {
        switch scalar.value {
        case 0x09, 0x0A: !keepsLines
        // Control characters: C0, DEL, C1.
        case 0..<0x20, 0x7F...0x9F: true
        // Line and paragraph separators, directions (Unicode Technical Report 36, §3.4), and the byte order mark.
        case 0x2028, 0x2029, 0x200E, 0x200F, 0x061C, 0x202A...0x202E, 0x2066...0x2069, 0xFEFF: true
        default: false
        }
    }
}

/// `1,234,567`
package func grouped(_ value: some BinaryInteger) -> String {
    var text = ""
    for (position, digit) in String(value.magnitude).reversed().enumerated() {
        if position > 0, position % 3 == 0 { text.append(",") }
        text.append(digit)
    }
    return (value < 0 ? "-" : "") + String(text.reversed())
}
