package import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives

/// A type-erased, immutable state of an entity: commits, roll-backs and checkpoints only pass references.
protocol EntityValue: AnyObject, Sendable {
    /// About the size of its JSON; 0 for a state of a fixed size that nobody measured.
    var bytes: Int { get }
    /// An estimate of its memory. Collections take several times the size of their JSON.
    var memoryBytes: Int { get }
    /// False if both are a guess from the size of events.
    var isMeasured: Bool { get }

    /// - Parameter bytesMax: as `ShardSettings.stateBytesMax`.
    func decide(command name: String, payload: [UInt8], in context: Context, bytesMax: Int) -> Decided
    /// The first half of `decide`, for a decision that may be dropped. Dropping applied events would copy a large state.
    func decision(of name: String, payload: [UInt8], in context: Context) throws(Failure) -> UnappliedDecision
    /// The second half of `decide`.
    func record(_ decision: UnappliedDecision, of name: String, bytesMax: Int) throws(Failure) -> Decided
    func answer(query name: String, payload: [UInt8]) throws(Failure) -> [UInt8]
    /// The state after `run`, and the number of its events.
    func applying(_ run: EventRun) throws(Unreadable) -> (value: any EntityValue, count: Int)
    /// The state as JSON.
    func encoded() throws(Unreadable) -> [UInt8]
    /// The same state, if a command may lead to it from `previous` (hazard unstorable).
    func checked(after previous: any EntityValue, bytesMax: Int) throws(Unreadable) -> any EntityValue
    /// The same state, for another thread to encode.
    func detached() -> any EntityValue
    /// What to store if the state has no JSON: an earlier state that has, and the events since.
    func substitute() -> (state: [UInt8], events: [EventRun])?
}

/// An entity's decision about a command.
enum Decided {
    /// `events` is a JSON array of `count` events, at least one; they lead to `next`.
    case changed(events: [UInt8], count: Int, next: any EntityValue, reply: [UInt8], [Action])
    /// No events: a reply or a refusal.
    case unchanged(CommandResult, [Action])
    /// A refusal that every later copy of the command would get, too. It need not be stored under a key.
    case refusedForGood(CommandResult)
    case failed(Failure)
}

/// The entity's type cannot read stored bytes, or cannot write a state.
struct Unreadable: Error {
    var reason: String
}

/// A state without a `History`: it has a fixed size, or is known to be storable.
final class TypedValue<E: Entity>: EntityValue {
    let entity: E
    let kind: TypedKind<E>
    /// The size of its JSON; 0 if it was not measured.
    let bytes: Int
    var memoryBytes: Int { 48 + MemoryLayout<E>.size + (kind.hasFixedSize ? 0 : 4 * bytes) }
    var isMeasured: Bool { true }

    init(_ entity: E, of kind: TypedKind<E>, bytes: Int = 0) {
        self.entity = entity
        self.kind = kind
        self.bytes = bytes
    }

    func decide(command name: String, payload: [UInt8], in context: Context, bytesMax: Int) -> Decided {
        do throws(Failure) {
            return try kind.record(
                try kind.decision(of: name, payload, on: entity, in: context), of: name, on: self, bytesMax: bytesMax)
        } catch {
            return .failed(error)
        }
    }

    func decision(of name: String, payload: [UInt8], in context: Context) throws(Failure) -> UnappliedDecision {
        try kind.decision(of: name, payload, on: entity, in: context)
    }

    func record(_ decision: UnappliedDecision, of name: String, bytesMax: Int) throws(Failure) -> Decided {
        try kind.record(decision, of: name, on: self, bytesMax: bytesMax)
    }

    func answer(query name: String, payload: [UInt8]) throws(Failure) -> [UInt8] {
        try kind.answer(to: name, payload, on: entity)
    }

    func applying(_ run: EventRun) throws(Unreadable) -> (value: any EntityValue, count: Int) {
        guard kind.hasFixedSize else { return try GrowingValue(self).applying(run) }
        var entity = entity
        let count = try kind.apply(run, to: &entity)
        return (TypedValue(entity, of: kind), count)
    }

    func encoded() throws(Unreadable) -> [UInt8] { try kind.encode(state: entity) }

    func checked(after _: any EntityValue, bytesMax _: Int) throws(Unreadable) -> any EntityValue {
        try kind.checkReadable(kind.encode(state: entity))
        return self
    }

    func detached() -> any EntityValue { self }
    func substitute() -> (state: [UInt8], events: [EventRun])? { nil }
}

/// A type-erased state that changes in place, for replays that need no earlier state.
protocol ReplayedState: Sendable {
    /// Applies all events or none, and returns their number.
    mutating func apply(_ run: EventRun) throws(Unreadable) -> Int
    func encoded() throws(Unreadable) -> [UInt8]
}

struct TypedReplay<E: Entity>: ReplayedState {
    var entity = E()
    let kind: TypedKind<E>

    mutating func apply(_ run: EventRun) throws(Unreadable) -> Int { try kind.apply(run, to: &entity) }
    func encoded() throws(Unreadable) -> [UInt8] { try kind.encode(state: entity) }
}

/// From a command to its events, and from events to a state.
extension TypedKind {
    @inline(__always)
    func decision(of name: String, _ payload: [UInt8], on entity: E, in context: Context) throws(Failure)
        -> UnappliedDecision
    {
        guard let command = commands?.find(name) else { throw unknownCommand(name, in: context) }
        return try command.body(payload, entity, context)
    }

    @inline(__always)
    func answer(to name: String, _ payload: [UInt8], on entity: E) throws(Failure) -> [UInt8] {
        guard let query = queries?.find(name) else { throw unknownQuery(name) }
        return try query.body(payload, entity)
    }

    /// Applies events after a round trip through JSON. So the leader's state is the one that a replay gives, and an
    /// event that cannot be read back never gets into the journal.
    @inline(__always)
    func record(_ decision: consuming UnappliedDecision, of name: String, on value: some EntityValue, bytesMax: Int)
        throws(Failure)
        -> Decided
    {
        switch consume decision {
        case .unchanged(let outcome, let actions): return .unchanged(outcome, actions)
        case .refusedForGood(let outcome): return .refusedForGood(outcome)
        case .changed(let bytes, let written, let reply, let actions):
            var (next, count): (any EntityValue, Int)
            #if DEBUG
                let expected = appliesTwice ? replayed(EventRun(bytes, of: version), after: value) : nil
            #endif
            do throws(Unreadable) {
                (next, count) = try value.applying(EventRun(bytes, of: version))
                guard count == written else {
                    throw Unreadable(reason: "\(written) were written and \(count) read back")
                }
            } catch {
                throw Failure(.unstorable, "an event of \(name) cannot be read back: \(error.reason)")
            }
            do throws(Unreadable) {
                if triesStates { next = try next.checked(after: value, bytesMax: bytesMax) }
            } catch {
                throw Failure(
                    .unstorable,
                    "the state after \(name) cannot be stored and read back: \(error.reason). Nothing happened; the entity stays as it was."
                )
            }
            #if DEBUG
                if let expected { try check(next, of: name, equals: expected) }
            #endif
            return .changed(events: bytes, count: count, next: next, reply: reply, actions)
        }
    }

    /// Most commands have one event, which is faster to encode without the array.
    private static func encode(_ events: [E.Event], by coder: JSONCoder<E.Event>, of name: String) throws(Failure)
        -> [UInt8]
    {
        let first = EventArray.array(of: try write(events[0], coder, as: "an event of \(name)"))
        if events.count == 1, first.count <= Limits.payloadBytesMax { return first }
        var arrays = [first]
        var size = first.count
        for position in 1..<events.count {
            arrays.append(EventArray.array(of: try write(events[position], coder, as: "an event of \(name)")))
            size += arrays[arrays.count - 1].count
            if size > Limits.payloadBytesMax { break }
        }
        guard size <= Limits.payloadBytesMax else {
            throw Failure(.tooLarge, "the events of \(name) take more than \(Limits.payloadBytesMax) bytes as JSON")
        }
        return EventArray.joined(arrays)
    }

    /// Calls `body` with the events, upcast to this code's version.
    /// - Returns: the number of stored events.
    @inline(__always)
    private func forEachEvent(of run: EventRun, _ body: (E.Event) -> Void) throws(Unreadable) -> Int {
        var count = 0
        let isArray = try EventArray.forEachElement(of: run.events) { (range) throws(Unreadable) in
            do throws(JSONError) {
                let event = Array(run.events[range])
                // The same as `E.read`, without an array of typed events.
                if run.version >= version {
                    body(try events.decode(event))
                } else {
                    try forEachUpcast(of: event, version: run.version, body)
                }
            } catch {
                throw Unreadable(reason: "\(error)")
            }
            count += 1
        }
        guard isArray else { throw Unreadable(reason: "the events are not a JSON array") }
        return count
    }

    /// An unread field is reported, but is no error: that would make the entity unavailable.
    @inline(never)
    private func forEachUpcast(of event: [UInt8], version: UInt32, _ body: (E.Event) -> Void) throws(JSONError) {
        let parts = try upcasts.upcast(event, of: version)
        var isWhole = true
        for part in parts {
            do throws(JSONError) { body(try events.decode(part, isWhole: reportUnread != nil)) } catch {
                body(try events.decode(part))
                isWhole = false
            }
        }
        guard !isWhole, let reportUnread else { return }
        for field in try E.unreadFields(inEvent: parts, by: events) { reportUnread(field) }
    }

    /// Applies all events or none, without a copy of a state that may be large.
    @inline(__always)
    func apply(_ run: EventRun, to entity: inout E) throws(Unreadable) -> Int {
        guard run.version >= version, let event = EventArray.onlyElement(of: run.events) else {
            return try hasFixedSize ? applyToCopy(run, of: &entity) : applyOnceRead(run, to: &entity)
        }
        do throws(JSONError) { entity.apply(try events.decode(event)) } catch { throw Unreadable(reason: "\(error)") }
        return 1
    }

    @inline(never)
    private func applyToCopy(_ run: EventRun, of entity: inout E) throws(Unreadable) -> Int {
        var copy = entity
        let count = try forEachEvent(of: run) { copy.apply($0) }
        entity = copy
        return count
    }

    @inline(never)
    private func applyOnceRead(_ run: EventRun, to entity: inout E) throws(Unreadable) -> Int {
        var events: [E.Event] = []
        let count = try forEachEvent(of: run) { events.append($0) }
        for event in events { entity.apply(event) }
        return count
    }

    func encode(state: E) throws(Unreadable) -> [UInt8] {
        let json: [UInt8]
        do throws(JSONError) { json = try states.encode(state) } catch { throw Unreadable(reason: "\(error)") }
        guard json.count <= StateSize.rowMax else { throw StateSize.exceeded(json.count, limit: StateSize.rowMax) }
        return json
    }

    func verified(_ state: E, _ json: [UInt8]) throws(Unreadable) -> TypedValue<E> {
        try checkReadable(json)
        return TypedValue(state, of: self, bytes: json.count)
    }

    /// Reads a whole state. That fails if it is nested too deeply, for example.
    func checkReadable(_ json: [UInt8]) throws(Unreadable) {
        do throws(JSONError) { _ = try states.decode(json) } catch { throw Unreadable(reason: "\(error)") }
    }
}

/// A linked list of functions by name. A kind has few, and comparing their names costs less than hashing one.
private final class Named<Body: Sendable>: Sendable {
    private let name: String
    private let next: Named?
    let body: Body

    init(_ name: String, _ body: Body, before next: Named?) {
        self.name = name
        self.body = body
        self.next = next
    }

    func find(_ wanted: String) -> Named? { name == wanted ? self : next?.find(wanted) }
}

/// A kind's commands and queries by stable name. One for each kind and process, shared by all its values.
///
/// The compiler cannot specialize this code for an application's types. So the path of a command avoids collections,
/// optionals and enumerations of `E`: each costs a look-up of metadata.
final class TypedKind<E: Entity>: Sendable {
    typealias Decide =
        @Sendable (_ payload: [UInt8], _ entity: E, _ context: Context) throws(Failure) -> UnappliedDecision
    typealias Answer = @Sendable (_ payload: [UInt8], _ entity: E) throws(Failure) -> [UInt8]

    private let commands: Named<Decide>?
    private let queries: Named<Answer>?
    private let version = E.versionNumber
    private let upcasts = E.upcasts
    let events = JSONCoder<E.Event>()
    let states = JSONCoder<E>()
    /// Whether each next state is test-encoded before the command is acknowledged.
    let triesStates = !(E.self is any AlwaysStorable.Type)
    /// Whether a state has no text or collection, so that it is cheap to copy and to encode.
    let hasFixedSize = _isPOD(E.self)
    /// Whether a debug build checks that `apply` is deterministic.
    let appliesTwice: Bool
    private let reportUnread: KindRuntime.UnreadHandler?

    init(reportUnread: KindRuntime.UnreadHandler?, reportMissed: KindRuntime.MissedHandler?, appliesTwice: Bool) {
        self.appliesTwice = appliesTwice
        self.reportUnread = reportUnread
        var commands: Named<Decide>?
        for listed in E.commands.listed.reversed() {
            let decide = Self.decide(listed.type, named: listed.name, reportMissed: reportMissed)
            commands = Named(listed.name, Self.guarding(decide, of: listed.type, named: listed.name), before: commands)
        }
        var queries: Named<Answer>?
        for listed in E.queries.listed.reversed() {
            queries = Named(listed.name, Self.answer(listed.type, named: listed.name), before: queries)
        }
        self.commands = commands
        self.queries = queries
    }

    func unknownCommand(_ name: String, in context: Context) -> Failure {
        let known = (context.isWork ? E.commands.listed : E.commands.offered).map(\.name).joined(separator: ", ")
        return Failure(
            .unknownCommand, "\(E.kind) has no command \"\(name)\"; it has: \(known.isEmpty ? "none" : known)")
    }

    func unknownQuery(_ name: String) -> Failure {
        let known = E.queries.listed.map(\.name).joined(separator: ", ")
        return Failure(.unknownQuery, "\(E.kind) has no query \"\(name)\"; it has: \(known.isEmpty ? "none" : known)")
    }

    private static func decide<C: Command<E>>(
        _: C.Type, named name: String, reportMissed: KindRuntime.MissedHandler?
    ) -> Decide {
        let commands = JSONCoder<C>()
        let events = JSONCoder<E.Event>()
        let replies = JSONCoder<C.Reply>()
        let refusals = JSONCoder<C.Refusal>()
        let hasTargets = C.self is any TargetedCommand.Type
        let expires = C.Refusal.self is any ExpiringRefusal.Type
        // Not inlined, as every command would then look up the metadata of the tuple.
        @inline(never) @Sendable
        func refuse(_ command: C, with error: C.Refusal, in context: Context) throws(Failure) -> UnappliedDecision {
            let (refusal, actions) = expires ? C.expiring(error, in: context) : (error, [])
            let outcome = CommandResult(
                json: try write(refusal, refusals, as: "the refusal of \(name)"),
                refusalMessage: String(describing: refusal))
            return command.leavesKeyUnused(after: error) ? .refusedForGood(outcome) : .unchanged(outcome, actions)
        }
        return { (payload: [UInt8], entity: E, context: Context) throws(Failure) in
            let command = try read(
                commands, named: name, from: payload, isWhole: !C.ignoresUnknownMembers,
                isMessage: context.request?.isFromShard == true)
            if hasTargets, context.hasUncheckedTargets { throw .uncheckedTargets(of: name) }
            let decision: Decision<E.Event, C.Reply>
            do throws(C.Refusal) {
                decision = try command.decide(entity, in: context)
            } catch {
                try context.answer?.checkRead()
                return try refuse(command, with: error, in: context)
            }
            try context.answer?.checkRead()
            if let missed = context.answer?.missed { reportMissed?(name, missed.command, missed.field) }
            if let problem = decision.problem {
                // For a shard's own work, `.malformed` would mean that `decide` has not seen the command.
                throw Failure(
                    context.isWork && problem.code == .malformed ? .unstorable : problem.code,
                    "\(name) has changed nothing, because \(problem.message)")
            }
            let reply = try write(decision.reply, replies, as: "the reply of \(name)")
            let count = decision.events.count
            guard count > 0 else { return .unchanged(CommandResult(json: reply), decision.actions) }
            return .changed(
                events: try encode(decision.events, by: events, of: name), count: count, reply: reply, decision.actions)
        }
    }

    private static func answer<Q: Query<E>>(_: Q.Type, named name: String) -> Answer {
        let queries = JSONCoder<Q>()
        let replies = JSONCoder<Q.Reply>()
        return { (payload: [UInt8], entity: E) throws(Failure) in
            let query = try ask(queries, named: name, from: payload)
            return try write(query.answer(entity), replies, as: "the reply of \(name)")
        }
    }
}

/// As `Decided`, before the events are applied.
enum UnappliedDecision {
    case changed(events: [UInt8], count: Int, reply: [UInt8], [Action])
    case unchanged(CommandResult, [Action])
    case refusedForGood(CommandResult)
}

extension TargetedCommand {
    /// The targets of an encoded command.
    /// - Throws: what its entity's owner would answer to a payload that it cannot read.
    package static func targets(of id: String, in payload: [UInt8], named name: String) throws(Failure)
        -> [CommandTarget]
    {
        try read(JSONCoder<Self>(), named: name, from: payload, isWhole: !ignoresUnknownMembers).targets(of: id)
    }
}

/// Decodes a caller's payload. An empty one stands for `{}`, so that a message without fields needs no body.
private func read<Message>(
    _ coder: JSONCoder<Message>, named name: String, from payload: [UInt8], isWhole: Bool = false,
    isMessage: @autoclosure () -> Bool = false
) throws(Failure) -> Message {
    do throws(JSONError) {
        return try coder.decode(payload.isEmpty ? [0x7B, 0x7D] : payload, isWhole: isWhole)
    } catch {
        if error.code == .unknownMember { throw unknownMember(error.path, of: Message.self, named: name, payload) }
        // With `.malformed`, a message waits for another version. One that the command's own code rejects would wait
        // forever, so it gets the code that the shard records as a refusal.
        throw Failure(error.isRejection && isMessage() ? .unstorable : .malformed, "\(name) cannot be read: \(error)")
    }
}

private func unknownMember(_ path: String, of type: (some Decodable).Type, named name: String, _ payload: [UInt8])
    -> Failure
{
    let (known, ignored) = JSON.members(of: type, in: payload)
    // A path that leads into a member has other neighbours.
    let list = ignored.contains(path) ? " It has: \(known.isEmpty ? "none" : known.joined(separator: ", "))." : ""
    return Failure(
        .unknownMember,
        "\(name) has no member “\(path)”, and nothing happened.\(list) Check the name; if it belongs to a newer "
            + "program, send it again once that serves the entity")
}

/// Decodes a query. After a `?`, its members are texts from a URL; each is converted to its member's type.
private func ask<Message>(
    _ coder: JSONCoder<Message>, named name: String, from payload: [UInt8]
) throws(Failure) -> Message {
    do throws(JSONError) {
        if payload.first == UInt8(ascii: "?") {
            return try JSON.decode(texts: Array(payload.dropFirst())) { json throws(JSONError) in
                try coder.decode(JSON.markedAsExternal(json), isWhole: true)
            }
        }
        return try coder.decode(payload.isEmpty ? [0x7B, 0x7D] : payload, isWhole: true)
    } catch {
        guard error.code == .unknownMember else { throw Failure(.malformed, "\(name) cannot be read: \(error)") }
        guard NearestName.misspelt(as: error.path, among: ["at", "asOf", "revision"]) != nil else {
            let json = Array(payload.drop { $0 == UInt8(ascii: "?") })
            throw unknownMember(error.path, of: Message.self, named: name, json)
        }
        throw Failure(
            .unknownMember,
            "\(name) has no member “\(error.path)”, and a query always sees the current state. For an earlier one, "
                + "read the state: GET /v1/entities/KIND/ID?at=… or ?revision=…, or `entity get --at`")
    }
}

/// Encodes what the entity's code returned. `what` is evaluated only for an error.
func write<Value>(
    _ value: Value, _ coder: JSONCoder<Value>, as what: @autoclosure () -> String
) throws(Failure) -> [UInt8] {
    try bounded(as: what()) { () throws(JSONError) in try coder.encode(value) }
}

/// Encodes an entry's actions.
func write(_ actions: [Action], as what: @autoclosure () -> String) throws(Failure) -> [UInt8] {
    try bounded(as: what()) { () throws(JSONError) in try Action.json(of: actions) }
}

private func bounded(as what: @autoclosure () -> String, _ json: () throws(JSONError) -> [UInt8]) throws(Failure)
    -> [UInt8]
{
    let bytes: [UInt8]
    do throws(JSONError) {
        bytes = try json()
    } catch {
        throw Failure(.unstorable, "\(what()) has no JSON: \(error)")
    }
    guard bytes.count <= Limits.payloadBytesMax else {
        throw Failure(.tooLarge, "\(what()) takes \(bytes.count) bytes as JSON; at most \(Limits.payloadBytesMax) fit")
    }
    return bytes
}
