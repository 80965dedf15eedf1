import HoldfastEngine
import HoldfastJournal
import HoldfastNode
package import HoldfastOperations
package import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// A journal with all shards of an archive as of one moment, which `Restoration` reads like a backup.
package struct ArchivedJournal: Sendable {
    package struct Origin: Encodable, Sendable {
        /// The moment, in ISO 8601.
        package var asOf: String
        /// The last archived entry that the journal has, by shard. Later erasures follow it.
        package var ends: [String: UInt64]
    }

    package var path: String
    package var origin: Origin
    /// What the user should know about its content, as sentences.
    package var notes: [String]
}

extension Archive {
    /// Writes a journal from the newest snapshot before a moment, and the log up to that moment.
    /// - Parameters:
    ///   - folder: for the journal; the caller removes it.
    ///   - until: nil for the newest moment.
    ///   - isPartial: includes the entries that were archived while other shards could not be read, and does
    ///     without a damaged list of erasures.
    /// - Throws: `too-early` or `too-late` for a moment that the archive does not have; `corrupt` for damage.
    package func writeJournal(
        in folder: String, until: WallTime? = nil, isPartial: Bool = false, progress: OperationProgress = { _, _ in }
    ) async throws -> ArchivedJournal {
        let contents = try await Contents(of: self)
        let history = try history(in: contents, at: until)
        let snapshot = try snapshot(of: history, in: contents, at: until)
        var notes: [String] = []
        var known: ArchivedErasures?
        do { known = try await erasures(for: contents) } catch  where error.isDamage {
            // Up to the newest moment, the log itself has all erasures.
            guard isPartial, until == nil else {
                throw OperationFailure.corrupt(
                    "\(OperationFailure.describing(error).message) Nothing was made. --partial restores the newest "
                        + "moment without the list of erasures.")
            }
            notes.append("The list of erasures is damaged. Erase again what was erased in the cluster's last seconds.")
        }
        var reader = HistoryReader(self, contents, history, from: snapshot, without: known ?? ArchivedErasures())
        let file = try JournalFile.openRecovered(directory: folder)
        defer { try? file.close() }
        var draft = try JournalDraft(file, in: folder, of: cluster, until: until)
        do {
            while !(until.map { reader.hasPassed($0) && draft.hasLaterRecords } ?? false),
                let runs = try await reader.next()
            {
                try draft.add(runs)
                progress(reader.bytesRead, nil)
            }
        } catch  where error.isDamage {
            // Damage after the moment does not matter.
            guard let until, let time = reader.moment?.time, time >= until else {
                let advice = reader.moment.map { "It is intact up to --until \($0.time.text)." }
                throw OperationFailure.corrupt(
                    "\(OperationFailure.describing(error).message) Nothing was made. "
                        + (advice ?? "`holdfast journal verify --from` lists all that is wrong with it."))
            }
        }
        guard let moment = reader.moment else { throw damaged("its log has no complete round") }
        if let until, let founded = draft.founded, until < founded { throw tooEarly(founded) }
        if let until, until < WallTime(of: history.id), history.id != contents.histories.first?.id {
            notes.append(
                "This moment is from a history that began later, at \(WallTime(of: history.id).text). It lacks the "
                    + "commands that a recovery has lost, if any.")
        }
        if until == nil, history.id != contents.histories.last?.id {
            notes.append("A newer history has begun in the archive, whose first copy is not complete.")
        }
        // Pieces may have been rewritten for erasures that came meanwhile.
        if let earlier = known { known = try await erasures(adding: earlier) }
        let (ends, counts) = try draft.finish(
            within: isPartial ? reader.ends.mapValues(\.index) : moment.ends,
            erasing: known?.filters(for: history.id) ?? [:])
        if until != nil, counts.added > 0 {
            notes.append(
                "Also restored, so that no message is lost or doubled: \(counted(counts.added, "later entry", "later entries"))."
            )
        }
        if until == nil, counts.leftOut > 0 {
            notes.append(
                "Left out: \(counted(counts.leftOut, "later entry", "later entries")), as not all shards are archived that far. "
                    + "--partial restores them too, but may lose or double messages between entities.")
        }
        try file.close()
        let origin = ArchivedJournal.Origin(asOf: (until ?? moment.time).text, ends: ends)
        return ArchivedJournal(path: folder + "/journal.db", origin: origin, notes: notes)
    }

    /// The oldest history that has the moment, as a later one lacks what a recovery has lost.
    private func history(in contents: Contents, at until: WallTime?) throws -> History {
        let complete = contents.histories.compactMap { history in history.moments.map { (history, moments: $0) } }
        guard let (newest, moments) = complete.last else {
            throw OperationFailure.noSuchThing(
                "the archive in \(address) has no complete copy of its cluster yet. Nothing was made.")
        }
        guard let until else { return newest }
        if let found = complete.first(where: { $0.moments.contains(until) }) { return found.0 }
        if let next = complete.first(where: { until < $0.moments.lowerBound }) {
            throw tooEarly(next.moments.lowerBound)
        }
        throw OperationFailure(
            .refused, "too-late",
            "the archive in \(address) ends at \(moments.upperBound.text): the cluster has been idle since, or is not "
                + "archived further. Nothing was made. Leave out --until to restore all that it has.")
    }

    private func tooEarly(_ next: WallTime) -> OperationFailure {
        OperationFailure(
            .refused, "too-early",
            "the archive in \(address) does not have that moment. The next that it can be restored to is \(next.text). "
                + "Nothing was made; `holdfast archive status` shows what it covers.")
    }

    private func snapshot(of history: History, in contents: Contents, at until: WallTime?) throws -> SnapshotName {
        let usable = history.snapshots.filter { $0.from <= until ?? $0.from }
        // An older snapshot gives the same result, with more of the log.
        guard let found = usable.last(where: { contents.parts(of: $0) != nil }) ?? usable.last else {
            throw damaged("the first of \(SnapshotName.folder)/\(history.id)-… is missing")
        }
        return found
    }
}

/// A journal that gets the logs up to somewhat after a moment, and is then cut back to that moment.
private struct JournalDraft {
    private struct Log {
        var name: String
        /// The checkpoint of a trimmed log, until the entries before it are written.
        var awaited: WholeCheckpoint?
        /// Of that checkpoint: the log cannot end before it.
        var base = LogIndex.zero
        /// Its last record up to the moment. Entries before that happened earlier, whatever their times are.
        var lastInTime = LogIndex.zero
        var term = Term.zero
        var last = LogIndex.zero
    }

    private let file: JournalFile
    private let folder: String
    private let until: WallTime?
    private var logs: [GroupID: Log] = [:]
    private var hasMessages = false
    private(set) var hasLaterRecords = false
    /// The time of the directory's first record, if the log has it.
    private(set) var founded: WallTime?

    init(_ file: JournalFile, in folder: String, of cluster: UniqueID, until: WallTime?) throws {
        (self.file, self.folder, self.until) = (file, folder, until)
        try file.write(.archiveIdentity(of: cluster))
    }

    mutating func add(_ runs: [Run]) throws {
        var batch = WriteBatch()
        for run in runs {
            if logs[run.group] == nil { batch.createGroup(run.descriptor) }
            var log = logs[run.group] ?? Log(name: run.name)
            if let checkpoint = run.checkpoint {
                (log.awaited, log.base) = (checkpoint, checkpoint.point.index)
                hasMessages = hasMessages || !checkpoint.state.sessions.isEmpty
            }
            let retained = Array(run.entries.prefix { $0.index <= log.base })
            if let first = retained.first {
                batch.stage(
                    run.group,
                    entries: RetainedEntries(
                        previousTerm: first.term, previousChecksum: run.start.checksum, entries: retained))
            }
            if let checkpoint = log.awaited, run.end.index >= log.base {
                batch.installSnapshot(run.group, at: checkpoint.point, checkpoint.state)
                (log.awaited, log.term) = (nil, checkpoint.point.term)
            }
            let rest = Array(run.entries.dropFirst(retained.count))
            batch.append(run.group, rest)
            for entry in rest { note(entry, of: run.group, in: &log) }
            (log.term, log.last) = (max(log.term, run.end.term), run.end.index)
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
    }

    /// Ends all logs at the moment, and appends the later erasures.
    /// - Returns: each shard's last archived entry; how many later entries are kept for their messages, and how many are left out.
    func finish(within limits: [GroupID: LogIndex], erasing filters: [GroupID: ErasureFilter]) throws -> (
        ends: [String: UInt64], (added: Int, leftOut: Int)
    ) {
        let reader = try JournalReader(directory: folder)
        defer { reader.close() }
        var cut = MessageCut(reader)
        for (group, log) in logs {
            // Of the directory a restore keeps only the kinds, and later ones stay empty.
            let inTime = until == nil || group == .directory ? log.last : log.lastInTime
            let end = max(log.base, min(inTime, limits[group] ?? .zero))
            cut.add(group, name: log.name, base: log.base, end: end, last: log.last)
        }
        let before = cut.ends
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
        if place == nil, let point = try reader.checkpoint(of: group)?.point {
            place = LogPlace(index: point.index, term: point.term, checksum: point.checksum)
        }
        guard var place else { return [] }
        return filter.records(after: end, following: record).map { payload in
            let entry = Entry(
                following: place.checksum, term: place.term, index: place.index.next, type: .record, payload: payload)
            (place.index, place.checksum) = (entry.index, entry.checksum)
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
