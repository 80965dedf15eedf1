import HoldfastEntities
import HoldfastJSON

/// Bytes of a state's JSON.
enum StateSize {
    /// Up to here every command checks the whole state.
    static let small = 1 << 10
    /// The default of `ShardSettings.stateBytesMax`.
    static let max = 16 << 20
    /// Safely below the gigabyte at which SQLite refuses a row.
    static let rowMax = 512 << 20

    static func exceeded(_ bytes: Int, limit: Int) -> Unreadable {
        let remedy = limit < rowMax ? ", or raise `state-bytes-max`" : ""
        return Unreadable(
            reason:
                "it takes about \(bytes) bytes as JSON, and at most \(limit) fit; split it into several entities\(remedy)"
        )
    }
}

/// A state that may be large: a storable state, and the events since.
///
/// Successive values share one `History`, which applies events in place, so a command does not copy the state's
/// collections. Not thread-safe: only the result of `detached` may leave the shard's thread.
final class GrowingValue<E: Entity>: EntityValue, @unchecked Sendable {
    private var history: History<E>
    /// How many of the history's runs lead to this state.
    private var count: Int
    /// The size of its JSON, once a command was refused at the limit.
    private var bytesAtLimit: Int?

    private init(_ history: History<E>) {
        self.history = history
        count = history.runs.count
    }
    convenience init(_ start: TypedValue<E>) { self.init(History(start)) }

    var bytes: Int { history.start.bytes + history.eventBytes }
    /// A history has up to three states.
    var memoryBytes: Int { 3 * history.start.memoryBytes + 96 * history.runs.count + 5 * history.eventBytes }
    var isMeasured: Bool { false }

    private var kind: TypedKind<E> { history.start.kind }
    private var entity: E { history.state(after: count) }

    /// Drops later events, such as those of a decision that was not logged.
    private func branch() { if count < history.runs.count { history = history.prefix(count) } }

    func decide(command name: String, payload: [UInt8], in context: Context, bytesMax: Int) -> Decided {
        branch()
        do throws(Failure) {
            // A statement of its own, so that no reference to the state is left when the events are applied.
            let decision = try kind.decision(of: name, payload, on: entity, in: context)
            return try kind.record(decision, of: name, on: self, bytesMax: bytesMax)
        } catch {
            return .failed(error)
        }
    }

    func decision(of name: String, payload: [UInt8], in context: Context) throws(Failure) -> UnappliedDecision {
        branch()
        return try kind.decision(of: name, payload, on: entity, in: context)
    }

    func record(_ decision: UnappliedDecision, of name: String, bytesMax: Int) throws(Failure) -> Decided {
        try kind.record(decision, of: name, on: self, bytesMax: bytesMax)
    }

    func answer(query name: String, payload: [UInt8]) throws(Failure) -> [UInt8] {
        try kind.answer(to: name, payload, on: entity)
    }

    func applying(_ run: EventRun) throws(Unreadable) -> (value: any EntityValue, count: Int) {
        branch()
        if history.eventBytes > history.eventBytesMax {
            history.eventBytesMax = 2 * history.eventBytes
            if let start = try? kind.verified(entity, kind.encode(state: entity)) {
                history = History(start)
                count = 0
            }
        }
        let events = try history.append(run)
        return (GrowingValue(history), events)
    }

    func encoded() throws(Unreadable) -> [UInt8] { try kind.encode(state: entity) }

    /// Checks only an excerpt of a large state; `substitute` covers what that misses. If the excerpt fails, the whole
    /// state is checked, as a type may read its parts differently than it writes them.
    func checked(after previous: any EntityValue, bytesMax: Int) throws(Unreadable) -> any EntityValue {
        let (events, isLarge) = (history.runs[count - 1].events, history.start.bytes > StateSize.small)
        let grown = count == 1 ? nil : previous as? GrowingValue
        let maySkip = isLarge && bytes <= bytesMax && grown?.bytesAtLimit == nil
        if maySkip, JSON.isExcerptStorable(of: entity, changedBy: events) { return self }
        func growth() -> Int? {
            isLarge ? JSON.growth(of: entity, from: history.state(after: count - 1), by: events) : nil
        }
        // Measuring a full state takes long, and callers may repeat a refused command often.
        var before = count == 1 && isLarge ? history.start.bytes : grown?.bytesAtLimit
        if let before, let growth = growth(), before + growth > bytesMax {
            throw StateSize.exceeded(before + growth, limit: bytesMax)
        }
        let json: [UInt8]
        do {
            json = try kind.encode(state: entity)
            if json.count <= bytesMax { return try kind.verified(entity, json) }
        } catch {
            // A flaw that was missed earlier must not block the entity.
            guard maySkip, (try? kind.states.decode(previous.encoded())) == nil else { throw error }
            return self
        }
        if before == nil { before = growth().map { json.count - $0 } ?? (try? previous.encoded().count) ?? 0 }
        guard json.count > before! else { return try kind.verified(entity, json) }
        grown?.bytesAtLimit = before
        throw StateSize.exceeded(json.count, limit: bytesMax)
    }

    func detached() -> any EntityValue {
        // Every checkpoint passes here, which bounds the events that a later read has to catch up on.
        history.earlier = (entity, count)
        return GrowingValue(history.prefix(count))
    }

    func substitute() -> (state: [UInt8], events: [EventRun])? {
        (try? history.start.encoded()).map { ($0, Array(history.runs[..<count])) }
    }
}

/// A storable state and the events since, with the resulting state at two positions.
private final class History<E: Entity> {
    let start: TypedValue<E>
    private(set) var runs: [EventRun] = []
    private(set) var eventBytes = 0
    /// Beyond it a new history begins. That needs a check of the whole state, which these events amortize.
    var eventBytesMax: Int
    private var newest: E
    /// Follows the committed state on demand, while an owner's proposals are ahead of it.
    var earlier: (state: E, count: Int)

    init(_ start: TypedValue<E>) {
        self.start = start
        eventBytesMax = 2 * (start.bytes + StateSize.small)
        newest = start.entity
        earlier = (start.entity, 0)
    }

    func append(_ run: EventRun) throws(Unreadable) -> Int {
        let count = try start.kind.apply(run, to: &newest)
        runs.append(run)
        eventBytes += run.events.count
        return count
    }

    func state(after count: Int) -> E {
        guard count < runs.count else { return newest }
        if count < earlier.count { earlier = (start.entity, 0) }
        // `append` has read these runs before.
        for run in runs[earlier.count..<count] { _ = try? start.kind.apply(run, to: &earlier.state) }
        earlier.count = count
        return earlier.state
    }

    /// A separate history of the first runs.
    func prefix(_ count: Int) -> History {
        let copy = History(start)
        copy.runs = runs
        copy.newest = newest
        copy.earlier = earlier
        copy.eventBytesMax = eventBytesMax
        copy.newest = copy.state(after: count)
        copy.runs.removeLast(runs.count - count)
        copy.eventBytes = runs[count...].reduce(eventBytes) { $0 - $1.events.count }
        return copy
    }
}
