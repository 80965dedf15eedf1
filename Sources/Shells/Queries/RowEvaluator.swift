import CHoldfastSQLite
import HoldfastExpressions
import HoldfastJSON

#if canImport(Darwin)
    import Darwin
#elseif canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

/// Evaluates a condition for one entity after the other, and further expressions for those that satisfy it.
///
/// One statement over a `RowTable` does both, with one step for each entity. It passes the values to a function instead
/// of returning them as columns, because SQLite would compute columns also for the entities that are left out.
///
/// SQLite's parser limits nesting, and that statement adds a few levels. If it is rejected, each expression gets a
/// statement of its own, in the form in which the expression was accepted.
package final class RowEvaluator {
    /// An expression, and its result for the last entity that satisfied the condition.
    private struct Value {
        let expression: RowCondition
        let plainMember: PlainMember?
        /// Integers are kept apart from `other`, as copying and replacing a `JSONValue` is slow.
        var integer: Int64?
        var other = JSONValue.null
        /// The string from which `other` was converted, if it was one.
        var text: [UInt8]?
        var isRepeated = false
    }

    private static let function = "holdfast_values"

    private let database: ExpressionDatabase
    private let table: RowTable
    /// For all expressions together. If SQLite has rejected it, it is nil, and `separate` is used instead.
    private var statement: OpaquePointer?
    private var separate: (condition: OpaquePointer?, values: [OpaquePointer]) = (nil, [])
    /// The query whose plan shows how IDs must begin; nil without a condition.
    private let filter: String?
    /// Not an array, whose checks would take a noticeable part of each entity's time.
    private let values: UnsafeMutableBufferPointer<Value>
    /// Whether SQLite is needed only for states whose members are not plain integers.
    private let isPlain: Bool
    /// What `receive` has rejected during the step.
    private var failure: ConditionError?

    /// For a condition alone.
    package convenience init?(_ condition: RowCondition) throws(ConditionError) { try self.init(condition, values: []) }

    /// Nil if there is nothing to evaluate. The expressions must share one database, which no other evaluator uses.
    init?(_ condition: RowCondition? = nil, values expressions: [RowCondition]) throws(ConditionError) {
        let all = (condition.map { [$0] } ?? []) + expressions
        guard let database = all.first?.database else { return nil }
        precondition(all.allSatisfy { $0.database === database }, "the expressions have different databases")
        let handle = database.connection.handle
        let row = SharedRow(of: all)
        // The expressions were accepted before the table and the function existed, so they cannot name either.
        sqlite3_set_authorizer(handle, nil, nil)
        table = try RowTable(members: row.members, in: handle)
        self.database = database
        filter = condition.map { "SELECT 1 FROM \(row.source(for: $0.members)) WHERE (\n\($0.checked.sql)\n)" }
        values = .allocate(capacity: expressions.count)
        _ = values.initialize(
            fromContentsOf: expressions.map { Value(expression: $0, plainMember: $0.plainMember.map(PlainMember.init)) }
        )
        let computedCount = all.count { $0.plainMember == nil }
        isPlain = computedCount == 0
        database.budget.expressionCount = max(1, computedCount)
        try addFunction()
        var column = "\(Self.function)(\(expressions.map(row.column).joined(separator: ", ")))"
        if let test = condition.map(row.column) {
            column = expressions.isEmpty ? test : "CASE WHEN \(test) THEN \(column) END"
        }
        statement = try? prepare("SELECT \(column) FROM \(row.source)")
        guard statement == nil else { return }
        func prepareAlone(_ expression: RowCondition) throws(ConditionError) -> OpaquePointer {
            try prepare("SELECT \(expression.column) FROM \(row.source(for: expression.members))")
        }
        separate = (try condition.map(prepareAlone), try expressions.map(prepareAlone))
    }

    deinit { values.deinitialize().deallocate() }

    private func addFunction() throws(ConditionError) {
        // Without SQLITE_DETERMINISTIC, so that SQLite calls it for each entity even if its arguments are constant.
        let result = sqlite3_create_function_v2(
            database.connection.handle, Self.function, -1, SQLITE_UTF8, Unmanaged.passUnretained(self).toOpaque(),
            { context, _, arguments in
                Unmanaged<RowEvaluator>.fromOpaque(sqlite3_user_data(context))._withUnsafeGuaranteedRef {
                    $0.receive(arguments, in: context)
                }
            }, nil, nil, nil)
        guard result == SQLITE_OK else { throw ConditionError("SQLite cannot evaluate it: error \(result)") }
    }

    private func prepare(_ sql: String) throws(ConditionError) -> OpaquePointer {
        let handle = database.connection.handle
        var prepared: OpaquePointer?
        sqlite3_prepare_v3(handle, sql, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &prepared, nil)
        guard let prepared else { throw ConditionError(String(cString: sqlite3_errmsg(handle))) }
        guard sqlite3_bind_parameter_count(prepared) == 0 else { throw .unboundParameter }
        return prepared
    }

    /// How the ID of every entity that satisfies the condition begins, if a pattern in it says so.
    func requiredBeginning() -> IDBeginning? {
        guard let filter, let prepared = try? prepare(filter) else { return nil }
        defer { sqlite3_finalize(prepared) }
        database.budget.begin(stateBytes: 0)
        return table.beginning(requiredBy: prepared)
    }

    // MARK: Evaluating

    package func holds(id: [UInt8], revision: UInt64, state: [UInt8]?) throws(ConditionError) -> Bool {
        try RowCondition.Row.borrowing(id: id, revision: revision, state: state, evaluate)
    }

    /// - Returns: whether the entity satisfies the condition. If it does, the results below are its own.
    @inline(__always)
    func evaluate(_ row: RowCondition.Row) throws(ConditionError) -> Bool {
        if isPlain, let state = row.state, readIntegers(in: state) { return true }
        return try step(row)
    }

    @inline(__always)
    private func readIntegers(in state: UnsafeRawBufferPointer) -> Bool {
        for position in values.indices {
            guard let integer = values[position].plainMember?.integer(in: state) else { return false }
            values[position].integer = integer
            values[position].isRepeated = false
        }
        return true
    }

    private func step(_ row: RowCondition.Row) throws(ConditionError) -> Bool {
        database.budget.begin(stateBytes: row.state?.count ?? 0)
        guard let statement else { return try stepSeparately(row) }
        try step(statement, to: row)
        return sqlite3_column_int(statement, 0) != 0
    }

    @inline(never)
    private func stepSeparately(_ row: RowCondition.Row) throws(ConditionError) -> Bool {
        if let condition = separate.condition {
            try step(condition, to: row)
            guard sqlite3_column_int(condition, 0) != 0 else { return false }
        }
        for (position, statement) in separate.values.enumerated() {
            try step(statement, to: row)
            try store(sqlite3_column_value(statement, 0), at: position, of: row)
        }
        return true
    }

    @inline(__always)
    private func step(_ statement: OpaquePointer, to row: RowCondition.Row) throws(ConditionError) {
        let result = table.step(statement, to: row)
        guard result == SQLITE_ROW else { throw error(result, of: statement, for: row) }
    }

    private func error(_ result: Int32?, of statement: OpaquePointer, for row: RowCondition.Row) -> ConditionError {
        defer { sqlite3_reset(statement) }
        if let failure = failure.take() { return failure }
        return switch result {
        case nil: .severalExpressions
        case SQLITE_INTERRUPT: ConditionError("it takes too long for “\(row.name)”")
        case SQLITE_TOOBIG:
            ConditionError("it makes a value of more than \(database.budget.valueBytesMax) bytes for “\(row.name)”")
        default: ConditionError(String(cString: sqlite3_errmsg(database.connection.handle)))
        }
    }

    /// What `function` does with its arguments, of which there is one for each value.
    private func receive(_ arguments: UnsafeMutablePointer<OpaquePointer?>?, in context: OpaquePointer?) {
        for position in values.indices {
            let argument = arguments?[position]
            let type = sqlite3_value_type(argument)
            let isRepeated = type == SQLITE_TEXT && repeats(argument, at: position)
            values[position].isRepeated = isRepeated
            if type == SQLITE_INTEGER {
                values[position].integer = sqlite3_value_int64(argument)
            } else if !isRepeated, !convert(argument, at: position) {
                return sqlite3_result_error_code(context, SQLITE_ERROR)
            }
        }
        sqlite3_result_int(context, 1)
    }

    private func repeats(_ text: OpaquePointer?, at position: Int) -> Bool {
        guard values[position].integer == nil, let start = sqlite3_value_blob(text) else { return false }
        let count = Int(sqlite3_value_bytes(text))
        return values[position].text?.withUnsafeBytes {
            $0.count == count && memcmp($0.baseAddress ?? start, start, count) == 0
        }
            ?? false
    }

    /// - Returns: false if the expression may not have this value, after setting `failure`.
    private func convert(_ argument: OpaquePointer?, at position: Int) -> Bool {
        guard let row = table.row else { return false }
        let isText = sqlite3_value_type(argument) == SQLITE_TEXT
        do throws(ConditionError) {
            try store(argument, at: position, of: row)
        } catch {
            failure = error
            return false
        }
        let start = isText ? sqlite3_value_blob(argument) : nil
        values[position].text = start.map {
            Array(UnsafeRawBufferPointer(start: $0, count: Int(sqlite3_value_bytes(argument))))
        }
        return true
    }

    private func store(_ value: OpaquePointer?, at position: Int, of row: RowCondition.Row) throws(ConditionError) {
        let result = try values[position].expression.result(value, of: row)
        values[position].other = result
        values[position].integer = if case .integer(let integer) = result { integer } else { nil }
    }

    // MARK: Results, by the positions of their expressions

    func value(at position: Int) -> JSONValue { integer(at: position).map(JSONValue.integer) ?? values[position].other }

    /// Nil for a value of another type.
    func integer(at position: Int) -> Int64? { values[position].integer }

    /// Whether the value is the same string as for the previous entity. Most neighbours are in the same group.
    func isRepeated(at position: Int) -> Bool { values[position].isRepeated }
}
