import HoldfastEntities
package import HoldfastPrimitives

/// The tags in a list of erasures. It decides which entities they cover in a copy, for restores and archives alike.
///
/// A tag's erasure covers every entity with that tag that was last written before it, in every copy that lacks it. That
/// includes IDs which the erasing cluster never had, because a restore had left them out.
package struct ErasedTags: Sendable {
    /// The revisions of the erasures, by the hashes of the tags' names.
    private var lists: [(pepper: UniqueID, revisions: [UInt64: UInt64])] = []

    package enum Verdict: Sendable {
        /// The entity's tag is not listed, or the copy has that erasure, so that the entity is a new one.
        case unaffected
        case covered
        /// The copy lacks the erasure, but has written the entity since, so it is from another history.
        case writtenLater
    }

    package init() {}

    /// Ignores the erasures of entities.
    package mutating func add(_ erased: [ErasedEntity], pepper: UniqueID) {
        let tags = erased.filter { TagErasure.isRevision($0.revision) }.compactMap { one in
            UInt64(one.entity, radix: 16).map { ($0, one.revision) }
        }
        guard !tags.isEmpty else { return }
        let position = lists.firstIndex { $0.pepper == pepper } ?? lists.count
        if position == lists.count { lists.append((pepper, [:])) }
        lists[position].revisions.merge(tags, uniquingKeysWith: max)
    }

    /// The newest listed erasure of the entity's tag.
    package func listing(of entity: [UInt8]) -> (name: [UInt8], pepper: UniqueID, revision: UInt64)? {
        guard !lists.isEmpty, let tag = Sharding.tag(of: entity) else { return nil }
        let name = TagErasure.name(of: tag)
        var newest: (name: [UInt8], pepper: UniqueID, revision: UInt64)?
        for (pepper, revisions) in lists {
            guard let revision = revisions[Erasure.hash(name, pepper)], revision > (newest?.revision ?? 0) else {
                continue
            }
            newest = (name, pepper, revision)
        }
        return newest
    }

    /// - Parameters:
    ///   - time: of the entity's last record in the copy, or of the checkpoint that has replaced that record.
    ///   - ownRevision: returns the revision of the last erasure of a name in the entity's shard of the copy.
    package func verdict(on entity: [UInt8], writtenAt time: WallTime, ownRevision: ([UInt8]) -> UInt64?) -> Verdict {
        guard let listed = listing(of: entity), (ownRevision(listed.name) ?? 0) < listed.revision else {
            return .unaffected
        }
        return TagErasure.revision(at: time) <= listed.revision ? .covered : .writtenLater
    }
}

extension ShardCheckpoint {
    /// The time of the newest entry that the checkpoint includes. It is zero in all parts but the last.
    package func newestTime() throws(MalformedBytes) -> WallTime { try ShardMeta(json: meta).now }
}
