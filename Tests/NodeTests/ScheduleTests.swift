import Holdfast
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastEntities

/// When cron expressions are due, with Foundation's time zone rules.
@Suite(.queued) struct ScheduleTests {
    /// The first times after `start` at which an expression is due.
    private func occasions(_ cron: String, _ zone: String, after start: String, _ count: Int) throws -> [String] {
        var now = Moment(milliseconds: try #require(CalendarTime(start)).seconds * 1_000)
        return try (0..<count).map { _ in
            now = try Schedule(cron: cron, zone: zone).next(after: now)
            return CalendarTime(seconds: now.milliseconds / 1_000, fraction: []).description
        }
    }

    @Test(arguments: [
        ("* * * * *", "2026-12-31T23:58:59Z", ["2026-12-31T23:59:00Z", "2027-01-01T00:00:00Z"]),
        (
            "5,50-58/4 22-23 * * *", "2026-12-18T22:51:00Z",
            ["2026-12-18T22:54:00Z", "2026-12-18T22:58:00Z", "2026-12-18T23:05:00Z"]
        ),
        ("0 9-17/4 * * MON-FRI", "2026-12-18T17:00:00Z", ["2026-12-21T09:00:00Z", "2026-12-21T13:00:00Z"]),
        (
            "0 0 * * fri-sun", "2026-12-18T00:00:00Z",
            ["2026-12-19T00:00:00Z", "2026-12-20T00:00:00Z", "2026-12-25T00:00:00Z"]
        ),
        ("0 0 * * 7", "2026-12-18T00:00:00Z", ["2026-12-20T00:00:00Z", "2026-12-27T00:00:00Z"]),
        ("0 12 31 * *", "2026-12-31T12:00:00Z", ["2027-01-31T12:00:00Z", "2027-03-31T12:00:00Z"]),
        ("0 0 1 JAN,Jul *", "2026-12-18T00:00:00Z", ["2027-01-01T00:00:00Z", "2027-07-01T00:00:00Z"]),
        // On the 13th or on a Friday; on a Monday with an odd date.
        (
            "0 0 13 * FRI", "2026-12-10T00:00:00Z",
            ["2026-12-11T00:00:00Z", "2026-12-13T00:00:00Z", "2026-12-18T00:00:00Z"]
        ),
        (
            "0 0 */2 * MON", "2026-12-01T00:00:00Z",
            ["2026-12-07T00:00:00Z", "2026-12-21T00:00:00Z", "2027-01-11T00:00:00Z"]
        ),
        // Leap days: 2100 has none.
        ("0 0 29 2 *", "2026-12-18T00:00:00Z", ["2028-02-29T00:00:00Z", "2032-02-29T00:00:00Z"]),
        ("0 0 29 2 *", "2096-02-29T00:00:00Z", ["2104-02-29T00:00:00Z"]),
        ("0 0 29 2 */7", "2088-03-01T00:00:00Z", ["2128-02-29T00:00:00Z"]),
    ])
    func `an expression is due at the minutes that it names`(cron: String, start: String, due: [String]) throws {
        #expect(try occasions(cron, "UTC", after: start, due.count) == due)
    }

    @Test(arguments: [
        // The clock jumps from 2:00 to 3:00 at 1:00 UTC.
        (
            "30 2 * * *", "Europe/Berlin", "2026-03-28T00:00:00Z",
            ["2026-03-28T01:30:00Z", "2026-03-29T01:00:00Z", "2026-03-30T00:30:00Z"]
        ),
        ("0,30 2 * * *", "Europe/Berlin", "2026-03-29T00:00:00Z", ["2026-03-29T01:00:00Z", "2026-03-30T00:00:00Z"]),
        (
            "*/20 * * * *", "Europe/Berlin", "2026-03-29T00:20:00Z",
            ["2026-03-29T00:40:00Z", "2026-03-29T01:00:00Z", "2026-03-29T01:20:00Z"]
        ),
        ("30 * * * *", "Europe/Berlin", "2026-03-29T00:00:00Z", ["2026-03-29T00:30:00Z", "2026-03-29T01:30:00Z"]),
        // The clock returns from 3:00 to 2:00 at 1:00 UTC.
        ("30 2 * * *", "Europe/Berlin", "2026-10-24T12:00:00Z", ["2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"]),
        ("0 3 * * *", "Europe/Berlin", "2026-10-24T12:00:00Z", ["2026-10-25T02:00:00Z", "2026-10-26T02:00:00Z"]),
        (
            "30 * * * *", "Europe/Berlin", "2026-10-25T00:00:00Z",
            ["2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z", "2026-10-25T02:30:00Z"]
        ),
        ("*/30 1-2 * * *", "Europe/Berlin", "2026-10-25T00:00:00Z", ["2026-10-25T00:30:00Z", "2026-10-26T00:00:00Z"]),
        ("30 2 * * *", "America/New_York", "2026-03-07T12:00:00Z", ["2026-03-08T07:00:00Z", "2026-03-09T06:30:00Z"]),
        ("30 1 * * *", "America/New_York", "2026-10-31T12:00:00Z", ["2026-11-01T05:30:00Z", "2026-11-02T06:30:00Z"]),
        // Changes by half an hour, and at midnight.
        (
            "45 1 * * *", "Australia/Lord_Howe", "2026-04-04T00:00:00Z",
            ["2026-04-04T14:45:00Z", "2026-04-05T15:15:00Z"]
        ),
        ("0 0 * * *", "America/Havana", "2026-03-07T12:00:00Z", ["2026-03-08T05:00:00Z", "2026-03-09T04:00:00Z"]),
    ])
    func `a time that daylight saving skips is due after the gap, and a repeated one only the first time`(
        cron: String, zone: String, start: String, due: [String]
    ) throws {
        #expect(try occasions(cron, zone, after: start, due.count) == due)
    }

    @Test func `every occurrence is later than the one before, across clock changes`() throws {
        var generator = RandomGenerator(seed: 11)
        for zone in [
            "Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Africa/Casablanca", "Pacific/Apia",
            "Asia/Kathmandu",
        ] {
            for cron in ["*/7 * * * *", "*/7 0-4 * * *", "30 2 * * SUN", "0 0 30 * *"] {
                let schedule = Schedule(cron: cron, zone: zone)
                var now = Moment(
                    milliseconds: Int64.random(in: 1_300_000_000_000...1_900_000_000_000, using: &generator))
                for _ in 0..<300 {
                    let next = try schedule.next(after: now)
                    #expect(next > now && next - now < .seconds(70 * 86_400), "\(cron) in \(zone) after \(now)")
                    #expect(
                        try schedule.next(after: Moment(milliseconds: next.milliseconds - 1)) == next,
                        "\(cron) in \(zone) before \(next)")
                    now = next
                }
            }
        }
        #expect(
            try Schedule(cron: "0 0 * * *", zone: "UTC").next(after: Moment(milliseconds: .max))
                == Moment(milliseconds: .max))
        #expect(
            try Schedule(cron: "0 0 * * *", zone: "Europe/Berlin").next(after: Moment(milliseconds: .min))
                == Moment(milliseconds: .max))
    }

    @Test(arguments: [
        ("", "has 0 fields and not five"), ("@daily", "has 1 fields"), ("0 0 3 * * *", "has 6 fields"),
        ("60 * * * *", "the minute of"), ("* 24 * * *", "the hour of"),
        ("* * 0 * *", "the day of"), ("* * * 13 *", "“13” is not from 1 to 12, or a name such as FEB"),
        ("* * * * 8", "the weekday of"), ("* * * * MONDAY", "“MONDAY” is not"),
        ("5/10 * * * *", "needs a range"), ("*/0 * * * *", "is not from 1 to 59"),
        ("*/90 * * * *", "is not from 1 to 59"), ("* 22-2 * * *", "ends before it begins"),
        ("1,,2 * * * *", "“” is not"), ("-5 * * * *", "“” is not"), ("1-2-3 * * * *", "“2-3” is not"),
        ("** * * * *", "“**” is not"), ("+5 * * * *", "“+5” is not"),
        ("٣ * * * *", "“٣” is not"), ("0 0 30 2 *", "is never due"), ("0 0 31 2,4,6,9,11 *", "is never due"),
    ])
    func `an expression that cannot be read, or is never due, says what is wrong`(cron: String, problem: String) {
        let failure = #expect(throws: Failure.self) {
            _ = try Schedule(cron: cron, zone: "UTC").next(after: Moment(milliseconds: 0))
        }
        #expect(failure?.message.contains(problem) == true, "\(failure?.message ?? "")")
    }

    @Test(arguments: ["", "Berlin", "europe/berlin", "../../etc/passwd", "CEST"])
    func `an unknown time zone is refused, not treated as UTC`(zone: String) {
        let failure = #expect(throws: Failure.self) {
            _ = try Schedule(cron: "* * * * *", zone: zone).next(after: Moment(milliseconds: 0))
        }
        #expect(failure?.message.contains("there is no time zone “\(zone)”") == true)
    }
}
