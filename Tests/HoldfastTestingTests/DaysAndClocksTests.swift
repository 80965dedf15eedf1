import Foundation
import Holdfast
import HoldfastTesting
import TestSupport
import Testing

/// The entity of the article *Days and clocks*: 100 units a day, where a day is the customer's.
private struct Meter: Entity {
    static let kind = "meter"
    static let commands: Commands<Self> = ["use": Use.self, "remind": Remind.self, "ring": Ring.self]

    var day = ""
    var used = 0

    enum Event: Codable, Hashable, Sendable { case dayBegan(day: String), used(units: Int) }
    enum Denial: Error, Codable, Hashable { case unknownZone, overQuota }

    mutating func apply(_ event: Event) {
        switch event {
        case .dayBegan(let day): (self.day, used) = (day, 0)
        case .used(let units): used += units
        }
    }

    /// Replies with the units that are left today.
    struct Use: Command {
        var units: UInt8
        var zone: String

        func decide(_ meter: Meter, in context: Context) throws(Denial) -> Decision<Event, Int> {
            guard let today = context.now.day(in: zone) else { throw .unknownZone }
            let isNewDay = today > meter.day
            let left = 100 - (isNewDay ? 0 : meter.used) - Int(units)
            guard left >= 0 else { throw .overQuota }
            if isNewDay { return Decision(.dayBegan(day: today), .used(units: Int(units)), reply: left) }
            return Decision(.used(units: Int(units)), reply: left)
        }
    }

    struct Remind: Command {
        var cron: String
        var zone: String

        func decide(_ meter: Meter) -> Decision<Event, Done> {
            Decision().at(cron: cron, in: zone, as: "reminder", send: Ring())
        }
    }

    struct Ring: OwnCommand {
        func decide(_ meter: Meter) -> Decision<Event, Done> { Decision() }
    }
}

@Suite(.queued) struct DaysAndClocksTests {
    @Test func `the quota begins again at midnight in Tokyo`() throws {
        let meter = EntityTester<Meter>()
        meter.context.now = try #require(Moment(iso8601: "2026-12-31T23:59:00+09:00"))
        #expect(try meter.send(Meter.Use(units: 100, zone: "Asia/Tokyo")) == 0)
        #expect(throws: Meter.Denial.overQuota) { try meter.send(Meter.Use(units: 1, zone: "Asia/Tokyo")) }
        meter.context.now += .minutes(1)
        #expect(try meter.send(Meter.Use(units: 1, zone: "Asia/Tokyo")) == 99)
        #expect(meter.newestEvents == [.dayBegan(day: "2027-01-01"), .used(units: 1)])
    }

    @Test(arguments: [
        ("2026-12-31T14:59:59.999Z", "Asia/Tokyo", "2026-12-31"), ("2026-12-31T15:00:00Z", "Asia/Tokyo", "2027-01-01"),
        ("2026-01-15T22:30:00Z", "Europe/Berlin", "2026-01-15"),
        ("2026-07-15T22:30:00Z", "Europe/Berlin", "2026-07-16"),
        ("2028-03-01T07:59:59Z", "America/Los_Angeles", "2028-02-29"),
        ("1969-12-31T23:59:59.999Z", "UTC", "1969-12-31"),
    ])
    func `the day follows the zone and its daylight saving`(time: String, zone: String, day: String) {
        #expect(Moment(iso8601: time)?.day(in: zone) == day)
    }

    @Test func `an unknown zone and a year without four digits have no day`() throws {
        for zone in ["Mars/Olympus", ""] { #expect(Moment(milliseconds: 0).day(in: zone) == nil) }
        for far in [Int64.min, .max] { #expect(Moment(milliseconds: far).day(in: "UTC") == nil) }
        #expect(try #require(Moment(iso8601: "9999-12-31T23:00:00Z")).day(in: "Asia/Tokyo") == nil)
    }

    @Test(arguments: ["", "2026-12-31", "2026-12-31T12:00:00", "2026-02-30T12:00:00Z"])
    func `a text without a valid date, time and zone is no moment`(text: String) {
        #expect(Moment(iso8601: text) == nil)
    }

    @Test func `a moment survives the conversion to a date and back`() {
        #expect(Date(Moment(milliseconds: 1_500)) == Date(timeIntervalSince1970: 1.5))
        for start: Int64 in [-500, 1_798_729_200_000] {
            let moments = (start..<start + 1_000).map { Moment(milliseconds: $0) }
            #expect(moments.map { Moment(Date($0)) } == moments)
        }
    }

    @Test func `a date beyond the range of moments saturates`() {
        let moments = [-1e300, 1e300, .infinity, .nan].map { Moment(Date(timeIntervalSince1970: $0)).milliseconds }
        #expect(moments == [.min, .max, .max, .max])
    }

    @Test func `several events keep their order beside a reply`() {
        #expect(Decision(1, 2, 3, 4, reply: "done") == Decision(events: [1, 2, 3, 4], reply: "done"))
    }

    @Test func `a caller's invalid cron expression or zone is a malformed request`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Meter.self]) { cluster in
            let meter = try await cluster.entities(Meter.self)["ann"]
            for (cron, zone, reason) in [
                ("61 * * * *", "UTC", "minute"), ("0 3 30 2 *", "UTC", "never due"),
                ("0 3 * * *", "Mars/Olympus", "no time zone"),
            ] {
                let error = await #expect(throws: CommandError<Never>.self) {
                    try await meter.send(Meter.Remind(cron: cron, zone: zone))
                }
                #expect(
                    error?.notCommitted?.code == .malformed && error?.notCommitted?.message.contains(reason) == true)
            }
            try await meter.send(Meter.Remind(cron: "0 3 * * *", zone: "Asia/Tokyo"))
        }
    }
}
