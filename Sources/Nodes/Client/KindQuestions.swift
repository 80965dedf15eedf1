internal import HoldfastDirectory
package import HoldfastEntities
internal import HoldfastJSON
package import HoldfastPrimitives
package import HoldfastProtocol

/// Asks each shard of a kind; the basis of lists and feeds.
package struct KindQuestions: Sendable {
    package let kind: String
    package let cluster: UniqueID
    package let sharding: Sharding
    /// The number of shards, which never changes.
    package var shards: Int { sharding.shards }
    /// The members of the cluster when this value was made.
    let members: [NodeID]
    let ask: @Sendable (Request) async -> Response
    let forms: ServingForms
    /// The version of the code that will decode the feed. Newer events come with their schema.
    private(set) var readerVersion = UInt32.max
    /// The process in which that code runs.
    private(set) var reader: (any RequestSender)?

    /// - Throws: `.unknownKind` if the coordinator does not know it; other nodes may learn of a kind later.
    package init(_ kind: String, ask: @escaping @Sendable (Request) async -> Response) async throws(Failure) {
        self.kind = kind
        self.ask = ask
        forms = ServingForms(of: kind, ask: ask)
        let (map, sharding) = try await Self.shape(of: kind, ask)
        self.sharding = sharding
        cluster = map.cluster
        members = map.members.filter { $0.status != .removed }.map(\.id)
    }

    private static func shape(
        of kind: String, _ ask: @Sendable (Request) async -> Response
    ) async throws(Failure) -> (map: ClusterMap, sharding: Sharding) {
        while true {
            let map: ClusterMap = try await ask(.cluster(.shardMap)).decoded()
            if let record = map.kinds.first(where: { $0.name == kind }) { return (map, record.sharding) }
            let question = ShardQuestion(kind: kind, shard: 0, .read(.events(EventSelection(start: .end, limit: 0))))
            if case .failed(let failure) = await ask(.shard(question)) { throw failure.failure }
            // Another node knows the kind, so this one will in a moment.
            do { try await Task.sleep(for: .milliseconds(10)) } catch {
                throw Failure(.unavailable, "the task was cancelled")
            }
        }
    }

    /// The same for a reader that decodes events with this version of the kind's code.
    package func reading(as version: UInt32, in reader: some ClusterAccess) -> KindQuestions {
        var questions = self
        questions.readerVersion = version
        questions.reader = reader.requestChannel.sender
        return questions
    }

    package func shard(of id: EntityID) -> Int { sharding.shard(of: id.bytes) }

    package func entities(in shard: Int, _ selection: EntitySelection) async throws(Failure) -> EntityPage {
        var page = try await response(shard, .entities(selection)).decoded(by: EntityPage.init(encoded:))
        let version = page.stateVersion
        for index in page.entities.indices { page.entities[index].stateVersion = version }
        return page
    }

    package func events(in shard: Int, _ selection: EventSelection, _ consistency: ReadConsistency)
        async throws(Failure)
        -> FeedPage
    {
        try await response(shard, .events(selection), consistency).decoded(by: FeedPage.init(encoded:))
    }

    /// Open messages, timers and effects; for each shard in the order of their decisions.
    /// - Parameter limit: for all shards together.
    package func work(
        _ filter: WorkFilter? = nil, isParkedOnly: Bool = false, limit: Int = .max,
        where isWanted: (ShardWork) -> Bool = { _ in true }
    ) async throws(Failure) -> [(shard: ShardID, work: ShardWork)] {
        var found: [(ShardID, ShardWork)] = []
        for number in 0..<shards {
            let shard = ShardID(kind: kind, number: number)
            found += try await ShardWork.list(
                in: shard, filter, isParkedOnly: isParkedOnly, limit: limit - found.count, where: isWanted, ask: ask
            ).map { (shard, $0) }
        }
        return found
    }

    /// Each shard's open messages and effects, or why they are unknown.
    package func outboxes(isParkedOnly: Bool) async -> [(shard: ShardID, work: Result<[ShardWork], Failure>)] {
        let all = (0..<shards).map { ShardID(kind: kind, number: $0) }
        // In parallel, as each shard without an owner takes the whole time-out.
        let outboxes = await concurrently(all) { (shard) async throws(Failure) in
            try await ShardWork.list(in: shard, .outbox, isParkedOnly: isParkedOnly, ask: ask)
        }
        return zip(all, outboxes).map { ($0, $1) }
    }

    /// An entity's timers.
    /// - Parameter name: a timer to cancel; the others are returned.
    /// - Throws: `.notFound` if there is none of that name.
    package func timers(of entity: String, cancelling name: String? = nil) async throws(Failure) -> [(
        shard: ShardID, work: ShardWork
    )] {
        let home = ShardID(kind: kind, number: shard(of: try EntityID(entity)))
        while true {
            var found = try await ShardWork.list(in: home, .timers(of: entity), ask: ask).map {
                (shard: home, work: $0)
            }
            guard let name else { return found }
            guard let position = found.firstIndex(where: { $0.work.name?.hasSameBytes(as: name) == true }) else {
                throw Failure(.notFound, "\(kind)/\(entity) has no timer “\(name)”")
            }
            do throws(Failure) {
                try await settleWork(in: home.number, found.remove(at: position).work.number, isDropped: true)
                return found
            } catch {
                // It has fired meanwhile, and may be set again under another number.
                guard error.code == .notFound, !Task.isCancelled else { throw error }
            }
        }
    }

    /// The code version that serves each shard, or why it is unknown.
    package func codes() async -> [(shard: ShardID, code: Result<ShardCode, Failure>)] {
        // In parallel, as each shard without an owner takes the whole time-out.
        let codes = await concurrently(Array(0..<shards)) { (shard) async throws(Failure) -> ShardCode in
            try await response(shard, .status).decoded()
        }
        return codes.enumerated().map { (ShardID(kind: kind, number: $0), $1) }
    }

    /// Activates a version of the kind's code in all shards, whatever most of their nodes run.
    ///
    /// - Throws: a shard owner's objection; then usually no shard has changed.
    package func activate(_ version: UInt32) async throws(Failure) {
        for isDryRun in [true, false] {
            for shard in 0..<shards {
                _ = try await perform(.activate(version: version, isDryRun: isDryRun), in: shard).body()
            }
        }
    }

    /// Makes every replica of a shard take a checkpoint at one entry.
    /// - Returns: its index.
    package func checkpointReplicas(of shard: Int) async throws(Failure) -> LogIndex {
        LogIndex(try await perform(.checkpointReplicas, in: shard).decoded() as UInt64)
    }

    /// Retries a parked item, or drops an item.
    package func settleWork(in shard: Int, _ number: UInt64, isDropped: Bool) async throws(Failure) {
        guard (0..<shards).contains(shard) else {
            throw Failure(
                .malformed, "“\(kind)” has \(counted(shards, "shard")), from 0 on; there is no shard \(shard)")
        }
        _ = try await perform(.settle(work: number, isDropped: isDropped), in: shard).body()
    }

    /// Retries everything that waits for an operator.
    /// - Parameter handler: only effects of this handler.
    /// - Returns: the number of items.
    package func retryWork(of handler: String? = nil) async throws(Failure) -> Int {
        let parked = try await work(isParkedOnly: true) { work in
            handler.map { work.isEffect(of: $0) } ?? true
        }
        var retried = 0
        // Concurrent requests share a write to the journal.
        for start in stride(from: 0, to: parked.count, by: 64) {
            let results = await concurrently(Array(parked[start...].prefix(64))) { (item) async throws(Failure) in
                try await settleWork(in: item.shard.number, item.work.number, isDropped: false)
            }
            for result in results {
                switch result {
                case .success: retried += 1
                // An item may have been retried or dropped meanwhile.
                case .failure(let failure): guard [.notFound, .conflict].contains(failure.code) else { throw failure }
                }
            }
        }
        return retried
    }

    package func response(
        _ shard: Int, _ read: ShardRead, _ consistency: ReadConsistency = .linearizable
    ) async -> Response {
        await ask(.shard(ShardQuestion(kind: kind, shard: UInt32(shard), .read(read), consistency: consistency)))
    }

    func perform(_ operation: ShardOperation, in shard: Int) async -> Response {
        await ask(.shard(ShardQuestion(kind: kind, shard: UInt32(shard), .operation(operation))))
    }

    /// Runs `body` for all items at once, and returns the results in the items' order.
    func concurrently<Item: Sendable, Value: Sendable>(
        _ items: [Item], _ body: @escaping @Sendable (Item) async throws(Failure) -> Value
    ) async -> [Result<Value, Failure>] {
        await withTaskGroup(of: (Int, Result<Value, Failure>).self) { group in
            for (offset, item) in items.enumerated() {
                group.addTask {
                    do throws(Failure) { return (offset, .success(try await body(item))) } catch {
                        return (offset, .failure(error))
                    }
                }
            }
            var results = [Result<Value, Failure>?](repeating: nil, count: items.count)
            for await (offset, result) in group { results[offset] = result }
            return results.compactMap { $0 }
        }
    }
}

extension KindQuestions {
    /// Erases an entity.
    ///
    /// - Returns: the shard, and the entry with the erasure. Afterwards the entity has no state and no events, and its
    ///   revisions continue.
    /// - Parameter key: an erasure that is repeated under it has the first one's result.
    /// - Throws: `.notFound` if the entity does not exist, and `.revisionMismatch` if it is not at `ifRevision`.
    package func erase(_ entity: String, key: String? = nil, ifRevision: UInt64? = nil) async throws(Failure) -> (
        shard: ShardID, receipt: ErasureReceipt
    ) {
        let id = try EntityID(entity)
        let home = shard(of: id)
        if let key { _ = try RequestID(key: key) }
        let traces = try await response(home, .traces(of: id.bytes)).body()
        let receipt = try await erase(id.bytes, in: home, traces: traces, key: key, ifRevision: ifRevision)
        return (ShardID(kind: kind, number: home), receipt)
    }

    func erase(_ entity: [UInt8], in shard: Int, traces: [UInt8], key: String? = nil, ifRevision: UInt64? = nil)
        async throws(Failure) -> ErasureReceipt
    {
        let request = ErasureRequest(
            entity: entity, traces: traces, key: key.map { Array($0.utf8) }, expectedRevision: ifRevision)
        return try await perform(.erase(request), in: shard).decoded()
    }
}
