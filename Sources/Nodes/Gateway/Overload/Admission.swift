internal import HoldfastClient
internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import NIOCore
internal import Synchronization

/// The classes of requests. Each has its own queue and its own share of the quota, so that a flood of one class does not
/// shut out the others.
enum Lane: Int, CaseIterable, Sendable { case small, bulk, lists, events }

/// Applies the `Quota` and each lane's `WorkQueue` to a gateway's requests, and suspends those that have to wait.
final class Admission: Sendable {
    private struct Waiter {
        var caller: any RemoteCaller
        /// Gets nil if the request is rejected.
        var continuation: CheckedContinuation<Window.Ticket?, Never>
    }

    private struct State {
        var quota: Quota
        /// By lane.
        var queues: [WorkQueue<Waiter>]
        var isReviewing = false
        /// For each kind, the number of its first shard in the quota. A kind's shards never change while a node runs.
        var kinds: [String: (first: Int, sharding: Sharding)] = [:]
        var shardCount = 0
        var isLookingUp = false
    }

    /// The time limit of a request, including its wait.
    let timeout: Duration
    let feedThread = FeedThread()
    private let backend: any GatewayBackend
    private let clock = MonotonicClock()
    private let state: Mutex<State>

    private static let reviewInterval = Duration.milliseconds(50)

    init(_ configuration: GatewayConfiguration, _ backend: any GatewayBackend) {
        self.backend = backend
        timeout = configuration.requestTimeout
        let quota = Quota(requestsMax: configuration.requestsMax, streamsMax: configuration.streamsMax)
        let queues = Lane.allCases.map { _ in WorkQueue<Waiter>(timeout: configuration.requestTimeout.span) }
        state = Mutex(State(quota: quota, queues: queues))
    }

    /// Counts a new request until `leave`.
    /// - Parameter lane: nil if the request is never rejected.
    /// - Parameter isLate: whether it has waited long in the `AcceptQueue`.
    /// - Returns: the error to respond with if it is not admitted.
    func enter(_ lane: Lane?, isLate: Bool = false) -> GatewayError? {
        // Parsing large bodies can keep the gateway's own threads busy. Its queue is then that of new connections.
        if isLate, lane == .bulk {
            let delay = Span(nanoseconds: AcceptQueue.delayMax.nanoseconds)
            guard update(.bulk, { $0.admitsNewcomer(threadDelay: delay, now: $1) }) else { return refusingForDelay() }
        }
        let slot = Quota.Slot(share: .init(ofRequestsIn: lane))
        guard state.withLock({ $0.quota.acquire(slot, isLimited: lane != nil) }) != nil, let lane else { return nil }
        return refusing(full: slot.share, lane)
    }

    func leave(_ lane: Lane?) { release(Quota.Slot(share: .init(ofRequestsIn: lane))) }

    /// Counts a rejection in the node's metric, and returns its error.
    func refusing(_ message: String) -> GatewayError {
        backend.countRefusal()
        return .overloaded(message)
    }

    /// No log has been consulted here, so the message must not speak for an earlier attempt with the same key.
    private func refusing(because reason: String) -> GatewayError {
        refusing("\(reason); this attempt had no effect. Send it again a little later.")
    }

    // MARK: The queues

    private func refusingForDelay() -> GatewayError {
        refusing(because: "the node has more requests than it can finish in time")
    }

    /// Commands need no such figure, as the engine itself rejects those that wait too long for the event loop.
    private func threadDelay(in lane: Lane) -> Span {
        switch lane {
        case .small, .bulk: .zero
        case .lists: backend.readDelays.lists
        case .events: max(backend.readDelays.events, feedThread.delay)
        }
    }

    /// Rejects a request that would wait too long. Call it before parsing the body, which is most of a rejection's cost.
    func checkDelay(in lane: Lane) throws(GatewayError) {
        let delay = threadDelay(in: lane)
        guard update(lane, { $0.admitsNewcomer(threadDelay: delay, now: $1) }) else { throw refusingForDelay() }
    }

    func noteGivingUp(in lane: Lane) {
        let delay = threadDelay(in: lane)
        update(lane) { $0.noteGivingUp(threadDelay: delay, now: $1) }
    }

    func mayRetry(in lane: Lane, after wait: Span, isGone: Bool) -> Bool {
        update(lane) { $0.mayRetry(after: wait, isGone: isGone, now: $1) }
    }

    /// Nil if the request has to wait.
    func startAtOnce(_ sizes: Window.Sizes, in lane: Lane) -> Window.Ticket? {
        update(lane) { $0.startAtOnce(sizes, now: $1) }
    }

    /// Returns when the request may start. Its ticket must then be passed to `finish`.
    func wait(_ sizes: Window.Sizes, in lane: Lane, for caller: any RemoteCaller) async throws(GatewayError)
        -> Window.Ticket
    {
        let ticket = await withCheckedContinuation { continuation in
            update(lane) { $0.add(Waiter(caller: caller, continuation: continuation), sizes, now: $1) }
            if !state.withLock({ exchange(&$0.isReviewing, with: true) }) { Task { await review() } }
        }
        guard let ticket else { throw refusingForDelay() }
        return ticket
    }

    func finish(_ ticket: Window.Ticket, in lane: Lane, shards: [Int?]? = nil, wasServed: Bool) {
        update(lane) { $0.finish(ticket, in: shards, wasServed: wasServed, now: $1) }
    }

    /// Runs while requests wait.
    private func review() async {
        var isNeeded = true
        while isNeeded {
            try? await Task.sleep(for: Self.reviewInterval)
            for lane in Lane.allCases {
                let rejected = update(lane) { queue, now in queue.review(now: now) { $0.caller.isGone } }
                for waiter in rejected { waiter.continuation.resume(returning: nil) }
            }
            isNeeded = state.withLock { state in
                state.isReviewing = state.queues.contains { !$0.isEmpty }
                return state.isReviewing
            }
        }
    }

    /// Changes a lane's queue, and then starts the requests for which there is room.
    private func update<Value: Sendable>(_ lane: Lane, _ change: (inout WorkQueue<Waiter>, Instant) -> Value) -> Value {
        var started: [(waiter: Waiter, ticket: Window.Ticket)] = []
        let value = state.withLock { state in
            let now = clock.now
            // Lists do not wait for flushes.
            if lane != .lists { state.queues[lane.rawValue].noteFlushTime(backend.flushTime) }
            let value = change(&state.queues[lane.rawValue], now)
            while let next = state.queues[lane.rawValue].next(now: now) { started.append(next) }
            return value
        }
        for (waiter, ticket) in started { waiter.continuation.resume(returning: ticket) }
        return value
    }

    // MARK: The quota

    func used(_ share: Quota.Share) -> Int { state.withLock { $0.quota.used(share) } }

    func acquire(_ slot: Quota.Slot, for lane: Lane) throws(GatewayError) {
        if state.withLock({ $0.quota.acquire(slot) }) != nil { throw refusing(full: slot.share, lane) }
    }

    /// Also counts the request among those to its entity's shard, if the kind's shards are known.
    func acquire(_ share: Quota.Share, count: Int = 1, inShardOf kind: String, _ id: [UInt8], for lane: Lane)
        throws(GatewayError) -> Quota.Slot
    {
        var slot = Quota.Slot(share: share, count: count)
        var number = 0
        if let (first, sharding) = shards(of: kind), (try? EntityID.validate(id)) != nil {
            number = sharding.shard(of: id)
            slot.shard = first + number
        }
        switch state.withLock({ $0.quota.acquire(slot) }) {
        case nil: return slot
        case .shareIsFull?: throw refusing(full: share, lane)
        case .shardIsFull?:
            update(lane) { $0.noteOverload(now: $1) }
            let shard = ShardID(kind: kind, number: number)
            throw refusing(because: "too many requests wait for the shard \(shard) already")
        }
    }

    /// For a request that is served in another way if there is no room.
    func acquireIfFree(_ share: Quota.Share, count: Int) -> Quota.Slot? {
        let slot = Quota.Slot(share: share, count: count)
        return state.withLock { $0.quota.acquire(slot) } == nil ? slot : nil
    }

    func release(_ slot: Quota.Slot?) {
        if let slot { state.withLock { $0.quota.release(slot) } }
    }

    private func refusing(full share: Quota.Share, _ lane: Lane) -> GatewayError {
        update(lane) { $0.noteOverload(now: $1) }
        let limit = state.withLock { $0.quota.limit(share) }
        let subject = share == .smallBatches || share == .bulkBatches ? "requests of batches" : "requests"
        return refusing(because: "the node is already handling \(limit) \(subject)")
    }

    /// Nil until the cluster has responded, so a kind's first requests are not counted by shard.
    private func shards(of kind: String) -> (first: Int, sharding: Sharding)? {
        if let shards = state.withLock({ $0.kinds[kind] }) { return shards }
        // One look-up at a time, as clients may send any number of unknown kinds.
        guard !state.withLock({ exchange(&$0.isLookingUp, with: true) }) else { return nil }
        Task {
            let map = try? await backend.clusterMap(timeout: .seconds(1))
            state.withLock { state in
                for kind in map?.kinds ?? [] where state.kinds[kind.name] == nil {
                    state.kinds[kind.name] = (state.shardCount, kind.sharding)
                    state.shardCount += kind.sharding.shards
                }
                state.isLookingUp = false
            }
        }
        return nil
    }
}
