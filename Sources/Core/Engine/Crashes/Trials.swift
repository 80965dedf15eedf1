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

    /// Nil for a request that is neither a command nor a query.
    init?(_ request: borrowing Request) {
        switch copy request {
        case .command(let command): self.init(command)
        case .query(let query): self.init(query)
        case .history, .shard, .cluster: return nil
        }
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

    /// The command for the shard. The shard knows its earlier attempts, and asks for a trial only if it has to decide
    /// a command that is still flagged here.
    func screen(_ command: EntityCommand, work: UInt64?) -> CommandRequest {
        var attempt = command.attempt
        if crashGuard.wasRunning(Execution(command), command.request, now: now) {
            attempt = .afterLoss
        } else if attempt == .afterLoss, !crashGuard.believesFlags(on: command.kind, now: now) {
            attempt = .again
        }
        var request = CommandRequest(
            entity: command.entity, name: command.name, payload: command.payload, request: command.request,
            attempt: attempt, expectedRevision: command.expectedRevision, caller: command.caller,
            traceparent: command.traceparent)
        request.work = work
        request.firstSentAfter = command.firstSentAfter
        request.previousMessage = command.previousMessage
        request.hasUncheckedTargets = command.hasUncheckedTargets
        return request
    }

    /// Whether the query may run now. If not, it has been refused or waits for its trial.
    @inline(__always)
    func screen(_ query: EntityQuery, on view: StateView, _ pending: OpenRequest, _ replica: ShardReplica) -> Bool {
        let wasRunning = crashGuard.wasRunning(Execution(query), now: now)
        if pending.trial == .fatal || (wasRunning && crashGuard.isRefused(Execution(query), now: now)) {
            reject(pending, .fatalQuery)
            return false
        }
        let isFlagged = query.attempt == .afterLoss && crashGuard.believesFlags(on: query.kind, now: now)
        guard pending.trial == .none, wasRunning || isFlagged else { return true }
        if let load = replica.shard.loadBeforeRead(of: query.entity, on: view) {
            park(pending, load, replica)
        } else {
            test(pending, Execution(query), in: replica)
        }
        return false
    }

    /// Whether the loaded state may be decoded now. If not, it waits for its trial.
    func screen(_ request: LoadRequest, _ result: LoadResult, isCheckpoint: Bool, _ replica: ShardReplica) -> Bool {
        let load = Execution.load(replica.kind, request.entity)
        // A quarantined entity is read again at each load, and may have crashed a process long ago.
        let isSuspect = crashGuard.wasRunning(load, now: now) || result.state?.isSuspicious ?? false
        guard request.wantsState, crashGuard.unflag(load: load) || isSuspect else { return true }
        crashGuard.test(.load(replica.group, request, result, isCheckpoint: isCheckpoint), load)
        return false
    }

    /// Asks for a trial of the load if the request that needs it is suspect.
    func screen(_ load: LoadRequest, for pending: OpenRequest, _ replica: ShardReplica) {
        guard load.wantsState, isSuspect(pending.request) else { return }
        crashGuard.flag(load: .load(replica.kind, load.entity))
    }

    private func isSuspect(_ request: Request) -> Bool {
        guard request.isFlagged || !crashGuard.suspects.isEmpty, let execution = Execution(request) else {
            return false
        }
        return crashGuard.wasRunning(execution, request.id, now: now)
            || request.isFlagged && crashGuard.believesFlags(on: execution.kind, now: now)
    }

    /// The process to which this node had forwarded the request is lost, perhaps because of it.
    func suspect(_ forwarded: Request) {
        if let crashNotice = crashGuard.lost(forwarded, now: now) { broadcast(.crashNotice(crashNotice)) }
    }

    // MARK: Trials

    /// Its entity stays in memory until the trial, which proves nothing without the state.
    func test(_ pending: OpenRequest, _ execution: Execution, isOnlyInLine: Bool = false, in replica: ShardReplica) {
        replica.shard.pin(execution.entity)
        crashGuard.groupsWithPins.insert(replica.group)
        crashGuard.test(.request(pending), execution, isOnlyInLine: isOnlyInLine)
    }

    /// Keeps the order of an entity's requests while an earlier one waits for a trial; false if none does.
    @inline(never)
    func waitBehindTrial(_ pending: OpenRequest, in replica: ShardReplica) -> Bool {
        // An atomic request can be tried only after all its entities are loaded. `screen` decides about a suspect one.
        guard !pending.request.isAtomic, !isSuspect(pending.request), let execution = Execution(pending.request)
        else { return false }
        // Another kind may have an entity with the same id.
        guard pending.trial == .none, crashGuard.entitiesOnTrial.contains(execution.entity),
            replica.shard.isPinned(execution.entity)
        else { return false }
        test(pending, execution, isOnlyInLine: true, in: replica)
        return true
    }

    /// Releases the entities and keys that no waiting request needs any more.
    func releasePins() {
        guard !crashGuard.groupsWithPins.isEmpty else { return }
        let onTrial = Set(crashGuard.requests.flatMap(\.request.entities))
        crashGuard.groupsWithPins = crashGuard.groupsWithPins.filter { group in
            guard let replica = shardReplica(group) else { return false }
            let loading = replica.callers.parked.values.joined().map(\.request).filter(\.isAtomic)
            let entities = onTrial.union(loading.flatMap(\.entities))
            return replica.shard.unpin(except: entities, keys: Set(loading.compactMap(\.key)))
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
            case .command(let command): replica.shard.dryRun(screen(command, work: pending.work))
            case .query(let query):
                replica.shard.dryRun(
                    entity: query.entity, query: query.name, payload: query.payload,
                    on: query.consistency == .local ? .committed : .newest)
            case .history, .shard, .cluster: return
            }
        case .load(let group, let request, let result, _): shardReplica(group)?.shard.dryRun(request, result)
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
        for group in checkpoints { if let replica = shardReplica(group) { checkpointLoaded(replica) } }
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

    private func replica(keeping request: Request) -> ShardReplica? { group(of: request).flatMap(shardReplica) }

    /// This process is about to end in an orderly way: nothing that it executed is to blame.
    public func announceExit() { broadcast(.crashNotice(.leaving)) }
}
