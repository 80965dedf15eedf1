/// An expression as it was written. `ExpressionParser` has its grammar, and `ExpressionChecker` its types.
package struct ExpressionTree {
    enum Constant: Equatable {
        case null
        case boolean(Bool)
        /// With all its digits, which a decimal needs.
        case number(String)
        case text(String)
        /// A parameter's array or object.
        case json(String)
    }

    // The raw values are SQL.
    enum Connective: String { case and = "AND", or = "OR" }
    enum Operation: String { case add = "+", subtract = "-", multiply = "*", divide = "/", modulo = "%", join = "||" }
    enum Relation: String { case equal = "=", unequal = "!=", less = "<", atMost = "<=", more = ">", atLeast = ">=" }
    enum Wildcards: String { case glob = "GLOB", like = "LIKE" }
    enum StoredType: String { case integer = "INTEGER", real = "REAL", text = "TEXT" }

    enum Function: String, CaseIterable {
        case length, substr, instr, lower, upper, tag, abs, round, date, datetime, unixepoch, size, ifnull, coalesce
        case iif
        case arrayLength = "json_array_length"
        case extract = "json_extract"
    }

    /// How a part of a value is read.
    enum Access {
        /// `hall.city`
        case dot
        /// `hall->>'city'`
        case value
        /// `hall->'city'`, which gives JSON in SQLite, so that a string keeps its quotes.
        case json
    }

    indirect enum Form {
        case constant(Constant)
        case name(String)
        case part(of: ExpressionTree, Access, Constant)
        case call(Function, [ExpressionTree])
        case cast(ExpressionTree, StoredType)
        case operation(ExpressionTree, Operation, ExpressionTree)
        case not(ExpressionTree)
        case logic(Connective, [ExpressionTree])
        case comparison(ExpressionTree, Relation, ExpressionTree)
        /// `IS`, for which null equals null.
        case identity(ExpressionTree, ExpressionTree)
        case between(ExpressionTree, ExpressionTree, ExpressionTree)
        case list(ExpressionTree, [ExpressionTree])
        /// - Parameter saysValues: whether it is spelled with `json_each`, which also says what a dictionary gives.
        case search(ExpressionTree, in: ExpressionTree, saysValues: Bool)
        case match(ExpressionTree, Wildcards, ExpressionTree, escape: String?)
    }

    let form: Form
    /// The number of levels, which bounds every recursion over the tree.
    let height: Int
    /// The names that it reads.
    private let names: Set<String>
    private let source: ArraySlice<UInt8>

    init(_ form: Form, source: ArraySlice<UInt8>) {
        let parts: [ExpressionTree] =
            switch form {
            case .constant, .name: []
            case .part(let only, _, _), .cast(let only, _), .not(let only): [only]
            case .call(_, let all), .logic(_, let all): all
            case .operation(let left, _, let right), .comparison(let left, _, let right),
                .identity(let left, let right), .search(let left, let right, _), .match(let left, _, let right, _):
                [left, right]
            case .between(let value, let low, let high): [value, low, high]
            case .list(let value, let items): [value] + items
            }
        self.form = form
        self.source = source
        height = 1 + (parts.map(\.height).max() ?? 0)
        names = if case .name(let name) = form { [name] } else { Set(parts.flatMap(\.names)) }
    }

    package init(parsing text: String) throws(ExpressionMistake) { self = try ExpressionParser.tree(of: text) }

    var constant: Constant? { if case .constant(let constant) = form { constant } else { nil } }

    var readsEntity: Bool { !names.isEmpty }
    var readsState: Bool { !names.isSubset(of: ["id", "tag", "revision"]) }
    package var readsOnlyID: Bool { names.isSubset(of: ["id", "tag"]) }

    /// For messages, without the marks of parameters.
    var text: String {
        [ExpressionParameters.mark, ExpressionToken.arrayMark, ExpressionToken.objectMark]
            .reduce(String(decoding: source.prefix(200), as: UTF8.self)) { $0.replacing($1, with: "") }
    }
}

/// Why an expression is rejected, and what to write instead.
package struct ExpressionMistake: Error {
    package let reason: String

    init(_ reason: String) { self.reason = reason }

    /// For what the grammar cannot express.
    static let alternatives = "For anything else, query the journal with sqlite3, or use filter in Swift"
}
