public import HoldfastEntities
package import HoldfastPrimitives
package import HoldfastProtocol

extension EntityReference {
    /// A reference whose commands return only after their messages and effects, as for ``wait(for:timeout:)``.
    ///
    /// ```swift
    /// try await purchases["17"].waiting(upTo: .seconds(5)).place(cents: 500)
    /// ```
    /// Otherwise they throw `.outcomeUnknown` with the code `.unfinished`: the command took effect, and the rest may
    /// still happen. Send it again with the error's request ID to wait again.
    /// - Parameter limit: counts from the command's answer.
    public func waiting(upTo limit: Duration) -> EntityReference {
        var reference = self
        reference.flowLimit = limit
        return reference
    }

    /// Waits until a command's messages are answered, its effects are done, and so are the commands that
    /// follow them. Works from any process, and across restarts and failovers.
    ///
    /// Does not wait for timers, nor for the messages and effects of a message's receiver.
    /// - Parameter receipt: of a command to this entity.
    /// - Throws: `.unfinished` with what is still open, after `timeout` or as soon as a step waits for an operator.
    public func wait<Reply>(for receipt: Receipt<Reply>, timeout: Duration = .seconds(10)) async throws(Failure) {
        try EntityID.validate(bytes)
        guard receipt.shard.kind == E.kind else {
            throw Failure(.malformed, "the receipt is from the kind “\(receipt.shard.kind)”, not from “\(E.kind)”")
        }
        try await channel.waitForFlow(of: bytes, in: receipt.shard, at: receipt.index, timeout: timeout)
    }
}

extension ClusterAccess {
    /// Waits until the flow has no open item.
    ///
    /// The shard's owner keeps the question until then. It is asked again after a failover, by a client each second,
    /// and if the owner has too many waiters.
    /// - Returns: how the flow has ended.
    @discardableResult
    package func waitForFlow(of entity: [UInt8], in shard: ShardID, at index: LogIndex, timeout: Duration)
        async throws(Failure) -> FlowProgress
    {
        let start = ContinuousClock.now
        var remaining: Duration { max(max(timeout, .zero) - start.duration(to: .now), .zero) }
        while true {
            let asked = ContinuousClock.now
            // The last request does not wait, and so tells what is still open.
            let patience = Task.isCancelled ? .zero : remaining
            let request = Request.wait(for: entity, in: shard, at: index, upTo: patience)
            guard let response = await perform(request, isCancellable: patience > .zero) else { continue }
            var reason: String
            var isOver = patience == .zero
            do throws(Failure) {
                let progress: FlowProgress = try response.decoded()
                guard let item = progress.open else { return progress }
                reason = item.status(in: shard)
                isOver = isOver || item.parked != nil || remaining == .zero
            } catch {
                reason = "its shard does not report the progress of the rest (\(error.code))"
                isOver = isOver || error.code == .closed
            }
            guard !isOver else { throw Failure(.unfinished, "the command took effect, but \(reason)") }
            // The interval grows with the time waited, so that it adds at most about a quarter to it.
            let interval = min(.milliseconds(1) + start.duration(to: .now) / 4, .milliseconds(200))
            try? await Task.sleep(for: min(interval - asked.duration(to: .now), remaining))
        }
    }

    /// Nil if the task is cancelled first.
    private func perform(_ request: Request, isCancellable: Bool) async -> Response? {
        let timeout = Duration.milliseconds(((request.patience ?? .zero) + FlowWait.margin).milliseconds)
        guard isCancellable else { return await perform(request, timeout: timeout) }
        let (responses, continuation) = AsyncStream.makeStream(of: Response.self)
        Task { continuation.yield(await perform(request, timeout: timeout)) }
        for await response in responses { return response }
        return nil
    }

    /// Waits for a command's flow, and describes its dropped and refused messages; nil if all were delivered.
    /// - Parameter query: the kind's query for refused messages, if it has one.
    package func undeliveredMessages<Reply>(
        of entity: [UInt8], _ receipt: Receipt<Reply>, by query: (any RefusedMessagesQuery.Type)?,
        waiting patience: Duration, timeout: Duration
    ) async throws(Failure) -> String? {
        let end = try await waitForFlow(of: entity, in: receipt.shard, at: receipt.index, timeout: patience)
        guard end.mayHaveRefusals, let query,
            let refusals = try await refusedMessages(by: query, of: entity, at: receipt.revision, timeout: timeout)
        else { return end.dropNotice }
        return end.hasDrops == true ? refusals + "; an operator also dropped one of its messages or effects" : refusals
    }

    /// The messages of a command that their receivers have refused, as a sentence; nil if there are none, or if the
    /// cluster's kind of that name does not have the query. Ask once the command's flow has ended.
    private func refusedMessages<Q: RefusedMessagesQuery>(
        by _: Q.Type, of entity: [UInt8], at revision: UInt64, timeout: Duration
    ) async throws(Failure) -> String? {
        let refusals = try await reply(to: Q(of: revision), of: entity, timeout: timeout).map(Q.refusals) ?? []
        return refusals.isEmpty ? nil : "the command took effect, but " + refusals.joined(separator: "; ")
    }

    /// Nil if the cluster's kind of that name is another one, which does not have this query.
    package func reply<Q: Query>(to query: Q, of entity: [UInt8], timeout: Duration) async throws(Failure) -> Q.Reply? {
        let message = try query.encodedMessage()
        let request = EntityQuery(
            kind: Q.Target.kind, entity: entity, name: message.name, payload: message.payload,
            consistency: .linearizable)
        switch await perform(.query(request), timeout: timeout) {
        case .answered(let answered): return try? Q.reply(from: answered.value)
        case .failed(let failed) where ![.unknownQuery, .malformed].contains(failed.failure.code): throw failed.failure
        default: return nil
        }
    }
}

extension Request {
    /// Waits for the flow of the entity's command at `index`.
    package static func wait(for entity: [UInt8], in shard: ShardID, at index: LogIndex, upTo patience: Duration)
        -> Request
    {
        let milliseconds = (min(patience, .seconds(3_600)) / .milliseconds(1)).rounded(.up)
        let wait = FlowWait(
            entity: String(decoding: entity, as: UTF8.self), index: index, milliseconds: UInt32(milliseconds))
        return .shard(ShardQuestion(kind: shard.kind, shard: UInt32(clamping: shard.number), .read(.flow(wait))))
    }
}

extension ShardWork {
    /// Without the handler's error, which is for operators.
    fileprivate func status(in shard: ShardID) -> String {
        "the \(type) “\(command ?? name ?? "")” \(parked == nil ? "is still under way" : "waits for an operator"); "
            + "`outbox list` shows it as \(shard)-\(number)"
    }

    /// A shard's open work, in the order of its decisions.
    static func list(
        in shard: ShardID, _ filter: WorkFilter?, isParkedOnly: Bool = false, limit: Int = .max,
        where isWanted: (ShardWork) -> Bool = { _ in true }, ask: (Request) async -> Response
    ) async throws(Failure) -> [ShardWork] {
        var found: [ShardWork] = []
        var last: UInt64 = 0
        while found.count < limit {
            let question = ShardQuestion(
                kind: shard.kind, shard: UInt32(clamping: shard.number),
                .read(.work(after: last, isParkedOnly: isParkedOnly, filter: filter)))
            let page: [ShardWork] = try await ask(.shard(question)).decoded()
            found += page.filter(isWanted).prefix(limit - found.count)
            guard page.count >= pageMax, let end = page.last else { break }
            last = end.number
        }
        return found
    }
}
