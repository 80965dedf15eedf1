/// A name, constant or operator of an SQLite expression.
struct ExpressionToken: Equatable {
    enum Form { case name, keyword, number, text, doubleQuoted, symbol }

    var form: Form
    /// Without its quotes.
    var text: String
    var range: Range<Int>
    /// Whether it is the value of a parameter, which cannot have been meant as a name.
    var isBound = false
    /// Whether it is a parameter's array, written as a string of JSON.
    var isArray = false
    /// Whether it follows `joinedMark`.
    var mayBeJoined = false

    /// An empty comment before the value of a parameter. SQLite ignores it.
    static let boundMark = "/**/"
    /// Comes directly before the string of an array.
    static let arrayMark = "/*[]*/"
    /// Comes directly before `boundMark`; see `ExpressionText.mayExcludeJoinedList`.
    static let joinedMark = "/*,*/"

    /// An operator, keyword or function, in small letters; empty for other tokens.
    var syntax: String { form == .keyword || form == .symbol ? text.lowercased() : "" }
    var isText: Bool { form == .text || form == .doubleQuoted }

    /// Makes the tree split a subquery at each clause as it does at `WHERE`, so that no operand includes the next clause.
    var markingClause: ExpressionToken {
        let clauses = ["order", "group", "having", "limit", "union", "intersect", "except", "join", "on"]
        let isClause = range.count == text.utf8.count && clauses.contains(text.lowercased())
        return isClause ? ExpressionToken(form: .keyword, text: "where", range: range) : self
    }

    private static let longSymbols = ["->>", "->", "<=", ">=", "<>", "!=", "==", "||", "<<", ">>"]
    private static let keywords: Set<String> = [
        "and", "or", "not", "is", "isnull", "notnull", "null", "true", "false", "in", "like", "glob", "escape",
        "between", "distinct", "case", "when", "then", "else", "end", "as", "collate", "select", "from", "where",
    ]

    /// Without spaces and comments.
    static func all(in bytes: [UInt8]) -> [ExpressionToken] {
        var tokens: [ExpressionToken] = []
        var rest = bytes[...]
        while let byte = rest.first {
            if rest.starts(with: "--".utf8) {
                rest = rest.drop { $0 != UInt8(ascii: "\n") }
            } else if rest.starts(with: "/*".utf8) {
                rest = rest[(rest.dropFirst(2).firstRange(of: "*/".utf8)?.upperBound ?? rest.endIndex)...]
            } else if byte <= UInt8(ascii: " ") {
                rest = rest.dropFirst()
            } else {
                // SQLite refuses a quote that is not closed.
                guard var token = first(in: rest) else { break }
                let gap = bytes[(tokens.last?.range.upperBound ?? 0)..<rest.startIndex]
                token.isArray = gap.reversed().starts(with: arrayMark.utf8.reversed())
                token.mayBeJoined = gap.reversed().starts(with: (joinedMark + boundMark).utf8.reversed())
                // A value such as a list has several tokens. It has no spaces between them, and one after the last.
                token.isBound =
                    token.isArray || gap.reversed().starts(with: boundMark.utf8.reversed())
                    || (gap.isEmpty && tokens.last?.isBound == true)
                // The names of functions, types and collations are no columns.
                if token.syntax == "(", tokens.last?.form == .name { tokens[tokens.count - 1].form = .keyword }
                if ["as", "collate"].contains(tokens.last?.syntax) { token.form = .keyword }
                tokens.append(token)
                rest = rest[token.range.upperBound...]
            }
        }
        return tokens
    }

    private static func first(in rest: ArraySlice<UInt8>) -> ExpressionToken? {
        func token(_ form: Form, _ bytes: ArraySlice<UInt8>) -> ExpressionToken {
            ExpressionToken(form: form, text: String(decoding: bytes, as: UTF8.self), range: bytes.indices)
        }
        switch Unicode.Scalar(rest[rest.startIndex]) {
        case "'": return quoted(.text, in: rest, until: "'")
        case "\"": return quoted(.doubleQuoted, in: rest, until: "\"")
        case "`": return quoted(.name, in: rest, until: "`")
        case "[": return quoted(.name, in: rest, until: "]")
        case "0"..."9": return token(.number, rest.prefix { isInWord($0) || $0 == UInt8(ascii: ".") })
        case _ where isInWord(rest[rest.startIndex]):
            let word = token(.name, rest.prefix(while: isInWord))
            return keywords.contains(word.text.lowercased()) ? token(.keyword, rest[word.range]) : word
        default: return token(.symbol, rest.prefix(longSymbols.first { rest.starts(with: $0.utf8) }?.utf8.count ?? 1))
        }
    }

    private static func isInWord(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "_", "$": true
        default: byte >= 0x80
        }
    }

    private static func quoted(_ form: Form, in rest: ArraySlice<UInt8>, until quote: Unicode.Scalar) -> Self? {
        var start = rest.startIndex + 1
        while let end = rest[start...].firstIndex(of: UInt8(ascii: quote)) {
            start = end + 2
            // A doubled quote stands for itself.
            if rest[(end + 1)...].first == rest[end] { continue }
            let text = String(decoding: rest[(rest.startIndex + 1)..<end], as: UTF8.self)
            let isColumn = form == .doubleQuoted && ExpressionText.columns.contains(text.lowercased())
            return ExpressionToken(form: isColumn ? .name : form, text: text, range: rest.startIndex..<end + 1)
        }
        return nil
    }
}
