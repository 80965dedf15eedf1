package import HoldfastClient
internal import HoldfastDirectory
package import HoldfastEntities
package import HoldfastPrimitives
internal import HoldfastProtocol

/// Changes a cluster for an operator, and records each act. HTTP, the command line and `--heal` share these acts.
package protocol ClusterOperator {
    var cluster: any ClusterAccess { get }
    /// For one request.
    var timeout: Duration { get }
    func questions(about kind: String) async throws(Failure) -> KindQuestions
    /// Records a finished act. A failure to record it does not fail the act.
    /// - Parameter subject: without entities' ids.
    func audit(_ action: String, _ subject: String) async
}

extension ClusterOperator {
    package func questions(about kind: String) async throws(Failure) -> KindQuestions {
        try await cluster.questions(about: kind, timeout: timeout)
    }

    private func change(_ command: DirectoryCommand, _ action: String, _ subject: String) async throws {
        _ = try await cluster.change(command, timeout: timeout)
        await audit(action, subject)
    }

    /// Pins a shard to a node, or unpins it. Returns before the shard has moved.
    package func move(_ shard: String, group: GroupID, to node: NodeID?) async throws {
        guard let node else { return try await change(.unpin(group: group), "move", "\(shard) to any node") }
        try await change(.move(group: group, node: node), "move", "\(shard) to node \(node)")
    }

    /// Returns before the node's shards have moved away.
    package func remove(_ node: NodeID) async throws { try await change(.remove(node: node), "remove", "node \(node)") }

    /// - Returns: the format that the cluster writes from now on.
    package func finalizeFormat() async throws -> UInt32 {
        let format = FormatVersion.newest
        do {
            try await change(.finalizeFormat(floor: format), "finalize", "format \(format)")
        } catch let failure as Failure {
            let refusal = DirectoryRefusal.Code(rawValue: failure.code.rawValue)
            guard refusal == .formatHoldout || refusal == .unknownFormat else { throw failure }
            // An older coordinator speaks its own format with every node, and so takes all others for old.
            guard let older = try? await cluster.health(timeout: timeout).1.get().olderNodes else { throw failure }
            throw Failure(
                failure.code,
                "format \(format) cannot be finalized: an older program runs on \(older). Upgrade every node first")
        }
        return format
    }

    package func activate(_ kind: String, version: UInt32) async throws {
        try await questions(about: kind).activate(version)
        await audit("activate", "\(kind) version \(version)")
    }

    package func set(_ settings: KindSettingsDocument) async throws {
        let change = try KeyWindowChange(seconds: settings.rememberKeysSeconds, keepsLonger: false)
        try await cluster.changeKeyWindow(of: settings.kind, change, timeout: timeout)
        await audit("set", "\(settings.kind) to remember keys for \(change.seconds) s")
    }

    /// Rebuilds one state of a kind, or all, from their events.
    package func rebuild(_ entity: String?, of kind: String) async throws -> RebuildDocument {
        let states = try await cluster.rebuildStates(entity, of: kind, timeout: timeout)
        await audit("rebuild", entity == nil ? kind : "one \(kind)")
        return RebuildDocument(kind, states)
    }

    /// Erases an entity, and waits for a limited time until its data has left the journals.
    package func erase(_ entity: String, of kind: String, key: String?, ifRevision: UInt64? = nil, patience: Duration)
        async throws
        -> ErasureDocument
    {
        let questions = try await questions(about: kind)
        let incoming = try await questions.awaitMessages(to: entity)
        let (shard, receipt) = try await questions.erase(entity, key: key, ifRevision: ifRevision)
        await audit("erase", "entry \(receipt.index) of \(shard)")
        let status = await questions.erasureStatus(in: shard.number, at: receipt.index, patience: patience)
        let again = key.map { ", or repeat the request with the idempotency key \(Printable.text($0))" } ?? ""
        return ErasureDocument(
            receipt: .init(shard: "\(shard)", index: receipt.index, term: receipt.term, revision: receipt.revision),
            clean: status.clean, pending: status.pending,
            advice: status.advice(toWait: ErasureStatus.waitCommand(for: [kind]) + again), note: incoming.note)
    }

    /// Erases the entities that were counted. The act is recorded first, as the process may not live to its end.
    package func erase(
        _ erasure: BulkErasure, of kind: String, key: String? = nil, progress: (Int) -> Void = { _ in },
        until reasonToStop: () -> String?
    ) async
        -> BulkErasure.Report
    {
        let count = erasure.count + erasure.countWithoutEvents
        if count > 0 {
            await audit("erase", "up to \(counted(count, "entity", "entities")) of \(kind)")
        }
        return await erasure.erase(key: key, progress: progress, until: reasonToStop)
    }

    /// Retries all parked items, or those of a kind or a handler, and returns their number.
    package func retryWork(ofKind kind: String?, handler: String?) async throws -> Int {
        let kinds = if let kind { [kind] } else { try await cluster.clusterMap(timeout: timeout).kinds.map(\.name) }
        var retried = 0
        for kind in kinds { retried += try await questions(about: kind).retryWork(of: handler) }
        await audit("retry", "work of kind \(kind ?? "any"), handler \(handler ?? "any")")
        return retried
    }

    /// Retries or drops one item.
    package func settleWork(in shard: ShardID, _ number: UInt64, isDropped: Bool) async throws {
        try await questions(about: shard.kind).settleWork(in: shard.number, number, isDropped: isDropped)
        await audit(isDropped ? "drop" : "retry", "\(shard)-\(number)")
    }

    /// Pauses the effects of a handler on every node, or resumes them. Those under way continue.
    package func pauseEffects(of handler: String, _ isPaused: Bool) async throws {
        let known = try await cluster.handlers(timeout: timeout).map(\.name)
        guard known.contains(handler) else {
            throw Failure(
                .notFound,
                "there is no handler “\(handler)”; there are \(known.isEmpty ? "none" : known.joined(separator: ", "))")
        }
        let command: DirectoryCommand = isPaused ? .pauseEffects(handler: handler) : .resumeEffects(handler: handler)
        try await change(command, isPaused ? "pause" : "resume", handler)
    }

    /// An entity's timers, without the cancelled one.
    package func timers(of entity: String, kind: String, cancelling name: String?) async throws -> [WorkDocument] {
        let timers = try await questions(about: kind).timers(of: entity, cancelling: name)
        if name != nil { await audit("cancel", "a timer of one \(kind)") }
        return timers.map { WorkDocument($0.shard, $0.work) }
    }

    /// Releases the timers that a restore has suspended, and returns their number.
    package func releaseTimers() async throws -> Int {
        let suspended = await cluster.suspendedTimers(try await cluster.status(timeout: timeout), timeout: timeout)
        try await change(.releaseTimers, "release", "timers")
        return suspended?.count ?? 0
    }

    /// Moves a consumer, and returns its new position.
    package func resetConsumer(_ name: String, to start: FeedStart) async throws -> FeedPosition? {
        let position = try await cluster.consumers(timeout: timeout).reset(name, to: start)
        await audit("reset", "consumer \(name)")
        return position
    }

    package func pauseConsumer(_ name: String, _ isPaused: Bool) async throws {
        try await cluster.consumers(timeout: timeout).setPaused(isPaused, name)
        await audit(isPaused ? "pause" : "resume", "consumer \(name)")
    }

    /// Lets a consumer pass over the event at which its handler fails.
    /// - Returns: where the event is, and whether the consumer is paused.
    package func skipEvent(of entity: String, revision: UInt64, forConsumer name: String) async throws -> (
        position: String, isPaused: Bool
    ) {
        let skipped = try await cluster.consumers(timeout: timeout).skip(entity, revision: revision, of: name)
        await audit("skip", "revision \(revision) in \(skipped.position) for consumer \(name)")
        return skipped
    }

    package func deleteConsumer(_ name: String) async throws {
        try await cluster.consumers(timeout: timeout).delete(name)
        await audit("delete", "consumer \(name)")
    }

    /// Returns before the rebuild has finished.
    package func rebuildReadModel(_ name: String, of models: any ReadModelSet) async throws {
        try await models.rebuild(name)
        await audit("rebuild", "read model \(name)")
    }

    /// Skips the changes at which a read model is blocked, and returns them.
    package func skipChanges(ofReadModel name: String, of models: any ReadModelSet) async throws
        -> [ReadModelStanding.Stop]
    {
        let skipped = try await models.skip(name)
        guard !skipped.isEmpty else { throw Failure(.notFound, "“\(name)” is not blocked; nothing was skipped") }
        await audit("skip", "changes of read model \(name)")
        return skipped
    }
}
