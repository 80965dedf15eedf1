internal import HoldfastEntities
public import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// One run of an application's code for one entity: a command's decision, a query's answer, or the load of a state.
///
/// Executions with the same kind, entity, name and payload are equal, no matter who asks: if one crashed a process, the
/// next one is expected to as well.
public struct Execution: Hashable, Sendable {
    public enum Step: UInt8, Hashable, Sendable {
        case command = 1
        case query = 2
        /// A stored state is decoded and events are applied to it.
        case load = 3
    }

    public var step: Step
    public var kind: String
    public var entity: [UInt8]
    /// The command's or query's stable name; empty for a load, and for the query of the whole state.
    public var name: String
    /// XXH64 of the command's or query's JSON; 0 for a load.
    public var payload: UInt64

    public init(_ step: Step, kind: String, entity: [UInt8], name: String, payload: UInt64) {
        self.step = step
        self.kind = kind
        self.entity = entity
        self.name = name
        self.payload = payload
    }

    public static func digest(_ payload: [UInt8]) -> UInt64 { Checksum.xxh64(payload, seed: 0) }

    init(_ command: EntityCommand) {
        self.init(
            .command, kind: command.kind, entity: command.entity, name: command.name,
            payload: Self.digest(command.payload))
    }

    init(_ query: EntityQuery) {
        self.init(.query, kind: query.kind, entity: query.entity, name: query.name, payload: Self.digest(query.payload))
    }

    static func load(_ kind: String, _ entity: [UInt8]) -> Execution {
        Execution(.load, kind: kind, entity: entity, name: "", payload: 0)
    }

    /// A key for hash tables.
    var digest: UInt64 {
        var (kind, name) = (kind, name)
        let first = kind.withUTF8 { Checksum.xxh64(UnsafeRawBufferPointer($0), seed: UInt64(step.rawValue) ^ payload) }
        return Checksum.xxh64(entity, seed: name.withUTF8 { Checksum.xxh64(UnsafeRawBufferPointer($0), seed: first) })
    }
}

/// Where a node notes what it is about to execute, so that its next process can read it after a crash.
public protocol ExecutionRecorder: AnyObject {
    func begin(
        _ step: Execution.Step, kind: String, entity: [UInt8], name: String, payload: [UInt8], request: RequestID?)
    /// - Parameter wasExecuted: whether the application's code may have run since `begin`.
    func end(wasExecuted: Bool)
    /// Keeps the digest of an execution that crashed for ten minutes, also for later processes.
    func remember(_ refused: UInt64)
    /// Digests that earlier processes kept.
    var remembered: Set<UInt64> { get }
    /// Removes the names of erased entities.
    func forget(where isErased: (_ entity: [UInt8]) -> Bool)
}

/// What a process was executing when it ended.
public struct LastExecution: Hashable, Sendable {
    public var execution: Execution
    public var request: RequestID?

    public init(_ execution: Execution, request: RequestID?) {
        self.execution = execution
        self.request = request
    }
}

/// A forked copy of this process that runs executions.
///
/// Two may exist: one runs many executions, the other a single one in which a copy has ended. So the many, most of them
/// harmless, never wait for one that does not return.
public struct TrialRun: Hashable, Sendable {
    /// How many executions, numbered from 0.
    public var count: Int
    /// Whether it is a single execution in which a copy has ended.
    public var isAlone: Bool
}

/// How a forked copy ended.
public enum TrialEnd: Hashable, Sendable {
    /// All executions returned.
    case survived
    /// This many executions returned; the next one did not.
    ///
    /// - Parameter isProof: a trap in that execution's code, or its use of too much processor time, ended the copy. Any
    ///   other end (killed from outside, stuck without using the processor, an exit) proves nothing.
    case ended(after: Int, isProof: Bool)
    /// The system cannot fork this process now.
    case impossible
}

/// Acts on what `CrashGuard` decides.
extension Engine {
    // MARK: Before an execution

    /// The command for the shard, which knows its earlier attempts and decides whether it needs a trial.
    @inline(__always)
    func screen(_ command: EntityCommand, _ pending: OpenRequest, _ replica: Replica) -> CommandRequest {
        var request = shardRequest(command, work: pending.work)
        if pending.trial == .none, mayHaveRun(Execution(command), in: replica, isLocal: false) {
            request.isDoubtful = true
        }
        return request
    }

    func shardRequest(_ command: EntityCommand, work: UInt64?) -> CommandRequest {
        let wasRunning = crashGuard.wasRunning(Execution(command), command.request, now: now)
        var request = CommandRequest(
            entity: command.entity, name: command.name, payload: command.payload, request: command.request,
            attempt: wasRunning ? .afterLoss : command.attempt, expectedRevision: command.expectedRevision,
            caller: command.caller, traceparent: command.traceparent)
        request.work = work
        request.firstSentAfter = command.firstSentAfter
        request.previousMessage = command.previousMessage
        request.hasUncheckedTargets = command.hasUncheckedTargets
        return request
    }

    /// Whether the query may run now. If not, it has been refused or waits for its trial.
    @inline(__always)
    func screen(_ query: EntityQuery, on view: StateView, _ pending: OpenRequest, _ replica: Replica) -> Bool {
        let wasRunning = crashGuard.wasRunning(Execution(query), now: now)
        if pending.trial == .fatal || (wasRunning && crashGuard.isRefused(Execution(query), now: now)) {
            reject(pending, .fatalQuery)
            return false
        }
        let isKnown = wasRunning || query.attempt == .afterLoss
        guard pending.trial == .none, isKnown || mayHaveRun(Execution(query), in: replica, isLocal: view == .committed)
        else { return true }
        if let load = replica.shard!.loadBeforeRead(of: query.entity, on: view) {
            park(pending, load, replica)
        } else {
            test(pending, Execution(query), isKnown: isKnown, in: replica)
        }
        return false
    }

    /// Whether the loaded state may be decoded now. If not, it waits for its trial.
    func screen(_ request: LoadRequest, _ result: LoadResult, isCheckpoint: Bool, _ replica: Replica) -> Bool {
        let load = Execution.load(replica.kind, request.entity)
        // A quarantined entity is read again at each load, and may have crashed a process long ago.
        let isKnown = crashGuard.wasRunning(load, now: now) || result.state?.isSuspicious ?? false
        guard request.wantsState, isKnown || mayHaveRun(load, in: replica, isLocal: true) else { return true }
        crashGuard.test(.load(replica.group, request, result, isCheckpoint: isCheckpoint), load, isKnown: isKnown)
        return false
    }

    // MARK: Trials

    /// Its entity stays in memory until the trial, which proves nothing without the state.
    func test(
        _ pending: OpenRequest, _ execution: Execution, isKnown: Bool, isOnlyInLine: Bool = false, in replica: Replica
    ) {
        replica.shard!.pin(execution.entity)
        crashGuard.groupsWithPins.insert(replica.group)
        crashGuard.test(.request(pending), execution, isKnown: isKnown, isOnlyInLine: isOnlyInLine)
    }

    /// Keeps the order of an entity's requests while an earlier one waits for a trial; false if none does.
    @inline(never)
    func waitBehindTrial(_ pending: OpenRequest, in replica: Replica) -> Bool {
        // An atomic request can be tried only after all its entities are loaded.
        if pending.request.isAtomic { return false }
        let execution: Execution
        switch pending.request {
        case .command(let command) where command.attempt != .afterLoss:
            execution = Execution(command)
            if crashGuard.wasRunning(execution, command.request, now: now) { return false }
        case .query(let query) where query.attempt != .afterLoss:
            execution = Execution(query)
            if crashGuard.wasRunning(execution, now: now) { return false }
        // `screen` decides about what a lost process is known to have had.
        default: return false
        }
        // Another kind may have an entity with the same id.
        guard pending.trial == .none, crashGuard.entitiesOnTrial.contains(execution.entity),
            replica.shard!.isPinned(execution.entity)
        else { return false }
        let isDoubtful = mayHaveRun(execution, in: replica, isLocal: false)
        test(pending, execution, isKnown: false, isOnlyInLine: !isDoubtful, in: replica)
        return true
    }

    /// Releases the entities and keys that no waiting request needs any more.
    func releasePins() {
        guard !crashGuard.groupsWithPins.isEmpty else { return }
        let onTrial = Set(crashGuard.requests.flatMap(\.request.entities))
        crashGuard.groupsWithPins = crashGuard.groupsWithPins.filter { group in
            guard let replica = replica(group) else { return false }
            let loading = replica.callers.parked.values.joined().map(\.request).filter(\.isAtomic)
            let entities = onTrial.union(loading.flatMap(\.entities))
            return replica.shard?.unpin(except: entities, keys: Set(loading.compactMap(\.key))) ?? false
        }
    }

    func gatherTrials() {
        let runs = crashGuard.nextRuns()
        guard !runs.isEmpty else { return }
        tally.trials += UInt64(runs.count)
        outputs.trials += runs
    }

    /// Runs an execution of a trial and drops the result. Call it in a forked copy only: it may not return.
    public func dryRun(_ number: Int, of run: TrialRun) {
        switch crashGuard.candidate(number, of: run)?.subject {
        case nil: return
        case .request(let pending):
            guard let replica = replica(keeping: pending.request) else { return }
            if pending.request.isAtomic { return dryRunAtomic(pending.request, in: replica) }
            switch pending.request {
            case .command(let command): replica.shard?.dryRun(shardRequest(command, work: pending.work))
            case .query(let query):
                replica.shard?.dryRun(
                    entity: query.entity, query: query.name, payload: query.payload,
                    on: query.consistency == .local ? .committed : .newest)
            case .history, .shard, .cluster: return
            }
        case .load(let group, let request, let result, _): replica(group)?.shard?.dryRun(request, result)
        }
    }

    /// The execution that `dryRun` runs.
    public func execution(_ number: Int, of run: TrialRun) -> Execution? {
        crashGuard.candidate(number, of: run)?.execution
    }

    /// A forked copy has ended.
    public func tried(_ run: TrialRun, _ end: TrialEnd) {
        let checkpoints = crashGuard.ended(run, end, now: now) { candidate, conclusion in
            switch candidate.subject {
            case .request(let pending): act(on: pending, candidate.execution, conclusion)
            case .load(let group, let request, let result, _):
                act(on: group, request, result, candidate.execution, conclusion)
            }
        }
        // Once for each group, after all of them are settled: a checkpoint needs all of its loads.
        for group in checkpoints { if let replica = replica(group) { checkpointLoaded(replica) } }
    }

    private func act(on pending: OpenRequest, _ execution: Execution, _ conclusion: CrashGuard.Conclusion) {
        var pending = pending
        switch conclusion {
        case .harmless:
            pending.trial = .survived
            begin(pending)
        case .unclear: reject(pending, .untried)
        case .crashes(let alike):
            broadcast(.crashNotice(.suspect(execution)))
            if let replica = replica(keeping: pending.request) {
                notice(
                    pending.request.isCommand
                        ? "refuses a command that crashes the process that decides it"
                        : "refuses a query that crashes the process that answers it",
                    group: replica.group)
            }
            pending.trial = .fatal
            dispatch(pending)
            for pending in alike { dispatch(pending) }
        }
    }

    private func act(
        on group: GroupID, _ request: LoadRequest, _ result: LoadResult, _ execution: Execution,
        _ conclusion: CrashGuard.Conclusion
    ) {
        switch conclusion {
        case .harmless: accept(group, request, result, .survived)
        case .unclear:
            if let replica = replica(group) { unpark(request, in: replica) { reject($0, .untried) } }
        case .crashes:
            broadcast(.crashNotice(.suspect(execution)))
            notice("quarantines an entity whose state crashes the process that loads it", group: group)
            accept(group, request, result, .fatal)
        }
    }

    private func replica(keeping request: Request) -> Replica? { group(of: request).flatMap { replica($0) } }

    // MARK: Lost processes

    /// The process of `peer` is gone or silent, perhaps because of what it executed.
    func lost(_ peer: NodeID) {
        guard let link = peers[peer], crashGuard.lost(peer, start: link.startCounter, now: now) else { return }
        for replica in replicas { replica.formerOwner.noteLoss(of: peer, leader: replica.raft.leader, now: now) }
    }

    /// After a long pause, other nodes may own this one's shards and get the same requests. A request that crashes
    /// processes would then end two, so all are tried first until this node has heard of its successors.
    func doubtOwnership(afterPauseOf gap: Span) {
        guard gap >= settings.peerTimeout else { return }
        for replica in replicas where replica.servingTerm != nil && replica.raft.configuration.voters.count > 2 {
            replica.formerOwner.doubtfulUntil = now + settings.peerTimeout
        }
    }

    /// This node has become the owner. An election can end before the silent former owner counts as lost, so all
    /// requests are tried first until it would.
    func replaceOwner(of replica: Replica) {
        guard let former = replica.formerOwner.replaced(now: now), peers.isInReach(former),
            let lastHeard = peers[former]?.lastHeard,
            now - lastHeard > min(settings.peerTimeout, settings.raft.electionTimeout) / 2
        else { return }
        replica.formerOwner.doubtfulUntil = now + settings.peerTimeout
    }

    /// Whether a lost process or another owner may have been executing this, as far as this node knows.
    @inline(__always)
    private func mayHaveRun(_ execution: @autoclosure () -> Execution, in replica: Replica, isLocal: Bool) -> Bool {
        if isLocal { return crashGuard.mayHaveRun(execution(), at: nil) }
        let former = replica.formerOwner
        if let end = former.doubtfulUntil, now < end { return true }
        return former.lost.map { crashGuard.mayHaveRun(execution(), at: $0) } ?? false
    }

    /// This process is about to end in an orderly way: nothing that it executed is to blame.
    public func announceExit() { broadcast(.crashNotice(.leaving)) }
}

/// Decides whether a lost process may have been executing a shard's requests.
struct FormerOwner {
    /// The last leader other than this node, and until when this node followed it.
    private var last: (node: NodeID, until: Instant)?
    /// The last owner whose process was lost.
    private(set) var lost: NodeID?
    /// Until then another process may be executing the same requests, although none counts as lost.
    var doubtfulUntil: Instant?

    mutating func followed(_ leader: NodeID, now: Instant) { last = (leader, now) }

    /// - Returns: the node that this one has replaced, if it knows.
    mutating func replaced(now: Instant) -> NodeID? {
        last?.until = now
        return last?.node
    }

    /// A replaced leader counts for ten seconds more, as it may have gone on without knowing.
    mutating func noteLoss(of peer: NodeID, leader: NodeID?, now: Instant) {
        if leader == peer || last.map({ $0.node == peer && now - $0.until < .seconds(10) }) ?? false { lost = peer }
    }
}
