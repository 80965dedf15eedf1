public import HoldfastEntities
internal import HoldfastJSON
package import HoldfastPrimitives
package import HoldfastProtocol

/// The entities of one kind, on whatever node.
///
/// ```swift
/// let counters = try await node.entities(Counter.self, shards: 10)
/// let receipt = try await counters["alice"].send(Counter.Increment(by: 10))
/// let balance = try await counters["alice"].ask(Counter.Balance())
/// ```
public struct EntityCollection<E: Entity>: Sendable {
    let channel: any RequestSender
    /// How long a command or query may take, retries included.
    public var timeout: Duration
    /// Set by `waiting(upTo:)`.
    var flowLimit: Duration?
    /// Set by `withCancellation()`.
    var isCancellable = false
    /// Set by `matchingKeyOnly()`.
    var matchesKeyOnly = false

    package init(channel: any ClusterAccess, timeout: Duration) {
        self.channel = channel.requestChannel.sender
        self.timeout = timeout
    }

    /// One entity, by its id. An id that breaks the rules (1 to 512 bytes of UTF-8) is reported by the first use.
    public subscript(id: String) -> EntityReference<E> {
        EntityReference(
            bytes: Array(id.utf8), channel: channel, timeout: timeout, flowLimit: flowLimit,
            isCancellable: isCancellable, matchesKeyOnly: matchesKeyOnly)
    }

    /// One entity, by an id that was checked before.
    public subscript(id: EntityID) -> EntityReference<E> {
        EntityReference(
            bytes: id.bytes, channel: channel, timeout: timeout, flowLimit: flowLimit, isCancellable: isCancellable,
            matchesKeyOnly: matchesKeyOnly)
    }

    /// A collection whose commands and atomic requests stop waiting when their task is cancelled, as described for
    /// ``EntityReference/withCancellation()``.
    public func withCancellation() -> EntityCollection {
        var collection = self
        collection.isCancellable = true
        return collection
    }

    /// A collection whose commands and atomic requests return only after their messages and effects, as described for
    /// ``EntityReference/waiting(upTo:)``.
    /// - Parameter limit: counts from the response, and applies to all commands of an atomic request together.
    public func waiting(upTo limit: Duration) -> EntityCollection {
        var collection = self
        collection.flowLimit = limit
        return collection
    }

    /// Sends a message to the entity named in its envelope.
    @discardableResult
    public func send<C: Command<E>>(
        _ envelope: ShardEnvelope<C>, requestID: String? = nil, ifRevision revision: UInt64? = nil
    ) async throws(CommandError<C.Refusal>) -> Receipt<C.Reply> {
        try await self[envelope.entityID].send(envelope.message, requestID: requestID, ifRevision: revision)
    }

    /// Asks the entity named in the envelope.
    public func ask<Q: Query<E>>(
        _ envelope: ShardEnvelope<Q>, consistency: ReadConsistency = .linearizable
    ) async throws(Failure) -> Q.Reply {
        try await self[envelope.entityID].ask(envelope.message, consistency: consistency)
    }
}

/// A reference to an entity, for commands and queries from any process.
///
/// The commands of an entity with `@Entity` (from `HoldfastMacros`) can be called as methods:
/// `accounts["alice"].deposit(cents: 5)` returns the reply.
@dynamicMemberLookup
public struct EntityReference<E: Entity>: Sendable {
    let bytes: [UInt8]
    let channel: any RequestSender
    let timeout: Duration
    /// Set by `waiting(upTo:)`.
    var flowLimit: Duration?
    /// Set by `withCancellation()`.
    var isCancellable = false
    /// Set by `matchingKeyOnly()`.
    var matchesKeyOnly = false

    /// A reference whose commands stop waiting when their task is cancelled.
    ///
    /// ```swift
    /// try await counters["alice"].withCancellation().send(Counter.Increment(by: 1), requestID: "call-1")
    /// ```
    /// A cancelled command throws `.notCommitted` if it cannot take effect any more, and `.outcomeUnknown` if it may;
    /// both have the code `.unavailable`. If the response arrives first, the command returns as usual. Nothing is sent
    /// from a task that is already cancelled.
    public func withCancellation() -> EntityReference {
        var reference = self
        reference.isCancellable = true
        return reference
    }

    /// Sends a command and waits for its answer.
    ///
    /// On return the command's events are durable on a majority of the shard's replicas. After lost connections,
    /// failovers and moves it is retried under one request id until the timeout, so it takes effect at most once.
    ///
    /// The command is carried out even if the task is cancelled, so clean-up code can send it. To stop waiting instead,
    /// use ``withCancellation()``.
    /// - Parameters:
    ///   - requestID: any text of 1 to 255 bytes without control characters; the same id sent again (also by another
    ///     process, within the kind's key window: 35 days by default) gives the first answer. By default the client
    ///     numbers its commands itself, and a route derives their IDs from its request's key.
    ///   - revision: the entity's expected revision, as from `state()`: nothing happens at another one. A command that
    ///     took effect before, under the same request id, gets its first answer.
    /// - Throws: `.refused` by the entity; `.notCommitted` if nothing happened, with `.revisionMismatch` for an entity
    ///   that has moved on; `.outcomeUnknown` if no answer came in time, with the request ID for a safe retry.
    @discardableResult
    public func send<C: Command<E>>(
        _ command: C, requestID: String? = nil, ifRevision revision: UInt64? = nil
    ) async throws(CommandError<C.Refusal>) -> Receipt<C.Reply> {
        var encoded: EntityCommand
        do throws(Failure) {
            try EntityID.validate(bytes)
            let message = try command.encodedMessage(as: .codable)
            encoded = EntityCommand(
                kind: E.kind, entity: bytes, name: message.name, payload: message.payload,
                request: try requestID.map(RequestID.init(id:)), expectedRevision: revision)
            if isCancellable, Task.isCancelled { throw Failure.cancelled }
            encoded.isCancellable = isCancellable
            encoded.isRepeatable = true
        } catch {
            throw .notCommitted(error)
        }
        var requestID = requestID
        let response: Response
        if requestID == nil, flowLimit != nil || channel.derivedKeys != nil {
            (response, requestID) = await sendWithKey(encoded)
        } else {
            response = await channel.send(encoded, matchesKeyOnly: matchesKeyOnly, timeout: timeout)
        }
        // The session has acknowledged a reply that cannot be read. An expired key keeps its command from being repeated.
        func retryID() -> String { requestID ?? response.failure?.requestID ?? GeneratedKey.make() }
        let receipt = try C.receipt(from: CommandResponse(response, kind: E.kind), requestID: retryID())
        // A command without a log entry has no messages or effects to wait for.
        if let flowLimit, case .committed = response {
            do throws(Failure) { try await wait(for: receipt, timeout: flowLimit) } catch {
                throw .outcomeUnknown(UnknownOutcome(error, requestID: retryID()))
            }
        }
        return receipt
    }

    /// Sends a command that a session cannot number. A route's command may be repeated by another process, and one that
    /// waits for its messages may be repeated after the session has acknowledged its reply.
    private func sendWithKey(_ command: EntityCommand) async -> (Response, String?) {
        let series = DerivedKeys.Series(kind: E.kind, target: bytes)
        // The commands of Holdfast's own kinds can be repeated anyway.
        let keys = StableName.isReserved(E.kind) ? nil : channel.derivedKeys
        let key: String
        do throws(Failure) { key = if let keys { try await keys.begin(series) } else { GeneratedKey.next() } } catch {
            return (.failed(RequestFailure(.invalid, error)), nil)
        }
        var command = command
        command.request = .key(Array(key.utf8))
        // A derived key names only a position, at which a retry may have another step. So its command must match too.
        let response = await channel.send(command, timeout: timeout)
        await keys?.end(series, failure: response.failure)
        // A generated key cannot have been used before this call.
        return (keys == nil ? response.replayed(false) : response, key)
    }

    /// Sends a query, which is linearizable by default.
    /// - Throws: the reason why there is no answer. A query changes nothing, so it can always be repeated.
    public func ask<Q: Query<E>>(
        _ query: Q, consistency: ReadConsistency = .linearizable
    ) async throws(Failure) -> Q.Reply {
        let message = try query.encodedMessage(as: .codable)
        return try Q.reply(from: try await read(message.name, message.payload, consistency).value)
    }

    /// The entity's whole state and its revision. Revision 0 means that the entity has no events.
    ///
    /// If the nodes run an older version of the entity, its state is converted by `upgrade`.
    /// - Throws: `.unreadableReply` if the state of another version cannot be decoded, or may have a renamed field.
    public func state(consistency: ReadConsistency = .linearizable) async throws(Failure) -> (
        state: E, revision: UInt64
    ) {
        let answer = try await read("", [], consistency)
        return (try await state(from: answer), answer.revision)
    }

    /// Erases the entity on all nodes: its state, its events, its id. A new entity of the same id continues its
    /// revisions.
    ///
    /// It first waits for the messages on their way to the entity, which would create it again.
    /// On return the erasure is committed. It has waited up to two seconds for all nodes to remove the data from their
    /// files, and the result names those that are still ``ErasureResult/pending``. That is no error, because a retry
    /// could erase a new entity. Earlier backups keep the data.
    /// - Throws: `.notFound` if it does not exist; `.overloaded` while messages from or to it do not arrive;
    ///   `outcome-unknown` if it may have been erased.
    @discardableResult
    public func erase() async throws(Failure) -> ErasureResult {
        // In a task of its own, so that its reads, waits and retries go on if the caller is cancelled.
        let erasure = Task { () -> Result<ErasureResult, Failure> in
            do throws(Failure) { return .success(try await eraseAfterMessages()) } catch { return .failure(error) }
        }
        return try await erasure.value.get()
    }

    private func eraseAfterMessages() async throws(Failure) -> ErasureResult {
        let questions = try await channel.questions(about: E.kind, timeout: timeout)
        let id = String(decoding: bytes, as: UTF8.self)
        try await questions.awaitMessages(to: id)
        let (shard, receipt) = try await questions.erase(id)
        let status = await questions.erasureStatus(
            in: shard.number, at: receipt.index, patience: ErasureStatus.patience)
        return ErasureResult(
            revision: receipt.revision, pending: status.pending, advice: status.advice(toWait: ErasureStatus.waitCall))
    }

    private func read(
        _ name: String, _ payload: [UInt8], _ consistency: ReadConsistency
    ) async throws(Failure) -> Answered {
        try EntityID.validate(bytes)
        let query = EntityQuery(kind: E.kind, entity: bytes, name: name, payload: payload, consistency: consistency)
        switch await channel.perform(.query(query), timeout: timeout) {
        case .answered(let answered): return answered
        case .failed(let failure): throw failure.failure
        case .committed, .refused, .document: throw .unexpectedAnswer
        }
    }
}

/// An entity's commands and queries as methods of a reference to it.
public protocol EntityCalls<Target>: Sendable {
    /// The entity.
    associatedtype Target: Entity
    /// Creates the calls for one entity.
    init(_ entity: EntityReference<Target>)
}

/// An entity whose commands and queries can be called on a reference to it; `@Entity` of `HoldfastMacros` makes it one.
public protocol CallableEntity: Entity {
    /// Its commands and queries.
    associatedtype Calls: EntityCalls<Self>
}

extension EntityReference where E: CallableEntity {
    /// A command or query, to be called.
    public subscript<Call>(dynamicMember path: KeyPath<E.Calls, Call>) -> Call { E.Calls(self)[keyPath: path] }
}

extension Response {
    fileprivate var failure: RequestFailure? { if case .failed(let failure) = self { failure } else { nil } }
}

extension RequestID {
    /// A key, or the ID of a command that had none and ended with an unknown outcome.
    fileprivate init(id: String) throws(Failure) {
        if let request = SessionRequest(id: id) { self = .session(request) } else { try self.init(key: id) }
    }

    /// A free-form key.
    /// - Throws: `.malformed` unless it is 1 to 255 bytes without control characters.
    package init(key: String) throws(Failure) {
        let bytes = Array(key.utf8)
        guard Limits.requestKeyBytes.contains(bytes.count) else {
            throw Failure(
                .malformed,
                "the request id has \(bytes.count) bytes; 1 to \(Limits.requestKeyBytes.upperBound) are allowed")
        }
        guard bytes.allSatisfy({ $0 >= 0x20 && $0 != 0x7F }) else {
            throw Failure(.malformed, "the request id has a control character in it")
        }
        self = .key(bytes)
    }
}

extension CommandResponse {
    /// Interprets a raw answer to a command of `kind`.
    package init(_ response: Response, kind: String) {
        switch response {
        case .committed(let committed):
            var receipt = Receipt(
                reply: committed.reply, shard: ShardID(kind: kind, number: Int(committed.shard)),
                index: committed.index, term: committed.term, revision: committed.revision)
            receipt.marks = committed.marks
            self = .replied(receipt)
        case .answered(let answered):
            self = .replied(
                Receipt(
                    reply: answered.value, shard: ShardID(kind: kind, number: Int(answered.shard)),
                    index: answered.index, term: answered.term, revision: answered.revision))
        case .refused(let refused): self = .refused(json: refused.json, message: refused.message)
        case .failed(let failure):
            self = failure.outcome == .unknown ? .outcomeUnknown(failure.failure) : .notCommitted(failure.failure)
        case .document: self = .outcomeUnknown(.unexpectedAnswer)
        }
    }
}
