import DequeModule
package import HoldfastEntities
import HoldfastJSON
package import HoldfastPrimitives

/// A message to another entity, a timer or an effect. Part of the shard's replicated state from the entry that creates
/// it to the entry that completes it.
///
/// An immutable class, as tables and schedules pass items around, and a copy would count the references to all parts.
package final class WorkItem: Codable, Hashable, Sendable {
    /// Ascending, and never reused.
    package let id: UInt64
    /// The entity that created it.
    package let entity: String
    package let order: Action
    /// The time of the decision, in milliseconds since 1970.
    package let since: Int64
    /// When a timer is due.
    package let due: Int64?
    /// Why it waits for an operator.
    package let parked: String?

    init(id: UInt64, entity: String, order: Action, since: Int64, due: Int64?, parked: String? = nil) {
        self.id = id
        self.entity = entity
        self.order = order
        self.since = since
        self.due = due
        self.parked = parked
    }

    fileprivate func with(due: Int64?, parked: String?) -> WorkItem {
        WorkItem(id: id, entity: entity, order: order, since: since, due: due, parked: parked)
    }

    package static func == (left: WorkItem, right: WorkItem) -> Bool {
        left.entity.hasSameBytes(as: right.entity)
            && (left.id, left.order, left.since, left.due, left.parked)
                == (right.id, right.order, right.since, right.due, right.parked)
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(id) }
}

extension WorkItem {
    /// The item as a checkpoint stores it. Written directly, which is several times faster than `Codable`.
    package var json: [UInt8] { Array(Self.json(of: [self]).bytes.dropFirst().dropLast()) }

    package convenience init(json: [UInt8]) throws(MalformedBytes) {
        let item: WorkItem
        do throws(JSONError) { item = try JSON.read(json) { try WorkItem(reading: $0) } } catch {
            throw MalformedBytes("a message, timer or effect cannot be read: \(error)")
        }
        self.init(
            id: item.id, entity: item.entity, order: item.order, since: item.since, due: item.due, parked: item.parked)
    }

    static func json(of items: [WorkItem]) -> JSONText {
        JSONText(
            checked: JSON.array(items) { json, item in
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
        var items: [WorkItem] = []
        try JSON.read(json.bytes) { json in try json.forEachElement { items.append(try WorkItem(reading: $0)) } }
        return items
    }

    private convenience init(reading json: JSONReader) throws {
        self.init(
            id: try json.member("id").uint64(), entity: try json.member("entity").string(),
            order: try Action(json: json.member("order")), since: try json.member("since").int64(),
            due: try json.optionalMember("due")?.int64(), parked: try json.optionalMember("parked")?.string())
        guard order.isNewWork else { throw MalformedBytes("item \(id) is no message, timer or effect") }
    }
}

/// The type's name for operators.
package enum WorkType: String, CaseIterable, Sendable { case message, timer, effect }

extension WorkItem {
    package var type: WorkType { order.queue.type }

    /// Since when it waits: since its decision, or since it is due.
    var waitingSince: TimedItem { TimedItem(time: due ?? since, id: id) }
}

/// An item's number, ordered by a time.
struct TimedItem: Comparable, Sendable {
    var time: Int64
    var id: UInt64 = 0

    static func < (left: TimedItem, right: TimedItem) -> Bool {
        left.time == right.time ? left.id < right.id : left.time < right.time
    }
}

/// A timer's entity and name, whose bytes are unique.
struct TimerKey: Hashable, Comparable, Sendable {
    var entity: String
    var name: String

    /// Whether the texts are equal in Unicode's sense, as “é” is with one code point and with two.
    func isEquivalent(to other: TimerKey) -> Bool { entity == other.entity && name == other.name }

    static func == (left: TimerKey, right: TimerKey) -> Bool {
        left.entity.hasSameBytes(as: right.entity) && left.name.hasSameBytes(as: right.name)
    }

    /// Equivalent keys are in the order of their bytes.
    static func < (left: TimerKey, right: TimerKey) -> Bool {
        guard left.entity == right.entity else { return left.entity < right.entity }
        guard left.name == right.name else { return left.name < right.name }
        return left.entity.hasSameBytes(as: right.entity)
            ? left.name.utf8.lexicographicallyPrecedes(right.name.utf8)
            : left.entity.utf8.lexicographicallyPrecedes(right.entity.utf8)
    }
}

extension Action {
    var changesTimer: Bool {
        switch self {
        case .timer, .cancel: true
        default: false
        }
    }
}

extension TimerKey {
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
        entity = item.entity
        name = order.name
    }
}

/// Messages of a shard whose numbers are acknowledged together. Messages to one kind are spread over a few channels by
/// entity id, so that a receiver that does not answer delays few others.
struct MessageChannel: Hashable, Sendable {
    var kind: String
    var slot: Int

    static let slots = 8

    /// Inlined, so that the caller need not copy the message.
    @inline(__always)
    init(of message: EntityMessage) { self.init(kind: message.kind, id: message.id) }

    @inline(__always)
    init(kind: String, id: String) {
        self.kind = kind
        var id = id
        slot = Int(id.withUTF8 { Checksum.xxh64(UnsafeRawBufferPointer($0), seed: 0) } % UInt64(Self.slots))
    }

    /// The client id that the receiving shard uses for the channel.
    func client(of shard: ShardID) -> UInt64 {
        var name = "\(shard) \(kind) \(slot)"
        return name.withUTF8 { Checksum.xxh64(UnsafeRawBufferPointer($0), seed: 0x6C61_6E65) }
    }
}

extension SessionRequest {
    /// The `opened` of a channel's session. Shards never forget these sessions, and clients cannot use it.
    package static let channelEpoch = Int64.min + 1
    package var isFromShard: Bool { opened == Self.channelEpoch }
}

extension RequestID {
    var isFromShard: Bool { if case .session(let request) = self { request.isFromShard } else { false } }
}

/// A shard's open messages, timers and effects. Depends on the log alone, so it is equal on every replica.
///
/// It may have a million timers, so commands, checkpoints and a new owner use its indexes and never visit all items.
struct WorkTable: Sendable {
    /// Messages, effects and parked timers.
    private var outbox = SortedMap<UInt64, WorkItem>()
    private(set) var timers = TimerTable()
    /// The next item's number.
    private(set) var next: UInt64
    /// A hash of the id of the cluster that assigned the newest numbers; 0 before the first.
    private(set) var clusterHash: UInt64
    /// The flows from which an operator has dropped a message or effect, oldest drop first. Only callers who wait are
    /// told of them. No decision may depend on them, because a checkpoint of release 0.6 lacks them.
    private(set) var droppedFlows: [UInt64]
    /// Operators drop items one at a time, and every checkpoint contains the whole list.
    private static let droppedFlowsMax = 1_024
    /// A program has few, so they are searched one by one.
    private(set) var queues: [QueuedItems] = []
    private var timersByName = SortedMap<NameKey, Void>()
    /// A Bloom filter of the names that timers have had, even in proposals. Each command of a ledger looks for the
    /// timer of its window, and this spares it the search in a shard that has only the timers of holds.
    private var timerNames: UInt64 = 0
    private var byEntity = SortedMap<EntityKey, Void>()
    /// The key of the hashes in `byEntity`: that of the shard's erasures, which know only the hash.
    private var pepper: UniqueID
    /// The index that will replace `byEntity`. So far it has the items whose numbers are below `end`.
    private var nextIndex: (pepper: UniqueID, end: UInt64, byEntity: SortedMap<EntityKey, Void>)?
    /// The journal has a row for each item below this number. 0 while checkpoints keep the items in their meta value.
    private var storedBelow: UInt64 = 0
    /// The rows that are out of date.
    private var outdated: Set<UInt64> = []

    struct QueuedItems: Sendable {
        let queue: WorkQueue
        /// Items that proceed by themselves.
        var waiting = SortedMap<TimedItem, Void>()
        var parked = 0
        /// Open messages by the slot of their `MessageChannel`, in the order of their numbers.
        var channels = [Deque<UInt64>](repeating: [], count: MessageChannel.slots)

        var count: Int { waiting.count + parked }
    }

    private struct NameKey: Comparable, Sendable {
        /// Of the `TimerKey`. Equivalent keys have the same hash.
        var hash: Int
        var id: UInt64

        static func < (left: NameKey, right: NameKey) -> Bool {
            left.hash == right.hash ? left.id < right.id : left.hash < right.hash
        }
    }

    private struct EntityKey: Comparable, Sendable {
        var hash: UInt64
        /// 0 if it is unknown; `timer` for a timer.
        var flow: UInt64
        var id: UInt64

        static var timer: UInt64 { .max }

        static func < (left: EntityKey, right: EntityKey) -> Bool {
            left.hash == right.hash ? (left.flow, left.id) < (right.flow, right.id) : left.hash < right.hash
        }
    }

    /// - Parameter rows: the journal's, for the same checkpoint.
    init(_ stored: StoredWork, rows: WorkList, pepper: UniqueID?) throws(MalformedBytes) {
        guard rows.count == (stored.rows ?? 0) else {
            throw MalformedBytes(
                "the checkpoint has \(rows.count) of its \(stored.rows ?? 0) messages, timers and effects")
        }
        next = stored.next
        clusterHash = stored.clusterHash
        droppedFlows = stored.droppedFlows
        // A key with equal halves would give every entity the same hash.
        self.pepper = pepper ?? UniqueID(high: 0, low: 1)
        for item in (stored.rows == nil ? WorkList(stored.items) : rows).ascending { insert(item) }
        if stored.rows != nil { storedBelow = next }
    }

    /// Adds the rows that changed since the last call to a checkpoint.
    mutating func store(in checkpoint: inout ShardCheckpoint) -> StoredWork {
        for id in outdated.sorted() {
            if let item = self[id] { checkpoint.work.append(item) } else { checkpoint.workRemoved.append(id) }
        }
        checkpoint.work += items(from: storedBelow)
        storedBelow = next
        outdated = []
        return StoredWork(next: next, clusterHash: clusterHash, rows: count, droppedFlows: droppedFlows)
    }

    // MARK: Reading

    var count: Int { outbox.count + timers.count }

    subscript(id: UInt64) -> WorkItem? { outbox[id] ?? timers[id] }
    subscript(queue: WorkQueue) -> QueuedItems? { queues.first { $0.queue == queue } }

    func timer(_ key: TimerKey) -> WorkItem? { firstTimer(hashedLike: key) { $0 == key } }

    @inline(__always)
    func mayHaveTimer(named name: String) -> Bool { timerNames & Self.filterBit(of: name) != 0 }

    mutating func expectTimer(named name: String) { timerNames |= Self.filterBit(of: name) }

    private static func filterBit(of name: String) -> UInt64 { 1 << ((name.utf8.first ?? 0) % 64) }

    @inline(__always)
    private func firstTimer(hashedLike key: TimerKey, where isWanted: (TimerKey) -> Bool) -> WorkItem? {
        guard timersByName.count > 0 else { return nil }
        let hash = key.hashValue
        for (name, _) in timersByName.elements(from: NameKey(hash: hash, id: 0)) {
            guard name.hash == hash else { break }
            if let item = self[name.id], TimerKey(item).map(isWanted) == true { return item }
        }
        return nil
    }

    /// For entries without `Action.compareBytes`. Of several equivalent timers, every release takes the first one that is
    /// not before the key, or else the last one.
    private func timer(equivalentTo key: TimerKey) -> WorkItem? {
        var found: [TimerKey] = []
        _ = firstTimer(hashedLike: key) { other in
            if other.isEquivalent(to: key) { found.append(other) }
            return false
        }
        found.sort()
        guard let chosen = found.first(where: { $0 >= key }) ?? found.last else { return nil }
        return timer(chosen)
    }

    /// Items in the order of their numbers.
    func items(_ filter: WorkFilter? = nil, from first: UInt64 = 0, isParkedOnly: Bool = false, limit: Int = .max)
        -> [WorkItem]
    {
        func page(_ items: some Sequence<WorkItem>) -> [WorkItem] {
            Array(items.lazy.filter { !isParkedOnly || $0.parked != nil }.prefix(limit))
        }
        func page(of entity: String, flow: UInt64) -> [WorkItem] {
            page(items(of: hash(of: entity), flows: flow...flow, from: first))
        }
        switch filter {
        case .timers(let entity): return page(of: entity, flow: EntityKey.timer)
        case .flow(let entity, let index):
            // Items whose flow is unknown may belong to any.
            let open = page(of: entity, flow: 0) + page(of: entity, flow: index.rawValue)
            return (open.first { $0.parked != nil } ?? open.first).map { [$0] } ?? []
        case .outbox, nil:
            var found = page(outbox.elements(from: first).lazy.map { $0.value })
            guard filter == nil, !isParkedOnly else { return found }
            found += page(timers.items(from: first))
            return page(found.sorted { $0.id < $1.id })
        }
    }

    func hasItems(of entity: [UInt8]) -> Bool {
        items(of: Erasure.hash(entity, pepper), flows: 0...EntityKey.timer).contains { _ in true }
    }

    /// The number of an entity's messages and effects that are not parked, or are about to be retried.
    func countUnderWay(of entity: String, isRetried: (UInt64) -> Bool) -> Int {
        items(of: hash(of: entity), flows: 0...EntityKey.timer - 1).count { $0.parked == nil || isRetried($0.id) }
    }

    func hasMessagesUnderWay(from entity: [UInt8]) -> Bool {
        items(of: Erasure.hash(entity, pepper), flows: 0...EntityKey.timer - 1).contains {
            $0.type == .message && $0.parked == nil
        }
    }

    private func items(of hash: UInt64, flows: ClosedRange<UInt64>, from first: UInt64 = 0) -> some Sequence<WorkItem> {
        byEntity.elements(from: EntityKey(hash: hash, flow: flows.lowerBound, id: first)).lazy
            .prefix { $0.key.hash == hash && $0.key.flow <= flows.upperBound }.compactMap { self[$0.key.id] }
    }

    private func hash(of entity: String) -> UInt64 { Self.hash(of: entity, pepper) }

    private static func hash(of entity: String, _ pepper: UniqueID) -> UInt64 {
        var entity = entity
        return entity.withUTF8 { Erasure.hash(UnsafeRawBufferPointer($0), pepper) }
    }

    private func nameKey(of item: WorkItem, _ order: TimerOrder) -> NameKey {
        NameKey(hash: TimerKey(entity: item.entity, name: order.name).hashValue, id: item.id)
    }

    private static func entityKey(of item: WorkItem, _ pepper: UniqueID) -> EntityKey {
        EntityKey(
            hash: hash(of: item.entity, pepper), flow: item.due == nil ? item.order.flow ?? 0 : EntityKey.timer,
            id: item.id)
    }

    /// The number of items of this type; nil if there never were any.
    func summary(of type: WorkType) -> WorkSummary? {
        let queues = queues.filter { $0.queue.type == type }
        guard !queues.isEmpty else { return nil }
        return WorkSummary(
            waiting: queues.reduce(0) { $0 + $1.waiting.count }, parked: queues.reduce(0) { $0 + $1.parked },
            oldest: queues.compactMap { $0.waiting.first?.key.time }.min().map { WallTime(milliseconds: $0) })
    }

    /// Every message of the channel below this number is completed, so the receiver may forget its answers.
    func acknowledgedBelow(_ channel: MessageChannel, for number: UInt64) -> UInt64 {
        self[WorkQueue(type: .message, target: channel.kind)]?.channels[channel.slot].first ?? number
    }

    // MARK: Following the log

    /// Applies the actions of an entry of `entity`.
    /// - Parameter changed: called with new or repeated items.
    /// - Parameter ended: called with completed, cancelled or parked items.
    mutating func apply(
        _ actions: [Action], of entity: [UInt8], in entry: LogIndex, at now: WallTime, changed: (WorkItem) -> Void,
        ended: (WorkItem) -> Void
    ) {
        let comparesBytes = if case .compareBytes? = actions.last { true } else { false }
        for var action in actions {
            switch action {
            case .tell, .perform:
                if action.flow == 0 { action.flow = entry.rawValue }
                changed(add(action, of: entity, at: now))
            case .timer(let order):
                if let old = removeTimer(order.name, of: entity, comparesBytes) { ended(old) }
                changed(add(action, of: entity, at: now, due: Self.sum(now.milliseconds, order.after)))
            case .cancel(let name): if let old = removeTimer(name, of: entity, comparesBytes) { ended(old) }
            case .done(let numbers):
                for number in numbers {
                    guard let item = self[number] else { continue }
                    ended(item)
                    if let again = rearmed(item, at: now) {
                        set(again)
                        changed(again)
                    } else {
                        remove(item)
                    }
                }
            case .park(let parked):
                guard let item = self[parked.work] else { continue }
                ended(item)
                set(item.with(due: item.due, parked: parked.reason))
            case .retry(let number):
                guard let item = self[number], item.parked != nil else { continue }
                let again = item.with(due: item.due, parked: nil)
                set(again)
                changed(again)
            case .drop(let number):
                guard let item = self[number] else { continue }
                if let flow = item.order.flow { droppedFlows = droppedFlows.suffix(Self.droppedFlowsMax - 1) + [flow] }
                remove(item)
                ended(item)
            case .restored(let hash):
                clusterHash = hash
                next &+= 1 << 32
            case .erase, .erasedKeys, .quarantine, .release, .compareBytes, .rememberKeys, .separateKeys: break
            }
        }
    }

    /// Skips the numbers that erased entries used.
    mutating func skip(_ count: Int) { next &+= UInt64(count) }

    /// Skips the numbers that entries lost in a recovery may have used, as receivers remember them.
    mutating func begin(epoch: UInt64) { next = max(next, epoch << 40) }

    /// Indexes up to `limit` more items by the hashes that erasures with this pepper use. The table can be read and
    /// changed between two calls.
    /// - Parameter limit: at least 1.
    /// - Returns: how many items it has indexed, and whether the index is complete.
    mutating func indexForErasures(by wanted: UniqueID, limit: Int) -> (count: Int, isComplete: Bool) {
        guard pepper != wanted else { return (0, true) }
        if nextIndex?.pepper != wanted { nextIndex = (wanted, 0, SortedMap()) }
        let page = items(from: nextIndex!.end, limit: limit)
        for item in page { nextIndex!.byEntity[Self.entityKey(of: item, wanted)] = () }
        if page.count == limit, let last = page.last, last.id < .max {
            // New items get higher numbers, so a later call finds them.
            nextIndex!.end = last.id + 1
            return (page.count, false)
        }
        pepper = wanted
        byEntity = nextIndex!.byEntity
        nextIndex = nil
        return (page.count, true)
    }

    /// Removes and returns the items of an erased entity.
    /// - Complexity: linear in the items that `indexForErasures` has not indexed yet.
    mutating func removeAll(of erasure: Erasure) -> [WorkItem] {
        // In pages, as a `WorkItem` takes several times the memory of a stored timer.
        while !indexForErasures(by: erasure.pepper, limit: 4_096).isComplete {}
        let erased = items(of: erasure.entity, flows: 0...EntityKey.timer).sorted { $0.id < $1.id }
        for item in erased { remove(item) }
        return erased
    }

    /// The next time of a repeating timer: missed runs fire once, and the phase stays the same.
    func rearmed(_ item: WorkItem, at now: WallTime) -> WorkItem? {
        guard case .timer(let order) = item.order, let every = order.every, every > 0, let due = item.due else {
            return nil
        }
        let late = now.milliseconds.subtractingReportingOverflow(due)
        let missed = late.overflow ? 0 : max(0, late.partialValue) / every
        let (span, isOverflow) = (missed &+ 1).multipliedReportingOverflow(by: every)
        return item.with(due: isOverflow ? .max : Self.sum(due, span), parked: item.parked)
    }

    private mutating func add(_ order: Action, of entity: [UInt8], at now: WallTime, due: Int64? = nil) -> WorkItem {
        let item = WorkItem(
            id: next, entity: String(decoding: entity, as: UTF8.self), order: order, since: now.milliseconds, due: due)
        next &+= 1
        insert(item)
        return item
    }

    private mutating func insert(_ item: WorkItem) {
        let queue = account(for: item, isOpen: true)
        byEntity[Self.entityKey(of: item, pepper)] = ()
        switch item.order {
        case .tell(let message): queues[queue].channels[MessageChannel(of: message).slot].append(item.id)
        case .timer(let order):
            timersByName[nameKey(of: item, order)] = ()
            expectTimer(named: order.name)
        default: break
        }
    }

    private mutating func remove(_ item: WorkItem) {
        let queue = account(for: item, isOpen: false)
        byEntity[Self.entityKey(of: item, pepper)] = nil
        if let next = nextIndex?.pepper { nextIndex!.byEntity[Self.entityKey(of: item, next)] = nil }
        switch item.order {
        case .tell(let message):
            let slot = MessageChannel(of: message).slot
            // It is nearly always the first.
            if queues[queue].channels[slot].first == item.id {
                queues[queue].channels[slot].removeFirst()
            } else if let offset = queues[queue].channels[slot].firstIndex(of: item.id) {
                queues[queue].channels[slot].remove(at: offset)
            }
        case .timer(let order): timersByName[nameKey(of: item, order)] = nil
        default: break
        }
    }

    /// Replaces an item by one that is due at another time, parked or retried.
    private mutating func set(_ item: WorkItem) {
        if let old = self[item.id] { account(for: old, isOpen: false) }
        account(for: item, isOpen: true)
    }

    /// Adds an item to its table and its queue, or removes it from them.
    /// - Returns: the queue's position.
    @discardableResult
    private mutating func account(for item: WorkItem, isOpen: Bool) -> Int {
        if item.id < storedBelow { outdated.insert(item.id) }
        let queue = item.order.queue
        if queue.type == .timer, item.due != nil, item.parked == nil {
            if isOpen { timers.insert(item) } else { timers.remove(item.id) }
        } else {
            outbox[item.id] = isOpen ? item : nil
        }
        let position = queues.firstIndex { $0.queue == queue } ?? queues.count
        if position == queues.count { queues.append(QueuedItems(queue: queue)) }
        if item.parked == nil {
            queues[position].waiting[item.waitingSince] = isOpen ? () : nil
        } else {
            queues[position].parked += isOpen ? 1 : -1
        }
        return position
    }

    private mutating func removeTimer(_ name: String, of entity: [UInt8], _ comparesBytes: Bool) -> WorkItem? {
        let key = TimerKey(entity: String(decoding: entity, as: UTF8.self), name: name)
        let item = comparesBytes ? timer(key) : timer(equivalentTo: key)
        if let item { remove(item) }
        return item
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

/// The shard's work in a checkpoint's meta value.
struct StoredWork: Sendable {
    var next: UInt64 = 1
    var clusterHash: UInt64 = 0
    /// All items, below format floor 3.
    var items: [WorkItem] = []
    /// From floor 3 on: the number of items in the journal's table, so that a missing row is noticed.
    var rows: Int?
    var droppedFlows: [UInt64] = []
}
