internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// An atomic request on its shard's leader: loads all its entities, and then decides or reads them in one step.
extension Engine {
    @inline(never)
    func submitAtomic(_ pending: OpenRequest, to replica: ShardReplica) {
        guard router.kinds[replica.kind]?.isTagged == true else {
            return reject(pending, RequestFailure(.invalid, .notTagged(replica.kind)))
        }
        do throws(Failure) {
            let request = if let parsed = pending.atomic { parsed } else { try AtomicRequest(pending.request) }
            guard isLoaded(request, for: pending, in: replica) else { return }
            switch pending.request {
            case .command(let command): try decide(request, sentAs: command, pending, replica)
            case .query(let query): try read(request, sentAs: query, pending, replica)
            case .history, .shard, .cluster: break
            }
        } catch {
            replica.tally.counts.rejected += 1
            if error.code == .quarantined { noteQuarantines(among: pending.request.entities, replica) }
            if error.code == .keysFull { makeRoom(in: replica) }
            reject(pending, RequestFailure(rejection: error))
        }
    }

    /// Whether all states and keys are in memory. If not, the request waits for the journal, and is then submitted again.
    private func isLoaded(_ request: AtomicRequest, for pending: OpenRequest, in replica: ShardReplica) -> Bool {
        groups.withPins.insert(replica.group)
        let loads = replica.shard.loadsForAtomicRequest(to: request.parts.map(\.entity), key: pending.request.key)
        guard let first = loads.first else { return true }
        for load in loads {
            crashGuard.note(load, of: replica.kind, for: pending.request, now: now)
            want(load, replica)
        }
        var pending = pending
        pending.atomic = request
        // Results are accepted in this order, so the request pins each one before the next can evict it.
        replica.callers.park(pending, until: first, isOrdered: false)
        return false
    }

    private func noteQuarantines(among entities: [[UInt8]], _ replica: ShardReplica) {
        for entity in entities {
            if let failure = replica.shard.quarantine(of: entity) {
                noteQuarantine(of: entity, failure.message, replica)
            }
        }
    }

    // MARK: Commands

    private func decide(
        _ request: AtomicRequest, sentAs envelope: EntityCommand, _ pending: OpenRequest, _ replica: ShardReplica
    ) throws(Failure) {
        guard pending.request.hasKey else { throw ShardMachine.keyMissing }
        guard !isFenced(replica) else { return enqueue(pending, in: replica) }
        for part in request.parts where replica.shard.hasOverdueTimer(part.entity, wall: time, at: now) {
            guard fireOverdueTimers(of: part.entity, in: replica) else {
                return reject(pending, disk.isImpaired ? disk.failure : .overloaded)
            }
        }
        let commands = request.commands(like: screen(envelope, work: pending.work))
        switch try submission(of: commands, sentAs: envelope, pending, replica) {
        case .propose(let records):
            if let failure = refusal(of: pending, by: replica) { return reject(pending, failure) }
            guard !disk.isImpaired else { return reject(pending, disk.failure) }
            propose(records, of: request, pending, replica)
        case .repeated(let replies):
            if settings.broken.contains(.refuseLoggedAtomicRetry), let failure = refusal(of: pending, by: replica) {
                return respond(to: pending.origin, .failed(failure))
            }
            respond(with: replies, isReplayed: true, to: request, pending, replica)
        case .refuse(let position, let outcome, let after):
            replica.tally.counts.refused += 1
            respondOnceConfirmed(
                refusal(outcome, at: position, of: request).encoded, after: after, for: pending, in: replica)
        case .mustBeTried: test(pending, Execution(envelope), in: replica)
        }
    }

    private func submission(
        of commands: [CommandRequest], sentAs envelope: EntityCommand, _ pending: OpenRequest, _ replica: ShardReplica
    ) throws(Failure) -> AtomicSubmission {
        let salts = commands.map { _ in salt() }
        let span = envelope.traceparent.flatMap { spans?.start("decide", $0) }
        var hasRunCode = false
        crashGuard.willRun(envelope)
        defer {
            crashGuard.didRun(hasRunCode)
            span?.end(nil)
        }
        let submission = try replica.shard.submit(
            atomically: commands, wall: time, at: now, salts: salts, trial: pending.trial)
        switch submission {
        case .propose, .refuse: hasRunCode = pending.trial != .fatal
        case .repeated, .mustBeTried: break
        }
        return submission
    }

    private func propose(
        _ records: [(position: Int, record: StagedRecord)], of request: AtomicRequest, _ pending: OpenRequest,
        _ replica: ShardReplica
    ) {
        switch replica.raft.propose(run: records.map(\.record.payload), into: &replica.outputs) {
        case .appended(let first, let term):
            var replies: [(position: Int, reply: StoredReply)] = []
            replies.reserveCapacity(records.count)
            for (position, record) in records {
                let index = first + replies.count
                replica.shard.proposed(record, at: index, term: term)
                if !erasures.isEmpty { noteForErasures(index, of: request.parts[position].entity, in: replica) }
                replies.append((position, record.reply(at: index, term: term)))
            }
            if let spans, let commit = spans.startUntilAnswer("commit", of: pending) {
                disk.after.spans.append(spans.start("flush", commit))
            }
            respond(with: replies, isReplayed: false, to: request, pending, replica)
            touch(replica)
        case .overloaded: reject(pending, .overloaded)
        case .notLeader, .transferring: reject(pending, .moving)
        }
    }

    /// Responds to a first attempt or a retry once the entries with these replies are committed.
    private func respond(
        with replies: [(position: Int, reply: StoredReply)], isReplayed: Bool, to request: AtomicRequest,
        _ pending: OpenRequest, _ replica: ShardReplica
    ) {
        let refused = replies.first(where: \.reply.outcome.isRefusal)
        let result =
            refused.map { refusal($0.reply.outcome, at: $0.position, of: request) }
            ?? .succeeded(
                replies.map {
                    replica.committed($0.reply).expiring(in: expiresIn(request.parts[$0.position].entity, replica))
                })
        let response = result.encoded.replayed(isReplayed)
        if isReplayed { replica.tally.counts.repeated += UInt64(replies.count) }
        // A run commits as a whole, so any of its entries stands for all.
        let index = replies[0].reply.index
        guard index > replica.applied else { return respond(to: pending.origin, response) }
        // It needs no read round: the entries are this leader's if they commit while its term lasts.
        let answer = UnconfirmedAnswer(
            after: index, term: replica.raft.term,
            content: .decision(response, accepted: refused == nil ? replies.count : 0),
            origin: pending.origin, arrived: pending.arrived)
        replica.callers.confirm([answer])
    }

    /// Sends the response to an atomic request whose entries are now committed.
    func release(_ response: Response, accepted: Int, of answer: UnconfirmedAnswer, in replica: Replica) {
        if !response.isReplayed {
            replica.tally.counts.committed += UInt64(accepted)
            if accepted == 0 { replica.tally.counts.refused += 1 }
            tally.commitLatency.record((now - answer.arrived).nanoseconds)
        }
        respond(to: answer.origin, response)
    }

    private func refusal(_ outcome: CommandResult, at position: Int, of request: AtomicRequest) -> AtomicResponse {
        guard case .failed(var failed)? = outcome.refusalResponse else {
            return .refused(position: position, Refused(json: outcome.json, message: outcome.refusalMessage ?? ""))
        }
        // A trial runs all commands, so nobody knows which of them crashed.
        if !outcome.isFatal { failed.failure = failed.failure.naming(request.parts[position].entity) }
        return .failed(failed)
    }

    // MARK: Queries

    private func read(
        _ request: AtomicRequest, sentAs envelope: EntityQuery, _ pending: OpenRequest, _ replica: ShardReplica
    ) throws(Failure) {
        for part in request.parts where !fireTimersBeforeRead(of: part.entity, in: replica) {
            // Like a single query, it is held up only by a timer that is on trial.
            if crashGuard.hasRequestsOnTrial { return reject(pending, .overloaded) }
        }
        guard screen(envelope, on: .newest, pending, replica) else { return }
        let (responses, barrier) = try responses(to: request, sentAs: envelope, replica)
        replica.tally.counts.reads += UInt64(responses.count)
        respondOnceConfirmed(AtomicResponse.succeeded(responses).encoded, after: barrier, for: pending, in: replica)
    }

    /// - Returns: also the entry that must be committed before they are sent.
    private func responses(to request: AtomicRequest, sentAs envelope: EntityQuery, _ replica: ShardReplica)
        throws(Failure)
        -> ([Response], LogIndex)
    {
        crashGuard.willRun(envelope)
        defer { crashGuard.didRun() }
        var responses: [Response] = []
        var barrier = LogIndex.zero
        var bytes = 0
        for part in request.parts {
            let reading =
                part.message.name.isEmpty
                ? replica.shard.askState(entity: part.entity, on: .newest)
                : replica.shard.ask(
                    entity: part.entity, query: part.message.name, payload: part.message.payload, on: .newest)
            switch reading {
            case .answer(let answer, let after):
                let response = replica.answered(answer.json, answer.revision)
                bytes += answer.json.count
                guard bytes <= ByteReader.fieldBytesMax else {
                    throw RequestFailure.answerTooLarge(bytes, of: response).failure
                }
                responses.append(response)
                barrier = max(barrier, after)
            case .needs: throw ShardMachine.notLoaded
            case .reject(let failure): throw failure.naming(part.entity)
            }
        }
        return (responses, barrier)
    }

    // MARK: Trials

    /// Runs all parts in a forked copy, and drops the results.
    func dryRunAtomic(_ envelope: Request, in replica: ShardReplica) {
        guard let request = try? AtomicRequest(envelope) else { return }
        if case .command(let command) = envelope {
            for part in request.commands(like: screen(command, work: nil)) { replica.shard.dryRun(part) }
        } else {
            for part in request.parts {
                replica.shard.dryRun(
                    entity: part.entity, query: part.message.name, payload: part.message.payload, on: .newest)
            }
        }
    }
}

extension AtomicRequest {
    /// The parts as commands that have the key, the caller and the attempt of their envelope.
    fileprivate func commands(like envelope: CommandRequest) -> [CommandRequest] {
        parts.map { part in
            var command = envelope
            command.entity = part.entity
            command.name = part.message.name
            command.payload = part.message.payload
            command.expectedRevision = part.expectedRevision
            command.hasUncheckedTargets = part.hasUncheckedTargets
            return command
        }
    }
}
