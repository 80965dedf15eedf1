import HoldfastEngine
import HoldfastJournal
import HoldfastOperations
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// A journal that gets the logs up to somewhat after a moment, and is then cut back to that moment.
struct JournalDraft {
    private struct Log {
        var name: String
        /// The checkpoint of a trimmed log, until the entries before it are written.
        var awaited: WholeCheckpoint?
        /// Of that checkpoint: the log cannot end before it.
        var base = LogIndex.zero
        /// Its last record up to the moment. Entries before that happened earlier, whatever their times are.
        var lastInTime = LogIndex.zero
        /// The latest time of its records so far.
        var latest = WallTime.zero
        /// The time of its last record up to `base`.
        var baseTime: WallTime?
        var term = Term.zero
        var last = LogIndex.zero
    }

    /// The clock's closest readings before and after the moment.
    private struct Passing {
        var before, after: WallTime?

        func isSteady(beforeStepBack step: Span) -> Bool {
            guard let before, let after else { return false }
            return (after - before).milliseconds < step.milliseconds / 2
        }
    }

    private let file: JournalFile
    private let folder: String
    private let until: WallTime?
    private var logs: [GroupID: Log] = [:]
    private var hasMessages = false
    private(set) var hasLaterRecords = false
    /// The time of the directory's first record, if the log has it.
    private var founded: WallTime?

    /// No earlier moment can be restored. The name of a snapshot may say otherwise, by a wrong clock.
    var earliest: WallTime? {
        let bases = logs.filter { $0.key != .directory }.compactMap(\.value.baseTime)
        return (bases + [founded].compactMap { $0 }).max()
    }

    private var passing = Passing()
    /// The last round's time, and `passing` as of then.
    private var lastRound: (time: WallTime, passing: Passing)?
    /// Whether the clock had run past the moment before it was set back; nil until a shard shows that it was.
    private(set) var hasPassedTwice: Bool?
    /// A shard whose records are ahead of the clock, and the rounds between which it cannot be cut.
    private(set) var doubt: (shard: String, after: WallTime?, before: WallTime)?
    /// Whether a shard has a record up to the moment after a later one, which is then restored too.
    private(set) var keepsLaterRecords = false

    /// Whether the clock ran past the moment instead of jumping over it. This is an estimate: a gap between its
    /// readings counts as a jump if it is at least half of the later step back.
    func hasPassedSteadily(beforeStepBack step: Span) -> Bool { passing.isSteady(beforeStepBack: step) }

    /// Notes the moment of the piece that was added last.
    ///
    /// A shard's time never goes back, so after a clock was ahead its records stay ahead for a while. Then only the
    /// rounds show which of them precede the moment.
    mutating func endRound(at moment: RestorableMoment, hasRecordsAhead: Bool) {
        guard let until, moment.time != lastRound?.time else { return }
        for (group, log) in logs where hasRecordsAhead && group != .directory {
            guard log.latest > moment.time.adding(ClusterTime.tolerance) else { continue }
            guard let end = moment.ends[group], end > max(log.lastInTime, log.base) else { continue }
            hasPassedTwice =
                hasPassedTwice ?? lastRound?.passing.isSteady(beforeStepBack: log.latest - moment.time) ?? false
            guard hasPassedTwice == false else { continue }
            let earlier = lastRound.flatMap { $0.time < moment.time ? $0.time : nil }
            if moment.time <= until {
                logs[group]?.lastInTime = end
            } else if (earlier ?? .zero) < until {
                doubt = doubt ?? (log.name, earlier, moment.time)
            }
        }
        founded = founded.map { min($0, moment.time) }
        note(moment.time)
        lastRound = (moment.time, passing)
    }

    /// Notes a reading of the cluster's clock.
    private mutating func note(_ time: WallTime) {
        guard let until else { return }
        if time <= until {
            passing.before = max(passing.before ?? time, time)
        } else {
            passing.after = min(passing.after ?? time, time)
        }
    }

    /// Whether every checkpoint is written.
    var isWhole: Bool { logs.values.allSatisfy { $0.awaited == nil } }

    init(_ file: JournalFile, in folder: String, of cluster: UniqueID, until: WallTime?) throws {
        self.file = file
        self.folder = folder
        self.until = until
        try file.write(.archiveIdentity(of: cluster))
    }

    mutating func add(_ runs: [Run]) throws {
        var batch = WriteBatch()
        for run in runs {
            if logs[run.group] == nil { batch.createGroup(run.descriptor) }
            var log = logs[run.group] ?? Log(name: run.name)
            if let part = run.checkpoint, run.isCheckpointPart {
                batch.stage(run.group, part.state)
            } else if let checkpoint = run.checkpoint {
                log.awaited = checkpoint
                log.base = checkpoint.point.index
                hasMessages = hasMessages || !checkpoint.state.sessions.isEmpty
            }
            let retained = Array(run.entries.prefix { $0.index <= log.base })
            if let first = retained.first {
                log.baseTime = retained.reversed().lazy.compactMap(\.recordedAt).first ?? log.baseTime
                batch.stage(
                    run.group,
                    entries: RetainedEntries(
                        previousTerm: first.term, previousChecksum: run.start.checksum, entries: retained))
            }
            if let checkpoint = log.awaited, run.end.index >= log.base {
                batch.installSnapshot(run.group, at: checkpoint.point, checkpoint.state)
                log.awaited = nil
                log.term = checkpoint.point.term
            }
            let rest = Array(run.entries.dropFirst(retained.count))
            batch.append(run.group, rest)
            for entry in rest { note(entry, of: run.group, in: &log) }
            log.term = max(log.term, run.end.term)
            log.last = run.end.index
            batch.hardState(run.group, term: log.term, vote: nil)
            logs[run.group] = log
        }
        try file.writeCopy(batch)
    }

    private mutating func note(_ entry: Entry, of group: GroupID, in log: inout Log) {
        hasMessages = hasMessages || SentMessages.received(by: entry) != nil
        guard let until, let time = entry.recordedAt else { return }
        if group == .directory, log.base == .zero, founded == nil { founded = time }
        if time <= until { log.lastInTime = entry.index } else { hasLaterRecords = true }
        // Owners' clocks differ a little.
        if group != .directory, time <= until, log.latest > until, log.latest > time.adding(ClusterTime.tolerance) {
            keepsLaterRecords = true
        }
        log.latest = max(log.latest, time)
        note(time)
    }

    /// Where the logs end at the moment, before messages move them forward.
    func ends(within limits: [GroupID: LogIndex]) -> [GroupID: LogIndex] {
        var ends: [GroupID: LogIndex] = [:]
        for (group, log) in logs {
            // Of the directory a restore keeps only the kinds, and later ones stay empty.
            let inTime = until == nil || group == .directory ? log.last : log.lastInTime
            ends[group] = max(log.base, min(inTime, limits[group] ?? .zero))
        }
        return ends
    }

    /// Ends all logs at the moment, and appends the later erasures.
    /// - Returns: each shard's last archived entry; how many later entries are kept for their messages, and how many are left out.
    func finish(within limits: [GroupID: LogIndex], erasing filters: [GroupID: ErasureFilter]) throws -> (
        ends: [String: UInt64], (added: Int, leftOut: Int)
    ) {
        let reader = try JournalReader(directory: folder)
        defer { reader.close() }
        var cut = MessageCut(reader)
        let before = ends(within: limits)
        for (group, log) in logs {
            cut.add(group, name: log.name, base: log.base, end: before[group] ?? log.base, last: log.last)
        }
        if hasMessages { try cut.completeMessages() }
        var batch = WriteBatch()
        var counts = (added: 0, leftOut: 0)
        var ends: [String: UInt64] = [:]
        for (group, end) in cut.ends {
            guard let log = logs[group] else { continue }
            if group != .directory {
                ends[log.name] = end.rawValue
                counts = (counts.added + (end - (before[group] ?? end)), counts.leftOut + (log.last - end))
            }
            if end < log.last { batch.truncate(group, from: end.next) }
            let erasures = try filters[group].map { try entries(of: $0, in: group, after: end, reader) } ?? []
            batch.append(group, erasures)
            batch.commit(group, erasures.last?.index ?? end)
        }
        try file.writeCopy(batch)
        return (ends, counts)
    }

    /// The erasures that the log lacks if it ends at `end`.
    private func entries(of filter: ErasureFilter, in group: GroupID, after end: LogIndex, _ reader: JournalReader)
        throws -> [Entry]
    {
        guard end > .zero, !filter.records(after: end, following: nil).isEmpty else { return [] }
        var (place, record): (LogPlace?, [UInt8]?) = (nil, nil)
        var index = end
        while record == nil, index > .zero,
            let entry = try reader.entries(group, from: index, through: index, bytesMax: 1).entries.first
        {
            place = place ?? LogPlace(index: index, term: entry.term, checksum: entry.checksum)
            if entry.type == .record { record = entry.payload }
            index = index.previous
        }
        if place == nil, let point = try reader.residentCheckpoint(of: group)?.point {
            place = LogPlace(index: point.index, term: point.term, checksum: point.checksum)
        }
        guard var place else { return [] }
        return filter.records(after: end, following: record).map { payload in
            let entry = Entry(
                following: place.checksum, term: place.term, index: place.index.next, type: .record, payload: payload)
            place.index = entry.index
            place.checksum = entry.checksum
            return entry
        }
    }
}

extension WriteBatch {
    /// No node has this number, so a file made from an archive cannot be used as a node's folder.
    static func archiveIdentity(of cluster: UniqueID) -> WriteBatch {
        var batch = WriteBatch()
        batch.adoptCluster(cluster, node: NodeID(.max), name: "archive")
        return batch
    }
}

extension Entry {
    /// Nil unless it is a record. Erased records keep their time.
    var recordedAt: WallTime? {
        guard type == .record else { return nil }
        return BlankRecord(payload)?.recordedAt
            ?? payload.withUnsafeBytes { BorrowedRecord($0).map { WallTime(milliseconds: $0.recordedAt) } }
    }
}
