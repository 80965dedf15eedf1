internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// What the coordinator knows of the archiver. In memory only: a new coordinator gives the archiver a whole lease to
/// report, and nodes trim nothing new until it has.
struct ArchiveWatch {
    /// The directory's term in which this node began to watch.
    fileprivate var term: Term?
    /// Nil if the lease was released.
    fileprivate var renewed: Instant?
    /// When the archive was last up to date, or when the watch began.
    fileprivate var current = Instant.zero
    /// Since when the archiver that has the lease has reported errors.
    fileprivate var failing: Instant?
    /// The last error of any archiver since the archive was up to date.
    fileprivate var error: String?
    fileprivate var positions: [GroupID: ArchivePosition] = [:]
    /// As last reported by any archiver.
    fileprivate var problems: [Problem] = []
    fileprivate var restorable: Int64?
    fileprivate var requests: [UniqueID: (request: RoundRequest, asked: Instant, isDone: Bool)] = [:]
    /// What this node has last heard from a coordinator. It begins with that if it becomes one.
    var inherited: (archive: UniqueID?, restorable: Int64?, behindSince: Instant?) = (nil, nil, nil)

    /// An archiver that fails for this long must yield to another, which may be able to reach the store.
    private static let failingMax = Span.seconds(5)

    fileprivate func isRunning(now: Instant) -> Bool {
        renewed.map { now - $0 < ArchiveRequest.leaseLength } ?? false
    }

    fileprivate func isLeaseFree(now: Instant) -> Bool {
        !isRunning(now: now) || failing.map { now - $0 >= Self.failingMax } ?? false
    }

    fileprivate var openRequests: [RoundRequest] {
        requests.values.filter { !$0.isDone }.map(\.request).sorted { $0.id.description < $1.id.description }
    }

    fileprivate func obstacle(_ record: ArchiveRecord, now: Instant) -> String? {
        record.archiver != nil && isRunning(now: now) ? error : "no archiver runs"
    }

    fileprivate mutating func heard(_ progress: ArchiveProgress, from archiver: String, now: Instant) {
        for position in progress.positions ?? [] { positions[position.group] = position }
        problems = progress.problems ?? problems
        restorable = progress.restorable ?? restorable
        for id in progress.doneRequests ?? [] { requests[id]?.isDone = true }
        if let reason = progress.error {
            failing = failing ?? now
            error = "\(archiver): \(reason)"
        } else if progress.positions != nil {
            current = now
            failing = nil
            error = nil
        }
    }
}

/// Gives the archive's lease to one archiver at a time, and passes its positions on to the nodes.
extension Engine {
    func answer(_ request: ArchiveRequest, _ pending: OpenRequest, _ replica: DirectoryReplica) {
        let directory = replica.directory
        guard directory.newest.formatFloor >= FormatVersion.archives else {
            return refuse(.archiveNeedsFormat, pending, replica)
        }
        watchArchive(replica)
        let old = directory.newest.archiving
        archiveWatch.requests = archiveWatch.requests.filter { now - $0.value.asked < ArchiveRequest.leaseLength }
        let new = decide(request, old)
        var answer = ArchiveAnswer(record: new)
        answer.openRequests = archiveWatch.openRequests
        answer.obstacle = archiveWatch.obstacle(new, now: now)
        switch request {
        case .archivePositions(let groups), .requestRound(_, let groups):
            let delay = now - archiveWatch.current
            answer.positions = groups.compactMap { archiveWatch.positions[$0] }
            answer.restorable = archiveWatch.restorable
            answer.delay = delay > ArchiveRequest.delayMax ? delay.milliseconds : nil
            // Needs no confirmation: what was archived once stays so.
            if case .archivePositions = request { return respond(to: pending.origin, .json(answer)) }
        default: break
        }
        let response = Response.json(answer)
        guard new != old else {
            return respondOnceConfirmed(response, after: directory.newestIndex, for: pending, in: replica)
        }
        guard let (index, _) = propose(.archiveChanged(new), pending, replica) else { return }
        if new.archive != old.archive {
            archiveWatch.positions = [:]
            archiveWatch.error = nil
            archiveWatch.problems = []
            archiveWatch.restorable = nil
        }
        if old.archive == nil, archiveWatch.error == nil { archiveWatch.current = now }
        if new.lease != old.lease {
            archiveWatch.renewed = now
            archiveWatch.failing = nil
        }
        respondOnceCommitted(response, at: index, for: pending, in: replica)
    }

    private func decide(_ request: ArchiveRequest, _ old: ArchiveRecord) -> ArchiveRecord {
        var new = old
        switch request {
        case .claimArchive(let archiver, let progress) where archiver.id == old.archiver?.id:
            archiveWatch.renewed = now
            if let progress, progress.lease == old.lease { archiveWatch.heard(progress, from: archiver.name, now: now) }
        case .claimArchive(let archiver, let progress):
            // One that reports progress must first learn that it has lost its lease.
            guard progress == nil, old.archiver == nil || archiveWatch.isLeaseFree(now: now) else { break }
            new.archiver = archiver
            new.lease = old.lease &+ 1
        case .releaseArchive(let lease):
            if lease == old.lease { archiveWatch.renewed = nil }
        case .beginArchive(let archive, let lease):
            let isWanted = old.archive == nil || archiveWatch.openRequests.contains { $0.purpose == .newArchive }
            if lease == old.lease, old.archiver != nil, isWanted { new.archive = archive }
        case .stopArchive(let archive):
            if archive == old.archive, !archiveWatch.isRunning(now: now) {
                new.archive = nil
                new.archiver = nil
            }
        case .requestRound(let request, _):
            archiveWatch.requests[request.id] = (request, now, archiveWatch.requests[request.id]?.isDone ?? false)
        case .archivePositions: break
        }
        return new
    }

    private func watchArchive(_ replica: DirectoryReplica) {
        guard archiveWatch.term != replica.servingTerm else { return }
        let inherited = archiveWatch.inherited
        archiveWatch = ArchiveWatch(term: replica.servingTerm, renewed: now, current: now, inherited: inherited)
        guard let archive = inherited.archive, archive == directory?.archiving.archive else { return }
        archiveWatch.restorable = inherited.restorable
        archiveWatch.current = inherited.behindSince ?? now
    }

    func findArchiveProblems() -> [Problem] {
        if settings.expectsArchive, directory?.isFounded == true, formatFloor < FormatVersion.archives {
            return [Problem(.archiveBehind, nodes: [], DirectoryRefusal.archiveNeedsFormat.message)]
        }
        guard let replica = directoryReplica, replica.servingTerm != nil, let record = directory?.archiving,
            let archiver = record.archiver
        else { return [] }
        watchArchive(replica)
        let isRunning = archiveWatch.isRunning(now: now)
        let delay = now - archiveWatch.current
        // An archiver that ended before it began an archive has left nothing to wait for.
        guard record.archive != nil || isRunning, delay > ArchiveRequest.delayMax else { return archiveWatch.problems }
        let reason = archiveWatch.obstacle(record, now: now) ?? "\(archiver.name) is still copying"
        let message = "the archive \(archiver.location) is at least \(delay.milliseconds / 1_000) s behind: \(reason)"
        return archiveWatch.problems + [Problem(.archiveBehind, nodes: [], message)]
    }

    /// As `ArchiveProgress.restorable`; nil unless this node coordinates.
    var archiveRestorable: Int64? {
        guard let term = directoryReplica?.servingTerm, term == archiveWatch.term else { return nil }
        return archiveWatch.restorable
    }
}
