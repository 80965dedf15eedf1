import DequeModule
import HeapModule
package import HoldfastEntities
import HoldfastJSON
package import HoldfastPrimitives

/// A message to another entity, a timer or an effect. Part of the shard's replicated state from the entry that creates
/// it to the entry that completes it.
package struct WorkItem: Codable, Hashable, Sendable {
    /// Ascending, and never reused.
    package var id: UInt64
    /// The entity that created it.
    package var entity: String
    package var order: Action
    /// The time of the decision, in milliseconds since 1970.
    package var since: Int64
    /// When a timer is due.
    package var due: Int64?
    /// Why it waits for an operator.
    package var parked: String?
}

extension WorkItem {
    /// Items by number, as a checkpoint stores them. Written directly, as each checkpoint has all items and there may
    /// be thousands.
    static func json(of items: some Collection<WorkItem>) -> JSONText {
        JSONText(
            checked: JSON.array(items.sorted { $0.id < $1.id }) { json, item in
                json.object { json in
                    json.member("id", item.id)
                    json.member("entity", item.entity)
                    json.object("order") { item.order.write(to: &$0) }
                    json.member("since", item.since)
                    if let due = item.due { json.member("due", due) }
                    if let parked = item.parked { json.member("parked", parked) }
                }
            })
    }

    static func list(from json: JSONText) throws(JSONError) -> [WorkItem] {
        try JSON.read(json.bytes) { json in
            try json.elements().map { json in
                WorkItem(
                    id: try json.member("id").uint64(), entity: try json.member("entity").string(),
                    order: try Action(json: json.member("order")),
                    since: try json.member("since").int64(), due: try json.optionalMember("due")?.int64(),
                    parked: try json.optionalMember("parked")?.string())
            }
        }
    }
}

/// The type's name for operators.
package enum WorkType: String, CaseIterable, Sendable { case message, timer, effect }

extension WorkItem {
    package var type: WorkType {
        switch order {
        case .tell: .message
        case .timer: .timer
        default: .effect
        }
    }

    /// Since when it waits: since its decision, or since it is due.
    var waitingSince: WallTime { WallTime(milliseconds: due ?? since) }
}

/// A timer's entity and name, which are unique.
struct TimerKey: Hashable, Sendable {
    var entity: String
    var name: String

    init(entity: String, name: String) {
        self.entity = entity
        self.name = name
    }

    /// The key of a timer that is set or cancelled; nil for other actions.
    init?(_ action: Action, of entity: [UInt8]) {
        switch action {
        case .timer(let order): name = order.name
        case .cancel(let name): self.name = name
        default: return nil
        }
        self.entity = String(decoding: entity, as: UTF8.self)
    }

    init?(_ item: WorkItem) {
        guard case .timer(let order) = item.order else { return nil }
        (entity, name) = (item.entity, order.name)
    }
}

/// Messages of a shard whose numbers are acknowledged together. Messages to one kind are spread over a few lanes by
/// entity id, so that a receiver that does not answer delays few others.
struct MessageChannel: Hashable, Sendable {
    var kind: String
    var slot: UInt64

    static let slots: UInt64 = 8

    init(of message: EntityMessage) {
        kind = message.kind
        slot = Checksum.xxh64(Array(message.id.utf8)) % Self.slots
    }

    /// The client id that the receiving shard uses for the lane.
    func client(of shard: ShardID) -> UInt64 {
        Checksum.xxh64(Array("\(shard) \(kind) \(slot)".utf8), seed: 0x6C61_6E65)
    }
}

extension SessionRequest {
    /// The `opened` of a lane's session. Shards never forget these sessions, and clients cannot use it.
    package static let channelEpoch = Int64.min + 1
    package var isFromShard: Bool { opened == Self.channelEpoch }
}

/// A shard's open messages, timers and effects. Depends on the log alone, so it is equal on every replica.
struct WorkTable: Sendable {
    private(set) var items: [UInt64: WorkItem] = [:]
    private var counts: [WorkType: WorkCount] = [:]
    /// The next item's number.
    private(set) var next: UInt64 = 1
    /// A hash of the id of the cluster that assigned the newest numbers; 0 before the first.
    private(set) var lineage: UInt64 = 0
    private var timers: [TimerKey: UInt64] = [:]
    /// Open messages by lane, in the order of their numbers.
    private var channels: [MessageChannel: Deque<UInt64>] = [:]

    init(items: [WorkItem] = [], next: UInt64 = 1, lineage: UInt64 = 0) {
        self.next = next
        self.lineage = lineage
        for item in items.sorted(by: { $0.id < $1.id }) { insert(item) }
    }

    /// The part for a checkpoint. The rest can be computed, and keeping a reference to it would cause a copy at the
    /// next change.
    var content: WorkTable {
        var content = WorkTable(next: next, lineage: lineage)
        content.items = items
        return content
    }

    /// Applies the actions of an entry of `entity`.
    /// - Parameter changed: called with new or repeated items.
    /// - Parameter ended: called with completed, cancelled or parked items.
    mutating func apply(
        _ actions: [Action], of entity: [UInt8], at now: WallTime, changed: (WorkItem) -> Void,
        ended: (WorkItem) -> Void
    ) {
        for action in actions {
            switch action {
            case .tell, .perform: changed(add(action, of: entity, at: now))
            case .timer(let order):
                if let old = removeTimer(order.name, of: entity) { ended(old) }
                changed(add(action, of: entity, at: now, due: Self.sum(now.milliseconds, order.after)))
            case .cancel(let name): if let old = removeTimer(name, of: entity) { ended(old) }
            case .done(let numbers):
                for number in numbers {
                    guard let item = items[number] else { continue }
                    ended(item)
                    if let again = rearmed(item, at: now) {
                        set(again)
                        changed(again)
                    } else {
                        remove(item)
                    }
                }
            case .park(let parked):
                guard var item = items[parked.work] else { continue }
                ended(item)
                item.parked = parked.reason
                set(item)
            case .retry(let number):
                guard var item = items[number], item.parked != nil else { continue }
                item.parked = nil
                set(item)
                changed(item)
            case .drop(let number):
                guard let item = items[number] else { continue }
                remove(item)
                ended(item)
            case .lineage(let lineage):
                self.lineage = lineage
                next &+= 1 << 32
            case .erase, .quarantine, .release: break
            }
        }
    }

    /// Skips the numbers that erased entries used.
    mutating func skip(_ count: Int) { next &+= UInt64(count) }

    /// Removes all items of the entities that `isErased` names.
    mutating func removeAll(where isErased: (String) -> Bool, ended: (WorkItem) -> Void) {
        for item in items.values.filter({ isErased($0.entity) }).sorted(by: { $0.id < $1.id }) {
            remove(item)
            ended(item)
        }
    }

    /// The next time of a repeating timer: missed runs are done once, and the rhythm stays the same.
    private func rearmed(_ item: WorkItem, at now: WallTime) -> WorkItem? {
        guard case .timer(let order) = item.order, let every = order.every, every > 0, let due = item.due else {
            return nil
        }
        let late = now.milliseconds.subtractingReportingOverflow(due)
        let missed = late.overflow ? 0 : max(0, late.partialValue) / every
        let (span, isOverflow) = (missed &+ 1).multipliedReportingOverflow(by: every)
        var again = item
        again.due = isOverflow ? .max : Self.sum(due, span)
        return again
    }

    private mutating func add(_ order: Action, of entity: [UInt8], at now: WallTime, due: Int64? = nil) -> WorkItem {
        let item = WorkItem(
            id: next, entity: String(decoding: entity, as: UTF8.self), order: order, since: now.milliseconds, due: due)
        next &+= 1
        insert(item)
        return item
    }

    private mutating func insert(_ item: WorkItem) {
        set(item)
        switch item.order {
        case .tell(let message): channels[MessageChannel(of: message), default: []].append(item.id)
        case .timer(let order): timers[TimerKey(entity: item.entity, name: order.name)] = item.id
        default: break
        }
    }

    private mutating func remove(_ item: WorkItem) {
        items[item.id] = nil
        counts[item.type]!.remove(item)
        switch item.order {
        case .tell(let message):
            let channel = MessageChannel(of: message)
            // It is nearly always the first.
            if let place = channels[channel]?.firstIndex(of: item.id) { channels[channel]!.remove(at: place) }
            if channels[channel]?.isEmpty == true { channels[channel] = nil }
        case .timer(let order): timers[TimerKey(entity: item.entity, name: order.name)] = nil
        default: break
        }
    }

    /// Adds or replaces an item.
    private mutating func set(_ item: WorkItem) {
        if let old = items.updateValue(item, forKey: item.id) { counts[old.type]!.remove(old) }
        counts[item.type, default: WorkCount()].add(item, among: items)
    }

    /// The number of items of this type; nil if there never were any.
    mutating func summary(of type: WorkType) -> WorkSummary? { counts[type]?.summary(among: items) }

    func timer(_ key: TimerKey) -> WorkItem? { timers[key].flatMap { items[$0] } }

    private mutating func removeTimer(_ name: String, of entity: [UInt8]) -> WorkItem? {
        guard !timers.isEmpty,
            let item = timer(TimerKey(entity: String(decoding: entity, as: UTF8.self), name: name))
        else { return nil }
        remove(item)
        return item
    }

    /// Every message of the lane below this number is completed, so the receiver may forget its answers.
    func acknowledgedBelow(_ channel: MessageChannel, for number: UInt64) -> UInt64 {
        channels[channel]?.first ?? number
    }

    /// Saturates.
    private static func sum(_ left: Int64, _ right: Int64) -> Int64 {
        let (sum, isOverflow) = left.addingReportingOverflow(right)
        return isOverflow ? (right < 0 ? .min : .max) : sum
    }
}

/// How many work items of one type a shard has, for operators.
package struct WorkSummary: Hashable, Sendable {
    /// Items that proceed by themselves.
    package var waiting: Int
    /// Items that wait for an operator.
    package var parked: Int
    /// Since when the oldest of `waiting` waits: since its decision, or, for a timer, since it is due.
    package var oldest: WallTime?
}

/// Updates a `WorkSummary` with every change, as there may be too many items to count them on demand.
struct WorkCount: Sendable {
    private var waiting = 0
    private var parked = 0
    /// Waiting items by time. Finished ones stay until they reach the top, or until they outnumber the others.
    private var times: Heap<Waiting> = []

    private struct Waiting: Comparable, Sendable {
        var since: WallTime
        var id: UInt64

        static func < (left: Waiting, right: Waiting) -> Bool { (left.since, left.id) < (right.since, right.id) }

        func isCurrent(among items: [UInt64: WorkItem]) -> Bool {
            guard let item = items[id] else { return false }
            return item.parked == nil && item.waitingSince == since
        }
    }

    /// - Parameter items: all items, including this one.
    mutating func add(_ item: WorkItem, among items: [UInt64: WorkItem]) {
        guard item.parked == nil else { return parked += 1 }
        waiting += 1
        if times.count > 2 * waiting + 64 { times = Heap(times.unordered.filter { $0.isCurrent(among: items) }) }
        times.insert(Waiting(since: item.waitingSince, id: item.id))
    }

    mutating func remove(_ item: WorkItem) {
        if item.parked == nil { waiting -= 1 } else { parked -= 1 }
    }

    mutating func summary(among items: [UInt64: WorkItem]) -> WorkSummary {
        while let first = times.min, !first.isCurrent(among: items) { times.removeMin() }
        return WorkSummary(waiting: waiting, parked: parked, oldest: times.min?.since)
    }
}
