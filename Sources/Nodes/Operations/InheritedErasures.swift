import HoldfastDirectory
import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastShards

/// Decides which shards of a restored cluster take over which parts of a list of erasures.
///
/// The new cluster's list must include the old one, even for entities that the restored copy did not have yet. A hash
/// does not tell where its ID belongs, so a part goes to every shard that can have its IDs.
struct InheritedErasures {
    private let copy: DirectoryState
    /// The kinds of which this restore cannot record all listed erasures.
    private(set) var incompleteKinds: Set<String> = []
    /// The same for the restores that have led to the copy or to the list.
    let earlierLosses: Set<String>
    /// The erasures that no shard takes over, because they leave an entity in doubt.
    private(set) var withheld: Set<Listing.Key> = []

    /// - Parameter missing: the shards of which the copy has no replica.
    init(_ list: ErasureList?, forCopyOf copy: DirectoryState, _ origin: CopyOrigin, missing: [String]) {
        self.copy = copy
        let listed = (list?.sections(relatedTo: origin) ?? []).flatMap { $0.mayLack ?? [] }
        earlierLosses = Set(listed + copy.acts.compactMap(\.kindWithLostErasures))
        for part in list?.parts(for: origin) ?? [] where part.erasures.origin.isRelated {
            let heirs = copy.shards.filter { isHeir($0.id, of: part) }
            if heirs.isEmpty || heirs.contains(where: { missing.contains($0.name) }) { noteIncomplete(part.kind) }
        }
    }

    /// The audit records with which the new cluster remembers what its lists may lack. It keeps those of the copy.
    /// - Parameter others: what the copy itself has lost on its way here.
    func acts(adding others: Set<String>) -> [OperatorAct] {
        let known = copy.acts.compactMap(\.kindWithLostErasures)
        return incompleteKinds.union(earlierLosses).union(others).subtracting(known).sorted().map(OperatorAct.loss)
    }

    /// Takes note of what the survey of a shard has found.
    mutating func add(_ surveyed: LogEraser, of kind: String) {
        withheld.formUnion(surveyed.doubted.map(\.key))
        if !surveyed.keepsAllInherited { noteIncomplete(kind) }
    }

    private mutating func noteIncomplete(_ kind: String) {
        if !StableName.isReserved(kind) { incompleteKinds.insert(kind) }
    }

    func isHeir(_ shard: ShardID, of part: ErasureList.Part) -> Bool {
        guard part.kind == shard.kind, part.erasures.origin.isRelated, let kind = copy.kind(shard.kind) else {
            return false
        }
        if part.isOfSameCluster { return part.erasures.shard == shard.number }
        // Tags place IDs differently. If the copy got them later, an entity could move onto its own ID's tombstone.
        guard kind.isTagged || part.isTagged == false else { return false }
        // All numbers of shards that a kind ever has are multiples of the first.
        var common = max(1, part.shardsOfKind ?? kind.formerShards?.first ?? kind.shards)
        var other = kind.shards
        while other > 0 { (common, other) = (other, common % other) }
        return part.erasures.shard % common == shard.number % common
    }
}
