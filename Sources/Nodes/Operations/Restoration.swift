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
/// recomputed. Of the old directory only the kinds are kept. A kind may get more shards; see `ShardSplitter`.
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

        /// With `--shards`: the kinds that get more shards.
        package var multiplied: [Multiplied]?

        /// Handlers that were paused, and still are; nil for none.
        package var pausedEffects: [String]?
        /// Shards that were pinned to a node of the old cluster; nil for none.
        package var unpinned: [String]?
        /// Kinds whose states the first start must make, as this program lacks their code; nil for none.
        package var withoutStates: [String]?

        /// Names the receiver, and when the message arrived in the old cluster.
        package struct LostMessage: Encodable, Equatable {
            package var kind: String
            package var id: String
            package var arrivedAt: String
        }

        package struct Multiplied: Encodable {
            package var kind: String
            package var from: Int
            package var to: Int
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
    /// As they are in the new cluster.
    private let kinds: [KindRecord]
    private var splitter: ShardSplitter
    private var entriesRead: Int64 = 0
    private let surveying: OperationProgress

    /// - Parameters:
    ///   - shards: new numbers of shards, by kind.
    ///   - surveying: counts the shards in the passes that `until` and `shards` need before the copy.
    package init(
        _ source: JournalReader, until: WallTime?, erasures: ErasureList? = nil, shards: [String: Int] = [:],
        surveying: @escaping OperationProgress = { _, _ in }
    ) throws {
        self.surveying = surveying
        self.source = source
        self.erasures = erasures
        if erasures != nil { summary.erased = 0 }
        old = try source.replayDirectory()
        kinds = try old.kinds(multiplying: shards)
        let multiplied = zip(old.kinds, kinds).filter { $0.shards != $1.shards }.map {
            Summary.Multiplied(kind: $0.name, from: $0.shards, to: $1.shards)
        }
        splitter = ShardSplitter(Dictionary(uniqueKeysWithValues: multiplied.map { ($0.kind, ($0.from, $0.to)) }))
        if !multiplied.isEmpty { summary.multiplied = multiplied }
        var replicas: [String: ShardStatus] = [:]
        for shard in try source.shards() where shard.group != .directory { replicas[shard.shard] = shard }
        self.replicas = replicas
        summary.missing = old.shards.map(\.name).filter { replicas[$0] == nil }
        let sorted = replicas.values.sorted { $0.group < $1.group }
        points = try until.map { try Self.points(of: sorted, in: source, until: $0, surveying) } ?? [:]
        summary.shards = kinds.reduce(0) { $0 + $1.shards }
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

    /// Refuses impossible numbers of shards at once, as verifying a large backup takes minutes.
    package static func check(shards: [String: Int], in source: JournalReader) throws {
        if !shards.isEmpty { _ = try source.replayDirectory().kinds(multiplying: shards) }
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
    private static func points(
        of replicas: [ShardStatus], in source: JournalReader, until: WallTime, _ progress: OperationProgress
    ) throws -> [GroupID: RestorePoint] {
        var points: [GroupID: RestorePoint] = [:]
        var trimmed: [ShardStatus] = []
        for replica in replicas {
            progress(Int64(points.count), Int64(replicas.count))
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
    ///   - progress: called now and then with the number of the source's entries that are copied.
    package mutating func write(
        to folder: String, _ checkpoints: FirstCheckpoints = FirstCheckpoints(),
        verifying: @escaping OperationProgress = { _, _ in }, progress: (Int64) -> Void = { _ in }
    ) throws {
        if summary.multiplied != nil { try surveyWork() }
        summary.withoutStates = try NewCluster.make(in: folder, checkpoints, verifying: verifying) { file, cluster in
            summary.cluster = cluster.description
            let new = try NewCluster.write(
                to: file, cluster, kinds: kinds, pausedEffects: old.pausedEffects, after: old)
            for shard in old.shards {
                let copies = try splitter.shards(from: shard.id).map { Copy(try new.shard(named: "\($0)")) }
                try write(shard, as: copies, to: file, progress)
            }
        }
    }

    /// Any shard may have messages for a multiplied kind.
    private mutating func surveyWork() throws {
        for (number, shard) in old.shards.enumerated() {
            surveying(Int64(number), Int64(old.shards.count))
            guard let replica = replicas[shard.name] else { continue }
            let start = replica.firstIndex > LogIndex(1) ? try source.checkpoint(of: replica.group) : nil
            var work = try splitter.beginSurvey(of: shard.id, from: start?.state)
            try source.forEachBatch(of: replica, from: start?.point.index.next ?? LogIndex(1)) { entries in
                for entry in entries { splitter.survey(entry, &work) }
            }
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

    /// A shard of the new cluster, while it is written.
    private struct Copy {
        let shard: ShardRecord
        var log = NewLog()

        init(_ shard: ShardRecord) { self.shard = shard }
    }

    /// - Parameter copies: the shards that it becomes.
    private mutating func write(
        _ shard: ShardRecord, as copies: [Copy], to file: JournalFile, _ progress: (Int64) -> Void
    ) throws {
        var (copies, batch) = (copies, WriteBatch())
        for copy in copies { batch.createGroup(copy.shard.newGroup) }
        try file.writeCopy(batch)
        guard let replica = replicas[shard.name] else { return }
        // A log that does not begin with entry 1 needs its checkpoint.
        let isTrimmed = replica.firstIndex > LogIndex(1)
        var checkpoint =
            isTrimmed || !splitter.changes(kind: shard.kind) ? try source.checkpoint(of: replica.group) : nil
        var eraser = try eraser(of: replica, shard.id, from: isTrimmed ? checkpoint : nil)
        if isTrimmed {
            guard var start = checkpoint.take() else {
                throw OperationFailure.corrupt(
                    "\(replica.shard) was trimmed, and its checkpoint is missing. Try another backup.")
            }
            try eraser.strip(&start.state)
            try begin(&copies, of: replica, shard.id, at: start, &eraser, file, progress)
        }
        try copy(replica, shard.id, to: &copies, checkpoint, &eraser, file, progress)
        let records = eraser.records()
        for position in copies.indices { try append(records, to: &copies[position], file) }
        if eraser.count > 0 { summary.erased? += eraser.count }
    }

    /// Writes a trimmed log up to its checkpoint.
    private mutating func begin(
        _ copies: inout [Copy], of replica: ShardStatus, _ shard: ShardID, at start: WholeCheckpoint,
        _ eraser: inout LogEraser, _ file: JournalFile, _ progress: (Int64) -> Void
    ) throws {
        for position in copies.indices { copies[position].log.begin(at: replica.firstIndex) }
        try source.forEachBatch(of: replica, from: replica.firstIndex, through: start.point.index) { read in
            let split = splitter.split(read.map { $0.with(payload: eraser.pass($0)) }, of: shard)
            for position in copies.indices {
                let (group, number) = (copies[position].shard.group, copies[position].shard.number)
                var batch = WriteBatch()
                batch.stage(group, entries: copies[position].log.retain(split.map { $0.content(in: number) }))
                try file.writeCopy(batch)
            }
            count(read, in: copies, progress)
        }
        let hasEntries = replica.firstIndex <= start.point.index
        for position in copies.indices {
            var (own, batch) = (start, WriteBatch())
            own.state = try splitter.split(start.state, of: shard, for: copies[position].shard.number)
            own = hasEntries ? copies[position].log.rebased(own) : copies[position].log.begin(after: own)
            batch.startLog(copies[position].shard.group, after: own)
            try file.writeCopy(batch)
        }
    }

    private mutating func count(_ read: [Entry], in copies: [Copy], _ progress: (Int64) -> Void) {
        summary.entries += read.count * copies.count
        entriesRead += Int64(read.count)
        progress(entriesRead)
    }

    /// Reads a shard's log once, to learn which entities are erased.
    /// - Parameter start: the checkpoint with which a trimmed log begins.
    private mutating func eraser(of replica: ShardStatus, _ shard: ShardID, from start: WholeCheckpoint?) throws
        -> LogEraser
    {
        // The list may be from before or after a multiplication. All numbers of shards are multiples of the first.
        let first = old.kind(shard.kind).map { $0.formerShards?.first ?? $0.shards } ?? 1
        let lists = (erasures?.shards ?? []).filter { list in
            ShardID(list.shard).map { $0.kind == shard.kind && $0.number % first == shard.number % first } ?? false
        }
        var eraser = LogEraser([], pepper: nil)
        for list in lists { eraser.add(list.erased, pepper: list.pepper) }
        if let start { try eraser.survey(start.state) }
        if let start, !lists.isEmpty {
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
            let kept = Summary.NotErased(kind: shard.kind, id: String(decoding: entity, as: UTF8.self), reason: reason)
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

    private func append(_ records: [[UInt8]], to copy: inout Copy, _ file: JournalFile) throws {
        guard !records.isEmpty else { return }
        let entries = records.map { copy.log.append(term: copy.log.term, .record, $0) }
        var batch = WriteBatch()
        batch.append(copy.shard.group, entries)
        batch.commit(copy.shard.group, entries.last!.index)
        try file.writeCopy(batch)
    }

    private mutating func copy(
        _ replica: ShardStatus, _ shard: ShardID, to copies: inout [Copy], _ checkpoint: WholeCheckpoint?,
        _ eraser: inout LogEraser, _ file: JournalFile, _ progress: (Int64) -> Void
    ) throws {
        try source.forEachBatch(of: replica, from: copies[0].log.next, through: points[replica.group]?.through) {
            read in
            var due: WholeCheckpoint?
            let passed = read.map { entry in
                let payload = eraser.pass(entry)
                // A checkpoint with erased entities is not written: `FirstCheckpoints` or the node makes one.
                if checkpoint?.point.index == entry.index, !eraser.hasChanged { due = checkpoint }
                return entry.with(payload: payload)
            }
            let split = splitter.split(passed, of: shard)
            for position in copies.indices { try Self.write(split, due, to: &copies[position], file) }
            count(read, in: copies, progress)
        }
    }

    /// - Parameter checkpoint: of one of the entries.
    private static func write(
        _ split: [ShardSplitter.SplitEntry], _ checkpoint: WholeCheckpoint?, to copy: inout Copy, _ file: JournalFile
    ) throws {
        var due: WholeCheckpoint?
        let entries = split.map { entry in
            let (term, type, payload) = entry.content(in: copy.shard.number)
            let new = copy.log.append(term: term, type, payload)
            if new.index == checkpoint?.point.index { due = checkpoint.map(copy.log.rebased) }
            return new
        }
        let group = copy.shard.group
        var batch = WriteBatch()
        batch.hardState(group, term: copy.log.term, vote: nil)
        batch.append(group, entries)
        batch.commit(group, copy.log.next.previous)
        if let due { batch.checkpoint(group, at: due.point, due.state) }
        try file.writeCopy(batch)
    }
}

extension ShardRecord {
    fileprivate var id: ShardID { ShardID(kind: kind, number: number) }
}

extension Entry {
    /// Keeps the checksum, which the new log replaces.
    fileprivate func with(payload: [UInt8]) -> Entry {
        Entry(term: term, index: index, type: type, payload: payload, checksum: checksum)
    }
}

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
    private var lastErasure = LogIndex.zero

    var hasLaterErasures: Bool { lastErasure > through }

    /// - Parameters:
    ///   - checkpoint: the beginning of a trimmed shard; earlier entries cannot be omitted.
    package init(of replica: ShardStatus, in source: JournalReader, until: WallTime, checkpoint: LogIndex?) throws {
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
    package var through: LogIndex { leftOut == 0 ? last : LogIndex(firstLate.rawValue - 1) }
}
