internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// Keeps application code that crashes one process from crashing the next one as well (hazard trapping-code).
///
/// An *execution* is one run of an application's code: a command, a query or the load of a state. It may trap, or never
/// return. That ends the process, another node takes over its shards, and the callers repeat their requests there. So
/// an execution that was in flight when a process was lost first runs in a forked *copy* of this process, whose results
/// are dropped. That is a *trial*; `TrialQueue` has its states.
///
/// A fork stops the event loop, just when the cluster is short of a node. So a loss alone makes nothing suspect. There
/// must be evidence against the execution itself:
/// - It is one of the `suspects`, because a restarted process has named it, or because some node had forwarded it to
///   the lost process.
/// - Its request is *flagged* as a retry after a loss, and `believesFlags` agrees that there was one. A new leader
///   flags the messages and timers that were in flight at its failover.
///
/// A *conversion* is a load that gives the code data which it has not made, as a rebuild does. All replicas convert the
/// same states at the same time after a rollout, and one mistake can trap for many entities. So only a shard's leader,
/// whose callers wait, converts without a trial, and only until a process is lost or a load of the kind has crashed.
///
/// For a built-in kind, only this node's own previous process and a crashed copy count as evidence.
///
/// Its invariants are:
/// - A command, a query or a load from the journal with evidence against it gets a trial first (`attempt`, `screen`,
///   `admits`). If the system cannot fork, one that is merely flagged runs without it (`ended`).
/// - An execution is refused for good only on proof: after a shared copy has ended in it, a copy that ran nothing else
///   crashed in it (`crashed`; hazard weak-evidence).
/// - After three trials alone that prove nothing, a request fails as *not committed* (`crashed`).
/// - An entity's later requests wait behind one that is on trial, until a copy has ended in that one
///   (`executionInLine`). Atomic requests and local reads do not wait.
///
/// The engine has three duties:
/// - It asks before each command, query and load. What needs a trial comes back when `ended` concludes it.
/// - It brackets each execution with `willRun` or `willLoad` and `didRun`, which leave its name in a file that the next
///   process reads.
/// - It reports peers as `lost`, and exchanges `CrashNotice`s with them.
///
/// It is a class, because the engine passes it new requests while it acts on the conclusions of `ended`.
final class CrashGuard {
    /// What was running in processes that ended: known for certain.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private var suspects: Suspects
    /// The entities of `requests`.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private var entitiesOnTrial: Set<[UInt8]> = []
    /// The kinds whose code is part of Holdfast.
    private var builtInKinds: Set<String> = []
    private let startedAt: Instant
    /// When a peer last vanished or fell silent without announcing its end.
    private var lostPeerAt: Instant?
    /// The loads that flagged requests wait for. Such a load may be what ended the lost process.
    private var flaggedLoads: Set<Execution> = []
    /// The kinds with a load that has ended a process or a copy.
    private var trappingKinds: Set<String> = []
    private var trials = TrialQueue()
    /// Names each execution for the next process of this node.
    private let recorder: (any ExecutionRecorder)?
    /// What the last process of this node was executing when it ended, if anything.
    private let lastExecution: LastExecution?
    /// Peers that have announced an orderly end.
    private var leaving: Set<NodeID> = []
    private let broken: BrokenRules

    typealias Candidate = TrialQueue.Candidate

    /// What to do with a query.
    enum Verdict { case run, test, refuse }

    /// The result of a subject's trials.
    enum Conclusion {
        case harmless
        /// It crashes processes. Identical requests that arrived meanwhile share the result.
        case crashes(alike: [OpenRequest])
        /// Nothing is proven, so it must not be executed.
        case unclear
    }

    /// Trials of one execution alone.
    private static let attemptsMax = 3
    /// For how long after a loss the requests that were in flight may still be retried.
    private static let retryPeriod: Span = .seconds(30)

    init(recorder: (any ExecutionRecorder)?, lastExecution: LastExecution?, broken: BrokenRules, now: Instant) {
        self.recorder = recorder
        self.lastExecution = lastExecution
        self.broken = broken
        startedAt = now
        suspects = Suspects(remembered: recorder?.remembered ?? [])
        guard let lastExecution else { return }
        suspects.insert(lastExecution.execution, lastExecution.request, now: now)
        noteTrap(in: lastExecution.execution)
        // Another execution may crash this process before that one is tried. Then the next process must know both.
        recorder?.remember(lastExecution.execution.digest)
    }

    private func noteTrap(in execution: Execution) {
        if execution.step == .load, !broken.contains(.ignoreSuspects) { trappingKinds.insert(execution.kind) }
    }

    func register(_ runtime: KindRuntime) { if runtime.isBuiltIn { builtInKinds.insert(runtime.name) } }

    // MARK: What is running

    @inline(__always)
    func willRun(_ command: borrowing EntityCommand) {
        recorder?.begin(
            .command, kind: command.kind, entity: command.entity, name: command.name, payload: command.payload,
            request: command.request)
    }

    @inline(__always)
    func willRun(_ query: borrowing EntityQuery) {
        recorder?.begin(
            .query, kind: query.kind, entity: query.entity, name: query.name, payload: query.payload, request: nil)
    }

    @inline(__always)
    func willLoad(_ entity: [UInt8], of kind: String) {
        recorder?.begin(.load, kind: kind, entity: entity, name: "", payload: [], request: nil)
    }

    @inline(__always)
    func didRun(_ wasExecuted: Bool = true) { recorder?.end(wasExecuted: wasExecuted) }

    /// Removes the names of erased entities from the file.
    func forget(where isErased: (_ entity: [UInt8]) -> Bool) { recorder?.forget(where: isErased) }

    // MARK: What needs a trial

    /// The entity whose load ended the last process, if it is of this kind. Recovery must not load it again.
    func unsafeToLoad(of kind: String) -> Set<[UInt8]> {
        guard let last = lastExecution?.execution, last.step == .load, last.kind == kind else { return [] }
        return [last.entity]
    }

    /// Whether a process that ended is known to have been executing this.
    @inline(__always)
    func wasRunning(
        _ execution: @autoclosure () -> Execution, _ request: RequestID? = nil, now: @autoclosure () -> Instant
    ) -> Bool {
        guard !suspects.isEmpty, !broken.contains(.ignoreSuspects) else { return false }
        let now = now()
        if let request, suspects.contains(.request(request), now: now) { return true }
        return suspects.contains(.execution(execution()), now: now)
    }

    /// The request for another node, flagged as a retry after a loss if a process ended with it.
    func flagged(_ request: Request, now: Instant) -> Request {
        switch request {
        case .command(var command) where wasRunning(Execution(command), command.request, now: now):
            command.attempt = .afterLoss
            return .command(command)
        case .query(var query) where wasRunning(Execution(query), now: now):
            query.attempt = .afterLoss
            return .query(query)
        default: return request
        }
    }

    /// Whether a request of this kind that is flagged as a retry after a loss needs a trial.
    ///
    /// Clients also flag a retry if this node was only slow to respond, so the flag counts only shortly after a loss.
    /// A new process cannot know whether there was one before its start.
    private func believesFlags(on kind: String, now: Instant) -> Bool {
        guard !builtInKinds.contains(kind), !broken.contains(.ignoreSuspects) else { return false }
        return hasJustLostPeer(now: now) || now - startedAt < Self.retryPeriod
    }

    func hasJustLostPeer(now: Instant) -> Bool { lostPeerAt.map { now - $0 < Self.retryPeriod } ?? false }

    /// The attempt to tell the shard. The shard knows a command's earlier attempts, and asks for a trial only if it has
    /// to decide one that is `.afterLoss`. It also records a command that crashes, so none is refused here.
    @inline(__always)
    func attempt(of command: EntityCommand, now: @autoclosure () -> Instant) -> Attempt {
        if wasRunning(Execution(command), command.request, now: now()) { return .afterLoss }
        return command.attempt == .afterLoss && !believesFlags(on: command.kind, now: now()) ? .again : command.attempt
    }

    /// - Parameter trial: the result of the request's trial, if it has had one.
    @inline(__always)
    func screen(_ query: EntityQuery, after trial: Trial, now: @autoclosure () -> Instant) -> Verdict {
        let wasRunning = wasRunning(Execution(query), now: now())
        if trial == .fatal || (wasRunning && suspects.isProven(Execution(query), now: now())) { return .refuse }
        let isFlagged = query.attempt == .afterLoss && believesFlags(on: query.kind, now: now())
        return trial == .none && (wasRunning || isFlagged) ? .test : .run
    }

    /// A request waits for a load. If the request is suspect, the load may be what crashed, and needs a trial too.
    func note(_ load: LoadRequest, of kind: String, for request: Request, now: Instant) {
        if load.wantsState, isSuspect(request, now: now) { flaggedLoads.insert(.load(kind, load.entity)) }
    }

    /// Who converts a state.
    enum Converter { case leader, follower }

    /// Whether a loaded state may be decoded now. If not, it waits for its trial.
    /// - Parameter converter: nil unless the load is a conversion after a rollout.
    func admits(
        _ request: LoadRequest, _ result: LoadResult, of kind: String, in group: GroupID, by converter: Converter?,
        isCheckpoint: Bool, now: Instant
    ) -> Bool {
        guard request.wantsState else { return true }
        let load = Execution.load(kind, request.entity)
        let hasCrashed = wasRunning(load, now: now)
        // The entity's first load may be harmless, and its events come with later ones.
        if hasCrashed { noteTrap(in: load) }
        // A quarantined entity is read again at each load, and may have crashed a process long ago.
        var isSuspect = hasCrashed || result.state?.isSuspicious ?? false
        if request.isRebuild || converter != nil, trappingKinds.contains(kind) { isSuspect = true }
        if let converter, !builtInKinds.contains(kind), converter == .follower || hasJustLostPeer(now: now) {
            isSuspect = true
        }
        let wasFlagged = !flaggedLoads.isEmpty && flaggedLoads.remove(load) != nil
        guard wasFlagged || isSuspect else { return true }
        trials.add(.init(subject: .load(group, request, result, isCheckpoint: isCheckpoint), execution: load))
        return false
    }

    var hasRequestsOnTrial: Bool { !entitiesOnTrial.isEmpty }

    /// The request's execution, if it must wait behind a request on trial whose entity has the same ID.
    func executionInLine(of pending: OpenRequest, now: Instant) -> Execution? {
        // An atomic request can be tried only after all its entities are loaded. A suspect one gets its own trial.
        guard !pending.request.isAtomic, !isSuspect(pending.request, now: now), pending.trial == .none,
            let execution = Execution(pending.request), entitiesOnTrial.contains(execution.entity)
        else { return nil }
        return execution
    }

    private func isSuspect(_ request: Request, now: Instant) -> Bool {
        guard request.isFlagged || !suspects.isEmpty, let execution = Execution(request) else { return false }
        return wasRunning(execution, request.id, now: now)
            || request.isFlagged && believesFlags(on: execution.kind, now: now)
    }

    // MARK: Trials

    /// Keeps the request until its trial has ended.
    /// - Parameter isOnlyInLine: it comes from `executionInLine`.
    func test(_ pending: OpenRequest, _ execution: Execution, isOnlyInLine: Bool) {
        entitiesOnTrial.insert(execution.entity)
        trials.add(.init(subject: .request(pending), execution: execution, isOnlyInLine: isOnlyInLine))
    }

    /// The copies to fork now.
    func nextRuns() -> [TrialRun] { trials.nextRuns() }

    func candidate(_ number: Int, of run: TrialRun) -> Candidate? { trials.candidate(number, of: run) }

    /// A copy has ended. Calls `act` with each subject that is decided now.
    ///
    /// - Returns: groups whose checkpoints waited for one of the loads.
    func ended(_ run: TrialRun, _ end: TrialEnd, now: Instant, act: (Candidate, Conclusion) -> Void) -> [GroupID] {
        let tried = trials.end(run)
        switch end {
        case .survived:
            for candidate in tried { conclude(candidate, isHarmless: true, now, act) }
        case .impossible:
            // A command that is only flagged as a retry has a waiting caller, and most of them are harmless.
            for candidate in tried {
                conclude(candidate, isHarmless: !suspects.contains(.execution(candidate.execution), now: now), now, act)
            }
        case .ended(let survivors, let isProof):
            precondition((0...tried.count).contains(survivors), "\(survivors) of \(tried.count) executions survived")
            if survivors + 1 < tried.count { trials.putBack(tried[(survivors + 1)...]) }
            for candidate in tried.prefix(survivors) { conclude(candidate, isHarmless: true, now, act) }
            guard survivors < tried.count else { break }
            let isProof = isProof || broken.contains(.condemnWithoutProof)
            crashed(tried[survivors], isProof: isProof, wasAlone: run.isAlone, now, act)
        }
        let inLine = trials.takeInLine { suspects.contains(.execution($0), now: now) }
        for candidate in inLine { act(candidate, .harmless) }
        listEntities()
        return Set(tried.compactMap(\.checkpoint)).sorted()
    }

    private func listEntities() { entitiesOnTrial = Set(requests.compactMap { $0.request.subject?.entity }) }

    /// A copy ended while it ran this.
    private func crashed(
        _ candidate: Candidate, isProof: Bool, wasAlone: Bool, _ now: Instant, _ act: (Candidate, Conclusion) -> Void
    ) {
        assert(candidate.attempts < Self.attemptsMax, "an execution would be tried forever")
        guard wasAlone else {
            assert(candidate.attempts == 0, "an execution that has ended a copy shares another")
            // Other callers may send the same request without a flag before there is proof.
            if !suspects.isProven(candidate.execution, now: now) {
                suspects.insert(.execution(candidate.execution), now: now)
            }
            return trials.repeatAlone(candidate)
        }
        if isProof {
            let alike = candidate.request.map { crashed in
                trials.takeRequests { $0.request.isSame(as: crashed.request) }
            }
            suspects.insert(.execution(candidate.execution), now: now, isProven: candidate.execution.step == .query)
            recorder?.remember(candidate.execution.digest)
            noteTrap(in: candidate.execution)
            return act(candidate, .crashes(alike: alike ?? []))
        }
        var candidate = candidate
        candidate.attempts += 1
        guard candidate.attempts >= Self.attemptsMax else { return trials.repeatAlone(candidate) }
        conclude(candidate, isHarmless: false, now, act)
    }

    private func conclude(
        _ candidate: Candidate, isHarmless: Bool, _ now: Instant, _ act: (Candidate, Conclusion) -> Void
    ) {
        guard isHarmless else {
            act(candidate, .unclear)
            if candidate.checkpoint != nil { trials.postpone(candidate, now: now) }
            return
        }
        suspects.remove(candidate.execution, candidate.request?.request.id)
        act(candidate, .harmless)
    }

    /// Whether loads for a group's checkpoint are still being tried.
    func isTryingLoads(of group: GroupID) -> Bool {
        trials.hasLoads(of: group)
    }

    /// Requests whose trial has not ended.
    var requests: [OpenRequest] { trials.requests }

    /// - Returns: requests that arrived before `oldest` and still wait for a trial.
    func tick(now: Instant, oldest: Instant) -> [OpenRequest] {
        let expired = trials.tick(now: now, oldest: oldest)
        if !expired.isEmpty { listEntities() }
        suspects.forget(now: now)
        // A load never ends if its replica is removed first.
        if !flaggedLoads.isEmpty { flaggedLoads = flaggedLoads.filter { believesFlags(on: $0.kind, now: now) } }
        return expired
    }

    // MARK: Lost processes

    /// The process of `peer` is gone or silent, perhaps because of what it executed.
    func lost(_ peer: NodeID, now: Instant) { if !leaving.contains(peer) { lostPeerAt = now } }

    /// The process to which this node had forwarded the request is gone or silent, perhaps because of it.
    ///
    /// - Returns: what to tell the other nodes, because the caller may send its retry to any of them.
    func lost(_ request: Request, now: Instant) -> CrashNotice? {
        guard let execution = Execution(request), !builtInKinds.contains(execution.kind) else { return nil }
        suspects.insert(execution, request.id, now: now)
        return .suspect(execution)
    }

    /// Another process has responded to the request, so equal requests need not be flagged for it any more.
    @inline(__always)
    func survived(_ request: borrowing Request) {
        guard !suspects.isEmpty, let execution = Execution(request) else { return }
        suspects.remove(execution, request.id)
    }

    /// What to send a node on a new connection.
    func introduction(now: Instant) -> [CrashNotice] {
        let last = lastExecution?.execution
        // A restarted process has forgotten what its predecessor knew.
        return [.started(last: last.flatMap { suspects.contains(.execution($0), now: now) ? $0 : nil })]
            + suspects.proven(limit: 64, now: now).map { .suspect($0) }
    }

    func heard(_ crashNotice: CrashNotice, from peer: NodeID, now: Instant) {
        switch crashNotice {
        case .started(let last):
            leaving.remove(peer)
            guard let last, !builtInKinds.contains(last.kind) else { return }
            suspects.insert(last, nil, now: now)
            noteTrap(in: last)
        case .suspect(let execution):
            suspects.insert(.execution(execution), now: now)
            noteTrap(in: execution)
        case .leaving: leaving.insert(peer)
        }
    }
}

/// What nodes send each other about executions that crash processes.
enum CrashNotice: Hashable {
    /// This process is new, and its predecessor was executing this when it ended.
    case started(last: Execution?)
    /// A forked copy of this process crashed in it, or this node had forwarded it to a process that is lost.
    case suspect(Execution)
    /// This process is about to end.
    case leaving
}

extension Request {
    var isCommand: Bool { if case .command = self { true } else { false } }

    /// A command's request ID.
    var id: RequestID? { if case .command(let command) = self { command.request } else { nil } }

    /// Whether its sender says that a process was lost during an earlier attempt.
    var isFlagged: Bool {
        switch self {
        case .command(let command): command.attempt == .afterLoss
        case .query(let query): query.attempt == .afterLoss
        case .history, .shard, .cluster: false
        }
    }

    /// Whether it is another attempt of the same command, or the same query.
    fileprivate func isSame(as other: Request) -> Bool {
        switch (self, other) {
        case (.command(let mine), .command(let theirs)):
            mine.request == theirs.request && mine.entity == theirs.entity && mine.name == theirs.name
                && mine.kind == theirs.kind && mine.payload == theirs.payload
        case (.query(let mine), .query(let theirs)):
            mine.entity == theirs.entity && mine.name == theirs.name && mine.kind == theirs.kind
                && mine.payload == theirs.payload
        default: false
        }
    }
}
