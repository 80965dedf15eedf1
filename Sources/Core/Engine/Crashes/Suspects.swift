internal import DequeModule
internal import HoldfastPrimitives

/// Executions and requests that were running in processes that ended.
///
/// Each is remembered for ten minutes of monotonic time; if there are too many, the oldest are dropped. What crashed an
/// earlier process of this node stays suspect until it survives a trial.
struct Suspects {
    private static let countMax = 4_096
    private static let memory: Span = .seconds(600)

    enum Key: Hashable {
        case request(RequestID)
        case execution(Execution)
    }

    private struct Entry {
        var until: Instant
        /// Whether it is a query in which a forked copy has crashed. The refusal of a command is logged instead.
        var isProven: Bool
    }

    private var entries: [Key: Entry] = [:]
    private var order: Deque<Key> = []

    /// Digests of executions that crashed earlier processes of this node, or their copies.
    private var remembered: Set<UInt64>

    init(remembered: Set<UInt64> = []) { self.remembered = remembered }

    var isEmpty: Bool { entries.isEmpty && remembered.isEmpty }

    mutating func insert(_ key: Key, now: Instant, isProven: Bool = false) {
        let isNew = entries.updateValue(Entry(until: now + Self.memory, isProven: isProven), forKey: key) == nil
        guard isNew else { return }
        order.append(key)
        while order.count > Self.countMax, let oldest = order.popFirst() { entries[oldest] = nil }
    }

    mutating func insert(_ execution: Execution, _ request: RequestID?, now: Instant) {
        insert(.execution(execution), now: now)
        if let request { insert(.request(request), now: now) }
    }

    func contains(_ key: Key, now: Instant) -> Bool {
        if let entry = entries[key], entry.until > now { return true }
        guard !remembered.isEmpty, case .execution(let execution) = key else { return false }
        return remembered.contains(execution.digest)
    }

    func isProven(_ execution: Execution, now: Instant) -> Bool {
        guard !entries.isEmpty, let entry = entries[.execution(execution)] else { return false }
        return entry.isProven && entry.until > now
    }

    /// The newest queries in which copies have crashed.
    func proven(limit: Int, now: Instant) -> [Execution] {
        order.suffix(limit).compactMap { key in
            guard case .execution(let execution) = key, isProven(execution, now: now) else { return nil }
            return execution
        }
    }

    /// Removes what has expired, oldest first.
    mutating func forget(now: Instant) {
        while let oldest = order.first, let entry = entries[oldest], entry.until <= now {
            order.removeFirst()
            entries[oldest] = nil
        }
        while let oldest = order.first, entries[oldest] == nil { order.removeFirst() }
    }

    /// Forgets an execution that has turned out to be harmless, and the request that asked for it.
    mutating func remove(_ execution: Execution, _ request: RequestID?) {
        // Their slots in `order` are removed when they reach the front.
        entries[.execution(execution)] = nil
        if let request { entries[.request(request)] = nil }
        if !remembered.isEmpty { remembered.remove(execution.digest) }
    }
}
