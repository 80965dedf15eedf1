import CHoldfastSQLite
import HoldfastExpressions
import HoldfastJSON
import HoldfastProtocol

extension MemoryDatabase {
    /// Prepares the connection for the SQL of a `CheckedExpression`.
    func addTypedFunctions() throws(ConditionError) {
        for (index, function) in TypedFunction.all.enumerated() {
            // The function's position travels as the pointer to its data, so there is no memory to keep alive.
            let result = sqlite3_create_function_v2(
                handle, function.rawValue, function == .units ? 2 : 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC,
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
    private static let overflow = "a number in it is not within the range of 64-bit integers"

    /// A call that sets no result gives null.
    fileprivate func call(with arguments: UnsafeBufferPointer<OpaquePointer?>, in context: OpaquePointer?) {
        let argument = arguments[0]
        switch (self, sqlite3_value_type(argument)) {
        case (_, SQLITE_NULL): break
        case (.exactInteger, SQLITE_INTEGER), (.storedTime, SQLITE_TEXT): sqlite3_result_value(context, argument)
        case (.exactInteger, _): sqlite3_result_error(context, Self.overflow, -1)
        case (.units, _):
            guard let units = Self.units(of: argument, places: Int(sqlite3_value_int(arguments[1]))) else {
                return sqlite3_result_error(context, Self.overflow, -1)
            }
            sqlite3_result_int64(context, units)
        default:
            guard let text = key(of: Self.value(of: argument)) else { return }
            sqlite3_result_text(context, text, Int32(clamping: text.utf8.count), holdfast_sqlite3_transient())
        }
    }

    private func key(of value: JSONValue) -> String? {
        switch self {
        case .decimalKey: return ValueOrder.decimal.sortKey(of: value)
        case .dateKey, .time, .storedTime: return ValueOrder.date.sortKey(of: value, isStored: true)
        case .caseName, .canonical:
            guard let text = value.string, let json = try? JSON.canonical(Array(text.utf8)) else { return value.string }
            if let only = JSONText(checked: json).onlyMember, self == .caseName || only.value.description == "{}" {
                return only.key
            }
            return String(decoding: json, as: UTF8.self)
        case .units, .exactInteger: return nil
        }
    }

    /// Rounds halves away from zero; nil if the result does not fit.
    private static func units(of argument: OpaquePointer?, places: Int) -> Int64? {
        if places == 0, sqlite3_value_type(argument) == SQLITE_FLOAT {
            return Int64(exactly: sqlite3_value_double(argument).rounded())
        }
        let text = bytes(of: argument)
        guard text.first == UInt8(ascii: "{") else { return units(of: text, places: places) }
        // Early releases have stored a `Decimal` as an object.
        let plain = ValueOrder.decimal.value(of: ValueOrder.decimal.sortable(value(of: argument)))
        return Array((plain.string ?? "").utf8).withUnsafeBufferPointer { units(of: $0, places: places) }
    }

    /// It allocates nothing, as a sum calls it for each entity.
    private static func units(of text: UnsafeBufferPointer<UInt8>, places: Int) -> Int64? {
        let start = text.first == UInt8(ascii: "-") ? 1 : 0
        let point = text.firstIndex(of: UInt8(ascii: ".")) ?? text.count
        var magnitude: UInt64 = 0
        for position in start...point + places + 1 where position != point {
            let digit = position < text.count ? text[position] &- UInt8(ascii: "0") : 0
            guard digit <= 9 else { return nil }
            if position == point + places + 1 {
                magnitude += digit >= 5 ? 1 : 0
            } else {
                guard magnitude <= UInt64.max / 20 else { return nil }
                magnitude = magnitude * 10 + UInt64(digit)
            }
        }
        return Int64(exactly: magnitude).map { start == 1 ? -$0 : $0 }
    }

    private static func bytes(of argument: OpaquePointer?) -> UnsafeBufferPointer<UInt8> {
        let start = sqlite3_value_text(argument)
        return UnsafeBufferPointer(start: start, count: start == nil ? 0 : Int(sqlite3_value_bytes(argument)))
    }

    private static func value(of argument: OpaquePointer?) -> JSONValue {
        switch sqlite3_value_type(argument) {
        case SQLITE_INTEGER: .integer(sqlite3_value_int64(argument))
        case SQLITE_FLOAT: .number(sqlite3_value_double(argument))
        default: .string(String(decoding: bytes(of: argument), as: UTF8.self))
        }
    }
}
