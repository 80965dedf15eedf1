internal import DequeModule
internal import HeapModule
package import HoldfastEntities
internal import HoldfastJSON
public import HoldfastPrimitives

/// The calls of one client or node: numbering, retries, deadlines.
///
/// A value without I/O, clock or timers: it is given requests, answers, losses and time, and returns what to do with
/// `nextOutput`. Clients, nodes and the simulator use the same one.
///
/// Commands are numbered for each shard separately (`ShardQueue`).
public struct CallTable: Sendable {
    private var slots: [Slot] = []
    private var free: [Int] = []
    private var outputs: Deque<CallOutput> = []
    private var generator: RandomGenerator
    /// By shard. Commands of kinds that the client does not know yet share one.
    private var queues: [GroupID?: ShardQueue] = [:]
    /// Makes the ids of calls and attempts unique when a slot is reused.
    private var stamp: UInt32 = 0
    /// The time for the first attempt; later ones get more.
    private let attemptTimeout: Span
    /// The most milliseconds for which one request waits for a flow. A client notices a silent node only by a missing
    /// answer, so it needs a limit.
    package var flowWaitMax = UInt32.max
    /// Calls under way.
    public private(set) var count = 0
    /// The slots that have got a new call since the last tick. Most calls end before a tick, and so never need a check.
    private var newSlots: [Int] = []
    /// The next check of each older call. A check stays here after its call has ended.
    private var checks: Heap<Check> = []
    /// How often ticks have looked at a call.
    private(set) var checkCount = 0

    private struct Slot {
        var id: CallID
        var call: Call
        var hasEnded = false
        /// Whether the slot is in `newSlots`.
        var isNew = true
    }

    private struct Check: Comparable {
        var time: Instant
        var call: CallID

        static func < (left: Check, right: Check) -> Bool {
            (left.time, left.call.rawValue) < (right.time, right.call.rawValue)
        }
    }

    /// The most shards that are remembered while none of their calls is under way.
    static let queuesMax = 1_024
    var queueCount: Int { queues.count }
    /// How often `tick` is to be called while calls are under way.
    public static let tickInterval = Span.milliseconds(100)

    /// - Parameter seed: for names of sessions, which must differ between all clients of a cluster, and for pauses.
    public init(attemptTimeout: Span, seed: UInt64) {
        self.attemptTimeout = attemptTimeout
        generator = RandomGenerator(seed: seed)
    }

    /// The next thing to do; nil if there is nothing.
    public mutating func nextOutput() -> CallOutput? {
        let output = outputs.popFirst()
        if case .finish(let call, _) = output { free.append(call.slot) }
        return output
    }

    /// The `CallID.slot` of an attempt's call.
    package static func slot(of correlation: UInt64) -> Int { Int(correlation >> 32) }

    // MARK: Steps

    /// Takes a request. A command without a request id gets one, and keeps it over all attempts.
    ///
    /// - Parameters:
    ///   - shard: the group that keeps the entity, if the client knows it.
    ///   - timeout: does not apply to a wait for a flow, which has its own.
    public mutating func begin(
        _ request: consuming Request, to shard: GroupID?, timeout: Span, now: Instant
    ) -> CallID {
        var timeout = timeout
        if case .shard(var question) = request, case .read(.flow(var wait)) = question.content {
            wait.milliseconds = min(wait.milliseconds, flowWaitMax)
            question.content = .read(.flow(wait))
            request = .shard(question)
            timeout = .milliseconds(Int64(wait.milliseconds)) + FlowWait.margin
        }
        let position = add(Call(request, to: shard, deadline: now + timeout))
        let id = slots[position].id
        go(position, now)
        return id
    }

    /// The answer to an attempt. Late answers, after another attempt or the end of the call, are ignored.
    public mutating func answered(_ correlation: UInt64, _ response: Response, now: Instant) {
        guard let position = detach(correlation) else { return }
        guard case .failed(let failure) = response else {
            return finish(position, response, now)
        }
        if failure.outcome != .invalid { outputs.append(.trouble(correlation: correlation)) }
        proceed(position, slots[position].call.answered(failure, now: now, jitter: &generator), now)
    }

    /// The connection broke or the process ended: these attempts will not be answered.
    public mutating func lost(_ correlations: [UInt64], now: Instant) {
        for correlation in correlations {
            guard let position = detach(correlation) else { continue }
            proceed(position, slots[position].call.lost(now: now, jitter: &generator), now)
        }
    }

    /// This attempt was not sent, as no node can be reached.
    /// - Parameter reason: why not, if the caller knows more.
    public mutating func unsent(_ correlation: UInt64, because reason: RequestFailure? = nil, now: Instant) {
        guard let position = detach(correlation) else { return }
        proceed(position, slots[position].call.unsent(reason ?? .noNode, now: now, jitter: &generator), now)
    }

    /// The pause before another attempt is over.
    public mutating func resume(_ id: CallID, now: Instant) {
        guard let position = position(of: id), slots[position].call.correlation == nil else { return }
        go(position, now)
    }

    /// Like `answered`, but ends the call where that would retry it.
    package mutating func answeredLast(_ correlation: UInt64, _ failure: RequestFailure, now: Instant) {
        guard let position = detach(correlation) else { return }
        finish(position, slots[position].call.ended(by: failure), now)
    }

    /// Whether a call still waits for the response to this attempt.
    package func isAwaited(_ correlation: UInt64) -> Bool {
        let position = Self.slot(of: correlation)
        return slots.indices.contains(position) && slots[position].call.correlation == correlation
    }

    /// Ends calls whose deadline has come, and makes another attempt where an answer is overdue.
    ///
    /// - Complexity: it looks at the calls that are new or due, however many are open.
    public mutating func tick(now: Instant) {
        var due: [Int] = []
        for position in newSlots {
            slots[position].isNew = false
            if !slots[position].hasEnded { due.append(position) }
        }
        newSlots.removeAll(keepingCapacity: true)
        while let check = checks.min, check.time <= now {
            checks.removeMin()
            if let position = position(of: check.call) { due.append(position) }
        }
        for position in due.sorted() { check(position, now) }
    }

    private mutating func check(_ position: Int, _ now: Instant) {
        checkCount += 1
        if slots[position].call.deadline <= now { return finish(position, slots[position].call.expired(), now) }
        if let correlation = slots[position].call.correlation,
            slots[position].call.isOverdue(after: attemptTimeout, now: now)
        {
            outputs.append(.trouble(correlation: correlation))
            lost([correlation], now: now)
        }
        guard !slots[position].hasEnded else { return }
        let time = slots[position].call.nextCheck(attemptTimeout: attemptTimeout, now: now)
        checks.insert(Check(time: time, call: slots[position].id))
    }

    /// Ends a call whose caller no longer waits. Does nothing if the call has already ended.
    package mutating func cancel(_ id: CallID, now: Instant) {
        guard let position = position(of: id) else { return }
        finish(position, slots[position].call.interrupted(by: .cancelled), now)
    }

    /// Ends every call: the client is closing.
    public mutating func close(now: Instant) {
        for queue in queues.keys { queues[queue]?.waiting = [] }
        for position in slots.indices where !slots[position].hasEnded {
            finish(position, slots[position].call.interrupted(by: .closed), now)
        }
    }

    // MARK: Attempts

    /// Sends the next attempt, or waits until its shard has room.
    private mutating func go(_ position: Int, _ now: Instant) {
        if !slots[position].call.needsNumber || number(position) { return send(position, now) }
        queues[slots[position].call.shard]?.waiting.append(slots[position].id)
    }

    private mutating func send(_ position: Int, _ now: Instant) {
        let correlation = name(position)
        let request = slots[position].call.attempt(correlation, now: now)
        outputs.append(
            .send(request, to: slots[position].call.shard, correlation: correlation, of: slots[position].id))
    }

    /// Finds the call that waits for this attempt's answer, and ends the wait; nil if the call has ended or has been
    /// retried since.
    private mutating func detach(_ correlation: UInt64) -> Int? {
        guard isAwaited(correlation) else { return nil }
        let position = Self.slot(of: correlation)
        slots[position].call.correlation = nil
        return position
    }

    private mutating func proceed(_ position: Int, _ next: Call.Next, _ now: Instant) {
        switch next {
        case .finish(let response): finish(position, response, now)
        case .retry(let pause): outputs.append(.pause(slots[position].id, pause))
        case .renew(let old, let sessionEpoch, let pause):
            renew(slots[position].call.shard, old, at: sessionEpoch)
            slots[position].call.identify(as: nil)
            if let pause { outputs.append(.pause(slots[position].id, pause)) } else { go(position, now) }
        }
    }

    private mutating func finish(_ position: Int, _ response: Response, _ now: Instant) {
        let (shard, numbered) = (slots[position].call.shard, slots[position].call.numbered)
        if case .failed(let failure) = response, failure.outcome == .unknown {
            outputs.append(.finish(slots[position].id, .failed(leaveOpen(position, after: failure))))
        } else {
            outputs.append(.finish(slots[position].id, response))
        }
        remove(position)
        guard let numbered else { return }
        var next = queues[shard]?.end(numbered)
        while let waiting = next {
            // A call that no longer waits has reached its deadline.
            if let position = self.position(of: waiting) {
                guard number(position) else { return }
                send(position, now)
            }
            next = queues[shard]?.goOn()
        }
    }

    // MARK: Sessions

    /// Assigns a command's request id; false if its shard has too many under way.
    private mutating func number(_ position: Int) -> Bool {
        let shard = slots[position].call.shard
        guard let queue = queues.index(forKey: shard) else {
            addQueue(to: shard)
            return number(position)
        }
        guard let request = queues.values[queue].begin(&generator) else { return false }
        slots[position].call.identify(as: request)
        return true
    }

    private mutating func addQueue(to shard: GroupID?) {
        if queues.count >= Self.queuesMax { queues = queues.filter { !$0.value.isIdle } }
        queues[shard] = ShardQueue(session: Session(client: generator.next(), opened: 0))
    }

    /// The shard does not know a session: commands that have not taken effect continue in a new one. Everything else in
    /// it ends by itself.
    private mutating func renew(_ shard: GroupID?, _ old: SessionRequest, at sessionEpoch: Int64) {
        if queues[shard] == nil { addQueue(to: shard) }
        // Otherwise an earlier call has renewed it already.
        if queues[shard]?.session.client == old.client { queues[shard]?.renew(at: sessionEpoch, &generator) }
    }

    /// Lets the caller repeat a command whose outcome is unknown. A later command in its session would acknowledge it,
    /// and the shard would drop its reply. So later commands get a new session.
    /// - Returns: the failure with the ID for the retry.
    @inline(never)
    private mutating func leaveOpen(_ position: Int, after failure: RequestFailure) -> RequestFailure {
        guard let numbered = slots[position].call.repeatableNumber else { return failure }
        renew(slots[position].call.shard, numbered, at: numbered.opened)
        var failure = failure
        failure.requestID = numbered.id
        return failure
    }

    // MARK: Slots

    /// A unique id for a slot's call or attempt.
    private mutating func name(_ position: Int) -> UInt64 {
        stamp &+= 1
        return UInt64(position) << 32 | UInt64(stamp)
    }

    private func position(of id: CallID) -> Int? {
        let position = id.slot
        return slots.indices.contains(position) && slots[position].id == id && !slots[position].hasEnded
            ? position : nil
    }

    private mutating func add(_ call: consuming Call) -> Int {
        count += 1
        if let position = free.popLast() {
            if !slots[position].isNew { newSlots.append(position) }
            slots[position] = Slot(id: CallID(rawValue: name(position)), call: call)
            return position
        }
        newSlots.append(slots.count)
        slots.append(Slot(id: CallID(rawValue: name(slots.count)), call: call))
        return slots.count - 1
    }

    private mutating func remove(_ position: Int) {
        slots[position].call.forget()
        slots[position].hasEnded = true
        count -= 1
    }
}

extension Failure {
    package static let cancelled = Failure(.unavailable, "the task was cancelled")
    package static let closed = Failure(.closed, "this node or client has been shut down, and accepts no more calls")
}

extension RequestFailure {
    static let noNode = RequestFailure(
        .notCommitted, .unavailable, "no node of the cluster can be reached; is one running at the given address?",
        retryAfterMilliseconds: 50)
}
