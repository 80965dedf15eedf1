public import HoldfastEntities
public import HoldfastPrimitives
public import HoldfastShards

/// A load with an author's entities in place of the counters, and the check of its results.
public struct AuthorLoad: Sendable {
    /// The kind, with the newest version of its code.
    public var runtime: KindRuntime
    /// The code that processes run before their upgrade. During faults, some return to it.
    public var older: KindRuntime?
    /// Whether every fourth run has bounds of messages, timers and effects that callers reach.
    var fillsBacklogs = false
    /// Returns a random command.
    public var command: @Sendable (inout RandomGenerator) -> EncodedMessage
    /// Returns a random query; one without a name asks for the whole state.
    public var query: @Sendable (inout RandomGenerator) -> EncodedMessage
    /// Finds problems in what callers saw, given all committed records, shard by shard in the order of the logs. Nil if
    /// there are none.
    public var judge: @Sendable (_ records: [EntryRecord], _ seen: [Observation]) -> String?

    public init(
        runtime: KindRuntime, command: @escaping @Sendable (inout RandomGenerator) -> EncodedMessage,
        query: @escaping @Sendable (inout RandomGenerator) -> EncodedMessage,
        judge: @escaping @Sendable (_ records: [EntryRecord], _ seen: [Observation]) -> String?,
        older: KindRuntime? = nil
    ) {
        self.older = older
        self.runtime = runtime
        self.command = command
        self.query = query
        self.judge = judge
    }
}

/// A request as its caller saw it, from the first attempt to the answer.
public struct Observation: Sendable {
    public enum Outcome: Hashable, Sendable {
        /// With a reply as JSON, by the entity as of a revision: for a command with events, the one that it led to.
        case replied(revision: UInt64, json: [UInt8])
        /// With a refusal as JSON.
        case refused(json: [UInt8])
        /// The answer was that nothing happened and nothing will.
        case notCommitted
        case unknown
    }

    public var entity: [UInt8]
    public var message: EncodedMessage
    public var isCommand: Bool
    /// Nil for a query.
    public var request: RequestID?
    /// Just before the first attempt, on the one clock of all callers.
    public var invoked: Instant
    /// Just after the answer.
    public var responded: Instant
    public var outcome: Outcome

    public init(
        entity: [UInt8], message: EncodedMessage, isCommand: Bool, request: RequestID?, invoked: Instant,
        responded: Instant,
        outcome: Outcome
    ) {
        self.entity = entity
        self.message = message
        self.isCommand = isCommand
        self.request = request
        self.invoked = invoked
        self.responded = responded
        self.outcome = outcome
    }
}
