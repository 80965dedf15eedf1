internal import HoldfastProtocol

/// A name, constant or operator of an expression.
struct ExpressionToken {
    enum Form: Equatable {
        case word(String), symbol(String), parameter(String)
        case constant(ExpressionTree.Constant)
    }

    var form: Form
    var range: Range<Int>

    /// A comment directly before a string says that the string is a parameter's array or object.
    static let (arrayMark, objectMark) = ("/*[]*/", "/*{}*/")

    /// A word in lower case, or a symbol; empty for other tokens.
    var syntax: String {
        switch form {
        case .word(let text): text.lowercased()
        case .symbol(let text): text
        case .parameter, .constant: ""
        }
    }

    private static let longSymbols = ["->>", "->", "<=", ">=", "<>", "!=", "==", "||", "--"]

    /// The tokens of an expression, without spaces and comments.
    static func all(in bytes: [UInt8]) throws(ExpressionMistake) -> [ExpressionToken] {
        guard !bytes.contains(0) else { throw ExpressionMistake("it has a zero byte in it") }
        var tokens: [ExpressionToken] = []
        var rest = bytes[...]
        while let byte = rest.first {
            if rest.starts(with: "/*".utf8), let end = rest.dropFirst(2).firstRange(of: "*/".utf8) {
                rest = rest[end.upperBound...]
            } else if byte <= UInt8(ascii: " ") {
                rest = rest.dropFirst()
            } else {
                var token = try first(in: rest)
                let mark = bytes[..<rest.startIndex].suffix(arrayMark.utf8.count)
                if case .constant(.text(let text)) = token.form,
                    mark.elementsEqual(arrayMark.utf8) || mark.elementsEqual(objectMark.utf8)
                {
                    token.form = .constant(.json(text))
                }
                tokens.append(token)
                rest = rest[token.range.upperBound...]
            }
        }
        return tokens
    }

    private static func first(in rest: ArraySlice<UInt8>) throws(ExpressionMistake) -> ExpressionToken {
        func token(_ bytes: ArraySlice<UInt8>, _ form: (String) -> Form) -> ExpressionToken {
            ExpressionToken(form: form(String(decoding: bytes, as: UTF8.self)), range: bytes.indices)
        }
        switch Unicode.Scalar(rest[rest.startIndex]) {
        case "'": return try string(in: rest)
        case "\"", "`":
            throw ExpressionMistake(
                "these quotes could mean a string or a name. Write a string in single quotes, and a name without quotes"
            )
        case "0"..."9": return try number(in: rest)
        case ":" where rest.dropFirst().first.map(isInWord) == true:
            let name = rest.dropFirst().prefix(while: isInWord)
            return token(rest.prefix(name.count + 1)) { _ in .parameter(String(decoding: name, as: UTF8.self)) }
        case _ where isInWord(rest[rest.startIndex]): return token(rest.prefix(while: isInWord), Form.word)
        default: return token(rest.prefix(longSymbols.first { rest.starts(with: $0.utf8) }?.count ?? 1), Form.symbol)
        }
    }

    private static func isInWord(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "_": true
        default: byte >= 0x80
        }
    }

    /// As in JSON, a number has no leading zero. So `2026-12-01` without its quotes is not read as a subtraction.
    private static func number(in rest: ArraySlice<UInt8>) throws(ExpressionMistake) -> ExpressionToken {
        let indices = rest.indices.prefix { index in
            isInWord(rest[index]) || rest[index] == UInt8(ascii: ".")
                || ("+-".utf8.contains(rest[index]) && "eE".utf8.contains(rest[index - 1]))
        }
        let text = String(decoding: rest[indices], as: UTF8.self)
        let hasLeadingZero = text.hasPrefix("0") && text.dropFirst().first?.isNumber == true
        guard DecimalDigits(text) != nil, Double(text)?.isFinite == true, !hasLeadingZero else {
            throw ExpressionMistake("“\(text)” is not a number. Write a string or a date in single quotes")
        }
        return ExpressionToken(form: .constant(.number(text)), range: indices)
    }

    private static func string(in rest: ArraySlice<UInt8>) throws(ExpressionMistake) -> ExpressionToken {
        let quote = UInt8(ascii: "'")
        var content: [UInt8] = []
        var start = rest.startIndex + 1
        while let end = rest[start...].firstIndex(of: quote) {
            content += rest[start..<end]
            guard rest[(end + 1)...].first == quote else {
                let text = String(decoding: content, as: UTF8.self)
                return ExpressionToken(form: .constant(.text(text)), range: rest.startIndex..<end + 1)
            }
            // A doubled quote stands for itself.
            content.append(quote)
            start = end + 2
        }
        throw ExpressionMistake("a string has no closing quote. Inside a string, write '' for a quote")
    }
}

extension String {
    /// Whether it can be the name of a field or a parameter.
    package var isExpressionName: Bool { !isEmpty && allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" } }

    /// In single quotes. It doubles bytes, because a `Character` may join a quote with a combining mark.
    var sqlLiteral: String {
        let quote = UInt8(ascii: "'")
        return String(
            decoding: [quote] + utf8.flatMap { $0 == quote ? [quote, quote] : [$0] } + [quote], as: UTF8.self)
    }
}
