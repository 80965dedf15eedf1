internal import HoldfastEntities
internal import HoldfastJSON
internal import Synchronization

/// A command to another entity that a decision in an ``EntityTester`` sent.
public struct SentMessage: Hashable, Sendable {
    /// The receiver's kind.
    public var kind: String
    /// The receiver.
    public var id: String
    /// The command's stable name.
    public var command: String
    /// The command as JSON: `{"cents":5}`.
    public var payload: String
    let senderKind: String
    let number: Int
    let order: Action
    let received = ReceivedAnswer()

    init(_ message: EntityMessage, from senderKind: String, number: Int) {
        self.senderKind = senderKind
        kind = message.kind
        id = message.id
        command = message.command
        payload = text(message.payload.bytes)
        order = .tell(message)
        self.number = number
    }
}

/// Carries the receiver's answer back to the sender's tester. All copies of a message share it, and it does not count
/// for their equality.
final class ReceivedAnswer: Hashable, Sendable {
    /// The reply or refusal, and the refusal's message.
    typealias Value = (json: [UInt8], refusal: String?)
    let value = Mutex<Value?>(nil)

    static func == (left: ReceivedAnswer, right: ReceivedAnswer) -> Bool { true }
    func hash(into hasher: inout Hasher) {}
}

/// An effect that a decision in an ``EntityTester`` requested.
public struct RequestedEffect: Hashable, Sendable {
    /// The effect's stable name.
    public var name: String
    /// The effect as JSON.
    public var payload: String
    let number: Int
    let order: Action

    init(_ order: EffectOrder, number: Int) {
        name = order.effect
        payload = text(order.payload.bytes)
        self.order = .perform(order)
        self.number = number
    }
}

/// There is no such message, timer or effect, or it is over.
public struct NothingPending: Error, Hashable, Sendable, CustomStringConvertible {
    /// What was expected, and what there is.
    public var description: String
}

/// An entity refused the follow-up that it had requested. In a cluster this waits for an operator: see
/// `outbox list --parked`.
public struct RefusedFollowUp: Error, Hashable, Sendable, CustomStringConvertible {
    /// The command's stable name.
    public var command: String
    /// The refusal as text.
    public var description: String {
        "the entity refused \(command), which it had asked for: in a cluster this would wait for a person"
    }
}
