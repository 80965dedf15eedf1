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
        /// The oldest marker that a restore of the newest moment needs. A bucket's rule deletes that first.
        var base: SnapshotName?
        /// When the store last showed that it has one of the two; nil before the first round.
        var confirmedAt: ContinuousClock.Instant?
        /// The probes read `base` and `marker` alternately, which halves the requests of an idle archiver.
        var probesBaseNext = true
    }

    /// What the next round does. Only a round that ends in `writing` advances the metric, and lets the nodes trim.
    private enum State {
        /// It reads from the store where the newest history ends.
        case resuming
        /// It continues that history.
        case writing(Head)
        /// It begins a new history, with all that the nodes still have.
        case broken(history: UInt64, reason: String)
    }

    let cluster: any ClusterAccess
    let settings: ArchiveSettings
    let logger: Logger
    private let store: any ObjectStore
    private let localTime: @Sendable () -> WallTime
    private var state = State.resuming
    /// Nil until the store was read.
    private var opened: Archive?
    var erasures = ArchivedErasures()
    var upkeep = Upkeep()
    private var secondWriter = SecondWriter()
    /// As of the last status.
    private(set) var time: ClusterTime?
    private var epoch: UInt64 = 0
    /// A restore has every command that was answered before this time; nil if that is not known.
    private(set) var restorable: WallTime?
    private var isInRound = false
    /// Callers of `round` that wait for the running one to end, in the order of their arrival.
    private var waitingRounds: [CheckedContinuation<Void, Never>] = []
    private nonisolated let hasArchived = Atomic(false)
    private nonisolated let clusterHasArchive = Atomic(false)

    /// With a failover of some 6 s, an answered command is archived within 15 s.
    private static let interval = Duration.seconds(5)
    /// How often the archive of an idle cluster notes that it is still complete.
    private static let idleInterval = Duration.seconds(900)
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

    var head: Head? { if case .writing(let head) = state { head } else { nil } }

    /// Archives until the task is cancelled, or it cannot begin. It may be called again after either.
    /// - Throws: a `Failure`, whose message the lease reports to the cluster.
    package func run(lease: ArchiveLease) async throws {
        if lease.archive != nil { clusterHasArchive.store(true, ordering: .relaxed) }
        // What it knew may be outdated, as another archiver has had the lease.
        state = .resuming
        restorable = nil
        upkeep.hasChecked = false
        upkeep.sizes = nil
        upkeep.hasChanges = true
        do {
            try await lease.begin(archive: try await open(expecting: lease.archive, orNew: lease.mayBeginArchive).id)
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask { try await self.runRounds(lease) }
                // Beside the rounds, as it can take hours.
                tasks.addTask { try await self.runUpkeep(lease) }
                defer { tasks.cancelAll() }
                try await tasks.next()
            }
        } catch {
            report(to: lease)
            throw Self.reportable(error)
        }
    }

    private static func reportable(_ error: any Error) -> any Error {
        guard !(error is Failure), let failure = OperationFailure(of: error) else { return error }
        return Failure(Failure.Code(failure.code), failure.message)
    }

    private func runRounds(_ lease: ArchiveLease) async throws {
        while true {
            let (started, requests) = (ContinuousClock.now, lease.requests)
            // That ends the upkeep too, which works on the old archive.
            if lease.mayBeginArchive, (try? await Archive.find(in: store))?.id != lease.archive {
                throw Failure(.unavailable, "a new archive is about to begin")
            }
            do {
                let (ends, problem) = try await round(for: Set(requests.map(\.purpose)))
                hasArchived.store(true, ordering: .relaxed)
                report(to: lease)
                // Upkeep may have found damage meanwhile.
                guard head != nil else { continue }
                lease.archived(ends.mapValues { ($0.index, $0.term) }, problem: problem, for: requests)
            } catch  where !isPermanent(error) {
                report(to: lease)
                try await lease.retry(after: Self.reportable(error))
                continue
            }
            try await lease.pause(until: started + Self.interval)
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
            if let found = try await Archive.find(in: store), found.cluster != .zero {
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
                + "written. Give each cluster a directory or prefix of its own, also one that was restored.")
    }

    /// Finds the archive in the store, or creates it. It writes a damaged `archive.json` again.
    /// - Parameters:
    ///   - expected: the archive that the cluster has; nil if it has none.
    ///   - acceptsNew: whether another archive of this cluster will do, or an empty store.
    @discardableResult
    func open(expecting expected: UniqueID? = nil, orNew acceptsNew: Bool = false) async throws -> Archive {
        let own = if let opened { opened.cluster } else { try await cluster.clusterMap().cluster }
        let acceptsAny = acceptsNew || expected == nil
        var found = try await Archive.find(in: store)
        if let damaged = found, let damage = damaged.identityDamage {
            let id = damaged.id == .zero ? expected : damaged.id
            guard let id, id == expected || damaged.cluster == own else { throw damaged.damaged(damage) }
            found = Archive(store: store, cluster: own, id: id)
            try await found?.repairIdentity()
            upkeep.noteRepair(of: damage)
        }
        if found == nil, acceptsAny { found = try await Archive.create(in: store, for: own, after: expected) }
        if let found { try requireOwn(found, own) }
        // An empty place may be a mount point without its disk, which is no damage that a new history would repair.
        guard let found, acceptsAny || found.id == expected else {
            if opened?.id == expected { restorable = .zero }
            state = .resuming
            throw OperationFailure(
                .refused, "other-archive",
                "the cluster's archive is not in \(store.address). Nothing was written. Bring it back, or give all "
                    + "archivers its address. If it is lost, `holdfast archive begin` begins a new one here.")
        }
        if let opened, opened.id != found.id {
            erasures = ArchivedErasures()
            upkeep = Upkeep()
        }
        opened = found
        return found
    }

    /// Checks that the store still has the archive.
    func confirm(_ archive: Archive) async throws { try await open(expecting: archive.id) }

    var archive: Archive {
        get async throws { if let opened { opened } else { try await open() } }
    }

    /// Takes what the upkeep has found.
    /// - Parameter damage: of the newest history in its listing.
    func note(_ damage: BrokenHistory?, restorable last: WallTime) {
        if upkeep.erasuresDamage != nil { restorable = .zero }
        // A round may have begun a newer history since the listing.
        guard let damage, let history = damage.history, history >= (head?.history ?? 0) else { return }
        state = .broken(history: history, reason: damage.reason)
        restorable = last
        upkeep.noteRepair(of: damage.reason)
    }

    /// Goes on with this head, unless its history was found damaged meanwhile.
    private func advance(to head: Head) {
        if case .broken(let history, _) = state, history >= head.history { return }
        state = .writing(head)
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
    /// - Parameter purposes: of those who wait for this round. It then moves the archive's end even if nothing is new.
    /// - Returns: the last archived entry of each group, and why some are not up to date, if so.
    @discardableResult
    func round(for purposes: Set<RoundRequest.Purpose> = []) async throws -> (
        ends: [GroupID: LogPlace], problem: String?
    ) {
        await beginRound()
        defer { endRound() }
        try Task.checkCancellation()
        // Resuming lists and reads objects, for which a stop has no time.
        let vouches = !purposes.isSubset(of: [.stop])
        if head != nil, vouches { state = .resuming }
        var wasOvertaken = false
        var attemptsLeft = 3
        while true {
            do {
                guard case .broken = state else {
                    return try await continueLog(movesEnd: !purposes.isEmpty, vouches: vouches)
                }
                // Nodes would go on trimming up to the end of the broken history.
                return try await TrimmingPause.of(cluster, try await readLogs().logs.status) { @Sendable in
                    try await self.continueLog(movesEnd: true, vouches: vouches)
                }
            } catch {
                let last = head
                // A put whose answer was lost may have succeeded.
                if last != nil { state = .resuming }
                if let error = error as? BrokenHistory { try noteBreak(error, after: last, wasOvertaken) }
                guard error is BrokenHistory || error is Overtaken else { throw error }
                wasOvertaken = error is Overtaken && last?.isResumed == false
                attemptsLeft -= 1
                guard attemptsLeft > 0 else {
                    throw Failure(.unavailable, (error as? BrokenHistory)?.reason ?? "another archiver is writing")
                }
            }
        }
    }

    private func noteBreak(_ error: BrokenHistory, after last: Head?, _ wasOvertaken: Bool) throws(Failure) {
        if error.hasOtherEntries, let last { try yieldToSecondWriter(of: last, wasOvertaken) }
        // While the cluster has an archive, nodes trim only what was in it.
        if error.isTrimmed, last?.moment != nil, clusterHasArchive.load(ordering: .relaxed) {
            upkeep.noteRepair(of: "it lacks entries that it once had, as if an older copy had replaced it")
        }
        if let history = error.history ?? last?.history { state = .broken(history: history, reason: error.reason) }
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

    /// - Parameter vouches: whether a caller takes this round as proof that the archive can be restored.
    private func continueLog(movesEnd: Bool, vouches: Bool) async throws
        -> (ends: [GroupID: LogPlace], problem: String?)
    {
        let archive = try await archive
        try await repairErasures(of: archive)
        var current = if let head { head } else { try await findHead(of: archive, vouches: vouches) }
        advance(to: current)
        let (time, problem) = try await copyNewEntries(to: archive, &current, movesEnd: movesEnd)
        current.isResumed = false
        advance(to: current)
        secondWriter = SecondWriter()
        if let time, problem == nil, head != nil { restorable = time }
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

    /// Resumes the newest history, or begins one.
    private func findHead(of archive: Archive, vouches: Bool) async throws -> Head {
        let wasResuming = if case .resuming = state { true } else { false }
        try await confirm(archive)
        let lists = erasures.sources
        let contents = try await Contents(of: archive)
        // What it writes from now on is new to its first check.
        upkeep.tags = upkeep.tags ?? contents.tags
        upkeep.isSearchCurrent = false
        try await loadErasures(of: archive, for: contents, expecting: lists)
        try await checkBeforeResuming(archive, contents, vouches: vouches)
        try await repairErasures(of: archive)
        let coverage = Coverage(intact(contents))
        // Another archiver may have begun a new history already.
        if case .broken(let history, let reason) = state, (coverage.histories.last?.id ?? 0) <= history {
            // The round must pause trimming first.
            if wasResuming { throw BrokenHistory(reason: reason, history: history) }
            logger.warning("beginning a new history in the archive", metadata: ["reason": "\(reason)"])
            return try await beginHistory(in: archive, after: history)
        }
        guard let newest = coverage.histories.last else { return try await beginHistory(in: archive, after: 0) }
        if erasures.closedHistories.contains(newest.id) {
            throw BrokenHistory(reason: "`holdfast archive erase` has erased entities from it", history: newest.id)
        }
        do { return try await resume(newest, in: archive, coverage) } catch  where error.isDamage {
            let damage = BrokenHistory(reason: archive.problem(in: error), history: newest.id)
            note(damage, restorable: coverage.moments.last?.upperBound ?? .zero)
            throw damage
        }
    }

    /// - Throws: `corrupt` if the history's newest moment could not be restored.
    private func resume(_ history: History, in archive: Archive, _ coverage: Coverage) async throws -> Head {
        let contents = coverage.contents
        guard let snapshot = coverage.wholePlans(in: history).first?.snapshot else {
            // Not yet if another archiver has replaced objects while they were listed.
            let again = intact(try await Contents(of: archive))
            guard again.log == contents.log, again.parts == contents.parts else { throw Overtaken() }
            throw archive.damaged(coverage.problems(of: history).first ?? "one of its objects is missing")
        }
        guard let newest = history.log.max(by: { ($0.lastRound, $0.time) < ($1.lastRound, $1.time) }) else {
            var reader = HistoryReader(archive, contents, history, from: snapshot)
            while try await reader.next() != nil {}
            return Head(history: history.id, ends: reader.ends, isResumed: true, base: snapshot)
        }
        guard let piece = try await archive.read(newest) else { throw Overtaken() }
        var found = Head(
            history: history.id, round: newest.lastRound, ends: [:], moment: piece.moment,
            through: history.times.through, marker: history.end, isResumed: true,
            erasedKeys: try await PendingKeys(in: archive, of: history.id), base: snapshot)
        for run in piece.runs { found.ends[run.group] = run.end }
        if history.end?.round != newest.lastRound {
            try await markEnd(of: &found, in: archive, replacing: Array(contents.ends.keys))
        }
        return found
    }

    /// - Returns: when it began, or nil if it has not asked the store; and why some shards are not up to date, if so.
    private func copyNewEntries(to archive: Archive, _ head: inout Head, movesEnd: Bool) async throws
        -> (WallTime?, problem: String?)
    {
        let began = ContinuousClock.now
        let isProbeDue = head.confirmedAt.map { began - $0 >= settings.probeInterval } ?? true
        let probesBase = movesEnd || (isProbeDue && head.probesBaseNext)
        if probesBase, let base = head.base, try await store.get(base.text) == nil { throw Overtaken() }
        var (logs, clock) = try await readLogs()
        // Another coordinator's clock may be slightly behind. A larger step back corrects a wrong clock.
        let time = head.through < clock.now.adding(Timeline.tolerance) ? max(clock.now, head.through) : clock.now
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
            var lasts = targets.mapValues(\.index)
            lasts[.directory] = directory
            for set in logs.logSets {
                await logs.readAhead(set, batch.ranges(of: set, through: lasts))
                for shard in set {
                    let last = lasts[shard.group]
                    if last == nil || moment.ends[shard.group] == nil { problem = "\(shard.shard) has no leader" }
                    do {
                        while let last, try await batch.extend(shard, through: last, from: &logs) {
                            guard batch.bytes >= settings.pieceBytes else { continue }
                            try await put(&batch, at: time, to: archive, &head)
                        }
                    } catch let failure as Failure { problem = failure.message }
                }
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
        } else if problem == nil, movesEnd || time < head.through || time >= head.through.adding(Self.idleInterval) {
            let markers = try await markers(in: archive, endingWith: head)
            head.through = time
            try await markEnd(of: &head, in: archive, replacing: markers)
        } else if let marker = head.marker, isProbeDue || movesEnd {
            if !probesBase, try await store.get(marker.text) == nil { throw Overtaken() }
        } else {
            return (nil, problem)
        }
        if isProbeDue || movesEnd {
            head.confirmedAt = began
            head.probesBaseNext = !probesBase
        }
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
        let isAhead = batch.latest > time.adding(.now - batch.began + Timeline.tolerance)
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
        advance(to: head)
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

    /// The entries that remain to be read of these logs.
    func ranges(of set: [ClusterStatus.ShardState], through lasts: [GroupID: LogIndex])
        -> [GroupID: (after: LogPlace, through: LogIndex)]
    {
        set.reduce(into: [:]) { ranges, shard in
            if let run = runs[shard.group], let last = lasts[shard.group] { ranges[shard.group] = (run.end, last) }
        }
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
