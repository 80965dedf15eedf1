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
    /// The clusters whose history this one continues, oldest first.
    package var restoredFrom: [Ancestor]?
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

    package struct Ancestor: Codable, Sendable {
        package var cluster: String
        /// Of the restore or import, in milliseconds since 1970.
        package var time: Int64
    }

    /// This list and the earlier ones.
    package var sections: [ErasureList] {
        var newest = self
        newest.earlier = nil
        return [newest] + (earlier ?? []).flatMap(\.sections)
    }

    /// The number of erased entities. Shards that were one before a restore multiplied them all list its erasures,
    /// under the same pepper.
    package var count: Int {
        Dictionary(grouping: sections.flatMap(\.shards), by: \.pepper).values.reduce(0) {
            $0 + Set($1.flatMap(\.erased).filter { !TagErasure.isRevision($0.revision) }.map(\.entity)).count
        }
    }

    // MARK: Saving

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

    // MARK: Related clusters

    /// This list's cluster, and those that it continues.
    private var lineage: Set<String> { Set([cluster] + (restoredFrom ?? []).map(\.cluster)) }

    /// When this list's cluster is known to have run. A list of release 0.9 or earlier knows no such time.
    private var lifetime: Range<Int64> {
        let began = restoredFrom?.last?.time ?? .min
        return began..<max(began, completeUntil ?? .min)
    }

    /// The clusters of a lineage, and all that any section connects with them.
    private func family(of lineage: Set<String>) -> Set<String> {
        var family = lineage
        var others = sections.map(\.lineage)
        while let position = others.firstIndex(where: { !$0.isDisjoint(with: family) }) {
            family.formUnion(others.remove(at: position))
        }
        return family
    }

    /// The sections whose clusters are related to a copy's.
    package func sections(relatedTo copy: CopyOrigin) -> [ErasureList] {
        let family = family(of: copy.lineage)
        return sections.filter { family.contains($0.cluster) }
    }

    /// The clusters whose erasures remove nothing from a copy, because they share no known history with it.
    package func clusters(unrelatedTo copy: CopyOrigin) -> [String] {
        let family = family(of: copy.lineage)
        return Set(sections.filter { !$0.shards.isEmpty }.map(\.cluster)).subtracting(family).sorted()
    }

    /// The clusters of the earlier lists that are unrelated to this list's. Those without erasures count only if no
    /// earlier list is related, so that one run against an empty cluster is not reported forever.
    /// - Parameter old: what the file had before this list was saved into it.
    package func clusters(unrelatedIn old: ErasureList) -> [String] {
        let family = old.family(of: lineage)
        let unrelated = old.sections.filter { !family.contains($0.cluster) }
        let isStranger = unrelated.count == old.sections.count
        return Set(unrelated.filter { isStranger || !$0.shards.isEmpty }.map(\.cluster)).sorted()
    }

    // MARK: Applying

    /// A shard of one of the `sections`, as it relates to a backup or archive.
    package struct Part: Sendable {
        package var kind: String
        package var isOfSameCluster: Bool
        /// As in `Shard`.
        package var shardsOfKind: Int?
        package var isTagged: Bool?
        package var erasures: ListPart
    }

    package func parts(for copy: CopyOrigin) -> [Part] {
        let related = sections(relatedTo: copy)
        return sections.flatMap { section in
            let origin = section.origin(for: copy, among: related)
            return section.shards.compactMap { shard -> Part? in
                guard let id = ShardID(shard.shard) else { return nil }
                return Part(
                    kind: id.kind, isOfSameCluster: section.cluster == copy.cluster,
                    shardsOfKind: shard.shardsOfKind, isTagged: shard.isTagged,
                    erasures: ListPart(shard: id.number, pepper: shard.pepper, erased: shard.erased, origin: origin))
            }
        }
    }

    private func origin(for copy: CopyOrigin, among related: [ErasureList]) -> ListOrigin {
        guard cluster != copy.cluster else {
            // The cluster itself may have begun another history by a recovery after the list was saved.
            let sharedUntil = WallTime(milliseconds: completeUntil ?? .max)
            return ListOrigin(isRelated: true, sharedUntil: sharedUntil, lifetime: lifetime, otherLifetimes: [])
        }
        // An ancestor may have been written after the restore.
        let restored = restoredFrom?.first { $0.cluster == copy.cluster }
        let lastSeen = related.filter { $0.cluster == copy.cluster }.compactMap(\.completeUntil)
            .reduce(copy.lastSeen, max)
        let thirdParties = related.filter { $0.cluster != cluster && $0.cluster != copy.cluster }
        return ListOrigin(
            isRelated: related.contains { $0.cluster == cluster },
            sharedUntil: restored.map { WallTime(milliseconds: $0.time) }, lifetime: lifetime,
            otherLifetimes: [copy.began..<lastSeen] + thirdParties.map(\.lifetime), copyBegan: copy.began)
    }
}

/// What a backup or an archive tells about its cluster.
package struct CopyOrigin: Sendable {
    package let cluster: String
    /// That cluster, and those that it continues.
    fileprivate var lineage: Set<String>
    /// The latest time at which it is known to have run, in milliseconds since 1970.
    fileprivate var lastSeen: Int64
    /// The time of the restore or import that has made it, if any. It is never after `lastSeen`.
    fileprivate var began = Int64.min

    /// - Parameter copiedUntil: when the copy was taken; nil if it does not tell.
    package init(cluster: UniqueID, copiedUntil: WallTime?, acts: [OperatorAct] = []) {
        self.cluster = cluster.description
        lineage = [cluster.description]
        lastSeen = copiedUntil?.milliseconds ?? .min
        acts.forEach { add($0) }
    }

    /// Takes note of a record in the copy's audit log.
    package mutating func add(_ act: OperatorAct) {
        guard act.beginsCluster else { return }
        began = max(began, act.time)
        lastSeen = max(lastSeen, act.time)
        if let ancestor = act.ancestor { lineage.insert(ancestor.cluster) }
    }
}

/// Restores and imports keep these audit records, so lists take their cluster's past from them.
extension OperatorAct {
    private static let restoreAction = "restore"
    private static let restorePrefix = "a backup of cluster "
    private static let importAction = "import"
    private static let importPrefix = "an export of cluster "
    private static let lossAction = "drop-erasures"

    package static func restore(of cluster: UniqueID) -> OperatorAct {
        OperatorAct(source: localSource, action: restoreAction, subject: restorePrefix + cluster.description)
    }

    /// - Parameter cluster: nil if the export does not name it.
    package static func importing(from cluster: UniqueID?) -> OperatorAct {
        let subject = cluster.map { importPrefix + $0.description } ?? "an export"
        return OperatorAct(source: localSource, action: importAction, subject: subject)
    }

    /// A restore could not pass all erasures of a kind on to the new cluster.
    package static func loss(ofErasuresOf kind: String) -> OperatorAct {
        OperatorAct(source: localSource, action: lossAction, subject: kind)
    }

    /// Whether a list of erasures depends on this record.
    package var isOfLineage: Bool { beginsCluster || action == Self.lossAction }

    fileprivate var beginsCluster: Bool { action == Self.restoreAction || action == Self.importAction }

    /// Nil for the imports of release 0.10 and earlier, which did not record their source.
    fileprivate var ancestor: ErasureList.Ancestor? {
        let prefix = action == Self.restoreAction ? Self.restorePrefix : Self.importPrefix
        guard beginsCluster, subject.hasPrefix(prefix) else { return nil }
        return ErasureList.Ancestor(cluster: String(subject.dropFirst(prefix.count)), time: time)
    }

    package var kindWithLostErasures: String? { action == Self.lossAction ? subject : nil }
}

extension ClusterAccess {
    /// - Parameter timeout: for each shard.
    package func erasures(timeout: Duration = .seconds(10)) async throws(Failure) -> ErasureList {
        // The time comes first, as an erasure that is made while the shards are read may be missed.
        let time = try await status(timeout: timeout).time
        let map = try await clusterMap(timeout: timeout)
        var list = ErasureList(cluster: map.cluster.description, shards: [], completeUntil: time)
        let acts = try await acts(timeout: timeout)
        let ancestors = acts.compactMap(\.ancestor)
        let lacking = acts.compactMap(\.kindWithLostErasures)
        if !ancestors.isEmpty { list.restoredFrom = ancestors }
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
