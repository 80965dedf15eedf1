internal import HoldfastClient
internal import HoldfastPrimitives
internal import Synchronization

/// Runs a gateway's `WorkQueue`: suspends the requests that have to wait, and counts refusals.
final class Admission: Sendable {
    typealias Ticket = WorkQueue<Never>.Ticket

    private struct Waiter {
        var caller: any RemoteCaller
        /// Gets nil if the request is refused.
        var continuation: CheckedContinuation<Ticket?, Never>
    }

    private struct State {
        var queue: WorkQueue<Waiter>
        var isReviewing = false
    }

    /// The time limit of a request, including its wait.
    let timeout: Duration
    private let backend: any GatewayBackend
    private let clock = MonotonicClock()
    private let state: Mutex<State>

    private static let reviewInterval = Duration.milliseconds(50)
    /// No log has been consulted here, so the message must not speak for an earlier attempt with the same key.
    static let refusal = GatewayError.overloaded(
        "the node has more requests than it can finish in time; this attempt had no effect. Send it again later.")

    init(timeout: Duration, _ backend: any GatewayBackend) {
        self.timeout = timeout
        self.backend = backend
        state = Mutex(State(queue: WorkQueue(timeout: timeout.span)))
    }

    // MARK: Refusals

    /// Refuses a request that would wait too long. Call it before the body is parsed, which is most of a refusal's cost.
    func checkWait() throws(GatewayError) {
        if state.withLock({ $0.queue.isFull(now: clock.now) }) { throw refusing(Self.refusal) }
    }

    func noteOverload() { state.withLock { $0.queue.noteOverload(now: clock.now) } }

    /// Records that a request is refused because a limit is reached.
    func refusing(_ error: GatewayError) -> GatewayError {
        noteOverload()
        backend.countRefusal()
        return error
    }

    /// Whether the node retries a request that a shard has refused for overload. It does so only during a burst.
    func mayRetry(since start: ContinuousClock.Instant, isGone: Bool) -> Bool {
        let hasWaitedTooLong = isGone || ContinuousClock.now - start > timeout / 2
        return state.withLock { state in
            if hasWaitedTooLong { state.queue.noteOverload(now: clock.now) }
            return !state.queue.isOverloaded(now: clock.now)
        }
    }

    // MARK: Turns

    /// Nil if the request has to wait.
    func startAtOnce(_ sizes: RequestSizes) -> Ticket? {
        state.withLock { $0.queue.startAtOnce(sizes, now: clock.now) }
    }

    /// Returns when the request may start. Its ticket must then be passed to `finish`.
    func wait(_ sizes: RequestSizes, for caller: any RemoteCaller) async throws(GatewayError) -> Ticket {
        let ticket = await withCheckedContinuation { continuation in
            let isReviewing = update { state in
                state.queue.add(Waiter(caller: caller, continuation: continuation), sizes, now: clock.now)
                return exchange(&state.isReviewing, with: true)
            }
            if !isReviewing { Task { await review() } }
        }
        guard let ticket else { throw refusing(Self.refusal) }
        return ticket
    }

    func finish(_ ticket: Ticket, in shard: ShardKey? = nil, wasServed: Bool = true) {
        update { $0.queue.finish(ticket, in: shard, wasServed: wasServed, now: clock.now) }
    }

    /// Runs while requests wait.
    private func review() async {
        while true {
            try? await Task.sleep(for: Self.reviewInterval)
            let (refused, isOver) = update { state in
                let refused = state.queue.review(now: clock.now) { $0.caller.isGone }
                state.isReviewing = !state.queue.isEmpty
                return (refused, state.queue.isEmpty)
            }
            for waiter in refused { waiter.continuation.resume(returning: nil) }
            if isOver { return }
        }
    }

    /// Changes the state, and then starts the requests for which there is room.
    private func update<Value: Sendable>(_ change: (inout State) -> Value) -> Value {
        var started: [(waiter: Waiter, ticket: Ticket)] = []
        let value = state.withLock { state in
            let value = change(&state)
            while let next = state.queue.next(now: clock.now) { started.append(next) }
            return value
        }
        for (waiter, ticket) in started { waiter.continuation.resume(returning: ticket) }
        return value
    }
}
