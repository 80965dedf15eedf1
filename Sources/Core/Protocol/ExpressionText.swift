/// Finds the parts of a caller's SQLite expression that SQLite would silently misread.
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
    /// Members that are compared with a number, or with a text. Only a state shows whether that fits their type.
    package private(set) var comparedMembers: [(name: String, isWithNumber: Bool)] = []
    /// The first part that is valid SQL, but never means what its author wants.
    package private(set) var mistake: Mistake?
    /// Whether a constant stands in place of a comparison, as in `'balance > 100'` or `balance = 5 OR 50`.
    package private(set) var hasLoneConstant = false
    /// Whether it is nothing but a path like `state->'balance'`, whose value is JSON text.
    package private(set) var isJSONPath = false

    package enum Mistake: Sendable {
        /// As `state->'balance' > 100`.
        case jsonWithNumber
        /// As `id > 100` or `id = 007`.
        case idWithNumber
        /// As `substr(id, -2) = 12`.
        case textWithNumber
        /// As `0 < balance < 10`, or `a < 1 || b < 1`.
        case chainedComparisons
    }

    package init(_ text: String) {
        var bytes = Array(text.utf8)
        let tokens = ExpressionTokens(bytes)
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
            guard !readsEntity else { continue }
            doubtfulTexts += term.map { tokens[$0] }.filter { $0.type == .text }.prefix(1).map(\.text)
            let parts = term.map { tokens[$0] }.filter { !["(", ")", "-"].contains($0.symbol) && $0.keyword != "not" }
            guard parts.count == 1 else { continue }
            // Programs that join conditions often begin with 0 or 1.
            let isStrayNumber =
                parts[0].type == .number && term.lowerBound > 0 && parts[0].text != "0"
                && (parts[0].text != "1" || tokens[term.lowerBound - 1].keyword == "or")
            if parts[0].isText || isStrayNumber { hasLoneConstant = true }
        }
        sql = String(decoding: bytes, as: UTF8.self)
        if tokens.hasChainedComparisons { mistake = .chainedComparisons }
        for position in tokens.all.indices { notePath(at: position, in: tokens) }
        // A longer one is refused later, and its nesting has no bound.
        guard bytes.count <= EntitySelection.conditionBytesMax else { return }
        let requoted = ExpressionTokens(bytes)
        isJSONPath = requoted.type(of: requoted.all.indices) == .json
        // A subquery has columns of its own.
        guard !tokens.all.contains(where: { $0.keyword == "select" }) else { return }
        for comparison in requoted.comparisons {
            for sides in [comparison.sides, comparison.sides.reversed()] {
                note(sides[0], beside: sides[1], isOrder: comparison.isOrder, in: requoted)
            }
        }
    }

    /// Finds comparisons of a text with a number, whose result does not depend on their values.
    private mutating func note(_ side: Range<Int>, beside other: Range<Int>, isOrder: Bool, in tokens: ExpressionTokens)
    {
        switch (tokens.type(of: side), tokens.type(of: other)) {
        case (.json, .number): mistake = mistake ?? .jsonWithNumber
        case (.text, .number): mistake = mistake ?? .textWithNumber
        case (.id, .number):
            // SQLite turns the number into a text, but `007` into “7”.
            let isConstant = !other.contains(where: tokens.isColumn)
            let number = other.filter { tokens[$0].nesting == 0 }.map { tokens[$0].text }.joined()
            if isOrder || (isConstant && Int64(number).map(String.init) != number) {
                mistake = mistake ?? .idWithNumber
            }
        case (.member(let name), .number): comparedMembers.append((name, true))
        case (.member(let name), .text): comparedMembers.append((name, false))
        default: break
        }
    }

    private mutating func notePath(at position: Int, in tokens: ExpressionTokens) {
        let isCall = tokens[position - 2].keyword == "json_extract" && tokens[position + 3].symbol == ")"
        let path = tokens[position + 2]
        guard tokens[position].keyword == "state", isCall || tokens[position + 1].isArrow, path.isText else { return }
        let (first, last) = isCall ? (position - 2, position + 3) : (position, position + 2)
        let isTested = ["is", "isnull", "notnull"].contains(tokens[last + 1].keyword)
        let hasDefault = ["ifnull", "coalesce"].contains(tokens[first - 2].keyword)
        if !isTested, !hasDefault, Self.isName(path.memberName) { requiredMembers.append(path.memberName) }
    }

    /// Whether it can be a member's name without further quotes in a JSON path.
    package static func isName(_ word: some StringProtocol) -> Bool {
        !word.isEmpty && word.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" }
    }
}
