/// The SQL functions that a `CheckedExpression` calls. Each returns an argument that is not of its type unchanged.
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
}

extension String {
    package var looksLikeCollection: Bool { utf8.first == UInt8(ascii: "{") || utf8.first == UInt8(ascii: "[") }
}
