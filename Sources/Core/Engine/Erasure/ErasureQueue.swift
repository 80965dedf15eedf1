internal import DequeModule
internal import HoldfastPrimitives
internal import HoldfastShards

/// Keeps this node's pending erasures, and decides in which order each shard proposes them.
///
/// An erasure is known by the token of its search in the journal. It is *searching* until `searchEnded`, and then
/// *ready*. `PendingErasure` describes the steps.
///
/// - A shard's ready erasures proceed one at a time, in the order in which their searches ended (`takeNext`,
///   `putBack`). No other may overtake one that takes several ticks, because an entry of keys belongs to the next
///   erasure in the log.
/// - An erasure learns of every entry that is appended for its entity (`noteAppended`).
/// - An erasure that was removed takes no further step (`takeNext`).
struct ErasureQueue {
    struct Ready {
        let token: UInt64
        var traces: ShardMachine.Traces
    }

    private var byToken: [UInt64: PendingErasure] = [:]
    private var tokensByEntity: [[UInt8]: [UInt64]] = [:]
    /// A shard has a queue from `searchEnded` until `takeNext` finds nothing, even while that queue is empty.
    private var ready: [GroupID: Deque<Ready>] = [:]

    var isEmpty: Bool { byToken.isEmpty }

    /// The shards with ready erasures, sorted.
    var readyGroups: [GroupID] { ready.keys.sorted() }

    /// Nil if no erasure waits for this search.
    func group(of token: UInt64) -> GroupID? { byToken[token]?.group }

    mutating func add(_ erasure: PendingErasure, as token: UInt64) {
        assert(byToken[token] == nil, "two erasures share a search")
        byToken[token] = erasure
        tokensByEntity[erasure.entity, default: []].append(token)
    }

    /// The erasure is proposed or has failed, or its caller has given up.
    mutating func remove(_ token: UInt64) {
        guard let entity = byToken.removeValue(forKey: token)?.entity else { return }
        let rest = tokensByEntity[entity, default: []].filter { $0 != token }
        tokensByEntity[entity] = rest.isEmpty ? nil : rest
    }

    /// - Parameter entries: called only if the entity has a pending erasure.
    mutating func noteAppended(_ entries: () -> [Entry], of entity: [UInt8], in group: GroupID) {
        for token in tokensByEntity[entity] ?? [] where byToken[token]?.group == group {
            byToken[token]?.noteAppended(entries())
        }
    }

    /// - Returns: whether no other erasure of the shard is ahead of it.
    mutating func searchEnded(_ token: UInt64, in group: GroupID, finding traces: ShardMachine.Traces) -> Bool {
        let isFirst = ready[group] == nil
        ready[group, default: []].append(Ready(token: token, traces: traces))
        return isFirst
    }

    /// The erasure whose turn it is. Afterwards call `remove` or `putBack`.
    mutating func takeNext(in group: GroupID) -> (erasure: PendingErasure, ready: Ready)? {
        while let next = ready[group]?.popFirst() {
            if let erasure = byToken[next.token] { return (erasure, next) }
        }
        ready[group] = nil
        return nil
    }

    /// The erasure needs another step, and stays the first of its shard.
    mutating func putBack(_ unfinished: Ready, in group: GroupID) {
        assert(ready[group] != nil, "another erasure could have overtaken it")
        ready[group]?.prepend(unfinished)
    }
}
