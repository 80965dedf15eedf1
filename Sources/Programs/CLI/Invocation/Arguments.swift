package import ArgumentParser
import Foundation
import HoldfastJSON
import HoldfastPrimitives

/// A whole number in an option, a variable or a file: `1000`, `+5`, `-3`, and, as in JSON, `1e3` or `10.0`.
///
/// Fractions and numbers that do not fit are errors, never rounded.
enum WholeNumber {
    static func parse<Value: FixedWidthInteger & Decodable>(_ text: String, as _: Value.Type) -> Value? {
        if let value = Value(text) { return value }
        let isPlus = text.hasPrefix("+")
        let digits = isPlus ? text.dropFirst() : text[...]
        // JSON would allow white space around it.
        guard let first = digits.utf8.first, let last = digits.utf8.last,
            (first == 0x2D && !isPlus) || (0x30...0x39).contains(first),
            (0x30...0x39).contains(last)
        else { return nil }
        return try? JSON.decode(Value.self, from: Array(digits.utf8))
    }

    /// For an option's `transform`.
    static func option<Value: FixedWidthInteger & Decodable>(_ text: String) throws -> Value {
        try parse(text, in: Value.min...Value.max)
    }

    fileprivate static func parse<Value: FixedWidthInteger & Decodable>(_ text: String, in range: ClosedRange<Value>)
        throws -> Value
    {
        if let value = parse(text, as: Value.self), range.contains(value) { return value }
        throw ValidationError("it must be a whole number from \(range.lowerBound) to \(range.upperBound).")
    }
}

/// Options whose value is a `WholeNumber`.
extension Option {
    package init(
        wrappedValue: Value, number help: String, valueName: String = "n",
        in range: ClosedRange<Value> = Value.min...Value.max
    ) where Value: FixedWidthInteger & Decodable & Sendable {
        self.init(wrappedValue: wrappedValue, help: ArgumentHelp(help, valueName: valueName)) {
            (text: String) throws -> Value in
            try WholeNumber.parse(text, in: range)
        }
    }

    package init<Number: FixedWidthInteger & Decodable & Sendable>(
        number help: String, in range: ClosedRange<Number> = Number.min...Number.max
    ) where Value == Number? {
        self.init(help: ArgumentHelp(help, valueName: "n")) { (text: String) throws -> Number in
            try WholeNumber.parse(text, in: range)
        }
    }
}

extension NameSpecification {
    /// The names of the option that takes an idempotency key.
    static var idempotencyKey: Self { [.customLong("key"), .customLong("request-id")] }
}

/// A time on the command line, in seconds: `10`, `0.5`.
package struct Seconds: ExpressibleByArgument, Hashable, Sendable {
    var value: Double

    init(_ value: Double) { self.value = value }

    /// Positive and at most a year, so that sums of times never overflow.
    package init?(argument: String) {
        // Plain digits only, not `0x1p3` or `infinity`.
        guard argument.utf8.allSatisfy({ (0x30...0x39).contains($0) || "+-.eE".utf8.contains($0) }),
            let value = Double(argument), value > 0, value <= 31_536_000
        else { return nil }
        self.value = value
    }

    package var duration: Duration { .milliseconds(Int64(value * 1_000)) }
    package var defaultValueDescription: String { value == value.rounded() ? "\(Int(value))" : "\(value)" }
}

/// A length of time on the command line: `90s`, `10m`, `2h`, `3d`.
struct Period: Hashable, CustomStringConvertible {
    let seconds: Int64

    private static let units: [(letter: Character, seconds: Int64)] = [
        ("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1),
    ]
    /// A century: longer times are probably typing errors.
    private static let secondsMax: Int64 = 3_155_760_000

    init(seconds: Int64) { self.seconds = seconds }

    init?(_ text: String) {
        let digits = text.dropLast()
        guard let unit = Self.units.first(where: { $0.letter == text.last })?.seconds,
            digits.utf8.allSatisfy({ (0x30...0x39).contains($0) }), let count = Int64(digits),
            count <= Self.secondsMax / unit
        else { return nil }
        seconds = count * unit
    }

    /// In the largest unit that needs no fraction.
    var description: String {
        Self.units.first { seconds % $0.seconds == 0 }.map { "\(seconds / $0.seconds)\($0.letter)" } ?? ""
    }
}

/// A time on the command line: ISO 8601, a date, or how long ago: `90s`, `10m`, `2h`, `3d`.
struct PastMoment: Hashable {
    let time: WallTime

    init(_ text: String, now: Date, day end: WallTime.DayEnd) throws(ValidationError) {
        if let time = WallTime(timeOrDate: text, end) {
            self.time = time
            return
        }
        guard let ago = Period(text) else {
            throw ValidationError(
                "it must be a date (2026-03-01), an ISO 8601 time with its zone (2026-03-01T12:00:00Z), or how "
                    + "long ago it was: 90s, 10m, 2h or 3d.")
        }
        time = WallTime(milliseconds: Int64((now.timeIntervalSince1970 * 1_000).rounded()) - ago.seconds * 1_000)
    }
}

extension [String: String] {
    /// An environment variable; an empty one counts as not set.
    func nonEmpty(_ name: String) -> String? { self[name].flatMap { $0.isEmpty ? nil : $0 } }
}
