internal import Foundation
internal import HoldfastEntities
internal import HoldfastExpressions
internal import HoldfastJSON
internal import HoldfastProtocol

/// A condition or another expression over an entity, whose values are bound as parameters and never read as SQL.
///
/// Write it as a string literal, and interpolate any `Encodable` value without quotes:
///
/// ```swift
/// let overdue = try await invoices.count(matching: "customer = \(name) AND due < \(Date.now) AND total > \(limit)")
/// ```
///
/// A value is encoded as it would be in a state, so a `Date`, a `Decimal` or an enum can be compared with a field of the
/// same type. An array or a short range of integers after `IN` is a list of values, and other ranges need `BETWEEN`. To
/// compare with a value that may be nil, use `IS` instead of `=`.
///
/// The methods of ``EntityCollection`` take all their expressions as this type. To insert SQL that your program has
/// chosen, such as a field's name, write `\(sql: name)`.
public struct EntityExpression: Sendable, ExpressibleByStringInterpolation {
    private enum Part {
        case sql(String)
        case value(Argument)
    }

    private struct Argument: Equatable {
        var json: JSONText
        /// A range is encoded as an array of its bounds, so only its type tells it from a list.
        var isRange: Bool
        /// A range's elements as an array; nil if they are uncountable, or too many for a condition.
        var elements: JSONText?
    }

    private var parts: [Part] = []
    private var named: [String: Argument] = [:]
    /// The call that uses the expression throws it.
    private var failure: Failure?

    /// An expression with named parameters, such as `balance < :limit`.
    /// - Parameters:
    ///   - sql: the expression. It must not contain anything that your users have written.
    ///   - parameters: the value of each parameter, by its name without the colon.
    public init(sql: String, parameters: [String: any Encodable] = [:]) {
        parts = [.sql(sql)]
        for (name, value) in parameters { named[name] = argument(value) }
    }

    /// An expression without values.
    public init(stringLiteral sql: String) { self.init(sql: sql) }

    /// An expression with interpolated values.
    public init(stringInterpolation: StringInterpolation) { self = stringInterpolation.expression }

    /// Collects the SQL and the values of a string literal.
    public struct StringInterpolation: StringInterpolationProtocol {
        fileprivate var expression = EntityExpression(sql: "")

        /// Begins an empty expression.
        public init(literalCapacity: Int, interpolationCount: Int) {}

        /// Adds SQL.
        public mutating func appendLiteral(_ sql: String) { expression.parts.append(.sql(sql)) }

        /// Binds a value.
        public mutating func appendInterpolation(_ value: some Encodable) {
            if let argument = expression.argument(value) { expression.parts.append(.value(argument)) }
        }

        /// Binds a value, or null. Compare it with `IS`, because `=` never holds for null.
        public mutating func appendInterpolation<Value: Encodable>(_ value: Value?) {
            if let argument = expression.argument(value) { expression.parts.append(.value(argument)) }
        }

        /// Adds another expression in parentheses, together with its values.
        public mutating func appendInterpolation(_ other: EntityExpression) {
            expression.parts += [.sql("(")] + other.parts + [.sql(")")]
            expression.failure = expression.failure ?? other.failure
            for (name, value) in other.named where expression.named.updateValue(value, forKey: name) ?? value != value {
                expression.failure = Failure(.badExpression, "the parameter “\(name)” has two different values")
            }
        }

        /// Adds SQL that is not a value, such as a field's name. It must not be anything that your users have written.
        public mutating func appendInterpolation(sql: String) { appendLiteral(sql) }
    }

    private mutating func argument(_ value: some Encodable) -> Argument? {
        guard let json = encoded(value) else { return nil }
        let elements = (value as? any RangeExpression & Collection).flatMap { Self.elements(of: $0) }
        return Argument(json: json, isRange: value is any RangeExpression, elements: elements)
    }

    /// It does not ask for the count, which overflows for the widest ranges.
    private static func elements(of range: some Collection) -> JSONText? {
        var elements: [JSONText] = []
        for element in range {
            guard elements.count < EntitySelection.conditionBytesMax, let value = element as? any Encodable,
                let bytes = try? JSON.encode(value)
            else { return nil }
            elements.append(JSONText(checked: bytes))
        }
        return (try? JSON.encode(elements)).map { JSONText(checked: $0) }
    }

    private mutating func encoded(_ value: some Encodable) -> JSONText? {
        // As a number, it can also be compared with an integer.
        if let decimal = value as? Decimal, !decimal.isNaN { return JSONText(checked: Array(decimal.description.utf8)) }
        // The fraction keeps it from being taken for an integer.
        if let number = value as? Double, number.isFinite { return JSONText(checked: Array(number.description.utf8)) }
        do throws(JSONError) { return JSONText(checked: try JSON.encode(value)) } catch {
            failure = Failure(.badExpression, "a \(type(of: value)) in the expression cannot be encoded: \(error)")
            return nil
        }
    }

    /// The expression as a leader gets it.
    func bound(as parameter: ListParameter) throws(Failure) -> String {
        if let failure { throw failure }
        var values = named
        var sql = ""
        for part in parts {
            switch part {
            case .sql(let text): sql += text
            case .value(let argument):
                let name = "holdfast_value_\(values.count)"
                values[name] = argument
                sql += ":\(name) "
            }
        }
        let ranges = values.filter(\.value.isRange).mapValues(\.elements)
        var parameters = ExpressionParameters(values.mapValues(\.json), ranges: ranges)
        let bound = try parameters.bind(sql, as: parameter)
        guard let name = parameters.unused.first else { return bound }
        let subject = named[name] == nil ? "an interpolated value" : "the parameter :\(name)"
        throw Failure(
            .badExpression,
            "`\(parameter.rawValue)` does not use \(subject). Write it without quotes around it")
    }
}
