internal import Foundation
internal import HoldfastDirectory
package import HoldfastEntities
internal import HoldfastJSON
package import HoldfastPrimitives
package import HoldfastProtocol
package import Logging
internal import Synchronization

/// The right to write the cluster's archive, until another archiver takes over.
package final class ArchiveLease: Sendable {
    private struct State {
        var archive: UniqueID?
        /// Not yet reported.
        var positions: [ArchivePosition]?
        var error: String?
        var problems: [Problem]?
        var restorable: WallTime?
        /// As of the coordinator's last answer.
        var requests: [RoundRequest] = []
        /// Those of them that are done.
        var done: Set<UniqueID> = []
    }

    private let number: UInt64
    private let cluster: any ClusterAccess
    private let archiver: ArchiverIdentity
    private let logger: Logger
    private let state: Mutex<State>
    private let backoff: FailurePauses

    /// Between renewals, and between the claims of an archiver that waits.
    fileprivate static let interval = Duration.milliseconds(500)
    /// How often a pause looks whether it should end early, and a request for a round is repeated.
    fileprivate static let pollInterval = Duration.milliseconds(50)
    private static let taken = Failure(.conflict, "another archiver has taken over")

    fileprivate init(
        _ answer: ArchiveAnswer, of archiver: ArchiverIdentity, _ cluster: any ClusterAccess, _ backoff: FailurePauses,
        _ log: Logger
    ) {
        self.backoff = backoff
        number = answer.record.lease
        self.archiver = archiver
        self.cluster = cluster
        logger = log
        state = Mutex(State(archive: answer.record.archive, requests: answer.openRequests))
    }

    /// The archive that the cluster has; nil if it has none yet.
    package var archive: UniqueID? { state.withLock { $0.archive } }

    /// Those that wait for a round which begins after now.
    package var requests: [RoundRequest] {
        state.withLock { state in state.requests.filter { !state.done.contains($0.id) } }
    }

    /// Whether an operator wants a new archive in place of the cluster's.
    package var mayBeginArchive: Bool { requests.contains { $0.purpose == .newArchive } }

    /// Ends early if somebody waits for a round.
    package func pause(until end: ContinuousClock.Instant) async throws {
        repeat { try await Task.sleep(for: Self.pollInterval) } while ContinuousClock.now < end && requests.isEmpty
    }

    /// Makes this the cluster's archive. From now on nodes trim only what `archived` reports.
    package func begin(archive: UniqueID) async throws(Failure) {
        let record = try await cluster.ask(.beginArchive(archive: archive, lease: number)).record
        guard holds(record) else { throw Self.taken }
        state.withLock { $0.archive = record.archive }
        guard record.archive == archive else {
            throw Failure(
                .conflict,
                "\(archiver.location) is not the cluster's archive. Name the same place for all archivers, or change "
                    + "to this one with `holdfast archive begin`")
        }
    }

    /// Reports a round: the last archived entry of each group. To be called after idle rounds too.
    /// - Parameters:
    ///   - problem: why some groups are not up to date; nil if all are.
    ///   - requests: those that waited when the round began.
    package func archived(
        _ ends: [GroupID: (index: LogIndex, term: Term)], problem: String? = nil, for requests: [RoundRequest] = []
    ) {
        let positions = ends.map { ArchivePosition(group: $0.key, index: $0.value.index, term: $0.value.term) }
        backoff.succeeded()
        note(problem, positions)
        if problem == nil { state.withLock { $0.done.formUnion(requests.map(\.id)) } }
    }

    /// Reports what the archiver knows of the stored objects; see `ArchiveProgress`.
    package func report(_ problems: [Problem]?, restorable: WallTime?) {
        state.withLock { ($0.problems, $0.restorable) = (problems, restorable) }
    }

    /// Reports an error, and waits until the next attempt is due.
    package func retry(after error: any Error) async throws {
        try Task.checkCancellation()
        note((error as? Failure)?.message ?? "\(error)", nil)
        let next = backoff.failed()
        try await Task.sleep(for: FailurePauses.pauseMin)
        try await pause(until: next)
    }

    private func note(_ error: String?, _ positions: [ArchivePosition]?) {
        let before = state.withLock { state in
            defer {
                state.error = error
                state.positions = positions ?? state.positions
            }
            return state.error
        }
        if let error, before == nil { logger.warning("cannot archive; trying again", metadata: ["error": "\(error)"]) }
        if error == nil, before != nil { logger.info("the archive is up to date again") }
    }

    private func holds(_ record: ArchiveRecord) -> Bool { record.lease == number && record.archiver == archiver }

    /// Positions whose report is lost go with the next round's.
    /// - Returns: false if another archiver has taken over.
    private func renew() async throws(Failure) -> Bool {
        let progress = state.withLock { state in
            var progress = ArchiveProgress(lease: number, positions: state.positions.take(), error: state.error)
            progress.problems = state.problems
            progress.restorable = state.restorable?.milliseconds
            progress.doneRequests = Array(state.done)
            return progress
        }
        let answer = try await cluster.ask(.claimArchive(archiver: archiver, progress: progress), .seconds(1))
        state.withLock { state in
            state.requests = answer.openRequests
            state.done.formIntersection(state.requests.map(\.id))
        }
        return holds(answer.record)
    }

    /// Ends early if a request is done, as somebody waits for that news.
    private func pauseRenewals() async throws {
        let end = ContinuousClock.now + Self.interval
        repeat {
            try await Task.sleep(for: Self.pollInterval)
        } while ContinuousClock.now < end && state.withLock { $0.done.isEmpty }
    }

    /// Returns when another archiver has taken over, or `body` has returned.
    /// - Returns: whether `body` has returned.
    fileprivate func run(
        _ body: @escaping @Sendable (ArchiveLease) async throws -> Void,
        isPermanent: @escaping @Sendable (any Error) -> Bool
    ) async throws -> Bool {
        try await withThrowingTaskGroup(of: Bool.self) { group in
            group.addTask { [self] in
                while (try? await renew()) != false { try await pauseRenewals() }
                return false
            }
            group.addTask { [self] in
                while true {
                    do {
                        try await body(self)
                        return true
                    } catch {
                        try Task.checkCancellation()
                        if error as? Failure == Self.taken { return false }
                        if isPermanent(error) { throw error }
                        try await retry(after: error)
                    }
                }
            }
            defer { group.cancelAll() }
            return try await group.next() ?? false
        }
    }

    /// If this fails, the lease expires.
    fileprivate func release() async { _ = try? await cluster.ask(.releaseArchive(lease: number), Self.interval) }
}

/// The pauses of an archiver that fails. They outlast its leases, which failing archivers take from each other.
private final class FailurePauses: Sendable {
    private let failing = Mutex<(since: ContinuousClock.Instant, next: ContinuousClock.Instant)?>(nil)
    static let pauseMin = Duration.seconds(1)
    private static let pauseMax = Duration.seconds(60)

    func succeeded() { failing.withLock { $0 = nil } }

    /// The pause is a quarter of the time since the first failure, so a short fault ends soon after its cause.
    /// - Returns: when the next attempt is due.
    func failed() -> ContinuousClock.Instant {
        let now = ContinuousClock.now
        return failing.withLock { failing in
            // Much later, another archiver has had the lease in between.
            let since = failing.flatMap { now < $0.next + Self.pauseMax * 2 ? $0.since : nil } ?? now
            let next = now + min(max((now - since) / 4, Self.pauseMin), Self.pauseMax)
            failing = (since, next)
            return next
        }
    }

    func wait() async throws {
        if let next = failing.withLock({ $0?.next }) { try await Task.sleep(until: next) }
    }
}

extension ClusterAccess {
    /// Runs `body` whenever this is the cluster's one archiver, until it returns or the task is cancelled.
    ///
    /// `body` is cancelled when another archiver takes over. If it throws, the error is reported to the cluster, and
    /// it is called again.
    /// - Parameters:
    ///   - name: describes this archiver to people; nil for its process and host.
    ///   - isPermanent: whether an error of `body` should end the archiver.
    package func whileArchiving(
        to location: String, as name: String? = nil, logger: Logger,
        isPermanent: @escaping @Sendable (any Error) -> Bool = { _ in false },
        _ body: @escaping @Sendable (ArchiveLease) async throws -> Void
    ) async throws {
        let name = name ?? "process \(getpid()) on \(localHostName())"
        let archiver = ArchiverIdentity(id: .random(), name: name, location: location)
        let backoff = FailurePauses()
        var isDone = false
        while !isDone {
            try await backoff.wait()
            let lease = ArchiveLease(try await claim(as: archiver, logger), of: archiver, self, backoff, logger)
            logger.info("archiving", metadata: ["archive": "\(location)"])
            do { isDone = try await lease.run(body, isPermanent: isPermanent) } catch {
                await lease.release()
                throw error
            }
            await lease.release()
        }
    }

    /// Waits until the lease is free.
    private func claim(as archiver: ArchiverIdentity, _ logger: Logger) async throws -> ArchiveAnswer {
        var isLogged = false
        while true {
            try Task.checkCancellation()
            if let answer = try? await ask(.claimArchive(archiver: archiver, progress: nil), .seconds(1)) {
                if answer.record.archiver == archiver { return answer }
                if let other = answer.record.archiver, !isLogged {
                    logger.info(
                        "another archiver runs; waiting to take over",
                        metadata: ["archiver": "\(other.name)", "archive": "\(other.location)"])
                    isLogged = true
                }
            }
            try await Task.sleep(for: ArchiveLease.interval)
        }
    }

    /// Waits until the archive has every command that was answered before this call.
    /// - Parameters:
    ///   - groups: whose positions the answer should have.
    ///   - isEnough: whether an answer ends the wait before the round does.
    /// - Throws: `.timedOut`, with what is in the way.
    @discardableResult
    package func awaitRound(
        _ purpose: RoundRequest.Purpose, groups: [GroupID] = [], timeout: Duration,
        orUntil isEnough: (ArchiveAnswer) -> Bool = { _ in false }
    ) async throws(Failure) -> ArchiveAnswer {
        let (request, end) = (RoundRequest(id: .random(), purpose: purpose), ContinuousClock.now + timeout)
        var obstacle = "the coordinator does not respond"
        repeat {
            if let answer = try? await ask(.requestRound(request: request, groups: groups), min(timeout, .seconds(1))) {
                // Nodes that stop together wait for each other, as a round needs a majority.
                let isOpen = answer.openRequests.contains { $0 == request || ($0.purpose, purpose) == (.stop, .stop) }
                if !isOpen || isEnough(answer) { return answer }
                obstacle = answer.obstacle ?? "\(answer.record.archiver?.name ?? "the archiver") is still copying"
            }
        } while (try? await Task.sleep(for: ArchiveLease.pollInterval)) != nil && ContinuousClock.now < end
        throw Failure(.timedOut, obstacle)
    }

    /// Lets the archiver begin a new archive in its store. Nodes trim nothing that neither archive has.
    /// - Returns: where the new archive is.
    /// - Throws: `.conflict` if that store has the cluster's archive.
    package func beginNewArchive(timeout: Duration) async throws(Failure) -> String {
        let old = try await ask(.archivePositions(groups: []), timeout).record.archive
        let record = try await awaitRound(.newArchive, timeout: timeout) { $0.record.archive != old }.record
        let location = record.archiver?.location ?? "its place"
        guard record.archive != old else {
            throw Failure(
                .conflict,
                "\(location) has the cluster's archive, and it is up to date, so nothing was changed. To replace it, "
                    + "first move all its objects away, or give the archivers another address")
        }
        return location
    }

    /// Ends archiving for good, so that nodes trim without waiting for the archive. The archive itself stays.
    /// - Returns: where the archive is; nil if the cluster has none.
    /// - Throws: `.conflict` while an archiver runs.
    package func stopArchiving(timeout: Duration) async throws(Failure) -> String? {
        let before = try await ask(.archivePositions(groups: []), timeout).record
        guard let archive = before.archive, let last = before.archiver else { return nil }
        // The lease of an archiver that was just killed must expire first.
        let end = ContinuousClock.now + .milliseconds(ArchiveRequest.leaseLength.milliseconds) + ArchiveLease.interval
        while true {
            let isLast = ContinuousClock.now >= end
            let record = try await ask(.stopArchive(archive: archive), timeout).record
            guard record.archive == archive else { return last.location }
            guard !isLast, (try? await Task.sleep(for: ArchiveLease.interval)) != nil else {
                throw Failure(
                    .conflict,
                    "\((record.archiver ?? last).name) is archiving, so nothing was changed. First end `holdfast "
                        + "archive run`, and restart all nodes without the setting `archive`")
            }
        }
    }

    package func ask(_ request: ArchiveRequest, _ timeout: Duration = .seconds(10)) async throws(Failure)
        -> ArchiveAnswer
    {
        try await perform(DirectoryRequest.archive(request).request, timeout: timeout).decoded()
    }
}
