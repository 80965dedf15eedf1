/// An SQLite expression, split at its operators. It takes any tokens, as SQLite reports errors of syntax.
/// - SeeAlso: https://www.sqlite.org/lang_expr.html#operators_and_parse_affecting_attributes
struct ExpressionTree {
    /// From the weakest operators to the strongest.
    enum Level: Comparable { case list, or, and, not, comparison, arithmetic, concatenation, operand }

    /// What an expression gives, as far as its text tells.
    enum ValueType: Equatable {
        case number, text, unknown
        /// The result of `->`, which is a text even for a number.
        case json
        /// A text to which SQLite converts the other side of a comparison.
        case id
        /// Only a state tells its type.
        case member(String)
    }

    private(set) var tokens: ArraySlice<ExpressionToken>
    private(set) var level = Level.operand
    /// Those between the parts, or the name of the function whose arguments they are.
    private(set) var operators: [String] = []
    private(set) var parts: [ExpressionTree] = []

    /// Bounds the stack and the time. Deeper parts are not split.
    private static let depthMax = 250

    init(_ bytes: [UInt8]) { self.init(ExpressionToken.all(in: bytes)) }

    init(_ tokens: [ExpressionToken]) { self.init(tokens[...], Self.places(of: tokens), depth: 0) }

    private init(_ tokens: ArraySlice<ExpressionToken>, _ places: [Place], depth: Int) {
        self.tokens = tokens
        guard tokens.count > 1, depth < Self.depthMax, let weakest = places[tokens.indices].min(by: <) else { return }
        level = weakest.level
        if level < .operand {
            operators = tokens.indices.filter { places[$0] == weakest }.map { tokens[$0].syntax }
            parts = tokens.indices.split { places[$0] == weakest }.map { Self(tokens[$0], places, depth: depth + 1) }
        } else if let open = tokens.firstIndex(where: { ["(", "case"].contains($0.syntax) }) {
            let inner = Self(tokens[(open + 1)...].dropLast(), places, depth: depth + 1)
            operators = [tokens[tokens.startIndex].syntax]
            parts = inner.items
            if operators == ["("] { self = inner }
        }
    }

    /// How deep a token is in parentheses and `CASE`, and how strongly it binds there.
    private typealias Place = (nesting: Int, level: Level)

    private static func places(of tokens: [ExpressionToken]) -> [Place] {
        var places: [Place] = []
        var closers: [String] = []
        var betweens: Set<Int> = []
        for word in tokens.map(\.syntax) {
            if word == closers.last { closers.removeLast() }
            let previous = places.last.flatMap { $0.nesting == closers.count ? $0.level : nil } ?? .list
            let level: Level =
                switch word {
                case "and": betweens.remove(closers.count) == nil ? .and : .comparison
                case "or": .or
                case "not": previous <= .not ? .not : .comparison
                case "from", "distinct": previous == .comparison ? .comparison : .list
                case ",", "when", "then", "else", "as", "select", "where": .list
                case "=", "==", "!=", "<>", "<", "<=", ">", ">=", "between", "in", "is", "isnull",
                    "notnull", "like", "glob", "escape":
                    .comparison
                case "+", "-", "*", "/", "%", "&", "|", "<<", ">>": .arithmetic
                case "||", "->", "->>", "collate": .concatenation
                default: .operand
                }
            places.append((closers.count, level))
            if word == "between" { betweens.insert(closers.count) }
            if let closer = ["(": ")", "case": "end"][word] { closers.append(closer) }
        }
        return places
    }

    /// Itself and all below it.
    var all: [ExpressionTree] { [self] + parts.flatMap(\.all) }
    var items: [ExpressionTree] { level == .list && !has("select") ? parts : [self] }
    var token: ExpressionToken? { tokens.count == 1 ? tokens.first : nil }
    /// Without quotes and spaces.
    var spelling: String { tokens.map(\.text).joined() }
    var readsEntity: Bool { tokens.contains { $0.form == .name } }
    var isLogic: Bool { (Level.or...Level.not).contains(level) }
    /// The operands of `AND`, `OR` and `NOT` at any depth, and the whole unless it is made of those.
    var terms: [ExpressionTree] { ([self] + all.filter(\.isLogic).flatMap(\.parts)).filter { !$0.isLogic } }

    func has(_ words: String...) -> Bool { operators.contains(where: words.contains) }

    /// What it compares, in both directions. `BETWEEN` has two comparisons, and `IN` one for each item.
    var sides: [(side: ExpressionTree, other: ExpressionTree)] {
        guard level == .comparison, !has("like", "glob") else { return [] }
        let pairs =
            has("in", "between")
            ? parts.dropFirst().prefix(has("in") ? 1 : 2).flatMap(\.items).map { (parts[0], $0) }
            : Array(zip(parts, parts.dropFirst()))
        return pairs.flatMap { [($0, $1), ($1, $0)] }
    }

    /// The name in `state->>'name'` or `json_extract(state, '$.name')`.
    var path: String? { ["->", "->>", "json_extract"].contains(operators.first) ? memberInState : nil }

    /// The name in its second part, if the first is `state`.
    var memberInState: String? {
        guard parts.count > 1, parts[0].spelling.lowercased() == "state", let step = parts[1].token, step.isText
        else { return nil }
        return String(step.text.trimmingPrefix("$."))
    }

    var type: ValueType {
        if let token {
            let column: ValueType? = ["id": .id, "revision": .number, "state": .text][token.text.lowercased()]
            let isBare = token.range.count == token.text.utf8.count
            let isNow =
                isBare && ["current_timestamp", "current_date", "current_time"].contains(token.text.lowercased())
            let name = column ?? (isNow ? .text : .member(token.text))
            return [.name: name, .number: .number, .text: .text, .doubleQuoted: .text][token.form] ?? .unknown
        }
        switch operators.last {
        case "->": return .json
        case "->>", "json_extract": return parts.count == 2 ? path.map(ValueType.member) ?? .unknown : .unknown
        // A text as the default may stand for a missing value of any type.
        case "ifnull", "coalesce": return parts.count == 2 && parts[1].type == .number ? parts[0].type : .unknown
        case "||", "substr", "substring", "lower", "upper", "trim", "ltrim", "rtrim", "replace", "hex", "printf",
            "format", "date", "time", "datetime", "strftime":
            return .text
        case "abs", "round", "sign", "length", "instr", "unicode", "unixepoch", "julianday", "json_array_length":
            return .number
        default: return level == .arithmetic ? .number : .unknown
        }
    }
}
