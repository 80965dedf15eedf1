import HoldfastEntities
package import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
package import Logging
import Synchronization

/// Copies a cluster's new entries into its archive, round after round. It is a client: no command waits for it.
package actor Archiver {
    /// Where the newest history ends.
    struct Head {
        var history: UInt64
        var round: UInt64 = 0
        var ends: [GroupID: LogPlace]
        /// That of the newest piece.
        var moment: RestorableMoment?
        /// The last moment that can be restored; zero if there is none.
        var through = WallTime.zero
        /// Nil before the first piece. If the store has a newer one, another archiver has written.
        var marker: EndName?
        /// The keys of erasures whose last entry is not archived yet. An archiver that takes over just then lacks them.
        var erasedKeys: [GroupID: [UInt64]] = [:]
    }

    let cluster: any ClusterAccess
    let settings: ArchiveSettings
    let logger: Logger
    private let store: any ObjectStore
    private var opened: Archive?
    /// Nil if it must be read from the store.
    private(set) var head: Head?
    var erasures = ArchivedErasures()
    /// Why the next round begins a new history.
    private var broken: BrokenHistory?
    private var isInRound = false
    private nonisolated let hasArchived = Atomic(false)
    /// The snapshot before which pruning was last suggested.
    var suggestedStart: SnapshotName?

    /// With a failover of some 6 s, an answered command is archived within 15 s.
    private static let interval = Duration.seconds(5)
    private static let upkeepInterval = Duration.seconds(30)
    /// How often a round reads on for the erasures of entries that it found blank.
    private static let passesMax = 5

    /// - Parameter cluster: a client, unless the cluster has one node: a `Node` answers only for its own replicas.
    package init(of cluster: any ClusterAccess, to store: any ObjectStore, settings: ArchiveSettings, logger: Logger) {
        (self.cluster, self.store, self.settings, self.logger) = (cluster, store, settings, logger)
    }

    /// Archives until the task is cancelled, or a round fails. It may be called again after either.
    /// - Throws: a `Failure`, whose message the lease reports to the cluster.
    package func run(lease: ArchiveLease) async throws {
        do { try await runRounds(lease) } catch {
            guard !(error is Failure), let failure = OperationFailure(of: error) else { throw error }
            throw Failure(Failure.Code(failure.code), failure.message)
        }
    }

    private func runRounds(_ lease: ArchiveLease) async throws {
        try await lease.begin(archive: try await open(expecting: lease.archive).id)
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask {
                while true {
                    let started = ContinuousClock.now
                    let (ends, problem) = try await self.round()
                    self.hasArchived.store(true, ordering: .relaxed)
                    lease.archived(ends.mapValues { ($0.index, $0.term) }, problem: problem)
                    try await Task.sleep(until: started + Self.interval)
                }
            }
            // Beside the rounds, as it can take hours.
            tasks.addTask { [settings] in
                while true {
                    try await Task.sleep(for: max(.seconds(1), min(Self.upkeepInterval, settings.eraseWithin / 4)))
                    await self.keepUp()
                }
            }
            defer { tasks.cancelAll() }
            try await tasks.next()
        }
    }

    /// Whether an error of `run` points to wrong settings. Once a round has succeeded, none does.
    package nonisolated func isPermanent(_ error: any Error) -> Bool {
        let codes = ["other-cluster", "other-archive", "newer-version", "store-denied", "not-found", "usage"]
        return !hasArchived.load(ordering: .relaxed) && codes.contains(OperationFailure.describing(error).code)
    }

    /// Reports wrong settings at once, also if this archiver must wait for another. It writes nothing.
    package func checkStore() async throws {
        do {
            if let found = try await Archive.find(in: store) {
                try requireOwn(found, try await cluster.clusterMap().cluster)
            }
        } catch {
            if isPermanent(error) { throw error }
        }
    }

    private func requireOwn(_ archive: Archive, _ own: UniqueID) throws(OperationFailure) {
        guard archive.cluster != own else { return }
        throw OperationFailure(
            .refused, "other-cluster",
            "\(store.address) has the archive of cluster \(archive.cluster), and this is cluster \(own). Nothing was "
                + "written. Give each cluster a folder or prefix of its own, also one that was restored.")
    }

    /// Finds the archive in the store, or creates it.
    /// - Parameter expected: the archive that the cluster has; nil if it has none.
    @discardableResult
    func open(expecting expected: UniqueID? = nil) async throws -> Archive {
        (opened, head, broken) = (nil, nil, nil)
        let own = try await cluster.clusterMap().cluster
        var found = try await Archive.find(in: store)
        if found == nil, expected == nil { found = try await Archive.create(in: store, for: own) }
        if let found { try requireOwn(found, own) }
        guard let found, expected ?? found.id == found.id else {
            throw OperationFailure(
                .refused, "other-archive",
                "the cluster has an archive, and it is not in \(store.address). Nothing was written. All archivers must "
                    + "reach the same folder or prefix. To begin a new archive, run `holdfast archive stop` first.")
        }
        (opened, erasures) = (found, ArchivedErasures())
        return found
    }

    var archive: Archive {
        get async throws { if let opened { opened } else { try await open() } }
    }

    // MARK: Rounds

    /// Stores what is new, and nothing if the cluster is idle.
    /// - Returns: the last archived entry of each group, and why some are not up to date, if so.
    @discardableResult
    func round() async throws -> (ends: [GroupID: LogPlace], problem: String?) {
        // A snapshot ends with a round of its own.
        while isInRound { try await Task.sleep(for: .milliseconds(10)) }
        isInRound = true
        defer { isInRound = false }
        var isFirstAttempt = true
        while true {
            do {
                let archive = try await archive
                var current = try await currentHead(of: archive)
                let problem = try await copyNewEntries(to: archive, &current)
                return (current.ends, problem)
            } catch {
                // A put whose answer was lost may have succeeded.
                head = nil
                if let error = error as? BrokenHistory { broken = error }
                guard error is BrokenHistory || error is Overtaken else { throw error }
                guard exchange(&isFirstAttempt, with: false) else {
                    throw Failure(.unavailable, (error as? BrokenHistory)?.reason ?? "another archiver is writing")
                }
            }
        }
    }

    /// Another archiver has written since this one did, or the store has lost objects.
    private struct Overtaken: Error {}

    private func currentHead(of archive: Archive) async throws -> Head {
        if let head { return head }
        guard try await Archive.find(in: store)?.id == archive.id else {
            throw OperationFailure(
                .refused, "other-archive",
                "the archive is no longer in \(store.address). Nothing was written. Bring it back; or, to begin a new "
                    + "archive, run `holdfast archive stop`.")
        }
        let contents = try await Contents(of: archive)
        try await loadErasures(of: archive, for: contents)
        if let history = contents.histories.last, broken == nil {
            do { head = try await resume(history, in: archive, contents) } catch  where error.isDamage {
                broken = BrokenHistory(reason: archive.problem(in: error))
            }
        }
        if let head { return head }
        if let broken {
            logger.warning("beginning a new history in the archive", metadata: ["reason": "\(broken.reason)"])
        }
        let begun = try await beginHistory(in: archive, after: contents.histories.last)
        (head, broken) = (begun, nil)
        return begun
    }

    /// - Throws: `corrupt` if the history's newest moment could not be restored.
    private func resume(_ history: History, in archive: Archive, _ contents: Contents) async throws -> Head {
        let snapshot = history.snapshots.last { contents.parts(of: $0) != nil }
        guard let snapshot, history.missingRound(after: snapshot) == nil else {
            // Not yet if another archiver has replaced objects while they were listed.
            let again = try await Contents(of: archive)
            guard again.log == contents.log, again.parts == contents.parts else { throw Overtaken() }
            throw archive.damaged("one of its objects is missing")
        }
        guard let newest = history.log.max(by: { ($0.lastRound, $0.time) < ($1.lastRound, $1.time) }) else {
            var reader = HistoryReader(archive, contents, history, from: snapshot, without: ArchivedErasures())
            while try await reader.next() != nil {}
            return Head(history: history.id, ends: reader.ends)
        }
        guard let piece = try await archive.read(newest) else { throw Overtaken() }
        var found = Head(
            history: history.id, round: newest.lastRound, ends: [:], moment: piece.moment,
            through: history.moments?.upperBound ?? .zero, marker: history.end)
        for run in piece.runs { found.ends[run.group] = run.end }
        if history.end?.round != newest.lastRound {
            try await markEnd(of: &found, in: archive, replacing: Array(contents.ends.keys))
        }
        return found
    }

    /// - Returns: why some shards are not up to date; nil if all are.
    private func copyNewEntries(to archive: Archive, _ head: inout Head) async throws -> String? {
        let time = max(WallTime.now, head.through)
        var logs = try await ClusterLogs(of: cluster)
        let first = await logs.ends()
        for shard in logs.shards {
            guard let end = first[shard.group], let known = head.ends[shard.group] else { continue }
            if end.index < known.index || (end.index == known.index && end.term != known.term) {
                throw BrokenHistory(reason: "\(shard.shard) has lost entries that are archived")
            }
        }
        var moment = RestorableMoment(time: time, ends: first.mapValues(\.index))
        moment.ends[.directory] = head.moment?.ends[.directory]
        // Ends that have not moved since the last round need no second reading; see `RestorableMoment`.
        var targets = moment.ends == head.moment?.ends ? first : await logs.ends()
        var batch = RoundBatch(after: head.ends)
        var problem: String?
        for pass in 1...Self.passesMax {
            let directory = try await logs.directoryEnd(after: head.ends[.directory] ?? LogPlace())
            moment.ends[.directory] = directory
            batch.hasBlanks = false
            for shard in logs.status.shards { batch.include(shard) }
            for shard in logs.status.shards {
                let last = shard.group == .directory ? directory : targets[shard.group]?.index
                if last == nil || moment.ends[shard.group] == nil { problem = "\(shard.shard) has no owner" }
                do {
                    while let last, try await batch.extend(shard, through: last, from: &logs) {
                        if batch.bytes >= settings.pieceBytes { try await put(&batch, at: time, to: archive, &head) }
                    }
                } catch let failure as Failure { problem = failure.message }
            }
            // An erasure after the targets may have overwritten entries. The round must include it, or a restore
            // would have a part of that entity's history.
            guard batch.hasBlanks else { break }
            if pass == Self.passesMax { problem = "entities are erased faster than their entries are read" }
            targets = await logs.ends()
        }
        if problem == nil, batch.bytes > 0 || moment.ends != head.moment?.ends { batch.moment = moment }
        if batch.bytes > 0 || batch.moment != nil { try await put(&batch, at: time, to: archive, &head) }
        return problem
    }

    /// Stores the erasures, then the piece, then its marker: each refers only to what is stored before it.
    private func put(_ batch: inout RoundBatch, at time: WallTime, to archive: Archive, _ head: inout Head) async throws
    {
        let markers = try await archive.names(EndName.self).keys
        guard markers.filter({ $0.history >= head.history }).max() == head.marker else { throw Overtaken() }
        let piece = batch.take()
        let history = head.history
        var keys = head.erasedKeys
        try await add(
            piece.runs.filter { $0.group != .directory }.flatMap { run in
                run.entries.flatMap { entry in
                    Erasure.all(in: entry, earlierKeys: &keys[run.group, default: []]).map {
                        ArchivedErasure(history: history, group: run.group, index: entry.index, erasure: $0)
                    }
                }
            }, to: archive)
        head.round += 1
        head.through = piece.moment?.time ?? head.through
        let name = LogName(
            history: history, firstRound: head.round, lastRound: head.round, time: time, through: head.through)
        try await archive.put(piece, as: name, without: erasures)
        for run in piece.runs { head.ends[run.group] = run.end }
        (head.moment, head.erasedKeys) = (piece.moment, keys)
        try await markEnd(of: &head, in: archive, replacing: Array(markers))
        self.head = head
    }

    private func markEnd(of head: inout Head, in archive: Archive, replacing old: [EndName]) async throws {
        let marker = EndName(history: head.history, round: head.round, through: head.through)
        try await archive.mark(marker)
        head.marker = marker
        try await archive.delete(old.filter { $0.history == marker.history && $0 < marker })
    }

    // MARK: Erasures

    func add(_ list: [ArchivedErasure], to archive: Archive) async throws {
        let new = list.filter { !erasures.contains($0) }
        guard !new.isEmpty else { return }
        let name = try await archive.put(new)
        erasures.add(new)
        erasures.sources.insert(name)
    }

    func loadErasures(of archive: Archive, for contents: Contents) async throws {
        let found = try await archive.erasures(for: contents, adding: erasures)
        // A round may have added some meanwhile.
        erasures.formUnion(found)
    }
}

/// The entries of a round that are not stored yet.
private struct RoundBatch {
    private var runs: [GroupID: Run] = [:]
    private let starts: [GroupID: LogPlace]
    private(set) var bytes = 0
    var moment: RestorableMoment?
    var hasBlanks = false

    init(after ends: [GroupID: LogPlace]) { starts = ends }

    mutating func include(_ shard: ClusterStatus.ShardState) {
        guard runs[shard.group] == nil else { return }
        runs[shard.group] = Run(shard.group, name: shard.shard, after: starts[shard.group] ?? LogPlace())
    }

    /// - Returns: false if the log was read up to `last` already.
    mutating func extend(_ shard: ClusterStatus.ShardState, through last: LogIndex, from logs: inout ClusterLogs)
        async throws -> Bool
    {
        guard runs[shard.group]?.end.index ?? last < last, var run = runs.removeValue(forKey: shard.group) else {
            return false
        }
        let before = (count: run.entries.count, bytes: run.bytes)
        defer { runs[shard.group] = run }
        try await logs.extend(&run, of: shard, through: last)
        bytes += run.bytes - before.bytes
        hasBlanks = hasBlanks || run.entries[before.count...].contains { BlankRecord($0.payload) != nil }
        return true
    }

    mutating func take() -> Piece {
        defer { (runs, bytes) = (runs.mapValues { Run($0.group, name: $0.name, after: $0.end) }, 0) }
        return Piece(runs: runs.values.sorted { $0.group < $1.group }, moment: moment)
    }
}
