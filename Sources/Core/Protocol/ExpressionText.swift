/// Finds the names in a caller's SQLite expression that SQLite would silently misread.
///
/// SQLite takes an unknown name in double quotes as a text, and every text is greater than every number. So
/// `"balance" > 100` would hold for all entities. `id = "alice"` relies on the same rule, so it cannot be switched off.
/// - SeeAlso: https://www.sqlite.org/quirks.html#dblquote
package struct ExpressionText: Sendable {
    /// The expression, with backticks around the words in double quotes that cannot be meant as texts. Backticks always
    /// enclose a name, so an owner of release 0.4 refuses what it would have misread.
    package let sql: String
    /// Texts that stand where a member was probably meant, if the state has one of that name.
    package private(set) var doubtfulTexts: [String] = []
    /// Members that are read as in `state->>'name'`, with no test of whether they are there.
    package private(set) var requiredMembers: [String] = []
    /// Whether it has a comparison like `state->'balance' > 100`, of JSON text with a number.
    package private(set) var comparesJSONWithNumber = false
    /// Whether it has a comparison like `id > 100`, which would go by characters.
    package private(set) var ordersIDByNumber = false
    /// Whether a text stands in place of a comparison, as after one pair of quotes too many.
    package private(set) var hasLoneText = false
    /// Whether it is nothing but a path like `state->'balance'`, whose value is JSON text.
    package private(set) var isJSONPath = false

    package init(_ text: String) {
        var bytes = Array(text.utf8)
        let tokens = Tokens(bytes)
        for term in tokens.terms {
            var readsEntity = term.contains { tokens.isColumn(at: $0) }
            var hasQuotedName = term.contains { tokens[$0].type == .name }
            for position in term where tokens[position].type == .doubleQuoted && !tokens.isColumn(at: position) {
                let token = tokens[position]
                if tokens[position - 1].isArrow {
                    token.requote(in: &bytes, with: "'")
                } else if tokens.isBesideNumber(position) || (!readsEntity && tokens.mayBeSubject(position)) {
                    token.requote(in: &bytes, with: "`")
                    readsEntity = true
                    hasQuotedName = true
                } else if hasQuotedName || tokens[position - 1].isNumeric || tokens[position + 1].isNumeric {
                    doubtfulTexts.append(token.text)
                }
            }
            let texts = term.filter { tokens[$0].type == .text }
            doubtfulTexts += (readsEntity ? texts.filter(tokens.isBesideNumber) : Array(texts.prefix(1)))
                .map { tokens[$0].text }
            let parts = term.map { tokens[$0] }.filter { !["(", ")"].contains($0.symbol) && $0.keyword != "not" }
            if !readsEntity, parts.count == 1, parts[0].isText { hasLoneText = true }
        }
        sql = String(decoding: bytes, as: UTF8.self)
        for position in tokens.all.indices {
            notePath(at: position, in: tokens)
            noteComparison(at: position, in: tokens)
        }
    }

    private mutating func noteComparison(at position: Int, in tokens: Tokens) {
        guard tokens.isColumn(at: position), !tokens[position - 1].isArrow else { return }
        var last = position
        while tokens[last + 1].isArrow { last += 2 }
        let operand = tokens.withParentheses(position...last)
        let comparison = tokens.comparisonWithNumber(of: operand)
        if last == position {
            let isOrder = ["<", "<=", ">", ">=", "between"].contains(comparison)
            if isOrder, tokens[position].text.lowercased() == "id" { ordersIDByNumber = true }
        } else if tokens[last - 1].symbol == "->" {
            if comparison != nil { comparesJSONWithNumber = true }
            if operand.count == tokens.all.count { isJSONPath = true }
        }
    }

    private mutating func notePath(at position: Int, in tokens: Tokens) {
        let isCall = tokens[position - 2].keyword == "json_extract" && tokens[position + 3].symbol == ")"
        let path = tokens[position + 2]
        guard tokens[position].keyword == "state", isCall || tokens[position + 1].isArrow, path.isText else { return }
        let (first, last) = isCall ? (position - 2, position + 3) : (position, position + 2)
        let isTested = ["is", "isnull", "notnull"].contains(tokens[last + 1].keyword)
        let hasDefault = ["ifnull", "coalesce"].contains(tokens[first - 2].keyword)
        let name = path.text.hasPrefix("$.") ? String(path.text.dropFirst(2)) : path.text
        if !isTested, !hasDefault, Self.isName(name) { requiredMembers.append(name) }
    }

    /// Whether it can be a member's name without further quotes in a JSON path.
    package static func isName(_ word: some StringProtocol) -> Bool {
        !word.isEmpty && word.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" }
    }
}

private struct Token {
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
private struct Tokens {
    private(set) var all: [Token] = []

    private static let longSymbols = ["->>", "->", "<=", ">=", "<>", "!=", "==", "||", "<<", ">>"]
    /// The words of expressions that name no column.
    private static let keywords: Set<String> = [
        "and", "or", "not", "is", "isnull", "notnull", "null", "true", "false", "in", "like", "glob", "escape",
        "between", "distinct", "from", "case", "when", "then", "else", "end", "cast", "as", "integer", "int", "real",
        "numeric", "text", "blob", "collate", "nocase",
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

    /// The operator that compares these tokens with a number; nil if there is none, or they are in a calculation.
    func comparisonWithNumber(of operand: ClosedRange<Int>) -> String? {
        let before = self[operand.lowerBound - 1]
        var next = operand.upperBound + 1
        if before.isComparison {
            let isWhole = self[next].symbol == nil || self[next].symbol == ")"
            // In `state->'list'->0 = …`, the number is a step of a path.
            let isNumber = self[operand.lowerBound - 2].type == .number && !self[operand.lowerBound - 3].isArrow
            return isWhole && isNumber ? before.text : nil
        }
        guard before.symbol == nil || before.symbol == "(" else { return nil }
        if self[next].keyword == "not" { next += 1 }
        let operation = self[next]
        guard operation.isComparison || ["between", "in"].contains(operation.keyword) else { return nil }
        repeat { next += 1 } while ["(", "-", "+"].contains(self[next].symbol)
        return self[next].type == .number ? operation.text.lowercased() : nil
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
