internal import HoldfastDirectory
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// On the coordinator, gives the archive's lease to one archiver at a time, and passes its progress on to the nodes.
///
/// The directory's `ArchiveRecord` says who has the *lease*, and which archive is the cluster's. Everything else is
/// only here, in memory, so that an idle cluster writes nothing. A lease is *running* while its archiver renews it. It
/// is *free* once it has lapsed or was released, or when its archiver has failed for five seconds.
///
/// - Another archiver gets the lease only if it is free, and then under a new number (`apply`).
/// - Only progress under the current lease counts (`apply`), and positions never outlive their archive (`proposed`).
/// - A new coordinator gives the archiver a whole lease to report, and knows no positions until then, so nodes trim
///   nothing new (`watch`).
struct ArchiveWatch {
    /// The directory's term in which this node began to watch.
    private var term: Term?
    /// When the lease was last renewed; nil if it was released.
    private var renewedAt: Instant?
    /// When the archive was last up to date, or when the watch began.
    private var upToDateAt = Instant.zero
    /// Since when the archiver that has the lease has reported errors.
    private var failingSince: Instant?
    /// The last error of any archiver since the archive was up to date.
    private var error: String?
    private var positions: [GroupID: ArchivePosition] = [:]
    /// As last reported by any archiver.
    private var reportedProblems: [Problem] = []
    private var restorable: Int64?
    private var requests: [UniqueID: (request: RoundRequest, askedAt: Instant, isDone: Bool)] = [:]
    /// What this node has last heard from a coordinator. It begins with that if it becomes one.
    private var inherited: (archive: UniqueID, restorable: Int64?, behindSince: Instant?)?

    /// An archiver that fails for this long must yield to another, which may be able to reach the store.
    private static let failingMax = Span.seconds(5)

    /// On any node: the coordinator has responded to a request for positions.
    mutating func inherit(_ response: ArchiveAnswer, of archive: UniqueID, now: Instant) {
        inherited = (archive, response.restorable, response.delay.map { now + .milliseconds(-$0) })
    }

    /// Starts over in each term in which this node coordinates. Call it before `handle` and `problems`.
    /// - Parameter archive: the cluster's, by the committed directory.
    mutating func watch(in servingTerm: Term?, archive: UniqueID?, now: Instant) {
        guard term != servingTerm else { return }
        let inherited = inherited
        self = ArchiveWatch()
        self.inherited = inherited
        term = servingTerm
        renewedAt = now
        upToDateAt = now
        guard let inherited, inherited.archive == archive else { return }
        restorable = inherited.restorable
        upToDateAt = inherited.behindSince ?? now
    }

    /// - Returns: the response. If its record differs from `old`, propose that and call `proposed`.
    mutating func handle(_ request: ArchiveRequest, to old: ArchiveRecord, now: Instant) -> ArchiveAnswer {
        assert(term != nil, "only the coordinator knows whether the lease is free")
        requests = requests.filter { now - $0.value.askedAt < ArchiveRequest.leaseLength }
        var response = ArchiveAnswer(record: apply(request, to: old, now: now))
        response.openRequests = openRequests
        response.obstacle = obstacle(response.record, now: now)
        switch request {
        case .archivePositions(let groups), .requestRound(_, let groups):
            let delay = now - upToDateAt
            response.positions = groups.compactMap { positions[$0] }
            response.restorable = restorable
            response.delay = delay > ArchiveRequest.delayMax ? delay.milliseconds : nil
        default: break
        }
        return response
    }

    /// The new record is in the directory's log.
    mutating func proposed(_ new: ArchiveRecord, replacing old: ArchiveRecord, now: Instant) {
        if new.archive != old.archive {
            positions = [:]
            error = nil
            reportedProblems = []
            restorable = nil
        }
        if old.archive == nil, error == nil { upToDateAt = now }
        if new.lease != old.lease {
            renewedAt = now
            failingSince = nil
        }
    }

    func problems(of record: ArchiveRecord, now: Instant) -> [Problem] {
        assert(term != nil, "only the coordinator hears from the archiver")
        guard let archiver = record.archiver else { return [] }
        let delay = now - upToDateAt
        // An archiver that ended before it began an archive has left nothing to wait for.
        guard record.archive != nil || isRunning(now: now), delay > ArchiveRequest.delayMax else {
            return reportedProblems
        }
        let reason = obstacle(record, now: now) ?? "\(archiver.name) is still copying"
        let message = "the archive \(archiver.location) is at least \(delay.milliseconds / 1_000) s behind: \(reason)"
        return reportedProblems + [Problem(.archiveBehind, nodes: [], message)]
    }

    /// As `ArchiveProgress.restorable`; nil unless this node watches in that term.
    func restorable(in servingTerm: Term) -> Int64? { servingTerm == term ? restorable : nil }

    /// Notes what the request says about the archiver.
    /// - Returns: the record as it should be afterwards.
    private mutating func apply(_ request: ArchiveRequest, to old: ArchiveRecord, now: Instant) -> ArchiveRecord {
        var new = old
        switch request {
        case .claimArchive(let archiver, let progress) where archiver.id == old.archiver?.id:
            renewedAt = now
            if let progress, progress.lease == old.lease { heard(progress, from: archiver.name, now: now) }
        case .claimArchive(let archiver, let progress):
            // One that reports progress must first learn that it has lost its lease.
            guard progress == nil, old.archiver == nil || isLeaseFree(now: now) else { break }
            new.archiver = archiver
            new.lease = old.lease &+ 1
        case .releaseArchive(let lease):
            if lease == old.lease { renewedAt = nil }
        case .beginArchive(let archive, let lease):
            let isWanted = old.archive == nil || openRequests.contains { $0.purpose == .newArchive }
            if lease == old.lease, old.archiver != nil, isWanted { new.archive = archive }
        case .stopArchive(let archive):
            if archive == old.archive, !isRunning(now: now) {
                new.archive = nil
                new.archiver = nil
            }
        case .requestRound(let request, _):
            requests[request.id] = (request, now, requests[request.id]?.isDone ?? false)
        case .archivePositions: break
        }
        return new
    }

    private mutating func heard(_ progress: ArchiveProgress, from archiver: String, now: Instant) {
        for position in progress.positions ?? [] { positions[position.group] = position }
        reportedProblems = progress.problems ?? reportedProblems
        restorable = progress.restorable ?? restorable
        for id in progress.doneRequests ?? [] { requests[id]?.isDone = true }
        if let reason = progress.error {
            failingSince = failingSince ?? now
            error = "\(archiver): \(reason)"
        } else if progress.positions != nil {
            upToDateAt = now
            failingSince = nil
            error = nil
        }
    }

    private func isRunning(now: Instant) -> Bool { renewedAt.map { now - $0 < ArchiveRequest.leaseLength } ?? false }

    private func isLeaseFree(now: Instant) -> Bool {
        !isRunning(now: now) || failingSince.map { now - $0 >= Self.failingMax } ?? false
    }

    private var openRequests: [RoundRequest] {
        requests.values.filter { !$0.isDone }.map(\.request).sorted { $0.id.description < $1.id.description }
    }

    private func obstacle(_ record: ArchiveRecord, now: Instant) -> String? {
        record.archiver != nil && isRunning(now: now) ? error : "no archiver runs"
    }
}
