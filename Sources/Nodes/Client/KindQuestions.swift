internal import HoldfastDirectory
package import HoldfastEntities
internal import HoldfastJSON
package import HoldfastPrimitives
package import HoldfastProtocol

/// Asks each shard of a kind; the basis of lists and feeds.
package struct KindQuestions: Sendable {
    package let kind: String
    package let cluster: UniqueID
    /// The number of shards, which never changes.
    package let shards: Int
    private let ask: @Sendable (Request) async -> Response

    /// - Throws: `.unknownKind` if the coordinator does not know it; other nodes may learn of a kind later.
    package init(_ kind: String, ask: @escaping @Sendable (Request) async -> Response) async throws(Failure) {
        self.kind = kind
        self.ask = ask
        (cluster, shards) = try await Self.shape(of: kind, ask)
    }

    private static func shape(
        of kind: String, _ ask: @Sendable (Request) async -> Response
    ) async throws(Failure) -> (cluster: UniqueID, shards: Int) {
        while true {
            let map = try await map(ask)
            if let record = map.kinds.first(where: { $0.name == kind }) { return (map.cluster, record.shards) }
            let question = ShardQuestion(kind: kind, shard: 0, topic: .events(EventSelection(start: .end, limit: 0)))
            if case .failed(let failure) = await ask(.shard(question)) { throw failure.failure }
            // Another node knows the kind, so this one will in a moment.
            do { try await Task.sleep(for: .milliseconds(10)) } catch {
                throw Failure(.unavailable, "nobody waits for the answer any more")
            }
        }
    }

    private static func map(_ ask: @Sendable (Request) async -> Response) async throws(Failure) -> ClusterMap {
        switch await ask(.cluster(.shardMap)) {
        case .document(let body):
            do throws(JSONError) { return try JSON.decode(ClusterMap.self, from: body) } catch { throw Self.unexpected }
        case .failed(let failure): throw failure.failure
        case .committed, .answered, .refused: throw Self.unexpected
        }
    }

    package func entities(in shard: Int, _ selection: EntitySelection) async throws(Failure) -> EntityPage {
        let body = try await document(shard, .entities(selection), .linearizable)
        do throws(JSONError) { return try JSON.decode(EntityPage.self, from: body) } catch { throw Self.unexpected }
    }

    package func events(in shard: Int, _ selection: EventSelection, _ consistency: ReadConsistency)
        async throws(Failure)
        -> FeedPage
    {
        let body = try await document(shard, .events(selection), consistency)
        do throws(MalformedBytes) { return try FeedPage(encoded: body) } catch { throw Self.unexpected }
    }

    /// Open messages, timers and effects; for each shard in the order of their decisions.
    /// - Parameter limit: for all shards together.
    package func work(
        isParkedOnly: Bool = false, limit: Int = .max, where isWanted: (ShardWork) -> Bool = { _ in true }
    ) async throws(Failure) -> [(shard: ShardID, work: ShardWork)] {
        var found: [(ShardID, ShardWork)] = []
        for shard in 0..<shards where found.count < limit {
            found += try await work(in: shard, isParkedOnly, limit - found.count, isWanted)
        }
        return found
    }

    private func work(
        in shard: Int, _ isParkedOnly: Bool, _ limit: Int, _ isWanted: (ShardWork) -> Bool
    ) async throws(Failure) -> [(shard: ShardID, work: ShardWork)] {
        var found: [(ShardID, ShardWork)] = []
        var last: UInt64 = 0
        while found.count < limit {
            let body = try await document(shard, .work(after: last, isParkedOnly: isParkedOnly), .linearizable)
            let page: [ShardWork]
            do throws(JSONError) { page = try JSON.decode([ShardWork].self, from: body) } catch {
                throw Self.unexpected
            }
            found += page.filter(isWanted).prefix(limit - found.count).map { (ShardID(kind: kind, number: shard), $0) }
            guard page.count >= ShardWork.pageMax, let end = page.last else { break }
            last = end.number
        }
        return found
    }

    /// An entity's timers.
    /// - Parameter name: a timer to cancel; the others are returned.
    /// - Throws: `.notFound` if there is none of that name.
    package func timers(of entity: String, cancelling name: String? = nil) async throws(Failure) -> [(
        shard: ShardID, work: ShardWork
    )] {
        var found = try await work(of: entity).filter { $0.work.type == "timer" }
        guard let name else { return found }
        guard let position = found.firstIndex(where: { $0.work.name == name }) else {
            throw Failure(.notFound, "\(kind)/\(entity) has no timer “\(name)”")
        }
        let timer = found.remove(at: position)
        try await settleWork(in: timer.shard.number, timer.work.number, isDropped: true)
        return found
    }

    /// The same of one entity.
    package func work(of entity: String) async throws(Failure) -> [(shard: ShardID, work: ShardWork)] {
        let home = try EntityID(entity).shard(of: shards)
        return try await work(in: home, false, .max) { $0.entity == entity }
    }

    /// The code version that serves each shard, or why it is unknown.
    package func codes() async -> [(shard: ShardID, code: Result<ShardCode, Failure>)] {
        // In parallel, as each shard without an owner takes the whole time-out.
        await withTaskGroup(of: (number: Int, code: Result<ShardCode, Failure>).self) { group in
            for shard in 0..<shards { group.addTask { (shard, await code(of: shard)) } }
            var found: [(number: Int, code: Result<ShardCode, Failure>)] = []
            for await answer in group { found.append(answer) }
            return found.sorted { $0.number < $1.number }.map { (ShardID(kind: kind, number: $0.number), $0.code) }
        }
    }

    private func code(of shard: Int) async -> Result<ShardCode, Failure> {
        do throws(Failure) {
            let body = try await document(shard, .code, .linearizable)
            do throws(JSONError) { return .success(try JSON.decode(ShardCode.self, from: body)) } catch {
                throw Self.unexpected
            }
        } catch {
            return .failure(error)
        }
    }

    /// Activates a version of the kind's code in all shards, whatever most of their nodes run.
    ///
    /// - Throws: a shard owner's objection; then usually no shard has changed.
    package func activate(_ version: UInt32) async throws(Failure) {
        for isDryRun in [true, false] {
            for shard in 0..<shards {
                _ = try await document(shard, .activate(version: version, isDryRun: isDryRun), .linearizable)
            }
        }
    }

    /// Makes every replica of a shard take a checkpoint at one entry.
    /// - Returns: its index.
    package func mark(_ shard: Int) async throws(Failure) -> LogIndex {
        let body = try await document(shard, .mark, .linearizable)
        do throws(JSONError) { return LogIndex(try JSON.decode(UInt64.self, from: body)) } catch {
            throw Self.unexpected
        }
    }

    /// Retries a parked item, or drops an item.
    package func settleWork(in shard: Int, _ number: UInt64, isDropped: Bool) async throws(Failure) {
        guard (0..<shards).contains(shard) else {
            throw Failure(.malformed, "“\(kind)” has \(shards) shards, from 0 on; there is no shard \(shard)")
        }
        _ = try await document(shard, .settle(work: number, isDropped: isDropped), .linearizable)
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
            let failures = await withTaskGroup(of: Failure?.self) { group in
                for item in parked[start..<min(start + 64, parked.count)] {
                    group.addTask {
                        do throws(Failure) {
                            try await settleWork(in: item.shard.number, item.work.number, isDropped: false)
                            return nil
                        } catch {
                            return error
                        }
                    }
                }
                return await group.reduce(into: []) { $0.append($1) }
            }
            retried += failures.count { $0 == nil }
            // An item may have been retried or dropped meanwhile.
            if let failure = failures.lazy.compactMap(\.self).first(where: {
                ![.notFound, .conflict].contains($0.code)
            }) {
                throw failure
            }
        }
        return retried
    }

    package func document(_ shard: Int, _ topic: ShardQuestion.Topic, _ consistency: ReadConsistency)
        async throws(Failure)
        -> [UInt8]
    {
        switch await ask(
            .shard(ShardQuestion(kind: kind, shard: UInt32(shard), topic: topic, consistency: consistency)))
        {
        case .document(let body): return body
        case .failed(let failure): throw failure.failure
        case .committed, .answered, .refused: throw Self.unexpected
        }
    }

    package static let unexpected = Failure(.unreadableReply, "the node answered something else")
}

extension KindQuestions {
    /// Erases an entity.
    ///
    /// - Returns: the shard, and the entry with the erasure. Afterwards the entity has no state and no events, and its
    ///   revisions continue.
    /// - Throws: `.notFound` if the entity does not exist.
    package func erase(_ entity: String) async throws(Failure) -> (shard: ShardID, receipt: ErasureReceipt) {
        let id = try EntityID(entity)
        let home = id.shard(of: shards)
        while true {
            let traces = try await document(home, .traces(of: id.bytes), .linearizable)
            do throws(Failure) {
                let body = try await document(home, .erase(id.bytes, traces: traces), .linearizable)
                do throws(JSONError) {
                    return (ShardID(kind: kind, number: home), try JSON.decode(ErasureReceipt.self, from: body))
                } catch { throw Self.unexpected }
            } catch {
                // The shard has had so many new entries meanwhile that its owner cannot tell whether the traces are
                // complete.
                guard error.code == .conflict, !Task.isCancelled else { throw error }
            }
        }
    }

    /// The progress of an erasure.
    /// - Parameter patience: how long to wait until every replica's journal is clean.
    package func standing(of receipt: ErasureReceipt, in shard: ShardID, patience: Duration) async throws(Failure)
        -> ErasureStanding
    {
        let end = ContinuousClock.now + patience
        while true {
            let body = try await document(shard.number, .erasure(at: receipt.index), .linearizable)
            let standing: ErasureStanding
            do throws(JSONError) { standing = try JSON.decode(ErasureStanding.self, from: body) } catch {
                throw Self.unexpected
            }
            guard !standing.pending.isEmpty, ContinuousClock.now < end, !Task.isCancelled else { return standing }
            try? await Task.sleep(for: .milliseconds(20))
        }
    }
}

/// Selects entities of a kind.
package struct ListWish: Sendable {
    package var prefix: String
    /// An SQLite expression over `id`, `revision` and `state`; empty: all.
    package var condition: String
    /// The end of the last page.
    package var after: String?

    package init(prefix: String = "", condition: String = "", after: String? = nil) {
        self.prefix = prefix
        self.condition = condition
        self.after = after
    }
}

/// A page of a kind's entities.
package struct ListPage: Sendable {
    package var entities: [ListedEntity] = []
    /// Nil if there are no more.
    package var next: String?
}

extension KindQuestions {
    /// Entities by shard, and within a shard by the bytes of their ids; each page is current for its shard.
    ///
    /// If few entities match, a page may have fewer than `limit`, or none, and still not be the last: see `next`.
    package func list(_ wish: ListWish, limit: Int) async throws(Failure) -> ListPage {
        var place =
            try wish.after.map { (text) throws(Failure) in try ListPlace(text, shards: shards) }
            ?? ListPlace(shard: 0, id: [])
        let end = ContinuousClock.now + Self.pageTime
        var page = ListPage()
        var bytes = 0
        var last = place
        while place.shard < shards {
            var selection = EntitySelection(
                after: place.id, prefix: Array(wish.prefix.utf8), condition: wish.condition, limit: 0)
            // One more than wanted, to know whether there are more.
            selection.limit = UInt32(clamping: limit - page.entities.count + 1)
            let found: EntityPage
            do throws(Failure) { found = try await entities(in: place.shard, selection) } catch {
                // Return what has been found; the next page reports the error.
                guard !page.entities.isEmpty, error.code != .badExpression else { throw error }
                page.next = place.description
                return page
            }
            for entity in found.entities {
                guard page.entities.count < limit else {
                    page.next = last.description
                    return page
                }
                page.entities.append(entity)
                bytes += entity.state?.bytes.count ?? 0
                last = ListPlace(shard: place.shard, id: Array(entity.id.utf8))
            }
            place =
                found.next.map { ListPlace(shard: place.shard, id: Array($0.utf8)) }
                ?? ListPlace(shard: place.shard + 1, id: [])
            if place.shard < shards, bytes >= Self.pageBytes || ContinuousClock.now >= end {
                page.next = place.description
                return page
            }
        }
        return page
    }

    /// After this time a page ends with what it has.
    private static let pageTime = Duration.seconds(1)
    private static let pageBytes = 4 << 20
}

/// The shard and entity after which a list continues.
private struct ListPlace: CustomStringConvertible {
    var shard: Int
    var id: [UInt8]

    private static let version: UInt8 = 1

    init(shard: Int, id: [UInt8]) {
        self.shard = shard
        self.id = id
    }

    init(_ text: String, shards: Int) throws(Failure) {
        let bytes = text.utf8.count <= 1_024 ? Base64URL.decode(text) ?? [] : []
        guard bytes.count >= 3, bytes[0] == Self.version, isUTF8(Array(bytes[3...])),
            bytes.count - 3 <= Limits.entityIDBytes.upperBound
        else {
            throw Self.malformed
        }
        shard = Int(bytes[1]) << 8 | Int(bytes[2])
        id = Array(bytes[3...])
        guard shard < shards else { throw Self.malformed }
    }

    private static let malformed = Failure(
        .malformed, "“after” is not where a list of this kind ended; take the “next” of the page before, whole")

    var description: String {
        Base64URL.encode([Self.version, UInt8(truncatingIfNeeded: shard >> 8), UInt8(truncatingIfNeeded: shard)] + id)
    }
}
