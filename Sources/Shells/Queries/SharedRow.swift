/// The SQL by which several expressions of one statement read the same row of a `RowTable`.
///
/// Each expression must mean what it meant when it was checked alone. The members of another one could change that:
/// SQLite ignores the case of names, and takes a word in double quotes as a string only if no column has that name.
struct SharedRow {
    /// The members whose integers the table provides, which saves SQLite from parsing the state.
    let members: [String]
    /// The members that are columns of the row. If that could change an expression's meaning, there are none, and each
    /// expression gets its own in a subquery, which is slower.
    private let columns: [String]
    /// Begins the names of the columns with the integers. No expression contains it, not even as a string.
    private let integerPrefix: String

    init(of expressions: [RowCondition]) {
        func distinct(_ names: [String]) -> [String] { Set(names).sorted() }
        let named = distinct(expressions.flatMap(\.members))
        members = distinct(named + expressions.compactMap(\.plainMember))
        let isAmbiguous = expressions.contains { expression in
            let foreign = named.filter { !expression.members.contains($0) }.map { $0.lowercased() }
            guard expression.plainMember == nil, !foreign.isEmpty else { return false }
            let words = expression.column.lowercased().split { !$0.isLetter && !$0.isNumber && $0 != "_" }
            return words.contains { foreign.contains(String($0)) }
        }
        columns = isAmbiguous ? [] : named
        let sources = expressions.map { $0.column.lowercased().utf8 }
        var prefix = "integer "
        while sources.contains(where: { $0.firstRange(of: prefix.utf8) != nil }) { prefix += " " }
        integerPrefix = prefix
    }

    private func integerColumn(_ position: Int) -> String { "[\(integerPrefix)\(position)]" }

    /// What the statement selects from.
    var source: String { source(for: columns) }

    /// The row with these members as columns. With `+`, SQLite compares the values as it compares parameters.
    func source(for named: [String]) -> String {
        let integers = members.indices.map { "integer\($0) AS \(integerColumn($0))" }
        let all =
            ["id", "+revision AS revision", "+state AS state"] + integers + definitions(of: named) { "integer\($0)" }
        return "(SELECT \(all.joined(separator: ", ")) FROM \(RowTable.name))"
    }

    /// The expression as a column of a statement over `source`.
    func column(_ expression: RowCondition) -> String {
        if let position = expression.plainMember.flatMap(members.firstIndex) {
            return "coalesce(\(integerColumn(position)), \(expression.column))"
        }
        guard !expression.members.allSatisfy(columns.contains) else { return expression.column }
        let own = definitions(of: expression.members, integer: integerColumn)
        return "(SELECT \(expression.column) FROM (SELECT \(own.joined(separator: ", "))))"
    }

    /// - Parameter integer: names the column with the integer of the member at a position.
    private func definitions(of named: [String], integer: (Int) -> String) -> [String] {
        members.enumerated().filter { named.contains($1) }
            .map { "coalesce(\(integer($0)), state->>'$.\"\($1)\"') AS `\($1)`" }
    }
}
