internal import HoldfastJSON
internal import HoldfastProtocol

/// Rejects the names and values in an expression that SQLite would accept, but that would silently select other entities
/// than they seem to: a misspelt case or path, and a parameter that does not fit its place.
struct ExpressionCheck {
    typealias Mistake = CheckedExpression.Mistake

    private let bytes: [UInt8]
    private let use: CheckedExpression.Use
    /// The comparisons that can only select less if a value matches nothing.
    private let narrowing: [Range<Int>]

    static func firstMistake(
        in tree: ExpressionTree, of bytes: [UInt8], for use: CheckedExpression.Use, in scope: FieldScope
    ) -> Mistake? {
        let check = Self(bytes: bytes, use: use, narrowing: tree.requiredEqualities.compactMap(\.range))
        do throws(Mistake) { try check.visit(tree, in: scope) } catch { return error }
        return nil
    }

    /// - Parameters:
    ///   - isSwitchedOff: whether constants may keep it from being evaluated, as in `:n = '' OR total > :n * 2`.
    ///   - mayBeMissing: whether it is inside `ifnull` or `coalesce`, which allow for a field that the kind lacks.
    private func visit(
        _ node: ExpressionTree, takesArray: Bool = false, isSwitchedOff: Bool = false, mayBeMissing: Bool = false,
        in scope: FieldScope
    ) throws(Mistake) {
        let mayBeMissing = mayBeMissing || node.has("ifnull", "coalesce")
        let isSwitchedOff = isSwitchedOff || node.isSwitchedOff || node.choosesByConstant
        let scope = node.isSubquery ? scope.entering(node) : scope
        let equalities = node.comparisons.filter { !$0.isOrder }.map(\.sides)
        if !isSwitchedOff {
            if node.token?.isArray == true, !takesArray {
                throw .mismatch(
                    reason: "a parameter is an array, which would be used as one string here. Write it directly after "
                        + "IN, as in id IN :ids, or test whether it equals a field that is a collection")
            }
            try checkNumbers(in: node)
            // `select` shows a missing field as null.
            if !mayBeMissing, use != .shown { try checkPaths(in: node, scope) }
            for sides in equalities {
                try checkCases(of: sides, in: node, scope)
                try checkQuotes(of: sides, scope)
            }
        }
        let items = node.level == .comparison ? node.parts.flatMap(\.listed).flatMap(\.listed) : node.parts
        for item in items {
            let fits: Bool
            if let sides = equalities.first(where: { $0.contains { $0.range == item.range } }) {
                fits = sides.flatMap(\.outcomes).allSatisfy(scope.mayEqualArray)
            } else if node.passesOn(item) {
                // As in `ifnull(labels, :none)`.
                let fields = node.outcomes.filter(\.readsEntity)
                fits = takesArray || (!fields.isEmpty && fields.allSatisfy(scope.mayEqualArray))
            } else {
                fits = node.readsAsJSON(item) || (node.level == .operand && use != .erasure)
            }
            try visit(item, takesArray: fits, isSwitchedOff: isSwitchedOff, mayBeMissing: mayBeMissing, in: scope)
        }
    }

    /// SQLite would calculate with the digits at the beginning of a string, so `0,5` would be 0.
    private func checkNumbers(in node: ExpressionTree) throws(Mistake) {
        guard node.calculates else { return }
        for token in node.parts.flatMap(\.unguardedOutcomes).compactMap(\.token) where token.isBound && token.isText {
            let words = token.text.split(whereSeparator: \.isWhitespace)
            guard words.count != 1 || DecimalDigits(String(words[0])) == nil else { continue }
            throw .mismatch(
                reason: "it calculates with the parameter “\(token.text.prefix(100))”, which is not a number. Pass a "
                    + "number such as 0.5, or write unixepoch(…) around a time")
        }
    }

    private func checkPaths(in node: ExpressionTree, _ scope: FieldScope) throws(Mistake) {
        for (parent, path) in scope.paths(in: node) {
            guard let (name, owner) = parent.unknownName(in: path) else { continue }
            // `CheckedExpression.checkNames` decides this. A list may test for a field that only another version has.
            let tested = node.has("json_type") ? node.memberInState : node.path
            if use != .erasure, owner.depth == 0, tested == name { continue }
            let advice =
                owner.names.map { "there it has: \($0.prefix(30).joined(separator: ", "))" }
                ?? "it has an array there. Give an index, as in [0], or read the elements with json_each"
            throw .mismatch(reason: "the state has no member “\(name)” in \(node.text(in: bytes)); \(advice)")
        }
    }

    /// A constant must be a raw value if it is compared with nothing but enums that have raw values.
    /// - Parameter sides: the first is compared with each of the others.
    private func checkCases(of sides: [ExpressionTree], in node: ExpressionTree, _ scope: FieldScope) throws(Mistake) {
        let (subject, list) = (sides.prefix(1).flatMap(\.outcomes), sides.dropFirst().flatMap(\.outcomes))
        let (partners, tested) = subject.contains(where: \.readsEntity) ? (subject, list) : (list, subject)
        let fields = partners.filter { $0.constant == nil }
        let cases = fields.compactMap { scope.field(of: $0)?.rawValues }
        guard let field = fields.first, cases.count == fields.count else { return }
        let canBeMissing = scope.field(of: field)?.canBeMissing == true
        let missing = use.missingValues(among: sides, canBeMissing: canBeMissing, isOrder: false).map(JSONValue.string)
        let allowed = Array(cases.joined()) + partners.compactMap(\.constant) + missing
        // A bound value often comes from a user, whose search then finds nothing. It must not widen an erasure.
        let allowsBound = use != .erasure || narrowing.contains { $0 == node.range }
        for side in tested where !(allowsBound && side.tokens.first?.isBound == true) {
            guard let value = side.constant, !allowed.contains(value) else { continue }
            // In double quotes, it is a field if the state has one of that name.
            if side.token?.form == .doubleQuoted, scope.hasField(side.spelling) { continue }
            let listed = cases[0].prefix(30).map { $0.string?.sqlLiteral ?? $0.description }
            throw .mismatch(
                reason:
                    "“\(field.text(in: bytes))” is an enum without the value \(side.text(in: bytes)). Compare it with one of: "
                    + listed.joined(separator: ", "))
        }
    }

    /// `->` gives a string with its quotes, so no plain string equals it.
    private func checkQuotes(of sides: [ExpressionTree], _ scope: FieldScope) throws(Mistake) {
        // A computed value, such as `json_quote('ann')`, may have quotes.
        let read = sides.filter { $0.constant == nil }
        guard read.count == 1, var field = scope.field(of: read[0]), field.isJSON, field.depth > 0 else { return }
        field.isJSON = false
        guard field.rawValues == nil, [.string, .date, .uuid].contains(field.type) else { return }
        let strings = sides.compactMap(\.constant?.string)
        let missing = use.missingValues(among: sides, canBeMissing: field.canBeMissing, isOrder: false)
        // In an optional filter such as `'all' IN ('all', state->'name')`, the constants are meant for each other.
        guard sides.count == 2 || sides[0].readsEntity, !strings.allSatisfy(missing.contains),
            !strings.contains(where: { $0.hasPrefix("\"") })
        else { return }
        throw .mismatch(
            reason: "“\(read[0].text(in: bytes))” is JSON, in which a string has quotes. Write ->> in place of ->")
    }
}

extension ExpressionTree {
    /// The string or integer that it consists of.
    var constant: JSONValue? {
        if let token, token.isText { return .string(token.text) }
        guard !readsEntity, let number = Int64(spelling) else { return nil }
        return .integer(number)
    }

    /// Its tests for equality that are joined only by `AND`, `OR` and `EXISTS`.
    fileprivate var requiredEqualities: [ExpressionTree] {
        if level == .or || level == .and { return parts.flatMap(\.requiredEqualities) }
        if operators == ["exists"] { return parts.flatMap(\.parts).flatMap(\.requiredEqualities) }
        return [["="], ["=="], ["in"], ["is"]].contains(operators) ? [self] : []
    }

    /// Its outcomes, without those that a test may replace, as in `nullif(:n, '')`.
    fileprivate var unguardedOutcomes: [ExpressionTree] {
        if choosesByConstant || has("nullif") { return [] }
        let passed = parts.filter(passesOn)
        return passed.isEmpty ? [self] : passed.flatMap(\.unguardedOutcomes)
    }

    /// Whether it reads the part as JSON, or only tests whether it is null.
    fileprivate func readsAsJSON(_ part: ExpressionTree) -> Bool {
        let isTest = has("isnull", "notnull", "typeof") || (has("is", "not") && parts.last?.token?.syntax == "null")
        let isPath = operators.first?.hasPrefix("->") == true && part.range == parts.first?.range
        return isTest || isPath || operators.first?.hasPrefix("json") == true
    }
}

extension FieldScope {
    fileprivate func mayEqualArray(_ node: ExpressionTree) -> Bool {
        guard node.readsEntity else { return true }
        guard var field = field(of: node) else { return ![.id, .text, .number].contains(node.type) }
        field.isJSON = false
        return [nil, .collection, .unknown].contains(field.type)
    }
}
