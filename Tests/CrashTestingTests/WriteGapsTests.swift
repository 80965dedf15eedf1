import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct WriteGapsTests {
    private func call(_ group: UInt32, term: UInt64, _ from: Int64, _ to: Int64) -> CounterCall {
        var call = CounterCall(entity: 0, caller: 0, number: 1, by: 1, from: from, to: to)
        (call.group, call.term, call.ending) = (group, term, .answered)
        return call
    }

    private func gaps(_ calls: [CounterCall], _ record: FaultRecord) -> [WriteGaps.Gap] {
        WriteGaps([calls]).gaps([record], of: record.fault)
    }

    private var kill: FaultRecord { FaultRecord(fault: .kill, victims: [0], at: 100, groups: [1]) }

    @Test func `a gap ends with the first acknowledgement under a later term`() {
        let calls = [
            call(1, term: 2, 10, 90), call(1, term: 2, 95, 101), call(1, term: 2, 99, 300), call(1, term: 4, 120, 310),
        ]
        #expect(gaps(calls, kill) == [WriteGaps.Gap(fault: 0, group: 1, nanoseconds: 210)])
    }

    @Test func `an owner that keeps its term has no write gap`() {
        #expect(gaps([call(1, term: 2, 10, 90), call(1, term: 2, 110, 120)], kill) == [])
    }

    @Test func `a shard without later writes has no write gap`() {
        #expect(gaps([call(1, term: 2, 10, 90)], kill) == [])
        #expect(gaps([], kill) == [])
    }

    @Test func `shards of other owners have no write gap`() {
        #expect(gaps([call(2, term: 2, 10, 90), call(2, term: 3, 110, 400)], kill) == [])
    }

    @Test func `when all are killed every shard counts, from the restart on`() {
        var record = FaultRecord(fault: .killall, victims: [0, 1, 2], at: 100)
        record.restartedAt = 250
        let calls = [
            call(1, term: 2, 10, 90), call(2, term: 2, 10, 90), call(1, term: 3, 110, 400), call(2, term: 5, 110, 300),
        ]
        #expect(gaps(calls, record).map(\.nanoseconds) == [150, 50])
    }

    @Test func `the summary of gaps has the median and the maximum`() {
        let spread = Spread(nanoseconds: [5_000_000, 1_000_000, 900_040_000])
        #expect(spread?.median == 5)
        #expect(spread?.worst == 900)
        #expect(spread?.count == 3)
        #expect(Spread(nanoseconds: []) == nil)
    }
}
