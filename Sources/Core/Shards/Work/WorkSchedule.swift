import DequeModule
import HeapModule
import HoldfastEntities
package import HoldfastPrimitives

/// Work that waits on every node until an operator releases it.
package struct SuspendedWork: Sendable {
    /// Handlers whose effects are paused.
    package var handlers: [String]
    /// Timers that were due before this are held.
    package var timersBefore: WallTime?

    package init(handlers: [String] = [], timersBefore: WallTime? = nil) {
        self.handlers = handlers
        self.timersBefore = timersBefore
    }
}

/// The failed attempts of one message or effect.
package struct FailedAttempts: Sendable {
    package var count = 0
    /// Why the last one failed.
    package var reason: String?
}

/// The order in which a shard's owner performs its work. Not replicated: each owner builds it from the table.
struct WorkSchedule: Sendable {
    /// Messages and effects by their next attempt, on this node's monotonic clock.
    private var ready: Heap<Timed> = []
    /// Timers by the shard's time.
    private var timers: Heap<Timed> = []
    /// For each sender and receiver or handler, only the first item is under way, so that they arrive in order.
    private var streams: [Stream: Deque<UInt64>] = [:]
    /// Items that were handed out and are neither completed nor given back.
    private(set) var busy: Set<UInt64> = []
    private var attempts: [UInt64: FailedAttempts] = [:]
    /// Due effects of paused handlers, by handler.
    private var held: [String: [UInt64]] = [:]
    /// Due timers that are held.
    private var heldTimers: [UInt64] = []

    /// The most items that are handed out at a time.
    static let busyMax = 1_024

    private struct Timed: Comparable, Sendable {
        var time: Int64
        var id: UInt64
        static func < (left: Timed, right: Timed) -> Bool { (left.time, left.id) < (right.time, right.id) }
    }

    private struct Stream: Hashable, Sendable {
        var entity: String
        var target: String

        init?(_ item: WorkItem) {
            entity = item.entity
            switch item.order {
            case .tell(let message): target = "\(message.kind)/\(message.id)"
            case .perform(let order): target = order.effect
            default: return nil
            }
        }
    }

    private let isOrdered: Bool

    init(_ table: WorkTable, effectsFrom start: Instant, isOrdered: Bool) {
        self.isOrdered = isOrdered
        for id in table.items.keys.sorted() where table.items[id]!.parked == nil {
            let item = table.items[id]!
            add(item, from: item.type == .effect ? start.nanoseconds : .min)
        }
    }

    mutating func add(_ item: WorkItem, from start: Int64 = .min) {
        if let due = item.due { return timers.insert(Timed(time: due, id: item.id)) }
        guard let stream = Stream(item) else { return }
        streams[stream, default: []].append(item.id)
        if streams[stream]!.count == 1 || !isOrdered { ready.insert(Timed(time: start, id: item.id)) }
    }

    /// The item is completed, cancelled or parked: the next one in its stream can start.
    mutating func end(_ item: WorkItem) {
        busy.remove(item.id)
        attempts[item.id] = nil
        guard let stream = Stream(item), let place = streams[stream]?.firstIndex(of: item.id) else { return }
        streams[stream]!.remove(at: place)
        if streams[stream]!.isEmpty {
            streams[stream] = nil
        } else if place == 0 {
            ready.insert(Timed(time: .min, id: streams[stream]![0]))
        }
    }

    /// The attempt failed: it is repeated after a pause that doubles.
    mutating func giveBack(_ item: WorkItem, because reason: String, at now: Instant, pause: Span) {
        guard busy.remove(item.id) != nil else { return }
        attempts[item.id] = FailedAttempts(count: self.attempts(of: item.id).count + 1, reason: reason)
        ready.insert(Timed(time: (now + pause).nanoseconds, id: item.id))
    }

    func attempts(of item: UInt64) -> FailedAttempts { attempts[item] ?? FailedAttempts() }

    /// Items that are no longer held become due again.
    mutating func release(from table: WorkTable, except holds: SuspendedWork) {
        if holds.timersBefore == nil, !heldTimers.isEmpty {
            for id in heldTimers { if let due = table.items[id]?.due { timers.insert(Timed(time: due, id: id)) } }
            heldTimers = []
        }
        guard !held.isEmpty else { return }
        for (handler, items) in held where !holds.handlers.contains(handler) {
            for id in items { ready.insert(Timed(time: .min, id: id)) }
            held[handler] = nil
        }
    }

    /// Timers that are due and held.
    func heldTimers(of table: WorkTable) -> [WorkItem] {
        heldTimers.compactMap { table.items[$0] }.filter { $0.parked == nil }
    }

    /// Due items; marks them as under way.
    mutating func take(from table: WorkTable, at now: Instant, _ wall: WallTime, except holds: SuspendedWork)
        -> [WorkItem]
    {
        var result: [WorkItem] = []
        while busy.count < Self.busyMax, let first = ready.min, first.time <= now.nanoseconds {
            ready.removeMin()
            guard let item = table.items[first.id], item.parked == nil else { continue }
            if !holds.handlers.isEmpty, case .perform(let order) = item.order, holds.handlers.contains(order.effect) {
                held[order.effect, default: []].append(item.id)
                continue
            }
            guard busy.insert(item.id).inserted else { continue }
            result.append(item)
        }
        while busy.count < Self.busyMax, let first = timers.min, first.time <= wall.milliseconds {
            timers.removeMin()
            // A timer that was replaced or cancelled since is missing, or is due at another time.
            guard let item = table.items[first.id], item.due == first.time, item.parked == nil else { continue }
            if let end = holds.timersBefore, first.time < end.milliseconds {
                heldTimers.append(item.id)
                continue
            }
            if busy.insert(item.id).inserted { result.append(item) }
        }
        return result
    }

    /// Whether something is due: a cheap check before `take`.
    func isDue(at now: Instant, _ wall: WallTime) -> Bool {
        busy.count < Self.busyMax
            && (ready.min.map { $0.time <= now.nanoseconds } ?? false
                || timers.min.map { $0.time <= wall.milliseconds } ?? false)
    }
}
