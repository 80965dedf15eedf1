import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives

/// A type-erased, immutable state of an entity: commits, roll-backs and checkpoints only pass references.
protocol EntityValue: AnyObject, Sendable {
    func decide(command name: String, payload: [UInt8], in context: Context) -> Decided
    func answer(query name: String, payload: [UInt8]) throws(Failure) -> [UInt8]
    /// The state after `run`, and the number of its events.
    func applying(_ run: EventRun) throws(Unreadable) -> (value: any EntityValue, count: Int)
    /// The state as JSON.
    func encoded() throws(Unreadable) -> [UInt8]
}

/// An entity's decision about a command.
enum Decided {
    /// `events` is a JSON array of `count` events, at least one; they lead to `next`.
    case changed(events: [UInt8], count: Int, next: any EntityValue, reply: [UInt8], [Action])
    /// No events: a reply or a refusal.
    case unchanged(CommandResult, [Action])
    case failed(Failure)
}

/// The entity's type cannot read stored bytes, or cannot write a state.
struct Unreadable: Error {
    var reason: String
}

/// The only implementation of `EntityValue`.
final class TypedValue<E: Entity>: EntityValue {
    let entity: E
    let kind: TypedKind<E>

    init(_ entity: E, of kind: TypedKind<E>) {
        self.entity = entity
        self.kind = kind
    }

    func decide(command name: String, payload: [UInt8], in context: Context) -> Decided {
        guard let place = kind.commands[name] else { return .failed(kind.unknownCommand(name)) }
        do throws(Failure) {
            switch try kind.decisions[place](payload, entity, context) {
            case .refused(let json, let message):
                return .unchanged(CommandResult(json: json, refusalMessage: message), [])
            case .decided(let events, let reply, let actions):
                return events.isEmpty
                    ? .unchanged(CommandResult(json: reply), actions)
                    : try record(events, reply: reply, actions, of: name)
            }
        } catch {
            return .failed(error)
        }
    }

    /// Applies events after a round trip through JSON. So the leader's state is the one that a replay gives, and an
    /// event that cannot be read back never gets into the journal.
    private func record(_ events: [E.Event], reply: [UInt8], _ actions: [Action], of name: String)
        throws(Failure) -> Decided
    {
        let bytes = try encode(events, of: name)
        let (next, count): (value: any EntityValue, count: Int)
        do throws(Unreadable) {
            (next, count) = try applying(EventRun(bytes, of: E.version))
            guard count == events.count else {
                throw Unreadable(reason: "\(events.count) were written and \(count) read back")
            }
        } catch {
            throw Failure(.unstorable, "an event of \(name) cannot be read back: \(error.reason)")
        }
        if kind.triesStates { try tryState(next, after: name) }
        return .changed(events: bytes, count: count, next: next, reply: reply, actions)
    }

    /// Refuses what a checkpoint could not store, such as an infinite sum or a state that is nested too deeply (hazard
    /// unstorable).
    private func tryState(_ next: any EntityValue, after name: String) throws(Failure) {
        do throws(Unreadable) {
            let bytes = try next.encoded()
            do throws(JSONError) { _ = try kind.states.decode(bytes) } catch { throw Unreadable(reason: "\(error)") }
        } catch {
            throw Failure(
                .unstorable,
                "the state after \(name) cannot be stored and read back: \(error.reason). Nothing happened; the entity stays as it was."
            )
        }
    }

    func answer(query name: String, payload: [UInt8]) throws(Failure) -> [UInt8] {
        guard let answer = kind.queries[name] else { throw kind.unknownQuery(name) }
        return try answer(payload, entity)
    }

    /// One event is the rule, and is faster to encode without the array.
    private func encode(_ events: [E.Event], of name: String) throws(Failure) -> [UInt8] {
        let first = EventArray.array(of: try write(events[0], kind.events, as: "an event of \(name)"))
        if events.count == 1, first.count <= Limits.payloadBytesMax { return first }
        var arrays = [first]
        var size = first.count
        for event in events.dropFirst() {
            arrays.append(EventArray.array(of: try write(event, kind.events, as: "an event of \(name)")))
            size += arrays[arrays.count - 1].count
            if size > Limits.payloadBytesMax { break }
        }
        guard size <= Limits.payloadBytesMax else {
            throw Failure(.tooLarge, "the events of \(name) take more than \(Limits.payloadBytesMax) bytes as JSON")
        }
        return EventArray.joined(arrays)
    }

    func applying(_ run: EventRun) throws(Unreadable) -> (value: any EntityValue, count: Int) {
        var entity = entity
        var count = 0
        let isArray = try EventArray.forEachElement(of: run.events) { (range) throws(Unreadable) in
            do throws(JSONError) {
                let event = Array(run.events[range])
                // The same as `E.read`, without an array for the usual single event.
                if run.version >= E.version {
                    entity.apply(try kind.events.decode(event))
                } else {
                    for event in try E.read(event, of: run.version, by: kind.events) { entity.apply(event) }
                }
            } catch {
                throw Unreadable(reason: "\(error)")
            }
            count += 1
        }
        guard isArray else { throw Unreadable(reason: "the events are not a JSON array") }
        return (TypedValue(entity, of: kind), count)
    }

    func encoded() throws(Unreadable) -> [UInt8] {
        do throws(JSONError) {
            return try kind.states.encode(entity)
        } catch {
            throw Unreadable(reason: "\(error)")
        }
    }
}

/// A kind's commands and queries by stable name. One for each kind and process, shared by all its values.
final class TypedKind<E: Entity>: Sendable {
    typealias Decide =
        @Sendable (_ payload: [UInt8], _ entity: E, _ context: Context) throws(Failure) ->
        TypedDecision<E>
    typealias Answer = @Sendable (_ payload: [UInt8], _ entity: E) throws(Failure) -> [UInt8]

    /// Indexes into `decisions`. The dictionary's value is not generic, as look-ups in such a dictionary are slower.
    let commands: [String: Int]
    let decisions: [Decide]
    let queries: [String: Answer]
    let events = JSONCoder<E.Event>()
    let states = JSONCoder<E>()
    /// Whether each next state is test-encoded before the command is acknowledged.
    let triesStates = !(E.self is any AlwaysStorable.Type)

    init() {
        var commands: [String: Int] = [:]
        var decisions: [Decide] = []
        for listed in E.commands.listed {
            commands[listed.name] = decisions.count
            let decide = Self.decide(listed.type, named: listed.name)
            decisions.append(Self.guarding(decide, of: listed.type, named: listed.name))
        }
        var queries: [String: Answer] = [:]
        for listed in E.queries.listed { queries[listed.name] = Self.answer(listed.type, named: listed.name) }
        self.commands = commands
        self.decisions = decisions
        self.queries = queries
    }

    func unknownCommand(_ name: String) -> Failure {
        let known = E.commands.offered.map(\.name).joined(separator: ", ")
        return Failure(
            .unknownCommand, "\(E.kind) has no command \"\(name)\"; it has: \(known.isEmpty ? "none" : known)")
    }

    func unknownQuery(_ name: String) -> Failure {
        let known = E.queries.listed.map(\.name).joined(separator: ", ")
        return Failure(.unknownQuery, "\(E.kind) has no query \"\(name)\"; it has: \(known.isEmpty ? "none" : known)")
    }

    private static func decide<C: Command<E>>(_: C.Type, named name: String) -> Decide {
        let (commands, replies) = (JSONCoder<C>(), JSONCoder<C.Reply>())
        return { (payload: [UInt8], entity: E, context: Context) throws(Failure) in
            let command = try read(commands, named: name, from: payload, isWhole: !C.ignoresUnknownMembers)
            let decision: Decision<E.Event, C.Reply>
            do throws(C.Refusal) {
                decision = try command.decide(entity, in: context)
            } catch {
                return .refused(
                    json: try write(error, JSONCoder(), as: "the refusal of \(name)"),
                    message: String(describing: error))
            }
            if let problem = decision.problem {
                throw Failure(
                    .unstorable, "the messages, timers or effects of \(name) cannot be recorded: \(problem.message)")
            }
            return .decided(
                decision.events, reply: try write(decision.reply, replies, as: "the reply of \(name)"),
                decision.actions)
        }
    }

    private static func answer<Q: Query<E>>(_: Q.Type, named name: String) -> Answer {
        let (queries, replies) = (JSONCoder<Q>(), JSONCoder<Q.Reply>())
        return { (payload: [UInt8], entity: E) throws(Failure) in
            let query = try ask(queries, named: name, from: payload)
            return try write(query.answer(entity), replies, as: "the reply of \(name)")
        }
    }
}

enum TypedDecision<E: Entity> {
    case decided([E.Event], reply: [UInt8], [Action])
    case refused(json: [UInt8], message: String)
}

/// Decodes a caller's payload. An empty one stands for `{}`, so that a message without fields needs no body.
private func read<Message>(
    _ coder: JSONCoder<Message>, named name: String, from payload: [UInt8], isWhole: Bool = false
) throws(Failure) -> Message {
    do throws(JSONError) {
        return try coder.decode(payload.isEmpty ? [0x7B, 0x7D] : payload, isWhole: isWhole)
    } catch {
        if error.code == .unknownMember {
            throw Failure(
                .unknownMember,
                "\(name) has no member “\(error.path)” in the program that serves the entity, and nothing happened. If a newer one is being rolled out, send it again later"
            )
        }
        throw Failure(.malformed, "\(name) cannot be read: \(error)")
    }
}

/// Decodes a query. After a `?`, its members are texts from a URL; each is converted to its member's type.
private func ask<Message>(
    _ coder: JSONCoder<Message>, named name: String, from payload: [UInt8]
) throws(Failure) -> Message {
    guard payload.first == UInt8(ascii: "?") else { return try read(coder, named: name, from: payload) }
    do throws(JSONError) {
        return try JSON.decode(texts: Array(payload.dropFirst())) { (bytes: [UInt8]) throws(JSONError) in
            try coder.decode(bytes)
        }
    } catch {
        throw Failure(.malformed, "\(name) cannot be read: \(error)")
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
