package import HoldfastEntities
package import HoldfastPrimitives

/// What a shard's leader must do with an atomic request. The cases follow those of `Submission`.
///
/// Records and replies come with the positions of their commands in the request. There is either one for each command,
/// or only that of the command that refused.
package enum AtomicSubmission: Sendable {
    /// Append the records as one run, and then call `proposed` for each.
    case propose([(position: Int, record: StagedRecord)])
    /// An earlier attempt was decided. Respond once its entries are committed.
    case repeated([(position: Int, reply: StoredReply)])
    /// A refusal that needs no record, as every later attempt would get it too.
    case refuse(position: Int, CommandResult, after: LogIndex)
    case mustBeTried
}

/// Decides the commands of an atomic request together.
///
/// Each command is for another entity, so no decision depends on another one, and nothing needs to be rolled back.
extension ShardMachine {
    /// What the journal must still provide before an atomic request can be decided.
    ///
    /// It pins what is in memory, as a small cache would otherwise evict one entity or key for the next. Call `unpin`
    /// when the request has ended.
    package mutating func loadsForAtomicRequest(to ids: [[UInt8]], key: [UInt8]?) -> [LoadRequest] {
        var loads: [LoadRequest] = []
        for id in ids {
            var load = key.flatMap { loadBeforeCommand(to: id, key: $0) }
            // The request is rejected while a rebuild is due, and a pin would delay that rebuild.
            if !rebuildsWanted.contains(id), !pinIfLoaded(id) {
                load = load ?? self.load(of: id)
                load?.wantsState = true
            }
            if let load { loads.append(load) }
        }
        if let key, !loads.isEmpty {
            for id in ids { keys.pin(KeyTable.Key(entity: id, key: key)) }
        }
        return loads
    }

    private mutating func pinIfLoaded(_ id: [UInt8]) -> Bool {
        guard let position = entities.position(of: id) ?? newSlot(of: id) else { return false }
        if case .notLoaded = entities.availability(of: position, on: .newest) { return false }
        entities.pin(position)
        return true
    }

    /// Like `submit`, for commands with the same idempotency key. Call it once `loadsForAtomicRequest` returns nothing.
    /// - Parameter salts: one for each command.
    /// - Throws: why nothing was done.
    package mutating func submit(
        atomically commands: [CommandRequest], wall: WallTime, at instant: Instant, salts: [UniqueID], trial: Trial
    ) throws(Failure) -> AtomicSubmission {
        // All entries get the same time, so that a restore to a point in time cannot separate them.
        clock.read(at: instant, wall: wall)
        let fingerprints = commands.map { CommandFingerprint($0, among: commands.count) }
        if let replies = try earlierReplies(to: commands, fingerprints) { return .repeated(replies) }

        var steps: [Step] = []
        steps.reserveCapacity(commands.count)
        for (position, command) in commands.enumerated() {
            steps.append(try step(for: command, at: position, fingerprints[position], salts[position]))
        }
        for step in steps {
            guard let expected = step.command.expectedRevision, expected != step.revision else { continue }
            return try stage([(step, .unchanged(.mismatch(expected: expected, revision: step.revision), []))])
        }
        if trial == .fatal { return try stage([(steps[0], .unchanged(.fatal, []))]) }
        if trial == .none, commands[0].attempt == .afterLoss { return .mustBeTried }

        // All commands are decided first, so that a malformed one is rejected before a refusal uses up the key.
        var decisions: [(step: Step, decision: UnappliedDecision)] = []
        decisions.reserveCapacity(steps.count)
        for step in steps { decisions.append((step, try decision(of: step))) }
        guard let refused = decisions.firstIndex(where: \.decision.isRefusal) else { return try stage(decisions) }
        let first = settings.broken.contains(.proposeBeforeAllDecided) ? 0 : refused
        return try stage(Array(decisions[first...refused]))
    }

    // MARK: Earlier attempts

    /// The replies to an earlier attempt, committed or only proposed; nil if there was none.
    private mutating func earlierReplies(to commands: [CommandRequest], _ fingerprints: [CommandFingerprint])
        throws(Failure) -> [(position: Int, reply: StoredReply)]?
    {
        var replies: [(position: Int, reply: StoredReply)] = []
        for (position, command) in commands.enumerated() {
            do throws(Failure) {
                if let reply = try earlierReply(to: command, fingerprints[position]) {
                    replies.append((position, reply))
                }
            } catch {
                throw error.naming(command.entity)
            }
        }
        if let refusal = replies.first(where: \.reply.outcome.isRefusal) { return [refusal] }
        guard let first = replies.lazy.map(\.reply.index).min() else { return nil }
        // Keys are forgotten in the order of the log, and the boundary can lie inside a run.
        if replies.count < commands.count, case .key(let key)? = commands[0].request,
            first == keys.horizons[KeySort(of: key)].next
        {
            throw Self.forgotten
        }
        // Otherwise the key was used for another set of entities.
        guard replies.count == commands.count, replies.allSatisfy({ $0.reply.index - first < commands.count }) else {
            throw Self.conflict.naming(commands[replies[0].position].entity)
        }
        return replies
    }

    private mutating func earlierReply(to command: CommandRequest, _ fingerprint: CommandFingerprint) throws(Failure)
        -> StoredReply?
    {
        switch try earlierAttempt(of: command, fingerprint) {
        case .none: return nil
        case .answered(.done(let reply)): return reply
        case .answered(.attach(let index)): return proposals.reply(at: index)
        case .answered, .keyUnknown: throw Self.notLoaded
        }
    }

    package static let notLoaded = Failure(
        .overloaded, "an entity of the request is still being loaded; this attempt had no effect. Send it again",
        retryAfterMilliseconds: 20)

    // MARK: Decisions

    /// One command, with the newest state of its entity. It is a class because each phase would copy all its fields.
    private final class Step {
        let position: Int
        let command: CommandRequest
        let fingerprint: CommandFingerprint
        let salt: UniqueID
        let slot: Int
        let value: any EntityValue
        let revision: UInt64

        init(
            position: Int, command: CommandRequest, fingerprint: CommandFingerprint, salt: UniqueID, slot: Int,
            value: any EntityValue, revision: UInt64
        ) {
            self.position = position
            self.command = command
            self.fingerprint = fingerprint
            self.salt = salt
            self.slot = slot
            self.value = value
            self.revision = revision
        }
    }

    private mutating func step(
        for command: CommandRequest, at position: Int, _ fingerprint: CommandFingerprint, _ salt: UniqueID
    ) throws(Failure) -> Step {
        try checkAvailability(of: command.entity)
        guard let slot = entities.position(of: command.entity) else { throw Self.notLoaded }
        switch entities.availability(of: slot, on: .newest) {
        case .notLoaded: throw Self.notLoaded
        case .quarantined(let reason): throw Self.quarantined(command.entity, reason)
        case .ready(let value, let revision):
            return Step(
                position: position, command: command, fingerprint: fingerprint, salt: salt, slot: slot, value: value,
                revision: revision)
        }
    }

    /// Why this code cannot read the entity; nil if it can, or if the entity is not in memory.
    package mutating func quarantine(of id: [UInt8]) -> Failure? {
        guard let slot = entities.position(of: id),
            case .quarantined(let reason) = entities.availability(of: slot, on: .newest)
        else { return nil }
        return Self.quarantined(id, reason)
    }

    private mutating func decision(of step: Step) throws(Failure) -> UnappliedDecision {
        var context = context(of: step.command, revision: step.revision, salt: step.salt)
        context.expiry = expiry(of: step.command.entity)
        do throws(Failure) {
            return try step.value.decision(of: step.command.name, payload: step.command.payload, in: context)
        } catch {
            throw error.naming(step.command.entity)
        }
    }

    /// Applies the decisions' events, and encodes them as one run. The shard does not change before `proposed`.
    private mutating func stage(_ run: [(step: Step, decision: UnappliedDecision)]) throws(Failure) -> AtomicSubmission
    {
        var records: [(position: Int, record: StagedRecord)] = []
        records.reserveCapacity(run.count)
        var bytes = 0
        for (step, decision) in run {
            if case .refusedForGood(let outcome) = decision {
                return .refuse(position: step.position, outcome, after: commitBarrier(step.slot))
            }
            let record = try record(of: step, decision, continuesRun: records.count + 1 < run.count)
            records.append((step.position, record))
            bytes += record.payload.count
            // A run cannot be split over messages, so it must fit one.
            guard bytes <= Limits.payloadBytesMax else {
                throw Failure(
                    .tooLarge,
                    "the events, replies and messages of the atomic request take more than \(Limits.payloadBytesMax) "
                        + "bytes together; nothing happened. Send fewer or smaller commands")
            }
        }
        return .propose(records)
    }

    private mutating func record(of step: Step, _ decision: UnappliedDecision, continuesRun: Bool) throws(Failure)
        -> StagedRecord
    {
        var command = step.command
        if step.position > 0, settings.broken.contains(.keyOnFirstOnly) {
            command.request = .key(Array("\(step.salt)".utf8))
        }
        do throws(Failure) {
            let decided = try step.value.record(decision, of: command.name, bytesMax: settings.stateBytesMax)
            let staged = try stage(
                decided, of: command, step.fingerprint, at: step.slot, revision: step.revision, salt: step.salt, .none,
                continuesRun: continuesRun)
            // Every decision under a key is recorded, even one without events.
            guard case .propose(let record) = staged else { throw Self.keyMissing }
            return record
        } catch {
            throw error.naming(command.entity)
        }
    }

    package static let keyMissing = Failure(.malformed, "the commands of an atomic request need an idempotency key")
}

extension UnappliedDecision {
    fileprivate var isRefusal: Bool {
        switch self {
        case .changed: false
        case .unchanged(let outcome, _): outcome.isRefusal
        case .refusedForGood: true
        }
    }
}
