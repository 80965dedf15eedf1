import HoldfastEntities
package import HoldfastNode
package import HoldfastPrimitives
import HoldfastProtocol
package import HoldfastShards

/// A list of erasures with the operator's decisions, for the backups and archives of one cluster.
///
/// `ListedErasure` has the rule. A restore and `archive erase` first judge all entities, and then call
/// ``requireDecisions(on:)`` before they change anything.
package struct ErasuresForCopy: Sendable {
    private let cluster: String
    private let applied: Set<String>
    private let ignored: Set<String>
    /// Those of the copy's own cluster come first. Those of other clusters are left out if they are ignored.
    private let sections: [ErasureList]

    /// A shard of one of the sections.
    package struct Part: Sendable {
        package var kind: String
        /// As in `ErasureList.Shard`.
        var shardsOfKind: Int?
        var isTagged: Bool?
        package var erasures: ListPart
    }

    private static let namedMax = 10

    /// - Throws: `.usage` if the decisions contradict each other, or apply a cluster that the list lacks.
    package init(
        _ list: ErasureList, cluster: UniqueID, applying applied: some Sequence<String> = [String](),
        ignoring ignored: some Sequence<String> = [String]()
    ) throws(OperationFailure) {
        let (own, all) = (cluster.description, list.sections)
        let (applied, ignored) = (Set(applied.map { $0.lowercased() }), Set(ignored.map { $0.lowercased() }))
        if let both = applied.intersection(ignored).min() {
            throw .usage("the erasures of cluster \(both) cannot be both applied and ignored. Nothing was changed.")
        }
        if let unknown = applied.subtracting(all.map(\.cluster)).min() {
            throw .usage(
                "the list of erasures has no cluster \(unknown), so check --apply-erasures and --erasures. Nothing was "
                    + "changed.")
        }
        self.cluster = own
        self.applied = applied
        self.ignored = ignored
        sections = all.filter { $0.cluster == own } + all.filter { $0.cluster != own && !ignored.contains($0.cluster) }
    }

    package var parts: [Part] {
        sections.flatMap { section in
            let origin = ListOrigin(
                cluster: section.cluster,
                ownUntil: section.cluster == cluster ? WallTime(milliseconds: section.completeUntil ?? .max) : nil,
                decision: applied.contains(section.cluster)
                    ? .covered : ignored.contains(section.cluster) ? .ignored : .undecided)
            return section.shards.compactMap { shard -> Part? in
                guard let id = ShardID(shard.shard) else { return nil }
                return Part(
                    kind: id.kind, shardsOfKind: shard.shardsOfKind, isTagged: shard.isTagged,
                    erasures: ListPart(shard: id.number, pepper: shard.pepper, erased: shard.erased, origin: origin))
            }
        }
    }

    /// The kinds of which an earlier restore could not pass all erasures on to a cluster of the list.
    package var earlierLosses: Set<String> { Set(sections.flatMap { $0.mayLack ?? [] }) }

    /// Until when the list has the erasures of the copy's own cluster, in milliseconds since 1970.
    var completeUntil: Int64? { sections.filter { $0.cluster == cluster }.compactMap(\.completeUntil).max() }

    /// Whether only other clusters are in the list, and the operator has decided on none of them.
    var isUnrelated: Bool { applied.isEmpty && ignored.isEmpty && sections.first?.cluster != cluster }

    /// A section that takes effect, and that may have erasures from after `completeUntil`.
    var laterSection: ErasureList? {
        sections.first { $0.cluster == cluster ? $0.completeUntil == nil : applied.contains($0.cluster) }
    }

    // MARK: Asking the operator

    /// - Parameter undecided: the entities of the copy whose verdict is `undecided`.
    /// - Throws: `erasures-undecided` if there are any.
    package func requireDecisions(on undecided: [(kind: String, judgement: Judgement)]) throws(OperationFailure) {
        var named: [String: [String: Bool]] = [:]
        for (kind, judgement) in undecided {
            let name = Printable.text("\(kind)/\(String(decoding: judgement.entity, as: UTF8.self))")
            for (cluster, looksNewer) in judgement.undecided { named[cluster, default: [:]][name] = looksNewer }
        }
        guard !named.isEmpty else { return }
        let clusters = named.sorted { $0.key < $1.key }
        let lines =
            ["only you can tell whether these erasures were meant for this copy. Nothing was changed."]
            + clusters.map { describe($0.key, naming: $0.value) } + [
                "Decide for each cluster with --apply-erasures or --ignore-erasures. Apply those of a cluster that "
                    + "has served these customers, and ignore those of a staging copy. Applying removes every entity "
                    + "that they name, even one that looks newer than its erasure."
            ]
        var failure = OperationFailure(.refused, "erasures-undecided", lines.joined(separator: "\n"))
        failure.remedies = clusters.flatMap { cluster, _ in
            ["apply", "ignore"].map {
                OperationFailure.Remedy("\($0) the erasures of cluster \(cluster)", ["--\($0)-erasures", cluster])
            }
        }
        throw failure
    }

    /// - Parameter entities: whether each looks newer than its erasure. Those are named first.
    private func describe(_ other: String, naming entities: [String: Bool]) -> String {
        let erasures = sections.filter { $0.cluster == other }.flatMap(\.erasures)
        let tags = erasures.count { TagErasure.isRevision($0.revision) }
        let amount = counted(erasures.count, "erasure") + (tags > 0 ? " (\(tags) of tags)" : "")
        let times = erasures.compactMap { ErasureFacts(revision: $0.revision, index: nil, time: $0.time).time }
            .map(\.milliseconds).sorted()
        var dates = [times.first, times.last].compactMap { $0.map { Timestamp.iso8601(milliseconds: $0) } }
            .joined(separator: " to ")
        if !times.isEmpty { dates = ", from " + dates }
        if times.count < erasures.count { dates += ", \(erasures.count - times.count) without a time" }

        let newer = entities.filter(\.value).keys.sorted().map { "\($0) (looks newer)" }
        let names = newer + entities.filter { !$0.value }.keys.sorted()
        let rest = names.count > Self.namedMax ? ", and \(names.count - Self.namedMax) more" : ""
        let share = newer.count > Self.namedMax ? ", of which \(newer.count) look newer" : ""
        let count = counted(names.count, "entity", "entities")
        let shown = names.prefix(Self.namedMax).joined(separator: ", ") + rest
        guard other == cluster else {
            return "Cluster \(other) has \(amount)\(dates). They name \(count) of the copy\(share): \(shown)."
        }
        return "Cluster \(other), the copy's own, has \(amount)\(dates). For \(count)\(share), nothing shows that the "
            + "erasure came after the last write: \(shown)."
    }
}

extension RestoreOptions {
    /// The list for a copy of this cluster: that of the file, or that of the running cluster if it is the same one.
    func erasures(for cluster: UniqueID) throws -> ErasuresForCopy? {
        var list = try erasuresFile.map { try ErasureList(file: $0) }
        // An empty list would only make the restore read everything once more.
        if case .success(let own)? = fetchedErasures, own.cluster == cluster.description, !own.erasures.isEmpty {
            list = own
        }
        guard let list else {
            guard appliedErasures.isEmpty else {
                throw OperationFailure.usage("--apply-erasures needs a list: add --erasures FILE. Nothing was made.")
            }
            return nil
        }
        return try ErasuresForCopy(list, cluster: cluster, applying: appliedErasures, ignoring: ignoredErasures)
    }

    /// Why a restore that goes on has no list of this cluster, although one was given or asked for.
    func noteOnMissing(_ erasures: ErasuresForCopy?, of cluster: UniqueID) -> String? {
        if let erasuresFile, erasures?.isUnrelated == true {
            return "The list \(erasuresFile) has only other clusters' erasures, and none of cluster \(cluster), "
                + "which this copy is from. Check that it is the right file."
        }
        switch fetchedErasures {
        case .failure(let failure): return "The cluster's list of erasures could not be fetched: \(failure.message)"
        case .success(let other) where other.cluster != cluster.description && !other.erasures.isEmpty:
            return "The erasures of cluster \(other.cluster), which runs at --connect, are not applied, because the "
                + "copy is from another cluster. If they concern it, save them with `cluster erasures`, and restore "
                + "with --erasures FILE."
        default: return nil
        }
    }

    /// The failure for a copy of this cluster that records an erasure; nil if there is a list, or none is wanted.
    package func missingErasures(for cluster: UniqueID) -> OperationFailure? {
        guard erasuresFile == nil, !skipsErasures else { return nil }
        let reason: String
        switch fetchedErasures {
        case nil: reason = "No list of erasures was given: set `erasuresFile` or `skipsErasures`."
        case .failure(let failure): reason = "Its list of erasures could not be fetched: \(failure.message)"
        case .success(let list) where list.cluster == cluster.description: return nil
        case .success(let list): reason = "Its list was not fetched, because cluster \(list.cluster) runs at --connect."
        }
        var failure = OperationFailure(
            .refused, "erasures-missing",
            "cluster \(cluster) has erased entities, and a restore without its list would bring back those that were "
                + "erased after this copy. Nothing was made.\n\(reason)")
        failure.remedies = [
            OperationFailure.Remedy("use a list that `cluster erasures` has saved", ["--erasures", "FILE"]),
            OperationFailure.Remedy("restore without a list, which undoes later erasures", ["--erasures", "none"]),
        ]
        return failure
    }
}
