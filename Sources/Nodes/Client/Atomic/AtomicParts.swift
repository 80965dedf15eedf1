public import HoldfastEntities
internal import HoldfastJSON
package import HoldfastProtocol

/// A command for one entity, as part of an atomic request.
public struct AtomicCommand<E: Entity, Reply: Sendable>: Sendable {
    package let addressed: AddressedCommand<E>
    let receipt: @Sendable (CommandResponse, _ requestID: String) throws(UnknownOutcome) -> Receipt<Reply>

    /// - Parameters:
    ///   - command: what the entity decides.
    ///   - id: must have the same tag as all other ids of the request.
    ///   - revision: if the entity is at another revision, the whole request has no effect.
    public static func send<C: Command<E>>(_ command: C, to id: String, ifRevision revision: UInt64? = nil) -> Self
    where C.Reply == Reply {
        Self(addressed: AddressedCommand(command, to: id, ifRevision: revision)) {
            response, requestID throws(UnknownOutcome) in
            do throws(CommandError<C.Refusal>) { return try C.receipt(from: response, requestID: requestID) } catch {
                throw error.unknownOutcome ?? UnknownOutcome(.unexpectedAnswer, requestID: requestID)
            }
        }
    }
}

/// A query for one entity, as part of an atomic request.
public struct AtomicQuery<E: Entity, Reply: Sendable>: Sendable {
    let part: @Sendable () throws(Failure) -> AtomicRequest.Part
    let decode: @Sendable ([UInt8]) throws(Failure) -> Reply

    /// - Parameters:
    ///   - query: what the entity is asked.
    ///   - id: must have the same tag as all other ids of the request.
    public static func ask<Q: Query<E>>(_ query: Q, of id: String) -> Self where Q.Reply == Reply {
        Self(
            part: { () throws(Failure) in
                AtomicRequest.Part(entity: Array(id.utf8), try query.encodedMessage(as: .codable))
            },
            decode: { json throws(Failure) in try Q.reply(from: json) })
    }
}

/// Which entity refused its command, so that an atomic request had no effect.
public struct AtomicRefusal: Error, CustomStringConvertible {
    /// The command's position in the request, from 0.
    public let index: Int
    /// The entity's id.
    public let id: String
    /// What the command's `decide` threw. Cast it to the command's `Refusal` type.
    public let reason: any Error

    package init(index: Int, id: String, reason: any Error) {
        self.index = index
        self.id = id
        self.reason = reason
    }

    /// The id and the reason.
    public var description: String { "“\(id)”: \(reason)" }
}

/// An `AtomicCommand` without the type of its reply, so that an array can hold different ones.
package struct AddressedCommand<E: Entity>: Sendable {
    package let command: any Command<E>
    package let id: String
    package let revision: UInt64?

    package init(_ command: any Command<E>, to id: String, ifRevision revision: UInt64? = nil) {
        self.command = command
        self.id = id
        self.revision = revision
    }
}

extension AtomicRequest {
    package init<E>(_ commands: [AddressedCommand<E>]) throws(Failure) {
        var parts: [Part] = []
        for item in commands {
            parts.append(
                Part(
                    entity: Array(item.id.utf8), try item.command.encodedMessage(as: .codable),
                    expectedRevision: item.revision))
        }
        try self.init(kind: E.kind, parts)
    }
}
