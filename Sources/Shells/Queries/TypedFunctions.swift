import CHoldfastSQLite
import HoldfastExpressions
import HoldfastJSON
import HoldfastProtocol

extension MemoryDatabase {
    /// Prepares the connection for an expression that the checker has rewritten.
    func addTypedFunctions() throws(ConditionError) {
        for (index, function) in TypedFunction.allCases.enumerated() {
            // The function's position travels as the pointer to its data, so there is no memory to keep alive.
            let result = sqlite3_create_function_v2(
                handle, function.rawValue, Int32(function.argumentCount), SQLITE_UTF8 | SQLITE_DETERMINISTIC,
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

    fileprivate var argumentCount: Int {
        [.rejectCollection, .rejectNumber, .rejectString, .rejectAmbiguous, .rejectWord].contains(self) ? 2 : 1
    }

    private enum Outcome {
        case unchanged, rejected
        case value(JSONValue)
    }

    /// - Parameter value: the first argument, which is a number or a string.
    private func callAsFunction(_ value: JSONValue) -> Outcome {
        func outcome(_ text: String?) -> Outcome { text.map { .value(.string($0)) } ?? .unchanged }
        switch self {
        case .decimalKey: return outcome(ValueOrder.decimal.sortKey(of: value))
        case .decimalValue: return .value(ValueOrder.decimal.value(of: value))
        case .dateKey, .storedDateKey:
            return outcome(ValueOrder.date.sortKey(of: value, isStored: self == .storedDateKey))
        case .dateValue: return .value(ValueOrder.date.value(of: value))
        case .caseName, .canonical:
            guard let text = value.string, text.looksLikeCollection, let json = try? JSON.canonical(Array(text.utf8))
            else { return .unchanged }
            if let only = JSONText(checked: json).onlyMember, self == .caseName || only.value.description == "{}" {
                return outcome(only.key)
            }
            return outcome(String(decoding: json, as: UTF8.self))
        case .rejectCollection:
            guard let text = value.string, text.looksLikeCollection else { return .unchanged }
            return (try? JSON.validate(Array(text.utf8))) == nil ? .unchanged : .rejected
        case .rejectAmbiguous:
            let isDecimal = value.string.flatMap { DecimalDigits($0) } != nil
            return isDecimal ? .rejected : Self.rejectCollection.callAsFunction(value)
        case .rejectWord:
            guard let text = value.string, !text.isEmpty else { return .unchanged }
            return DecimalDigits(text) == nil ? .rejected : .unchanged
        case .rejectNumber: return value.string == nil ? .rejected : .unchanged
        case .rejectString: return value.string == nil ? .unchanged : .rejected
        }
    }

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
