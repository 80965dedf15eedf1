/// Which values an expression compares, and which it passes on.
extension ExpressionTree {
    var isSubquery: Bool {
        tokens.first?.syntax == "select" || (has("select") && tokens.first?.text.lowercased() == "with")
            || tokens.first?.syntax == "values"
    }

    /// The keyword or operator before one of its parts.
    func word(before part: ExpressionTree) -> String {
        tokens.prefix(max(0, part.tokens.startIndex - tokens.startIndex)).last { $0.syntax != "(" }?.syntax ?? ""
    }

    /// Whether it is a function that compares its arguments, and returns one of them.
    var picksByComparing: Bool { level == .operand && has("max", "min", "nullif") }

    /// Whether it calculates with its parts. A unary `+` leaves any value as it is.
    var calculates: Bool {
        level == .arithmetic
            ? operators != ["+"] || parts.count > 1 : has("abs", "round", "sign", "sum", "avg", "total")
    }

    /// Whether it wants the number at the beginning of a string: `x + 0`, `x * 1`, or a year minus a date's year.
    var convertsToNumber: Bool {
        guard parts.count == 2 else { return false }
        if operators == ["-"] {
            let left = parts[0].spelling
            return (left.count == 4 && UInt(left) != nil) || left.lowercased().hasPrefix("strftime(%y,")
        }
        let neutral: Double? = [["+"]: 0, ["*"]: 1][operators]
        return neutral != nil && parts.contains { $0.token?.isBound == false && Double($0.spelling) == neutral }
    }

    /// What a subquery's `ORDER BY` sorts by, except other subqueries. A compound has none, because SQLite requires its
    /// terms to stay equal to its columns.
    func orderTerms(in bytes: [UInt8]) -> [ExpressionTree] {
        guard isSubquery else { return [] }
        // `markingClause` has replaced the text of these words.
        func word(_ index: Int) -> String { String(decoding: bytes[tokens[index].range], as: UTF8.self).lowercased() }
        let clause = parts.drop { word(max(tokens.startIndex, $0.tokens.startIndex - 1)) != "order" }
        if tokens.indices.contains(where: { ["union", "intersect", "except"].contains(word($0)) }) { return [] }
        return clause.enumerated().map { position, part in
            // The first part begins with BY.
            var term = part.tokens.dropFirst(position == 0 ? 1 : 0)
            while term.count > 1, ["asc", "desc", "nulls", "first", "last"].contains(word(term.endIndex - 1)) {
                term = term.dropLast()
            }
            return ExpressionTree(Array(term))
        }.filter { !$0.isSubquery }
    }

    var isDateFunction: Bool { level == .operand && has("date", "datetime") }

    /// Whether it may return the value of this part unchanged.
    func passesOn(_ part: ExpressionTree) -> Bool {
        guard level == .operand else { return false }
        if has("case") { return ["then", "else"].contains(word(before: part)) }
        if has("iif") { return part.tokens.startIndex != parts.first?.tokens.startIndex }
        return picksByComparing || has("ifnull", "coalesce")
    }

    /// The innermost parts whose value it may return unchanged, or itself.
    var outcomes: [ExpressionTree] {
        let passed = parts.filter(passesOn)
        return passed.isEmpty ? [self] : passed.flatMap(\.outcomes)
    }

    /// The keywords and operators between each of its parts and the next.
    var gaps: [[String]] {
        zip(parts, parts.dropFirst()).map { left, right in
            tokens.indices.filter { $0 >= left.tokens.endIndex && $0 < right.tokens.startIndex }
                .map { tokens[$0].syntax }.filter { $0 != "(" && $0 != ")" }
        }
    }

    /// Its bytes in the expression, without enclosing parentheses.
    var range: Range<Int>? {
        guard let first = tokens.first, let last = tokens.last else { return nil }
        return first.range.lowerBound..<last.range.upperBound
    }

    func text(in bytes: [UInt8]) -> String { String(decoding: bytes[range ?? 0..<0].prefix(200), as: UTF8.self) }

    /// The values of a list in parentheses, or itself.
    var listed: [ExpressionTree] { isSubquery ? [self] : items }

    /// Whether it is an `iif` or `CASE` whose first test is constant, so that a branch may never be evaluated.
    var choosesByConstant: Bool {
        level == .operand && has("iif", "case") && parts.first?.readsEntity == false
    }

    /// The constants that it may return in place of a field.
    var defaults: [ExpressionTree] {
        parts.filter(passesOn).flatMap(\.outcomes).filter { !$0.readsEntity }
    }

    /// The groups of its parts that SQLite compares with each other.
    var comparisons: [(sides: [ExpressionTree], isOrder: Bool)] {
        if level == .operand, has("case"), let subject = parts.first, word(before: subject) == "case" {
            return [([subject] + parts.filter { word(before: $0) == "when" }, false)]
        }
        guard level == .comparison else { return [] }
        let gaps = gaps
        func isOrder(_ index: Int) -> Bool {
            gaps.indices.contains(index) && [["<"], ["<="], [">"], [">="]].contains(gaps[index])
        }
        // These bind more strongly than the other operators, whose operand is then their result.
        var groups = gaps.indices.filter { isOrder($0) && !isOrder($0 - 1) }.map { (Array(parts[$0...($0 + 1)]), true) }
        if let words = gaps.first?.filter({ $0 != "not" }), !isOrder(0), !isOrder(1) {
            if words == ["in"] {
                // The tree drops the second pair of parentheses around a single row.
                let isOneRow = parts[0].listed.count > 1 && parts[1].listed.first?.listed.count == 1
                groups.append(([parts[0]] + (isOneRow ? [parts[1]] : parts[1].listed), false))
            }
            if words == ["between"] { groups.append((Array(parts.prefix(3)), true)) }
            let isTest = words.first == "is" && ["null", "true", "false"].contains(parts[1].token?.syntax)
            if [["="], ["=="], ["!="], ["<>"], ["is"], ["is", "distinct", "from"]].contains(words), !isTest {
                groups.append((Array(parts.prefix(2)), false))
            }
        }
        // Rows, as in `(price, id) > (9.5, 'a')`, are compared column by column.
        return groups.flatMap { sides, isOrder in
            let rows = sides.map(\.listed)
            guard rows.allSatisfy({ $0.count == rows[0].count }) else { return [(sides: [Self], isOrder: Bool)]() }
            return rows[0].indices.map { column in (rows.map { $0[column] }, isOrder) }
        }
    }
}
