import HoldfastPrimitives

/// The schedule of a repeating timer: a cron expression in a time zone.
///
/// The rules of time zones differ between builds of a program. So only a shard's owner uses them, and records the time
/// until the next run.
package struct Schedule: Codable, Hashable, Sendable {
    package var cron: String
    package var zone: String

    /// The first time after `now`. After the year 9999 it is the largest moment.
    ///
    /// A time is due when the clocks first show it or a later one. An expression for every hour also runs in an hour
    /// that a clock change repeats.
    /// - Throws: `.malformed` for an expression that cannot be read or is never due, and for an unknown zone.
    package func next(after now: Moment) throws(Failure) -> Moment {
        let expression = try CronExpression(cron)
        let clocks = try ZoneClocks(zone)
        let time = CalendarTime.floored(now.milliseconds, by: 1_000).quotient
        guard CalendarTime.plainSeconds.contains(time) else { return Moment(milliseconds: .max) }
        guard
            let due = expression.isForEveryHour
                ? clocks.nextPassing(expression, after: time) : clocks.nextShown(expression, after: time)
        else {
            throw Failure(.malformed, "the cron expression “\(cron)” is never due: there is no such day")
        }
        return Moment(milliseconds: due * 1_000)
    }
}

/// The local time of a time zone. Times are seconds since 1970, in UTC or in local time.
private struct ZoneClocks {
    /// Seconds ahead of UTC.
    let offset: (_ time: Int64) -> Int64

    init(_ zone: String) throws(Failure) {
        let rules = TimeZones.self as Any.Type as? any TimeZoneRules.Type
        guard let offset = zone == "UTC" ? { _ in 0 } : rules?.offset(of: zone) else {
            throw Failure(.malformed, "there is no time zone “\(zone)”; they have names such as Europe/Berlin and UTC")
        }
        self.offset = offset
    }

    /// When local time next reaches what the expression wants, for the first time.
    func nextShown(_ expression: CronExpression, after time: Int64) -> Int64? {
        var shown = time + offset(time)
        while let wanted = expression.next(after: shown) {
            let due = first(showing: wanted)
            if due > time { return due }
            // The clocks have been set back since.
            shown = wanted
        }
        return nil
    }

    /// When local time next reaches what the expression wants, also if it is repeated.
    func nextPassing(_ expression: CronExpression, after time: Int64) -> Int64? {
        guard let wanted = expression.next(after: time + offset(time)) else { return nil }
        let due = wanted - offset(time)
        guard offset(due) != offset(time) else { return due }
        let change = change(between: time, due)
        return expression.next(after: change + offset(change) - 1).map { $0 - offset(change) }
    }

    /// When local time first reaches `wall`.
    private func first(showing wall: Int64) -> Int64 {
        // The offsets before and after a change of the clocks, if there is one: no zone is a day off UTC.
        let old = offset(wall - 86_400)
        let new = offset(wall + 86_400)
        for offset in [old, new] where self.offset(wall - offset) == offset { return wall - offset }
        return change(between: wall - max(old, new), wall - min(old, new))
    }

    /// The time of a clock change, in a span with exactly one.
    private func change(between start: Int64, _ end: Int64) -> Int64 {
        var before = start
        var after = end
        while after - before > 1 {
            let middle = before + (after - before) / 2
            if offset(middle) == offset(start) { before = middle } else { after = middle }
        }
        return after
    }
}

/// The rules of time zones. Core has none: `HoldfastClient` makes this conform to `TimeZoneRules`.
package enum TimeZones {}

/// A source of time zone rules.
package protocol TimeZoneRules {
    /// How many seconds the zone's clocks are ahead of UTC at a time in seconds since 1970; nil if there is no such
    /// zone.
    static func offset(of zone: String) -> ((_ time: Int64) -> Int64)?
}

/// Minutes of the calendar, by the five fields of cron: minute, hour, day of the month, month, weekday.
///
/// A field is `*` or a list of numbers and ranges: `0,30`, `9-17`, `*/15`, `10-50/20`. Months and weekdays have names
/// as well: `JAN`, `MON-FRI`; 0 and 7 are Sunday. Where both the day and the weekday are restricted, one of them is
/// enough; a field that begins with `*` restricts nothing in that sense.
/// - SeeAlso: crontab(5)
struct CronExpression: Hashable, Sendable {
    // Each value is a bit.
    private var minutes: UInt64
    private var hours: UInt64
    private var days: UInt64
    private var months: UInt64
    private var weekdays: UInt64
    private var isEitherDayEnough: Bool

    /// - Throws: `.malformed`, with the field that is wrong.
    init(_ text: String) throws(Failure) {
        let parts = text.split { $0 == " " || $0 == "\t" }
        guard parts.count == 5 else {
            throw Failure(
                .malformed,
                "the cron expression “\(text)” has \(parts.count) fields and not five: minute, hour, day, month, weekday"
            )
        }
        func values(_ position: Int, _ field: CronField) throws(Failure) -> UInt64 {
            do throws(CronField.Flaw) { return try field.values(of: parts[position]) } catch {
                throw Failure(
                    .malformed, "the \(field.name) of the cron expression “\(text)” is wrong: \(error.reason)")
            }
        }
        minutes = try values(0, .minute)
        hours = try values(1, .hour)
        days = try values(2, .day)
        months = try values(3, .month)
        weekdays = try values(4, .weekday)
        isEitherDayEnough = !parts[2].hasPrefix("*") && !parts[4].hasPrefix("*")
    }

    var isForEveryHour: Bool { hours == 1 << 24 - 1 }

    /// Each 29 February falls on every weekday within 40 years.
    private static let daysMax: Int64 = 41 * 366

    /// The first matching minute after `time`; nil if there is none, as for `0 0 30 2 *`.
    ///
    /// Both are seconds since 1970 in local time.
    func next(after time: Int64) -> Int64? {
        let (today, second) = CalendarTime.floored(time, by: 86_400)
        for day in today...today + Self.daysMax where isDue(day: day) {
            for minute in (day == today ? second / 60 + 1 : 0)..<1_440
            where hours.has(minute / 60) && minutes.has(minute % 60) {
                return day * 86_400 + minute * 60
            }
        }
        return nil
    }

    private func isDue(day: Int64) -> Bool {
        let date = CalendarTime.date(daysSince1970: day)
        guard months.has(date.month) else { return false }
        // 1970 began on a Thursday.
        let isDate = days.has(date.day)
        let isWeekday = weekdays.has(CalendarTime.floored(day + 4, by: 7).remainder)
        return isEitherDayEnough ? isDate || isWeekday : isDate && isWeekday
    }
}

extension UInt64 {
    fileprivate func has(_ bit: Int64) -> Bool { self >> UInt64(bit) & 1 == 1 }
}

/// The values that one field of a cron expression allows.
private struct CronField {
    let name: String
    let range: ClosedRange<Int>
    /// Names of the values, from the first on.
    var names: [String] = []

    static let minute = CronField(name: "minute", range: 0...59)
    static let hour = CronField(name: "hour", range: 0...23)
    static let day = CronField(name: "day", range: 1...31)
    static let month = CronField(
        name: "month", range: 1...12,
        names: ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"])
    static let weekday = CronField(
        name: "weekday", range: 0...7, names: ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN"])

    struct Flaw: Error { var reason: String }

    func values(of text: Substring) throws(Flaw) -> UInt64 {
        var values: UInt64 = 0
        for item in text.split(separator: ",", omittingEmptySubsequences: false) {
            let parts = item.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            let span = try span(parts[0])
            var step = 1
            if parts.count > 1 {
                guard parts[0] == "*" || parts[0].contains("-") else {
                    throw Flaw(reason: "the step of “\(item)” needs a range, as in */\(parts[1])")
                }
                guard let number = Self.number(parts[1]), (1...range.upperBound).contains(number) else {
                    throw Flaw(reason: "the step of “\(item)” is not from 1 to \(range.upperBound)")
                }
                step = number
            }
            for value in stride(from: span.lowerBound, through: span.upperBound, by: step) {
                values |= 1 << UInt64(value)
            }
        }
        // 7 is Sunday, as 0 is.
        return range.upperBound == 7 ? (values | values >> 7) & 0x7F : values
    }

    private func span(_ text: Substring) throws(Flaw) -> ClosedRange<Int> {
        if text == "*" { return range }
        let ends = text.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        let first = try value(ends[0], last: false)
        guard ends.count > 1 else { return first...first }
        let last = try value(ends[1], last: true)
        guard first <= last else { throw Flaw(reason: "“\(text)” ends before it begins") }
        return first...last
    }

    /// - Parameter last: of a range: `FRI-SUN` ends with the Sunday that follows.
    private func value(_ text: Substring, last: Bool) throws(Flaw) -> Int {
        let name = text.uppercased()
        if let position = last ? names.lastIndex(of: name) : names.firstIndex(of: name) {
            return range.lowerBound + position
        }
        guard let number = Self.number(text), range.contains(number) else {
            throw Flaw(
                reason: "“\(text)” is not from \(range.lowerBound) to \(range.upperBound)"
                    + (names.isEmpty ? "" : ", or a name such as \(names[1])"))
        }
        return number
    }

    private static func number(_ text: Substring) -> Int? {
        guard (1...2).contains(text.utf8.count), text.utf8.allSatisfy({ (0x30...0x39).contains($0) }) else {
            return nil
        }
        return Int(text)
    }
}
