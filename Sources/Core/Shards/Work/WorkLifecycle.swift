package import HoldfastEntities
import HoldfastJSON
package import HoldfastPrimitives

/// The shard's own work: messages, timers and effects, from the entry that creates them to the one that completes them.
///
/// The owner takes due items with `takeWork`, performs them, and records the result. An item whose result is lost is
/// repeated by the same owner or the next. A repeated message has the same number, which its receiver recognizes.
extension ShardMachine {
    /// This node owns the shard from now on.
    /// - Parameters:
    ///   - clusterHash: a hash of the cluster's id. After a restore into another cluster, the shard skips numbers that
    ///     it may have used after the backup, as receivers may remember them.
    ///   - start: the first attempt of effects that are already there.
    package mutating func beginWork(clusterHash: UInt64, effectsFrom start: Instant = .zero) {
        isWorking = true
        schedule = WorkSchedule(work, effectsFrom: start)
        if work.next > 1, work.clusterHash != clusterHash { notes.append(.restored(clusterHash: clusterHash)) }
    }

    /// Due items, each once until it is completed or given back.
    package mutating func takeWork(
        at now: Instant, wall: WallTime, except suspended: @autoclosure () -> SuspendedWork = SuspendedWork()
    ) -> [WorkItem] {
        guard isWorking, work.count > 0 else { return [] }
        clock.read(at: now, wall: wall)
        return schedule!.take(from: work, at: now, clock.time, except: suspended())
    }

    /// The flows in which a message or effect has ended since the last call; 0 stands for any.
    package mutating func takeChangedFlows() -> [UInt64] {
        guard isWorking, !schedule!.changedFlows.isEmpty else { return [] }
        return exchange(&schedule!.changedFlows, with: [])
    }

    /// A summary for each type of item that this replica has had.
    package mutating func workSummaries() -> [(type: WorkType, summary: WorkSummary)] {
        WorkType.allCases.compactMap { type in work.summary(of: type).map { (type, $0) } }
    }

    /// Timers that the owner has not fired because they are suspended.
    package var suspendedTimers: (count: Int, oldest: Int64)? {
        guard let end = schedule?.suspended.timersBefore?.milliseconds, let timers = work[.timers]?.waiting,
            let oldest = timers.first?.key.time, oldest < end
        else { return nil }
        return (timers.count(below: TimedItem(time: end)), oldest)
    }

    // Mutating, as the compiler would otherwise copy the whole shard for each call.

    package mutating func workItem(_ id: UInt64) -> WorkItem? { work[id] }

    /// The request id of a message at its receiver.
    package mutating func request(for item: WorkItem, _ message: EntityMessage, from shard: ShardID) -> SessionRequest {
        let channel = MessageChannel(of: message)
        return SessionRequest(
            client: channel.client(of: shard), opened: SessionRequest.channelEpoch, number: item.id,
            acknowledgedBelow: settings.broken.contains(.acknowledgeEarly)
                ? item.id : work.acknowledgedBelow(channel, for: item.id))
    }

    /// The entity's open message before this one to the same receiver.
    package mutating func predecessor(of id: UInt64) -> UInt64? { schedule?.predecessor(of: id) }

    /// Whether the sender may act on this message's answer: it has done so for all earlier ones to that receiver.
    package mutating func isNextToConclude(_ id: UInt64) -> Bool {
        predecessor(of: id).map { completing.contains($0) } ?? true || settings.broken.contains(.concludeOutOfOrder)
    }

    /// Every item, by number, for tests.
    package var allWork: [WorkItem] { work.items() }

    /// A page of items, by number.
    package func workItems(_ filter: WorkFilter?, after last: UInt64, isParkedOnly: Bool, limit: Int) -> [WorkItem] {
        guard last < .max else { return [] }
        let items = work.items(filter, from: last + 1, isParkedOnly: isParkedOnly, limit: limit)
        guard case .outbox? = filter, !isParkedOnly, let schedule else { return items }
        let timers = schedule.failingTimers(from: last + 1, limit: limit).compactMap { work[$0] }
        return Array((items + timers).sorted { $0.id < $1.id }.prefix(limit))
    }

    /// The first item that passes the filter.
    package mutating func openItem(in filter: WorkFilter) -> WorkItem? { work.items(filter, limit: 1).first }

    /// Whether an operator has dropped a message or effect that the command at this index began.
    package mutating func hasDroppedWork(of flow: LogIndex) -> Bool { work.droppedFlows.contains(flow.rawValue) }

    /// Keeps an item's answer for the context of its follow-up.
    package mutating func keep(_ answer: WorkAnswer, of id: UInt64) { schedule?.answers[id] = answer }

    /// Failed attempts of this owner.
    package func attempts(of id: UInt64) -> FailedAttempts { schedule?.attempts(of: id) ?? FailedAttempts() }

    /// The attempt failed: it is repeated after a pause that doubles from `first` to `longest`.
    package mutating func giveBack(_ id: UInt64, because reason: String, at now: Instant, first: Span, longest: Span) {
        guard let item = work[id], let attempts = schedule?.attempts(of: id) else { return }
        schedule!.giveBack(
            item, because: reason, at: now, pause: min(longest, first * (1 << Int64(min(attempts.count, 20)))))
    }

    /// This program cannot read the timer's command. The entity's commands no longer wait for the timer.
    package mutating func noteUnreadable(timer id: UInt64) { schedule?.unreadableTimers.insert(id) }

    /// Whether an operator has retried the item while this node has led the shard.
    package mutating func wasRetried(_ id: UInt64) -> Bool { schedule?.retried.contains(id) ?? false }

    /// Notes the result of an item without a follow-up, or that it waits for an operator. `noteRecord` records it.
    package mutating func note(_ action: Action) {
        notes.append(action)
        noteCompletion(by: action)
    }

    package var hasNotes: Bool { !notes.isEmpty }

    /// One record of all notes; nil if there are none.
    /// - Returns: the payload of an entry of type `.record`, to be appended unchanged; then call `notesRecorded`.
    package mutating func noteRecord(wall: WallTime, at instant: Instant, salt: UniqueID) -> [UInt8]? {
        guard !notes.isEmpty else { return nil }
        var done: [UInt64] = []
        var actions: [Action] = []
        for action in notes {
            if case .done(let numbers) = action { done += numbers } else { actions.append(action) }
        }
        if !done.isEmpty { actions.append(.done(done)) }
        guard let json = try? Action.json(of: actions) else { return nil }
        return payload(of: .actions(json), wall: wall, at: instant, salt: salt)
    }

    package mutating func notesRecorded() { notes = [] }

    // MARK: Operators

    package enum Settlement: Sendable { case drop, retry }

    /// The record by which an operator drops an item, or retries a parked one. Append it, then call `settled`.
    /// - Throws: `.overloaded` while an uncommitted entry changes the item; `.notFound`; `.conflict` if it is not parked.
    package mutating func settlementRecord(
        _ settlement: Settlement, of id: UInt64, named name: String, wall: WallTime, at instant: Instant, salt: UniqueID
    ) throws(Failure) -> [UInt8] {
        guard let item = work[id] else {
            throw Failure(.notFound, "\(name) is not waiting: it is done, or was never there")
        }
        // A timer with an interval keeps its number when it fires, and may never be idle.
        let isRepeating = if case .timer(let order) = item.order { order.every != nil } else { false }
        guard !isChanging(item), !completing.contains(id) || (isRepeating && settlement == .drop) else {
            throw Failure(
                .overloaded, "an entry that changes \(name) is not committed yet; try again in a moment",
                retryAfterMilliseconds: 20)
        }
        guard settlement == .drop || item.parked != nil else {
            throw Failure(.conflict, "\(name) is not parked: it is tried again by itself")
        }
        let json = try write([settlement == .drop ? .drop(id) : .retry(id)], as: name)
        return payload(of: .actions(json), wall: wall, at: instant, salt: salt)
    }

    package mutating func settled(_ id: UInt64, _ settlement: Settlement) { settling[id] = settlement }

    /// Whether an uncommitted entry drops, retries, replaces or erases the item.
    private func isChanging(_ item: WorkItem) -> Bool {
        settling[item.id] != nil || TimerKey(item).flatMap { changingTimers[$0] } != nil
            || proposedErasure(of: item.entity) != nil
    }

    /// Whether an uncommitted entry sets, cancels or erases the timer.
    func isChanging(_ key: TimerKey) -> Bool {
        changingTimers[key] != nil || proposedErasure(of: key.entity) != nil
    }

    private func proposedErasure(of entity: String) -> LogIndex? {
        proposedErasures.isEmpty ? nil : proposedErasures[Array(entity.utf8)]?.entry.index
    }

    // MARK: Deciding

    /// A command that is part of the shard's work is decided only once while its entry is in the log.
    @inline(never)
    mutating func checkWork(_ id: UInt64) throws(Failure) {
        guard let item = work[id], !completing.contains(id), !isChanging(item) else {
            throw Failure(.conflict, "work \(id) of the shard is completed")
        }
    }

    /// The refusal that answers a message whose decision cannot be stored, or that its own `init(from:)` rejects; nil
    /// if the caller gets the failure itself.
    ///
    /// A message that this code cannot read gets no answer, so its sender keeps it for a version that can. Built-in
    /// kinds are the exception: they check values while they decode them, and their commands never change.
    @inline(__always)
    func refusal(on command: CommandRequest, _ failure: Failure) -> CommandResult? {
        guard case .session(let request) = command.request, request.isFromShard else { return nil }
        switch failure.code {
        case .unstorable, .tooLarge: return .null(refusalMessage: failure.message)
        case .malformed where runtime.isBuiltIn || settings.broken.contains(.refuseUnreadable):
            return .null(refusalMessage: failure.message)
        default: return nil
        }
    }

    /// The decision of `StableName.resend`. Its entry also completes the original message.
    @inline(never)
    mutating func resending(_ id: UInt64) -> Decided { .unchanged(.null(), work[id].map { [$0.order] } ?? []) }

    /// Adds what the record contains beside the events.
    mutating func complete(
        _ proposal: inout Proposal, of command: CommandRequest, _ record: inout EntryRecord
    ) throws(Failure) {
        if let id = command.work {
            if let message = proposal.outcome.refusalMessage, work[id]?.due == nil {
                proposal.actions.append(.park(Parked(work: id, reason: "\(command.name) was refused: \(message)")))
            } else if !settings.broken.contains(.followUpApart) {
                proposal.actions.append(nextRun(of: id, besides: proposal.actions) ?? .done([id]))
            }
        }
        if command.caller != nil || command.traceparent != nil {
            let metadata = RecordMetadata(caller: command.caller, traceparent: command.traceparent?.description)
            record.details!.metadata = try write(metadata, RecordMetadata.coder, as: "the caller's name")
        }
        guard !proposal.actions.isEmpty else { return }
        if proposal.actions.contains(where: \.isTimerUnlessPending) {
            proposal.actions = keepingPendingTimers(proposal.actions, of: command)
            guard !proposal.actions.isEmpty else { return }
        }
        try checkRoom(for: proposal.actions, of: command)
        // A follow-up continues its item's flow. Every other command begins one.
        let flow =
            if let id = command.work, let item = work[id], item.due == nil { item.order.flow } else { UInt64?(0) }
        let now = Moment(record.recordedAt)
        for position in proposal.actions.indices {
            switch proposal.actions[position] {
            case .timer(var order):
                guard let schedule = order.schedule else { continue }
                let kept = keptTime(of: order, setBy: command)
                let due = if let kept { kept } else { try schedule.next(after: now) }
                order.after = (due - now).wholeMilliseconds
                proposal.actions[position] = .timer(order)
            case .tell: proposal.actions[position].flow = flow
            case .perform(var order):
                order.nonce = Self.nonce(record.details!.salt)
                order.flow = flow
                proposal.actions[position] = .perform(order)
            default: break
            }
        }
        if proposal.actions.contains(where: \.changesTimer) {
            proposal.actions.append(.compareBytes)
        }
        record.details!.actions = try write(
            proposal.actions, as: "the list of messages, timers and effects of \(command.name)")
    }

    /// The actions without the timers that give way to a pending one.
    @inline(never)
    private func keepingPendingTimers(_ actions: [Action], of command: CommandRequest) -> [Action] {
        var isSet: [TimerKey: Bool] = [:]
        return actions.compactMap { action in
            guard let key = TimerKey(action, of: command.entity) else { return action }
            guard case .timer(var order) = action else {
                isSet[key] = false
                return action
            }
            let wasSet = isSet.updateValue(true, forKey: key) ?? isPending(key, firing: command.work)
            if order.unlessPending, wasSet { return nil }
            order.unlessPending = false
            return .timer(order)
        }
    }

    /// Whether a timer will still fire by itself once all proposals are committed.
    /// - Parameter firing: the item that the command under way completes.
    func isPending(_ key: TimerKey, firing: UInt64?) -> Bool {
        guard !isChanging(key) else { return newestTimer(key) != nil }
        guard let item = work.timer(key), case .timer(let order) = item.order else { return false }
        if let settlement = settling[item.id] { return settlement == .retry }
        let isFiring = completing.contains(item.id) || firing == item.id
        return item.parked == nil && (!isFiring || order.every != nil || order.schedule != nil)
    }

    /// A timer as of the newest proposal; nil if it is not set. A parked one has no due time.
    func newestTimer(_ key: TimerKey) -> (order: TimerOrder, due: Moment?)? {
        guard isChanging(key) else {
            guard let item = work.timer(key), case .timer(let order) = item.order else { return nil }
            return (order, item.parked == nil ? item.due.map { Moment(milliseconds: $0) } : nil)
        }
        let erasure = proposedErasure(of: key.entity) ?? .zero
        for logged in proposals.queue.reversed() where logged.index > erasure {
            let proposal = logged.record.proposal
            let entity = entities.slots[proposal.position].id
            guard let last = proposal.actions.last(where: { TimerKey($0, of: entity) == key }) else { continue }
            guard case .timer(let order) = last else { return nil }
            return (order, Moment(proposal.recordedAt) + .milliseconds(order.after))
        }
        return nil
    }

    /// A hash, as an erasure must be able to remove the salt itself everywhere.
    private static func nonce(_ salt: UniqueID) -> UInt64 {
        withUnsafeBytes(of: (salt.high, salt.low)) { Checksum.xxh64($0, seed: 0x6E6F_6E63_65) }
    }

    /// The time of a timer that is set again with the same schedule, so that an overdue run is not lost. Nil if the
    /// schedule is another, or if the timer's own command sets it.
    private func keptTime(of order: TimerOrder, setBy command: CommandRequest) -> Moment? {
        let key = TimerKey(entity: String(decoding: command.entity, as: UTF8.self), name: order.name)
        if let id = command.work, let item = work[id], TimerKey(item) == key { return nil }
        return newestTimer(key).flatMap { $0.order.schedule == order.schedule ? $0.due : nil }
    }

    /// A timer with a schedule is completed by setting it again, unless its command has set or cancelled it.
    private func nextRun(of id: UInt64, besides actions: [Action]) -> Action? {
        guard let item = work[id], let key = TimerKey(item), case .timer(let order) = item.order,
            order.schedule != nil
        else { return nil }
        return actions.contains { TimerKey($0, of: Array(item.entity.utf8)) == key } ? nil : item.order
    }

    /// An entry in the log completes or replaces the item, so it is not started again unless that entry is lost.
    mutating func noteProposed(_ actions: [Action], of entity: [UInt8], at index: LogIndex, term: Term) {
        for action in actions {
            switch action {
            case .done, .park: noteCompletion(by: action)
            case .erase(let erasure):
                proposedErasures[entity] = (erasure, ErasureEntry(index: index, term: term, revision: erasure.revision))
            default:
                guard let key = TimerKey(action, of: entity) else { continue }
                changingTimers[key, default: 0] += 1
                work.expectTimer(named: key.name)
            }
        }
    }

    private mutating func noteCompletion(by action: Action) {
        switch action {
        case .done(let numbers): completing.formUnion(numbers)
        case .park(let parked): completing.insert(parked.work)
        default: break
        }
    }

    /// The proposal is applied, and the work table is up to date.
    mutating func noteApplied(_ actions: [Action], of entity: [UInt8]) {
        for action in actions {
            if case .erase = action { proposedErasures[entity] = nil }
            // Most timers have one change under way, so this hashes the key only once.
            guard let key = TimerKey(action, of: entity), let count = changingTimers.removeValue(forKey: key) else {
                continue
            }
            if count > 1 { changingTimers[key] = count - 1 }
        }
    }

    // MARK: Following the log

    mutating func perform(_ details: EntryRecord.Details?, of entity: [UInt8], at now: WallTime) throws(MalformedBytes)
    {
        guard let json = details?.actions, !json.isEmpty else { return }
        do throws(JSONError) {
            perform(try Action.list(from: json), of: entity, at: now)
        } catch {
            throw MalformedBytes("an entry's messages, timers and effects cannot be read: \(error)")
        }
    }

    mutating func perform(_ actions: [Action], of entity: [UInt8], at now: WallTime) {
        guard !actions.isEmpty else { return }
        for action in actions {
            switch action {
            case .erase(let erasure): applyErasure(erasure, at: applied.next)
            case .erasedKeys(let keys): tombstones.add(keys)
            case .rememberKeys(let milliseconds): keys.follow { $0.choose(window: .milliseconds(milliseconds)) }
            case .separateKeys: keys.follow { $0.separate() }
            case .drop(let id): settling[id] = nil
            case .retry(let id):
                settling[id] = nil
                if work[id] != nil { schedule?.retried.insert(id) }
            // An earlier entry may have dropped the item, so that it does not end here.
            case .done(let numbers):
                if !completing.isEmpty { completing.subtract(numbers) }
                if messageSteps != nil { noteAnswers(to: numbers) }
            case .park(let parked): completing.remove(parked.work)
            case .quarantine(let entity): quarantines.insert(Array(entity.utf8))
            case .release(let entity): quarantines.remove(Array(entity.utf8))
            default: break
            }
        }
        let hasSchedule = schedule != nil
        var added: [WorkItem] = []
        work.apply(actions, of: entity, in: applied.next, at: now) { item in
            if hasSchedule { added.append(item) }
        } ended: { item in
            schedule?.end(item)
            if !completing.isEmpty { completing.remove(item.id) }
        }
        // A later action of the same entry may have ended an item that an earlier one added. For a timer that
        // does no harm, as the schedule reads timers from the table.
        for item in added where item.due != nil || work[item.id] === item { schedule!.add(item) }
    }
}

extension Action {
    fileprivate var isTimerUnlessPending: Bool {
        if case .timer(let order) = self { order.unlessPending } else { false }
    }
}
