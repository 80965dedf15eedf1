package import HoldfastJSON

/// The SQL functions that a `TypedExpression` calls. Each returns an argument that is not of its type unchanged.
package enum TypedFunction: String, CaseIterable, Sendable {
    case decimalKey = "holdfast_decimal_key"
    case decimalValue = "holdfast_decimal_value"
    case dateKey = "holdfast_date_key"
    case storedDateKey = "holdfast_stored_date_key"
    case dateValue = "holdfast_date_value"
    /// The name of an enum's case.
    case caseName = "holdfast_case_name"
    /// The name of a case without associated values, and one spelling of any other object or array.
    case canonical = "holdfast_canonical"
    /// These fail with their second argument as the message, if the first has the type in their name.
    case rejectCollection = "holdfast_reject_collection"
    case rejectNumber = "holdfast_reject_number"
    case rejectString = "holdfast_reject_string"
    /// Fails for a string that may stand for another type: a decimal, an enum or a collection.
    case rejectAmbiguous = "holdfast_reject_ambiguous"
    /// Fails for a string that is neither empty nor a number.
    case rejectWord = "holdfast_reject_word"

    package var argumentCount: Int {
        [.rejectCollection, .rejectNumber, .rejectString, .rejectAmbiguous, .rejectWord].contains(self) ? 2 : 1
    }

    package enum Outcome {
        case unchanged, rejected
        case value(JSONValue)
    }

    /// - Parameter value: the first argument, which is a number or a string.
    package func callAsFunction(_ value: JSONValue) -> Outcome {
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
}

extension String {
    var looksLikeCollection: Bool { utf8.first == UInt8(ascii: "{") || utf8.first == UInt8(ascii: "[") }
}
