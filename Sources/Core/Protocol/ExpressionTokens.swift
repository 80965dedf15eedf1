/// A word, number, symbol or quoted text of an SQLite expression.
struct ExpressionToken {
    enum Form {
        case word, number, symbol, doubleQuoted
        /// In single quotes.
        case text
        /// In backticks or square brackets.
        case name
        /// Before the first token or after the last.
        case edge
    }

    var type = Form.edge
    /// Without its quotes.
    var text = ""
    var range = 0..<0

    /// A word in small letters; empty for other tokens.
    var keyword: String { type == .word ? text.lowercased() : "" }
    var symbol: String? { type == .symbol ? text : nil }
    var isText: Bool { type == .text || type == .doubleQuoted }
    var nesting: Int { symbol == "(" ? 1 : symbol == ")" ? -1 : 0 }
    var isArrow: Bool { symbol == "->" || symbol == "->>" }
    var isComparison: Bool { ["=", "==", "!=", "<>", "<", "<=", ">", ">="].contains(symbol) }
    /// Whether it is an operator that is mostly used with numbers.
    var isNumeric: Bool { ["<", "<=", ">", ">=", "+", "-", "*", "/", "%"].contains(symbol) }

    /// Leaves a token alone whose text would need other escapes.
    func requote(in bytes: inout [UInt8], with quote: Unicode.Scalar) {
        guard !text.unicodeScalars.contains(where: { $0 == quote || $0 == "\"" }) else { return }
        bytes[range.lowerBound] = UInt8(ascii: quote)
        bytes[range.upperBound - 1] = UInt8(ascii: quote)
    }
}

/// An expression's tokens, without spaces and comments.
struct ExpressionTokens {
    typealias Token = ExpressionToken

    private(set) var all: [Token] = []

    private static let longSymbols = ["->>", "->", "<=", ">=", "<>", "!=", "==", "||", "<<", ">>"]
    /// The words of expressions that name no column.
    private static let keywords: Set<String> = [
        "and", "or", "not", "is", "isnull", "notnull", "null", "true", "false", "in", "like", "glob", "escape",
        "between", "distinct", "from", "case", "when", "then", "else", "end", "cast", "as", "integer", "int", "real",
        "numeric", "text", "blob", "collate", "nocase",
    ]
    /// The words between two expressions.
    private static let separators: Set<String> = [
        "and", "or", "case", "when", "then", "else", "end", "from", "where", "on", "having", "by", "select", "limit",
    ]
    /// Functions whose result is always a text.
    private static let textFunctions: Set<String> = [
        "substr", "substring", "lower", "upper", "trim", "ltrim", "rtrim", "replace", "hex", "printf", "format", "date",
        "time", "datetime", "strftime",
    ]
    /// Functions whose first argument is usually a constant text.
    private static let formatters: Set<String> = [
        "date", "time", "datetime", "julianday", "unixepoch", "strftime", "printf", "format", "json", "json_object",
    ]

    init(_ bytes: [UInt8]) {
        var position = 0
        while position < bytes.count {
            let rest = bytes[position...]
            if rest.starts(with: "--".utf8) {
                position = rest.firstIndex(of: UInt8(ascii: "\n")) ?? bytes.count
            } else if rest.starts(with: "/*".utf8) {
                position = rest.dropFirst(2).firstRange(of: "*/".utf8)?.upperBound ?? bytes.count
            } else if bytes[position] <= UInt8(ascii: " ") {
                position += 1
            } else {
                // SQLite refuses a quote that is not closed.
                guard let token = Self.first(in: rest) else { return }
                all.append(token)
                position = token.range.upperBound
            }
        }
    }

    private static func first(in rest: ArraySlice<UInt8>) -> Token? {
        let first = Unicode.Scalar(rest[rest.startIndex])
        func token(_ type: Token.Form, length: Int) -> Token {
            let bytes = rest.prefix(length)
            return Token(type: type, text: String(decoding: bytes, as: UTF8.self), range: bytes.indices)
        }
        switch first {
        case "'": return quoted(.text, in: rest, until: "'")
        case "\"": return quoted(.doubleQuoted, in: rest, until: "\"")
        case "`": return quoted(.name, in: rest, until: "`")
        case "[": return quoted(.name, in: rest, until: "]")
        case "0"..."9": return token(.number, length: rest.prefix { isInWord($0) || $0 == UInt8(ascii: ".") }.count)
        case _ where isInWord(rest[rest.startIndex]): return token(.word, length: rest.prefix(while: isInWord).count)
        default: return token(.symbol, length: longSymbols.first { rest.starts(with: $0.utf8) }?.utf8.count ?? 1)
        }
    }

    private static func isInWord(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "_", "$": true
        default: byte >= 0x80
        }
    }

    private static func quoted(_ type: Token.Form, in rest: ArraySlice<UInt8>, until quote: Unicode.Scalar) -> Token? {
        let quote = UInt8(ascii: quote)
        var start = rest.startIndex + 1
        while let end = rest[start...].firstIndex(of: quote) {
            // A doubled quote stands for itself.
            if rest[(end + 1)...].first == quote {
                start = end + 2
                continue
            }
            let text = String(decoding: rest[(rest.startIndex + 1)..<end], as: UTF8.self)
            return Token(type: type, text: text, range: rest.startIndex..<end + 1)
        }
        return nil
    }

    subscript(position: Int) -> Token { all.indices.contains(position) ? all[position] : Token() }

    /// The parts between `AND` and `OR`: usually one comparison each.
    var terms: [Range<Int>] {
        var terms: [Range<Int>] = []
        var start = 0
        var isInBetween = false
        for (position, token) in all.enumerated() {
            switch token.keyword {
            case "between": isInBetween = true
            case "and" where isInBetween: isInBetween = false
            case "and", "or":
                terms.append(start..<position)
                start = position + 1
            default: break
            }
        }
        return terms + [start..<all.count]
    }

    /// Whether the token names a column or a member, so that its term depends on the entity.
    func isColumn(at position: Int) -> Bool {
        let token = self[position]
        switch token.type {
        case .name: return true
        case .word: return self[position + 1].symbol != "(" && !Self.keywords.contains(token.keyword)
        case .doubleQuoted: return ["id", "revision", "state"].contains(token.text.lowercased())
        case .number, .symbol, .text, .edge: return false
        }
    }

    /// These tokens with the parentheses around them, but without those of a call or a list.
    func withParentheses(_ operand: ClosedRange<Int>) -> ClosedRange<Int> {
        let (first, last) = (operand.lowerBound - 1, operand.upperBound + 1)
        let isCall = self[first - 1].type == .word && !["and", "or", "not", "when"].contains(self[first - 1].keyword)
        return self[first].symbol == "(" && self[last].symbol == ")" && !isCall
            ? withParentheses(first...last) : operand
    }

    /// The last token of the column, path or call of a text function that begins here; nil for anything else.
    func endOfOperand(at position: Int) -> Int? {
        if Self.textFunctions.contains(self[position].keyword), self[position + 1].symbol == "(" {
            return closing(position + 1)
        }
        guard isColumn(at: position), !self[position - 1].isArrow else { return nil }
        var last = position
        while self[last + 1].isArrow { last += 2 }
        return last
    }

    private func closing(_ opening: Int) -> Int? {
        var depth = 0
        return (opening..<all.count).first { position in
            depth += all[position].nesting
            return depth == 0
        }
    }

    /// The operator that compares these tokens, and the other side or the items of its list. Nil if there is none, or
    /// the tokens are part of a calculation. A side ends at its first keyword, comma or parenthesis.
    func comparison(of operand: ClosedRange<Int>) -> (operation: String, others: [[Token]])? {
        let before = self[operand.lowerBound - 1]
        var next = operand.upperBound + 1
        if before.isComparison {
            guard self[next].symbol == nil || self[next].symbol == ")" else { return nil }
            let other = all[..<(operand.lowerBound - 1)].reversed().prefix { !Self.endsSide($0) }
            let rest = self[operand.lowerBound - 2 - other.count]
            return rest.symbol == ")" ? nil : (before.text, [other.reversed()])
        }
        guard before.symbol == nil || before.symbol == "(" else { return nil }
        if self[next].keyword == "not" { next += 1 }
        let operation = self[next]
        guard operation.isComparison || ["between", "in", "is"].contains(operation.keyword) else { return nil }
        next += self[next + 1].keyword == "not" ? 2 : 1
        if operation.keyword == "in", self[next].symbol == "(", let end = closing(next) {
            let list = all[(next + 1)..<end]
            return list.contains { $0.nesting != 0 } ? nil : ("in", list.split { $0.symbol == "," }.map(Array.init))
        }
        let other = all.dropFirst(next).prefix { !Self.endsSide($0) }
        return self[next + other.count].symbol == "(" ? nil : (operation.text.lowercased(), [Array(other)])
    }

    private static func endsSide(_ token: Token) -> Bool {
        token.nesting != 0 || token.symbol == "," || keywords.contains(token.keyword)
    }

    /// Whether these are only numbers and arithmetic.
    static func isNumber(_ side: [Token]) -> Bool {
        side.contains { $0.type == .number } && side.allSatisfy { $0.type == .number || $0.isNumeric }
    }

    /// SQLite compares the 0 or 1 of the first comparison with what follows.
    var hasChainedComparisons: Bool {
        var hasCompared = [false]
        for token in all {
            if token.nesting > 0 {
                hasCompared.append(false)
            } else if token.nesting < 0, hasCompared.count > 1 {
                hasCompared.removeLast()
            } else if token.isComparison {
                if hasCompared[hasCompared.count - 1] { return true }
                hasCompared[hasCompared.count - 1] = true
            } else if token.symbol == "," || Self.separators.contains(token.keyword) {
                hasCompared[hasCompared.count - 1] = false
            }
        }
        return false
    }

    /// Whether the token could be what its term is about.
    func mayBeSubject(_ position: Int) -> Bool {
        let isFormat = self[position - 1].symbol == "(" && Self.formatters.contains(self[position - 2].keyword)
        return !isFormat && ExpressionText.isName(self[position].text.filter { $0 != " " && $0 != "-" && $0 != "." })
    }

    /// Whether a word is compared with a number or the revision, or is in a calculation with one.
    func isBesideNumber(_ position: Int) -> Bool {
        guard self[position].text.first?.isLetter == true else { return false }
        return [-1, 1].contains { side in
            let (operation, operand) = (self[position + side], self[position + 2 * side])
            // In `id || "x" = 1`, the word belongs to the other operator.
            guard self[position - side].symbol != "||", operation.isComparison || operation.isNumeric else {
                return false
            }
            // In `state->'list'->>0 = "x"`, the number is a step of a path.
            guard !self[position - 1].isArrow, side > 0 || !self[position - 3].isArrow else { return false }
            return operand.type == .number || operand.keyword == "revision"
        }
    }
}
