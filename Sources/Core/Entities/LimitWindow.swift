import HoldfastPrimitives

/// The time for which the limit of a counter or a ledger counts. At the window's end, the balance returns to 0.
///
/// Its length is either `expiresIn` or `per`.
public struct LimitWindow: Codable, Hashable, Sendable {
    /// A period of the UTC calendar.
    public enum Period: String, Codable, CaseIterable, Sendable { case minute, hour, day, month }

    /// The seconds from the command that starts a window to its end.
    public var expiresIn: Int64?
    /// A window ends with the period in which it starts.
    public var per: Period?
    /// The end of the window that is running; nil if none is.
    public var until: Moment?

    /// From one second to 100 years.
    package static let secondsRange: ClosedRange<Int64> = 1...100 * 365 * 86_400

    /// Nil if the command with these members asks for no window.
    package init?(expiresIn: Int64?, per: Period?) {
        guard expiresIn != nil || per != nil else { return nil }
        self.expiresIn = expiresIn
        self.per = per
    }

    /// Why `expiresIn` is invalid; nil if it is valid.
    package var flaw: String? {
        guard let expiresIn else { return nil }
        if per != nil { return "cannot be combined with `per`, as a window has one length" }
        return Self.secondsRange.contains(expiresIn)
            ? nil : "must be 1 to \(Self.secondsRange.upperBound) seconds, not \(expiresIn)"
    }

    /// The end of a window that starts at this time.
    package func end(startingAt now: Moment) -> Moment {
        let day: Int64 = 86_400_000
        func end(of length: Int64) -> Moment {
            now + .milliseconds(length - CalendarTime.floored(now.milliseconds, by: length).remainder)
        }
        switch per {
        case nil: return now + .seconds(expiresIn ?? 0)
        case .minute: return end(of: 60_000)
        case .hour: return end(of: 3_600_000)
        case .day: return end(of: day)
        case .month:
            let today = CalendarTime.date(daysSince1970: CalendarTime.floored(now.milliseconds, by: day).quotient)
            return end(of: day) + .days(Int64(CalendarTime.days(of: Int(today.month), in: Int(today.year))) - today.day)
        }
    }
}

extension Context {
    /// Rejects the only limit of a caller's command if the amount moves away from it. Most likely, the amount lacks its
    /// sign. A message is exempt, because its sender has already committed, and so cannot correct it.
    package func idleLimit(by amount: Int64, min: Int64?, max: Int64?) -> Failure? {
        guard (min == nil) != (max == nil), min == nil ? amount < 0 : amount > 0, !isWork else { return nil }
        return Failure(
            .malformed,
            "`by` is \(amount < 0 ? "negative" : "positive"), so `\(amount < 0 ? "max" : "min")` would have no effect. "
                + "Check the sign. If amounts can have either sign, send both `min` and `max`")
    }
}
