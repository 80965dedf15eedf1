package import HoldfastJSON
package import HoldfastProtocol

/// A caller's SQLite expression, checked and rewritten for a kind's types. This is the only entry to the checker.
///
/// Where the schema gives an operand's type, an operation means what it means in Swift, or is rejected. Everything else
/// means what it means in SQLite, including functions, `LIKE`, the conversion `x + 0`, the alphabetical order of an
/// enum's names, and the precision of arithmetic. An erasure also rejects a value that matches nothing, if that could
/// select more. **These rules are frozen.** Add no guess at what an author meant, because each one also rejects
/// conditions that are right. For more, a Swift program selects with a closure. `ExpressionsTests` records the verdicts.
package struct CheckedExpression: Sendable {
    package enum Mistake: Error {
        case jsonWithNumber, idWithNumber, textWithNumber, chainedComparisons, idWithColumn, castToDate
        /// A name or an operation that the types do not allow. The reason says what to write instead.
        case mismatch(reason: String)
        /// A field that is neither declared nor in the state.
        case noMember(String, among: [String])
        /// A string that is also the name of a column or a field.
        case textOrMember(String)
        /// A number is compared with a string, or a string with a number.
        case otherType(String, isNumber: Bool)
        /// With `isObject`, an object is taken for an array. Otherwise one of them is taken for a number.
        case collection(String, isObject: Bool)
    }

    /// What the expression's value is needed for.
    package enum Use: Sendable {
        /// A condition, a term of a sum, or the key of a group.
        case value
        /// The values of different entities are compared. If `order` is set, `sql` gives their sort keys.
        case sorted
        /// A list's `select`.
        case shown
        /// The condition of an erasure.
        case erasure

        /// The strings that test for a missing value, as in `stage != ''`. An unset variable gives the same strings, and
        /// would select everything. So an erasure has them only as literals, beside a value that can be missing.
        func missingValues(among sides: [ExpressionTree], canBeMissing: Bool, isOrder: Bool) -> [String] {
            let bound = sides.compactMap(\.token).filter(\.isBound).map(\.text)
            let strings = isOrder ? [""] : ["", "null", "NULL", "none", "None"]
            return strings.filter { self != .erasure || (canBeMissing && !bound.contains($0)) }
        }
    }

    /// What the text shows without a schema. `checkNames` checks the rest against a state.
    package let text: ExpressionText
    /// The fields that the kind's states can have; nil if they are unknown.
    let members: [String]?
    /// If it is set, the expression must not be evaluated.
    package private(set) var mistake: Mistake?
    /// What SQLite evaluates. If it differs from `text.sql`, it may call a `TypedFunction`.
    package private(set) var sql: String
    /// The type of the expression's value, if its strings do not sort like it.
    package private(set) var order: ValueOrder?
    /// The state's own fields that are compared by sort keys, whatever their JSON looks like.
    private(set) var convertedFields: Set<String> = []

    /// - Parameter schema: of the kind's state. Without one, only the results of `date()` and `datetime()` have a type.
    package init(
        _ expression: String, members: [String]? = nil, schema: JSONValue? = nil, for use: Use = .value,
        isCondition: Bool = false
    ) {
        // The built-in kinds have no schema, but an erasure must still have every path checked.
        let names = members.map { JSONValue.object(["$names": .array($0.map(JSONValue.string))]) }
        let schema = use == .erasure ? schema ?? names : schema
        let state = StateField(schema ?? [:])
        self.members = members ?? state.names
        text = ExpressionText(expression, members: self.members, isCondition: isCondition)
        sql = text.sql
        mistake = text.mistake
        guard mistake == nil, sql.utf8.count <= EntitySelection.conditionBytesMax else { return }
        var rewriter = Rewriter(bytes: Array(sql.utf8), fieldNames: state.properties.map(\.name), use: use)
        let tokens = ExpressionToken.all(in: rewriter.bytes)
        guard schema != nil || tokens.contains(where: { $0.isBound || $0.syntax.hasPrefix("date") }) else { return }
        let (tree, scope) = (ExpressionTree(tokens.map(\.markingClause)), FieldScope(state: state))
        order = scope.order(of: tree)
        let conversion = use == .sorted ? rewriter.conversion(comparing: [tree], isOrder: true, in: scope) : nil
        rewriter.visit(tree, as: conversion?.order == nil ? nil : conversion, in: scope)
        mistake = rewriter.mistake ?? ExpressionCheck.firstMistake(in: tree, of: rewriter.bytes, for: use, in: scope)
        convertedFields = Set(state.properties.filter { $0.field.type?.order != nil }.map(\.name))
        sql = rewriter.result
    }
}
