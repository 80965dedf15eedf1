import HoldfastDirectory
import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastShards

/// Decides which shards of a restored cluster take over which parts of a list of erasures.
///
/// The new cluster's list must include the erasures of the copy's own cluster and of the applied ones, even for
/// entities that the copy did not have yet. A hash does not tell where its ID belongs, so a part goes to every shard
/// that can have its IDs.
struct InheritedErasures {
    private let copy: DirectoryState
    /// The kinds of which this restore cannot record all listed erasures.
    private(set) var incompleteKinds: Set<String> = []
    /// The same for the restores that have led to the copy or to the list.
    let earlierLosses: Set<String>

    /// - Parameter missing: the shards of which the copy has no replica.
    init(_ list: ErasuresForCopy?, forCopyOf copy: DirectoryState, missing: [String]) {
        self.copy = copy
        earlierLosses = (list?.earlierLosses ?? []).union(copy.acts.compactMap(\.kindWithLostErasures))
        for part in list?.parts ?? [] where Self.isInherited(part) {
            let heirs = copy.shards.filter { isHeir($0.id, of: part) }
            if heirs.isEmpty || heirs.contains(where: { missing.contains($0.name) }) { noteIncomplete(part.kind) }
        }
    }

    private static func isInherited(_ part: ErasuresForCopy.Part) -> Bool {
        part.erasures.origin.isOwn || part.erasures.origin.decision == .covered
    }

    /// The audit records with which the new cluster remembers what its lists may lack. It keeps those of the copy.
    /// - Parameter others: what the copy itself has lost on its way here.
    func acts(adding others: Set<String>) -> [OperatorAct] {
        let known = copy.acts.compactMap(\.kindWithLostErasures)
        return incompleteKinds.union(earlierLosses).union(others).subtracting(known).sorted().map(OperatorAct.loss)
    }

    /// Takes note of what the survey of a shard has found.
    mutating func add(_ surveyed: LogEraser, of kind: String) {
        if !surveyed.keepsAllInherited { noteIncomplete(kind) }
    }

    private mutating func noteIncomplete(_ kind: String) {
        if !StableName.isReserved(kind) { incompleteKinds.insert(kind) }
    }

    func isHeir(_ shard: ShardID, of part: ErasuresForCopy.Part) -> Bool {
        guard part.kind == shard.kind, Self.isInherited(part), let kind = copy.kind(shard.kind) else { return false }
        if part.erasures.origin.isOwn { return part.erasures.shard == shard.number }
        // Tags place IDs differently. If the copy got them later, an entity could move onto its own ID's tombstone.
        guard kind.isTagged || part.isTagged == false else { return false }
        // All numbers of shards that a kind ever has are multiples of the first.
        var common = max(1, part.shardsOfKind ?? kind.formerShards?.first ?? kind.shards)
        var other = kind.shards
        while other > 0 { (common, other) = (other, common % other) }
        return part.erasures.shard % common == shard.number % common
    }
}
