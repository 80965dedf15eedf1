/// What a part of an SQLite expression gives, as far as its text tells.
enum ExpressionType: Equatable {
    case number, text, unknown
    /// The result of `->`, which is a text even for a number.
    case json
    /// A text to which SQLite converts the other side of a comparison.
    case id
    /// Only a state tells its type.
    case member(String)
}

/// Finds the comparisons of an expression, and the types of their sides.
extension ExpressionTokens {
    struct Comparison {
        /// False for a test of equality.
        var isOrder: Bool
        var sides: [Range<Int>]
    }

    private static let textFunctions: Set<String> = [
        "substr", "substring", "lower", "upper", "trim", "ltrim", "rtrim", "replace", "hex", "printf", "format", "date",
        "time", "datetime", "strftime",
    ]
    private static let numberFunctions: Set<String> = [
        "abs", "round", "sign", "length", "instr", "unicode", "unixepoch", "julianday", "json_array_length",
    ]
    private static let arithmetic: Set<String?> = ["+", "-", "*", "/", "%", "&", "|", "<<", ">>"]

    /// `BETWEEN` has two, and `IN` one for each item.
    var comparisons: [Comparison] {
        all.indices.flatMap { position -> [Comparison] in
            let token = all[position]
            guard token.isComparison || ["between", "in", "is"].contains(token.keyword) else { return [] }
            let left = side(before: self[position - 1].keyword == "not" ? position - 1 : position)
            let first = side(from: position + (self[position + 1].keyword == "not" ? 2 : 1))
            var others = [first]
            if token.keyword == "between" { others.append(side(from: first.upperBound + 1)) }
            if token.keyword == "in" { others = self[position + 1].symbol == "(" ? items(from: position + 2) : [] }
            let isOrder = token.isNumeric || token.keyword == "between"
            return others.map { Comparison(isOrder: isOrder, sides: [left, $0]) }
        }
    }

    /// Whether it tests equality with a constant whose type cannot mislead: the default in `ifnull(a, 0) = 0`, or
    /// one that is given in both types, as in `a IN (5, '5')`.
    func isRightForAnyType(_ comparison: Comparison, among others: [Comparison]) -> Bool {
        guard !comparison.isOrder else { return false }
        func spelling(_ comparison: Comparison) -> [String] { comparison.sides.map { all[$0].map(\.text).joined() } }
        return zip(comparison.sides, comparison.sides.reversed()).contains { side, other in
            guard side.count == 1, !isColumn(at: side.lowerBound) else { return false }
            let constant = all[side.lowerBound]
            let last = self[other.upperBound - 2]
            let hasDefault = ["ifnull", "coalesce"].contains(self[other.lowerBound].keyword)
            if hasDefault, last.type == constant.type, last.text == constant.text { return true }
            return others.contains { twin in
                let token = self[twin.sides[1].lowerBound]
                return side == comparison.sides[1] && !twin.isOrder && token.text == constant.text
                    && token.isText != constant.isText && spelling(twin) == spelling(comparison)
            }
        }
    }

    func type(of part: Range<Int>) -> ExpressionType {
        var depth = 0
        let outer = part.filter { position in
            defer { depth += all[position].nesting }
            return depth == 0
        }.map { all[$0] }
        guard let first = outer.first, !outer.contains(where: { $0.isComparison || Self.keywords.contains($0.keyword) })
        else { return .unknown }
        if outer.contains(where: { Self.arithmetic.contains($0.symbol) }) { return .number }
        let arrow = outer.last(where: \.isArrow)
        if outer.contains(where: { $0.symbol == "||" }) { return arrow == nil ? .text : .unknown }
        if arrow?.symbol == "->" { return .json }
        if arrow != nil { return outer.count == 3 ? member(outer[2], of: first) : .unknown }
        if outer.count == 2, outer[1].symbol == "(" {
            return type(ofCall: first.keyword, items(from: part.lowerBound + 2))
        }
        guard outer.count == 1 else { return .unknown }
        if first.symbol == "(" {
            let inner = items(from: part.lowerBound + 1)
            return inner.count == 1 && inner[0].count == part.count - 2 ? type(of: inner[0]) : .unknown
        }
        guard isColumn(at: part.lowerBound) else {
            return first.isText ? .text : first.type == .number ? .number : .unknown
        }
        return ["id": .id, "revision": .number, "state": .text][first.text.lowercased()] ?? .member(first.text)
    }

    private func type(ofCall function: String, _ arguments: [Range<Int>]) -> ExpressionType {
        if Self.textFunctions.contains(function) { return .text }
        if Self.numberFunctions.contains(function) { return .number }
        guard arguments.count == 2 else { return .unknown }
        if function == "json_extract", arguments.allSatisfy({ $0.count == 1 }) {
            return member(all[arguments[1].lowerBound], of: all[arguments[0].lowerBound])
        }
        // A text as the default may stand for a missing value of any type.
        guard ["ifnull", "coalesce"].contains(function), type(of: arguments[1]) == .number else { return .unknown }
        let first = type(of: arguments[0])
        return first == .id ? .unknown : first
    }

    private func member(_ path: Token, of column: Token) -> ExpressionType {
        column.keyword == "state" && path.isText ? .member(path.memberName) : .unknown
    }

    /// The parts between commas, up to the closing parenthesis.
    private func items(from start: Int) -> [Range<Int>] {
        var items = [side(from: start)]
        while let end = items.last?.upperBound, self[end].symbol == "," { items.append(side(from: end + 1)) }
        return items
    }

    private func side(from start: Int) -> Range<Int> {
        let start = min(start, all.count)
        return start..<start + length(of: all[start...], opening: 1)
    }

    private func side(before end: Int) -> Range<Int> { end - length(of: all[..<end].reversed(), opening: -1)..<end }

    /// - Parameter opening: the nesting of a parenthesis that opens in this direction.
    private func length(of tokens: some Collection<Token>, opening: Int) -> Int {
        var depth = 0
        return tokens.prefix { token in
            depth += token.nesting * opening
            let isEnd =
                token.isComparison || token.symbol == "," || Self.separators.contains(token.keyword)
                || ["not", "between", "in", "is"].contains(token.keyword)
            return depth > 0 || (depth == 0 && !isEnd)
        }.count
    }
}
