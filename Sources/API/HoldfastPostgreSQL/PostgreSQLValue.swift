public import Foundation
import HoldfastPrimitives

/// A type that can be a statement's parameter or a column's value.
public protocol PostgreSQLValue {
    /// The value in PostgreSQL's text format.
    var postgreSQLText: String { get }
    /// Nil if the text does not have the value's form.
    init?(postgreSQLText text: String)
}

extension PostgreSQLValue where Self: LosslessStringConvertible {
    public var postgreSQLText: String { description }
    public init?(postgreSQLText text: String) { self.init(text) }
}

extension String: PostgreSQLValue {}
extension Int: PostgreSQLValue {}
extension Int16: PostgreSQLValue {}
extension Int32: PostgreSQLValue {}
extension Int64: PostgreSQLValue {}

extension Double: PostgreSQLValue {
    public var postgreSQLText: String { isNaN ? "NaN" : isInfinite ? (self < 0 ? "-Infinity" : "Infinity") : "\(self)" }
}

extension Bool: PostgreSQLValue {
    public init?(postgreSQLText text: String) {
        guard text == "t" || text == "f" else { return nil }
        self = text == "t"
    }
}

extension UUID: PostgreSQLValue {
    public var postgreSQLText: String { uuidString }
    public init?(postgreSQLText text: String) { self.init(uuidString: text) }
}

extension Decimal: PostgreSQLValue {
    public var postgreSQLText: String { description }
    public init?(postgreSQLText text: String) {
        self.init(string: text, locale: Locale(identifier: "en_US_POSIX"))
    }
}

/// `bytea`.
extension Data: PostgreSQLValue {
    public var postgreSQLText: String { "\\x" + hexadecimal(bytes: self) }

    public init?(postgreSQLText text: String) {
        let digits = Array(text.utf8.dropFirst(2))
        guard text.hasPrefix("\\x"), digits.count.isMultiple(of: 2) else { return nil }
        self.init(capacity: digits.count / 2)
        for start in stride(from: 0, to: digits.count, by: 2) {
            guard let byte = UInt8(String(decoding: digits[start...start + 1], as: UTF8.self), radix: 16) else {
                return nil
            }
            append(byte)
        }
    }
}

/// `timestamptz`, with microseconds.
extension Date: PostgreSQLValue {
    public var postgreSQLText: String {
        let microseconds = (timeIntervalSince1970 * 1_000_000).rounded()
        let seconds = (microseconds / 1_000_000).rounded(.down)
        let rest = Int(microseconds - seconds * 1_000_000)
        let day = Date(timeIntervalSince1970: seconds).formatted(
            .iso8601.year().month().day().time(includingFractionalSeconds: false))
        return "\(day).\(String("\(1_000_000 + rest)".dropFirst()))+00"
    }

    /// Expects the session's time zone to be UTC, as it is in a read model.
    public init?(postgreSQLText text: String) {
        let parts = text.replacing(" ", with: "T").split(separator: "+", maxSplits: 1)
        guard parts.count == 2, parts[1] == "00" else { return nil }
        let halves = parts[0].split(separator: ".", maxSplits: 1)
        guard let whole = try? Date("\(halves[0])Z", strategy: .iso8601) else { return nil }
        let fraction = halves.count == 2 ? Double("0.\(halves[1])") : 0
        guard let fraction else { return nil }
        self = whole.addingTimeInterval(fraction)
    }
}
