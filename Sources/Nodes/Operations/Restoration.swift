import Foundation
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
package import HoldfastJournal
package import HoldfastNode
package import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

/// Writes a new journal from another one: the same shards, entries, indexes, terms and times, with a single member.
///
/// Entries that changed a shard's members are replaced by ones with the new node, so all later checksums are
/// recomputed. Of the old directory only the kinds are kept.
package struct Restoration {
    package struct Summary: Encodable {
        package var cluster: String
        package var shards = 0
        package var entries = 0
        /// Shards that start empty.
        package var missing: [String] = []
        /// With `--until`: how many later records were omitted, in how many shards, and from which times.
        package var leftOut: Int?
        package var leftOutShards: Int?
        package var leftOutFrom: String?
        package var leftOutTo: String?
        /// Records with a later time that were kept, as a later entry has an earlier time: a clock was ahead.
        package var clockAhead: Int?
        /// With `--until`: messages that were on their way at that moment, and whose sender was erased later.
        package var lostMessages: [LostMessage]?
        /// With `--erasures`: how many entities were omitted.
        package var erased: Int?
        /// With `--erasures`: listed entities that are restored all the same.
        package var notErased: [NotErased]?

        /// Handlers that were paused, and still are; nil for none.
        package var pausedEffects: [String]?
        /// Shards that were pinned to a node of the old cluster; nil for none.
        package var unpinned: [String]?

        /// Names the receiver, and when the message arrived in the old cluster.
        package struct LostMessage: Encodable, Equatable {
            package var kind: String
            package var id: String
            package var arrivedAt: String
        }

        package struct NotErased: Encodable {
            package var kind: String
            package var id: String
            package var reason: String
        }
    }

    private let source: JournalReader
    private let old: DirectoryState
    private let replicas: [String: ShardStatus]
    /// The end of each shard; empty without `--until`.
    private let points: [GroupID: RestorePoint]
    package private(set) var summary = Summary(cluster: "")
    private let erasures: ErasureList?

    package init(_ source: JournalReader, until: WallTime?, erasures: ErasureList? = nil) throws {
        self.source = source
        self.erasures = erasures
        if erasures != nil { summary.erased = 0 }
        old = try source.replayDirectory()
        var replicas: [String: ShardStatus] = [:]
        for shard in try source.shards() where shard.group != .directory { replicas[shard.shard] = shard }
        self.replicas = replicas
        summary.missing = old.shards.map(\.name).filter { replicas[$0] == nil }
        points =
            try until.map { try Self.points(of: replicas.values.sorted { $0.group < $1.group }, in: source, until: $0) }
            ?? [:]
        summary.shards = old.shards.count
        if !old.pausedEffects.isEmpty { summary.pausedEffects = old.pausedEffects }
        let pinned = old.shards.filter { $0.pinnedLeader != nil }
        if !pinned.isEmpty { summary.unpinned = pinned.map(\.name) }
        guard until != nil else { return }
        let short = points.values.filter { $0.leftOut > 0 }
        summary.leftOut = short.reduce(0) { $0 + $1.leftOut }
        summary.leftOutShards = short.count
        summary.leftOutFrom = short.compactMap(\.leftOutTimes?.lowerBound).min().map(Self.text)
        summary.leftOutTo = short.compactMap(\.leftOutTimes?.upperBound).max().map(Self.text)
        summary.clockAhead = points.values.reduce(0) { $0 + $1.ahead }
        let lost = try lostMessages()
        if !lost.isEmpty { summary.lostMessages = lost }
    }

    /// - Throws: `.refused` if the source lacks shards.
    package func requireAllShards(otherwise advice: String) throws(OperationFailure) {
        if summary.missing.isEmpty { return }
        throw OperationFailure(
            .refused, "shards-missing",
            "the backup lacks \(counted(summary.missing.count, "shard")) that had no replica on its node: "
                + "\(Problem.list(summary.missing)). \(advice)")
    }

    private static func text(_ time: WallTime) -> String { Timestamp.iso8601(milliseconds: time.milliseconds) }

    /// - Throws: `.refused`, with the earliest possible moment, if a shard was trimmed after the requested one.
    private static func points(of replicas: [ShardStatus], in source: JournalReader, until: WallTime) throws
        -> [GroupID: RestorePoint]
    {
        var points: [GroupID: RestorePoint] = [:]
        var trimmed: [ShardStatus] = []
        for replica in replicas {
            let isTrimmed = replica.firstIndex > LogIndex(1)
            if isTrimmed { trimmed.append(replica) }
            let start = isTrimmed ? try source.checkpoint(of: replica.group)?.point.index : nil
            points[replica.group] = try RestorePoint(of: replica, in: source, until: until, checkpoint: start)
        }
        // A trimmed shard without records has no time of its own, so use the others'.
        let newest = points.values.compactMap(\.newest).max()
        let starts = trimmed.map { ($0.shard, points[$0.group]?.earliest ?? newest ?? until) }
        guard let latest = starts.max(by: { $0.1 < $1.1 }), latest.1 > until else { return points }
        throw OperationFailure(
            .refused, "too-early",
            "\(latest.0) is trimmed (--retain), so it cannot go back before its checkpoint: the states of earlier "
                + "moments are gone, even where their events are kept. The oldest moment that this journal can be "
                + "restored to is \(text(latest.1)). Nothing was made; restore an earlier backup.")
    }

    /// - Parameters:
    ///   - folder: must not exist.
    ///   - progress: called now and then with the number of entries written.
    package mutating func write(to folder: String, progress: (Int64) -> Void = { _ in }) throws {
        try NewCluster.make(in: folder) { file, cluster in
            (summary.cluster, summary.shards) = (cluster.description, 0)
            let new = try NewCluster.write(
                to: file, cluster, kinds: old.kinds, pausedEffects: old.pausedEffects, after: old)
            for shard in new.shards { try write(shard, to: file, progress) }
        }
    }

    /// A sender's erased entries do not show what it sent, but the omitted entries of the receivers do.
    private func lostMessages() throws -> [Summary.LostMessage] {
        var senders: [(shard: ShardID, eraser: LogEraser)] = []
        for replica in replicas.values where points[replica.group]?.hasLaterErasures == true {
            guard let shard = ShardID(replica.shard) else { continue }
            var eraser = LogEraser([], pepper: nil, endsEarly: true)
            let start = replica.firstIndex > LogIndex(1) ? try source.checkpoint(of: replica.group) : nil
            if let start { try eraser.survey(start.state) }
            try survey(replica, after: start, with: &eraser)
            senders.append((shard, eraser))
        }
        var lost: [Summary.LostMessage] = []
        for shard in old.shards where !senders.isEmpty {
            guard let replica = replicas[shard.name], let end = points[replica.group]?.through else { continue }
            try source.forEachBatch(of: replica, from: end.next) { entries in
                for entry in entries where entry.type == .record {
                    guard let record = try? EntryRecord(encoded: entry.payload),
                        senders.contains(where: { $0.eraser.hasLost(record, to: shard.kind, from: $0.shard) })
                    else { continue }
                    let id = String(decoding: record.entity, as: UTF8.self)
                    lost.append(Summary.LostMessage(kind: shard.kind, id: id, arrivedAt: Self.text(record.recordedAt)))
                }
            }
        }
        return lost
    }

    // MARK: A shard

    private mutating func write(_ shard: ShardRecord, to file: JournalFile, _ progress: (Int64) -> Void) throws {
        var batch = WriteBatch()
        batch.createGroup(shard.newGroup)
        summary.shards += 1
        guard let replica = replicas[shard.name] else { return try file.write(batch) }
        var log = NewLog()
        // A log that does not begin with entry 1 needs its checkpoint.
        var checkpoint = try source.checkpoint(of: replica.group)
        var eraser = try eraser(
            of: replica, kind: shard.kind, from: replica.firstIndex > LogIndex(1) ? checkpoint : nil)
        if replica.firstIndex > LogIndex(1) {
            guard var start = checkpoint else {
                throw OperationFailure.corrupt(
                    "\(replica.shard) was trimmed, and its checkpoint is missing. Try another backup.")
            }
            try eraser.strip(&start.state)
            try file.write(batch)
            batch.removeAll()
            log.begin(at: replica.firstIndex)
            try source.forEachBatch(of: replica, from: log.next, through: start.point.index) { read in
                var retained = WriteBatch()
                retained.stage(shard.group, entries: log.retain(read.map { ($0.term, $0.type, eraser.pass($0)) }))
                try file.write(retained)
                summary.entries += read.count
                progress(Int64(summary.entries))
            }
            let hasEntries = replica.firstIndex <= start.point.index
            batch.startLog(shard.group, after: hasEntries ? log.rebased(start) : log.begin(after: start))
            checkpoint = nil
        }
        try file.write(batch)
        try copy(replica, to: shard.group, &log, checkpoint, &eraser, file, progress)
        try append(eraser.records(), to: shard.group, &log, file)
        if eraser.count > 0 { summary.erased? += eraser.count }
    }

    /// Reads a shard's log once, to learn which entities are erased.
    /// - Parameter start: the checkpoint with which a trimmed log begins.
    private mutating func eraser(of replica: ShardStatus, kind: String, from start: WholeCheckpoint?) throws
        -> LogEraser
    {
        let list = erasures?.shards.first { $0.shard == replica.shard }
        var eraser = LogEraser(list?.erased ?? [], pepper: list?.pepper)
        if let start { try eraser.survey(start.state) }
        if let start, list != nil {
            try source.forEachBatch(of: replica, from: replica.firstIndex, through: start.point.index) { entries in
                for entry in entries { eraser.survey(retained: entry) }
            }
        }
        try survey(replica, after: start, with: &eraser)
        for (entity, obstacle) in eraser.kept {
            let reason =
                switch obstacle {
                case .laterEvents: "it has events after the listed erasure, which is from another history"
                case .messagesUnderWay: "it has messages on their way, which would be lost"
                }
            let kept = Summary.NotErased(kind: kind, id: String(decoding: entity, as: UTF8.self), reason: reason)
            summary.notErased = (summary.notErased ?? []) + [kept]
        }
        return eraser
    }

    private func survey(_ replica: ShardStatus, after start: WholeCheckpoint?, with eraser: inout LogEraser) throws {
        let end = points[replica.group]?.through ?? replica.lastIndex
        try source.forEachBatch(of: replica, from: start?.point.index.next ?? LogIndex(1)) { entries in
            for entry in entries { eraser.survey(entry, isCopied: entry.index <= end) }
        }
    }

    private func append(_ records: [[UInt8]], to group: GroupID, _ log: inout NewLog, _ file: JournalFile) throws {
        guard !records.isEmpty else { return }
        let entries = records.map { log.append(term: log.term, .record, $0) }
        var batch = WriteBatch()
        batch.append(group, entries)
        batch.commit(group, entries.last!.index)
        try file.write(batch)
    }

    private mutating func copy(
        _ replica: ShardStatus, to group: GroupID, _ log: inout NewLog, _ checkpoint: WholeCheckpoint?,
        _ eraser: inout LogEraser, _ file: JournalFile, _ progress: (Int64) -> Void
    ) throws {
        try source.forEachBatch(of: replica, from: log.next, through: points[replica.group]?.through) { read in
            var entries: [Entry] = []
            var batch = WriteBatch()
            var due: WholeCheckpoint?
            for entry in read {
                entries.append(log.append(term: entry.term, entry.type, eraser.pass(entry)))
                // A checkpoint with erased entities is not written: the node makes its own when it starts.
                if let checkpoint, checkpoint.point.index == entry.index, !eraser.hasChanged {
                    due = log.rebased(checkpoint)
                }
            }
            batch.hardState(group, term: log.term, vote: nil)
            batch.append(group, entries)
            batch.commit(group, log.next.previous)
            if let due { batch.checkpoint(group, at: due.point, due.state) }
            try file.write(batch)
            summary.entries += entries.count
            progress(Int64(summary.entries))
        }
    }
}

/// The last entry of a shard to restore for a moment in the past.
///
/// A log is ordered, but its times come from different owners' clocks. So the log ends after the last entry with a time
/// before the moment: everything before such an entry happened earlier, whatever its own time is.
struct RestorePoint {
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
    private var lastErasure = LogIndex.zero

    var hasLaterErasures: Bool { lastErasure > through }

    /// - Parameters:
    ///   - checkpoint: the beginning of a trimmed shard; earlier entries cannot be omitted.
    init(of replica: ShardStatus, in source: JournalReader, until: WallTime, checkpoint: LogIndex?) throws {
        self.init(last: replica.lastIndex, until: until, checkpoint: checkpoint)
        try source.forEachBatch(of: replica, from: replica.firstIndex) { read in
            for entry in read where entry.type == .record {
                if !Erasure.all(in: entry).isEmpty { lastErasure = entry.index }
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
            (leftOut, leftOutTimes) = (0, nil)
            return
        }
        if leftOut == 0 { firstLate = index }
        leftOut += 1
        leftOutTimes = leftOutTimes.map { min($0.lowerBound, time)...max($0.upperBound, time) } ?? time...time
    }

    /// The last entry to restore.
    var through: LogIndex { leftOut == 0 ? last : LogIndex(firstLate.rawValue - 1) }
}
