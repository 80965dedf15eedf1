import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
public import HoldfastOperations
package import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

extension Backups {
    /// Creates the folder of a new node, which starts as a cluster of its own, from an archive.
    ///
    /// ```swift
    /// let report = try await Backups.restore(archive: "/mnt/archive", to: "node1", options: RestoreOptions(until: moment))
    /// ```
    /// - Parameters:
    ///   - address: the archive's folder, or `s3://BUCKET/PREFIX`.
    ///   - folder: must be empty, or not exist. An error leaves it so. Its disk needs room for twice the result.
    /// - Throws: `.refused` for a moment that the archive does not have; `.journal` if no intact copy has it.
    @discardableResult
    public static func restore(
        archive address: String, s3: S3Options = S3Options(), to folder: String,
        options: RestoreOptions = RestoreOptions()
    ) async throws(OperationFailure) -> RestoreReport {
        do {
            return try await Archive.open(StoreLocation(address, s3: s3).open()).restore(to: folder, options: options)
        } catch {
            throw .describing(error)
        }
    }
}

/// A journal with all shards of an archive as of one moment, which `Restoration` reads like a backup.
package struct ArchivedJournal: Sendable {
    package var path: String
    package var origin: RestoreReport.ArchiveOrigin
    /// What the user should know about its content, as sentences.
    package var notes: [String]
    /// As in `RestoreOptions`.
    var erasuresCopiedUntil: WallTime?
    var lostErasures: Set<String>
}

extension Archive {
    package func restore(to folder: String, options: RestoreOptions) async throws -> RestoreReport {
        try options.requireCluster(cluster, of: address)
        guard options.exceptKinds.isEmpty else {
            throw OperationFailure.usage(
                "--except-kinds is only for backups. An archive takes all kinds back, to the times that `holdfast archive "
                    + "status` shows; for an earlier time, restore a backup. Nothing was made.")
        }
        let target = try NewFolder(folder, for: "restore", onDraft: options.onDraft)
        defer { target.discard() }
        // The restore would refuse too, but only after the whole download.
        if let failure = options.missingErasures(for: cluster),
            let known = try? await erasures(for: Contents(of: self)), known.distinctCount > 0
        {
            throw failure
        }
        do {
            // On the disk of the result, as a temporary folder may be too small.
            let scratch = target.draft + "/archive"
            let journal = try await writeJournal(
                in: scratch, until: options.until.map { WallTime(milliseconds: $0.milliseconds) },
                isPartial: options.isPartial, progress: options.progress(of: .downloading))
            var rest = options
            rest.until = nil
            rest.erasuresCopiedUntil = journal.erasuresCopiedUntil
            rest.lostErasures = journal.lostErasures
            var report = try await BlockingThread.value("holdfast-restore") { [rest, draft = target.draft] in
                try Backups.write(journal.path, to: draft, rest)
            }
            try FileManager.default.removeItem(atPath: scratch)
            if !options.isDryRun { try target.moveIntoPlace() }
            let ends = journal.origin.ends.merging(report.cutBack ?? [:], uniquingKeysWith: min)
            report.archive = RestoreReport.ArchiveOrigin(asOf: journal.origin.asOf, ends: ends)
            let notes = journal.notes + (report.notes ?? [])
            report.notes = notes.isEmpty ? nil : notes
            return report
        } catch {
            throw target.explaining(error)
        }
    }

    /// Writes a journal from the newest intact snapshot before a moment, and the log up to that moment.
    /// - Parameters:
    ///   - folder: for the journal; the caller removes it.
    ///   - until: nil for the newest moment.
    ///   - isPartial: includes the entries that were archived while other shards could not be read, and does
    ///     without a damaged list of erasures.
    /// - Throws: `too-early` or `too-late` for a moment that the archive does not have; `corrupt` for damage.
    package func writeJournal(
        in folder: String, until: WallTime? = nil, isPartial: Bool = false, progress: OperationProgress = { _, _ in }
    ) async throws -> ArchivedJournal {
        var coverage = Coverage(try await Contents(of: self))
        var notes: [String] = []
        var known: ArchivedErasures?
        do { known = try await erasures(in: coverage) { notes.append($0) } } catch  where error.isDamage {
            // Up to the newest moment, the log itself has all erasures.
            guard isPartial, until == nil else {
                throw OperationFailure.corrupt(
                    "\(OperationFailure.describing(error).message) Nothing was made. --partial restores the newest "
                        + "moment without the list of erasures.")
            }
            notes.append("The list of erasures is damaged. Erase again what was erased in the cluster's last seconds.")
        }
        // Each attempt that fails rules out its plan.
        while true {
            let plan: RestorePlan
            do throws(NoPlan) { plan = try coverage.plan(until: until) } catch { throw failure(error) }
            var copy = PlanCopy(archive: self, coverage: coverage, plan: plan, until: until, isPartial: isPartial)
            if var journal = try await copy.write(to: folder, without: known, progress) {
                journal.notes = notes + copy.notes + journal.notes
                return journal
            }
            coverage = copy.coverage
            try FileManager.default.removeItem(atPath: folder)
        }
    }

    func failure(_ reason: NoPlan) -> OperationFailure {
        switch reason {
        case .empty:
            .noSuchThing("the archive in \(address) has no complete copy of its cluster yet. Nothing was made.")
        case .tooEarly(let next):
            OperationFailure(
                .refused, "too-early",
                "the archive in \(address) does not have that moment. The next that it can be restored to is "
                    + "\(next.text). Nothing was made; `holdfast archive status` shows what it covers.")
        case .tooLate(let end):
            OperationFailure(
                .refused, "too-late",
                "the archive in \(address) ends at \(end.text): the cluster has been idle since, or is not archived "
                    + "further. Nothing was made. Leave out --until to restore all that it has.")
        case .damaged(let problem, let intact):
            .corrupt(
                "\(damaged(problem).message) Nothing was made. "
                    + (intact > .zero
                        ? "It is intact up to --until \(intact.text)."
                        : "Put the damaged objects back from a copy of the archive, or use a backup."))
        }
    }
}

/// Copies what a plan names into a journal. If the objects are not what their names say, it notes that in `coverage`.
private struct PlanCopy {
    let archive: Archive
    var coverage: Coverage
    let plan: RestorePlan
    let until: WallTime?
    let isPartial: Bool

    /// - Parameter erasures: nil if their list is damaged.
    /// - Returns: nil if the plan is ruled out.
    mutating func write(to folder: String, without erasures: ArchivedErasures?, _ progress: OperationProgress)
        async throws -> ArchivedJournal?
    {
        let file = try JournalFile.openRecovered(directory: folder)
        defer { try? file.close() }
        var draft = try JournalDraft(file, in: folder, of: archive.cluster)
        var reader = HistoryReader(
            archive, coverage.contents, plan.history, from: plan.snapshot, before: plan.hole,
            without: erasures ?? ArchivedErasures())
        var search = until.map(Timeline.Search.init)
        do { try await copy(&reader, to: &draft, &search, progress) } catch  where error.isDamage {
            let (problem, round) = (archive.problem(in: error), max(reader.roundsRead + 1, plan.snapshot.round))
            if plan.isCertain, !reader.isInSnapshot, round < (plan.hole ?? .max) {
                coverage.unreadable[plan.history.id, default: [:]][round] = problem
            } else {
                coverage.unusable[plan.snapshot] = .damaged(problem, intactThrough: .zero)
            }
            return nil
        }
        guard coverage.unusable[plan.snapshot] == nil, let moment = reader.moment else { return nil }
        var ends = isPartial ? reader.ends.mapValues(\.index) : moment.ends
        var notes: [String] = []
        guard try limit(&ends, by: search, notes: &notes) else { return nil }
        // Again, as pieces may have been rewritten for erasures that came meanwhile.
        var later = ArchivedErasures()
        later.keepsKeys = { [ends, history = plan.history.id] in
            $0.history != history || $0.index > (ends[$0.group] ?? .zero)
        }
        if erasures != nil { later = try await archive.erasures(in: coverage, adding: later) }
        let filters = later.filters(for: plan.history.id)
        let (kept, counts) = try draft.finish(at: ends, erasing: filters)
        let lost = filters.keys.contains { $0 != .directory && !draft.has($0) } ? ["later kinds"] : []
        notes += lost.map { RestoreReport.note(lackingErasuresOf: $0, in: "the old cluster's last list") }
        if until != nil, counts.added > 0 { notes.insert(MessageCut.note(added: counts.added), at: 0) }
        if until == nil, counts.leftOut > 0 {
            notes.append(
                "Left out: \(counted(counts.leftOut, "later entry", "later entries")), as not all shards are archived "
                    + "that far. --partial restores those that split no message between entities.")
        }
        try file.close()
        let origin = RestoreReport.ArchiveOrigin(asOf: (until ?? min(moment.time, plan.through)).text, ends: kept)
        // The archive's list has the erasures up to its end, whatever moment is restored.
        let end = erasures == nil ? nil : coverage.complete.last?.times.through
        return ArchivedJournal(
            path: folder + "/journal.db", origin: origin, notes: notes,
            erasuresCopiedUntil: end == .zero ? nil : end, lostErasures: Set(lost))
    }

    /// Reads the snapshot, and the log up to well after the moment.
    private mutating func copy(
        _ reader: inout HistoryReader, to draft: inout JournalDraft, _ search: inout Timeline.Search?,
        _ progress: OperationProgress
    ) async throws {
        var firstMoment: WallTime?
        while let runs = try await reader.next() {
            guard try draft.add(runs) else { throw archive.damaged("a snapshot lacks its last parts") }
            for run in runs { search?.add(run, base: draft.base(of: run.group)) }
            progress(reader.bytesRead, nil)
            guard let round = reader.moment else { continue }
            search?.end(round, hasRecordsAhead: reader.hasRecordsAhead)
            if firstMoment == nil, draft.canEnd(at: round) { firstMoment = round.time }
            guard let until, let search, search.hasLaterRecords, firstMoment != nil else { continue }
            if Timeline.hasLeft(until, at: round.time, before: search.isSettled ? [] : reader.unread) { break }
        }
        guard let firstMoment else { throw archive.damaged("its log has no complete round after a snapshot") }
        // Only a marker says from when on a snapshot can be restored.
        if !plan.isCertain, draft.hasTrimmedShards, !firstMoment.isWithin(until: until) {
            coverage.unusable[plan.snapshot] = .tooEarly(next: firstMoment)
        }
    }

    /// Moves the shards' ends back to the moment. Of the directory a restore keeps only the kinds, so that end stays.
    /// - Returns: false if the logs do not have the moment.
    private mutating func limit(_ ends: inout [GroupID: LogIndex], by search: Timeline.Search?, notes: inout [String])
        throws(OperationFailure) -> Bool
    {
        guard let until, let search else { return true }
        let setBackTo = Timeline.setBack(after: plan, in: coverage.complete, around: until)
        let inTime: [GroupID: LogIndex]
        switch search.location(setBack: setBackTo.map { (plan.history.times.peak, $0) }) {
        case .exact(let found): inTime = found
        case .ambiguous(let found, let explanation, let isUsable):
            guard isUsable || isPartial else {
                throw OperationFailure(
                    .refused, "too-early", "\(explanation) Nothing was made. Choose one, or give --partial.")
            }
            notes.append(explanation)
            inTime = found
        case .missing(let next):
            coverage.unusable[plan.snapshot] = next.map { .tooEarly(next: $0) } ?? .tooLate(end: plan.through)
            return false
        }
        for (group, end) in ends where group != .directory { ends[group] = min(end, inTime[group] ?? .zero) }
        return true
    }

    /// What the user should know about the choice of this plan.
    var notes: [String] {
        let (history, all) = (plan.history, coverage.histories)
        let damage = plan.avoidedDamage.map { ["The archive is damaged: \($0). An intact copy was used."] } ?? []
        guard let until else {
            let newer = "A newer history has begun in the archive, whose first copy is not complete."
            return damage + (history.id == all.last?.id ? [] : [newer])
        }
        if let next = coverage.complete.first(where: { $0.id > history.id })?.times.begun, next <= until {
            return damage + [
                "By the cluster's clock a later history had begun at \(next.text), but it lacks this moment."
            ]
        }
        guard until < history.times.begun, let earlier = all.last(where: { $0.id < history.id })?.times.through else {
            return damage
        }
        let other = " The history before it has those, and ends at --until \(earlier.text)."
        return damage + [
            "This moment is from a history that began later, at \(history.times.begun.text). It lacks the commands that a "
                + "recovery has lost, if any." + (earlier > .zero && earlier < until ? other : "")
        ]
    }
}
