import HoldfastEntities
package import HoldfastJournal
package import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// The last entry of a shard to restore for a moment in the past.
///
/// A log is ordered, but its times come from different owners' clocks. So the log ends after the last entry with a time
/// before the moment: everything before such an entry happened earlier, whatever its own time is.
package struct RestorePoint {
    /// The shard's last entry.
    private let last: LogIndex
    private let until: WallTime
    private let checkpoint: LogIndex?
    /// The first omitted record.
    private var firstLate = LogIndex.zero
    /// How many records are omitted, and from which times.
    private(set) var leftOut = 0
    private(set) var leftOutTimes: ClosedRange<WallTime>?
    /// Records that are kept although their time is later: their owner's clock was ahead.
    private(set) var ahead = 0
    /// The earliest moment that can be restored; nil if no record has a time.
    private(set) var earliest: WallTime?
    private(set) var newest: WallTime?

    /// - Parameters:
    ///   - checkpoint: the beginning of a trimmed shard; earlier entries cannot be omitted.
    ///   - kept: the entries up to this one are restored, whatever their times are.
    package init(
        of replica: ShardStatus, in source: JournalReader, until: WallTime, checkpoint: LogIndex?,
        keeping kept: LogIndex = .zero
    ) throws {
        self.init(last: replica.lastIndex, until: until, checkpoint: checkpoint)
        try source.forEachBatch(of: replica, from: max(replica.firstIndex, kept.next)) { read in
            for entry in read where entry.type == .record {
                // Erased records keep their time.
                add(
                    entry.index,
                    recordedAt: try BlankRecord(entry.payload)?.recordedAt
                        ?? EntryRecord(encoded: entry.payload).recordedAt)
            }
        }
    }

    init(last: LogIndex, until: WallTime, checkpoint: LogIndex?) {
        self.last = last
        self.until = until
        self.checkpoint = checkpoint
    }

    /// Accounts for the next record of the log.
    mutating func add(_ index: LogIndex, recordedAt time: WallTime) {
        newest = max(newest ?? time, time)
        // Before the checkpoint the last time counts, after it the earliest.
        if let checkpoint { earliest = index <= checkpoint ? time : min(earliest ?? time, time) }
        guard time > until else {
            ahead += leftOut
            leftOut = 0
            leftOutTimes = nil
            return
        }
        if leftOut == 0 { firstLate = index }
        leftOut += 1
        leftOutTimes = leftOutTimes.map { min($0.lowerBound, time)...max($0.upperBound, time) } ?? time...time
    }

    /// The last entry to restore.
    package var through: LogIndex { leftOut == 0 ? last : LogIndex(firstLate.rawValue - 1) }
}
