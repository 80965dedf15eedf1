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
}

extension Archive {
    package func restore(to folder: String, options: RestoreOptions) async throws -> RestoreReport {
        try options.requireCluster(cluster, of: address)
        let target = try NewFolder(folder, for: "restore", onDraft: options.onDraft)
        defer { target.discard() }
        do {
            // On the disk of the result, as a temporary folder may be too small.
            let scratch = target.draft + "/archive"
            let journal = try await writeJournal(
                in: scratch, until: options.until.map { WallTime(milliseconds: $0.milliseconds) },
                isPartial: options.isPartial, progress: options.progress(of: .downloading))
            var rest = options
            rest.until = nil
            var report = try await BlockingThread.value("holdfast-restore") { [rest, draft = target.draft] in
                try Backups.write(journal.path, to: draft, rest)
            }
            try FileManager.default.removeItem(atPath: scratch)
            if !options.isDryRun { try target.moveIntoPlace() }
            report.archive = journal.origin
            report.notes = journal.notes.isEmpty ? nil : journal.notes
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
        let contents = try await Contents(of: self)
        let (histories, refusal) = try histories(in: contents, at: until)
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
        // Of the sources that fail: the damage that leaves most intact, and the earliest moment that one has.
        var damage: Damage?
        var earliest: WallTime?
        for history in histories {
            for snapshot in snapshots(of: history, in: contents, at: until) {
                let source = Source(contents: contents, history: history, snapshot: snapshot, erasures: known)
                do {
                    var journal = try await writeJournal(from: source, in: folder, until, isPartial, progress)
                    if let damage {
                        notes.append("The archive is damaged: \(damage.problem). An intact copy was used.")
                    }
                    journal.notes = notes + self.notes(on: history, in: contents, at: until) + journal.notes
                    return journal
                } catch let found as Damage {
                    if found.leavesMore(than: damage) { damage = found }
                    try FileManager.default.removeItem(atPath: folder)
                    // Older snapshots need the same log.
                    if found.isInLog { break }
                } catch let found as LacksMoment {
                    earliest = [earliest, found.time].compactMap { $0 }.min()
                    try FileManager.default.removeItem(atPath: folder)
                }
            }
        }
        if let refusal { throw refusal }
        guard let damage else {
            if let earliest { throw tooEarly(earliest) }
            throw damaged(histories.first?.missingStart ?? "it has no history")
        }
        let advice = damage.intactThrough.map { "It is intact up to --until \($0.text)." }
        throw OperationFailure.corrupt(
            "\(damaged(damage.problem).message) Nothing was made. "
                + (advice ?? "`holdfast journal verify --from` lists all that is wrong with it."))
    }

    /// A snapshot and the log after it, from which a restore is tried.
    private struct Source {
        var contents: Contents
        var history: History
        var snapshot: SnapshotName
        /// Nil if their list is damaged.
        var erasures: ArchivedErasures?

        /// If the history can have the moment only because a clock was set back: the time that it was set to.
        func setBackTo(before until: WallTime) -> WallTime? {
            let complete = contents.histories.filter(\.isComplete)
            // A later history that began while the clock was ahead shows the correction only in its later pieces.
            let later = complete.filter { $0.id > history.id }.flatMap { [$0.begun] + $0.log.map(\.through) }
            let replaced = later.filter {
                $0 > .zero && ($0 <= until || $0.adding(HistoryReader.margin) < history.peak)
            }.min()
            return replaced ?? (until > history.through ? complete.last?.through : nil)
        }
    }

    /// Why a source does not reach the moment.
    private struct Damage: Error {
        var problem: String
        var isInLog: Bool
        var intactThrough: WallTime?

        func leavesMore(than other: Damage?) -> Bool {
            guard let other else { return true }
            return (intactThrough ?? .zero) > (other.intactThrough ?? .zero)
        }
    }

    /// A source does not have the moment, although the names of its objects say so.
    private struct LacksMoment: Error {
        /// Its earliest moment, if that is later.
        var time: WallTime?
    }

    private func writeJournal(
        from source: Source, in folder: String, _ until: WallTime?, _ isPartial: Bool, _ progress: OperationProgress
    ) async throws -> ArchivedJournal {
        let history = source.history
        var reader = HistoryReader(
            self, source.contents, history, from: source.snapshot, without: source.erasures ?? ArchivedErasures())
        let file = try JournalFile.openRecovered(directory: folder)
        defer { try? file.close() }
        var draft = try JournalDraft(file, in: folder, of: cluster, until: until)
        var hasPassedTwice = false
        do {
            while let runs = try await reader.next() {
                try draft.add(runs)
                if let moment = reader.moment { draft.endRound(at: moment, hasRecordsAhead: reader.hasRecordsAhead) }
                progress(reader.bytesRead, nil)
                guard let until, draft.hasLaterRecords, reader.hasPassed(until) else { continue }
                guard let earlier = reader.setBackTo, let now = reader.moment?.time else { break }
                // After a jump over the moment, its records come when the clock is corrected.
                guard draft.hasPassedSteadily(beforeStepBack: now - earlier) else { continue }
                hasPassedTwice = earlier <= until
                break
            }
        } catch  where error.isDamage {
            // Damage after the moment does not matter, unless only a clock that was ahead has reached the moment.
            var time = reader.moment.flatMap { $0.time <= history.through && draft.isWhole ? $0.time : nil }
            if let now = time, let earlier = reader.setBackTo, !draft.hasPassedSteadily(beforeStepBack: now - earlier) {
                time = nil
            }
            guard let until, let time, time >= until else {
                throw Damage(problem: problem(in: error), isInLog: !reader.isInSnapshot, intactThrough: time)
            }
        }
        guard let moment = reader.moment else {
            throw Damage(problem: "its log has no complete round", isInLog: true, intactThrough: nil)
        }
        if let until, let earliest = draft.earliest, until < earliest { throw LacksMoment(time: earliest) }
        if let until, let setBackTo = source.setBackTo(before: until),
            !draft.hasPassedSteadily(beforeStepBack: history.peak - setBackTo)
        {
            throw LacksMoment()
        }
        let doubt = draft.doubt.map { shard, after, before in
            "\(shard) has records with times ahead of the cluster's clock, as after a clock was ahead, so it may lack "
                + "commands from before that time. These moments are exact: "
                + [after, before].compactMap { $0.map { "--until \($0.text)" } }.joined(separator: " and ") + "."
        }
        if let doubt, !isPartial {
            throw OperationFailure(.refused, "too-early", "\(doubt) Nothing was made. Choose one, or give --partial.")
        }
        let limits = isPartial ? reader.ends.mapValues(\.index) : moment.ends
        // Again, as pieces may have been rewritten for erasures that came meanwhile.
        var later = ArchivedErasures()
        later.keepsKeys = { [ends = draft.ends(within: limits)] in
            $0.history != history.id || $0.index > (ends[$0.group] ?? .zero)
        }
        if source.erasures != nil { later = try await erasures(for: source.contents, adding: later) }
        let (ends, counts) = try draft.finish(within: limits, erasing: later.filters(for: history.id))
        var notes = until != nil && counts.added > 0 ? [MessageCut.note(added: counts.added)] : []
        if let doubt { notes.append(doubt) }
        if hasPassedTwice || draft.hasPassedTwice == true {
            notes.append(
                "The cluster's clock was later set back to before this time. The earlier of the two is restored.")
        } else if draft.keepsLaterRecords {
            notes.append(
                "Records with a later time are restored too, as earlier times follow: the cluster's clock was set back. "
                    + "`holdfast journal events` shows the times.")
        }
        if until == nil, counts.leftOut > 0 {
            notes.append(
                "Left out: \(counted(counts.leftOut, "later entry", "later entries")), as not all shards are archived that far. "
                    + "--partial restores them too, but may lose or double messages between entities.")
        }
        try file.close()
        let origin = RestoreReport.ArchiveOrigin(asOf: (until ?? min(moment.time, history.through)).text, ends: ends)
        return ArchivedJournal(path: folder + "/journal.db", origin: origin, notes: notes)
    }

    private func notes(on history: History, in contents: Contents, at until: WallTime?) -> [String] {
        guard let until else {
            let isNewest = history.id == contents.histories.last?.id
            return isNewest ? [] : ["A newer history has begun in the archive, whose first copy is not complete."]
        }
        if let next = contents.histories.first(where: { $0.id > history.id && $0.isComplete }), next.begun <= until {
            return ["By the cluster's clock a later history had begun at \(next.begun.text), but it lacks this moment."]
        }
        guard until < history.begun, let earlier = contents.histories.last(where: { $0.id < history.id }) else {
            return []
        }
        let endsEarlier = earlier.moments.map { $0.upperBound < until } ?? false
        let other =
            endsEarlier ? " The history before it has those, and ends at --until \(earlier.through.text)." : ""
        return [
            "This moment is from a history that began later, at \(history.begun.text). It lacks the commands that a "
                + "recovery has lost, if any." + other
        ]
    }

    /// The histories that may have the moment, in the order in which to try them.
    /// - Returns: also the error to throw if none has it; nil if one should have it.
    private func histories(in contents: Contents, at until: WallTime?) throws -> ([History], refusal: OperationFailure?)
    {
        let complete = contents.histories.filter(\.isComplete)
        guard let newest = complete.last else {
            throw OperationFailure.noSuchThing(
                "the archive in \(address) has no complete copy of its cluster yet. Nothing was made.")
        }
        guard let until else { return ([newest], nil) }
        // Oldest first, as a later one lacks what a recovery has lost. By a wrong clock, a history may seem to go on
        // after the next has begun, or to end too soon: those come last.
        let current = complete[(complete.lastIndex { $0.begun <= until } ?? 0)...]
        let possible = complete.filter { ($0.snapshots.map(\.from).min() ?? .zero) <= until && until <= $0.peak }
        let likely = possible.filter { history in until <= history.through && current.contains { $0.id == history.id } }
        let all = likely + possible.filter { history in !likely.contains { $0.id == history.id } }
        guard likely.isEmpty else { return (all, nil) }
        if let next = current.flatMap(\.snapshots).map(\.from).filter({ until < $0 }).min(), until <= newest.through {
            return (all, tooEarly(next))
        }
        let tooLate = OperationFailure(
            .refused, "too-late",
            "the archive in \(address) ends at \(newest.through.text): the cluster has been idle since, or is not "
                + "archived further. Nothing was made. Leave out --until to restore all that it has.")
        return (all, tooLate)
    }

    private func tooEarly(_ next: WallTime) -> OperationFailure {
        OperationFailure(
            .refused, "too-early",
            "the archive in \(address) does not have that moment. The next that it can be restored to is \(next.text). "
                + "Nothing was made; `holdfast archive status` shows what it covers.")
    }

    /// Newest first, as an older one gives the same result with more of the log; those that lack a part come last.
    private func snapshots(of history: History, in contents: Contents, at until: WallTime?) -> [SnapshotName] {
        let usable = history.snapshots.filter { $0.from.isWithin(until: until) }.reversed()
        // If no shard was trimmed when the history began, its log needs no snapshot.
        let none = SnapshotName(history: history.id, id: 0, round: 0, from: .zero, parts: 0)
        let mayDoWithout = history.log.first?.firstRound == 1 && (history.first?.from ?? .zero) == .zero
        return usable.filter { contents.parts(of: $0) != nil } + usable.filter { contents.parts(of: $0) == nil }
            + (mayDoWithout ? [none] : [])
    }
}
