internal import HoldfastClient
internal import HoldfastEntities
package import HoldfastPrimitives
package import HoldfastProtocol
internal import HoldfastShards

/// Whether erasures have left the nodes' journals.
package struct ErasureStatus: Encodable, Sendable {
    /// The shards that have such erasures.
    package var shards = 0
    package var clean: [NodeID] = []
    package var pending: [ErasureProgress.PendingNode] = []

    /// Shards that are asked at once. Each is polled until its nodes are clean.
    fileprivate static let shardsAtOnce = 256

    fileprivate mutating func add(_ progress: ErasureProgress) {
        shards += 1
        pending += progress.pending.filter { new in !pending.contains { $0.node == new.node } }
        pending.sort { $0.node < $1.node }
        clean = Set(clean + progress.clean).subtracting(pending.map(\.node)).sorted()
    }
}

extension ClusterOperator {
    /// The progress of an entity's last erasure, or of all erasures of a kind. It erases nothing.
    ///
    /// - Parameter patience: how long to wait until no node is pending.
    /// - Throws: `.notFound` if the entity was never erased.
    package func erasureStatus(of entity: String?, in kind: String, patience: Duration) async throws -> ErasureStatus {
        let questions = try await questions(about: kind)
        let id = try entity.map { try EntityID($0) }
        let shards = id.map { [questions.shard(of: $0)] } ?? Array(0..<questions.shards)
        let end = ContinuousClock.now + patience
        var status = ErasureStatus()
        for start in stride(from: 0, to: shards.count, by: ErasureStatus.shardsAtOnce) {
            try await withThrowingTaskGroup(of: ErasureProgress?.self) { group in
                for shard in shards[start...].prefix(ErasureStatus.shardsAtOnce) {
                    group.addTask {
                        guard let index = try await questions.lastErasure(of: id, in: shard) else { return nil }
                        // The nodes report only after they are asked, so an answer at once would name them all.
                        return try await questions.progress(
                            ofErasureAt: index, in: shard, patience: max(end - .now, .milliseconds(500)))
                    }
                }
                for try await case let progress? in group { status.add(progress) }
            }
        }
        if let entity, status.shards == 0 { throw Failure(.notFound, "“\(entity)” has not been erased") }
        return status
    }
}

extension KindQuestions {
    /// The entry of an entity's last erasure, or of the shard's: a journal that is clean of that one is clean of the
    /// earlier ones.
    fileprivate func lastErasure(of id: EntityID?, in shard: Int) async throws(Failure) -> LogIndex? {
        let erased = if let id { try await erasures(of: id, in: shard) } else { try await erasures(in: shard).erased }
        return erased.compactMap(\.index).max()
    }

    private func erasures(of id: EntityID, in shard: Int) async throws(Failure) -> [ErasedEntity] {
        // Every page has the pepper, and the last one little else.
        let last: ErasurePage = try await response(shard, .erasures(from: .max)).decoded()
        guard let hash = last.pepper.map({ Erasure.hash(id.bytes, $0) }) else { return [] }
        let page: ErasurePage = try await response(shard, .erasures(from: hash)).decoded()
        return page.erased.filter { UInt64($0.entity, radix: 16) == hash }
    }
}
