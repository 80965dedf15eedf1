/// The SQL functions that a `CheckedExpression` calls beyond SQLite's own. Each gives null for null.
package enum TypedFunction: String, CaseIterable, Sendable {
    /// The sort keys of `ValueOrder`.
    case decimalKey = "holdfast_decimal_key"
    case dateKey = "holdfast_date_key"
    /// A number or a decimal, times ten to the power of the second argument, rounded to an integer.
    case units = "holdfast_units"
    /// An integer. It fails for the rounded number that SQLite has in place of one that does not fit 64 bits.
    case exactInteger = "holdfast_exact_integer"
    /// A string as SQLite's date functions read it; null unless it is a date that exists.
    case time = "holdfast_time"
    /// The same for a stored `Date`, which may be a number.
    case storedTime = "holdfast_stored_time"
    /// The name of an enum's case.
    case caseName = "holdfast_case_name"
    /// The name of a case without associated values, and one spelling of any other object or array.
    case canonical = "holdfast_canonical"

    func call(_ arguments: String) -> String { "\(rawValue)(\(arguments))" }
}
