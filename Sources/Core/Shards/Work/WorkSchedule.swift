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
///
/// The items of one entity for one receiver or handler form a stream. A handler gets them one at a time. Messages are
/// pipelined: each follows the one before it without waiting for its answer, and names it, so the receiver keeps the
/// order. Only the first of a stream is retried after a pause; the others follow it again.
struct WorkSchedule: Sendable {
    private var queues = [Progress(queue: .timers)]
    /// Timers before this one were handed out or are suspended. The table has them in the order of their times.
    private var nextTimer = TimedItem(time: .min)
    /// Each stream is a linked list of its items.
    private var links: [UInt64: (previous: UInt64?, next: UInt64?)] = [:]
    private var lastItems: [Stream: UInt64] = [:]
    private var attempts: [UInt64: FailedAttempts] = [:]
    /// As of the last `take`.
    private(set) var suspended = SuspendedWork()
    /// For follow-ups that are being decided. The next owner sends the message again, and gets the same answer.
    var answers: [UInt64: WorkAnswer] = [:]
    /// The flows of the messages and effects that have ended, until the engine takes them; 0 for an unknown flow.
    var changedFlows: [UInt64] = []
    /// Timers whose commands this program cannot read.
    var unreadableTimers: Set<UInt64> = []
    /// Open items that an operator has retried.
    var retried: Set<UInt64> = []

    /// The most items of one queue that are handed out at a time.
    static let busyMax = 1_024
    /// The most messages that follow them. A bound of its own, so that one silent receiver cannot block other streams.
    /// Both together stay below the replies that a receiver keeps (`ShardSettings.sessionRepliesMax`).
    static let pipelinedMax = 2_048
    /// After this many failed attempts, an item is reported to operators.
    private static let attemptsReported = 3

    private struct Progress: Sendable {
        let queue: WorkQueue
        /// Items by their next attempt, on this node's monotonic clock. Timers only after a failed attempt.
        var ready: Heap<TimedItem> = []
        /// Items that were handed out and are neither completed nor given back.
        var busy: Set<UInt64> = []
        /// The same for messages that were handed out behind another.
        var pipelined: Set<UInt64> = []
        /// Messages that may follow the one before them.
        var followers: Deque<UInt64> = []
        /// The last errors of the items that are reported.
        var failures = SortedMap<UInt64, String>()

        func isUnderWay(_ id: UInt64) -> Bool { pipelined.contains(id) || busy.contains(id) }

        /// - Returns: whether it was under way.
        @discardableResult
        mutating func takeBack(_ id: UInt64) -> Bool { pipelined.remove(id) != nil || busy.remove(id) != nil }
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

    init(_ table: WorkTable, effectsFrom start: Instant) {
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
        let queue = position(of: item)
        let last = lastItems[stream]
        // A message that an operator retries has arrived before, and later ones may wait for its acknowledgement.
        let isRetried = item.type == .message && item.id < (last ?? 0)
        if !isRetried {
            lastItems[stream] = item.id
            links[item.id] = (last, nil)
        }
        guard let last, !isRetried else { return queues[queue].ready.insert(TimedItem(time: start, id: item.id)) }
        links[last]?.next = item.id
        if queues[queue].isUnderWay(last) { allowFollower(of: last, in: queue) }
    }

    /// The open item before this one in its stream.
    func predecessor(of id: UInt64) -> UInt64? { links[id]?.previous }

    /// Nothing follows a message that has failed, as it would most likely be sent in vain.
    private mutating func allowFollower(of id: UInt64, in queue: Int) {
        guard queues[queue].queue.type == .message, attempts[id] == nil, let next = links[id]?.next else { return }
        queues[queue].followers.append(next)
    }

    /// The item is completed, cancelled or parked: the next one in its stream can start.
    mutating func end(_ item: WorkItem) {
        let queue = position(of: item)
        queues[queue].takeBack(item.id)
        if !attempts.isEmpty, attempts.removeValue(forKey: item.id) != nil { queues[queue].failures[item.id] = nil }
        answers[item.id] = nil
        if !unreadableTimers.isEmpty { unreadableTimers.remove(item.id) }
        if !retried.isEmpty { retried.remove(item.id) }
        guard item.due == nil else { return }
        changedFlows.append(item.order.flow ?? 0)
        guard let (previous, next) = links.removeValue(forKey: item.id) else { return }
        if let previous { links[previous]?.next = next }
        if let next {
            links[next]?.previous = previous
            guard previous == nil, !queues[queue].isUnderWay(next) else { return }
            queues[queue].ready.insert(TimedItem(time: .min, id: next))
        } else if let stream = Stream(item) {
            lastItems[stream] = previous
        }
    }

    /// The attempt failed: it is repeated after `pause`, or after the item before it.
    mutating func giveBack(_ item: WorkItem, because reason: String, at now: Instant, pause: Span) {
        let queue = position(of: item)
        guard queues[queue].takeBack(item.id), predecessor(of: item.id) == nil else { return }
        let count = attempts(of: item.id).count + 1
        attempts[item.id] = FailedAttempts(count: count, reason: reason)
        if count >= Self.attemptsReported { queues[queue].failures[item.id] = reason }
        queues[queue].ready.insert(TimedItem(time: (now + pause).nanoseconds, id: item.id))
    }

    func attempts(of item: UInt64) -> FailedAttempts { attempts[item] ?? FailedAttempts() }

    /// As `Backlog.failure`.
    func failure(in queue: WorkQueue) -> String? {
        isPaused(queue) ? nil : queues.first { $0.queue == queue }?.failures.first?.value
    }

    /// The timers that are reported to operators, by number.
    func failingTimers(from first: UInt64, limit: Int) -> [UInt64] {
        queues[0].failures.elements(from: first).prefix(limit).map(\.key)
    }

    private func isPaused(_ queue: WorkQueue) -> Bool {
        queue.type == .effect && suspended.handlers.contains(queue.target)
    }

    /// Returns the due items, which are under way from now on.
    mutating func take(
        from table: WorkTable, at now: Instant, _ wall: WallTime, except suspended: SuspendedWork
    ) -> [WorkItem] {
        if suspended.timersBefore != self.suspended.timersBefore { nextTimer = TimedItem(time: .min) }
        self.suspended = suspended
        var result = takeTimers(from: table, at: wall)
        for queue in queues.indices where !isPaused(queues[queue].queue) {
            while queues[queue].busy.count < Self.busyMax, let first = queues[queue].ready.min,
                first.time <= now.nanoseconds
            {
                queues[queue].ready.removeMin()
                guard let item = table[first.id], item.parked == nil, !queues[queue].isUnderWay(item.id) else {
                    continue
                }
                queues[queue].busy.insert(item.id)
                result.append(item)
                allowFollower(of: item.id, in: queue)
            }
            while queues[queue].pipelined.count < Self.pipelinedMax, let id = queues[queue].followers.popFirst() {
                guard let previous = predecessor(of: id), queues[queue].isUnderWay(previous),
                    !queues[queue].isUnderWay(id), let item = table[id]
                else { continue }
                queues[queue].pipelined.insert(id)
                result.append(item)
                allowFollower(of: id, in: queue)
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
