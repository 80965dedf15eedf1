public import HoldfastEntities
public import HoldfastPrimitives

/// A request to the cluster, which any node accepts.
public indirect enum Request: Hashable, Sendable {
    /// Change an entity.
    case command(EntityCommand)
    /// Read an entity.
    case query(EntityQuery)
    /// Read an entity's events; the answer is a document, an `EventPage`.
    case history(EntityHistory)
    /// Read or change one shard of a kind as a whole.
    case shard(ShardQuestion)
    /// Changes or reads the cluster itself. JSON, as it is rare.
    case cluster(ClusterRequest)
}

/// A command for an entity, encoded.
public struct EntityCommand: Hashable, Sendable {
    // Unlike `T?`, `Optional<T>` does not start as nil. Overwriting that nil makes `init` copy the whole value.

    public var kind: String
    /// UTF-8, `Limits.entityIDBytes` long.
    public var entity: [UInt8]
    /// The command's stable name.
    public var name: String
    /// The command as JSON, at most `Limits.payloadBytesMax` bytes.
    public var payload: [UInt8]
    public var request: Optional<RequestID>
    public var attempt: Attempt
    /// The entity's expected revision; nil for any.
    public var expectedRevision: Optional<UInt64>
    /// As `Context.caller`. The node that a client is connected to sets it.
    public var caller: Optional<String>
    /// The caller's span, if it traces.
    public var traceparent: Traceparent?
    /// As `CommandRequest.firstSentAfter`.
    @usableFromInline package var firstSentAfter: LogIndex?
    /// As in `CommandRequest`.
    @usableFromInline package var previousMessage: UInt64?
    /// As in `CommandRequest`.
    @usableFromInline package var hasUncheckedTargets = false
    /// Whether `payload` holds the commands of an `AtomicRequest`.
    @usableFromInline package var isAtomic = false
    /// Whether cancelling the caller's task ends the call. It is not sent to other processes.
    @usableFromInline package var isCancellable = false
    /// Whether the caller may repeat it under its session's number after an unknown outcome. It is not sent either.
    @usableFromInline package var isRepeatable = false

    @inlinable public init(
        kind: String, entity: [UInt8], name: String, payload: [UInt8], request: RequestID?, attempt: Attempt = .first,
        expectedRevision: UInt64? = nil, caller: String? = nil
    ) {
        self.kind = kind
        self.entity = entity
        self.name = name
        self.payload = payload
        self.request = request
        self.attempt = attempt
        self.expectedRevision = expectedRevision
        self.caller = caller
    }
}

/// A query for an entity.
public struct EntityQuery: Hashable, Sendable {
    public var kind: String
    public var entity: [UInt8]
    /// The query's stable name; empty asks for the whole state.
    public var name: String
    /// The query as JSON; or `?` and an object of texts from a URL, each of which is converted to its member's type.
    public var payload: [UInt8]
    public var consistency: ReadConsistency
    /// `.afterLoss`: the process that had it ended or fell silent, perhaps because of it.
    public var attempt: Attempt
    /// Whether `payload` holds the queries of an `AtomicRequest`.
    package var isAtomic = false
    /// The caller's span, if it traces.
    public var traceparent: Traceparent?

    public init(
        kind: String, entity: [UInt8], name: String, payload: [UInt8], consistency: ReadConsistency,
        attempt: Attempt = .first
    ) {
        self.kind = kind
        self.entity = entity
        self.name = name
        self.payload = payload
        self.consistency = consistency
        self.attempt = attempt
    }
}

/// A request about the cluster: its verb and its body as JSON.
public enum ClusterRequest: Hashable, Sendable {
    /// A request to the directory as JSON, such as a `DirectoryCommand`, which the coordinator decides.
    case directory([UInt8])
    /// Members, owners, and how far replicas are behind: answered by the node that is asked.
    case status
    /// Members, kinds and owners: what a client needs to route.
    case shardMap
    /// A question about one node's replica of a group.
    case replica(ReplicaInquiry)
}

/// The answer to a `Request`.
public enum Response: Hashable, Sendable {
    /// A command took effect, now or at an earlier attempt.
    case committed(Committed)
    /// A query's answer, or a command's reply that changed nothing.
    case answered(Answered)
    /// The entity refused; nothing happened.
    case refused(Refused)
    indirect case failed(RequestFailure)
    /// The answer to a `ClusterRequest`, as JSON.
    case document([UInt8])
}

extension Response {
    /// Whether it answers a repeated idempotency key: with the first attempt's reply, refusal or revision mismatch. See
    /// `Receipt.isReplayed`.
    public var isReplayed: Bool {
        switch self {
        case .committed(let committed): committed.marks.isReplayed
        case .refused(let refused): refused.marks.isReplayed
        case .failed(let failure): failure.marks.isReplayed
        case .answered, .document: false
        }
    }

    /// As `ResponseMarks.expiresIn`. A refusal has its own time instead; see `ExpiringRefusal`.
    package var expiresIn: UInt32 {
        switch self {
        case .committed(let committed): committed.marks.expiresIn
        case .answered(let answered): answered.marks.expiresIn
        case .refused, .failed, .document: 0
        }
    }

    /// The same with another `expiresIn`.
    package consuming func expiring(in seconds: UInt32) -> Response {
        switch consume self {
        case .committed(var committed):
            committed.marks.expiresIn = seconds
            return .committed(committed)
        case .answered(var answered):
            answered.marks.expiresIn = seconds
            return .answered(answered)
        case let other: return other
        }
    }

    /// The same with another `Answered.stateVersion`.
    package func withStateVersion(_ version: UInt32?) -> Response {
        guard case .answered(var answered) = self else { return self }
        answered.stateVersion.number = version
        return .answered(answered)
    }

    /// The same with `isReplayed` set or cleared.
    package func replayed(_ isReplayed: Bool) -> Response {
        switch self {
        case .committed(var committed):
            committed.marks.isReplayed = isReplayed
            return .committed(committed)
        case .refused(var refused):
            refused.marks.isReplayed = isReplayed
            return .refused(refused)
        case .failed(var failure):
            failure.marks.isReplayed = isReplayed
            return .failed(failure)
        case .answered, .document: return self
        }
    }
}

public struct Committed: Hashable, Sendable {
    public var group: GroupID
    public var shard: UInt32
    public var index: LogIndex
    public var term: Term
    public var revision: UInt64
    /// The command's reply as JSON.
    public var reply: [UInt8]
    package var marks = ResponseMarks()

    public init(group: GroupID, shard: UInt32, index: LogIndex, term: Term, revision: UInt64, reply: [UInt8]) {
        self.group = group
        self.shard = shard
        self.index = index
        self.term = term
        self.revision = revision
        self.reply = reply
    }
}

public struct Answered: Hashable, Sendable {
    public var group: GroupID
    public var shard: UInt32
    /// The log index that the answer includes.
    public var index: LogIndex
    public var term: Term
    public var revision: UInt64
    /// The answer as JSON.
    public var value: [UInt8]
    package var stateVersion = StateVersion()
    fileprivate var marks = ResponseMarks()

    public init(group: GroupID, shard: UInt32, index: LogIndex, term: Term, revision: UInt64, value: [UInt8]) {
        self.group = group
        self.shard = shard
        self.index = index
        self.term = term
        self.revision = revision
        self.value = value
    }
}

/// The version of the kind's code that made a state. It does not count when responses are compared.
package struct StateVersion: Hashable, Sendable {
    /// Nil if the response is not a whole state.
    package var number: UInt32?

    package static func == (left: StateVersion, right: StateVersion) -> Bool { true }
    package func hash(into hasher: inout Hasher) {}
}

public struct Refused: Hashable, Sendable {
    /// The refusal as JSON.
    public var json: [UInt8]
    /// The refusal for a person.
    public var message: String
    fileprivate var marks = ResponseMarks()

    public init(json: [UInt8], message: String) {
        self.json = json
        self.message = message
    }
}

/// Why a request was not answered, and whether it may still have taken effect.
public struct RequestFailure: Error, Hashable, Sendable {
    public enum Outcome: UInt8, Hashable, Sendable {
        /// This attempt had no effect; the same request may be sent again.
        case notCommitted = 0
        /// It may have happened: send it again with the same request id to find out.
        case unknown = 1
        /// Nothing happened, and sending the same request again will not help.
        case invalid = 2
    }

    public var outcome: Outcome
    public var failure: Failure
    /// With `.sessionExpired`: the epoch for the client's next session.
    public var sessionEpoch: Int64?
    /// Whether the shard has been unable to commit for a while; sent only between nodes.
    package var cannotCommit = false
    /// With the unknown outcome of a command that `isRepeatable`: its `SessionRequest.id`. It is never sent.
    package var requestID: String?
    fileprivate var marks = ResponseMarks()

    public init(_ outcome: Outcome, _ failure: Failure) {
        self.outcome = outcome
        self.failure = failure
    }

    public init(_ outcome: Outcome, _ code: Failure.Code, _ message: String, retryAfterMilliseconds: Int64? = nil) {
        self.init(outcome, Failure(code, message, retryAfterMilliseconds: retryAfterMilliseconds))
    }
}

extension Request {
    /// The kind that the request concerns; nil for the cluster.
    package var kind: String? {
        if case .shard(let question) = self { return question.kind }
        return subject?.kind
    }

    /// Whether it is a command with an idempotency key.
    package var hasKey: Bool {
        if case .command(let command) = self, case .key? = command.request { true } else { false }
    }

    /// A command's idempotency key.
    package var key: [UInt8]? {
        if case .command(let command) = self, case .key(let key)? = command.request { key } else { nil }
    }

    /// For how long a shard's owner may keep it before it answers; nil for all but a question about a flow.
    package var patience: Span? {
        guard case .shard(let question) = self, case .read(.flow(let wait)) = question.content else { return nil }
        return .milliseconds(Int64(wait.milliseconds))
    }

    /// Only commands and queries carry one.
    package var traceparent: Traceparent? {
        switch self {
        case .command(let command): command.traceparent
        case .query(let query): query.traceparent
        case .history, .shard, .cluster: nil
        }
    }

    /// The request within another span, or in none.
    package func traced(by parent: Traceparent?) -> Request {
        switch self {
        case .command(var command):
            command.traceparent = parent
            return .command(command)
        case .query(var query):
            query.traceparent = parent
            return .query(query)
        case .history, .shard, .cluster: return self
        }
    }

    /// Whether it may change something. Then an attempt without an answer leaves the outcome unknown.
    package var mayChange: Bool {
        switch self {
        case .command, .cluster(.directory): true
        case .cluster(.replica(let inquiry)): if case .rebuild = inquiry.request { true } else { false }
        case .query, .history, .cluster: false
        case .shard(let question):
            if case .operation(let operation) = question.content { operation.isChange } else { false }
        }
    }

    /// Whether cancelling the caller's task ends the call. By default only reads end, because clean-up code sends
    /// commands and lifts fences in cancelled tasks.
    package var isCancellable: Bool {
        switch self {
        case .command(let command): command.isCancellable
        case .cluster(.replica(let inquiry)):
            switch inquiry.request {
            case .status, .entries, .digest, .checkpoint, .stateDigests: true
            case .fence, .liftFence, .rebuild, .pauseTrimming: false
            }
        default: !mayChange
        }
    }

    /// The entity that the request concerns, if it is only one.
    public var subject: (kind: String, entity: [UInt8])? {
        switch self {
        case .command(let command): (command.kind, command.entity)
        case .query(let query): (query.kind, query.entity)
        case .history(let history): (history.kind, history.entity)
        case .shard, .cluster: nil
        }
    }

    /// Whether it asks for a page of a list or an aggregate.
    package var isScan: Bool {
        if case .shard(let question) = self, case .read(.entities) = question.content { true } else { false }
    }
}

extension RequestFailure {
    /// Whether nothing happened at all, provided that this was the only copy of the command. A copy that another node
    /// still has may take effect.
    package var saysNothingHappened: Bool { outcome != .unknown && !isFinal }

    /// The same refusal for a command of which an earlier attempt may have taken effect.
    package var withEarlierAttempt: RequestFailure {
        var result = RequestFailure(
            .unknown, failure.code, "an earlier attempt may have taken effect; of this one: \(failure.message)",
            retryAfterMilliseconds: failure.retryAfterMilliseconds)
        result.cannotCommit = cannotCommit
        return result
    }

    /// The shard's decision about the request id, which holds for every copy. Other refusals concern one copy at one
    /// moment: another may reach a node that knows the kind by then, or a newer program that knows the command.
    private var isFinal: Bool {
        switch failure.code {
        case .conflict, .revisionMismatch, .fatal, .alreadyAcknowledged, .erased: outcome == .invalid
        default: false
        }
    }

}

extension Failure.Code {
    /// A majority of the shard's replicas has been unreachable for a while.
    package static let noMajority = Self("no-majority")
    /// No reachable node has the version of the kind's code that serves the shard.
    package static let versionUnreadable = Self("version-unreadable")
    /// A later version of the kind's code than the one to activate has served the shard.
    package static let versionGoesBack = Self("version-goes-back")
    /// No reachable node of the shard runs the version to activate.
    package static let versionNotRun = Self("version-not-run")
    /// Another node took over the shard while the request was under way.
    package static let ownerChanged = Self("owner-changed")
    /// The process that had the command has ended or fallen silent.
    package static let ownerLost = Self("owner-lost")
    /// The owner's disk has less free space than its reserve.
    package static let diskFull = Self("disk-full")
}
