import HoldfastEntities
import TestSupport
import Testing

@Suite(.queued) struct DurationTests {
    @Test func `minutes and days convert to seconds, up to the ends of the range`() {
        #expect(Duration.minutes(15) == .seconds(900) && Duration.days(-2) == .seconds(-172_800))
        #expect(Duration.days(UInt64.max) == .seconds(Int64.max) && Duration.minutes(Int.min) == .seconds(Int64.min))
    }

    @Test func `an application's function of the same name wins`() {
        #expect(Duration.hours(2) == .zero)
        #expect(Duration.hours(2 as Int) == .seconds(7_200))
    }
}

extension Duration {
    fileprivate static func hours(_ count: Double) -> Duration { .zero }
}
