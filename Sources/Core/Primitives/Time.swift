/// A point on a node's own monotonic clock, in nanoseconds from an arbitrary start.
///
/// Instants of different nodes, or of one node before and after a restart, cannot be compared.
/// The core never reads a clock: instants come in as parameters.
public struct Instant: Hashable, Comparable, Sendable {
    public var nanoseconds: Int64

    public init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    public static let zero = Instant(nanoseconds: 0)
    public static let distantFuture = Instant(nanoseconds: .max)

    /// Saturates at `distantFuture`.
    public static func + (left: Instant, right: Span) -> Instant {
        let (sum, overflow) = left.nanoseconds.addingReportingOverflow(right.nanoseconds)
        return overflow ? .distantFuture : Instant(nanoseconds: sum)
    }
    public static func - (left: Instant, right: Instant) -> Span {
        let (span, overflow) = left.nanoseconds.subtractingReportingOverflow(right.nanoseconds)
        return Span(nanoseconds: overflow ? (right.nanoseconds < 0 ? .max : .min) : span)
    }
    public static func < (left: Instant, right: Instant) -> Bool { left.nanoseconds < right.nanoseconds }
}

/// A length of time in whole nanoseconds: `Duration` without its 128-bit arithmetic, for the core's hot paths.
///
/// Saturates, as a value from outside may be any.
public struct Span: Hashable, Comparable, Sendable, CustomStringConvertible {
    public var nanoseconds: Int64

    public init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    public static func milliseconds(_ count: Int64) -> Span { Span(nanoseconds: 1_000_000) * count }
    public static func seconds(_ count: Int64) -> Span { Span(nanoseconds: 1_000_000_000) * count }
    public static let zero = Span(nanoseconds: 0)

    public var milliseconds: Int64 { nanoseconds / 1_000_000 }
    public static func * (left: Span, right: Int64) -> Span {
        let (span, overflow) = left.nanoseconds.multipliedReportingOverflow(by: right)
        return Span(nanoseconds: overflow ? ((left.nanoseconds < 0) == (right < 0) ? .max : .min) : span)
    }
    public static func / (left: Span, right: Int64) -> Span { Span(nanoseconds: left.nanoseconds / right) }
    public static func + (left: Span, right: Span) -> Span {
        let (span, overflow) = left.nanoseconds.addingReportingOverflow(right.nanoseconds)
        return Span(nanoseconds: overflow ? (left.nanoseconds < 0 ? .min : .max) : span)
    }
    public static func < (left: Span, right: Span) -> Bool { left.nanoseconds < right.nanoseconds }
    public var description: String { "\(Double(nanoseconds) / 1e6) ms" }
}

/// The wall clock's time in milliseconds since 1970-01-01T00:00:00Z. Clocks differ between nodes, so safety never rests
/// on it.
public struct WallTime: Hashable, Comparable, Sendable {
    public var milliseconds: Int64

    public init(milliseconds: Int64) { self.milliseconds = milliseconds }
    public static let zero = WallTime(milliseconds: 0)
    public static func < (left: WallTime, right: WallTime) -> Bool { left.milliseconds < right.milliseconds }

    /// Saturates.
    public static func + (left: WallTime, right: Span) -> WallTime {
        let (sum, isOverflow) = left.milliseconds.addingReportingOverflow(right.milliseconds)
        return WallTime(milliseconds: isOverflow ? (right < .zero ? .min : .max) : sum)
    }

    /// Saturates.
    public static func - (left: WallTime, right: WallTime) -> Span {
        let (difference, isOverflow) = left.milliseconds.subtractingReportingOverflow(right.milliseconds)
        return .milliseconds(isOverflow ? (left < right ? .min : .max) : difference)
    }
}

/// Points in time as text.
package enum Timestamp {
    /// `2026-03-01T12:00:00.123Z`. Any 64-bit number has a text; before year 0 and after 9999 the year has a sign or
    /// more digits.
    package static func iso8601(milliseconds: Int64) -> String {
        let (seconds, fraction) = CalendarTime.floored(milliseconds, by: 1_000)
        return CalendarTime(
            seconds: seconds, fraction: [fraction / 100, fraction / 10 % 10, fraction % 10].map { UInt8($0) }
        ).description
    }
}

extension WallTime {
    /// A time with its zone in ISO 8601 or RFC 3339: `2026-03-01T12:00:00Z`, `…00.123Z`, `…00+01:00`; nil for anything
    /// else.
    ///
    /// Fractions beyond milliseconds are truncated, as recorded times have none.
    package init?(iso8601 text: String) {
        guard let time = CalendarTime(text) else { return nil }
        let milliseconds = (time.fraction + [0, 0, 0]).prefix(3).reduce(0) { $0 * 10 + Int64($1) }
        self.init(milliseconds: time.seconds * 1_000 + milliseconds)
    }

    /// The millisecond of its day in UTC for which a date stands. A range of dates includes both of its days.
    package enum DayEnd: String {
        case first = "T00:00:00Z"
        case last = "T23:59:59.999Z"
    }

    /// What a person gives as a time: one with its zone, which may be `+01` as in PostgreSQL, or a date.
    package init?(timeOrDate text: String, _ end: DayEnd) {
        guard let time = [text, text + end.rawValue, text + ":00"].lazy.compactMap({ WallTime(iso8601: $0) }).first
        else { return nil }
        self = time
    }
}

/// A time in UTC as ISO 8601 and RFC 3339 write it, in the Gregorian calendar of all years: `2026-03-01T12:00:00.123Z`.
package struct CalendarTime: Hashable, Sendable, CustomStringConvertible {
    /// Whole seconds since 1970-01-01T00:00:00Z, rounded down.
    package var seconds: Int64
    /// The decimal digits behind the point, each from 0 to 9.
    package var fraction: [UInt8]

    /// The years 0 to 9999, which have four digits.
    package static let plainSeconds: ClosedRange<Int64> = -62_167_219_200...253_402_300_799
    /// Digits behind the point at most: more than any clock has.
    private static let fractionMax = 24

    package init(seconds: Int64, fraction: [UInt8]) {
        self.seconds = seconds
        self.fraction = fraction
    }

    /// Reads a time with its zone: `2026-03-01T12:00:00Z`, `…00.123Z`, `…00+01:00`. Nil for anything else, such as a 30
    /// February: rounding it up would give another time than was meant.
    package init?(_ text: String) {
        var rest = Array(text.utf8)[...]
        func number(_ digits: Int, _ range: ClosedRange<Int>) -> Int? {
            let part = rest.prefix(digits)
            guard part.count == digits, part.allSatisfy({ (0x30...0x39).contains($0) }) else { return nil }
            rest.removeFirst(digits)
            let value = part.reduce(0) { $0 * 10 + Int($1 - 0x30) }
            return range.contains(value) ? value : nil
        }
        func sign(_ signs: String) -> UInt8? {
            guard let first = rest.first, signs.utf8.contains(first) else { return nil }
            rest.removeFirst()
            return first
        }
        guard let year = number(4, 0...9_999), sign("-") != nil, let month = number(2, 1...12), sign("-") != nil,
            let day = number(2, 1...Self.days(of: month, in: year)), sign("Tt ") != nil, let hour = number(2, 0...23),
            sign(":") != nil,
            let minute = number(2, 0...59), sign(":") != nil, let second = number(2, 0...59)
        else { return nil }
        fraction = []
        if sign(".") != nil {
            fraction = rest.prefix { (0x30...0x39).contains($0) }.map { $0 - 0x30 }
            guard (1...Self.fractionMax).contains(fraction.count) else { return nil }
            rest.removeFirst(fraction.count)
        }
        var offset = 0
        guard let zone = sign("Zz+-") else { return nil }
        if zone == UInt8(ascii: "+") || zone == UInt8(ascii: "-") {
            guard let hours = number(2, 0...23), sign(":") != nil, let minutes = number(2, 0...59) else { return nil }
            offset = (hours * 60 + minutes) * (zone == UInt8(ascii: "-") ? -60 : 60)
        }
        guard rest.isEmpty else { return nil }
        seconds =
            Self.daysSince1970(Int64(year), Int64(month), Int64(day)) * 86_400
            + Int64(hour * 3_600 + minute * 60 + second - offset)
    }

    /// With `Z`. Before year 0 and after 9999 the year has a sign or more digits.
    package var description: String {
        let (days, second) = Self.floored(seconds, by: 86_400)
        let (year, month, day) = Self.date(daysSince1970: days)
        var text: [UInt8] = []
        text.reserveCapacity(32)
        func write(_ separator: Unicode.Scalar, _ number: Int64) {
            text.append(UInt8(ascii: separator))
            text.append(UInt8(truncatingIfNeeded: 0x30 + number / 10))
            text.append(UInt8(truncatingIfNeeded: 0x30 + number % 10))
        }
        text += Self.padded(year, 4).utf8
        write("-", month)
        write("-", day)
        write("T", second / 3_600)
        write(":", second / 60 % 60)
        write(":", second % 60)
        if !fraction.isEmpty { text.append(UInt8(ascii: ".")) }
        for digit in fraction { text.append(0x30 + digit) }
        text.append(UInt8(ascii: "Z"))
        return String(decoding: text, as: UTF8.self)
    }

    package static func floored(_ value: Int64, by divisor: Int64) -> (quotient: Int64, remainder: Int64) {
        let (quotient, remainder) = value.quotientAndRemainder(dividingBy: divisor)
        return remainder < 0 ? (quotient - 1, remainder + divisor) : (quotient, remainder)
    }

    package static func padded(_ number: Int64, _ digits: Int) -> String {
        let text = "\(number.magnitude)"
        return (number < 0 ? "-" : "") + String(repeating: "0", count: max(0, digits - text.count)) + text
    }

    // Dates are counted in eras of 400 years, 146,097 days, that begin on a 1 March: the leap day is then a year's
    // last. (Howard Hinnant, chrono-Compatible Low-Level Date Algorithms.)

    package static func date(daysSince1970 days: Int64) -> (year: Int64, month: Int64, day: Int64) {
        let (era, dayOfEra) = floored(days + 719_468, by: 146_097)
        let yearOfEra = (dayOfEra - dayOfEra / 1_460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        // Months from March on have 153 days in five, over and over.
        let monthFromMarch = (5 * dayOfYear + 2) / 153
        let day = dayOfYear - (153 * monthFromMarch + 2) / 5 + 1
        let month = monthFromMarch < 10 ? monthFromMarch + 3 : monthFromMarch - 9
        return (era * 400 + yearOfEra + (month <= 2 ? 1 : 0), month, day)
    }

    private static func daysSince1970(_ year: Int64, _ month: Int64, _ day: Int64) -> Int64 {
        let (era, yearOfEra) = floored(month <= 2 ? year - 1 : year, by: 400)
        let dayOfYear = (153 * (month + (month > 2 ? -3 : 9)) + 2) / 5 + day - 1
        return era * 146_097 + yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear - 719_468
    }

    package static func days(of month: Int, in year: Int) -> Int {
        let isLeap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
        return month == 2 ? (isLeap ? 29 : 28) : [4, 6, 9, 11].contains(month) ? 30 : 31
    }
}

extension Duration {
    package init(_ span: Span) { self = .nanoseconds(span.nanoseconds) }

    /// Whole nanoseconds; saturates at 292 years.
    package var span: Span {
        let (seconds, attoseconds) = components
        let (whole, overflow) = seconds.multipliedReportingOverflow(by: 1_000_000_000)
        return overflow ? Span(nanoseconds: .max / 2) : Span(nanoseconds: whole + attoseconds / 1_000_000_000)
    }
}
