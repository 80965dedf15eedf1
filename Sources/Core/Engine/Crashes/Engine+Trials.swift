internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// Acts on what `CrashGuard` decides.
extension Engine {
    func gatherTrials() {
        let runs = crashGuard.nextRuns()
        guard !runs.isEmpty else { return }
        tally.trials += UInt64(runs.count)
        outputs.trials += runs
    }

    /// Runs an execution of a trial and drops the result. Call it in a forked copy only: it may not return.
    public func rehearse(_ number: Int, of run: TrialRun) {
        switch crashGuard.trial(number, of: run)?.subject {
        case nil: return
        case .request(let pending):
            guard let replica = replica(keeping: pending.request) else { return }
            switch pending.request {
            case .command(let command): replica.shard?.rehearse(asked(command))
            case .query(let query):
                replica.shard?.rehearse(
                    entity: query.entity, query: query.name, payload: query.payload,
                    on: query.consistency == .local ? .committed : .newest)
            case .history, .shard, .cluster: return
            }
        case .load(let group, let request, let result, _): replica(group)?.shard?.rehearse(request, result)
        }
    }

    /// The execution that `rehearse` runs.
    public func execution(_ number: Int, of run: TrialRun) -> Execution? {
        crashGuard.trial(number, of: run)?.execution
    }

    /// A forked copy has ended.
    public func tried(_ run: TrialRun, _ end: TrialEnd) {
        let checkpoints = crashGuard.ended(run, end, now: now) { trial, verdict in
            switch trial.subject {
            case .request(let pending): act(on: pending, trial.execution, verdict)
            case .load(let group, let request, let result, _): act(on: group, request, result, trial.execution, verdict)
            }
        }
        // Once for each group, after all of them are settled: a checkpoint needs all of its loads.
        for group in checkpoints { if let replica = replica(group) { checkpointLoaded(replica) } }
    }

    private func act(on pending: Pending, _ execution: Execution, _ verdict: CrashGuard.Verdict) {
        var pending = pending
        switch verdict {
        case .harmless:
            pending.trial = .survived
            begin(pending)
        case .unclear: respond(to: pending.origin, .failed(.untried))
        case .crashes(let alike):
            tell(.suspect(execution))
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
        _ verdict: CrashGuard.Verdict
    ) {
        switch verdict {
        case .harmless: take(group, request, result, .survived)
        case .unclear:
            for pending in replica(group)?.callers.takeParked(request) ?? [] {
                respond(to: pending.origin, .failed(.untried))
            }
        case .crashes:
            tell(.suspect(execution))
            notice("quarantines an entity whose state crashes the process that loads it", group: group)
            take(group, request, result, .fatal)
        }
    }

    private func replica(keeping request: Request) -> Replica? { group(of: request).flatMap { replica($0) } }

    // MARK: Lost processes

    /// The process of `peer` is gone or silent, perhaps because of what it executed.
    func lost(_ peer: NodeID) {
        guard let link = peers[peer], !link.hasLeft else { return }
        crashGuard.lost(peer, start: link.startCounter, now: now)
        for replica in replicas where replica.raft.leader == peer || replica.wasLed(by: peer, now: now) {
            replica.leaders.lost = peer
        }
    }

    /// Whether a lost process may have been executing this, as far as this node knows.
    @inline(__always)
    func mayHaveRun(_ execution: @autoclosure () -> Execution, in replica: Replica, isLocal: Bool) -> Bool {
        if isLocal { return crashGuard.mayHaveRun(execution(), at: nil) }
        return replica.leaders.lost.map { crashGuard.mayHaveRun(execution(), at: $0) } ?? false
    }

    func tell(_ word: PeerWord) {
        for peer in peers.order { post(.word(word), to: peer) }
    }

    func heard(_ word: PeerWord, from peer: NodeID) {
        switch word {
        case .started: peers[peer]?.hasLeft = false
        case .leaving: peers[peer]?.hasLeft = true
        case .suspect: break
        }
        crashGuard.heard(word, from: peer, now: now)
    }

    /// This process is about to end in an orderly way: nothing that it executed is to blame.
    public func sayGoodbye() { tell(.leaving) }
}

extension Replica {
    /// Whether `peer` led the group until shortly before this node did: it may have gone on for a while without
    /// knowing.
    fileprivate func wasLed(by peer: NodeID, now: Instant) -> Bool {
        guard let predecessor = leaders.predecessor, predecessor.node == peer else { return false }
        return now - predecessor.until < .seconds(10)
    }
}
