import CHoldfastSQLite
import HoldfastJSON
import HoldfastProtocol

extension TypedExpression {
    /// Prepares an expression for the kind's types, and a connection for that expression.
    init(_ text: String, schema: JSONValue?, for use: Use, in connection: MemoryDatabase) throws(ConditionError) {
        do throws(Mistake) { try self.init(text, schema: schema, for: use) } catch {
            throw ConditionError(error)
        }
        guard isRewritten else { return }
        for (index, function) in TypedFunction.allCases.enumerated() {
            // The function's position travels as the pointer to its data, so there is no memory to keep alive.
            let result = sqlite3_create_function_v2(
                connection.handle, function.rawValue, Int32(function.argumentCount), SQLITE_UTF8 | SQLITE_DETERMINISTIC,
                UnsafeMutableRawPointer(bitPattern: index),
                { context, count, values in
                    TypedFunction.all[Int(bitPattern: sqlite3_user_data(context))]
                        .call(with: UnsafeBufferPointer(start: values, count: Int(count)), in: context)
                }, nil, nil, nil)
            guard result == SQLITE_OK else { throw ConditionError("SQLite cannot evaluate it: error \(result)") }
        }
    }
}

extension TypedFunction {
    fileprivate static let all = allCases

    fileprivate func call(with arguments: UnsafeBufferPointer<OpaquePointer?>, in context: OpaquePointer?) {
        switch Self.value(of: arguments[0]).map({ self($0) }) ?? .unchanged {
        case .value(.string(let text)):
            sqlite3_result_text(context, text, Int32(clamping: text.utf8.count), holdfast_sqlite3_transient())
        case .value(.number(let number)): sqlite3_result_double(context, number)
        case .value, .unchanged: sqlite3_result_value(context, arguments[0])
        case .rejected: sqlite3_result_error(context, Self.value(of: arguments[1])?.string ?? "", -1)
        }
    }

    /// Nil for null and for a blob.
    private static func value(of argument: OpaquePointer?) -> JSONValue? {
        switch sqlite3_value_type(argument) {
        case SQLITE_INTEGER: return .integer(sqlite3_value_int64(argument))
        case SQLITE_FLOAT: return .number(sqlite3_value_double(argument))
        case SQLITE_TEXT:
            guard let start = sqlite3_value_text(argument) else { return nil }
            let bytes = UnsafeBufferPointer(start: start, count: Int(sqlite3_value_bytes(argument)))
            return .string(String(decoding: bytes, as: UTF8.self))
        default: return nil
        }
    }
}
