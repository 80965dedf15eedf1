import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastOperations

@Suite(.queued) struct RestorePointTests {
    /// The restore point of a log with records at the indexes 2, 3, … that have these times.
    private func point(_ times: [Int64], until: Int64, checkpoint: UInt64? = nil, from first: UInt64 = 2)
        -> RestorePoint
    {
        let last = LogIndex(first + UInt64(times.count))
        var point = RestorePoint(
            last: last, until: WallTime(milliseconds: until), checkpoint: checkpoint.map { LogIndex($0) })
        for (offset, time) in times.enumerated() {
            point.add(LogIndex(first + UInt64(offset)), recordedAt: WallTime(milliseconds: time))
        }
        return point
    }

    @Test(arguments: [
        // In order: ends before the first one that is too late.
        ([10, 20, 30, 40], 20, UInt64(3), 2, 0), ([10, 20, 30, 40], 25, 3, 2, 0), ([10, 20], 9, 1, 2, 0),
        ([10, 20], 20, 4, 0, 0), ([], 5, 2, 0, 0),
        // One owner's clock was ahead: entries after its own that are in time are restored, and so are its own.
        ([10, 3_610, 3_620, 30, 40, 50], 40, 6, 1, 2), ([3_610, 20, 3_630, 40], 25, 3, 2, 1),
        ([10, Int64.max, 20], 30, 5, 0, 1),
    ])
    func `a shard is restored up to its last entry before the time, and later ones are counted`(
        times: [Int64], until: Int64, through: UInt64, leftOut: Int, ahead: Int
    ) {
        let point = point(times, until: until)
        #expect(point.through == LogIndex(through) && point.leftOut == leftOut && point.ahead == ahead, "\(point)")
        #expect((point.leftOutTimes != nil) == (leftOut > 0))
    }

    @Test(arguments: [
        // The checkpoint's last record still exists.
        ([50, 60, 70], UInt64(11), Int64(60)), ([50, 60, 55], 11, 55),
        // It does not: the first record after it decides.
        ([50, 60], 9, 50), ([60, 50], 9, 50),
    ])
    func `a trimmed shard can be restored to any moment from its checkpoint on`(
        times: [Int64], checkpoint: UInt64, earliest: Int64
    ) {
        let point = point(times, until: 1_000, checkpoint: checkpoint, from: 10)
        #expect(point.earliest == WallTime(milliseconds: earliest))
        // A restore to that moment includes the checkpoint.
        let first = self.point(times, until: earliest, checkpoint: checkpoint, from: 10)
        #expect(first.through >= LogIndex(checkpoint))
    }

    @Test func `a trimmed shard without a record has no earliest time`() {
        #expect(point([], until: 5, checkpoint: 9, from: 10).earliest == nil)
    }
}
