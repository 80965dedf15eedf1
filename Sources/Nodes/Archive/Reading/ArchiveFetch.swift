import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
package import HoldfastOperations
package import HoldfastPrimitives

/// Which entries to fetch from an archive. What is nil selects all.
package struct FetchSelection: Sendable {
    package var kind, entity: String?
    /// Both inclusive.
    package var since, until: WallTime?

    package init(kind: String? = nil, entity: String? = nil, since: WallTime? = nil, until: WallTime? = nil) {
        (self.kind, self.entity, self.since, self.until) = (kind, entity, since, until)
    }

    fileprivate func entries(of run: Run) -> [Entry] {
        guard kind == nil || (run.group != .directory && ShardID(run.name)?.kind == kind) else { return [] }
        guard entity != nil || since != nil || until != nil else { return run.entries }
        return run.entries.filter { entry in
            guard let time = entry.recordedAt, time >= since ?? time, time <= until ?? time else { return false }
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
}

extension Archive {
    /// Writes the selected entries, each once, into an SQLite file with the journal's tables and views.
    ///
    /// Of an earlier history it takes the entries from before the later one begins, so none that a recovery has undone.
    /// - Parameter folder: gets the file, as `journal.db`.
    package func fetch(_ selection: FetchSelection, into folder: String, progress: OperationProgress = { _, _ in })
        async throws -> Fetched
    {
        let contents = try await Contents(of: self)
        let erasures = try await erasures(for: contents)
        let readers = try contents.histories.filter { $0.moments != nil }.map { history in
            guard let first = history.first else {
                throw damaged("the first of \(SnapshotName.folder)/\(history.id)-… is missing")
            }
            return HistoryReader(self, contents, history, from: first, without: erasures)
        }
        guard !readers.isEmpty else {
            throw OperationFailure.noSuchThing(
                "the archive in \(address) has no complete copy of its cluster yet. Nothing was made.")
        }
        let file = try JournalFile.openRecovered(directory: folder)
        defer { try? file.close() }
        var excerpt = try Excerpt(file, of: cluster, selection)
        var done: Int64 = 0
        for (var reader, limits) in zip(readers, try await limits(of: readers)) {
            if let since = selection.since { reader.skip(to: since) }
            excerpt.beginHistory()
            do {
                while !reader.hasReached(limits),
                    !(excerpt.hasLaterRecords && selection.until.map(reader.hasPassed) == true),
                    let runs = try await reader.next()
                {
                    try excerpt.add(runs, through: limits)
                    progress(done + reader.bytesRead, nil)
                }
            } catch  where error.isDamage {
                // Damage after the selected time does not matter.
                if let until = selection.until, let time = reader.moment?.time, time >= until { break }
                let intact = reader.moment.map { "--until \($0.time.text), and a later --since," } ?? "A later --since"
                throw OperationFailure.corrupt(
                    "\(OperationFailure.describing(error).message) Nothing was made. \(intact) can fetch the rest.")
            }
            done += reader.bytesRead
        }
        if let kind = selection.kind, !excerpt.kinds.contains(kind), selection.until == nil {
            throw OperationFailure.noSuchThing(
                "the archive has no kind “\(kind)”, only \(excerpt.kinds.sorted().joined(separator: ", ")). Nothing "
                    + "was made.")
        }
        try file.close()
        try JournalReader.makeSingleFile(folder + "/journal.db")
        return excerpt.result
    }

    /// For each history, the last entry of each group that no later history has.
    private func limits(of readers: [HistoryReader]) async throws -> [[GroupID: LogIndex]] {
        var limits: [[GroupID: LogIndex]] = [[:]]
        for var reader in readers.dropFirst().reversed() {
            var starts = limits[0]
            while reader.isInSnapshot, let runs = try await reader.next() {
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
    /// The last entry of each group that was read, selected or not.
    private var ends: [GroupID: LogPlace] = [:]
    private(set) var kinds: Set<String> = []
    private(set) var hasLaterRecords = false
    private(set) var result = Fetched()

    init(_ file: JournalFile, of cluster: UniqueID, _ selection: FetchSelection) throws {
        (self.file, self.selection) = (file, selection)
        try file.write(.archiveIdentity(of: cluster))
    }

    mutating func beginHistory() { hasLaterRecords = false }

    mutating func add(_ runs: [Run], through limits: [GroupID: LogIndex]) throws {
        var groups = WriteBatch()
        var logs: [(group: GroupID, entries: [Entry])] = []
        for var run in runs {
            if let until = selection.until, run.entries.contains(where: { $0.recordedAt ?? until > until }) {
                hasLaterRecords = true
            }
            if let limit = limits[run.group] {
                guard run.start.index < limit else { continue }
                run.removeEntries(after: limit)
            }
            if ends[run.group] == nil { groups.createGroup(run.descriptor) }
            if run.group != .directory { kinds.insert(run.descriptor.kind) }
            noteGap(before: run)
            ends[run.group] = run.end
            logs.append((run.group, selection.entries(of: run)))
        }
        try file.write(groups)
        try file.writeExcerpt(logs)
        try file.copyWAL(isIdle: false)
        result.entries += logs.reduce(0) { $0 + $1.entries.count }
    }

    private mutating func noteGap(before run: Run) {
        let end = ends[run.group] ?? LogPlace()
        guard run.group != .directory, selection.since == nil, selection.until == nil,
            selection.kind ?? run.descriptor.kind == run.descriptor.kind
        else { return }
        if run.start.index > end.index {
            result.notes.append(
                "\(run.name) lacks entries \(end.index.next) to \(run.start.index), which were trimmed before they "
                    + "were archived, or are pruned.")
        } else if run.start.checksum != end.checksum {
            result.notes.append("\(run.name) may have entries up to \(end.index) that a recovery has undone.")
        }
    }
}
