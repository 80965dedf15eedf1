import CHoldfastSQLite
import HoldfastExpressions
import HoldfastJSON
import HoldfastPrimitives
package import HoldfastProtocol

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
package final class RowEvaluator {
    /// An expression, and its result for the last entity that satisfied the condition.
    private struct Value {
        let isShown: Bool
        let isTag: Bool
        let plainMember: PlainMember?
        /// Integers are kept apart from `other`, as copying and replacing a `JSONValue` is slow.
        var integer: Int64?
        var other = JSONValue.null
        /// The string from which `other` was converted, if it was one.
        var text: [UInt8]?
        var isRepeated = false
    }

    private static let function = "holdfast_values"
    private static let scalarBytesMax = 1_024

    private let database: MemoryDatabase
    private let budget: ExpressionBudget
    private let table: RowTable
    /// For all expressions together.
    private var statement: OpaquePointer?
    /// The query whose plan shows how IDs must begin; nil without a condition.
    private let filter: String?
    /// Not an array, whose checks would take a noticeable part of each entity's time.
    private let values: UnsafeMutableBufferPointer<Value>
    /// Whether each expression is the tag or a member, so that SQLite is needed only if a member is not a plain integer.
    private let isPlain: Bool
    /// What `receive` has rejected during the step.
    private var failure: ConditionError?

    /// Nil if there is nothing to evaluate.
    init?(_ condition: CheckedExpression? = nil, values expressions: [CheckedExpression] = [])
        throws(ConditionError)
    {
        let all = (condition.map { [$0] } ?? []) + expressions
        guard !all.isEmpty else { return nil }
        let database = try MemoryDatabase()
        try database.addTypedFunctions()
        budget = try ExpressionBudget(for: database.handle)
        table = try RowTable(members: Dictionary(all.flatMap(\.integerFields)) { $1 }, in: database.handle)
        self.database = database
        filter = condition.map { "SELECT 1 FROM \(RowTable.name) WHERE \($0.sql)" }
        values = .allocate(capacity: expressions.count)
        _ = values.initialize(
            fromContentsOf: expressions.map {
                Value(isShown: $0.use == .shown, isTag: $0.isTag, plainMember: $0.plainField.map(PlainMember.init))
            })
        let computedCount = all.count { $0.plainField == nil && !$0.isTag }
        isPlain = computedCount == 0
        budget.expressionCount = max(1, computedCount)
        try addFunction()
        var column = "\(Self.function)(\(expressions.map(\.sql).joined(separator: ", ")))"
        if let test = condition?.sql { column = expressions.isEmpty ? test : "CASE WHEN \(test) THEN \(column) END" }
        statement = try prepare("SELECT \(column) FROM \(RowTable.name)")
    }

    /// For IDs without a state; nil if the selection's condition reads more than the ID.
    package convenience init?(ofIDsIn selection: EntitySelection) throws(ConditionError) {
        let condition = try selection.check(selection.condition.isEmpty ? "true" : selection.condition, for: .condition)
        guard condition.readsOnlyID else { return nil }
        try self.init(condition)
    }

    deinit { values.deinitialize().deallocate() }

    private func addFunction() throws(ConditionError) {
        // Without SQLITE_DETERMINISTIC, so that SQLite calls it for each entity even if its arguments are constant.
        let result = sqlite3_create_function_v2(
            database.handle, Self.function, -1, SQLITE_UTF8, Unmanaged.passUnretained(self).toOpaque(),
            { context, _, arguments in
                Unmanaged<RowEvaluator>.fromOpaque(sqlite3_user_data(context))._withUnsafeGuaranteedRef {
                    $0.receive(arguments, in: context)
                }
            }, nil, nil, nil)
        guard result == SQLITE_OK else { throw ConditionError("SQLite cannot evaluate it: error \(result)") }
    }

    private func prepare(_ sql: String) throws(ConditionError) -> OpaquePointer {
        let handle = database.handle
        var prepared: OpaquePointer?
        sqlite3_prepare_v3(handle, sql, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &prepared, nil)
        guard let prepared else { throw ConditionError(String(cString: sqlite3_errmsg(handle))) }
        return prepared
    }

    /// How the ID of every entity that satisfies the condition begins, if a pattern in it says so.
    func requiredBeginning() -> IDBeginning? {
        guard let filter, let prepared = try? prepare(filter) else { return nil }
        defer { sqlite3_finalize(prepared) }
        budget.begin(stateBytes: 0)
        return table.beginning(requiredBy: prepared)
    }

    // MARK: Evaluating

    package func holds(id: [UInt8], revision: UInt64, state: [UInt8]?) throws(ConditionError) -> Bool {
        try RowTable.Row.borrowing(id: id, revision: revision, state: state, evaluate)
    }

    /// - Returns: whether the entity satisfies the condition. If it does, the results below are its own.
    @inline(__always)
    func evaluate(_ row: RowTable.Row) throws(ConditionError) -> Bool {
        guard isPlain, let state = row.state, readIntegers(in: state) else { return try step(row) }
        // Tags come last, because `step` would take one that is already noted for that of the previous entity.
        for position in values.indices where values[position].isTag { readTag(of: row, at: position) }
        return true
    }

    @inline(__always)
    private func readIntegers(in state: UnsafeRawBufferPointer) -> Bool {
        for position in values.indices where !values[position].isTag {
            guard let integer = values[position].plainMember?.integer(in: state) else { return false }
            values[position].integer = integer
            values[position].isRepeated = false
        }
        return true
    }

    private func readTag(of row: RowTable.Row, at position: Int) {
        let tag = Sharding.tag(in: row.id).map(UnsafeRawBufferPointer.init(rebasing:))
        values[position].isRepeated = tag.map { repeats($0, at: position) } ?? false
        guard !values[position].isRepeated else { return }
        values[position].other = tag.map { .string(String(decoding: $0, as: UTF8.self)) } ?? .null
        values[position].text = tag.map(Array.init)
    }

    private func step(_ row: RowTable.Row) throws(ConditionError) -> Bool {
        budget.begin(stateBytes: row.state?.count ?? 0)
        let result = table.step(statement, to: row)
        guard result == SQLITE_ROW else { throw error(result, for: row) }
        return sqlite3_column_int(statement, 0) != 0
    }

    private func error(_ result: Int32, for row: RowTable.Row) -> ConditionError {
        defer { sqlite3_reset(statement) }
        if let failure = failure.take() { return failure }
        return switch result {
        case SQLITE_INTERRUPT: ConditionError("it takes too long for “\(row.name)”")
        case SQLITE_TOOBIG:
            ConditionError("it makes a value of more than \(budget.valueBytesMax) bytes for “\(row.name)”")
        default: ConditionError("it fails for “\(row.name)”: \(String(cString: sqlite3_errmsg(database.handle)))")
        }
    }

    /// What `function` does with its arguments, of which there is one for each value.
    private func receive(_ arguments: UnsafeMutablePointer<OpaquePointer?>?, in context: OpaquePointer?) {
        for position in values.indices {
            let argument = arguments?[position]
            let type = sqlite3_value_type(argument)
            let isRepeated = type == SQLITE_TEXT && repeats(Self.bytes(of: argument), at: position)
            values[position].isRepeated = isRepeated
            if type == SQLITE_INTEGER {
                values[position].integer = sqlite3_value_int64(argument)
            } else if !isRepeated, !convert(argument, at: position) {
                return sqlite3_result_error_code(context, SQLITE_ERROR)
            }
        }
        sqlite3_result_int(context, 1)
    }

    private static func bytes(of text: OpaquePointer?) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: sqlite3_value_blob(text), count: Int(sqlite3_value_bytes(text)))
    }

    private func repeats(_ text: UnsafeRawBufferPointer, at position: Int) -> Bool {
        guard values[position].integer == nil, let start = text.baseAddress else { return false }
        return values[position].text?.withUnsafeBytes {
            $0.count == text.count && memcmp($0.baseAddress ?? start, start, text.count) == 0
        }
            ?? false
    }

    /// - Returns: false if the expression may not have this value, after setting `failure`.
    private func convert(_ argument: OpaquePointer?, at position: Int) -> Bool {
        guard let row = table.row else { return false }
        let isText = sqlite3_value_type(argument) == SQLITE_TEXT
        do throws(ConditionError) {
            let result =
                values[position].isShown ? try Self.json(argument, of: row) : try Self.scalar(argument, of: row)
            values[position].other = result
            values[position].integer = nil
        } catch {
            failure = error
            return false
        }
        values[position].text = isText ? Array(Self.bytes(of: argument)) : nil
        return true
    }

    /// Null, a floating-point number or a string.
    private static func scalar(_ value: OpaquePointer?, of row: RowTable.Row) throws(ConditionError) -> JSONValue {
        switch sqlite3_value_type(value) {
        case SQLITE_NULL: return .null
        case SQLITE_FLOAT:
            let number = sqlite3_value_double(value)
            // SQLite rounds integers that do not fit, in states and in arithmetic.
            guard number.magnitude < 0x1p63 else { throw .value(of: row, "is beyond the range of 64-bit integers") }
            return .number(number)
        default:
            let start = sqlite3_value_text(value)
            let bytes = UnsafeBufferPointer(start: start, count: Int(sqlite3_value_bytes(value)))
            guard bytes.count <= scalarBytesMax, let text = String(validating: bytes, as: UTF8.self) else {
                throw .value(of: row, "is not a text of at most \(scalarBytesMax) bytes of UTF-8")
            }
            return .string(text)
        }
    }

    /// A string of JSON.
    private static func json(_ value: OpaquePointer?, of row: RowTable.Row) throws(ConditionError) -> JSONValue {
        let start = sqlite3_value_text(value)
        let json = Array(UnsafeBufferPointer(start: start, count: Int(sqlite3_value_bytes(value))))
        guard json.count <= Limits.payloadBytesMax else {
            throw .value(of: row, "has more than \(Limits.payloadBytesMax) bytes")
        }
        // SQLite allows repeated keys, invalid UTF-8 and deeper nesting.
        do throws(JSONError) {
            return .string(try JSON.decode(JSONText.self, from: json, depth: JSON.depthMax).description)
        } catch {
            throw .value(of: row, "is not JSON: \(error)")
        }
    }

    // MARK: Results, by the positions of their expressions

    func value(at position: Int) -> JSONValue { integer(at: position).map(JSONValue.integer) ?? values[position].other }

    /// Nil for a value of another type.
    func integer(at position: Int) -> Int64? { values[position].integer }

    /// Whether the value is the same string as for the previous entity. Most neighbours are in the same group.
    func isRepeated(at position: Int) -> Bool { values[position].isRepeated }
}

extension EntitySelection {
    func check(_ text: String, for use: CheckedExpression.Use) throws(ConditionError) -> CheckedExpression {
        do throws(ExpressionMistake) { return try CheckedExpression(text, schema: stateSchema, for: use) } catch {
            throw ConditionError(error.reason)
        }
    }
}
