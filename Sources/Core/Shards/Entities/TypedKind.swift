import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives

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
            decisions.append(Self.decide(listed.type, named: listed.name))
        }
        var queries: [String: Answer] = [:]
        for listed in E.queries.listed { queries[listed.name] = Self.answer(listed.type, named: listed.name) }
        self.commands = commands
        self.decisions = decisions
        self.queries = queries
    }

    func unknownCommand(_ name: String) -> Failure {
        let known = E.commands.listed.map(\.name).joined(separator: ", ")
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
