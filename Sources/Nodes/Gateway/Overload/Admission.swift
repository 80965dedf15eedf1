internal import HoldfastClient
internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import Synchronization

/// Admits or rejects HTTP requests, by the `Quota` and the `Shedder`. Nothing waits here: an admitted request goes
/// straight to the queue of the thread that it needs.
final class Admission: Sendable {
    private struct State {
        var quota: Quota
        var shedder: Shedder
        /// For each kind, the number of its first shard in the quota. A kind's shards never change while a node runs.
        var kinds: [String: (first: Int, sharding: Sharding)] = [:]
        var shardCount = 0
        var isLookingUp = false
    }

    private let backend: any GatewayBackend
    private let clock = MonotonicClock()
    private let state: Mutex<State>

    init(_ configuration: GatewayConfiguration, _ backend: any GatewayBackend) {
        self.backend = backend
        let quota = Quota(requestsMax: configuration.requestsMax, streamsMax: configuration.streamsMax)
        state = Mutex(State(quota: quota, shedder: Shedder(timeout: configuration.requestTimeout.span)))
    }

    /// Counts a new request until `leave`.
    /// - Parameter lane: nil if the request is never rejected.
    /// - Returns: the error to respond with if it is not admitted.
    func enter(_ lane: Lane?) -> GatewayError? {
        guard let lane else {
            _ = state.withLock { $0.quota.acquire(Self.request, isLimited: false) }
            return nil
        }
        do throws(GatewayError) {
            try checkDelay(backend.delay(in: lane), in: lane)
            try acquire(Self.request, for: lane)
            return nil
        } catch {
            return error
        }
    }

    func leave() { release(Self.request) }

    private static let request = Quota.Slot(share: .requests)

    /// Counts a rejection in the node's metric, and returns its error.
    func refusing(_ message: String) -> GatewayError {
        backend.countRefusal()
        return .overloaded(message)
    }

    /// No log has been consulted here, so the message must not speak for an earlier attempt with the same key.
    private func refusing(because reason: String) -> GatewayError {
        refusing("\(reason); this attempt had no effect. Send it again a little later.")
    }

    // MARK: Delays

    func checkDelay(_ delay: Span, in lane: Lane) throws(GatewayError) {
        // The usual case needs neither the lock nor the clock.
        guard delay > Shedder.target,
            !state.withLock({ $0.shedder.admitsNewcomer(in: lane, delay: delay, now: clock.now) })
        else { return }
        throw refusing(because: "the node has more requests than it can finish in time")
    }

    func noteGivingUp(in lane: Lane, after wait: Duration) {
        state.withLock { $0.shedder.noteGivingUp(in: lane, after: wait.span, now: clock.now) }
    }

    func mayRetry(in lane: Lane, after wait: Duration) -> Bool {
        state.withLock { $0.shedder.mayRetry(in: lane, after: wait.span, now: clock.now) }
    }

    // MARK: The quota

    func used(_ share: Quota.Share) -> Int { state.withLock { $0.quota.used(share) } }

    func checkRoom(in share: Quota.Share, for lane: Lane) throws(GatewayError) {
        if state.withLock({ $0.quota.used(share) >= $0.quota.limit(share) }) { throw refusing(full: share, lane) }
    }

    func acquire(_ slot: Quota.Slot, for lane: Lane) throws(GatewayError) {
        if state.withLock({ $0.quota.acquire(slot) }) != nil { throw refusing(full: slot.share, lane) }
    }

    /// Also counts the request among those to its entity's shard, if the kind's shards are known.
    func acquire(_ share: Quota.Share, count: Int = 1, inShardOf kind: String, _ id: [UInt8], for lane: Lane)
        throws(GatewayError) -> Quota.Slot
    {
        var slot = Quota.Slot(share: share, count: count)
        var number = 0
        if let (first, sharding) = shards(of: kind), let entity = try? EntityID(utf8: id) {
            number = sharding.shard(of: entity.bytes)
            slot.shard = first + number
        }
        switch state.withLock({ $0.quota.acquire(slot) }) {
        case nil: return slot
        case .shareIsFull?: throw refusing(full: share, lane)
        case .shardIsFull?:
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
        let limit = state.withLock { state in
            state.shedder.beginDropping(in: lane, now: clock.now)
            return state.quota.limit(share)
        }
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
