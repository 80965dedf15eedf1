import CHoldfastSQLite
import HoldfastEngine
package import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol

/// An SQLite expression over an entity's `id`, `revision` and `state`, written by a client: a list's `where`,
/// `select` or `order-by`, or the value for an aggregate.
///
/// It runs in an empty in-memory database. An authorizer only allows it functions, and `json_each` and `json_tree` over
/// its input. Its length, steps, time and the size of values are limited.
/// - SeeAlso: https://www.sqlite.org/lang_expr.html, https://www.sqlite.org/c3ref/set_authorizer.html
final class RowCondition {
    private let connection: Connection
    private let statement: OpaquePointer
    private let budget = Budget()
    /// False if the expression surely does not depend on the state.
    let usesState: Bool

    private static let valueBytesMax: Int32 = 8 << 20
    private static let scalarBytesMax = 1_024

    /// A condition, for `holds`.
    convenience init(_ expression: String) throws(ConditionError) {
        // The line breaks end any comment in the expression.
        try self.init(expression, column: "(\n\(expression)\n) IS TRUE")
    }

    /// An expression, or names of the state's members with commas between, for `value`.
    convenience init(select text: String) throws(ConditionError) {
        let names = text.split(separator: ",", omittingEmptySubsequences: false).map { $0.split(separator: " ") }
        let isList = names.allSatisfy { words in
            words.count == 1 && Self.isName(words[0])
        }
        let members = names.joined().map { "'\($0)', state->'$.\($0)'" }.joined(separator: ", ")
        try self.init(text, column: isList ? "json_object(\(members))" : "json_quote((\n\(text)\n))")
    }

    /// An expression, or the name of one of the state's members, for `scalar` and `integer`.
    convenience init(value text: String) throws(ConditionError) {
        let words = text.split(whereSeparator: \.isWhitespace)
        let isMember =
            words.count == 1 && Self.isName(words[0]) && !words[0].allSatisfy(\.isNumber)
            && !["id", "revision"].contains(words[0])
        try self.init(text, column: isMember ? "state->>'$.\(words[0])'" : "(\n\(text)\n)")
    }

    private static func isName(_ word: Substring) -> Bool {
        word.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" }
    }

    private init(_ expression: String, column: String) throws(ConditionError) {
        usesState = column.lowercased().utf8.firstRange(of: "state".utf8) != nil
        guard expression.utf8.count <= EntitySelection.conditionBytesMax else {
            throw ConditionError(
                "it has \(expression.utf8.count) bytes, and \(EntitySelection.conditionBytesMax) are allowed")
        }
        guard !expression.utf8.contains(0) else { throw .zeroByte }
        let connection: Connection
        do throws(JournalError) {
            connection = try Connection(path: ":memory:", access: .create)
            // SQLite creates these virtual tables on first use, which the authorizer would forbid.
            try connection.execute("SELECT 1 FROM json_each('[]'), json_tree('[]')")
        } catch {
            throw ConditionError("SQLite cannot evaluate it: \(error.message)")
        }
        let handle = connection.handle
        sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, Self.valueBytesMax)
        sqlite3_limit(handle, SQLITE_LIMIT_VARIABLE_NUMBER, 3)
        sqlite3_set_authorizer(
            handle, { _, action, first, second, _, _ in RowCondition.authorize(action, first, second) }, nil)
        let row = "(SELECT ?1 AS id, ?2 AS revision, ?3 AS state)"
        let sql = "SELECT \(column) FROM \(row)"
        var prepared: OpaquePointer?
        let result = sqlite3_prepare_v3(handle, sql, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &prepared, nil)
        guard result == SQLITE_OK, let prepared else { throw ConditionError(String(cString: sqlite3_errmsg(handle))) }
        statement = prepared
        self.connection = connection
        guard sqlite3_column_count(prepared) == 1 else { throw ConditionError("it is more than one expression") }
        // An aggregate function would see one entity at a time. SQLite finds them in WHERE, which allows none.
        var filter: OpaquePointer?
        defer { sqlite3_finalize(filter) }
        if sqlite3_prepare_v3(handle, "SELECT 1 FROM \(row) WHERE \(column)", -1, 0, &filter, nil) != SQLITE_OK,
            String(cString: sqlite3_errmsg(handle)).hasPrefix("misuse of")
        {
            throw .aggregateFunction
        }
        // A named parameter would be bound to one of the three values.
        for parameter in 1...Int32(3)
        where sqlite3_bind_parameter_name(prepared, parameter)?.pointee != CChar(UInt8(ascii: "?")) {
            throw ConditionError("it has a parameter, and parameters are not supported")
        }
        sqlite3_progress_handler(
            handle, Budget.stepsAtOnce, { Budget.spend($0) }, Unmanaged.passUnretained(budget).toOpaque())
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

    /// Whether the condition is true for the entity; without a state, `state` is NULL.
    func holds(id: [UInt8], revision: UInt64, state: [UInt8]?) throws(ConditionError) -> Bool {
        defer { sqlite3_reset(statement) }
        return try step(id: id, revision: revision, state: state) && sqlite3_column_int(statement, 0) != 0
    }

    /// The expression's value for the entity, as JSON.
    func value(id: [UInt8], revision: UInt64, state: [UInt8]) throws(ConditionError) -> [UInt8] {
        defer { sqlite3_reset(statement) }
        var name: String { String(decoding: id, as: UTF8.self) }
        guard try step(id: id, revision: revision, state: state), let text = sqlite3_column_text(statement, 0) else {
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
    func scalar(id: [UInt8], revision: UInt64, state: [UInt8]?) throws(ConditionError) -> JSONValue {
        defer { sqlite3_reset(statement) }
        guard try step(id: id, revision: revision, state: state) else { return .null }
        switch sqlite3_column_type(statement, 0) {
        case SQLITE_NULL: return .null
        case SQLITE_INTEGER: return .integer(sqlite3_column_int64(statement, 0))
        case SQLITE_FLOAT:
            let number = sqlite3_column_double(statement, 0)
            // SQLite rounds integers that do not fit, in states and in arithmetic.
            guard number.magnitude < 0x1p63 else { throw .value(of: id, "is beyond the range of 64-bit integers") }
            return .number(number)
        case SQLITE_TEXT:
            let start = sqlite3_column_text(statement, 0)
            let bytes = UnsafeBufferPointer(start: start, count: Int(sqlite3_column_bytes(statement, 0)))
            guard bytes.count <= Self.scalarBytesMax, let text = String(validating: bytes, as: UTF8.self) else {
                throw .value(of: id, "is not a text of at most \(Self.scalarBytesMax) bytes of UTF-8")
            }
            return .string(text)
        default: throw .value(of: id, "is neither a number nor a text")
        }
    }

    /// The expression's value for the entity, to be added up. Null is an error, or a misspelt member would sum to 0.
    func integer(id: [UInt8], revision: UInt64, state: [UInt8]?) throws(ConditionError) -> Int64 {
        switch try scalar(id: id, revision: revision, state: state) {
        case .integer(let value): return value
        case .null:
            throw .value(
                of: id, "is null. Check the member's name; to count null as 0, write ifnull(state->>'name', 0)")
        default: throw .value(of: id, "is not an integer, and only integers can be added up exactly")
        }
    }

    /// Evaluates the statement; false if it has no row.
    private func step(id: [UInt8], revision: UInt64, state: [UInt8]?) throws(ConditionError) -> Bool {
        var isBound =
            Self.bind(statement, 1, id) && sqlite3_bind_int64(statement, 2, Int64(bitPattern: revision)) == SQLITE_OK
        if let state { isBound = Self.bind(statement, 3, state) && isBound } else { sqlite3_bind_null(statement, 3) }
        guard isBound else {
            throw ConditionError("the state of “\(String(decoding: id, as: UTF8.self))” is too long for it")
        }
        budget.begin()
        switch sqlite3_step(statement) {
        case SQLITE_ROW: return true
        case SQLITE_DONE: return false
        case SQLITE_INTERRUPT: throw ConditionError("it takes too long for “\(String(decoding: id, as: UTF8.self))”")
        default: throw ConditionError(String(cString: sqlite3_errmsg(connection.handle)))
        }
    }

    private static func bind(_ statement: OpaquePointer, _ parameter: Int32, _ text: [UInt8]) -> Bool {
        text.withUnsafeBytes { bytes in
            // An empty array may have a null pointer, which would bind NULL.
            guard let start = bytes.baseAddress, !bytes.isEmpty else {
                return sqlite3_bind_text(statement, parameter, "", 0, nil) == SQLITE_OK
            }
            return sqlite3_bind_text(
                statement, parameter, start.assumingMemoryBound(to: CChar.self), Int32(clamping: bytes.count),
                holdfast_sqlite3_transient())
                == SQLITE_OK
        }
    }
}

/// Limits one evaluation. SQLite calls it after a fixed number of steps.
private final class Budget {
    static let stepsAtOnce: Int32 = 1_000
    private static let callsMax = 1_000
    private static let timeMax = Duration.milliseconds(100)
    private var calls = 0
    private var end = ContinuousClock.now

    func begin() { calls = 0 }

    /// - Parameter budget: must live as long as the connection.
    static func spend(_ budget: UnsafeMutableRawPointer?) -> Int32 {
        guard let budget else { return 1 }
        return Unmanaged<Budget>.fromOpaque(budget).takeUnretainedValue().isSpent() ? 1 : 0
    }

    private func isSpent() -> Bool {
        // Most evaluations end before the first call, so the clock is only read here.
        if calls == 0 { end = .now + Self.timeMax }
        calls += 1
        return calls > Self.callsMax || ContinuousClock.now > end
    }
}

/// Why an expression cannot be used, worded for its author.
public struct ConditionError: Error, Hashable, Sendable {
    public var message: String
    package var code = Failure.Code.badExpression

    init(_ reason: String) {
        message =
            "the expression cannot be used: \(reason). Write an SQLite expression over id, revision and state, as in state->>'balance' < 10"
    }

    private init(message: String, code: Failure.Code = .badExpression) { (self.message, self.code) = (message, code) }

    /// Clients take this wording as the sign of an owner that does not know a parameter.
    static let zeroByte = ConditionError("it has a zero byte in it")

    static let aggregateFunction = ConditionError(
        message: "the expression cannot be used: it has an aggregate function, but sees one entity at a time. "
            + "For a sum, count, min or max of many, use `holdfast entity aggregate` or /v1/aggregates")

    static func value(of id: [UInt8], _ problem: String) -> ConditionError {
        ConditionError(
            message: "the expression cannot be used: its value for “\(String(decoding: id, as: UTF8.self))” \(problem)")
    }

    static func unreadable(_ id: [UInt8]) -> ConditionError {
        ConditionError(
            message: "the result depends on the state of “\(String(decoding: id, as: UTF8.self))”, which is in "
                + "quarantine or not yet rebuilt by the serving code. See `holdfast kinds list`, or try again later",
            code: .quarantined)
    }
}
