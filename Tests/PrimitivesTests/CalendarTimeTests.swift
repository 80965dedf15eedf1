import TestSupport
import Testing

@testable import HoldfastPrimitives

@Suite(.queued) struct CalendarTimeTests {
    @Test(arguments: [
        ("1970-01-01T00:00:00Z", Int64(0)), ("2000-02-29T23:59:59Z", 951_868_799),
        ("0000-01-01T00:00:00Z", -62_167_219_200), ("0000-02-29T12:00:00Z", -62_162_078_400),
        ("9999-12-31T23:59:59Z", 253_402_300_799), ("1600-03-01T00:00:00Z", -11_670_912_000),
    ])
    func `a time survives a round trip through text`(text: String, seconds: Int64) {
        #expect(CalendarTime(text) == CalendarTime(seconds: seconds, fraction: []))
        #expect(CalendarTime(seconds: seconds, fraction: []).description == text)
    }

    @Test func `every day has one text`() {
        var seconds = CalendarTime.plainSeconds.lowerBound
        while seconds <= CalendarTime.plainSeconds.upperBound {
            let time = CalendarTime(seconds: seconds, fraction: [0, 5])
            if CalendarTime(time.description) != time { Issue.record("\(time)") }
            seconds += 86_400 * 37 + 3_661
        }
    }

    @Test func `zone offsets are applied, and invalid times are refused`() {
        #expect(CalendarTime("2026-03-01t13:30:00.50+01:30") == CalendarTime(seconds: 1_772_366_400, fraction: [5, 0]))
        for text in [
            "", "2026-03-01", "2026-02-29T00:00:00Z", "2026-03-01T00:00:60Z", "2026-03-01T00:00:00",
            "2026-03-01T00:00:00.Z", "2026-03-01T00:00:00Z ", "+026-03-01T00:00:00Z",
        ] {
            #expect(CalendarTime(text) == nil, "\(text)")
        }
    }
}
