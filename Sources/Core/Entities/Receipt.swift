public import HoldfastPrimitives

/// Proof that a command took effect, and where: its events are durable on a majority of the shard's replicas.
public struct Receipt<Reply: Sendable>: Sendable {
    /// What the entity replied.
    public var reply: Reply
    /// Where the entity lives.
    public var shard: ShardID
    /// The entry in the shard's log; for a reply without events, the newest entry that it saw.
    public var index: LogIndex
    /// The Raft term of that entry.
    @usableFromInline package var term: Term
    /// The entity's revision after the command: how many events it has had.
    public var revision: UInt64
    /// Whether the request id was known, so that this is the answer to an earlier attempt, and nothing happened now.
    ///
    /// That attempt may be a retry within the same call, as after a failover. Always false without a request id of the
    /// caller's own. Receipts that differ only in this are equal.
    public var isReplayed: Bool {
        get { marks.isReplayed }
        set { marks.isReplayed = newValue }
    }
    /// The time until the entity's ``LimitWindow`` ends, by the cluster's clock, and rounded up to whole seconds. It is nil
    /// if no window is running. Receipts that differ only in this are equal.
    public var expiresIn: Duration? { marks.expiresIn == 0 ? nil : .seconds(marks.expiresIn) }
    @usableFromInline package var marks: ResponseMarks

    /// Creates a receipt, for example in a test.
    public init(reply: Reply, shard: ShardID, index: LogIndex, revision: UInt64) {
        self.init(reply: reply, shard: shard, index: index, term: .zero, revision: revision)
    }

    @inlinable package init(reply: Reply, shard: ShardID, index: LogIndex, term: Term, revision: UInt64) {
        self.reply = reply
        self.shard = shard
        self.index = index
        self.term = term
        self.revision = revision
        marks = ResponseMarks()
    }
}

extension Receipt: Equatable where Reply: Equatable {}
extension Receipt: Hashable where Reply: Hashable {}

/// What may differ between the responses to one idempotency key. All marks are equal, so that a retry's response equals
/// the first.
@usableFromInline package struct ResponseMarks: Hashable, Sendable {
    /// The seconds until the first of the entity's `timersBeforeCommands` is due; 0 if none is pending.
    package var expiresIn: UInt32 = 0
    package var isReplayed = false

    @usableFromInline package init() {}

    @usableFromInline package static func == (left: ResponseMarks, right: ResponseMarks) -> Bool { true }
    @usableFromInline package func hash(into hasher: inout Hasher) {}
}

/// How a command ends without a reply. There is no plain time-out: each case states whether anything happened.
///
/// ```swift
/// do {
///     try await account.send(Withdraw(cents: 500))
/// } catch {
///     if let refusal = error.refusal { return show(refusal) }
///     if let unknown = error.unknownOutcome { return sendAgain(requestID: unknown.requestID) }
///     throw error
/// }
/// ```
///
/// - Note: Swift 6.3.1 crashes on a pattern after such a call (`catch .refused(let refusal)`) in a function that itself
///   throws anything. Use the properties, as above, or `switch` in a plain `catch`.
public enum CommandError<Refusal: Error>: Error {
    /// The entity refused the command. Nothing happened.
    case refused(Refusal)
    /// This call had no effect, and never will. The failure states whether to retry.
    ///
    /// It does not settle an earlier call under the same request id that ended with `outcomeUnknown`, because the node
    /// that refuses may not have that call's entry.
    case notCommitted(Failure)
    /// It may have happened, or may still happen. Send it again with ``UnknownOutcome/requestID`` to find out.
    case outcomeUnknown(UnknownOutcome)
}

/// Why it is not known whether a command took effect, and the request ID with which it can be repeated safely.
public struct UnknownOutcome: Error, Hashable, Sendable, CustomStringConvertible {
    /// Why the call ended without a reply.
    public var failure: Failure
    /// Pass it as `requestID:` when you send the same command again, from any process. The command then takes effect at
    /// most once. It is the ID that you passed, or else one that Holdfast has chosen.
    public var requestID: String

    /// Creates an unknown outcome, for example in a test.
    public init(_ failure: Failure, requestID: String) {
        self.failure = failure
        self.requestID = requestID
    }

    /// The failure's code.
    public var code: Failure.Code { failure.code }
    /// The failure's message.
    public var message: String { failure.message }
    /// The message and the request ID.
    public var description: String { "\(message) (request id: \(requestID))" }
}

/// A ``CommandError`` of any command, for code that handles them all alike, such as a middleware.
///
/// ```swift
/// do { return try await next(request) } catch let error as any AnyCommandError {
///     if let refusal = error.anyRefusal { return unprocessable(refusal) }
///     throw error
/// }
/// ```
/// Exactly one of the three properties is not nil.
public protocol AnyCommandError: Error {
    /// The entity's refusal; nil otherwise.
    var anyRefusal: (any Error)? { get }
    /// Why nothing happened, other than a refusal; nil otherwise.
    var notCommitted: Failure? { get }
    /// Why it is not known whether the command took effect; nil if it is known.
    var unknownOutcome: UnknownOutcome? { get }
}

extension CommandError: AnyCommandError {
    /// The entity's refusal without its type; nil otherwise.
    public var anyRefusal: (any Error)? { refusal }

    /// The entity's refusal; nil otherwise.
    public var refusal: Refusal? {
        if case .refused(let refusal) = self { refusal } else { nil }
    }

    /// Why nothing happened, other than a refusal; nil otherwise.
    public var notCommitted: Failure? {
        if case .notCommitted(let failure) = self { failure } else { nil }
    }

    /// Why it is not known whether the command took effect, with the request id to send it under again; nil if it is
    /// known.
    public var unknownOutcome: UnknownOutcome? {
        if case .outcomeUnknown(let unknown) = self { unknown } else { nil }
    }
}

extension AnyCommandError {
    /// Why the command has no reply; nil for a refusal.
    package var failure: Failure? { notCommitted ?? unknownOutcome?.failure }
}

extension CommandError: Equatable where Refusal: Equatable {}

extension CommandError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .refused(let refusal): "refused: \(refusal)"
        case .notCommitted(let failure): "not committed: \(failure.message)"
        case .outcomeUnknown(let unknown): "outcome unknown: \(unknown)"
        }
    }
}
