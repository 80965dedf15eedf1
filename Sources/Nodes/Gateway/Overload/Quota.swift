internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import Synchronization

/// Counts how much of a limited resource is in use.
final class Quota: Sendable {
    let limit: Int
    private let count = Atomic(0)

    init(_ limit: Int) { self.limit = limit }

    var used: Int { count.load(ordering: .relaxed) }

    /// False if that much more would exceed the limit.
    /// - Parameter isLimited: false to count it even then.
    func acquire(_ amount: Int = 1, isLimited: Bool = true) -> Bool {
        if count.wrappingAdd(amount, ordering: .relaxed).newValue <= limit || !isLimited { return true }
        release(amount)
        return false
    }

    func release(_ amount: Int = 1) { count.wrappingSubtract(amount, ordering: .relaxed) }
}

/// Tells shards apart. A collision would only make two of them share their room.
struct ShardKey: Hashable, Sendable {
    var value: Int

    /// For the requests whose shard is not known yet.
    static let unknown = ShardKey(value: 0)
}

/// Limits each shard's concurrent requests. Those to a shard that does not answer pile up, and must leave room for
/// those to other shards.
///
/// One shard can use at most four fifths of the request slots that the other shards leave.
final class ShardQuota: Sendable {
    struct Slot: Sendable {
        fileprivate var position: Int
        var shard: ShardKey
    }

    private struct State {
        var all = 0
        /// The requests of each shard.
        var counts: [Int] = []
        /// Where each kind's shards begin in `counts`. Their number never changes.
        var shards: [String: (first: Int, hash: Int, sharding: Sharding)] = [:]
        var isLookingUp = false

        mutating func add(_ kind: String, _ sharding: Sharding) {
            guard shards[kind] == nil else { return }
            shards[kind] = (counts.count, kind.hashValue, sharding)
            counts += repeatElement(0, count: sharding.shards)
        }
    }

    private let slots: Int
    private let backend: any GatewayBackend
    private let state = Mutex(State())

    init(_ slots: Int, _ backend: any GatewayBackend, shards: [String: Int] = [:]) {
        self.slots = slots
        self.backend = backend
        state.withLock { for (kind, count) in shards { $0.add(kind, Sharding(shards: count, isTagged: false)) } }
    }

    /// Nil if the shard is not known, so that the request is not counted.
    func acquire(_ kind: String, _ id: [UInt8]) throws(GatewayError) -> Slot? {
        guard let shards = shards(of: kind), let entity = try? EntityID(utf8: id) else { return nil }
        let shard = ShardID(kind: kind, number: shards.sharding.shard(of: entity.bytes))
        let position = shards.first + shard.number
        let isAdmitted = state.withLock { state in
            guard state.counts[position] < max(1, 4 * (slots - state.all)) else { return false }
            state.all += 1
            state.counts[position] += 1
            return true
        }
        guard isAdmitted else {
            throw .overloaded(
                "too many requests wait for the shard \(shard) already; this attempt had no effect. Send it again later."
            )
        }
        return Slot(position: position, shard: ShardKey(value: shards.hash &+ shard.number))
    }

    func release(_ slot: Slot?) {
        guard let slot else { return }
        state.withLock { state in
            state.all -= 1
            state.counts[slot.position] -= 1
        }
    }

    /// Nil until the cluster has answered. A kind's first requests are therefore not counted.
    private func shards(of kind: String) -> (first: Int, hash: Int, sharding: Sharding)? {
        if let shards = state.withLock({ $0.shards[kind] }) { return shards }
        // One look-up at a time, as clients may send any number of unknown kinds.
        guard !state.withLock({ exchange(&$0.isLookingUp, with: true) }) else { return nil }
        Task {
            let map = try? await backend.clusterMap(timeout: .seconds(1))
            state.withLock { state in
                for kind in map?.kinds ?? [] { state.add(kind.name, kind.sharding) }
                state.isLookingUp = false
            }
        }
        return nil
    }
}

/// Limits the commands and queries of all batches under way, in total and for each shard.
///
/// They have slots of their own: one full batch would otherwise leave none for single requests.
final class BatchQuota: Sendable {
    private static let slotsPerRequest = 16

    private let all: Quota
    private let shards: ShardQuota

    init(requestsMax: Int, _ backend: any GatewayBackend) {
        all = Quota(min(requestsMax, Int(Int32.max)) * Self.slotsPerRequest)
        shards = ShardQuota(all.limit, backend)
    }

    func acquire(_ kind: String, _ id: [UInt8]) throws(GatewayError) -> ShardQuota.Slot? {
        let slot = try shards.acquire(kind, id)
        if all.acquire() { return slot }
        shards.release(slot)
        throw .overloaded(
            "the node is already handling \(all.limit) requests of batches; this attempt had no effect. "
                + "Send it again a little later.")
    }

    func release(_ slot: ShardQuota.Slot?) {
        shards.release(slot)
        all.release()
    }
}
