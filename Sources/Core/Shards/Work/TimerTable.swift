import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives

/// A timer that is not parked, in 48 bytes. A node may hold millions, so a `WorkItem` is only made while one is used.
struct CompactTimer: Sendable {
    fileprivate let entity: String
    fileprivate let since: Int64
    fileprivate let due: Int64
    fileprivate let after: Int64
    fileprivate let template: TimerTemplates.Template

    func item(_ id: UInt64) -> WorkItem {
        var order = template.order
        order.after = after
        return WorkItem(id: id, entity: entity, order: .timer(order), since: since, due: due)
    }
}

/// Lets timers share their name, command and payload. Most kinds set the same few timers for all their entities, so it
/// only remembers the latest ones.
struct TimerTemplates: Sendable {
    fileprivate final class Template: Sendable {
        /// Each timer has its own `after`.
        let order: TimerOrder
        /// The timer that its memory is attributed to.
        let creator: UInt64

        init(_ order: TimerOrder, creator: UInt64) {
            self.order = order
            self.creator = creator
        }

        func fits(_ other: TimerOrder) -> Bool {
            order.payload == other.payload && order.name.hasSameBytes(as: other.name)
                && order.command.hasSameBytes(as: other.command) && order.every == other.every
                && order.schedule == other.schedule
        }
    }

    private var latest: [Template] = []
    private static let countMax = 8

    /// Nil for a message, an effect or a parked timer.
    mutating func compact(_ item: WorkItem) -> CompactTimer? {
        guard case .timer(let order) = item.order, let due = item.due, item.parked == nil else { return nil }
        let template = latest.last { $0.fits(order) } ?? add(order, of: item.id)
        return CompactTimer(entity: item.entity, since: item.since, due: due, after: order.after, template: template)
    }

    private mutating func add(_ order: TimerOrder, of creator: UInt64) -> Template {
        var order = order
        // The encoder's buffer has spare capacity.
        order.payload = JSONText(checked: order.payload.bytes.withUnsafeBytes { Array($0) })
        let template = Template(order, creator: creator)
        if latest.count == Self.countMax { latest.removeFirst() }
        latest.append(template)
        return template
    }
}

/// A shard's timers that are not parked, by their numbers.
struct TimerTable: Sendable {
    private var timers = SortedMap<UInt64, CompactTimer>()
    private var templates = TimerTemplates()
    /// An estimate, including the indexes of `WorkTable`.
    private(set) var memoryBytes = 0
    /// What they count for against the node's limit; see `ShardMemory.bytesPerTimer`.
    private(set) var chargedBytes = 0

    var count: Int { timers.count }

    subscript(id: UInt64) -> WorkItem? { timers[id]?.item(id) }

    /// Ascending.
    func items(from first: UInt64) -> some Sequence<WorkItem> {
        timers.elements(from: first).lazy.map { $0.value.item($0.key) }
    }

    mutating func insert(_ item: WorkItem) {
        guard let timer = templates.compact(item) else { return }
        timers[item.id] = timer
        account(for: timer, item.id, sign: 1)
    }

    mutating func remove(_ id: UInt64) {
        guard let timer = timers[id] else { return }
        timers[id] = nil
        account(for: timer, id, sign: -1)
    }

    private mutating func account(for timer: CompactTimer, _ id: UInt64, sign: Int) {
        // A string of up to 15 bytes needs no allocation.
        let entity = timer.entity.utf8.count > 15 ? 40 + timer.entity.utf8.count : 0
        let payload = timer.template.order.payload.bytes.count
        memoryBytes += sign * (136 + entity + (timer.template.creator == id ? 192 + payload : 0))
        chargedBytes += sign * (ShardMemory.bytesPerTimer + entity + payload)
    }
}
