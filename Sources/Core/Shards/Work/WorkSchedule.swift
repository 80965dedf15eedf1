import DequeModule
import HeapModule
import HoldfastEntities
package import HoldfastPrimitives

/// Work that waits on every node until an operator releases it.
package struct SuspendedWork: Sendable {
    /// Handlers whose effects are paused.
    package var handlers: [String]
    /// Timers that were due before this do not fire.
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
    private var queues = [Progress(queue: .timers)]
    /// Timers before this one were handed out or are suspended. The table has them in the order of their times.
    private var nextTimer = TimedItem(time: .min)
    /// For each sender and receiver or handler, only the first item is under way, so that they arrive in order.
    private var streams: [Stream: Deque<UInt64>] = [:]
    private var attempts: [UInt64: FailedAttempts] = [:]
    /// As of the last `take`.
    private(set) var suspended = SuspendedWork()
    /// For follow-ups that are being decided. The next owner sends the message again, and gets the same answer.
    var answers: [UInt64: WorkAnswer] = [:]

    /// The most items of one queue that are handed out at a time.
    static let busyMax = 1_024
    /// After this many failed attempts, an item is reported to operators.
    private static let attemptsReported = 3

    private struct Progress: Sendable {
        let queue: WorkQueue
        /// Items by their next attempt, on this node's monotonic clock. Timers only after a failed attempt.
        var ready: Heap<TimedItem> = []
        /// Items that were handed out and are neither completed nor given back.
        var busy: Set<UInt64> = []
        /// The last errors of the items that are reported.
        var failures = SortedMap<UInt64, String>()
    }

    private struct Stream: Hashable, Sendable {
        var entity: String
        /// The receiving kind or the handler.
        var target: String
        /// The receiving entity; nil for an effect.
        var receiver: String?

        init?(_ item: WorkItem) {
            entity = item.entity
            switch item.order {
            case .tell(let message): (target, receiver) = (message.kind, message.id)
            case .perform(let order): target = order.effect
            default: return nil
            }
        }

        static func == (left: Stream, right: Stream) -> Bool {
            left.entity.hasSameBytes(as: right.entity) && left.target == right.target
                && (left.receiver ?? "").hasSameBytes(as: right.receiver ?? "")
        }
    }

    private let isOrdered: Bool

    init(_ table: WorkTable, effectsFrom start: Instant, isOrdered: Bool) {
        self.isOrdered = isOrdered
        for item in table.items(.outbox) where item.parked == nil {
            add(item, from: item.type == .effect ? start.nanoseconds : .min)
        }
    }

    private mutating func position(of item: WorkItem) -> Int {
        let queue = item.order.queue
        if let position = queues.firstIndex(where: { $0.queue == queue }) { return position }
        queues.append(Progress(queue: queue))
        return queues.count - 1
    }

    mutating func add(_ item: WorkItem, from start: Int64 = .min) {
        guard let stream = Stream(item) else { return nextTimer = min(nextTimer, item.waitingSince) }
        guard Self.enqueue(item, in: &streams[stream, default: []]) || !isOrdered else { return }
        queues[position(of: item)].ready.insert(TimedItem(time: start, id: item.id))
    }

    /// - Returns: whether the item can start at once.
    private static func enqueue(_ item: WorkItem, in stream: inout Deque<UInt64>) -> Bool {
        // A message that an operator retries has arrived before, and later ones may wait for its acknowledgement.
        if item.id < (stream.last ?? 0), item.type == .message { return true }
        stream.append(item.id)
        return stream.count == 1
    }

    /// The item is completed, cancelled or parked: the next one in its stream can start.
    mutating func end(_ item: WorkItem) {
        let queue = position(of: item)
        queues[queue].busy.remove(item.id)
        if !attempts.isEmpty, attempts.removeValue(forKey: item.id) != nil { queues[queue].failures[item.id] = nil }
        answers[item.id] = nil
        guard let key = Stream(item), let stream = streams.index(forKey: key),
            let offset = streams.values[stream].firstIndex(of: item.id)
        else { return }
        if streams.values[stream].count == 1 {
            streams.remove(at: stream)
        } else {
            streams.values[stream].remove(at: offset)
            if offset == 0 { queues[queue].ready.insert(TimedItem(time: .min, id: streams.values[stream][0])) }
        }
    }

    /// The attempt failed: it is repeated after `pause`.
    mutating func giveBack(_ item: WorkItem, because reason: String, at now: Instant, pause: Span) {
        let queue = position(of: item)
        let count = attempts(of: item.id).count + 1
        guard queues[queue].busy.remove(item.id) != nil else { return }
        attempts[item.id] = FailedAttempts(count: count, reason: reason)
        if count >= Self.attemptsReported { queues[queue].failures[item.id] = reason }
        queues[queue].ready.insert(TimedItem(time: (now + pause).nanoseconds, id: item.id))
    }

    func attempts(of item: UInt64) -> FailedAttempts { attempts[item] ?? FailedAttempts() }

    /// As `Backlog.failure`.
    func failure(in queue: WorkQueue) -> String? {
        isPaused(queue) ? nil : queues.first { $0.queue == queue }?.failures.first?.value
    }

    private func isPaused(_ queue: WorkQueue) -> Bool {
        queue.type == .effect && suspended.handlers.contains(queue.target)
    }

    /// Returns the due items, which are under way from now on.
    mutating func take(from table: WorkTable, at now: Instant, _ wall: WallTime, except suspended: SuspendedWork)
        -> [WorkItem]
    {
        if suspended.timersBefore != self.suspended.timersBefore { nextTimer = TimedItem(time: .min) }
        self.suspended = suspended
        var result = takeTimers(from: table, at: wall)
        for queue in queues.indices where !isPaused(queues[queue].queue) {
            while queues[queue].busy.count < Self.busyMax, let first = queues[queue].ready.min,
                first.time <= now.nanoseconds
            {
                queues[queue].ready.removeMin()
                guard let item = table[first.id], item.parked == nil else { continue }
                if queues[queue].busy.insert(item.id).inserted { result.append(item) }
            }
        }
        return result
    }

    private mutating func takeTimers(from table: WorkTable, at wall: WallTime) -> [WorkItem] {
        guard let timers = table[.timers]?.waiting else { return [] }
        var result: [WorkItem] = []
        let start = max(nextTimer, TimedItem(time: suspended.timersBefore?.milliseconds ?? .min))
        for (timer, _) in timers.elements(from: start) {
            nextTimer = timer
            guard timer.time <= wall.milliseconds, queues[0].busy.count < Self.busyMax else { break }
            guard attempts[timer.id] == nil, queues[0].busy.insert(timer.id).inserted else { continue }
            if let item = table[timer.id] { result.append(item) }
        }
        return result
    }
}
