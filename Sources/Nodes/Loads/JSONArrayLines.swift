/// Turns a JSON array into JSON lines, one for each element, however its bytes are split. It checks no syntax: what is
/// wrong with an element stays wrong in its line.
struct JSONArrayLines {
    private var depth = 0
    private var isInString = false
    private var isEscaped = false

    /// False if the text so far stops within the array.
    var isClosed: Bool { depth == 0 }

    /// Whether a text begins like an array of objects; nil if it is too short to tell. `[Draft]` may be a title.
    static func isArray(_ text: [UInt8]) -> Bool? {
        guard !TextLines.byteOrderMark.starts(with: text) else { return nil }
        let start = text.trimmingPrefix(TextLines.byteOrderMark).lazy.filter { $0 > UInt8(ascii: " ") }
        let signs = Array(start.prefix(2))
        if signs.isEmpty || signs.elementsEqual("[".utf8) { return nil }
        return signs.elementsEqual("[{".utf8) || signs.elementsEqual("[]".utf8)
    }

    mutating func lines(from bytes: [UInt8]) -> [UInt8] {
        var lines: [UInt8] = []
        lines.reserveCapacity(bytes.count)
        for byte in bytes {
            if isInString {
                (isInString, isEscaped) = (isEscaped || byte != .quote, !isEscaped && byte == UInt8(ascii: "\\"))
                lines.append(byte)
                continue
            }
            switch Unicode.Scalar(byte) {
            case "[" where depth == 0: depth = 1
            case "," where depth == 1, "]" where depth == 1:
                if byte != UInt8(ascii: ",") { depth = 0 }
                lines.append(.lineFeed)
            case "\n", "\r": lines.append(UInt8(ascii: " "))
            case let scalar:
                if depth > 0, scalar == "[" || scalar == "{" { depth += 1 }
                if depth > 1, scalar == "]" || scalar == "}" { depth -= 1 }
                isInString = byte == .quote
                lines.append(byte)
            }
        }
        return lines
    }
}
