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
    /// A JSON path without the `$.` before it.
    var memberName: String { text.hasPrefix("$.") ? String(text.dropFirst(2)) : text }
    var isText: Bool { type == .text || type == .doubleQuoted }
    /// As a script writes a switch. In quotes, `true` is none: SQLite reads every such word as false.
    var isTruthValue: Bool { ["", "0", "1", "false"].contains(text.lowercased()) || keyword == "true" }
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
    static let keywords: Set<String> = [
        "and", "or", "not", "is", "isnull", "notnull", "null", "true", "false", "in", "like", "glob", "escape",
        "between", "distinct", "from", "case", "when", "then", "else", "end", "cast", "as", "integer", "int", "real",
        "numeric", "text", "blob", "collate", "nocase",
    ]
    /// The words between two expressions.
    static let separators: Set<String> = [
        "and", "or", "case", "when", "then", "else", "end", "from", "where", "on", "having", "by", "select", "limit",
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

    /// Whether a term that depends on the entity has this text in the same quotes, alone or with wildcards.
    func isUsedWithColumn(_ text: Token) -> Bool {
        terms.filter { $0.contains(where: isColumn) }.joined().contains { position in
            let other = all[position]
            return other.type == text.type && !self[position - 1].isArrow && !isBesideNumber(position)
                && other.text.filter { !"*%".contains($0) } == text.text
        }
    }

    /// Whether a term's subject is a text that a script has filled in, as in `"bob" = "" OR id = "bob"`.
    func isVariable(at position: Int, in term: Range<Int>) -> Bool {
        // `"paid" IS NULL` and `"status" = 'open'` are standard SQL for a name.
        let isStandard = term.contains { isNullTest(at: $0) || (all[$0].type == .text && !all[$0].text.isEmpty) }
        return !isStandard && !isBesideNumber(position) && isUsedWithColumn(all[position])
    }

    /// Whether `'' = '' OR` comes just before, so that what begins here cannot affect the result.
    func followsEmptyFilter(_ position: Int) -> Bool {
        let before = self[position - 5]
        return (before.type == .edge || before.symbol == "(")
            && [self[position - 4], self[position - 2]].allSatisfy { $0.isText && $0.text.isEmpty }
            && ["=", "=="].contains(self[position - 3].symbol) && self[position - 1].keyword == "or"
    }

    /// The members that the term reads by a path, and neither tests for null nor gives a default.
    func requiredMembers(in term: Range<Int>) -> [String] {
        var members: [String] = []
        var optional: Set<String> = []
        // For each open parenthesis.
        var handlesNull: [Bool] = []
        for position in term {
            if all[position].nesting > 0 {
                handlesNull.append(["ifnull", "coalesce", "typeof"].contains(self[position - 1].keyword))
            } else if all[position].nesting < 0 {
                _ = handlesNull.popLast()
            } else if let name = memberOfPath(at: position) {
                members.append(name)
                let next = position + (self[position + 3].symbol == ")" ? 4 : 3)
                if handlesNull.contains(true) || isNullTest(at: next) { optional.insert(name) }
            }
        }
        return members.filter { !optional.contains($0) }
    }

    private func isNullTest(at position: Int) -> Bool {
        ["is", "isnull", "notnull"].contains(self[position].keyword)
            || (self[position].keyword == "not" && self[position + 1].keyword == "null")
    }

    /// The name in `state->>'name'` or `json_extract(state, '$.name')`, if this is the position of `state`.
    private func memberOfPath(at position: Int) -> String? {
        let isCall = self[position - 2].keyword == "json_extract" && self[position + 3].symbol == ")"
        let path = self[position + 2]
        guard self[position].keyword == "state", isCall || self[position + 1].isArrow, path.isText else { return nil }
        return ExpressionText.isName(path.memberName) ? path.memberName : nil
    }

    /// SQLite compares the 0 or 1 of the first comparison with what follows. That is right if a truth value follows, as
    /// in `a = 5 = false` or `a > 1 != b > 1`.
    var hasChainedComparisons: Bool {
        // For each depth of parentheses.
        var previous: [Int?] = [nil]
        for (position, token) in all.enumerated() {
            if token.nesting > 0 {
                previous.append(nil)
            } else if token.nesting < 0, previous.count > 1 {
                previous.removeLast()
            } else if token.isComparison {
                if let first = previous[previous.count - 1], !comparesTruths(first, position) { return true }
                previous[previous.count - 1] = position
            } else if token.symbol == "," || Self.separators.contains(token.keyword) {
                previous[previous.count - 1] = nil
            }
        }
        return false
    }

    private func comparesTruths(_ first: Int, _ second: Int) -> Bool {
        guard !all[first..<second].contains(where: { ["||", "|", "&"].contains($0.symbol) }) else { return false }
        return all[first].isNumeric != all[second].isNumeric
            || (!all[second].isNumeric && self[second + 1].isTruthValue && !self[second + 1].isText)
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
            guard side > 0 || !self[position - 3].isArrow else { return false }
            return operand.type == .number || operand.keyword == "revision"
        }
    }
}
