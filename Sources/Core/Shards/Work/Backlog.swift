import HoldfastEntities
import HoldfastPrimitives

/// A part of a shard's work with its own bound, independent of the others: its messages to one kind, its effects for
/// one handler, or its timers.
package struct WorkQueue: Hashable, Sendable, CustomStringConvertible {
    package var type: WorkType
    /// The receiving kind or the handler; empty for timers.
    package var target: String

    static var timers: WorkQueue { WorkQueue(type: .timer, target: "") }

    package var description: String {
        switch type {
        case .message: "messages to the kind “\(target)”"
        case .effect: "effects for the handler “\(target)”"
        case .timer: "timers"
        }
    }
}

extension Action {
    /// The queue that an action of a decision changes.
    var queue: WorkQueue {
        switch self {
        case .tell(let message): WorkQueue(type: .message, target: message.kind)
        case .perform(let order): WorkQueue(type: .effect, target: order.effect)
        default: .timers
        }
    }
}

/// How full a queue is, for operators.
package struct Backlog: Hashable, Sendable {
    package var queue: WorkQueue
    /// Open items, including parked ones.
    package var count: Int
    package var limit: Int
    /// The last error of the oldest item that keeps failing; nil if there is none, or if the handler is paused.
    package var failure: String?
}

extension ShardMachine {
    /// The queues that have had items since this replica started.
    package mutating func backlogs() -> [Backlog] {
        work.queues.map {
            Backlog(
                queue: $0.queue, count: $0.count, limit: limit(of: $0.queue),
                failure: schedule?.failure(in: $0.queue))
        }
    }

    @inline(__always)
    private func limit(of queue: WorkQueue) -> Int {
        guard queue.type == .timer else { return settings.workMax }
        return min(settings.timersMax, timersInMemoryMax)
    }

    /// Refuses a decision that adds to a full queue and leaves more waiting than before.
    mutating func checkRoom(for actions: [Action], of command: CommandRequest) throws(Failure) {
        // A timer or follow-up has no caller who could try again.
        guard command.work == nil, work.count >= min(settings.workMax, settings.timersMax, timersInMemoryMax) else {
            return
        }
        let growth = growth(by: actions, of: command.entity)
        guard growth.values.reduce(0, +) > 0 else { return }
        let isMessage = command.request?.isFromShard ?? false
        for queue in actions.lazy.map(\.queue) where growth[queue, default: 0] > 0 {
            let count = work[queue]?.count ?? 0
            let limit = limit(of: queue)
            // Messages that cause messages get twice the room: else a queue that callers filled could wait for itself.
            guard (isMessage && queue.type == .message ? count / 2 : count) >= limit else { continue }
            let advice =
                switch queue.type {
                case .message, .effect: "`outbox list` shows why they wait"
                case .timer where limit == timersInMemoryMax:
                    "The node has no memory for more timers. Give the nodes more memory, or try again when some timers have fired"
                case .timer: "Try again when some have fired or were cancelled"
                }
            throw Failure(
                .backlogFull,
                "this shard of “\(runtime.name)” holds \(count) \(queue), and the bound is \(limit); this attempt had no effect. "
                    + advice, retryAfterMilliseconds: 1_000)
        }
    }

    /// How many more items wait after a decision than before it.
    private mutating func growth(by actions: [Action], of entity: [UInt8]) -> [WorkQueue: Int] {
        var growth: [WorkQueue: Int] = [:]
        var isSet: [TimerKey: Bool] = [:]
        for action in actions {
            guard let key = TimerKey(action, of: entity) else {
                growth[action.queue, default: 0] += 1
                continue
            }
            let willBeSet = if case .timer = action { true } else { false }
            let wasSet = isSet.updateValue(willBeSet, forKey: key) ?? (newestTimer(key) != nil)
            growth[.timers, default: 0] += (willBeSet ? 1 : 0) - (wasSet ? 1 : 0)
        }
        return growth
    }
}
