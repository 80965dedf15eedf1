import HoldfastPrimitives

/// Why a command or query was not answered, other than a refusal by its entity.
///
/// A struct with static codes, so that a new code does not break a `switch`.
public struct Failure: Error, Hashable, Sendable, CustomStringConvertible {
    /// What kind of failure; for programs.
    public var code: Code
    /// What happened, why, and what to do; one or two sentences for a person.
    public var message: String
    /// When another attempt may succeed, in milliseconds from now; nil if waiting alone does not help.
    public var retryAfterMilliseconds: Int64?
    /// If reading an entity's events has failed with `.historyTrimmed` or `.erased`: the last revision of the gap. The
    /// history goes on after it.
    public var resumeAfter: UInt64?

    /// Creates a failure with a message for a person.
    public init(_ code: Code, _ message: String, retryAfterMilliseconds: Int64? = nil) {
        self.code = code
        self.message = message
        self.retryAfterMilliseconds = retryAfterMilliseconds
    }

    public var description: String { "\(code): \(message)" }

    /// A stable name, as scripts and HTTP clients see it.
    public struct Code: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
        public var rawValue: String
        public init(rawValue: String) { self.rawValue = rawValue }
        /// The code of that name.
        public init(_ rawValue: String) { self.rawValue = rawValue }
        public var description: String { rawValue }
    }
}

extension Failure.Code {
    /// The entity id, the payload or the request id is malformed.
    public static let malformed = Self("malformed")
    /// The payload, the events or the reply are over `Limits.payloadBytesMax`.
    public static let tooLarge = Self("too-large")
    /// The cluster has no such kind.
    public static let unknownKind = Self("unknown-kind")
    /// The kind was created without tags, which atomic requests need.
    public static let kindNotTagged = Self("kind-not-tagged")
    /// The command needs a format that the cluster gets with `cluster finalize`.
    package static let notFinalized = Self("not-finalized")
    /// The kind lists no such command.
    public static let unknownCommand = Self("unknown-command")
    /// The command has a member that the kind's code does not know, perhaps from a newer program. Nothing happened. See
    /// `Command.ignoresUnknownMembers`.
    public static let unknownMember = Self("unknown-member")
    /// The kind lists no such query.
    public static let unknownQuery = Self("unknown-query")
    /// The request id was used before, for another command or payload.
    public static let conflict = Self("request-id-conflict")
    /// The shard has forgotten this session; the request was not executed now and never will be under this id.
    public static let sessionExpired = Self("session-expired")
    /// The entity is at another revision than the command expects; nothing happened.
    public static let revisionMismatch = Self("revision-mismatch")
    /// The expression of a list is not valid SQLite, or not allowed.
    public static let badExpression = Self("bad-expression")
    /// An entity's events before some revision have been trimmed.
    public static let historyTrimmed = Self("history-trimmed")
    /// The entity has not reached that revision.
    public static let unknownRevision = Self("unknown-revision")
    /// Events after the position of a feed have been trimmed.
    public static let positionGone = Self("position-gone")
    /// The position of a feed belongs to another cluster or kind, or to a history from before a restore.
    public static let positionOfAnotherHistory = Self("position-of-another-history")
    /// Another reader has taken over the consumer, or an operator has reset it.
    public static let consumerTaken = Self("consumer-taken")
    /// The client has acknowledged the answer to this request, so the shard has dropped it.
    public static let alreadyAcknowledged = Self("already-acknowledged")
    /// The entity's stored state or events cannot be read by this version of the program.
    public static let quarantined = Self("quarantined")
    /// The request is about an entity that has been erased since.
    public static let erased = Self("erased")
    /// The entity's code made an event or state that cannot be stored.
    public static let unstorable = Self("unstorable")
    /// The entity's code crashes the process when it decides this command. It was not executed, and never will be under
    /// this request id.
    public static let fatal = Self("fatal")
    /// The named item does not exist.
    public static let notFound = Self("not-found")
    /// A limit was reached; nothing was done.
    public static let overloaded = Self("overloaded")
    /// The command would add to a shard's messages, effects or timers, which are at their bound; nothing was done.
    public static let backlogFull = Self("backlog-full")
    /// The shard or its node has no room for another idempotency key; nothing was done.
    public static let keysFull = Self("keys-full")
    /// A generated key is too old for a retry, and the shard does not know it. Its command may have taken effect.
    public static let keyExpired = Self("key-expired")
    /// The command took effect, but its messages and effects have not ended yet.
    public static let unfinished = Self("unfinished")
    /// No node that could respond was reached, or the calling task was cancelled first.
    public static let unavailable = Self("unavailable")
    /// The node in this process has stopped, or the client was closed. Retrying through it cannot succeed.
    public static let closed = Self("closed")
    /// The deadline passed.
    public static let timedOut = Self("timed-out")
    /// The reply or refusal cannot be read as the type that the caller expects.
    public static let unreadableReply = Self("unreadable-reply")
    /// An erasure selects by state, and a shard serves another version of the kind than the caller has.
    public static let versionsDiffer = Self("versions-differ")
}

extension Failure {

    package static func notTagged(_ kind: String) -> Failure {
        Failure(
            .kindNotTagged,
            "the kind “\(kind)” was created without tags, which atomic requests need; nothing happened. Restore a "
                + "backup with `journal restore --tagged-kinds \(kind)`, "
                + "as the changelog explains under “Add tags”")
    }

    /// The same failure, with the entity of an atomic request that caused it.
    package func naming(_ entity: [UInt8]) -> Failure {
        var named = self
        named.message = "“\(String(decoding: entity, as: UTF8.self))”: \(message)"
        return named
    }
}
