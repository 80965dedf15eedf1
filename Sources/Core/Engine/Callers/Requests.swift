internal import HoldfastEntities
public import HoldfastPrimitives
public import HoldfastProtocol
internal import HoldfastRaft
public import HoldfastShards

/// A caller's request, from its arrival to the log or the read round.
extension Engine {
    /// The group that keeps the request's entity; nil if the request has none, or if this node does not know the kind.
    public func group(of request: Request) -> GroupID? {
        request.subject.flatMap { router.group(kind: $0.kind, entity: $0.entity) }
    }

    /// Keeps a request until its shard has an owner, or until a backup's fence ends.
    func enqueue(_ pending: OpenRequest, in replica: Replica) {
        if let failure = refusal(of: pending, by: replica) { return reject(pending, failure) }
        if !replica.callers.enqueue(pending, settings) { reject(pending, .overloaded) }
    }

    func dispatch(_ pending: OpenRequest) {
        switch pending.request {
        case .command(let command): dispatch(pending, kind: command.kind, entity: command.entity, isLocal: false)
        case .query(let query):
            dispatch(pending, kind: query.kind, entity: query.entity, isLocal: query.consistency == .local)
        case .history(let history):
            dispatch(pending, kind: history.kind, entity: history.entity, isLocal: history.consistency == .local)
        case .shard(let question): dispatch(pending, question)
        case .cluster(let request): dispatch(pending, request)
        }
    }

    private func dispatch(_ pending: OpenRequest, kind: String, entity: [UInt8], isLocal: Bool) {
        guard Limits.entityIDBytes.contains(entity.count), isUTF8(entity) else {
            return reject(pending, .invalidEntityID(entity))
        }
        guard let group = router.group(kind: kind, entity: entity) else { return denyKind(kind, pending) }
        dispatch(pending, to: group, isLocal: isLocal)
    }

    func dispatch(_ pending: OpenRequest, to group: GroupID, isLocal: Bool) {
        guard let replica = shardReplica(group) else { return forward(pending, to: group) }
        if pending.work != nil, replica.servingTerm == nil { return reject(pending, .moving) }
        if replica.isInstalling { return waitForOwner(pending, replica) }
        if isLocal, pending.request.needsCode ? mayServe(replica) : readsEventsLocally(replica) {
            return askLocally(pending, replica)
        }
        if replica.servingTerm != nil { return submit(pending, to: replica) }
        if let leader = replica.raft.leader, leader != node { return forward(pending, to: group) }
        waitForOwner(pending, replica)
    }

    /// Events are read once the pending writes are durable, so a node with a stalled disk leaves that to the leader.
    private func readsEventsLocally(_ replica: ShardReplica) -> Bool {
        replica.knowsEventForm && !(disk.isStuck && replica.raft.leader.map(isFit) == true)
    }

    private func waitForOwner(_ pending: OpenRequest, _ replica: ShardReplica) {
        if mayBypass(replica, with: pending) { return forward(pending, to: replica.group) }
        enqueue(pending, in: replica)
    }

    /// Only the coordinator can know that a kind does not exist: any other node may have an older directory.
    func denyKind(_ kind: String, _ pending: OpenRequest) {
        guard let directory = directoryReplica, directory.servingTerm != nil else {
            return forward(pending, to: .directory)
        }
        // A program that founds a cluster registers its kinds one by one, and serves HTTP meanwhile.
        let isExpected = runtimes[kind] != nil && awaitsRegistration(of: kind)
        let known = router.kinds.keys.filter { !StableName.isReserved($0) }.sorted()
        let failure: RequestFailure =
            isExpected ? .unregistered(kind) : .unknownKind(kind, known: known, advice: settings.optionalKinds[kind])
        respondOnceConfirmed(.failed(failure), after: directory.applied, for: pending, in: directory)
    }

    /// This node leads the shard: decide, or answer.
    func submit(_ pending: OpenRequest, to replica: ShardReplica) {
        if pending.request.needsCode, !mayServe(replica) { return refuseVersion(pending, replica) }
        if replica.callers.hasLines, joinLine(pending, in: replica) { return }
        if crashGuard.hasRequestsOnTrial, waitBehindTrial(pending, in: replica) { return }
        switch pending.request {
        case .command(let command):
            if !replica.shard.isFinalized { replica.shard.isFinalized = formatFloor >= FormatVersion.windows }
            if command.isAtomic { return submitAtomic(pending, to: replica) }
            decide(command, pending, replica)
        case .query(let query):
            if query.isAtomic { return submitAtomic(pending, to: replica) }
            if !fireTimersBeforeRead(of: query.entity, in: replica), waitBehindTrial(pending, in: replica) { return }
            ask(query, pending, replica, isLocal: false)
        case .history(let history):
            respondOnceConfirmed(.history(history), after: replica.applied, for: pending, in: replica)
        case .shard(let question): answer(question, pending, replica)
        case .cluster: preconditionFailure("a request about the cluster has no shard")
        }
    }

    func decide(_ command: EntityCommand, _ pending: OpenRequest, _ replica: ShardReplica) {
        // Every command passes here on its way to the log, also after its run in a forked copy.
        guard !isFenced(replica) else { return enqueue(pending, in: replica) }
        if pending.work == nil, replica.shard.hasOverdueTimer(command.entity, wall: time, at: now),
            !fireOverdueTimers(of: command.entity, in: replica)
        {
            if waitBehindTrial(pending, in: replica) { return }
            return reject(pending, disk.isImpaired ? disk.failure : .overloaded)
        }
        let request = screen(command, work: pending.work)
        let span = command.traceparent.flatMap { spans?.start("decide", $0) }
        crashGuard.willRun(command)
        let submission = replica.shard.submit(
            request, wall: time, at: now, salt: salt(), trial: pending.trial)
        crashGuard.didRun(submission.isDecision && pending.trial != .fatal)
        span?.end(nil)
        if case .propose = submission, let failure = refusal(of: pending, by: replica) {
            return reject(pending, failure)
        }
        switch submission {
        case .propose where disk.isImpaired && !settings.broken.contains(.ignoreFullDisk):
            reject(pending, disk.failure)
        case .propose(let record):
            switch replica.raft.propose(.record, record.payload, into: &replica.outputs) {
            case .appended(let index, let term):
                replica.shard.proposed(record, at: index, term: term)
                if !erasures.isEmpty { noteForErasures(index, of: command.entity, in: replica) }
                replica.callers.wait(forEntry: index, term, pending, expiresIn: expiresIn(command.entity, replica))
                if let spans, let commit = spans.startUntilAnswer("commit", of: pending) {
                    disk.after.spans.append(spans.start("flush", commit))
                }
                touch(replica)
            case .overloaded: reject(pending, .overloaded)
            case .notLeader, .transferring: reject(pending, .moving)
            }
        case .answer(let answer, let after):
            if answer.outcome.isRefusal {
                replica.tally.counts.refused += 1
            } else {
                replica.tally.counts.unchanged += 1
            }
            let response = answer.outcome.refusalResponse ?? replica.answered(answer.outcome.json, answer.revision)
            respondOnceConfirmed(response, after: after, for: pending, in: replica)
        case .done(let stored):
            replica.tally.counts.repeated += 1
            let response = replica.committed(stored).expiring(in: expiresIn(command.entity, replica))
            respond(to: pending.origin, response.replayed(pending.request.hasKey))
        case .attach(let index):
            if settings.broken.contains(.refuseLoggedRetry), let failure = refusal(of: pending, by: replica) {
                return respond(to: pending.origin, .failed(failure))
            }
            replica.callers.attach(pending, to: index, replica.raft.term, expiresIn: expiresIn(command.entity, replica))
        case .needs(let load): park(pending, load, replica)
        case .mustBeTried: test(pending, Execution(command), in: replica)
        case .reject(let failure):
            replica.tally.counts.rejected += 1
            if failure.code == .quarantined { noteQuarantine(of: command.entity, failure.message, replica) }
            if failure.code == .keysFull { makeRoom(in: replica) }
            reject(pending, RequestFailure(rejection: failure, by: replica.shard))
        }
    }

    /// The entity's `ResponseMarks.expiresIn` in real time, on the shard's leader.
    @inline(__always)
    func expiresIn(_ entity: [UInt8], _ replica: ShardReplica) -> UInt32 {
        guard let due = replica.shard.expiry(of: entity) else { return 0 }
        let reading = ShardTime(shard: Moment(replica.shard.decisionTime(at: now, wall: time)), clocks: Moment(time))
        return UInt32(clamping: max(1, reading.duration(until: due).secondsRoundedUp))
    }

    /// Appends an entry that concerns the whole shard; nil if that is not possible now.
    func propose(_ entry: ShardEntry, in replica: ShardReplica) -> (index: LogIndex, term: Term)? {
        propose(replica.shard.payload(of: entry, wall: time, at: now, salt: salt()), in: replica)
    }

    /// Room is made when entries are applied, and if every request is refused there are none. So append one.
    func makeRoom(in replica: ShardReplica) {
        guard !disk.isImpaired, let payload = replica.shard.agingRecord(wall: time, at: now, salt: salt()) else {
            return
        }
        _ = propose(payload, in: replica)
    }

    private func askLocally(_ pending: OpenRequest, _ replica: ShardReplica) {
        if case .history(let history) = pending.request {
            return load(history, for: pending.origin, from: replica)
        }
        if case .shard(let question) = pending.request, case .read(let read) = question.content {
            return load(read, for: pending.origin, from: replica)
        }
        guard case .query(let query) = pending.request else { preconditionFailure("only reads are local") }
        ask(query, pending, replica, isLocal: true)
    }

    private func ask(_ query: EntityQuery, _ pending: OpenRequest, _ replica: ShardReplica, isLocal: Bool) {
        let view: StateView = isLocal ? .committed : .newest
        guard screen(query, on: view, pending, replica) else { return }
        crashGuard.willRun(query)
        let reading =
            query.name.isEmpty
            ? replica.shard.askState(entity: query.entity, on: view)
            : replica.shard.ask(entity: query.entity, query: query.name, payload: query.payload, on: view)
        crashGuard.didRun()
        switch reading {
        case .answer(let answer, let after):
            replica.tally.counts.reads += 1
            let response = replica.answered(answer.json, answer.revision)
                .withStateVersion(query.name.isEmpty ? replica.shard.runtime.version : nil)
            if isLocal { return respond(to: pending.origin, response) }
            let seconds = expiresIn(query.entity, replica)
            respondOnceConfirmed(
                seconds == 0 ? response : response.expiring(in: seconds), after: after, for: pending, in: replica)
        case .needs(let load): park(pending, load, replica)
        case .reject(let failure):
            replica.tally.counts.rejected += 1
            if failure.code == .quarantined { noteQuarantine(of: query.entity, failure.message, replica) }
            reject(pending, RequestFailure(rejection: failure))
        }
    }
}

extension Request {
    /// The entity of a command or linearizable query: its owner decides those in the order of their arrival.
    /// Atomic requests have no place in that order.
    fileprivate var orderedEntity: [UInt8]? {
        switch self {
        case .command(let command): command.isAtomic ? nil : command.entity
        case .query(let query): query.consistency == .local || query.isAtomic ? nil : query.entity
        case .history, .shard, .cluster: nil
        }
    }

    /// Whether the answer needs the kind's code.
    fileprivate var needsCode: Bool {
        switch self {
        case .command, .query: return true
        case .shard(let question):
            return switch question.content {
            case .read(.entities), .read(.work), .read(.flow): true
            case .read(.events), .read(.status), .read(.traces), .read(.erasureProgress), .read(.erasures): false
            case .operation(.settle), .operation(.erase), .operation(.checkpointReplicas): true
            case .operation(.activate), .operation(.setKeyWindow): false
            }
        case .history, .cluster: return false
        }
    }
}

extension Submission {
    /// Whether the entity's code decided it.
    fileprivate var isDecision: Bool {
        switch self {
        case .propose, .answer: true
        case .done, .attach, .needs, .mustBeTried, .reject: false
        }
    }
}

/// Loads states and idempotency keys from the journal while the requests that need them wait.
extension Engine {
    /// Asks the journal for it at the end of the turn.
    func want(_ load: LoadRequest, _ replica: ShardReplica) {
        let isFirst = !replica.callers.wantsLoads
        if replica.callers.want(load), isFirst { due.loads.append(replica) }
    }

    func park(_ pending: OpenRequest, _ load: LoadRequest, _ replica: ShardReplica) {
        var pending = pending
        var load = load
        if pending.wasParked {
            // A part was missing and has been loaded, but another was evicted meanwhile: now load everything at once.
            load.wantsState = true
            if case .command(let command) = pending.request, case .key(let key)? = command.request {
                replica.shard.add(key, to: &load)
            }
        }
        pending.wasParked = true
        crashGuard.note(load, of: replica.kind, for: pending.request, now: now)
        want(load, replica)
        replica.callers.park(pending, until: load, isOrdered: pending.request.orderedEntity != nil)
    }

    /// Keeps the order of an entity's requests while an earlier one waits for the journal; false if none does.
    @inline(never)
    private func joinLine(_ pending: OpenRequest, in replica: ShardReplica) -> Bool {
        guard let entity = pending.request.orderedEntity, replica.callers.joinLine(of: entity, pending) else {
            return false
        }
        // Otherwise the keys of a long line would be read one after the other.
        if case .command(let command) = pending.request, case .key(let key)? = command.request,
            let load = replica.shard.loadBeforeCommand(to: entity, key: key)
        {
            want(load, replica)
        }
        return true
    }

    /// Ends the wait of the requests that are parked for a load, and of those behind them until one is parked again.
    func unpark(_ load: LoadRequest, in replica: Replica, _ proceed: (OpenRequest) -> Void) {
        for pending in replica.callers.takeParked(load) { proceed(pending) }
        while let pending = replica.callers.nextInLine(of: load.entity) { proceed(pending) }
    }

    /// What the requests of one turn need of a group is read in one transaction, which is most of a read's cost.
    func gatherLoads() {
        for replica in due.loads {
            outputs.loads.append(EngineOutputs.StateLoad(group: replica.group, requests: replica.callers.takeLoads()))
        }
        due.loads.removeAll(keepingCapacity: true)
    }

    /// The journal has read what was asked for, and waiting requests go on.
    ///
    /// - Parameter isCheckpoint: as in `EngineOutputs.StateLoad`.
    public func loaded(_ group: GroupID, _ requests: [LoadRequest], _ results: [LoadResult], isCheckpoint: Bool) {
        guard let replica = shardReplica(group) else { return }
        precondition(requests.count == results.count, "\(requests.count) loads, \(results.count) results")
        for (request, result) in zip(requests, results) {
            if request.isForTombstone {
                // No code of an entity runs, and only a checkpoint waits for it.
                replica.shard.loaded(tombstone: result.tombstone, for: request)
            } else if crashGuard.admits(
                request, result, of: replica.kind, in: group, by: replica.converter(of: request, result),
                isCheckpoint: isCheckpoint, now: now)
            {
                accept(group, request, result, .none)
            }
        }
        if isCheckpoint { checkpointLoaded(replica) }
    }

    /// Passes one loaded item to the shard; the requests that wait for it go on.
    func accept(_ group: GroupID, _ request: LoadRequest, _ result: LoadResult, _ trial: Trial) {
        guard let replica = shardReplica(group) else { return }
        crashGuard.willLoad(request.entity, of: replica.kind)
        do throws(MalformedBytes) { try replica.shard.loaded(request, result, isFatal: trial == .fatal) } catch {
            return fail("the journal's state of group \(group) and its log do not fit: \(error)")
        }
        crashGuard.didRun()
        // A state that was rebuilt or upgraded is a change without an entry.
        if !settings.broken.contains(.forgetRebuiltStates) { noteUnsavedChanges(of: replica) }
        if request.isRebuild { rebuildLoaded(request, result, replica) }
        // Before the next item is accepted: together they may need more room than there is.
        unpark(request, in: replica) { dispatch($0) }
        if replica.migration.isUnderWay { migrationLoaded(request.entity, result, replica) }
    }
}
