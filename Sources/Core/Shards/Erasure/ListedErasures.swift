package import HoldfastEntities
package import HoldfastPrimitives

/// The erasures that one shard has contributed to a list, as they relate to one backup or archive.
package struct ListPart: Sendable {
    /// The shard's number in the cluster that has saved the list.
    package var shard: Int
    /// The key of the hashes.
    package var pepper: UniqueID
    package var erased: [ErasedEntity]
    package var origin: ListOrigin

    package init(shard: Int, pepper: UniqueID, erased: [ErasedEntity], origin: ListOrigin) {
        self.shard = shard
        self.pepper = pepper
        self.erased = erased
        self.origin = origin
    }

    package func listing(of one: ErasedEntity) -> Listing? {
        guard let hash = UInt64(one.entity, radix: 16) else { return nil }
        let facts = ErasureFacts(revision: one.revision, index: one.index, time: one.time)
        return Listing(
            shard: shard, pepper: pepper, hash: hash, keys: one.keys,
            erasure: ListedErasure(facts, from: origin))
    }
}

/// One erasure of a `ListPart`.
package struct Listing: Sendable {
    package var shard: Int
    package var pepper: UniqueID
    package var hash: UInt64
    /// As in `ErasedEntity`.
    package var keys: [String]
    package var erasure: ListedErasure

    /// Identifies an erasure, whichever parts list it.
    package struct Key: Hashable, Sendable {
        fileprivate var pepper: UniqueID
        fileprivate var hash: UInt64
        fileprivate var facts: ErasureFacts
    }

    package var key: Key { Key(pepper: pepper, hash: hash, facts: erasure.facts) }
    var isOfTag: Bool { TagErasure.isRevision(erasure.facts.revision) }
    var keyHashes: [UInt64] { keys.compactMap { UInt64($0, radix: 16) } }

    /// The entity's ID, or the name under which its tag is erased.
    fileprivate func name(for entity: [UInt8]) -> [UInt8] {
        isOfTag ? Sharding.tag(of: entity).map(TagErasure.name) ?? entity : entity
    }
}

/// Finds the listed erasures of an entity's ID and of its tag.
package struct ListedErasures: Sendable {
    private var tables: [(pepper: UniqueID, byHash: [UInt64: [Listing]])] = []
    private var hasTags = false

    package init() {}

    var firstPepper: UniqueID? { tables.first?.pepper }

    package mutating func add(_ part: ListPart) {
        guard !part.erased.isEmpty else { return }
        let position = tables.firstIndex { $0.pepper == part.pepper } ?? tables.count
        if position == tables.count { tables.append((part.pepper, [:])) }
        for listing in part.erased.lazy.compactMap(part.listing) {
            tables[position].byHash[listing.hash, default: []].append(listing)
            if listing.isOfTag { hasTags = true }
        }
    }

    package func listings(of entity: [UInt8]) -> [Listing] {
        guard !entity.isEmpty else { return [] }
        let tag = hasTags ? Sharding.tag(of: entity).map(TagErasure.name) : nil
        var found: [Listing] = []
        for (pepper, byHash) in tables {
            found += byHash[Erasure.hash(entity, pepper)] ?? []
            if let tag { found += byHash[Erasure.hash(tag, pepper)] ?? [] }
        }
        return found
    }
}

/// What all listed erasures together mean for one entity.
package struct Judgement: Sendable {
    package private(set) var verdict = ErasureVerdict.unaffected
    /// The erasures that leave the entity in doubt; none if another one covers it.
    private(set) var doubted: [Listing] = []
    private var covering: [Listing] = []
    private let entity: [UInt8]

    /// - Parameter own: returns the last erasure of a name in the entity's shard of the copy.
    package init(of entity: [UInt8], _ write: LastWrite, by listings: [Listing], own: ([UInt8]) -> ErasureFacts?) {
        self.entity = entity
        let ownOfTag = Sharding.tag(of: entity).flatMap { own(TagErasure.name(of: $0)) }
        for listing in listings {
            let one = listing.erasure.verdict(on: write, own: own(listing.name(for: entity)), ownOfTag: ownOfTag)
            verdict = max(verdict, one)
            if one == .covered { covering.append(listing) }
            if one.isInDoubt { doubted.append(listing) }
        }
        if verdict == .covered { doubted = [] }
    }

    /// The erasure with which the copy records that a covered entity is removed. It lists no entries.
    /// - Parameter revision: of the copy's last erasure of that ID.
    package func erasure(pepper: UniqueID, after revision: UInt64) -> Erasure {
        let ofID = covering.filter { !$0.isOfTag }
        var erasure = Erasure(
            entity: Erasure.hash(entity, pepper), pepper: pepper,
            revision: ofID.map(\.erasure.revisionInCopy).reduce(revision, max), entries: [],
            keys: Set(ofID.filter { $0.pepper == pepper }.flatMap(\.keyHashes)).sorted())
        erasure.time = covering.compactMap(\.erasure.facts.time).max()?.milliseconds
        return erasure
    }
}

extension ShardCheckpoint {
    /// The time of the newest entry that the checkpoint includes. It is zero in all parts but the last.
    package func newestTime() throws(MalformedBytes) -> WallTime { try ShardMeta(json: meta).now }
}
