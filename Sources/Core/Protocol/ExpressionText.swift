/// Finds the parts of a caller's SQLite expression that SQLite would silently misread.
///
/// SQLite takes an unknown name in double quotes as a text, and every text is greater than every number. So
/// `"balance" > 100` would hold for all entities. `id = "alice"` relies on the same rule, so it cannot be switched off.
/// Scripts fill variables into expressions, so a part that is always true or false is no mistake by itself.
/// - SeeAlso: https://www.sqlite.org/quirks.html#dblquote
package struct ExpressionText: Sendable {
    /// The expression, with backticks around the words in double quotes that cannot be meant as texts. Backticks always
    /// enclose a name, so an owner of release 0.4 refuses what it would have misread.
    package private(set) var sql = ""
    /// Texts that stand where a member was probably meant, if the state has one of that name.
    package private(set) var doubtfulTexts: [String] = []
    /// The words in double quotes that are read as members.
    package private(set) var quotedMembers: [String] = []
    /// Members that are read as in `state->>'name'`, where nothing allows for their absence.
    package private(set) var requiredMembers: [String] = []
    /// Members that are compared with a number, or with a text. Only a state shows whether that fits their type.
    package private(set) var comparedMembers: [ComparedMember] = []
    /// The first part that is valid SQL, but never means what its author wants.
    package private(set) var mistake: Mistake?
    /// Whether a constant stands in place of a comparison, as in `'balance > 100'` or `balance = 5 OR 50`.
    package private(set) var hasLoneConstant = false
    /// Whether it is nothing but a path like `state->'balance'`, whose value is JSON text.
    package private(set) var isJSONPath = false

    private let members: [String]
    /// Members that stand where a script's variable could, as in `"owner" = "" OR id = "owner"`.
    private var ambiguousMembers: [String] = []

    package struct ComparedMember: Sendable {
        package var name: String
        package var isWithNumber: Bool
        package var isOrder: Bool
    }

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

    /// - Parameter members: those that the kind's states declare, if they are known.
    package init(_ text: String, members: [String]? = nil) {
        self.members = members ?? []
        var bytes = Array(text.utf8)
        let tokens = ExpressionTokens(bytes)
        for term in tokens.terms { read(term, of: tokens, requoting: &bytes) }
        if tokens.hasChainedComparisons { mistake = .chainedComparisons }
        requiredMembers = tokens.terms.flatMap(tokens.requiredMembers)
        // A longer one is refused later, and its nesting has no bound.
        if bytes.count <= EntitySelection.conditionBytesMax { noteTypes(in: ExpressionTokens(bytes)) }
        sql = String(decoding: bytes, as: UTF8.self)
    }

    /// Tells names from texts in one term.
    private mutating func read(_ term: Range<Int>, of tokens: ExpressionTokens, requoting bytes: inout [UInt8]) {
        var hasSubject = term.contains(where: tokens.isColumn)
        var hasQuotedName = term.contains { tokens[$0].type == .name }
        let parts = term.map { tokens[$0] }.filter { $0.nesting == 0 && $0.symbol != "-" && $0.keyword != "not" }
        if parts.count == 1, parts[0].isTruthValue { return }
        for position in term where tokens[position].type == .doubleQuoted && !tokens.isColumn(at: position) {
            let token = tokens[position]
            if tokens[position - 1].isArrow {
                token.requote(in: &bytes, with: "'")
            } else if tokens.isBesideNumber(position) || (!hasSubject && tokens.mayBeSubject(position)) {
                let mayBeVariable = parts.count > 1 && tokens.isVariable(at: position, in: term)
                if mayBeVariable, !members.contains(token.text) {
                    doubtfulTexts.append(token.text)
                } else {
                    quotedMembers.append(token.text)
                    if mayBeVariable { ambiguousMembers.append(token.text) }
                    token.requote(in: &bytes, with: "`")
                }
                hasSubject = true
                hasQuotedName = true
            } else if hasQuotedName || tokens[position - 1].isNumeric || tokens[position + 1].isNumeric {
                doubtfulTexts.append(token.text)
            }
        }
        guard !hasSubject else { return }
        if let text = parts.first(where: { $0.type == .text }), !tokens.isUsedWithColumn(text) {
            doubtfulTexts.append(text.text)
        }
        if parts.count == 1, parts[0].isText || (parts[0].type == .number && term.lowerBound > 0) {
            hasLoneConstant = true
        }
    }

    private mutating func noteTypes(in tokens: ExpressionTokens) {
        isJSONPath = tokens.type(of: tokens.all.indices) == .json
        // A subquery has columns of its own.
        guard !tokens.all.contains(where: { $0.keyword == "select" }) else { return }
        let comparisons = tokens.comparisons
        for comparison in comparisons where !tokens.isRightForAnyType(comparison, among: comparisons) {
            if tokens.followsEmptyFilter(comparison.sides[0].lowerBound) { continue }
            for sides in [comparison.sides, comparison.sides.reversed()] {
                note(sides[0], beside: sides[1], isOrder: comparison.isOrder, in: tokens)
            }
        }
    }

    /// Finds comparisons of a text with a number, whose result does not depend on their values.
    private mutating func note(_ side: Range<Int>, beside other: Range<Int>, isOrder: Bool, in tokens: ExpressionTokens)
    {
        // A test for a missing value, as in `balance != ''`. Any other text could be a misspelt name or number.
        func isNoValue(_ part: Range<Int>) -> Bool {
            !isOrder && part.count == 1 && ["", "null", "none"].contains(tokens[part.lowerBound].text.lowercased())
        }
        switch (tokens.type(of: side), tokens.type(of: other)) {
        case (.json, .number): mistake = mistake ?? .jsonWithNumber
        case (.text, .number) where !isNoValue(side): mistake = mistake ?? .textWithNumber
        case (.id, .number):
            // SQLite turns the number into a text, but `007` into “7”.
            let isConstant = !other.contains(where: tokens.isColumn)
            let number = other.filter { tokens[$0].nesting == 0 }.map { tokens[$0].text }.joined()
            if isOrder || (isConstant && Int64(number).map(String.init) != number) {
                mistake = mistake ?? .idWithNumber
            }
        case (.member(let name), .number):
            comparedMembers.append(ComparedMember(name: name, isWithNumber: true, isOrder: isOrder))
        case (.member(let name), .text) where !isNoValue(other) || ambiguousMembers.contains(name):
            comparedMembers.append(ComparedMember(name: name, isWithNumber: false, isOrder: isOrder))
        default: break
        }
    }

    /// Whether a reader would expect the text to equal a number.
    package static func spellsNumber(_ text: some StringProtocol) -> Bool {
        text.contains(where: \.isNumber) && text.allSatisfy { $0.isNumber || "+-.,eE ".contains($0) }
    }

    /// Whether it can be a member's name without further quotes in a JSON path.
    package static func isName(_ word: some StringProtocol) -> Bool {
        !word.isEmpty && word.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" }
    }
}
