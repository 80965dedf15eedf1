package import HoldfastJSON
package import HoldfastProtocol

/// A caller's expression, checked against a kind's types and translated into SQL.
///
/// An expression is accepted only if its grammar and its types give it one meaning, which is that of the same comparison
/// in Swift, with SQL's rules for null. No rule is about a particular mistake, and lists, aggregates and erasures have
/// the same rules. `ExpressionsTests` records the verdicts.
///
/// The SQL reads the columns `id`, `tag`, `revision` and `state`, and those of `integerFields`.
package struct CheckedExpression: Sendable {
    /// What the expression's value is needed for.
    package enum Use: Sendable {
        case condition
        /// A term of a sum.
        case summed
        /// The key of a group.
        case grouped
        /// The values of different entities are compared. If `order` is set, the SQL gives their sort keys.
        case sorted
        /// A list's `select`. The SQL gives JSON.
        case shown
    }

    package let use: Use
    package private(set) var sql = ""
    /// The type of the expression's value, if its strings do not sort like it.
    package private(set) var order: ValueOrder?
    package private(set) var readsState = false
    package private(set) var readsOnlyID = true
    /// The names of top-level fields, by the columns that should have their values if those are plain integers.
    package private(set) var integerFields: [String: String] = [:]
    /// Set if the expression is only one of those fields.
    package private(set) var plainField: String?
    /// Whether the expression is only the ID's tag.
    package var isTag: Bool { sql == "tag" }

    /// - Parameter schema: of the kind's state. Without one, the state's fields can only be shown.
    package init(_ text: String, schema: JSONValue?, for use: Use) throws(ExpressionMistake) {
        self.use = use
        var checker = ExpressionChecker(state: ValueType(schema: schema ?? [:]))
        let words = text.split(separator: ",", omittingEmptySubsequences: false).map {
            $0.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        }
        let areNames =
            text.utf8.count <= EntitySelection.conditionBytesMax
            && words.allSatisfy { $0.isExpressionName && $0.first?.isNumber == false }
        if use == .shown, areNames {
            var members: [String] = []
            for name in words {
                let value = try checker.anyValue(try tree(named: name, in: checker.state))
                members += [name.sqlLiteral, value.path.map { "state->\($0.sqlLiteral)" } ?? value.sql]
            }
            sql = "json_object(\(members.joined(separator: ", ")))"
        } else {
            let isName = use != .condition && areNames && words.count == 1
            try translate(isName ? try tree(named: words[0], in: checker.state) : try parse(text), by: &checker)
        }
        integerFields = checker.integerFields
    }

    private mutating func parse(_ text: String) throws(ExpressionMistake) -> ExpressionTree {
        let tree = try ExpressionTree(parsing: text)
        readsState = readsState || tree.readsState
        readsOnlyID = readsOnlyID && tree.readsOnlyID
        return tree
    }

    /// A name that stands alone is a field, even if it is also a keyword. A `select` prefers a field to `id` and
    /// `revision` too, as it shows states.
    private mutating func tree(named name: String, in state: ValueType) throws(ExpressionMistake) -> ExpressionTree {
        let isField = state.properties.contains { $0.key == name }
        let isShadowed = name == "state" || (["id", "revision"].contains(name) && isField && use == .shown)
        let isKeyword = (try? ExpressionTree(parsing: name))?.readsEntity != true
        return try parse(isShadowed || isKeyword ? "state.\(name)" : name)
    }

    private mutating func translate(_ tree: ExpressionTree, by checker: inout ExpressionChecker)
        throws(ExpressionMistake)
    {
        guard use != .condition else {
            sql = try checker.test(tree)
            return
        }
        try checker.requireEntity(in: tree)
        let value = use == .shown ? try checker.anyValue(tree) : try checker.value(tree)
        sql = value.sql
        switch use {
        case .condition: break
        case .summed: sql = try value.sql(as: .integer)
        case .grouped: order = value.type.order
        case .sorted:
            try value.requireOrder(toSort: true)
            order = value.type.order
            if let order { sql = (order == .decimal ? TypedFunction.decimalKey : .dateKey).call(sql) }
        case .shown:
            // As in SQLite, only `->>` gives an object as a string.
            if case .part(_, let access, _) = tree.form, access != .value, let path = value.path {
                sql = "state->\(path.sqlLiteral)"
            }
            sql = "json_quote(\(sql))"
            return
        }
        if value.path != nil { plainField = checker.integerFields.values.first }
    }
}
