internal import HoldfastProtocol

/// Finds the parts of a caller's SQLite expression that have two readings, of which SQLite would silently take one.
///
/// SQLite takes an unknown name in double quotes as a text, and every text is greater than every number. So
/// `"balance" > 100` would hold for all entities. `id = "alice"` relies on the same rule, so it cannot be switched off.
/// Scripts fill variables into expressions, so a part that is always true or false is no mistake by itself.
/// - SeeAlso: https://www.sqlite.org/quirks.html#dblquote
package struct ExpressionText: Sendable {
    /// The expression, with backticks around the words in double quotes that are names.
    package private(set) var sql: String
    /// Texts that have a second reading if the state has a member of that name.
    private(set) var doubtfulTexts: [String] = []
    /// The words in double quotes that are read as members.
    private(set) var quotedMembers: [String] = []
    /// Members that are read as in `state->>'name'`, where nothing allows for their absence.
    private(set) var requiredMembers: [String] = []
    /// Members that are compared with a number, or with a text. Only a state shows whether that fits their type.
    private(set) var comparedMembers: [(name: String, isWithNumber: Bool, isOrder: Bool)] = []
    /// Members that are calculated with, or taken as true or false. SQLite takes every array and object as 0 there.
    private(set) var numberMembers: [String] = []
    /// Members in `json_array_length`, which is 0 for an object of any size.
    private(set) var arrayMembers: [String] = []
    private(set) var mistake: CheckedExpression.Mistake?
    /// Whether a constant stands in place of a comparison, as in `'balance > 100'` or `balance = 5 OR 50`.
    package private(set) var hasLoneConstant = false
    /// Whether it is nothing but a path like `state->'balance'`, whose value is JSON text.
    package private(set) var isJSONPath = false
    /// The collations of its value, which are lost when values are sorted or grouped outside SQLite.
    package private(set) var collations: [String] = []
    package private(set) var readsEntity = false
    package private(set) var readsOnlyID = false
    /// As `balance = 0 OR 1`, which holds for all. It runs, as scripts write a switch like that.
    package private(set) var mayMeanList = false
    /// Whether a negated `IN` has a bound string that may be a joined list, so that an erasure would keep too little.
    package private(set) var mayExcludeJoinedList = false

    static let columns = ["id", "revision", "state"]

    package static let listAdvice =
        "`= … OR 1` holds for every entity. For two values write `IN (0, 1)`, and for all entities `OR true`"

    /// - Parameters:
    ///   - members: those that the kind's states declare, if they are known.
    ///   - isCondition: whether the whole is taken as true or false.
    init(_ text: String, members: [String]?, isCondition: Bool) {
        sql = text
        // A longer one is refused.
        guard text.utf8.count <= EntitySelection.conditionBytesMax else { return }
        resolveQuotes(among: members ?? [])
        let tree = ExpressionTree(Array(sql.utf8))
        let nodes = tree.all
        isJSONPath = tree.type == .json
        collations = tree.collations
        readsEntity = tree.readsEntity
        readsOnlyID = tree.tokens.allSatisfy { $0.form != .name || $0.text.lowercased() == "id" }
        hasLoneConstant = tree.hasLoneConstant
        let optional = nodes.flatMap(\.mayBeNull).compactMap(\.path)
        requiredMembers = nodes.compactMap(\.path).filter { Self.isName($0) && !optional.contains($0) }
        mayMeanList = nodes.contains(where: \.mayMeanList)
        mayExcludeJoinedList = nodes.contains { $0.has("not") && $0.tokens.contains(where: \.mayBeJoined) }
        let operands = tree.deciding.filter { $0.isLogic || $0.level == .arithmetic }.flatMap(\.parts)
        numberMembers = (operands + (isCondition ? [tree] : [])).compactMap(\.member)
        arrayMembers = tree.deciding.compactMap(\.measuredMember)
        checkTypes(in: tree)
        if nodes.contains(where: \.isCastOfTextToDate) { mistake = .castToDate }
        if nodes.contains(where: \.isChain) { mistake = .chainedComparisons }
    }

    /// A word in double quotes is a name where a number is needed, and where nothing else reads the entity.
    private mutating func resolveQuotes(among members: [String]) {
        var bytes = Array(sql.utf8)
        let tree = ExpressionTree(bytes)
        let (nodes, terms) = (tree.all, tree.terms)
        func requote(_ token: ExpressionToken, with quote: Unicode.Scalar) {
            for end in [token.range.lowerBound, token.range.upperBound - 1] { bytes[end] = UInt8(ascii: quote) }
        }
        func isWord(_ token: ExpressionToken) -> Bool {
            let isName =
                token.text.contains(where: \.isLetter) && Self.isName(token.text.filter { !" -.".contains($0) })
            return token.form == .doubleQuoted && (isName || members.contains(token.text))
        }
        let labels = nodes.flatMap(\.labels).compactMap(\.token)
        var names = nodes.flatMap(\.numbers).compactMap(\.token).filter(isWord)
        let tests = (terms + nodes.filter { $0.level == .comparison }).filter { !$0.all.contains(where: \.isLogic) }
        let compared = tests.filter(\.readsEntity).flatMap(\.tokens).filter { !labels.contains($0) }
        /// A script's variable, as in `"bob" = "" OR id = "bob"`, shows in another term that it is a text.
        func isVariable(_ text: ExpressionToken) -> Bool {
            compared.contains { $0.form == text.form && $0.text.filter { !"*%".contains($0) } == text.text }
        }
        for term in terms where !term.readsEntity && !term.isSwitch && !term.tokens.contains(where: names.contains) {
            let texts = term.tokens.filter { $0.isText && !labels.contains($0) }
            guard let word = texts.first(where: isWord) else {
                // If nothing else reads the entity, a field's name may have been bound by mistake.
                let doubtful = texts.prefix(1).filter { !($0.isBound && tree.readsEntity) && !isVariable($0) }
                doubtfulTexts += doubtful.map(\.text)
                continue
            }
            // `"paid" IS NULL` and `"status" = 'open'` are standard SQL for a name.
            let isStandard =
                term.has("is", "isnull", "notnull")
                || texts.contains { $0.form == .text && ($0.isBound || !$0.text.isEmpty) }
            if isStandard || !isVariable(word) || members.contains(word.text) { names.append(word) }
        }
        // Any other word could be a name too: beside one in quotes, in an order, or where nothing reads the entity.
        for node in tests {
            let hasQuotedName = node.tokens.contains {
                names.contains($0) || bytes[$0.range.lowerBound] == Self.backtick
            }
            let ordered = node.has("<", "<=", ">", ">=") ? node.parts.compactMap(\.token) : []
            let others = hasQuotedName || !node.readsEntity ? Array(node.tokens) : ordered
            doubtfulTexts += others.filter { isWord($0) && !(names + labels).contains($0) }.map(\.text)
        }
        let numbers = (nodes.flatMap(\.numbers) + nodes.filter(\.isCastToNumber)).flatMap(\.results)
        doubtfulTexts += numbers.compactMap(\.token).filter { isWord($0) && !names.contains($0) }.map(\.text)
        for name in names { requote(name, with: "`") }
        for label in labels.filter(isWord) { requote(label, with: "'") }
        quotedMembers = names.map(\.text)
        sql = String(decoding: bytes, as: UTF8.self)
    }

    private static let backtick = UInt8(ascii: "`")

    /// A text is not compared with a number, unless converting one of them would give the same result.
    private mutating func checkTypes(in tree: ExpressionTree) {
        let nodes = tree.deciding
        let names = tree.tokens.filter { $0.form == .name }.map(\.text)
        let equalities = nodes.filter { !$0.isOrder }.flatMap(\.sides).filter(\.side.readsEntity)
        let types = Dictionary(equalities.map { ([$0.spelling, $1.spelling], [$1.type]) }, uniquingKeysWith: +)
        /// A test for a missing value, as `a != ''` or `ifnull(a, 0) = 0`; or for both types, as `a IN (5, '5')`.
        func fitsAnyType(_ constant: ExpressionTree, _ other: ExpressionTree) -> Bool {
            let missing = other.has("ifnull", "coalesce") ? other.parts.last : nil
            return constant.type == .text && ["", "null", "none"].contains(constant.spelling.lowercased())
                || (missing?.spelling == constant.spelling && missing?.type == constant.type)
                || [.text, .number].allSatisfy(types[[other.spelling, constant.spelling], default: []].contains)
        }
        for node in nodes {
            for (side, other) in node.sides
            where node.isOrder || !(fitsAnyType(side, other) || fitsAnyType(other, side)) {
                switch (side.type, other.type) {
                case (.json, .number): mistake = .jsonWithNumber
                // SQLite converts the text, if it can.
                case (.text, _) where other.isCastToNumber && side.token?.form == .text:
                    if Double(side.spelling.filter { $0 != " " }) == nil { mistake = .textWithNumber }
                case (.text, .number): mistake = .textWithNumber
                case (.id, _) where other.token?.form == .name && [.id, .text].contains(other.type):
                    // Without quotes, `id = id` is a way to write true.
                    if other.token?.range.count != other.spelling.utf8.count { mistake = .idWithColumn }
                case (.id, .number):
                    // SQLite turns the number into a text, but `007` into “7”.
                    let isKept = other.readsEntity || Int64(other.spelling).map(String.init) == other.spelling
                    if node.isOrder || !isKept { mistake = .idWithNumber }
                case (.member(let name), .number), (.member(let name), .text):
                    comparedMembers.append((name, other.type == .number, node.isOrder))
                // SQLite reads the word as the member, since another part names that.
                case (.text, let type)
                where type != .unknown && side.token?.form == .doubleQuoted && names.contains(side.spelling):
                    comparedMembers.append((side.spelling, false, node.isOrder))
                default: break
                }
            }
        }
    }

    /// Whether it can be a member's name without further quotes in a JSON path.
    package static func isName(_ word: some StringProtocol) -> Bool {
        !word.isEmpty && word.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" }
    }
}

extension ExpressionTree {
    fileprivate var isOrder: Bool { has("<", "<=", ">", ">=", "between") }

    /// A collation passes through functions and `||`. It changes nothing for a number.
    /// - SeeAlso: https://www.sqlite.org/datatype3.html#assigning_collating_sequences_from_sql
    fileprivate var collations: [String] {
        guard level >= .concatenation, type != .number else { return [] }
        guard has("collate") else {
            let passed = parts.filter(passesOn)
            return (passed.isEmpty ? parts : passed).flatMap(\.collations)
        }
        return zip(operators, parts.dropFirst()).filter { $0.0 == "collate" }.map { $0.1.spelling.lowercased() }
    }

    /// As a script writes one. In quotes, `true` is none: SQLite reads every such word as false.
    fileprivate var isSwitch: Bool {
        ["", "0", "1", "false"].contains(spelling.lowercased()) || token?.syntax == "true"
    }

    fileprivate var mayMeanList: Bool {
        level == .or && parts.drop { !$0.all.contains { $0.has("=", "==") } }.contains { $0.spelling == "1" }
    }

    /// A number may come first, as the whole may be a value.
    fileprivate var hasLoneConstant: Bool {
        let firstEnd = tokens.prefix { !["and", "or"].contains($0.syntax) }.endIndex
        return terms.map { $0.operators == ["-"] && $0.parts.count == 1 ? $0.parts[0] : $0 }.contains { term in
            guard let token = term.token, !term.isSwitch else { return false }
            return token.isText || (token.form == .number && term.tokens.startIndex > firstEnd)
        }
    }

    /// SQLite compares the 0 or 1 of one comparison with what follows. That is right if a truth value follows, as in
    /// `a = 5 = false` or `a > 1 != b > 1`.
    fileprivate var isChain: Bool {
        guard level == .comparison, let last = parts.last else { return false }
        let middle = parts.dropFirst().dropLast().flatMap { $0.level == .arithmetic ? [$0] + $0.parts : [$0] }
        let isJoined = middle.contains { $0.has("||", "|", "&") }
        let orders = operators.filter { $0.first?.isLetter == false }.map { ["<", "<=", ">", ">="].contains($0) }
        guard orders.count > 1 else { return isJoined && !last.isSwitch && !has("between", "escape") }
        return isJoined || (last.isSwitch && last.type == .text)
            || zip(orders, orders.dropFirst()).contains { $0 == $1 && ($0 || !last.isSwitch) }
    }

    /// The member that it reads, if it does nothing else.
    fileprivate var member: String? {
        if case .member(let name) = type, token != nil { return name }
        return parts.count == 2 ? path : nil
    }

    fileprivate var measuredMember: String? {
        guard operators == ["json_array_length"] else { return nil }
        return parts.count == 1 ? parts[0].member : memberInState
    }

    /// Its parts that must be numbers.
    fileprivate var numbers: [ExpressionTree] {
        level == .arithmetic || has("abs", "round") ? parts : sides.filter { $0.other.type == .number }.map(\.side)
    }

    /// The parts whose value it may pass on.
    fileprivate var results: [ExpressionTree] {
        guard has("cast", "case", "iif", "ifnull", "coalesce", "max", "min") else { return [self] }
        return parts.filter { tokens[$0.tokens.startIndex - 1].syntax != "when" }.flatMap(\.results)
    }

    /// - SeeAlso: https://www.sqlite.org/datatype3.html#determination_of_column_affinity
    fileprivate var isCastToNumber: Bool { has("cast") && !isCast(to: "char", "clob", "text", "blob") }
    fileprivate var isCastOfTextToDate: Bool { isCast(to: "date", "time") && [.text, .id].contains(parts.first?.type) }

    private func isCast(to types: String...) -> Bool {
        has("cast") && types.contains { parts.last?.spelling.lowercased().utf8.firstRange(of: $0.utf8) != nil }
    }

    /// Its parts that must be texts: steps of a path, keys of an object, and `now` with its modifiers.
    fileprivate var labels: [ExpressionTree] {
        if has("json_object") { return stride(from: 0, to: parts.count, by: 2).map { parts[$0] } }
        if has("date", "time", "datetime", "julianday", "unixepoch", "strftime") {
            return Array(parts.drop { $0.spelling.lowercased() != "now" })
        }
        return zip(operators, parts.dropFirst()).filter { $0.0.hasPrefix("->") }.map(\.1)
    }

    /// What it tests for null, or gives a default.
    fileprivate var mayBeNull: [ExpressionTree] {
        let isTest =
            has("isnull", "notnull")
            || (level == .comparison && parts.contains { $0.token?.syntax == "null" } && has("is", "not"))
        return has("ifnull", "coalesce", "typeof") ? all : isTest ? parts.prefix(1).flatMap(\.all) : []
    }

    /// As `all`, without what a comparison of two texts switches off, as in `'' = '' OR balance > ''`, and without
    /// subqueries, which have columns of their own.
    fileprivate var deciding: [ExpressionTree] {
        isSwitchedOff || has("select") ? [] : [self] + parts.flatMap(\.deciding)
    }

    var isSwitchedOff: Bool {
        parts.contains { test in
            let texts = test.parts.compactMap(\.token).filter(\.isText).map { Array($0.text.utf8) }
            guard test.tokens.count == 3, texts.count == 2, test.has("=", "==", "!=", "<>") else { return false }
            let holds = (texts[0] == texts[1]) == test.has("=", "==")
            return level == (holds ? .or : .and)
        }
    }
}
