import CHoldfastSQLite
package import HoldfastEntities
package import HoldfastExpressions
package import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol

#if canImport(Darwin)
    import Darwin
#elseif canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

/// An SQLite expression over an entity's `id`, `revision`, `state` and the state's members, written by a client: a
/// list's `where`, `select` or `order-by`, or the value for an aggregate.
///
/// It runs in an empty in-memory database. An authorizer only allows it functions, and `json_each` and `json_tree` over
/// its input. `ExpressionBudget` limits its cost.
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

    private let connection: MemoryDatabase
    /// Runs over `table`, one step for each entity.
    private let statement: OpaquePointer
    private let table: RowTable
    private let budget: ExpressionBudget
    let checked: CheckedExpression
    private var text: ExpressionText { checked.text }
    private var known: [String]? { checked.members }
    /// The members that it names like columns.
    private let members: [String]
    /// The last result of `scalarUnlessRepeated`, if that was a string.
    private var lastText: [UInt8]?
    /// False if the expression surely does not depend on the state.
    let usesState: Bool
    /// Set if the expression is only the name of a member.
    private var plainMember: PlainMember?

    package var readsOnlyID: Bool { text.readsOnlyID && members.isEmpty }

    private static let scalarBytesMax = 1_024

    /// A condition, for `holds`.
    package convenience init(
        _ expression: String, among known: [String]? = nil, schema: JSONValue? = nil,
        for use: CheckedExpression.Use = .value
    ) throws(ConditionError) {
        // The line breaks end any comment in the expression.
        try self.init(expression, known, schema, use, isCondition: true) { "(\n\($0)\n) IS TRUE" }
        guard !text.hasLoneConstant else { throw .loneConstant }
    }

    /// An expression, or names of the state's members with commas between, for `value`.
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

    /// An expression, or the name of one of the state's members, for `scalar` and `integer`.
    /// - Parameter isSorted: if so, `scalar` gives the sort key of a decimal or a date.
    convenience init(value text: String, among known: [String]? = nil, schema: JSONValue? = nil, isSorted: Bool = false)
        throws(ConditionError)
    {
        let member = Self.name(in: text[...]).flatMap { name in
            name.allSatisfy(\.isNumber) || ["id", "revision"].contains(name) ? nil : name
        }
        try self.init(member.map { "state->>'$.\($0)'" } ?? text, known, schema, isSorted ? .sorted : .value) {
            "(\n\($0)\n)"
        }
        plainMember = checked.sql == checked.text.sql ? member.map(PlainMember.init) : nil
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
        isCondition: Bool = false, column: (String) -> String
    ) throws(ConditionError) {
        guard expression.utf8.count <= EntitySelection.conditionBytesMax else {
            throw ConditionError(
                "it has \(expression.utf8.count) bytes, and \(EntitySelection.conditionBytesMax) are allowed")
        }
        guard !expression.utf8.contains(0) else { throw .zeroByte }
        let checked = CheckedExpression(expression, members: known, schema: schema, for: use, isCondition: isCondition)
        if let mistake = checked.mistake { throw ConditionError(mistake) }
        let connection = try MemoryDatabase()
        if checked.sql != checked.text.sql { try connection.addTypedFunctions() }
        let column = column(checked.sql)
        // SQLite creates these virtual tables on first use, which the authorizer would forbid.
        try connection.execute("SELECT 1 FROM json_each('[]'), json_tree('[]')")
        let handle = connection.handle
        budget = try ExpressionBudget(for: handle)
        sqlite3_limit(handle, SQLITE_LIMIT_VARIABLE_NUMBER, 3)
        sqlite3_set_authorizer(
            handle, { _, action, first, second, _, _ in RowCondition.authorize(action, first, second) }, nil)
        let (prepared, members) = try Self.prepare(column, in: handle)
        self.members = members
        self.checked = checked
        self.connection = connection
        usesState = !members.isEmpty || column.lowercased().utf8.firstRange(of: "state".utf8) != nil
        try Self.checkForm(of: column, prepared, members, in: handle)
        // The table exists only once the expression is accepted, so that the expression cannot name it.
        table = try RowTable(members: members, in: handle)
        statement = try Self.prepareOverTable("SELECT \(column) FROM \(Self.tableRow(with: members))", in: handle)
    }

    private static func checkForm(
        of column: String, _ prepared: OpaquePointer, _ members: [String], in handle: OpaquePointer
    )
        throws(ConditionError)
    {
        guard sqlite3_column_count(prepared) == 1 else { throw ConditionError("it is more than one expression") }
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

    /// The same columns from `RowTable`, whose integers save SQLite from parsing the state. With `+`, SQLite compares
    /// the values as it compares parameters.
    private static func tableRow(with members: [String]) -> String {
        let columns = members.enumerated().map { ", coalesce(integer\($0), state->>'$.\"\($1)\"') AS `\($1)`" }
        return "(SELECT id, +revision AS revision, +state AS state\(columns.joined()) FROM \(RowTable.name))"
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

    /// Only for an expression that was accepted already: the authorizer is off, as it would forbid the table.
    private static func prepareOverTable(_ sql: String, in handle: OpaquePointer) throws(ConditionError)
        -> OpaquePointer
    {
        sqlite3_set_authorizer(handle, nil, nil)
        var prepared: OpaquePointer?
        sqlite3_prepare_v3(handle, sql, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &prepared, nil)
        guard let prepared else { throw ConditionError(String(cString: sqlite3_errmsg(handle))) }
        guard sqlite3_bind_parameter_count(prepared) == 0 else {
            throw .unboundParameter
        }
        return prepared
    }

    /// How the ID of every entity that satisfies this condition begins, if a pattern in it says so.
    func requiredBeginning() -> IDBeginning? {
        let sql = "SELECT 1 FROM \(Self.tableRow(with: members)) WHERE (\n\(checked.sql)\n)"
        guard let filter = try? Self.prepareOverTable(sql, in: connection.handle) else { return nil }
        defer { sqlite3_finalize(filter) }
        budget.begin(stateBytes: 0)
        return table.beginning(requiredBy: filter)
    }

    /// Refuses names that would silently be null, texts that were meant as members, and constants of the wrong type.
    /// - Parameter state: any state of the kind, as a type may write members that it does not read.
    /// - Returns: false if further states must be checked: this one lacks a member, or has a text that is tested
    ///   against a number.
    func checkNames(state: [UInt8]) throws(ConditionError) -> Bool {
        let declared = Set(known ?? [])
        // Without the kind's members, a path may name an optional one that this state lacks.
        // `order-by NULL` is SQL for no order.
        let wanted = known == nil ? members : members + text.requiredMembers.filter { $0.lowercased() != "null" }
        guard let present = try? JSON.decode([String: JSONText].self, from: state) else { return true }
        let names = declared.union(present.keys)
        if let name = wanted.first(where: { !names.contains($0) }) { throw .noMember(name, among: names.sorted()) }
        let columns = names.union(ExpressionText.columns)
        if let name = text.doubtfulTexts.first(where: columns.contains) { throw .textOrMember(name) }
        if let name = text.arrayMembers.first(where: { present[$0]?.bytes.first == UInt8(ascii: "{") }) {
            throw .collection(name, isObject: true)
        }
        if let name = text.numberMembers.first(where: { present[$0]?.bytes.first.map("[{".utf8.contains) == true }) {
            throw .collection(name)
        }
        var isSettled = !(text.arrayMembers + text.numberMembers).contains { names.contains($0) && present[$0] == nil }
        for member in text.comparedMembers where !checked.convertedFields.contains(member.name) {
            guard let value = present[member.name]?.bytes, let first = value.first, first != UInt8(ascii: "n") else {
                if names.contains(member.name) { isSettled = false }
                continue
            }
            if member.isWithNumber, "[{".utf8.contains(first) { throw .collection(member.name) }
            if member.isWithNumber, first == UInt8(ascii: "\"") {
                let content = String(decoding: value.dropFirst().dropLast(), as: UTF8.self)
                if member.isOrder || Self.spellsNumber(content) {
                    throw .otherType(member.name, isNumber: false)
                }
                isSettled = false
            } else if !member.isWithNumber, "-0123456789".utf8.contains(first) {
                throw .otherType(member.name, isNumber: true)
            }
        }
        return isSettled
    }

    /// Whether a reader would expect the text to equal a number.
    private static func spellsNumber(_ text: String) -> Bool {
        text.contains(where: \.isNumber) && text.allSatisfy { $0.isNumber || "+-.,eE ".contains($0) }
    }

    /// For `select`, which shows an unknown name as null. A word in double quotes may have been meant as a text.
    func checkQuotedNames(state: [UInt8]) throws(ConditionError) {
        guard let known, let present = try? JSON.decode([String: JSONText].self, from: state) else { return }
        let names = Set(known).union(present.keys)
        for name in members where text.quotedMembers.contains(name) && !names.contains(name) {
            throw .noMember(name, among: names.sorted())
        }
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

    package func holds(id: [UInt8], revision: UInt64, state: [UInt8]?) throws(ConditionError) -> Bool {
        try Row.borrowing(id: id, revision: revision, state: state, holds(for:))
    }

    func holds(for row: Row) throws(ConditionError) -> Bool {
        try step(row)
        return sqlite3_column_int(statement, 0) != 0
    }

    /// The expression's value for the entity, as JSON.
    func value(of row: Row) throws(ConditionError) -> [UInt8] {
        var name: String { row.name }
        try step(row)
        guard let text = sqlite3_column_text(statement, 0) else {
            throw ConditionError("it has no value for “\(name)”")
        }
        let json = Array(UnsafeBufferPointer(start: text, count: Int(sqlite3_column_bytes(statement, 0))))
        guard json.count <= Limits.payloadBytesMax else {
            throw ConditionError("its value for “\(name)” has more than \(Limits.payloadBytesMax) bytes")
        }
        // SQLite allows repeated keys, invalid UTF-8 and deeper nesting.
        do throws(JSONError) { return try JSON.decode(JSONText.self, from: json, depth: JSON.depthMax).bytes } catch {
            throw ConditionError("its value for “\(name)” is not JSON: \(error)")
        }
    }

    /// The expression's value for the entity, to be compared: null, a number or a text.
    func scalar(of row: Row) throws(ConditionError) -> JSONValue {
        if let value = plainInteger(of: row) { return .integer(value) }
        try step(row)
        return try steppedScalar(of: row)
    }

    /// As `scalar`, but nil for the same string as at the last call. Most neighbours are in the same group.
    func scalarUnlessRepeated(of row: Row) throws(ConditionError) -> JSONValue? {
        if let value = plainInteger(of: row) {
            lastText = nil
            return .integer(value)
        }
        try step(row)
        let value = sqlite3_column_value(statement, 0)
        guard sqlite3_value_type(value) == SQLITE_TEXT, let start = sqlite3_value_blob(value) else {
            lastText = nil
            return try steppedScalar(of: row)
        }
        let count = Int(sqlite3_value_bytes(value))
        if let lastText, lastText.count == count, memcmp(lastText, start, count) == 0 { return nil }
        lastText = Array(UnsafeRawBufferPointer(start: start, count: count))
        return try steppedScalar(of: row)
    }

    private func steppedScalar(of row: Row) throws(ConditionError) -> JSONValue {
        switch sqlite3_column_type(statement, 0) {
        case SQLITE_NULL: return .null
        case SQLITE_INTEGER: return .integer(sqlite3_column_int64(statement, 0))
        case SQLITE_FLOAT:
            let number = sqlite3_column_double(statement, 0)
            // SQLite rounds integers that do not fit, in states and in arithmetic.
            guard number.magnitude < 0x1p63 else { throw .value(of: row, "is beyond the range of 64-bit integers") }
            return .number(number)
        case SQLITE_TEXT:
            let start = sqlite3_column_text(statement, 0)
            let bytes = UnsafeBufferPointer(start: start, count: Int(sqlite3_column_bytes(statement, 0)))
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

    /// Whether the collation compares the string as it is, so that ignoring the collation changes nothing.
    private static func keeps(_ string: UnsafeBufferPointer<UInt8>, under collation: String) -> Bool {
        switch collation {
        case "nocase": !string.contains { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) }
        case "rtrim": string.last != UInt8(ascii: " ")
        default: collation == "binary"
        }
    }

    /// The expression's value for the entity, to be added up. Null is an error, or a misspelt member would sum to 0.
    func integer(of row: Row) throws(ConditionError) -> Int64 {
        if let value = plainInteger(of: row) { return value }
        switch try scalar(of: row) {
        case .integer(let value): return value
        case .null:
            throw .value(
                of: row, "is null. Check the member's name; to count null as 0, write ifnull(state->>'name', 0)")
        default:
            throw .value(
                of: row,
                "is not an integer, and only integers can be added up exactly. Add up a decimal or floating-point "
                    + "amount in a fixed unit, such as cents: CAST(round(price * 100) AS INTEGER)")
        }
    }

    private func plainInteger(of row: Row) -> Int64? { row.state.flatMap { plainMember?.integer(in: $0) } }

    /// Evaluates the expression, whose value is then the statement's only column.
    private func step(_ row: Row) throws(ConditionError) {
        budget.begin(stateBytes: row.state?.count ?? 0)
        let result = table.step(statement, to: row)
        guard result != SQLITE_ROW else { return }
        defer { sqlite3_reset(statement) }
        switch result {
        case nil: throw ConditionError("it is more than one expression")
        case SQLITE_INTERRUPT: throw ConditionError("it takes too long for “\(row.name)”")
        case SQLITE_TOOBIG:
            throw ConditionError("it makes a value of more than \(budget.valueBytesMax) bytes for “\(row.name)”")
        default: throw ConditionError(String(cString: sqlite3_errmsg(connection.handle)))
        }
    }
}

/// Why an expression cannot be used, worded for its author.
public struct ConditionError: Error, Hashable, Sendable {
    public var message: String
    package var code = Failure.Code.badExpression

    init(_ reason: String) {
        message =
            "the expression cannot be used: \(reason). Write an SQLite expression over id, revision, state and its members, as in balance < 10"
    }

    private init(message: String, code: Failure.Code = .badExpression) {
        self.message = message
        self.code = code
    }

    /// Clients take this wording as the sign of an owner that does not know a parameter.
    static let zeroByte = ConditionError("it has a zero byte in it")

    static let unboundParameter = ConditionError(
        "it has a parameter without a value. Write it as :name, and pass its value too")

    static let aggregateFunction = ConditionError(
        message: "the expression cannot be used: it has an aggregate function, but sees one entity at a time. "
            + "For a sum, count, min or max of many, use `holdfast entity aggregate` or /v1/aggregates")

    init(_ mistake: CheckedExpression.Mistake) {
        let reason =
            switch mistake {
            case .mismatch(let reason): reason
            case .jsonWithNumber:
                "-> gives a JSON text, which is greater than every number. Write ->> instead, or only the member's name"
            case .idWithNumber:
                "an id is a text. Put it in single quotes, as in id = '007', or write CAST(id AS INTEGER) > 100"
            case .textWithNumber:
                "it compares a text with a number, and every text is greater. Make both sides texts, or both numbers: "
                    + "CAST(… AS INTEGER) turns a text into one. Write a member's name without quotes"
            case .castToDate: "SQLite has no type for dates, so this CAST gives only the year. Write date(…) instead"
            case .idWithColumn:
                "in double quotes, id and state are columns, also in capitals. Write a text in single quotes, as in id = 'ID'"
            case .chainedComparisons:
                "it has two comparisons in a row. Join them with AND or OR, as in balance > 0 AND balance < 10"
            }
        self.init(message: "the expression cannot be used: \(reason)")
    }

    static let loneConstant = ConditionError(
        message: "the expression cannot be used: it has a constant where it should read the entity. Remove quotes "
            + "around the whole, and write several values as in balance IN (5, 50)")

    static let collation = ConditionError(
        message: "the expression cannot be used: sorting, grouping, min and max compare strings by their bytes, and "
            + "would ignore COLLATE. Write lower(…) instead of NOCASE, or rtrim(…) instead of RTRIM")

    static func otherType(_ name: String, isNumber: Bool) -> ConditionError {
        ConditionError(
            message:
                "the expression cannot be used: “\(name)” is a \(isNumber ? "number" : "text"), and every number is "
                + "less than every text. Write the other side \(isNumber ? "without" : "in single") quotes, or use CAST. "
                + (isNumber ? "Pass a parameter as a number, on the command line as in --param limit:=10. " : "")
                + "If “\(name)” is meant as a text, put it in single quotes"
        )
    }

    /// - Parameter isObject: whether an object was taken for an array; otherwise one of them was taken for a number.
    static func collection(_ name: String, isObject: Bool = false) -> ConditionError {
        let reason =
            isObject
            ? "an object, whose length as an array is 0"
            : "an array or an object, so it is neither a number nor true or false"
        return ConditionError(
            message: "the expression cannot be used: “\(name)” is \(reason). For its size, write "
                + "(SELECT count(*) FROM json_each(state, '$.\(name)'))")
    }

    static func noMember(_ name: String, among names: [String]) -> ConditionError {
        ConditionError(
            message: "the expression cannot be used: the state has no member “\(name)”; it has: "
                + "\(names.prefix(30).joined(separator: ", ")). Write a text in single quotes, and a member that may "
                + "be missing as in ifnull(state->>'\(name)', 0)")
    }

    static func textOrMember(_ name: String) -> ConditionError {
        ConditionError(
            message: "the expression cannot be used: “\(name)” is a column or a field, but in these quotes or as a "
                + "parameter it would be a string. Write it into the expression without quotes, or compare it with a "
                + "string in single quotes")
    }

    static func value(of row: RowCondition.Row, _ problem: String) -> ConditionError {
        ConditionError(message: "the expression cannot be used: its value for “\(row.name)” \(problem)")
    }

    static func unreadable(_ row: RowCondition.Row) -> ConditionError {
        ConditionError(
            message: "the result depends on the state of “\(row.name)”, which is in "
                + "quarantine or not yet rebuilt by the serving code. See `holdfast kinds list`, or try again later",
            code: .quarantined)
    }
}
