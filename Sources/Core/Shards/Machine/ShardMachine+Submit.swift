import HoldfastEntities
import HoldfastJSON
public import HoldfastPrimitives

extension ShardMachine {
    /// Decides a command on the newest state.
    ///
    /// Only on a leader that has applied everything in its log that it has not proposed itself, including an entry of
    /// its own term.
    /// - Parameters:
    ///   - wall: the time of the members' clocks. The recorded time never goes back.
    ///   - instant: on this node's monotonic clock, which advances the shard's age.
    ///   - salt: 128 new random bits.
    ///   - trial: the result after `.mustBeTried`.
    ///   - floor: the cluster's format floor.
    /// - Complexity: one decode, one `decide`, and one encode each of events and reply.
    public mutating func submit(
        _ command: CommandRequest, wall: WallTime, at instant: Instant = .zero, salt: UniqueID = .zero,
        trial: Trial = .none,
        floor: UInt32 = FormatVersion.newest
    ) -> Submission {
        clock.read(at: instant, wall: wall)
        do throws(Failure) {
            let known = entities.position(of: command.entity)
            try check(command, isKnown: known != nil)
            let fingerprint = CommandFingerprint(command)
            try checkWork(of: command)
            let earlier = try earlierAttempt(of: command, fingerprint)
            if case .answered(let submission) = earlier { return submission }
            try checkDoubts(of: command.entity)
            var load = load(of: command.entity, wantsState: false)
            if case .keyUnknown(let key) = earlier { load.key = key }
            guard let position = known ?? newSlot(of: command.entity) else {
                load.wantsState = true
                return .needs(load)
            }
            switch entities.slots[position].standing(on: .newest) {
            case .quarantined(let reason): throw Self.quarantined(command.entity, reason)
            case .notLoaded:
                load.wantsState = true
                return .needs(load)
            case .ready(let value, let revision):
                entities.settle(position)
                if load.key != nil { return .needs(load) }
                let isExpected = command.expectedRevision ?? revision == revision
                if command.attempt == .afterLoss || command.isDoubtful, trial == .none, isExpected {
                    return .mustBeTried
                }
                return try decide(
                    command, fingerprint, at: position, value: value, revision: revision, salt: salt, trial,
                    floor: floor)
            }
        } catch {
            return .reject(error)
        }
    }

    private mutating func decide(
        _ command: CommandRequest, _ fingerprint: CommandFingerprint, at position: Int, value: any EntityValue,
        revision: UInt64, salt: UniqueID, _ trial: Trial, floor: UInt32
    ) throws(Failure) -> Submission {
        let wall = clock.time
        let details = EntryRecord.Details(age: clock.reading, version: runtime.version, salt: salt)
        var record = EntryRecord(
            entity: command.entity, firstRevision: revision + 1, events: RecordedOutcome.noEvents,
            request: command.request, fingerprint: fingerprint.recorded, reply: [], recordedAt: wall, details: details)
        var proposal = Proposal(
            position: position, value: nil, revision: revision, request: command.request,
            fingerprint: fingerprint.recorded, outcome: Outcome(json: []), recordedAt: wall, age: details.age)
        var context = Context(
            entity: command.entity, revision: revision, now: Moment(wall), caller: command.caller,
            request: command.request, salt: salt)
        context.isOwn = command.work != nil
        let decided: Decided
        if let expected = command.expectedRevision, expected != revision {
            decided = .unchanged(.mismatch(expected: expected, revision: revision), [])
        } else {
            decided =
                trial == .fatal
                ? .unchanged(.fatal, [])
                : value.decide(
                    command: command.name, payload: command.payload, in: context)
        }
        switch decided {
        case .failed(let failure):
            guard let outcome = verdict(on: command, failure) else { throw failure }
            record.reply = try RecordedOutcome.encoded(outcome)
            proposal.outcome = outcome
        case .unchanged(let outcome, let actions):
            guard isRecordedWithoutEvents(command) || !actions.isEmpty || (trial == .fatal && command.request != nil)
            else {
                return .answer(Answer(outcome: outcome, revision: revision), after: restsOn(position))
            }
            record.reply = try RecordedOutcome.encoded(outcome)
            proposal.outcome = outcome
            proposal.actions = actions
        case .changed(let events, let count, let next, let reply, let actions):
            record.events = events
            record.reply = reply
            proposal.value = next
            proposal.revision = revision + UInt64(count)
            proposal.outcome = Outcome(json: reply)
            proposal.actions = actions
        }
        try complete(&proposal, of: command, &record, floor: floor)
        return .propose(StagedRecord(record.encoded(), proposal))
    }

    /// A decision without events needs no record, unless another copy of the request may still arrive: it must not take
    /// effect after a refusal was answered. This cannot be excluded for idempotency keys, so their outcomes are always
    /// recorded.
    @inline(__always)
    private func isRecordedWithoutEvents(_ command: CommandRequest) -> Bool {
        switch command.request {
        case nil: command.work != nil
        case .session(let request): command.attempt != .first || request.isLane
        case .key: true
        }
    }

    /// Decides a command and drops the result: for a forked copy, which may crash.
    public func rehearse(_ command: CommandRequest) {
        guard let position = entities.position(of: command.entity),
            case .ready(let value, _) = entities.slots[position].standing(on: .newest)
        else { return }
        _ = value.decide(
            command: command.name, payload: command.payload,
            in: Context(entity: command.entity, revision: 0, now: Moment(clock.now), caller: command.caller))
    }

    /// The index through which the log must be committed before an answer from the slot's newest state may be sent.
    @inline(__always)
    func restsOn(_ position: Int) -> LogIndex {
        if settings.broken.contains(.tellUncommitted) { return .zero }
        return entities.slots[position].proposals > 0 ? entities.slots[position].lastProposal : applied
    }

    @inline(__always)
    private func check(_ command: CommandRequest, isKnown: Bool) throws(Failure) {
        if !isKnown { try EntityID.validate(command.entity) }
        guard Limits.nameBytes.contains(command.name.utf8.count) else {
            throw Failure(.unknownCommand, "\(runtime.name) has no command of that name")
        }
        guard command.payload.count <= Limits.payloadBytesMax else {
            throw Failure(
                .tooLarge,
                "\(command.name) has \(command.payload.count) bytes; at most \(Limits.payloadBytesMax) fit")
        }
    }

    static func quarantined(_ entity: [UInt8], _ reason: String) -> Failure {
        Failure(
            .quarantined,
            "\(String(decoding: entity, as: UTF8.self)) has what this version of the program cannot read: \(reason). Its events are kept, and a "
                + "version that can read them will go on with it")
    }

    /// The last decision is in the log.
    public mutating func proposed(_ record: StagedRecord, at index: LogIndex, term: Term) {
        precondition(
            index > applied && index > (proposals.queue.last?.index ?? .zero),
            "entry \(index) proposed after \(proposals.queue.last?.index ?? applied)")
        let position = record.proposal.position
        noteProposed(record.proposal.actions, of: entities.slots[position].id)
        entities.slots[position].proposals += 1
        entities.slots[position].lastProposal = index
        if let value = record.proposal.value {
            entities.slots[position].newest = value
            entities.slots[position].newestRevision = record.proposal.revision
        }
        entities.settle(position)
        proposals.append(
            Proposals.Logged(index: index, term: term, record: record), entity: entities.slots[position].id)
    }
}
