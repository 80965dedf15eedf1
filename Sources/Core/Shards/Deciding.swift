import DequeModule
import HoldfastEntities
import HoldfastJSON
public import HoldfastPrimitives

/// A command from the wire: neither typed nor checked.
public struct CommandRequest: Hashable, Sendable {
    // Unlike `T?`, `Optional<T>` does not start as nil. Overwriting that nil makes `init` copy the whole value.

    /// UTF-8, `Limits.entityIDBytes` long.
    public var entity: [UInt8]
    /// The command's stable name.
    public var name: String
    /// The command as JSON, at most `Limits.payloadBytesMax` bytes.
    public var payload: [UInt8]
    /// Nil if the caller does not need exactly-once.
    public var request: Optional<RequestID>
    public var attempt: Attempt
    /// The entity's expected revision; nil for any. Not part of the fingerprint.
    public var expectedRevision: Optional<UInt64>
    /// The caller, if known.
    public var caller: Optional<String>
    /// The caller's span, if it traces.
    public var traceparent: Optional<Traceparent>
    /// The shard's work item that this command belongs to; nil for a caller's command.
    @usableFromInline package var work: UInt64?
    /// No attempt under its key is at or before this entry. If the shard has forgotten later keys and does not know this
    /// one, it refuses the command.
    @usableFromInline package var firstSentAfter: LogIndex?
    /// For a message: the number of the one that the shard must have decided first.
    @usableFromInline package var previousMessage: UInt64?
    /// The caller's token has limits, and the node that took the request knows no targets of this command.
    @usableFromInline package var hasUncheckedTargets = false

    @inlinable public init(
        entity: [UInt8], name: String, payload: [UInt8], request: RequestID? = nil, attempt: Attempt = .first,
        expectedRevision: UInt64? = nil, caller: String? = nil, traceparent: Traceparent? = nil
    ) {
        self.entity = entity
        self.name = name
        self.payload = payload
        self.request = request
        self.attempt = attempt
        self.expectedRevision = expectedRevision
        self.caller = caller
        self.traceparent = traceparent
    }
}

/// The result of deciding a command in a forked copy.
public enum Trial: Hashable, Sendable {
    case none
    case survived
    /// The copy crashed.
    case fatal
}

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
    /// - Complexity: one decode, one `decide`, and one encode each of events and reply.
    public mutating func submit(
        _ command: CommandRequest, wall: WallTime, at instant: Instant = .zero, salt: UniqueID = .zero,
        trial: Trial = .none
    ) -> Submission {
        clock.read(at: instant, wall: wall)
        do throws(Failure) {
            let known = entities.position(of: command.entity)
            try check(command, isKnown: known != nil)
            let fingerprint = CommandFingerprint(command)
            if let id = command.work { try checkWork(id) }
            let earlier = try earlierAttempt(of: command, fingerprint)
            if case .answered(let submission) = earlier { return submission }
            if let previous = command.previousMessage { try checkDecided(previous, before: command) }
            try checkAvailability(of: command.entity)
            let unknownKey: [UInt8]? = if case .keyUnknown(let key) = earlier { key } else { nil }
            guard let position = known ?? newSlot(of: command.entity) else {
                return needs(command.entity, state: true, key: unknownKey)
            }
            switch entities.availability(of: position, on: .newest) {
            case .quarantined(let reason): throw Self.quarantined(command.entity, reason)
            case .notLoaded: return needs(command.entity, state: true, key: unknownKey)
            case .ready(let value, let revision):
                entities.settle(position)
                if unknownKey != nil { return needs(command.entity, state: false, key: unknownKey) }
                if fingerprint.isLookup {
                    return .answer(Answer(outcome: .null(), revision: revision), after: commitBarrier(position))
                }
                let isExpected = command.expectedRevision == nil || command.expectedRevision == revision
                if command.attempt == .afterLoss, trial == .none, isExpected { return .mustBeTried }
                return try decide(
                    command, fingerprint, at: position, value: value, revision: revision, salt: salt, trial)
            }
        } catch {
            return .reject(error)
        }
    }

    private mutating func needs(_ entity: [UInt8], state: Bool, key: [UInt8]?) -> Submission {
        var load = load(of: entity, wantsState: state)
        if let key { add(key, to: &load) }
        return .needs(load)
    }

    private mutating func decide(
        _ command: CommandRequest, _ fingerprint: CommandFingerprint, at position: Int, value: any EntityValue,
        revision: UInt64, salt: UniqueID, _ trial: Trial
    ) throws(Failure) -> Submission {
        var context = context(of: command, revision: revision, salt: salt)
        context.expiry = expiry(of: command.entity)
        let decided: Decided
        if let expected = command.expectedRevision, expected != revision {
            decided = .unchanged(.mismatch(expected: expected, revision: revision), [])
        } else if trial == .fatal {
            decided = .unchanged(.fatal, [])
        } else if let id = command.work, command.name == StableName.resend {
            decided = resending(id)
        } else {
            decided = value.decide(
                command: command.name, payload: command.payload, in: context, bytesMax: settings.stateBytesMax)
        }
        return try stage(
            decided, of: command, fingerprint, at: position, revision: revision, salt: salt, trial)
    }

    /// Turns a decision into its record, or into an answer if it needs none.
    @inline(__always)
    mutating func stage(
        _ decided: consuming Decided, of command: CommandRequest, _ fingerprint: CommandFingerprint, at position: Int,
        revision: UInt64, salt: UniqueID, _ trial: Trial, continuesRun: Bool = false
    ) throws(Failure) -> Submission {
        let wall = clock.time
        let details = EntryRecord.Details(age: clock.reading, version: runtime.version, salt: salt)
        var record = EntryRecord(
            entity: command.entity, firstRevision: revision + 1, events: RecordedOutcome.noEvents,
            request: command.request, fingerprint: fingerprint.recorded, reply: [], recordedAt: wall, details: details)
        var proposal = Proposal(
            entity: command.entity, position: position, value: nil, revision: revision, request: command.request,
            fingerprint: fingerprint.recorded, outcome: CommandResult(json: []), recordedAt: wall, age: details.age)
        record.continuesRun = continuesRun
        switch decided {
        case .failed(let failure):
            guard let outcome = refusal(on: command, failure) else { throw failure }
            record.reply = try RecordedOutcome.encoded(outcome)
            proposal.outcome = outcome
        case .refusedForGood(let outcome):
            if case .key = command.request {
                return .answer(Answer(outcome: outcome, revision: revision), after: commitBarrier(position))
            }
            record.reply = try RecordedOutcome.encoded(outcome)
            proposal.outcome = outcome
        case .unchanged(let outcome, let actions):
            guard isRecordedWithoutEvents(command) || !actions.isEmpty || (trial == .fatal && command.request != nil)
            else {
                return .answer(Answer(outcome: outcome, revision: revision), after: commitBarrier(position))
            }
            record.reply = try RecordedOutcome.encoded(outcome)
            proposal.outcome = outcome
            proposal.actions = actions
        case .changed(let events, let count, let next, let reply, let actions):
            record.events = events
            record.reply = reply
            proposal.value = next
            proposal.revision = revision + UInt64(count)
            proposal.outcome = CommandResult(json: reply)
            proposal.actions = actions
        }
        try checkRoomForKey(of: command, isAccepted: proposal.value != nil)
        try complete(&proposal, of: command, &record)
        return .propose(StagedRecord(record.encoded(), proposal))
    }

    @inline(__always)
    func context(of command: CommandRequest, revision: UInt64, salt: UniqueID) -> Context {
        var context = Context(
            entity: command.entity, revision: revision, now: Moment(clock.time), caller: command.caller,
            request: command.request, salt: salt, span: command.traceparent)
        context.hasUncheckedTargets = command.hasUncheckedTargets
        context.isFinalized = isFinalized
        context.isWork = command.work != nil || command.request?.isFromShard == true
        if let id = command.work {
            context.isOwn = true
            context.answer = schedule?.answers[id]
        }
        return context
    }

    /// A decision without events needs no record, unless another copy of the request may still arrive: it must not take
    /// effect after a refusal was answered. This cannot be excluded for idempotency keys, so their outcomes are recorded.
    @inline(__always)
    private func isRecordedWithoutEvents(_ command: CommandRequest) -> Bool {
        switch command.request {
        case nil: command.work != nil
        case .session(let request): command.attempt != .first || request.isFromShard
        case .key: true
        }
    }

    /// Decides a command and drops the result: for a forked copy, which may crash.
    public func dryRun(_ command: CommandRequest) {
        guard let position = entities.position(of: command.entity),
            case .ready(let value, let revision) = entities.availability(of: position, on: .newest)
        else { return }
        _ = value.decide(
            command: command.name, payload: command.payload,
            in: context(of: command, revision: revision, salt: .zero), bytesMax: settings.stateBytesMax)
    }

    /// The index through which the log must be committed before an answer from the slot's newest state may be sent.
    @inline(__always)
    func commitBarrier(_ position: Int) -> LogIndex {
        if settings.broken.contains(.showUncommitted) { return .zero }
        return entities.lastProposal(of: position) ?? applied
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
            "this node cannot read the stored data of \(String(decoding: entity, as: UTF8.self)): \(reason)")
    }

    /// Call it once the last decision's record is in the log.
    public mutating func proposed(_ record: StagedRecord, at index: LogIndex, term: Term) {
        precondition(
            index > applied && index > (proposals.queue.last?.index ?? .zero),
            "entry \(index) proposed after \(proposals.queue.last?.index ?? applied)")
        let position = record.proposal.position
        noteProposed(record.proposal.actions, of: record.proposal.entity, at: index, term: term)
        entities.addProposal(of: position, at: index, value: record.proposal.value, revision: record.proposal.revision)
        entities.settle(position)
        proposals.append(Proposals.Logged(index: index, term: term, record: record))
    }
}

/// The effect of a leader's decision once it is committed.
struct Proposal: Sendable {
    var entity: [UInt8]
    /// The entity's index in the table. It is not evicted while it has proposals.
    var position: Int
    /// The state that the events lead to; nil if there are none.
    var value: (any EntityValue)?
    /// The entity's revision after it.
    var revision: UInt64
    var request: RequestID?
    var fingerprint: UInt64
    var outcome: CommandResult
    var recordedAt: WallTime
    var age: ShardAge
    var actions: [Action] = []
}

/// What the leader has proposed, oldest first, and the requests that it answers.
struct Proposals: Sendable {
    private(set) var queue: Deque<Logged> = []
    private var sessions: [UInt64: ClientProposals] = [:]
    /// Pending proposals by request number. Built only when one is looked for, and dropped when the queue is empty.
    private var numbered: [Numbered: ProposedRequest]?
    private var keys: [KeyTable.Key: ProposedRequest] = [:]

    /// A record in the leader's log that is not committed yet.
    struct Logged: Sendable {
        var index: LogIndex
        var term: Term
        var record: StagedRecord
    }

    struct ProposedRequest: Sendable {
        var index: LogIndex
        var fingerprint: UInt64
    }

    /// One client's requests under way.
    struct ClientProposals: Sendable {
        /// As of the newest of them.
        var opened: Int64 = .min
        var acknowledgedBelow: UInt64 = 0
        var count = 0
        fileprivate var highestNumber: UInt64 = 0
    }

    private struct Numbered: Hashable {
        var client: UInt64
        var opened: Int64
        var number: UInt64

        init(_ request: SessionRequest) {
            client = request.client
            opened = request.opened
            number = request.number
        }
    }

    func session(of client: UInt64) -> ClientProposals? { sessions[client] }

    /// The proposal for the same request of a client with requests under way.
    mutating func pending(_ request: SessionRequest, in session: ClientProposals) -> ProposedRequest? {
        // Clients count upwards, so a new request nearly always has the highest number.
        guard request.number <= session.highestNumber else { return nil }
        if numbered == nil {
            numbered = [:]
            for logged in queue {
                guard case .session(let earlier) = logged.record.proposal.request else { continue }
                numbered?[Numbered(earlier)] = ProposedRequest(
                    index: logged.index, fingerprint: logged.record.proposal.fingerprint)
            }
        }
        return numbered?[Numbered(request)]
    }

    /// Whether the request is proposed, or was a moment ago.
    mutating func has(_ request: SessionRequest) -> Bool {
        guard let session = session(of: request.client) else { return false }
        return request.number == session.highestNumber || pending(request, in: session) != nil
    }

    func pending(_ key: KeyTable.Key) -> ProposedRequest? { keys[key] }
    var keyCount: Int { keys.count }

    /// What the proposal at this index will reply once it is committed.
    func reply(at index: LogIndex) -> StoredReply? {
        guard let first = queue.first, index >= first.index else { return nil }
        // Only the few entries that are not proposals lie between them, so the search is short.
        let logged = queue.prefix(index - first.index + 1).last { $0.index == index }
        return logged.map { $0.record.reply(at: index, term: $0.term) }
    }

    mutating func append(_ logged: Logged) {
        let pending = ProposedRequest(index: logged.index, fingerprint: logged.record.proposal.fingerprint)
        switch logged.record.proposal.request {
        case nil: break
        case .session(let request):
            sessions[request.client, default: ClientProposals()].note(request)
            numbered?[Numbered(request)] = pending
        case .key(let key): keys[KeyTable.Key(entity: logged.record.proposal.entity, key: key)] = pending
        }
        queue.append(logged)
    }

    /// Removes the oldest one, which is committed.
    mutating func removeFirst() -> Logged {
        let logged = queue.removeFirst()
        switch logged.record.proposal.request {
        case nil: break
        case .session(let request):
            if queue.isEmpty { numbered = nil } else { numbered?[Numbered(request)] = nil }
            guard let index = sessions.index(forKey: request.client) else { break }
            sessions.values[index].count -= 1
            if sessions.values[index].count == 0 { sessions.remove(at: index) }
        case .key(let key): keys[KeyTable.Key(entity: logged.record.proposal.entity, key: key)] = nil
        }
        return logged
    }

    mutating func removeAll() {
        queue.removeAll()
        sessions.removeAll()
        numbered = nil
        keys.removeAll()
    }
}

extension Proposals.ClientProposals {
    fileprivate mutating func note(_ request: SessionRequest) {
        // Requests of an older session are not proposed after those of a newer one.
        if request.opened > opened {
            opened = request.opened
            acknowledgedBelow = 0
        }
        acknowledgedBelow = max(acknowledgedBelow, request.acknowledgedBelow)
        highestNumber = max(highestNumber, request.number)
        count += 1
    }
}
