package import HoldfastDirectory
package import HoldfastEntities
package import HoldfastPrimitives
internal import HoldfastProtocol
package import HoldfastShards

/// All erasures of a cluster, to be applied to older backups and archives.
///
/// The lists of release 0.9 and earlier lack the optional fields.
package struct ErasureList: Codable, Sendable {
    package var cluster: String
    /// Shards with erasures.
    package var shards: [Shard]
    /// The list has every erasure that the cluster had at this time, in milliseconds since 1970.
    package var completeUntil: Int64?
    /// The kinds of which a restore could not pass all erasures on to this cluster.
    package var mayLack: [String]?
    /// What the file had before this list was saved into it, newest first. They have no earlier lists of their own.
    package var earlier: [ErasureList]?

    package struct Shard: Codable, Sendable {
        /// `account/3`
        package var shard: String
        /// The key of the hashes.
        package var pepper: UniqueID
        /// The erasures of entities, and those of tags; see `TagErasure`.
        package var erased: [ErasedEntity]
        /// How the kind places its IDs; nil in the lists of release 0.8 and earlier.
        package var shardsOfKind: Int?
        package var isTagged: Bool?
    }

    /// This list and the earlier ones.
    package var sections: [ErasureList] {
        var newest = self
        newest.earlier = nil
        return [newest] + (earlier ?? []).flatMap(\.sections)
    }

    /// The erasures of IDs and tags in all sections, one for each. Shards that were one before a restore multiplied them
    /// all list its erasures, under the same pepper.
    package var erasures: [ErasedEntity] {
        Dictionary(grouping: sections.flatMap(\.shards), by: \.pepper).values.flatMap { shards in
            var seen: Set<String> = []
            return shards.flatMap(\.erased).filter {
                !TagErasure.isOfNothing($0.revision) && seen.insert($0.entity).inserted
            }
        }
    }

    /// The number of erased entities.
    package var count: Int { erasures.count { !TagErasure.isRevision($0.revision) } }

    /// This list, with everything that an earlier one has and this one lacks.
    ///
    /// Another cluster's list stays whole, because only it tells until when that cluster's erasures are known.
    package func keeping(_ old: ErasureList) -> ErasureList {
        var list = self
        var kept: [ErasureList] = []
        for var section in old.sections {
            if section.cluster == cluster { section.shards = section.shards.compactMap { list.absorb($0) } }
            if section.cluster != cluster || !section.shards.isEmpty { kept.append(section) }
        }
        list.earlier = kept.isEmpty ? nil : kept
        return list
    }

    /// Takes over the times that trimming has removed from the cluster since.
    /// - Returns: the erasures that this list does not replace, as after a recovery; nil for none.
    private mutating func absorb(_ old: Shard) -> Shard? {
        guard let own = shards.firstIndex(where: { $0.shard == old.shard && $0.pepper == old.pepper }) else {
            return old
        }
        let positions = Dictionary(shards[own].erased.enumerated().map { ($1.entity, $0) }) { $1 }
        var rest = old
        rest.erased.removeAll { before in
            guard let position = positions[before.entity] else { return false }
            let now = shards[own].erased[position]
            guard now.revision == before.revision, now.index == before.index else {
                let hasTime = TagErasure.isRevision(now.revision) || (now.time ?? .min) >= (before.time ?? .min)
                return now.revision >= before.revision && hasTime
            }
            shards[own].erased[position].time = now.time ?? before.time
            return true
        }
        return rest.erased.isEmpty ? nil : rest
    }
}

/// The audit records that restores write, and that exports and imports keep.
extension OperatorAct {
    private static let restoreAction = "restore"
    private static let importAction = "import"
    private static let lossAction = "drop-erasures"

    package static func restore(of cluster: UniqueID) -> OperatorAct {
        OperatorAct(source: localSource, action: restoreAction, subject: "a backup of cluster \(cluster)")
    }

    /// - Parameter cluster: nil if the export does not name it.
    package static func importing(from cluster: UniqueID?) -> OperatorAct {
        let subject = cluster.map { "an export of cluster \($0)" } ?? "an export"
        return OperatorAct(source: localSource, action: importAction, subject: subject)
    }

    /// A restore could not pass all erasures of a kind on to the new cluster.
    package static func loss(ofErasuresOf kind: String) -> OperatorAct {
        OperatorAct(source: localSource, action: lossAction, subject: kind)
    }

    /// Whether it is one of these records.
    package var isOfLineage: Bool { [Self.restoreAction, Self.importAction, Self.lossAction].contains(action) }

    package var kindWithLostErasures: String? { action == Self.lossAction ? subject : nil }
}

extension ClusterAccess {
    /// - Parameter timeout: for each shard.
    package func erasures(timeout: Duration = .seconds(10)) async throws(Failure) -> ErasureList {
        // The time comes first, as an erasure that is made while the shards are read may be missed.
        let time = try await status(timeout: timeout).time
        let map = try await clusterMap(timeout: timeout)
        var list = ErasureList(cluster: map.cluster.description, shards: [], completeUntil: time)
        let lacking = try await acts(timeout: timeout).compactMap(\.kindWithLostErasures)
        if !lacking.isEmpty { list.mayLack = lacking }
        for kind in map.kinds {
            let questions = try await questions(about: kind.name, timeout: timeout)
            for number in 0..<kind.shards {
                let (pepper, erased) = try await questions.erasures(in: number)
                if let pepper, !erased.isEmpty {
                    list.shards.append(
                        ErasureList.Shard(
                            shard: "\(kind.name)/\(number)", pepper: pepper, erased: erased,
                            shardsOfKind: kind.shards, isTagged: kind.isTagged))
                }
            }
        }
        return list
    }
}
