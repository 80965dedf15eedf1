internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
public import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// The shards' own work: messages between entities, timers and effects of the shards that this node owns.
///
/// A message is sent like any command, under a number that its receiver remembers. The sender's decision on the answer
/// is recorded in the same entry as the completion of the message. This work has its own limits, apart from those of
/// callers' requests.
extension Engine {
    /// Once in each term in which this node serves the shard. What it notes is logged before any decision of that term.
    func beginWork(of replica: ShardReplica) {
        guard replica.servingTerm != nil, !replica.shard.isWorking, mayServe(replica) else { return }
        replica.shard.beginWork(
            clusterHash: cluster.high ^ cluster.low | 1, effectsFrom: now + settings.effectPauseAtTakeover)
        replica.refusalsThrough = replica.applied
        recordNotes(of: replica)
    }

    /// Begins the work that is due.
    func work(on replica: ShardReplica) {
        guard replica.servingTerm != nil else { return }
        answerFlowWaiters(of: replica)
        guard mayServe(replica) else { return }
        let isBuiltIn = replica.shard.runtime.isBuiltIn
        let items = replica.shard.takeWork(at: now, wall: time, except: suspendedWork(isBuiltIn: isBuiltIn))
        for item in items { begin(item, of: replica) }
    }

    /// A restore suspends only an application's timers. Those of the built-in kinds end what has expired, so they
    /// cannot be obsolete.
    private func suspendedWork(isBuiltIn: Bool) -> SuspendedWork {
        let end = isBuiltIn ? nil : directory?.timersHeldBefore
        return SuspendedWork(
            handlers: directory?.pausedEffects ?? [], timersBefore: end.map { WallTime(milliseconds: $0) })
    }

    private func begin(_ item: WorkItem, of replica: ShardReplica) {
        switch item.order {
        case .tell(let message): deliver(message, of: item, from: replica)
        case .timer(let order):
            decide(FollowUp(EncodedMessage(name: order.command, payload: order.payload.bytes)), for: item, in: replica)
        case .perform(let order):
            if let problem = replica.problemWithFollowUp(of: order) {
                return replica.shard.giveBack(
                    item.id, because: problem, at: now, first: settings.effectPause, longest: settings.effectPauseMax)
            }
            outputs.effects.append(
                EngineOutputs.EffectRun(
                    group: replica.group, work: item.id, effect: order.effect, payload: order.payload.bytes,
                    entity: item.entity, key: replica.key(of: item, order)))
        default: break
        }
    }

    private func deliver(_ message: EntityMessage, of item: WorkItem, from replica: ShardReplica) {
        let shard = ShardID(kind: replica.kind, number: Int(replica.shardNumber))
        // An earlier attempt may be under way, from this owner or the previous one.
        var command = EntityCommand(
            kind: message.kind, entity: Array(message.id.utf8), name: message.command, payload: message.payload.bytes,
            request: .session(replica.shard.request(for: item, message, from: shard)),
            attempt: replica.wasInFlightAtFailover(item) ? .afterLoss : .again)
        // Without the sender's id: the receiver records it, and an erasure of the sender would not find it there.
        command.caller = "\(replica.kind)/"
        command.previousMessage = replica.shard.predecessor(of: item.id)
        if settings.broken.contains(.sendUnnumbered) { command.request = nil }
        let origin = Origin.work(replica.group, item.id, isDelivery: true)
        dispatch(OpenRequest(request: .command(command), origin: origin, arrived: now))
    }

    /// Decides a command that the shard sends itself; it completes the item.
    private func decide(_ followUp: FollowUp, for item: WorkItem, in replica: ShardReplica) {
        let command = EntityCommand(
            kind: replica.kind, entity: Array(item.entity.utf8), name: followUp.command,
            payload: followUp.payload.bytes, request: nil)
        submit(replica.request(command, completing: item, now: now), to: replica)
    }

    /// Decides the overdue ones of `Entity.timersBeforeCommands`, ahead of all requests that wait for the entity.
    /// - Returns: false if one cannot be put into the log now.
    @inline(never)
    func fireOverdueTimers(of entity: [UInt8], in replica: ShardReplica) -> Bool {
        var tried: [UInt64] = []
        repeat {
            guard let item = replica.shard.nextTimerBeforeCommands(of: entity), !tried.contains(item.id),
                case .timer(let order) = item.order
            else { return false }
            tried.append(item.id)
            let command = EntityCommand(
                kind: replica.kind, entity: entity, name: order.command, payload: order.payload.bytes, request: nil)
            decide(command, replica.request(command, completing: item, now: now), replica)
        } while replica.shard.hasOverdueTimer(entity, wall: time, at: now)
        return true
    }

    /// The same for a read. But it leaves a timer that a restore has suspended, so that an operator can look before
    /// deciding, and it never waits for a backup or a full disk.
    func fireTimersBeforeRead(of entity: [UInt8], in replica: ShardReplica) -> Bool {
        guard replica.shard.hasOverdueTimer(entity, wall: time, at: now), !isFenced(replica), !disk.isImpaired,
            let due = replica.shard.nextTimerBeforeCommands(of: entity)?.due,
            due >= (suspendedWork(isBuiltIn: replica.shard.runtime.isBuiltIn).timersBefore?.milliseconds ?? .min)
        else { return true }
        return fireOverdueTimers(of: entity, in: replica)
    }

    /// The answer to a message, or to a command that the shard sent itself.
    func workAnswered(_ group: GroupID, _ id: UInt64, isDelivery: Bool, _ response: Response) {
        // Otherwise another owner continues the work.
        guard let replica = shardReplica(group), replica.servingTerm != nil, let item = replica.shard.workItem(id)
        else {
            return
        }
        // Follow-ups keep the order of their messages. The receiver gives the same answer again.
        if isDelivery, !replica.shard.isNextToConclude(id) { return retry(item, after: .overloaded, in: replica) }
        switch response {
        case .committed(let committed): if isDelivery { conclude(item, json: committed.reply, in: replica) }
        case .answered(let answered): if isDelivery { conclude(item, json: answered.value, in: replica) }
        case .refused(let refused): if isDelivery { conclude(item, refused, in: replica) }
        case .document: break
        case .failed(let failure) where isDelivery:
            // A recovery or restore lost the entry that completed it. Nobody knows the answer any more.
            if failure.failure.code == .alreadyAcknowledged, !settings.broken.contains(.guessLostAnswer) {
                return park(item, because: "it was delivered before, and the response is lost", in: replica)
            }
            // A command that crashes processes is recorded at the receiver, like a refusal.
            if failure.failure.code == .fatal {
                return conclude(item, Refused(json: [], message: failure.failure.message), in: replica)
            }
            retry(item, after: failure, in: replica)
        case .failed(let failure): undecided(item, failure, in: replica)
        }
    }

    private func undecided(_ item: WorkItem, _ failure: RequestFailure, in replica: ShardReplica) {
        switch failure.outcome {
        // The entry is in the log and completes the item if it commits. If it does not, there will be another owner.
        case .unknown: break
        case .notCommitted: retry(item, after: failure, in: replica)
        case .invalid where failure.failure.code == .conflict: break
        case .invalid where failure.failure.code == .quarantined:
            replica.shard.giveBack(
                item.id, because: failure.failure.message, at: now, first: .seconds(1), longest: .seconds(60))
        // Retrying the follow-up of an effect would repeat the effect itself, so that is parked.
        case .invalid where Self.unreadableCodes.contains(failure.failure.code) && item.type != .effect:
            guard item.type == .timer else { return retry(item, after: failure, in: replica) }
            replica.shard.noteUnreadable(timer: item.id)
            // Only a leader with other code can read it, and each new leader tries at once. There may be a million.
            replica.shard.giveBack(
                item.id, because: failure.failure.message, at: now, first: .seconds(1), longest: .seconds(3_600))
        case .invalid: park(item, because: failure.failure.message, in: replica)
        }
    }

    /// The failures of a command that no `decide` has seen, and that another version of the code may read.
    private static let unreadableCodes: [Failure.Code] = [.malformed, .unknownCommand, .unknownMember]

    /// Parks a refused message unless its sender expects the refusal, because the message may carry an amount.
    ///
    /// The receiver gives the same response to every retry, so an operator's retry sends the message under a new number.
    /// That is not automatic, because later messages may have overtaken it.
    private func conclude(_ item: WorkItem, _ refused: Refused, in replica: ShardReplica) {
        guard case .tell(let message) = item.order, !message.expects(refusal: refused.json) else {
            return conclude(item, json: refused.json, refusal: refused.message, in: replica)
        }
        guard replica.shard.wasRetried(item.id) else {
            let advice = "It has no `refused:` follow-up. Retry it once the receiver can accept it, or drop it"
            return park(item, because: "the receiver refused it: \(refused.message). \(advice)", in: replica)
        }
        decide(FollowUp(EncodedMessage(name: StableName.resend, payload: Array("{}".utf8))), for: item, in: replica)
    }

    private func retry(_ item: WorkItem, after failure: RequestFailure, in replica: ShardReplica) {
        replica.shard.giveBack(
            item.id, because: failure.failure.message, at: now, first: settings.workPause,
            longest: settings.workPauseMax)
    }

    /// The receiver or handler accepted or refused it.
    private func conclude(_ item: WorkItem, json: [UInt8] = [], refusal: String? = nil, in replica: ShardReplica) {
        if refusal != nil { replica.refusalsThrough = replica.applied }
        let answer = WorkAnswer(to: item.order, json: json, refusalMessage: refusal)
        guard let followUp = answer.followUp else { return note(.done([item.id]), in: replica) }
        replica.shard.keep(answer, of: item.id)
        decide(followUp, for: item, in: replica)
    }

    /// A handler has returned.
    public func effectEnded(_ group: GroupID, _ id: UInt64, _ end: EffectEnd) {
        guard let replica = shardReplica(group), replica.servingTerm != nil, let item = replica.shard.workItem(id)
        else {
            return
        }
        switch end {
        case .done: conclude(item, in: replica)
        case .failed(let reason, let pause):
            // A pause that the other side asked for does not double.
            replica.shard.giveBack(
                id, because: reason, at: now, first: pause ?? settings.effectPause,
                longest: pause ?? settings.effectPauseMax)
        case .givenUp(let reason):
            if case .perform(let order) = item.order, order.failed != nil {
                return conclude(item, refusal: reason, in: replica)
            }
            park(item, because: reason, in: replica)
        }
    }

    private func park(_ item: WorkItem, because reason: String, in replica: ShardReplica) {
        notice(
            "a message or an effect waits for an operator: see outbox list --parked", group: replica.group,
            detail: reason)
        note(.park(Parked(work: item.id, reason: reason)), in: replica)
    }

    /// All messages, timers and effects of this node's replicas, for the simulator.
    package var openWork: [(kind: String, work: ShardWork)] {
        replicas.shards.flatMap { replica -> [(kind: String, work: ShardWork)] in
            let shard = replica.shard
            return shard.allWork.compactMap { ShardWork($0, shard.attempts(of: $0.id)) }.map { (replica.kind, $0) }
        }
    }

    // MARK: Notes

    /// Notes that concern only the shard share one entry at the end of the turn.
    func note(_ action: Action, in replica: ShardReplica) {
        replica.shard.note(action)
        due.notes.append(replica)
    }

    func recordNotes() {
        guard !due.notes.isEmpty else { return }
        let replicas = due.notes
        due.notes.removeAll(keepingCapacity: true)
        for replica in replicas where replica.servingTerm != nil { recordNotes(of: replica) }
    }

    private func recordNotes(of replica: ShardReplica) {
        // While a backup fences the shard, or the disk is full, nothing is recorded.
        guard replica.shard.hasNotes else { return }
        let mayWrite = !disk.isImpaired || settings.broken.contains(.ignoreFullDisk)
        guard mayWrite, !isFenced(replica), let payload = replica.shard.noteRecord(wall: time, at: now, salt: salt()),
            propose(payload, in: replica) != nil
        else { return due.notes.append(replica) }
        replica.shard.notesRecorded()
    }
}

extension ShardReplica {
    /// An effect waits for code that can read its `done` command. Otherwise its success could not be recorded, and it
    /// would have to be performed again.
    fileprivate func problemWithFollowUp(of order: EffectOrder) -> String? {
        guard let done = order.done else { return nil }
        return shard.runtime.entity.problem(reading: done.payload.bytes, named: done.command, isOwn: true)
            .map { "its follow-up \(done.command) cannot be read: \($0)" }
    }

    /// The id in `outbox list`, so that operators can find the effect, and the nonce. An effect from below format floor 3
    /// has none, so its key is the id alone.
    fileprivate func key(of item: WorkItem, _ order: EffectOrder) -> String {
        let shardName = order.shard.map { "\(kind)/\($0)" } ?? name
        let id = "\(shardName)-\(item.id)"
        return order.nonce.map { "\(id)-\(String($0, radix: 16))" } ?? id
    }

    fileprivate func request(_ command: EntityCommand, completing item: WorkItem, now: Instant) -> OpenRequest {
        var command = command
        if wasInFlightAtFailover(item) { command.attempt = .afterLoss }
        var pending = OpenRequest(
            request: .command(command), origin: .work(group, item.id, isDelivery: false), arrived: now)
        pending.work = item.id
        return pending
    }

    /// Whether a lost leader may have been deciding the item. It has no caller who could flag its retry.
    fileprivate func wasInFlightAtFailover(_ item: WorkItem) -> Bool {
        failoverTime.map { item.due ?? item.since < $0.milliseconds } ?? false
    }
}

/// How a handler's attempt at an effect ended.
public enum EffectEnd: Hashable, Sendable {
    case done
    /// To be tried again: after exactly this long if the other side asked for it, otherwise after a pause that doubles.
    case failed(_ reason: String, retryAfter: Span? = nil)
    /// Retrying does not help: it waits for an operator.
    case givenUp(String)
}

extension ShardWork {
    /// Nil if the item is not a message, timer or effect.
    init?(_ item: WorkItem, _ attempts: FailedAttempts) {
        self.init(
            number: item.id, entity: item.entity, type: "", payload: "", since: item.since, due: item.due,
            attempts: attempts.count, problem: attempts.reason, parked: item.parked)
        let json: JSONText
        switch item.order {
        case .tell(let message):
            type = "message"
            toKind = message.kind
            toEntity = message.id
            command = message.command
            json = message.payload
        case .timer(let order):
            type = "timer"
            name = order.name
            command = order.command
            every = order.every
            cron = order.schedule?.cron
            zone = order.schedule?.zone
            json = order.payload
        case .perform(let order):
            type = "effect"
            name = order.effect
            json = order.payload
        default: return nil
        }
        payload = String(decoding: json.bytes, as: UTF8.self)
    }
}

extension Engine {
    func listWork(
        _ pending: OpenRequest, _ replica: ShardReplica, _ filter: WorkFilter?, after: UInt64, isParkedOnly: Bool
    ) {
        let shard = replica.shard
        let items = shard.workItems(filter, after: after, isParkedOnly: isParkedOnly, limit: ShardWork.pageMax)
        let list = items.compactMap { ShardWork($0, shard.attempts(of: $0.id)) }
        respondOnceConfirmed(.json(list), after: replica.applied, for: pending, in: replica)
    }

    func settleWork(_ pending: OpenRequest, _ replica: ShardReplica, _ work: UInt64, isDropped: Bool) {
        guard !isFenced(replica) else { return enqueue(pending, in: replica) }
        guard !disk.isImpaired else { return reject(pending, disk.failure) }
        let settlement: ShardMachine.Settlement = isDropped ? .drop : .retry
        let payload: [UInt8]
        do throws(Failure) {
            payload = try replica.shard.settlementRecord(
                settlement, of: work, named: "\(replica.name)-\(work)", wall: time, at: now, salt: salt())
        } catch {
            let refusal = Response.failed(RequestFailure(rejection: error))
            return respondOnceConfirmed(refusal, after: replica.applied, for: pending, in: replica)
        }
        guard let index = propose(payload, in: replica)?.index else { return reject(pending, .moving) }
        replica.shard.settled(work, settlement)
        notice(
            isDropped
                ? "an operator dropped a message, timer or effect" : "an operator retried a message, timer or effect",
            group: replica.group)
        respondOnceCommitted(.document(Array("{}".utf8)), at: index, for: pending, in: replica)
    }
}
