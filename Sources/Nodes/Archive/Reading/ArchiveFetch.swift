import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
package import HoldfastOperations
package import HoldfastPrimitives

/// Which entries to fetch from an archive. What is nil selects all.
package struct FetchSelection: Sendable {
    package var kind, entity: String?
    /// Both inclusive.
    package var since, until: WallTime?
    /// Whether to fetch although the archive lacks some of those entries.
    package var isPartial = false

    package init(kind: String? = nil, entity: String? = nil, since: WallTime? = nil, until: WallTime? = nil) {
        self.kind = kind
        self.entity = entity
        self.since = since
        self.until = until
    }

    fileprivate func entries(of run: Run) -> [Entry] {
        guard kind == nil || (run.group != .directory && ShardID(run.name)?.kind == kind) else { return [] }
        guard entity != nil || since != nil || until != nil else { return run.entries }
        return run.entries.filter { entry in
            guard let time = entry.recordedAt, time.isWithin(since: since, until: until) else { return false }
            guard let entity else { return true }
            return entry.payload.withUnsafeBytes { BorrowedRecord($0)?.entity.elementsEqual(entity.utf8) == true }
        }
    }
}

/// What a fetch has written.
package struct Fetched: Encodable, Sendable {
    package var entries = 0
    /// Which entries the file lacks because the archive does, as sentences.
    package var notes: [String] = []
    /// The archive's last moment, in ISO 8601.
    package var through = ""
}

extension Archive {
    /// Writes the selected entries, each once, into an SQLite file with the journal's tables and views.
    ///
    /// Of an earlier history it takes the entries from before the later one begins, so none that a recovery has undone.
    /// - Parameter folder: gets the file, as `journal.db`.
    /// - Throws: unless the selection is partial: `corrupt` if damage has cost selected entries, and `too-early` or
    ///   `too-late` if the archive lacks some of a range of time.
    package func fetch(_ selection: FetchSelection, into folder: String, progress: OperationProgress = { _, _ in })
        async throws -> Fetched
    {
        let coverage = Coverage(try await Contents(of: self))
        var notes: [String] = []
        let erasures = try await erasures(in: coverage) { notes.append($0) }
        let histories = coverage.complete
        guard let newest = histories.last else { throw failure(.empty) }
        let readers = histories.map {
            HistoryReader(self, coverage.contents, $0, from: coverage.start(of: $0), without: erasures)
        }
        let limits = try await limits(of: readers)
        let file = try JournalFile.openRecovered(directory: folder)
        defer { try? file.close() }
        var excerpt = try Excerpt(file, of: cluster, selection)
        var gaps = Gaps()
        var done: Int64 = 0
        for (var reader, (history, limits)) in zip(readers, zip(histories, limits)) {
            var hasSkipped = selection.since.map { reader.skip(to: $0) } ?? false
            if history.first == nil, !hasSkipped { gaps.damage = history.missingStart }
            excerpt.beginHistory()
            while !reader.hasReached(limits) {
                if let until = selection.until, excerpt.hasLaterRecords,
                    Timeline.hasLeft(until, at: reader.moment?.time, before: reader.unread)
                {
                    break
                }
                let wasInSnapshot = reader.isInSnapshot
                let runs = try await reader.next { error in
                    gaps.damage = gaps.damage ?? problem(in: error)
                    hasSkipped = false
                }
                guard let runs else { break }
                if exchange(&hasSkipped, with: false) { gaps.skip(to: runs) }
                for run in try excerpt.add(runs, through: limits) { gaps.add(run) }
                for run in runs where run.end.index > limits[run.group] ?? run.end.index { gaps.postpone(run.group) }
                if wasInSnapshot, gaps.damage == nil, let from = history.first?.from, from > .zero {
                    gaps.limitOpenGaps(to: from)
                }
                if let moment = reader.moment {
                    let time = moment.time <= history.times.through ? moment.time : nil
                    gaps.endRound(at: time, hasRecordsAhead: reader.hasRecordsAhead)
                }
                progress(done + reader.bytesRead, nil)
            }
            done += reader.bytesRead
        }
        if let kind = selection.kind, !excerpt.kinds.contains(kind), gaps.damage == nil {
            try await requireKind(kind, in: newest, besides: excerpt.kinds)
        }
        let missing = gaps.missing(from: selection, end: newest.times.through)
        if !selection.isPartial { try refuse(missing, selection) }
        try file.endExcerpt(of: excerpt.ends, prefixes: excerpt.prefixes)
        try file.close()
        try JournalReader.makeSingleFile(folder + "/journal.db")
        return Fetched(
            entries: excerpt.entries, notes: notes + missing.map(\.sentence) + gaps.undone(in: selection),
            through: newest.times.through.text)
    }

    /// The archive's last moment; zero if it has none.
    package func end() async throws -> WallTime {
        Coverage(try await Contents(of: self)).complete.last?.times.through ?? .zero
    }

    /// The newest piece also has the kinds that were registered after the selected time.
    private func requireKind(_ kind: String, in history: History, besides seen: Set<String>) async throws {
        guard let name = history.log.max(by: { $0.lastRound < $1.lastRound }), let piece = try? await read(name) else {
            return
        }
        let kinds = seen.union(piece.runs.filter { $0.group != .directory }.map(\.descriptor.kind))
        guard !kinds.contains(kind) else { return }
        throw OperationFailure.noSuchThing(
            "the archive has no kind “\(kind)”, only \(kinds.sorted().joined(separator: ", ")). Nothing was made.")
    }

    /// A fetch of everything gets what there is, with notes, unless the archive is damaged.
    private func refuse(_ missing: [Gaps.Gap], _ selection: FetchSelection) throws(OperationFailure) {
        let advice = "Nothing was made. Choose another range of time, or give --partial to fetch what there is."
        if let gap = missing.first(where: { $0.damage != nil }), let damage = gap.damage {
            throw .corrupt("\(damaged(damage).message) \(gap.sentence) \(advice)")
        }
        guard let gap = missing.first, selection.since != nil || selection.until != nil else { return }
        let wait = gap.shard == nil ? " While the cluster runs, `holdfast archive wait` moves the end to now." : ""
        let more = missing.count > 1 ? " It has \(counted(missing.count - 1, "more gap"))." : ""
        throw OperationFailure(
            .refused, gap.shard == nil ? "too-late" : "too-early",
            "the archive in \(address) may lack events of that range of time. \(gap.sentence)\(more) \(advice)\(wait)")
    }

    /// For each history, the last entry of each group that no later history has.
    private func limits(of readers: [HistoryReader]) async throws -> [[GroupID: LogIndex]] {
        var limits: [[GroupID: LogIndex]] = [[:]]
        for var reader in readers.dropFirst().reversed() {
            var starts = limits[0]
            // Without a whole snapshot, the first piece of the log shows where the other groups begin.
            var isWhole = !reader.isExcerpt
            while reader.isInSnapshot || (!isWhole && reader.moment == nil),
                let runs = try await reader.next(skippingDamage: { _ in isWhole = false })
            {
                for run in runs { starts[run.group] = min(starts[run.group] ?? run.start.index, run.start.index) }
            }
            limits.insert(starts, at: 0)
        }
        return limits
    }
}

/// The file of a fetch.
private struct Excerpt {
    private let file: JournalFile
    private let selection: FetchSelection
    private(set) var ends: [GroupID: LogIndex] = [:]
    private(set) var kinds: Set<String> = []
    private(set) var hasLaterRecords = false
    private(set) var entries = 0
    /// The groups of which an entry was trimmed, lost, or is from before the selected time.
    private var interrupted: Set<GroupID> = []

    /// The groups that lack no record up to the end of the selected time.
    var prefixes: Set<GroupID> { selection.entity == nil ? Set(ends.keys).subtracting(interrupted) : [] }

    init(_ file: JournalFile, of cluster: UniqueID, _ selection: FetchSelection) throws {
        self.file = file
        self.selection = selection
        try file.write(.archiveIdentity(of: cluster))
    }

    mutating func beginHistory() { hasLaterRecords = false }

    /// - Returns: the runs up to the limits, selected or not.
    mutating func add(_ runs: [Run], through limits: [GroupID: LogIndex]) throws -> [Run] {
        var (batch, limited) = (WriteBatch(), [Run]())
        for var run in runs {
            if let until = selection.until,
                run.entries.contains(where: { $0.recordedAt?.isWithin(until: until) == false })
            {
                hasLaterRecords = true
            }
            if let limit = limits[run.group] {
                guard run.start.index < limit else { continue }
                run.removeEntries(after: limit)
            }
            let hasEarlierRecords = selection.since.map { since in
                run.entries.contains { $0.recordedAt?.isWithin(since: since, until: nil) == false }
            }
            if hasEarlierRecords == true || run.start.index != (ends[run.group] ?? .zero) {
                interrupted.insert(run.group)
            }
            if ends.updateValue(run.end.index, forKey: run.group) == nil { batch.createGroup(run.descriptor) }
            if run.group != .directory { kinds.insert(run.descriptor.kind) }
            limited.append(run)
        }
        let logs = limited.map { (group: $0.group, entries: selection.entries(of: $0)) }
        try file.write(batch)
        try file.writeExcerpt(logs)
        try file.copyWAL(isIdle: false)
        entries += logs.reduce(0) { $0 + $1.entries.count }
        return limited
    }
}
