import HoldfastDirectory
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
        /// Whether it was read from the store, and no round has continued it yet.
        var isResumed = false
        var erasedKeys = PendingKeys()
        /// When the store last showed that it has `marker`; nil before the first round.
        var confirmedAt: ContinuousClock.Instant?

        func isCheckDue(at now: ContinuousClock.Instant) -> Bool {
            guard let confirmedAt else { return true }
            return now - confirmedAt >= Archiver.idleCheckInterval
        }
    }

    let cluster: any ClusterAccess
    let settings: ArchiveSettings
    let logger: Logger
    private let store: any ObjectStore
    private let localTime: @Sendable () -> WallTime
    private var opened: Archive?
    private var lastOpened: UniqueID?
    /// Nil if it must be read from the store.
    private(set) var head: Head?
    var erasures = ArchivedErasures()
    /// Why the next round begins a new history.
    var broken: BrokenHistory?
    var upkeep = Upkeep()
    private var secondWriter = SecondWriter()
    /// As of the last status.
    private(set) var time: ClusterTime?
    private var epoch: UInt64 = 0
    /// A restore has every command that was answered before this time; nil if that is not known.
    var restorable: WallTime?
    private var isInRound = false
    /// Callers of `round` that wait for the running one to end, in the order of their arrival.
    private var waitingRounds: [CheckedContinuation<Void, Never>] = []
    private nonisolated let hasArchived = Atomic(false)
    private nonisolated let clusterHasArchive = Atomic(false)

    /// With a failover of some 6 s, an answered command is archived within 15 s.
    private static let interval = Duration.seconds(5)
    /// How often the archive of an idle cluster notes that it is still complete.
    private static let idleInterval = Duration.seconds(900)
    /// How often it asks whether the store still has that note.
    private static let idleCheckInterval = Duration.seconds(120)
    /// How often a round reads on for the erasures of entries that it found blank.
    private static let passesMax = 5

    /// - Parameter cluster: a client, unless the cluster has one node: a `Node` answers only for its own replicas.
    package init(of cluster: any ClusterAccess, to store: any ObjectStore, settings: ArchiveSettings, logger: Logger) {
        self.init(of: cluster, to: store, settings: settings, logger: logger) { .now }
    }

    init(
        of cluster: any ClusterAccess, to store: any ObjectStore, settings: ArchiveSettings, logger: Logger,
        localTime: @escaping @Sendable () -> WallTime
    ) {
        self.cluster = cluster
        self.store = store
        self.settings = settings
        self.logger = logger
        self.localTime = localTime
    }

    /// Archives until the task is cancelled, or it cannot begin. It may be called again after either.
    /// - Throws: a `Failure`, whose message the lease reports to the cluster.
    package func run(lease: ArchiveLease) async throws {
        if lease.archive != nil { clusterHasArchive.store(true, ordering: .relaxed) }
        // What it knew may be outdated, as another archiver has had the lease.
        restorable = nil
        upkeep.hasChecked = false
        upkeep.hasChanges = true
        do {
            try await lease.begin(archive: try await open(expecting: lease.archive).id)
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask { try await self.runRounds(lease) }
                // Beside the rounds, as it can take hours.
                tasks.addTask { try await self.runUpkeep(lease) }
                defer { tasks.cancelAll() }
                try await tasks.next()
            }
        } catch {
            throw Self.reportable(error)
        }
    }

    private static func reportable(_ error: any Error) -> any Error {
        guard !(error is Failure), let failure = OperationFailure(of: error) else { return error }
        return Failure(Failure.Code(failure.code), failure.message)
    }

    private func runRounds(_ lease: ArchiveLease) async throws {
        while true {
            let started = ContinuousClock.now
            do {
                let (ends, problem) = try await round()
                hasArchived.store(true, ordering: .relaxed)
                report(to: lease)
                lease.archived(ends.mapValues { ($0.index, $0.term) }, problem: problem)
            } catch  where !isPermanent(error) {
                report(to: lease)
                try await lease.retry(after: Self.reportable(error))
                continue
            }
            try await Task.sleep(until: started + Self.interval)
        }
    }

    /// Until it has looked at the objects, the cluster keeps what an earlier archiver has found.
    func report(to lease: ArchiveLease) {
        let found = problems
        lease.report(upkeep.hasChecked || !found.isEmpty ? found : nil, restorable: restorable)
    }

    var problems: [Problem] {
        let found = upkeep.problems(of: store.address, at: time?.now, eraseWithin: settings.eraseWithin)
        guard secondWriter.isActive else { return found }
        let message = "another cluster with this one's UUID and other entries writes to \(store.address)"
        return found + [Problem(.archiveSecondWriter, nodes: [], message)]
    }

    /// Whether an error of `run` points to wrong settings. Once a round has succeeded, none does.
    package nonisolated func isPermanent(_ error: any Error) -> Bool {
        guard !hasArchived.load(ordering: .relaxed) else { return false }
        let failure = OperationFailure.describing(error)
        // If the cluster has an archive, credentials have worked before, and may only have expired or not be there yet.
        if failure.isAboutCredentials { return !clusterHasArchive.load(ordering: .relaxed) }
        return failure.isAboutAddress
    }

    /// Reports wrong settings at once, also if this archiver must wait for another. It writes nothing.
    package func checkStore() async throws {
        let record = try? await cluster.ask(.archivePositions(groups: [])).record
        clusterHasArchive.store(record?.archive != nil, ordering: .relaxed)
        do {
            if let found = try await Archive.find(in: store) {
                try requireOwn(found, try await cluster.clusterMap().cluster)
            }
        } catch {
            if isPermanent(error) { throw error }
            logger.warning(
                "cannot read the archive now", metadata: ["error": "\(OperationFailure.describing(error).message)"])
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
        opened = nil
        head = nil
        broken = nil
        let own = try await cluster.clusterMap().cluster
        var found = try await find(expecting: expected)
        if found == nil, expected == nil { found = try await Archive.create(in: store, for: own) }
        if let found { try requireOwn(found, own) }
        guard let found, expected == nil || expected == found.id else {
            throw OperationFailure(
                .refused, "other-archive",
                "the cluster has an archive, and it is not in \(store.address). Nothing was written. All archivers must "
                    + "reach the same folder or prefix. To begin a new archive, run `holdfast archive stop` first.")
        }
        if let earlier = exchange(&lastOpened, with: found.id), earlier != found.id {
            erasures = ArchivedErasures()
            upkeep = Upkeep()
        }
        opened = found
        upkeep.isSearchCurrent = false
        return found
    }

    /// The archive in the store. If it is the expected one, a damaged `archive.json` is written again.
    func find(expecting expected: UniqueID?) async throws -> Archive? {
        do { return try await Archive.find(in: store) } catch  where error.isDamage {
            guard let expected else { throw error }
            let archive = Archive(store: store, cluster: try await cluster.clusterMap().cluster, id: expected)
            guard try await archive.repairIdentity() else { throw error }
            upkeep.noteRepair(of: archive.problem(in: error))
            return archive
        }
    }

    var archive: Archive {
        get async throws { if let opened { opened } else { try await open() } }
    }

    /// Reads the cluster's status, and with it its time.
    func readLogs() async throws -> (logs: ClusterLogs, time: ClusterTime) {
        let logs = try await ClusterLogs(of: cluster)
        let now = ClusterTime(logs.status, local: localTime())
        time = now
        epoch = logs.status.shards.compactMap { $0.term?.epoch }.max() ?? 0
        return (logs, now)
    }

    // MARK: Rounds

    /// Stores what is new.
    /// - Returns: the last archived entry of each group, and why some are not up to date, if so.
    @discardableResult
    func round() async throws -> (ends: [GroupID: LogPlace], problem: String?) {
        await beginRound()
        defer { endRound() }
        try Task.checkCancellation()
        var attemptsLeft = 3
        var wasOvertaken = false
        while true {
            do {
                if let damaged = broken?.history, let head, damaged < head.history { broken = nil }
                guard broken != nil else { return try await continueLog() }
                // Nodes would go on trimming up to the end of the broken history.
                head = nil
                return try await TrimmingPause.of(cluster, try await readLogs().logs.status) { @Sendable in
                    try await self.continueLog()
                }
            } catch {
                // A put whose answer was lost may have succeeded.
                let last = head.take()
                if let error = error as? BrokenHistory {
                    if error.hasOtherEntries, let last { try yieldToSecondWriter(of: last, wasOvertaken) }
                    // While the cluster has an archive, nodes trim only what was in it.
                    if error.isTrimmed, last?.moment != nil, clusterHasArchive.load(ordering: .relaxed) {
                        upkeep.noteRepair(of: "it lacks entries that it once had, as if an older copy had replaced it")
                    }
                    broken = error
                }
                guard error is BrokenHistory || error is Overtaken else { throw error }
                attemptsLeft -= 1
                wasOvertaken = error is Overtaken && last?.isResumed == false
                guard attemptsLeft > 0 else {
                    throw Failure(.unavailable, (error as? BrokenHistory)?.reason ?? "another archiver is writing")
                }
            }
        }
    }

    /// One round runs at a time. Two can meet, because a snapshot ends with a round of its own.
    private func beginRound() async {
        if isInRound { await withCheckedContinuation { waitingRounds.append($0) } }
        isInRound = true
    }

    private func endRound() {
        if waitingRounds.isEmpty { isInRound = false } else { waitingRounds.removeFirst().resume() }
    }

    /// Another archiver has written since this one did, or the store has lost objects.
    private struct Overtaken: Error {}

    private func continueLog() async throws -> (ends: [GroupID: LogPlace], problem: String?) {
        let archive = try await archive
        var current = try await currentHead(of: archive)
        let (time, problem) = try await copyNewEntries(to: archive, &current)
        current.isResumed = false
        head = current
        secondWriter = SecondWriter()
        // Upkeep may have found damage meanwhile.
        if let time, problem == nil, broken == nil { restorable = time }
        return (current.ends, problem)
    }

    /// A new history would hide that of a copy of this cluster, which would then do the same.
    private func yieldToSecondWriter(of head: Head, _ wasOvertaken: Bool) throws(Failure) {
        guard head.isResumed, let end = head.marker, let now = time?.now else { return }
        let isRecovered = head.ends.values.allSatisfy { $0.term.epoch < epoch }
        let quietTime = isRecovered ? settings.quietTime / 4 : settings.quietTime
        guard secondWriter.mayBeWriting(end, hasOvertaken: wasOvertaken, now: now, quietTime: quietTime) else { return }
        restorable = .zero
        throw Failure(
            .unavailable,
            "the archive has entries up to \(end.through.text) that this cluster lacks; waiting to see whether a copy "
                + "of the cluster still writes there")
    }

    private func currentHead(of archive: Archive) async throws -> Head {
        if upkeep.erasuresDamage != nil { try await repairErasures(of: archive) }
        if let head { return head }
        guard try await find(expecting: archive.id)?.id == archive.id else {
            throw OperationFailure(
                .refused, "other-archive",
                "the archive is no longer in \(store.address). Nothing was written. Bring it back; or, to begin a new "
                    + "archive, run `holdfast archive stop`.")
        }
        let lists = erasures.sources
        let contents = try await Contents(of: archive)
        // What it writes from now on is new to its first check.
        upkeep.tags = upkeep.tags ?? contents.tags
        try await loadErasures(of: archive, for: contents, expecting: lists)
        if upkeep.erasuresDamage != nil { try await repairErasures(of: archive) }
        if let last = contents.histories.last, erasures.closedHistories.contains(last.id), broken == nil {
            throw BrokenHistory(reason: "`holdfast archive erase` has erased entities from it", history: last.id)
        }
        let found: Head
        // Another archiver may have begun a new history already.
        if let history = contents.histories.last, !isBroken(history) {
            do { found = try await resume(history, in: archive, contents) } catch  where error.isDamage {
                upkeep.noteRepair(of: archive.problem(in: error))
                throw BrokenHistory(reason: archive.problem(in: error), history: history.id)
            }
        } else {
            if let broken {
                logger.warning("beginning a new history in the archive", metadata: ["reason": "\(broken.reason)"])
            }
            found = try await beginHistory(in: archive, after: contents.histories.last)
        }
        head = found
        broken = nil
        return found
    }

    private func isBroken(_ history: History) -> Bool {
        guard let broken else { return false }
        guard let newestBroken = broken.history else { return true }
        return history.id <= newestBroken
    }

    /// - Throws: `corrupt` if the history's newest moment could not be restored.
    private func resume(_ history: History, in archive: Archive, _ contents: Contents) async throws -> Head {
        let snapshot = history.snapshots.last { contents.parts(of: $0) != nil }
        guard let snapshot, history.missingRound(after: snapshot) == nil else {
            // Not yet if another archiver has replaced objects while they were listed.
            let again = try await Contents(of: archive)
            guard again.log == contents.log, again.parts == contents.parts else { throw Overtaken() }
            throw archive.damaged(contents.problems(of: history).first ?? "one of its objects is missing")
        }
        guard let newest = history.log.max(by: { ($0.lastRound, $0.time) < ($1.lastRound, $1.time) }) else {
            var reader = HistoryReader(archive, contents, history, from: snapshot, without: ArchivedErasures())
            while try await reader.next() != nil {}
            return Head(history: history.id, ends: reader.ends, isResumed: true)
        }
        guard let piece = try await archive.read(newest) else { throw Overtaken() }
        var found = Head(
            history: history.id, round: newest.lastRound, ends: [:], moment: piece.moment, through: history.through,
            marker: history.end, isResumed: true, erasedKeys: try await PendingKeys(in: archive, of: history.id))
        for run in piece.runs { found.ends[run.group] = run.end }
        if history.end?.round != newest.lastRound {
            try await markEnd(of: &found, in: archive, replacing: Array(contents.ends.keys))
        }
        return found
    }

    /// - Returns: when it began, or nil if it has not asked the store; and why some shards are not up to date, if so.
    private func copyNewEntries(to archive: Archive, _ head: inout Head) async throws -> (WallTime?, problem: String?) {
        let began = ContinuousClock.now
        var (logs, clock) = try await readLogs()
        // Another coordinator's clock may be slightly behind. A larger step back corrects a wrong clock.
        let time = head.through < clock.now.adding(ClusterTime.tolerance) ? max(clock.now, head.through) : clock.now
        let first = await logs.ends()
        for shard in logs.shards {
            guard let end = first[shard.group], let known = head.ends[shard.group] else { continue }
            if end.index < known.index || (end.index == known.index && end.term != known.term) {
                throw BrokenHistory(reason: "\(shard.shard) has lost entries that are archived", hasOtherEntries: true)
            }
        }
        var moment = RestorableMoment(time: time, ends: first.mapValues(\.index))
        moment.ends[.directory] = head.moment?.ends[.directory]
        // Ends that have not moved since the last round need no second reading; see `RestorableMoment`.
        var targets = moment.ends == head.moment?.ends ? first : await logs.ends()
        var batch = RoundBatch(after: head.ends, began: began)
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
        if batch.bytes > 0 || batch.moment != nil {
            try await put(&batch, at: time, to: archive, &head)
        } else if problem == nil, time < head.through || time >= head.through.adding(Self.idleInterval) {
            let markers = try await markers(in: archive, endingWith: head)
            head.through = time
            try await markEnd(of: &head, in: archive, replacing: markers)
        } else if let marker = head.marker, head.isCheckDue(at: began) {
            guard try await store.get(marker.text) != nil else { throw Overtaken() }
        } else {
            return (nil, problem)
        }
        head.confirmedAt = began
        return (clock.now, problem)
    }

    private func markers(in archive: Archive, endingWith head: Head) async throws -> [EndName] {
        let markers = try await archive.names(EndName.self).keys
        guard markers.filter({ $0.history >= head.history }).max() == head.marker else { throw Overtaken() }
        return Array(markers)
    }

    /// Stores the erasures, then the piece, then its marker: each refers only to what is stored before it.
    private func put(_ batch: inout RoundBatch, at time: WallTime, to archive: Archive, _ head: inout Head) async throws
    {
        let markers = try await markers(in: archive, endingWith: head)
        let piece = batch.take()
        var keys = head.erasedKeys
        try await add(keys.erasures(in: piece, of: head.history), at: time, to: archive)
        try await keys.store(in: archive, of: head.history)
        head.round += 1
        head.through = piece.moment?.time ?? head.through
        let isAhead = batch.latest > time.adding(.now - batch.began + ClusterTime.tolerance)
        let name = LogName(
            history: head.history, firstRound: head.round, lastRound: head.round, time: isAhead ? batch.latest : time,
            through: head.through)
        try await archive.put(piece, as: name, without: erasures)
        upkeep.hasChanges = true
        for run in piece.runs { head.ends[run.group] = run.end }
        try await markEnd(of: &head, in: archive, replacing: markers)
        try await keys.deleteUsed(in: archive)
        head.moment = piece.moment
        head.erasedKeys = keys
        head.isResumed = false
        self.head = head
    }

    private func markEnd(of head: inout Head, in archive: Archive, replacing old: [EndName]) async throws {
        let marker = EndName(history: head.history, round: head.round, through: head.through)
        try await archive.mark(marker)
        head.marker = marker
        try await archive.delete(old.filter { $0.history == marker.history && $0.round <= marker.round })
    }
}

extension OperationFailure {
    /// The store has refused the credentials, or the settings name none.
    fileprivate var isAboutCredentials: Bool { code == "store-denied" || code == "usage" }

    /// The store's address names nothing, or an archive that this archiver must not continue.
    fileprivate var isAboutAddress: Bool {
        ["not-found", "other-cluster", "other-archive", "newer-version"].contains(code)
    }
}

/// The entries of a round that are not stored yet.
private struct RoundBatch {
    private var runs: [GroupID: Run] = [:]
    private let starts: [GroupID: LogPlace]
    private(set) var bytes = 0
    var moment: RestorableMoment?
    var hasBlanks = false

    let began: ContinuousClock.Instant
    /// The latest time of a record that was taken.
    private(set) var latest = WallTime.zero

    init(after ends: [GroupID: LogPlace], began: ContinuousClock.Instant) {
        starts = ends
        self.began = began
    }

    mutating func include(_ shard: ClusterStatus.ShardState) {
        guard runs[shard.group] == nil else { return }
        runs[shard.group] = Run(shard.group, name: shard.shard, after: starts[shard.group] ?? LogPlace())
    }

    /// - Returns: false if the log was read up to `last` already.
    mutating func extend(_ shard: ClusterStatus.ShardState, through last: LogIndex, from logs: inout ClusterLogs)
        async throws -> Bool
    {
        guard var run = runs[shard.group], run.end.index < last else { return false }
        // Out of the table while it grows, so that its entries are not copied.
        runs[shard.group] = nil
        let before = (count: run.entries.count, bytes: run.bytes)
        defer { runs[shard.group] = run }
        try await logs.extend(&run, of: shard, through: last)
        bytes += run.bytes - before.bytes
        hasBlanks = hasBlanks || run.entries[before.count...].contains { BlankRecord($0.payload) != nil }
        return true
    }

    mutating func take() -> Piece {
        for run in runs.values where run.group != .directory {
            latest = run.entries.lazy.compactMap(\.recordedAt).reduce(latest, max)
        }
        let piece = Piece(runs: runs.values.sorted { $0.group < $1.group }, moment: moment)
        runs = runs.mapValues { Run($0.group, name: $0.name, after: $0.end) }
        bytes = 0
        return piece
    }
}
