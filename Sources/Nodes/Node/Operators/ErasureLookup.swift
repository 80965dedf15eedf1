package import HoldfastClient
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

extension ClusterOperator {
    /// The progress of an entity's last erasure, or of all erasures of a kind. It erases nothing.
    ///
    /// - Parameter patience: how long to wait until no node is pending.
    /// - Throws: `.notFound` if the entity was never erased.
    package func erasureStatus(of entity: String?, in kind: String, patience: Duration) async throws -> ErasureStatus {
        let questions = try await questions(about: kind)
        guard let entity else { return await questions.erasureStatus(until: .now + patience) }
        let id = try EntityID(entity)
        let shard = questions.shard(of: id)
        guard let index = try await questions.lastErasure(of: id, in: shard) else {
            throw Failure(.notFound, "“\(entity)” has not been erased")
        }
        return await questions.erasureStatus(in: shard, at: index, patience: patience)
    }
}

extension KindQuestions {
    fileprivate func lastErasure(of id: EntityID, in shard: Int) async throws(Failure) -> LogIndex? {
        // Every page has the pepper, and the last one little else.
        let last: ErasurePage = try await response(shard, .erasures(from: .max)).decoded()
        guard let hash = last.pepper.map({ Erasure.hash(id.bytes, $0) }) else { return nil }
        let page: ErasurePage = try await response(shard, .erasures(from: hash)).decoded()
        return page.erased.first { UInt64($0.entity, radix: 16) == hash }?.index
    }
}
