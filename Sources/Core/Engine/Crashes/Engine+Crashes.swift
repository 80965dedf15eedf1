internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Connects `CrashGuard` to requests, loads, forked copies and peers.
extension Engine {
    // MARK: Before an execution

    /// The command for the shard, which asks for a trial if it needs one; see `CrashGuard.attempt`.
    func screen(_ command: EntityCommand, work: UInt64?) -> CommandRequest {
        let attempt = crashGuard.attempt(of: command, now: now)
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
        switch crashGuard.screen(query, after: pending.trial, now: now) {
        case .run: return true
        case .refuse: reject(pending, .fatalQuery)
        case .test:
            if let load = replica.shard.loadBeforeRead(of: query.entity, on: view) {
                park(pending, load, replica)
            } else {
                test(pending, Execution(query), in: replica)
            }
        }
        return false
    }

    /// The process to which this node had forwarded the request is lost, perhaps because of it.
    func suspect(_ forwarded: Request) {
        if let crashNotice = crashGuard.lost(forwarded, now: now) { broadcast(.crashNotice(crashNotice)) }
    }

    // MARK: Trials

    /// Its entity stays in memory until the trial, which proves nothing without the state.
    func test(_ pending: OpenRequest, _ execution: Execution, isOnlyInLine: Bool = false, in replica: ShardReplica) {
        replica.shard.pin(execution.entity)
        groups.withPins.insert(replica.group)
        crashGuard.test(pending, execution, isOnlyInLine: isOnlyInLine)
    }

    /// Keeps the order of an entity's requests while an earlier one waits for a trial; false if none does.
    @inline(never)
    func waitBehindTrial(_ pending: OpenRequest, in replica: ShardReplica) -> Bool {
        // Only a pinned entity is the one on trial: another kind may have an entity with the same ID.
        guard let execution = crashGuard.executionInLine(of: pending, now: now),
            replica.shard.isPinned(execution.entity)
        else { return false }
        test(pending, execution, isOnlyInLine: true, in: replica)
        return true
    }

    /// Releases the entities and keys that no waiting request needs any more.
    func releasePins() {
        guard !groups.withPins.isEmpty else { return }
        let onTrial = Set(crashGuard.requests.flatMap(\.request.entities))
        let pinning = groups.withPins
        groups.withPins = pinning.filter { group in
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
                        : "refuses a query that crashes the process that runs it",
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
