public import HoldfastEntities
package import HoldfastPrimitives
internal import HoldfastProtocol

extension EntityReference {
    /// A reference whose commands return only after their messages and effects, as for ``wait(for:timeout:)``.
    ///
    /// ```swift
    /// try await purchases["17"].waiting(upTo: .seconds(5)).place(cents: 500)
    /// ```
    /// Otherwise they throw `.outcomeUnknown` with the code `.unfinished`: the command took effect, and the rest may
    /// still happen. Send it again under its request id to wait again.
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
    /// Asks the shard's owner until the flow has no open item. Nodes keep nothing for a waiting caller, so a failover
    /// loses nothing.
    package func waitForFlow(of entity: [UInt8], in shard: ShardID, at index: LogIndex, timeout: Duration)
        async throws(Failure)
    {
        let filter = WorkFilter.flow(of: String(decoding: entity, as: UTF8.self), index)
        let start = ContinuousClock.now
        var remaining: Duration { max(timeout, .zero) - start.duration(to: .now) }
        while true {
            var reason: String
            var isParked = false
            do throws(Failure) {
                // The last request also needs time for its answer.
                let open = try await ShardWork.list(in: shard, filter, limit: 1) {
                    await perform($0, timeout: max(remaining, .milliseconds(250)))
                }
                guard let item = open.first else { return }
                reason = item.status(in: shard)
                isParked = item.parked != nil
            } catch {
                reason = "its shard does not report the progress of the rest (\(error.code))"
            }
            guard remaining > .zero, !isParked, !Task.isCancelled else {
                throw Failure(.unfinished, "the command took effect, but \(reason)")
            }
            // The pause grows with the time waited, so that it adds at most about a quarter to it.
            let pause = min(.milliseconds(1) + start.duration(to: .now) / 4, .milliseconds(200))
            try? await Task.sleep(for: min(pause, remaining))
        }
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
            found += page.filter { $0.passes(filter) && isWanted($0) }.prefix(limit - found.count)
            guard page.count >= pageMax, let end = page.last else { break }
            last = end.number
        }
        return found
    }

    /// Nodes of release 0.2 know no filters, and list everything.
    private func passes(_ filter: WorkFilter?) -> Bool {
        switch filter {
        case nil: true
        case .outbox: isInOutbox
        case .timers(let owner): entity == owner && type == "timer"
        case .flow(let owner, _): entity == owner && type != "timer"
        }
    }
}
