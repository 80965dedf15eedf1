internal import Synchronization

/// Bounds the memory of the HTTP requests in progress. It is a value, which `Admission` shares between threads.
///
/// Each class of request has a share of its own, so that a flood of one class leaves room for the others. Requests to a
/// shard that does not respond pile up, so one shard can use at most four fifths of what the other shards leave.
struct Quota {
    enum Share: Int, CaseIterable {
        /// Every request counts once in one of these, until it moves to `lists`, `events` or `waiters`.
        case requests, bulkRequests
        /// The commands and queries in batches.
        case smallBatches, bulkBatches
        /// Lists and aggregates.
        case lists
        /// Pages of events, and streams until they have read their first page.
        case events
        /// Requests that wait for the messages and effects of their commands.
        case waiters

        /// The share in which a new request counts. Those that are never rejected have no lane.
        init(ofRequestsIn lane: Lane?) { self = lane == .bulk ? .bulkRequests : .requests }
    }

    struct Slot {
        var share: Share
        var count = 1
        /// A small number that identifies the shard, or nil if it is not known.
        var shard: Int?
    }

    enum Refusal { case shareIsFull, shardIsFull }

    private struct Use {
        let limit: Int
        var total = 0
        /// The slots of each shard, and their sum.
        var byShard: [Int] = []
        var inShards = 0
    }

    private var uses: [Use]

    init(requestsMax: Int, streamsMax: Int) {
        let requests = min(requestsMax, Int(Int32.max))
        uses = Share.allCases.map { share in
            switch share {
            case .requests, .bulkRequests, .lists: Use(limit: requests)
            case .smallBatches, .bulkBatches: Use(limit: 16 * requests)
            // All streams may connect at once, as after a restart, and a browser does not retry one that was rejected.
            case .events: Use(limit: requests + min(streamsMax, Int(Int32.max)))
            case .waiters: Use(limit: 8 * requests)
            }
        }
    }

    func limit(_ share: Share) -> Int { uses[share.rawValue].limit }
    func used(_ share: Share) -> Int { uses[share.rawValue].total }

    /// - Parameter isLimited: false to count the slot even if there is no room.
    /// - Returns: nil if the slot is counted, and must be released later.
    mutating func acquire(_ slot: Slot, isLimited: Bool = true) -> Refusal? {
        let share = slot.share.rawValue
        if isLimited, slot.count > 0, uses[share].total + slot.count > uses[share].limit { return .shareIsFull }
        if let shard = slot.shard {
            while uses[share].byShard.count <= shard { uses[share].byShard.append(0) }
            let free = uses[share].limit - uses[share].inShards
            if isLimited, uses[share].byShard[shard] >= max(1, 4 * free) { return .shardIsFull }
        }
        add(slot, times: 1)
        return nil
    }

    mutating func release(_ slot: Slot) { add(slot, times: -1) }

    private mutating func add(_ slot: Slot, times: Int) {
        let share = slot.share.rawValue
        uses[share].total += times * slot.count
        guard let shard = slot.shard else { return }
        uses[share].byShard[shard] += times
        uses[share].inShards += times
    }
}

/// Counts how much of a resource other than requests is in use, such as the bytes of arriving bodies.
final class Allowance: Sendable {
    let limit: Int
    private let count = Atomic(0)

    init(_ limit: Int) { self.limit = limit }

    var used: Int { count.load(ordering: .relaxed) }

    /// False if that much more would exceed the limit.
    func acquire(_ amount: Int = 1) -> Bool {
        if count.wrappingAdd(amount, ordering: .relaxed).newValue <= limit { return true }
        release(amount)
        return false
    }

    func release(_ amount: Int = 1) { count.wrappingSubtract(amount, ordering: .relaxed) }
}
