package import HoldfastJSON
import HoldfastPrimitives

/// The commands of one kind of entity, by stable name.
public struct Commands<Target: Entity>: Sendable, ExpressibleByDictionaryLiteral {
    /// In the order written.
    public let listed: [(name: String, type: any Command<Target>.Type)]
    fileprivate let names: TypeNames

    /// A type may have several names, as after a renaming: it is sent under the first, and accepted under all.
    ///
    /// Trap: a name that is listed twice or malformed.
    public init(dictionaryLiteral elements: (String, any Command<Target>.Type)...) {
        listed = elements.map { (name: $0.0, type: $0.1) }
        names = TypeNames(listed: elements.map { ($0.0, ObjectIdentifier($0.1)) })
        checkListed(elements.map(\.0), of: Target.self)
    }

    /// Those that clients may send.
    package var offered: [(name: String, type: any Command<Target>.Type)] {
        listed.filter { !($0.type is any InternalCommand.Type) }
    }

    /// The stable name of a command type, the first if it has several; nil if it is not listed.
    public func name(of type: any Command<Target>.Type) -> String? { names[ObjectIdentifier(type)] }
}

/// The queries of one kind of entity, by stable name.
public struct Queries<Target: Entity>: Sendable, ExpressibleByDictionaryLiteral {
    /// In the order written.
    public let listed: [(name: String, type: any Query<Target>.Type)]
    fileprivate let names: TypeNames

    /// A type may have several names, as after a renaming: it is sent under the first, and accepted under all.
    ///
    /// Trap: a name that is listed twice or malformed.
    public init(dictionaryLiteral elements: (String, any Query<Target>.Type)...) {
        listed = elements.map { (name: $0.0, type: $0.1) }
        names = TypeNames(listed: elements.map { ($0.0, ObjectIdentifier($0.1)) })
        checkListed(elements.map(\.0), of: Target.self)
    }

    /// The stable name of a query type, the first if it has several; nil if it is not listed.
    public func name(of type: any Query<Target>.Type) -> String? { names[ObjectIdentifier(type)] }
}

/// The names of listed types. Not generic, as each search of a generic list looks up its metadata.
private struct TypeNames: Sendable {
    let listed: [(name: String, type: ObjectIdentifier)]

    subscript(type: ObjectIdentifier) -> String? { listed.first { $0.type == type }?.name }
}

/// What a read may show.
public enum ReadConsistency: String, Sendable, Hashable, CaseIterable {
    /// Everything that was answered before the read began.
    case linearizable
    /// What one replica has applied: faster, possibly old.
    case local
}

private func checkListed(_ names: [String], of target: Any.Type) {
    for (position, name) in names.enumerated() {
        precondition(StableName.isValid(name), "\(target) lists \"\(name)\": \(StableName.rule)")
        precondition(!names[..<position].contains(name), "\(target) lists \"\(name)\" twice")
    }
}

/// An encoded command or query: its stable name and its JSON.
package struct EncodedMessage: Hashable, Sendable {
    /// The stable name under which its entity lists it.
    package var name: String
    /// The message as JSON.
    package var payload: [UInt8]

    /// A message by its name and JSON.
    package init(name: String, payload: [UInt8]) {
        self.name = name
        self.payload = payload
    }
}

/// How a command ended, not yet decoded to its caller's types.
package enum CommandResponse: Hashable, Sendable {
    /// The reply is JSON.
    case replied(Receipt<[UInt8]>)
    case refused(json: [UInt8], message: String)
    case notCommitted(Failure)
    case outcomeUnknown(Failure)
}

extension Command {
    /// - Throws: `.unknownCommand` if the entity does not list this type, `.malformed` if it cannot be encoded (a NaN,
    ///   for example), `.tooLarge`.
    package func encodedMessage(as form: JSON.Form = .text) throws(Failure) -> EncodedMessage {
        guard let name = Target.commands.names[ObjectIdentifier(Self.self)] else {
            throw Failure(
                .unknownCommand,
                "\(Target.self) does not list \(Self.self) in its `commands`")
        }
        return EncodedMessage(name: name, payload: try encodedPayload(self, named: name, as: form))
    }

    /// The typed result of a command.
    ///
    /// - Parameter requestID: for an unknown outcome.
    /// - Throws: the failure in `response`. A reply that cannot be decoded is `.outcomeUnknown` with
    ///   `.unreadableReply`, although the command took effect.
    package static func receipt(from response: CommandResponse, requestID: @autoclosure () -> String)
        throws(CommandError<Refusal>) -> Receipt<Reply>
    {
        switch response {
        case .replied(let raw):
            do throws(JSONError) {
                var receipt = Receipt(
                    reply: try JSON.decode(Reply.self, from: raw.reply), shard: raw.shard, index: raw.index,
                    term: raw.term, revision: raw.revision)
                receipt.marks = raw.marks
                return receipt
            } catch {
                let message = "the command took effect, but its reply is not a \(Reply.self): \(error)"
                throw .outcomeUnknown(UnknownOutcome(Failure(.unreadableReply, message), requestID: requestID()))
            }
        case .refused(let json, let message):
            let refusal: Refusal
            do throws(JSONError) {
                refusal = try JSON.decode(Refusal.self, from: json)
            } catch {
                throw .notCommitted(
                    Failure(.unreadableReply, "refused: \(message) (not readable as \(Refusal.self): \(error))"))
            }
            throw .refused(refusal)
        case .notCommitted(let failure): throw .notCommitted(failure)
        case .outcomeUnknown(let failure): throw .outcomeUnknown(UnknownOutcome(failure, requestID: requestID()))
        }
    }
}

extension Query {
    /// - Throws: `.unknownQuery` if the entity does not list this type, `.malformed` if it has no JSON, `.tooLarge`.
    package func encodedMessage(as form: JSON.Form = .text) throws(Failure) -> EncodedMessage {
        guard let name = Target.queries.names[ObjectIdentifier(Self.self)] else {
            throw Failure(
                .unknownQuery,
                "\(Target.self) does not list \(Self.self) in `static let queries: Queries<Self>`")
        }
        return EncodedMessage(name: name, payload: try encodedPayload(self, named: name, as: form))
    }

    /// - Throws: `.unreadableReply`.
    package static func reply(from json: [UInt8]) throws(Failure) -> Reply {
        do throws(JSONError) {
            return try JSON.decode(Reply.self, from: json)
        } catch {
            throw Failure(.unreadableReply, "the reply is not a \(Reply.self): \(error)")
        }
    }
}

private func encodedPayload(_ message: some Encodable, named name: String, as form: JSON.Form) throws(Failure)
    -> [UInt8]
{
    let payload: [UInt8]
    do throws(JSONError) {
        payload = try JSON.encode(message: message, as: form)
    } catch {
        throw Failure(.malformed, "\(name) has no JSON: \(error)")
    }
    guard payload.count <= Limits.payloadBytesMax else {
        throw Failure(
            .tooLarge, "\(name) takes \(payload.count) bytes as JSON; at most \(Limits.payloadBytesMax) fit")
    }
    return payload
}
