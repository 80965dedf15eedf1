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
    package let entity: [UInt8]
    package private(set) var verdict = ErasureVerdict.unaffected
    /// The erasures that name the entity and that the copy lacks, if none of them covers it.
    private(set) var unapplied: [Listing] = []
    private var covering: [Listing] = []
    private let write: LastWrite

    /// - Parameter own: returns the erasures of a name in the entity's shard of the copy, oldest first.
    package init(of entity: [UInt8], _ write: LastWrite, by listings: [Listing], own: ([UInt8]) -> [ErasureFacts]) {
        self.entity = entity
        self.write = write
        for listing in listings {
            let one = listing.erasure.verdict(on: write, own: own(listing.name(for: entity)))
            verdict = max(verdict, one)
            if one == .covered { covering.append(listing) } else if one != .unaffected { unapplied.append(listing) }
        }
        if verdict == .covered { unapplied = [] }
    }

    /// The clusters on which the operator must decide, each with whether the entity looks newer than its erasures.
    /// That compares different clocks, so it is only a hint for the operator.
    package var undecided: [String: Bool] {
        let open = unapplied.lazy.map(\.erasure).filter { $0.origin.decision == .undecided }
        let hints = open.map { erasure in (erasure.origin.cluster, erasure.facts.time.map { write.time > $0 } ?? false)
        }
        return Dictionary(hints) { $0 && $1 }
    }

    /// The erasure with which the copy records that a covered entity is removed. It lists no entries.
    /// - Parameter last: the copy's last erasure of that ID.
    package func erasure(pepper: UniqueID, after last: ErasureFacts?) -> Erasure {
        let ofID = covering.filter { !$0.isOfTag }
        var erasure = Erasure(
            entity: Erasure.hash(entity, pepper), pepper: pepper,
            revision: ofID.map(\.erasure.facts.revision).reduce(last?.revision ?? 0, max), entries: [],
            keys: Set(ofID.filter { $0.pepper == pepper }.flatMap(\.keyHashes)).sorted())
        // By this time, later restores recognize the listed erasure of the ID.
        let time = (ofID.isEmpty ? covering : ofID).compactMap(\.erasure.facts.time).max()
        erasure.time = time.map { Erasure.time($0, after: last) }
        return erasure
    }
}

extension ShardCheckpoint {
    /// The time of the newest entry that the checkpoint includes. It is zero in all parts but the last.
    package func newestTime() throws(MalformedBytes) -> WallTime { try ShardMeta(json: meta).now }
}
