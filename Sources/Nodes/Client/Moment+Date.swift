public import Foundation
public import HoldfastEntities
internal import HoldfastPrimitives

extension Moment {
    /// The millisecond that is nearest to `date`. Saturates at the ends of the range; a date that is not a number gives
    /// the largest moment.
    public init(_ date: Date) {
        let milliseconds = (date.timeIntervalSince1970 * 1_000).rounded()
        self.init(milliseconds: Int64(exactly: milliseconds) ?? (milliseconds < 0 ? .min : .max))
    }

    /// The date that a calendar in a time zone shows at this moment, such as `2026-12-31`. These texts sort by time, and
    /// the first seven characters name the month.
    ///
    /// ```swift
    /// guard let today = context.now.day(in: "Asia/Tokyo") else { throw .unknownZone }
    /// ```
    /// Call it in a command and put the result into the event. Do not call it in `apply`: the rules of time zones
    /// differ between toolchains, so replicas could reach different states.
    /// - Parameter zone: as the tz database names it: `UTC`, `Europe/Berlin`.
    /// - Returns: nil if there is no such zone, or if the year is not between 0 and 9999.
    public func day(in zone: String) -> String? {
        let seconds = CalendarTime.floored(milliseconds, by: 1_000).quotient
        guard CalendarTime.plainSeconds.contains(seconds), let offset = TimeZones.offset(of: zone) else {
            return nil
        }
        let local = seconds + offset(seconds)
        guard CalendarTime.plainSeconds.contains(local) else { return nil }
        return String(CalendarTime(seconds: local, fraction: []).description.prefix { $0 != "T" })
    }
}

extension TimeZones: TimeZoneRules {
    package static func offset(of name: String) -> ((_ time: Int64) -> Int64)? {
        guard let zone = TimeZone(identifier: name) else { return nil }
        return { Int64(zone.secondsFromGMT(for: Date(timeIntervalSince1970: TimeInterval($0)))) }
    }
}

extension Date {
    /// The same point in time: `Date(context.now)`.
    public init(_ moment: Moment) { self.init(timeIntervalSince1970: TimeInterval(moment.milliseconds) / 1_000) }
}
