internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives

/// Encodes and decodes an entity as the journal and the wire do, and reports every failure as a flaw of the entity.
struct EntityCoding<E: Entity>: Sendable {
    private let commands = E.commands.listed
    private let queries = E.queries.listed
    private let states = JSONCoder<E>()
    private let events = JSONCoder<E.Event>()

    func encode(_ state: E) throws(EntityFlaw) -> [UInt8] { try write(state, states, "the state", limit: .max) }
    func state(_ bytes: [UInt8]) throws(EntityFlaw) -> E { try read(bytes, states, "the state") }
    func events(_ stored: [[UInt8]]) throws(EntityFlaw) -> [E.Event] {
        try stored.map { (bytes) throws(EntityFlaw) in try read(bytes, events, "an event") }
    }

    /// The state after a checkpoint's encoding and decoding.
    func restored(_ state: E) throws(EntityFlaw) -> E {
        let bytes = try encode(state)
        let restored = try self.state(bytes)
        let again = try encode(restored)
        guard again == bytes else {
            throw EntityFlaw(.coding, "the state \(text(bytes)) comes back from a checkpoint as \(text(again))")
        }
        return restored
    }

    /// A command after encoding and decoding.
    func transported<C: Command<E>>(_ command: C) throws(EntityFlaw) -> C {
        let message: EncodedMessage
        do throws(Failure) { message = try command.encodedMessage() } catch { throw Self.flaw(error) }
        return try read(message.payload, JSONCoder<C>(), message.name)
    }

    /// A query after encoding and decoding.
    func transported<Q: Query<E>>(_ query: Q) throws(EntityFlaw) -> Q {
        let message: EncodedMessage
        do throws(Failure) { message = try query.encodedMessage() } catch { throw Self.flaw(error) }
        return try read(message.payload, JSONCoder<Q>(), message.name)
    }

    /// An entity's decision about a command, encoded as in production.
    func decide<C: Command<E>>(_ command: C, on state: E, in context: Context) throws(EntityFlaw) -> EncodedDecision {
        let decision: Decision<E.Event, C.Reply>
        do throws(C.Refusal) { decision = try command.decide(state, in: context) } catch {
            return EncodedDecision(events: [], answer: try write(error, JSONCoder(), "the refusal"), isRefusal: true)
        }
        var stored: [[UInt8]] = []
        for event in decision.events { stored.append(try write(event, events, "an event")) }
        return EncodedDecision(
            events: stored, answer: try write(decision.reply, JSONCoder(), "the reply"), isRefusal: false)
    }

    func answer<Q: Query<E>>(_ query: Q, by state: E) throws(EntityFlaw) -> [UInt8] {
        try write(query.answer(state), JSONCoder(), "the reply")
    }

    /// Decodes a command by its stable name.
    func command(_ name: String, _ payload: [UInt8]) throws(EntityFlaw) -> any Command<E> {
        guard let listed = commands.first(where: { $0.name == name }) else {
            throw EntityFlaw(.listed, "\(E.kind) has no command “\(name)”")
        }
        func decode<C: Command<E>>(_: C.Type) throws(EntityFlaw) -> any Command<E> {
            try read(payload, JSONCoder<C>(), name)
        }
        return try decode(listed.type)
    }

    func decide(encoded message: EncodedMessage, on state: E, in context: Context) throws(EntityFlaw) -> EncodedDecision
    {
        let command = try command(message.name, message.payload)
        return try decide(command, on: state, in: context)
    }

    /// A message without a name asks for the whole state.
    func answer(encoded message: EncodedMessage, by state: E) throws(EntityFlaw) -> [UInt8] {
        guard !message.name.isEmpty else { return try encode(state) }
        guard let listed = queries.first(where: { $0.name == message.name }) else {
            throw EntityFlaw(.listed, "\(E.kind) has no query “\(message.name)”")
        }
        func ask<Q: Query<E>>(_: Q.Type) throws(EntityFlaw) -> [UInt8] {
            try answer(try read(message.payload, JSONCoder<Q>(), message.name), by: state)
        }
        return try ask(listed.type)
    }

    /// The state after stored events of a code version.
    func applying(_ stored: [[UInt8]], of version: UInt32 = E.versionNumber, to state: E) throws(EntityFlaw) -> E {
        var state = state
        for bytes in stored {
            do throws(JSONError) {
                for event in try E.read(bytes, of: version, by: events) { state.apply(event) }
            } catch {
                throw EntityFlaw(.coding, "an event \(text(bytes)) cannot be read back: \(error)")
            }
        }
        return state
    }

    /// Encodes a value, and checks that decoding and encoding it again gives the same JSON.
    private func write<Value: Codable & Sendable>(
        _ value: Value, _ coder: JSONCoder<Value>, _ what: String, limit: Int = Limits.payloadBytesMax
    ) throws(EntityFlaw) -> [UInt8] {
        let bytes: [UInt8]
        do throws(JSONError) { bytes = try coder.encode(value) } catch {
            throw EntityFlaw(.coding, "\(what) \(value) has no JSON: \(error)")
        }
        guard bytes.count <= limit else {
            throw EntityFlaw(.coding, "\(what) has \(bytes.count) bytes; at most \(limit) fit")
        }
        let again: [UInt8]
        do throws(JSONError) { again = try coder.encode(try coder.decode(bytes)) } catch {
            throw EntityFlaw(.coding, "\(what) \(text(bytes)) cannot be read back: \(error)")
        }
        guard again == bytes else { throw EntityFlaw(.coding, "\(what) \(text(bytes)) comes back as \(text(again))") }
        if Value.self is any DirectJSON.Type { try compare(value, bytes, what) }
        return bytes
    }

    /// A type's own JSON code must agree with its `Codable`: each must read what the other writes.
    private func compare<Value: Codable>(_ value: Value, _ bytes: [UInt8], _ what: String) throws(EntityFlaw) {
        let derived: [UInt8]
        do throws(JSONError) {
            derived = try JSON.encode(value)
            _ = try JSON.decode(Value.self, from: bytes)
        } catch {
            throw EntityFlaw(
                .coding, "\(what) \(text(bytes)), as \(Value.self) writes it, is not what its Codable reads: \(error)")
        }
        guard derived == bytes else {
            throw EntityFlaw(
                .coding,
                "\(what) is \(text(bytes)) as \(Value.self) writes it and \(text(derived)) by its Codable: they must be the same"
            )
        }
    }

    func read<Value: Codable & Sendable>(_ bytes: [UInt8], _ coder: JSONCoder<Value>, _ what: String) throws(EntityFlaw)
        -> Value
    {
        do throws(JSONError) { return try coder.decode(bytes) } catch {
            throw EntityFlaw(.coding, "\(what) \(text(bytes)) cannot be read back: \(error)")
        }
    }

    private static func flaw(_ failure: Failure) -> EntityFlaw {
        let isUnlisted = failure.code == .unknownCommand || failure.code == .unknownQuery
        return EntityFlaw(isUnlisted ? .listed : .coding, failure.message)
    }
}

/// An entity's decision about a command, as JSON.
struct EncodedDecision: Hashable, Sendable, CustomStringConvertible {
    var events: [[UInt8]]
    /// The reply or the refusal.
    var answer: [UInt8]
    var isRefusal: Bool

    var description: String {
        "\(isRefusal ? "refusal" : "reply") \(text(answer))"
            + (events.isEmpty ? "" : " with [\(events.map(text).joined(separator: ","))]")
    }
}

/// JSON for a person.
func text(_ json: [UInt8]) -> String { String(decoding: json, as: UTF8.self) }
