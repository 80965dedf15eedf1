package import HoldfastPrimitives

/// A point in time as a shard knows it: whole milliseconds since 1970-01-01T00:00:00Z. As JSON a number.
///
/// With Foundation, `Date(moment)` and `Moment(date)` convert, and `day(in:)` gives the date in a time zone.
public struct Moment: Hashable, Comparable, Codable, Sendable, CustomStringConvertible {
    /// Since 1970-01-01T00:00:00Z.
    public var milliseconds: Int64

    /// The moment that many milliseconds after 1970-01-01T00:00:00Z.
    public init(milliseconds: Int64) { self.milliseconds = milliseconds }
    package init(_ time: WallTime) { milliseconds = time.milliseconds }

    /// Reads a time with its zone, such as `2026-03-01T12:00:00Z` or `2026-03-01T21:00:00.250+09:00`; nil for any other
    /// text. Digits beyond milliseconds are dropped.
    public init?(iso8601 text: String) {
        guard let time = WallTime(iso8601: text) else { return nil }
        self.init(time)
    }

    /// Reads a number.
    public init(from decoder: any Decoder) throws {
        milliseconds = try decoder.singleValueContainer().decode(Int64.self)
    }

    public func encode(to encoder: any Encoder) throws {
        var value = encoder.singleValueContainer()
        try value.encode(milliseconds)
    }

    public static func < (left: Moment, right: Moment) -> Bool { left.milliseconds < right.milliseconds }

    /// Saturates at the ends of the range.
    public static func + (left: Moment, right: Duration) -> Moment {
        let (sum, isOverflow) = left.milliseconds.addingReportingOverflow(right.wholeMilliseconds)
        return Moment(milliseconds: isOverflow ? (right < .zero ? .min : .max) : sum)
    }

    /// Advances a moment, such as a test's clock: `tester.context.now += .hours(1)`. Saturates.
    public static func += (left: inout Moment, right: Duration) { left = left + right }

    /// The time from `right` to `left`.
    public static func - (left: Moment, right: Moment) -> Duration {
        let (difference, isOverflow) = left.milliseconds.subtractingReportingOverflow(right.milliseconds)
        return .milliseconds(isOverflow ? (left < right ? .min : .max) : difference)
    }

    public var description: String { "\(milliseconds) ms after 1970" }
}

// Disfavored, so that functions of the same names in an application or its libraries win.
extension Duration {
    /// `count` times 60 seconds.
    @_disfavoredOverload
    public static func minutes(_ count: some BinaryInteger) -> Duration { seconds(count, times: 60) }

    /// `count` times 60 minutes.
    @_disfavoredOverload
    public static func hours(_ count: some BinaryInteger) -> Duration { seconds(count, times: 3_600) }

    /// `count` times 24 hours, regardless of clock changes. For a time of day, use a cron expression.
    @_disfavoredOverload
    public static func days(_ count: some BinaryInteger) -> Duration { seconds(count, times: 86_400) }

    /// Saturates, as the count may come from a command.
    private static func seconds(_ count: some BinaryInteger, times unit: Int64) -> Duration {
        let (product, isOverflow) = Int64(clamping: count).multipliedReportingOverflow(by: unit)
        return .seconds(isOverflow ? (count < 0 ? Int64.min : .max) : product)
    }

    /// So that a caller who waits for so many seconds is not early.
    package var secondsRoundedUp: Int64 { components.seconds + (components.attoseconds > 0 ? 1 : 0) }

    /// Saturates.
    package var wholeMilliseconds: Int64 {
        let (whole, isOverflow) = components.seconds.multipliedReportingOverflow(by: 1_000)
        if isOverflow { return components.seconds < 0 ? .min : .max }
        let (sum, isOver) = whole.addingReportingOverflow(components.attoseconds / 1_000_000_000_000_000)
        return isOver ? (whole < 0 ? .min : .max) : sum
    }
}
