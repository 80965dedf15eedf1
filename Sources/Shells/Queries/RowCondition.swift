import CHoldfastSQLite
package import HoldfastExpressions
package import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol

/// An SQLite expression over an entity's `id`, `revision`, `state` and the state's members, written by a client: a
/// list's `where`, `select` or `order-by`, or the value for an aggregate.
///
/// It is checked in an empty in-memory database, where an authorizer only allows it functions, and `json_each` and
/// `json_tree` over its input. `RowEvaluator` then evaluates it in the same database.
/// - SeeAlso: https://www.sqlite.org/lang_expr.html, https://www.sqlite.org/c3ref/set_authorizer.html
package final class RowCondition {
    /// An entity in memory that belongs to the caller.
    struct Row {
        var id: UnsafeRawBufferPointer
        var revision: UInt64
        /// Without one, `state` is NULL.
        var state: UnsafeRawBufferPointer?

        var name: String { String(decoding: id, as: UTF8.self) }

        static func borrowing<Value>(
            id: [UInt8], revision: UInt64, state: [UInt8]?, _ body: (Row) throws(ConditionError) -> Value
        ) throws(ConditionError) -> Value {
            let result: Result<Value, ConditionError> = id.withUnsafeBytes { id in
                (state ?? []).withUnsafeBytes { bytes in
                    let row = Row(id: id, revision: revision, state: state == nil ? nil : bytes)
                    return Result { () throws(ConditionError) in try body(row) }
                }
            }
            return try result.get()
        }
    }

    let database: ExpressionDatabase
    /// The expression as a column of a statement.
    let column: String
    let checked: CheckedExpression
    private var text: ExpressionText { checked.text }
    /// The members that it names like columns.
    let members: [String]
    private let isShown: Bool
    /// False if the expression surely does not depend on the state.
    let usesState: Bool
    /// Set if the expression is only the name of a member.
    private(set) var plainMember: String?

    package var readsOnlyID: Bool { text.readsOnlyID && members.isEmpty }

    private static let scalarBytesMax = 1_024

    /// A condition.
    package convenience init(
        _ expression: String, among known: [String]? = nil, schema: JSONValue? = nil,
        for use: CheckedExpression.Use = .value
    ) throws(ConditionError) {
        // The line breaks end any comment in the expression.
        try self.init(expression, known, schema, use, isCondition: true) { "(\n\($0)\n) IS TRUE" }
        guard !text.hasLoneConstant else { throw .loneConstant }
    }

    /// An expression, or names of the state's members with commas between. Its result is a string of JSON.
    convenience init(select text: String, among known: [String]? = nil, schema: JSONValue? = nil)
        throws(ConditionError)
    {
        let parts = text.split(separator: ",", omittingEmptySubsequences: false)
        let names = parts.compactMap(Self.name(in:))
        let members = names.map { "'\($0)', state->'$.\($0)'" }.joined(separator: ", ")
        try self.init(text, known, schema, .shown) {
            names.count == parts.count ? "json_object(\(members))" : "json_quote((\n\($0)\n))"
        }
    }

    /// An expression, or the name of one of the state's members. Its result is null, a number or a string.
    /// - Parameters:
    ///   - isSorted: if so, the result is the sort key of a decimal or a date.
    ///   - database: that of the other expressions with which it will be evaluated.
    convenience init(
        value text: String, among known: [String]? = nil, schema: JSONValue? = nil, isSorted: Bool = false,
        in database: ExpressionDatabase? = nil
    ) throws(ConditionError) {
        let member = Self.name(in: text[...]).flatMap { name in
            name.allSatisfy(\.isNumber) || ["id", "revision"].contains(name) ? nil : name
        }
        let expression = member.map { "state->>'$.\($0)'" } ?? text
        try self.init(expression, known, schema, isSorted ? .sorted : .value, in: database) { "(\n\($0)\n)" }
        plainMember = checked.sql == checked.text.sql ? member.map(String.init) : nil
        guard !self.text.hasLoneConstant else { throw .loneConstant }
    }

    /// The text's only word, without double quotes; nil if it is not a name.
    private static func name(in text: Substring) -> Substring? {
        let words = text.split(whereSeparator: \.isWhitespace)
        guard words.count == 1 else { return nil }
        let isQuoted = words[0].hasPrefix("\"") && words[0].hasSuffix("\"")
        let name = isQuoted ? words[0].dropFirst().dropLast() : words[0]
        return ExpressionText.isName(name) ? name : nil
    }

    /// - Parameter column: makes the statement's only column of the expression.
    private init(
        _ expression: String, _ known: [String]?, _ schema: JSONValue?, _ use: CheckedExpression.Use,
        isCondition: Bool = false, in shared: ExpressionDatabase? = nil, column: (String) -> String
    ) throws(ConditionError) {
        guard expression.utf8.count <= EntitySelection.conditionBytesMax else {
            throw ConditionError(
                "it has \(expression.utf8.count) bytes, and \(EntitySelection.conditionBytesMax) are allowed")
        }
        guard !expression.utf8.contains(0) else { throw .zeroByte }
        let checked = CheckedExpression(expression, members: known, schema: schema, for: use, isCondition: isCondition)
        if let mistake = checked.mistake { throw ConditionError(mistake) }
        if let shared { database = shared } else { database = try ExpressionDatabase() }
        if checked.sql != checked.text.sql { try database.connection.addTypedFunctions() }
        let column = column(checked.sql)
        let handle = database.connection.handle
        sqlite3_set_authorizer(
            handle, { _, action, first, second, _, _ in RowCondition.authorize(action, first, second) }, nil)
        let (prepared, members) = try Self.prepare(column, in: handle)
        self.members = members
        self.checked = checked
        self.column = column
        isShown = use == .shown
        usesState = !members.isEmpty || column.lowercased().utf8.firstRange(of: "state".utf8) != nil
        try Self.checkForm(of: column, prepared, members, in: handle)
    }

    private static func checkForm(
        of column: String, _ prepared: OpaquePointer, _ members: [String], in handle: OpaquePointer
    )
        throws(ConditionError)
    {
        guard sqlite3_column_count(prepared) == 1 else { throw .severalExpressions }
        // An aggregate function would see one entity at a time. SQLite finds them in WHERE, which allows none.
        var filter: OpaquePointer?
        defer { sqlite3_finalize(filter) }
        let filtering = "SELECT 1 FROM \(Self.row(with: members)) WHERE \(column)"
        if sqlite3_prepare_v3(handle, filtering, -1, 0, &filter, nil) != SQLITE_OK,
            String(cString: sqlite3_errmsg(handle)).hasPrefix("misuse of")
        {
            throw .aggregateFunction
        }
        // A named parameter would be bound to one of the three values.
        for parameter in 1...Int32(3)
        where sqlite3_bind_parameter_name(prepared, parameter)?.pointee != CChar(UInt8(ascii: "?")) {
            throw .unboundParameter
        }
    }

    /// A stand-in for an entity, with which the expression is checked.
    private static func row(with members: [String]) -> String {
        let columns = members.map { ", ?3->>'$.\"\($0)\"' AS `\($0)`" }.joined()
        // As in a column of the type TEXT, `id = 42` then holds for the id “42”.
        return "(SELECT CAST(?1 AS TEXT) AS id, ?2 AS revision, ?3 AS state\(columns))"
    }

    /// Takes each column that SQLite misses as a member of the state.
    private static func prepare(_ column: String, in handle: OpaquePointer) throws(ConditionError)
        -> (statement: OpaquePointer, members: [String])
    {
        let missing = "no such column: "
        var members: [String] = []
        while true {
            var prepared: OpaquePointer?
            let sql = "SELECT \(column) FROM \(row(with: members))"
            let result = sqlite3_prepare_v3(handle, sql, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &prepared, nil)
            if result == SQLITE_OK, let prepared { return (prepared, members) }
            let message = String(cString: sqlite3_errmsg(handle))
            let name = String(message.dropFirst(missing.count))
            guard message.hasPrefix(missing), ExpressionText.isName(name), !members.contains(name) else {
                throw ConditionError(message)
            }
            members.append(name)
        }
    }

    /// - Returns: false if further states must be checked too.
    func check(against state: [UInt8]) throws(ConditionError) -> Bool {
        do {
            guard isShown else { return try checked.checkNames(members, in: state) }
            try checked.checkQuotedNames(members, in: state)
            return true
        } catch { throw ConditionError(error) }
    }

    /// Answers SQLite's authorizer for each operation in the expression.
    private static func authorize(_ action: Int32, _ first: UnsafePointer<CChar>?, _ second: UnsafePointer<CChar>?)
        -> Int32
    {
        switch action {
        case SQLITE_SELECT: return SQLITE_OK
        case SQLITE_FUNCTION:
            let name = second.map { String(cString: $0) } ?? ""
            return ["load_extension", "fts3_tokenizer"].contains(name) ? SQLITE_DENY : SQLITE_OK
        case SQLITE_READ:
            let table = first.map { String(cString: $0) } ?? ""
            return ["json_each", "json_tree"].contains(table) ? SQLITE_OK : SQLITE_DENY
        default: return SQLITE_DENY
        }
    }

    /// Converts what SQLite has computed for the entity.
    func result(_ value: OpaquePointer?, of row: Row) throws(ConditionError) -> JSONValue {
        if isShown { return .string(String(decoding: try json(value, of: row), as: UTF8.self)) }
        switch sqlite3_value_type(value) {
        case SQLITE_NULL: return .null
        case SQLITE_INTEGER: return .integer(sqlite3_value_int64(value))
        case SQLITE_FLOAT:
            let number = sqlite3_value_double(value)
            // SQLite rounds integers that do not fit, in states and in arithmetic.
            guard number.magnitude < 0x1p63 else { throw .value(of: row, "is beyond the range of 64-bit integers") }
            return .number(number)
        case SQLITE_TEXT:
            let start = sqlite3_value_text(value)
            let bytes = UnsafeBufferPointer(start: start, count: Int(sqlite3_value_bytes(value)))
            guard bytes.count <= Self.scalarBytesMax, let text = String(validating: bytes, as: UTF8.self) else {
                throw .value(of: row, "is not a text of at most \(Self.scalarBytesMax) bytes of UTF-8")
            }
            // Otherwise `state->'balance'` would rank 9 above 500.
            if checked.text.isJSONPath,
                let number = Int64(text).map(JSONValue.integer) ?? Double(text).map(JSONValue.number)
            {
                return number
            }
            for collation in checked.text.collations where !Self.keeps(bytes, under: collation) { throw .collation }
            return .string(text)
        default: throw .value(of: row, "is neither a number nor a text")
        }
    }

    private func json(_ value: OpaquePointer?, of row: Row) throws(ConditionError) -> [UInt8] {
        var name: String { row.name }
        guard let text = sqlite3_value_text(value) else { throw ConditionError("it has no value for “\(name)”") }
        let json = Array(UnsafeBufferPointer(start: text, count: Int(sqlite3_value_bytes(value))))
        guard json.count <= Limits.payloadBytesMax else {
            throw ConditionError("its value for “\(name)” has more than \(Limits.payloadBytesMax) bytes")
        }
        // SQLite allows repeated keys, invalid UTF-8 and deeper nesting.
        do throws(JSONError) { return try JSON.decode(JSONText.self, from: json, depth: JSON.depthMax).bytes } catch {
            throw ConditionError("its value for “\(name)” is not JSON: \(error)")
        }
    }

    /// Whether the collation compares the string as it is, so that ignoring the collation changes nothing.
    private static func keeps(_ string: UnsafeBufferPointer<UInt8>, under collation: String) -> Bool {
        switch collation {
        case "nocase": !string.contains { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) }
        case "rtrim": string.last != UInt8(ascii: " ")
        default: collation == "binary"
        }
    }
}

/// The database in which expressions are checked and then evaluated together.
final class ExpressionDatabase {
    let connection: MemoryDatabase
    let budget: ExpressionBudget

    init() throws(ConditionError) {
        connection = try MemoryDatabase()
        // SQLite creates these virtual tables on first use, which the authorizer would forbid.
        try connection.execute("SELECT 1 FROM json_each('[]'), json_tree('[]')")
        budget = try ExpressionBudget(for: connection.handle)
        sqlite3_limit(connection.handle, SQLITE_LIMIT_VARIABLE_NUMBER, 3)
    }
}
