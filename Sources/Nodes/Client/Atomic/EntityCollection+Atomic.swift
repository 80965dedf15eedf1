public import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol

extension EntityCollection {
    /// Sends commands to several entities, so that all of them take effect or none does.
    ///
    /// ```swift
    /// let (quota, usage) = try await counters.atomically(
    ///     .send(Counter.Add(by: 512, max: 1_000_000), to: "quota:@acme:2026-12"),
    ///     .send(Counter.Increment(by: 512), to: "usage:@acme:2026-12-31"),
    ///     requestID: "call-17")
    /// ```
    ///
    /// The kind must have tags, and all ids must have the same one. A request has at most 100 commands, one for each
    /// entity. It is retried like a single command, and follows ``withCancellation()`` and ``waiting(upTo:)``.
    /// - Parameters:
    ///   - commands: each is decided on the state that its entity had before the request.
    ///   - requestID: an idempotency key for the whole request. A retry gets the first receipts, even if it lists the
    ///     commands in another order.
    /// - Returns: a receipt for each command, in their order.
    /// - Throws: `.refused` with the first entity that refused. The other errors mean the same as for a single command.
    @discardableResult
    public func atomically<each Reply>(
        _ commands: repeat AtomicCommand<E, each Reply>, requestID: String? = nil
    ) async throws(CommandError<AtomicRefusal>) -> (repeat Receipt<each Reply>) {
        var addressed: [AddressedCommand<E>] = []
        repeat addressed.append((each commands).addressed)
        let sent = try await send(addressed, requestID: requestID)
        var responses = sent.responses[...]
        return (repeat try Self.receipt(of: each commands, responses.removeFirst(), sent.requestID))
    }

    /// Sends a list of commands that have the same type of reply, so that all of them take effect or none does.
    @discardableResult
    public func atomically<Reply>(
        _ commands: [AtomicCommand<E, Reply>], requestID: String? = nil
    ) async throws(CommandError<AtomicRefusal>) -> [Receipt<Reply>] {
        var receipts: [Receipt<Reply>] = []
        let sent = try await send(commands.map(\.addressed), requestID: requestID)
        for (command, response) in zip(commands, sent.responses) {
            receipts.append(try Self.receipt(of: command, response, sent.requestID))
        }
        return receipts
    }

    /// Asks several entities with the same tag at one instant, so that no reply shows a part of an atomic request.
    ///
    /// ```swift
    /// let (quota, usage) = try await counters.askAtomically(
    ///     .ask(Counter.Balance(), of: "quota:@acme:2026-12"), .ask(Counter.Balance(), of: "usage:@acme:2026-12-31"))
    /// ```
    public func askAtomically<each Reply>(_ queries: repeat AtomicQuery<E, each Reply>) async throws(Failure) -> (
        repeat each Reply
    ) {
        var parts: [AtomicRequest.Part] = []
        repeat parts.append(try (each queries).part())
        var replies = try await ask(parts)[...]
        return (repeat try (each queries).decode(replies.removeFirst()))
    }

    /// Sends a list of queries that have the same type of reply, and reads all their entities at one instant.
    public func askAtomically<Reply>(_ queries: [AtomicQuery<E, Reply>]) async throws(Failure) -> [Reply] {
        var parts: [AtomicRequest.Part] = []
        for query in queries { parts.append(try query.part()) }
        var replies: [Reply] = []
        for (query, json) in zip(queries, try await ask(parts)) { replies.append(try query.decode(json)) }
        return replies
    }

    private func send(_ commands: [AddressedCommand<E>], requestID: String?) async throws(CommandError<AtomicRefusal>)
        -> (responses: [Response], requestID: String)
    {
        let request: AtomicRequest
        let keys = requestID == nil ? channel.derivedKeys : nil
        let key: String
        do throws(Failure) {
            request = try AtomicRequest(commands)
            if let requestID { _ = try RequestID(key: requestID) }
            if isCancellable, Task.isCancelled { throw Failure.cancelled }
            if let keys { key = try await keys.begin(.atomic(request)) } else { key = requestID ?? GeneratedKey.next() }
        } catch {
            throw .notCommitted(error)
        }
        var command = request.command(key: .key(Array(key.utf8)))
        command.isCancellable = isCancellable
        let outcome = await channel.send(
            request, as: command, matchesKeyOnly: matchesKeyOnly && requestID != nil, timeout: timeout)
        if let keys {
            let failure: RequestFailure? = if case .failed(let failure) = outcome { failure } else { nil }
            await keys.end(.atomic(request), failure: failure)
        }
        switch outcome {
        case .succeeded(let responses):
            do throws(Failure) { try await waitForFlows(of: request, responses) } catch {
                throw .outcomeUnknown(UnknownOutcome(error, requestID: key))
            }
            // A generated key cannot have been used before this call.
            return (requestID == nil && keys == nil ? responses.map { $0.replayed(false) } : responses, key)
        case .refused(let position, let refusal):
            let reason = commands[position].command.reason(in: refusal)
            throw .refused(AtomicRefusal(index: position, id: commands[position].id, reason: reason))
        case .failed(let failed) where failed.outcome == .unknown:
            throw .outcomeUnknown(UnknownOutcome(failed.failure, requestID: key))
        case .failed(let failed): throw .notCommitted(failed.failure)
        }
    }

    private func waitForFlows(of request: AtomicRequest, _ responses: [Response]) async throws(Failure) {
        guard let flowLimit else { return }
        let start = ContinuousClock.now
        for case (let part, .committed(let committed)) in zip(request.parts, responses) {
            try await channel.waitForFlow(
                of: part.entity, in: ShardID(kind: E.kind, number: Int(committed.shard)), at: committed.index,
                timeout: max(flowLimit, .zero) - start.duration(to: .now))
        }
    }

    private static func receipt<Reply>(of command: AtomicCommand<E, Reply>, _ response: Response, _ requestID: String)
        throws(CommandError<AtomicRefusal>) -> Receipt<Reply>
    {
        do throws(UnknownOutcome) {
            return try command.receipt(CommandResponse(response, kind: E.kind), requestID)
        } catch {
            throw .outcomeUnknown(error)
        }
    }

    private func ask(_ parts: [AtomicRequest.Part]) async throws(Failure) -> [[UInt8]] {
        let request = try AtomicRequest(kind: E.kind, parts)
        return try request.replies(in: await channel.perform(.query(request.query), timeout: timeout)).map(\.value)
    }
}

extension Command {
    /// The typed refusal, or a `Failure` if a node with other code has made one that cannot be decoded.
    fileprivate func reason(in refusal: Refused) -> any Error {
        do { return try JSON.decode(Refusal.self, from: refusal.json) } catch {
            return Failure(.unreadableReply, "\(refusal.message) (not readable as \(Refusal.self): \(error))")
        }
    }
}
