internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// Keeps application code that crashes one process from crashing the next one as well (hazard trapping-code).
///
/// A command, a query or the load of a state may trap, or never return. That ends the process, another node takes over
/// its shards, and the callers repeat their requests there. So an execution that was in flight when a process was lost
/// first runs in a forked copy of this process: a *trial*. It is refused for good only on proof: two copies trapped in
/// it, the second of which ran nothing else. Without proof it is tried again, and then refused as *not committed*
/// (hazard weak-evidence).
///
/// A fork stops the event loop, just when the cluster is short of a node. So a loss alone makes nothing suspect. There
/// must be evidence against the execution itself:
/// - It is one of the `suspects`, because a restarted process has named it, or because some node had forwarded it to
///   the lost process.
/// - It is flagged as a retry after a loss, and `believesFlags` agrees that there was one.
///
/// For a built-in kind, only this node's own previous process and a crashed copy count as evidence.
///
/// The rest of the engine has three duties:
/// - It calls `Engine.screen` before a command, query or load. What needs a trial comes back when `Engine.tried`
///   concludes it.
/// - It brackets each execution with `willRun` or `willLoad` and `didRun`, which leave its name in a file that the next
///   process reads.
/// - It reports peers as `lost`, and exchanges `CrashNotice`s with them.
final class CrashGuard {
    /// What was running in processes that ended: known for certain.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    var suspects = Suspects()
    /// The groups that keep entities in memory for trials or atomic requests.
    var groupsWithPins: Set<GroupID> = []
    /// The entities of `requests`.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private(set) var entitiesOnTrial: Set<[UInt8]> = []
    /// The kinds whose code is part of Holdfast.
    var builtInKinds: Set<String> = []
    private let startedAt: Instant
    /// When a peer last vanished or fell silent without announcing its end.
    private var lostPeerAt: Instant?
    /// The loads that flagged requests wait for. Such a load may be what ended the lost process.
    private var flaggedLoads: Set<Execution> = []
    private var trials = Trials()
    /// Names each execution for the next process of this node.
    private let recorder: (any ExecutionRecorder)?
    /// What the last process of this node was executing when it ended, if anything.
    private let lastExecution: LastExecution?
    /// Peers that have announced an orderly end.
    private var leaving: Set<NodeID> = []
    private let broken: BrokenRules

    private struct Trials {
        /// To be tried together in one copy.
        var waiting: [Candidate] = []
        /// A copy ended in each of these: each is tried again, alone.
        var repeated: [Candidate] = []
        var together: [Candidate] = []
        var alone: Candidate?
        /// Loads for a checkpoint whose trial proved nothing; tried again later.
        var postponed: [Candidate] = []
        var resumesAt = Instant.zero

        var all: [Candidate] { waiting + repeated + together + (alone.map { [$0] } ?? []) }
    }

    /// An execution that waits for a trial, or is in one.
    struct Candidate {
        var subject: Subject
        var execution: Execution
        /// Nothing is suspected of it: it only keeps its place behind an earlier request of its entity.
        var isOnlyInLine = false
        /// Trials of it alone that proved nothing.
        var attempts = 0

        var request: OpenRequest? { if case .request(let pending) = subject { pending } else { nil } }
        /// The group whose checkpoint waits for this load.
        var checkpoint: GroupID? { if case .load(let group, _, _, isCheckpoint: true) = subject { group } else { nil } }
    }

    enum Subject {
        case request(OpenRequest)
        case load(GroupID, LoadRequest, LoadResult, isCheckpoint: Bool)
    }

    /// The result of a subject's trials.
    enum Conclusion {
        case harmless
        /// It crashes processes. Identical requests that arrived meanwhile share the result.
        case crashes(alike: [OpenRequest])
        /// Nothing is proven, so it must not be executed.
        case unclear
    }

    private static let togetherMax = 1_024
    /// Trials of one execution alone.
    private static let attemptsMax = 3
    private static let postponement: Span = .seconds(5)
    /// For how long after a loss the requests that were in flight may still be retried.
    private static let retryPeriod: Span = .seconds(30)

    init(recorder: (any ExecutionRecorder)?, lastExecution: LastExecution?, broken: BrokenRules, now: Instant) {
        self.recorder = recorder
        self.lastExecution = lastExecution
        self.broken = broken
        startedAt = now
        suspects.remembered = recorder?.remembered ?? []
        guard let lastExecution else { return }
        suspects.insert(lastExecution.execution, lastExecution.request, now: now)
        // Another execution may crash this process before that one is tried. Then the next process must know both.
        recorder?.remember(lastExecution.execution.digest)
    }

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
    func believesFlags(on kind: String, now: Instant) -> Bool {
        guard !builtInKinds.contains(kind), !broken.contains(.ignoreSuspects) else { return false }
        return hasJustLostPeer(now: now) || now - startedAt < Self.retryPeriod
    }

    func hasJustLostPeer(now: Instant) -> Bool { lostPeerAt.map { now - $0 < Self.retryPeriod } ?? false }

    /// A flagged request waits for this load, which therefore needs a trial too.
    func flag(load: Execution) { flaggedLoads.insert(load) }

    /// - Returns: whether the load was flagged.
    func unflag(load: Execution) -> Bool { !flaggedLoads.isEmpty && flaggedLoads.remove(load) != nil }

    /// Whether copies have crashed in this query. A command's crash is recorded in its shard instead.
    func isRefused(_ query: Execution, now: Instant) -> Bool { suspects.isProven(query, now: now) }

    // MARK: Trials

    func test(_ subject: Subject, _ execution: Execution, isOnlyInLine: Bool = false) {
        if case .request = subject { entitiesOnTrial.insert(execution.entity) }
        trials.waiting.append(Candidate(subject: subject, execution: execution, isOnlyInLine: isOnlyInLine))
    }

    /// The copies to fork now.
    func nextRuns() -> [TrialRun] {
        var runs: [TrialRun] = []
        if trials.together.isEmpty, !trials.waiting.isEmpty {
            trials.together = Array(trials.waiting.prefix(Self.togetherMax))
            trials.waiting.removeFirst(trials.together.count)
            runs.append(TrialRun(count: trials.together.count, isAlone: false))
        }
        if trials.alone == nil, !trials.repeated.isEmpty {
            trials.alone = trials.repeated.removeFirst()
            runs.append(TrialRun(count: 1, isAlone: true))
        }
        return runs
    }

    func candidate(_ number: Int, of run: TrialRun) -> Candidate? {
        if run.isAlone { return number == 0 ? trials.alone : nil }
        return trials.together.indices.contains(number) ? trials.together[number] : nil
    }

    /// A copy has ended. Calls `act` with each subject that is decided now.
    ///
    /// - Returns: groups whose checkpoints waited for one of the loads.
    func ended(_ run: TrialRun, _ end: TrialEnd, now: Instant, act: (Candidate, Conclusion) -> Void) -> [GroupID] {
        let tried = run.isAlone ? trials.alone.map { [$0] } ?? [] : trials.together
        if run.isAlone { trials.alone = nil } else { trials.together = [] }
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
            if survivors + 1 < tried.count { trials.waiting.insert(contentsOf: tried[(survivors + 1)...], at: 0) }
            for candidate in tried.prefix(survivors) { conclude(candidate, isHarmless: true, now, act) }
            guard survivors < tried.count else { break }
            let isProof = isProof || broken.contains(.condemnWithoutProof)
            crashed(tried[survivors], isProof: isProof, wasAlone: run.isAlone, now, act)
        }
        // They need no copy of their own. With one, a busy entity's requests would never stop waiting for copies.
        let inLine = Array(
            trials.waiting.prefix {
                trials.together.isEmpty && $0.isOnlyInLine && !suspects.contains(.execution($0.execution), now: now)
            })
        trials.waiting.removeFirst(inLine.count)
        for candidate in inLine { act(candidate, .harmless) }
        listEntities()
        return Set(tried.compactMap(\.checkpoint)).sorted()
    }

    private func listEntities() { entitiesOnTrial = Set(requests.compactMap { $0.request.subject?.entity }) }

    /// A copy ended while it ran this.
    private func crashed(
        _ candidate: Candidate, isProof: Bool, wasAlone: Bool, _ now: Instant, _ act: (Candidate, Conclusion) -> Void
    ) {
        guard wasAlone else {
            // Other callers may send the same request without a flag before there is proof.
            if !suspects.isProven(candidate.execution, now: now) {
                suspects.insert(.execution(candidate.execution), now: now)
            }
            return trials.repeated.append(candidate)
        }
        if isProof {
            let alike = takeRequests(like: candidate.subject)
            suspects.insert(.execution(candidate.execution), now: now, isProven: candidate.execution.step == .query)
            recorder?.remember(candidate.execution.digest)
            return act(candidate, .crashes(alike: alike))
        }
        var candidate = candidate
        candidate.attempts += 1
        guard candidate.attempts >= Self.attemptsMax else { return trials.repeated.append(candidate) }
        conclude(candidate, isHarmless: false, now, act)
    }

    private func conclude(
        _ candidate: Candidate, isHarmless: Bool, _ now: Instant, _ act: (Candidate, Conclusion) -> Void
    ) {
        guard isHarmless else {
            act(candidate, .unclear)
            guard candidate.checkpoint != nil else { return }
            if trials.postponed.isEmpty { trials.resumesAt = now + Self.postponement }
            return trials.postponed.append(Candidate(subject: candidate.subject, execution: candidate.execution))
        }
        suspects.remove(candidate.execution, candidate.request?.request.id)
        act(candidate, .harmless)
    }

    private func takeRequests(like subject: Subject) -> [OpenRequest] {
        guard case .request(let pending) = subject else { return [] }
        var alike: [OpenRequest] = []
        func isAlike(_ candidate: Candidate) -> Bool {
            guard let other = candidate.request, other.request.isSame(as: pending.request) else { return false }
            alike.append(other)
            return true
        }
        trials.waiting.removeAll(where: isAlike)
        trials.repeated.removeAll(where: isAlike)
        return alike
    }

    /// Whether loads for a group's checkpoint are still being tried.
    func isTryingLoads(of group: GroupID) -> Bool {
        (trials.all + trials.postponed).contains { $0.checkpoint == group }
    }

    /// Requests whose trial has not ended.
    var requests: [OpenRequest] { trials.all.compactMap(\.request) }

    /// - Returns: requests that arrived before `oldest` and still wait for a trial.
    func tick(now: Instant, oldest: Instant) -> [OpenRequest] {
        var expired: [OpenRequest] = []
        trials.waiting.removeAll { candidate in
            guard let pending = candidate.request, pending.arrived < oldest else { return false }
            expired.append(pending)
            return true
        }
        if !trials.postponed.isEmpty, trials.resumesAt <= now {
            trials.waiting += exchange(&trials.postponed, with: [])
        }
        if !expired.isEmpty { listEntities() }
        suspects.forget(now: now)
        // A load is never answered if its replica is removed first.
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
            if let last, !builtInKinds.contains(last.kind) { suspects.insert(last, nil, now: now) }
            leaving.remove(peer)
        case .suspect(let execution): suspects.insert(.execution(execution), now: now)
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
