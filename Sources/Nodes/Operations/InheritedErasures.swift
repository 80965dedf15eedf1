import HoldfastDirectory
import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives

/// Decides which shards of a restored cluster take over which parts of a list of erasures.
///
/// The new cluster's list must include the old one, even for entities that the restored copy did not have yet. A hash
/// does not tell where its ID belongs, so a part goes to every shard that can have its IDs.
struct InheritedErasures {
    private let list: ErasureList?
    private let copy: DirectoryState
    /// The kinds of which some listed erasures may be missing in the new cluster.
    private(set) var incompleteKinds: Set<String> = []

    /// - Parameter missing: the shards of which the copy has no replica.
    init(_ list: ErasureList?, forCopyOf copy: DirectoryState, missing: [String]) {
        self.list = list
        self.copy = copy
        for part in list?.shards ?? [] {
            guard let kind = ShardID(part.shard)?.kind else { continue }
            let heirs = copy.shards.filter { $0.kind == kind && isHeir($0.id, of: part) }
            if heirs.isEmpty || heirs.contains(where: { missing.contains($0.name) }) { noteIncomplete(kind) }
        }
    }

    mutating func noteIncomplete(_ kind: String) {
        if !StableName.isReserved(kind) { incompleteKinds.insert(kind) }
    }

    func isHeir(_ shard: ShardID, of part: ErasureList.Shard) -> Bool {
        guard let listed = ShardID(part.shard), listed.kind == shard.kind, let kind = copy.kind(shard.kind) else {
            return false
        }
        if list?.cluster == copy.cluster.description { return listed.number == shard.number }
        // Tags place IDs differently. If the copy got them later, an entity could move onto its own ID's tombstone.
        guard kind.isTagged || part.isTagged == false else { return false }
        // All numbers of shards that a kind ever has are multiples of the first.
        var common = max(1, part.shardsOfKind ?? kind.formerShards?.first ?? kind.shards)
        var other = kind.shards
        while other > 0 { (common, other) = (other, common % other) }
        return listed.number % common == shard.number % common
    }
}

extension RestoreReport {
    /// For erasures that a restore knows, but cannot record in the new cluster.
    /// - Parameter source: where they are.
    package static func note(lackingErasuresOf what: String, in source: String) -> String {
        "The new cluster's list of erasures may lack some erasures of \(what), which this restore cannot take over. "
            + "Keep \(source) for as long as you keep older backups and archives."
    }
}
