import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastShards

/// Decides which erasures of a list can concern the entities in each shard of a copy.
///
/// An erasure that the copy already has in one shard concerns no other shard. When a kind gets tags, its tombstones stay
/// behind, so an ID that is used again starts at revision 1 in its new shard, and would look like the erased entity.
struct ApplicableErasures {
    private struct Part {
        var listed: ErasureList.Part
        /// The shard of the copy that corresponds to the listed one.
        var home: ShardID
        /// What concerns the copy's other shards; nil if the list is from the same cluster, where no ID has moved.
        var elsewhere: ErasureList.Part?
    }

    private var parts: [Part] = []
    private let copy: DirectoryState

    /// - Parameter replicas: by the names of their shards.
    init(
        _ list: [ErasureList.Part], forCopyOf copy: DirectoryState, replicas: [String: ShardStatus],
        in source: JournalReader
    ) throws {
        self.copy = copy
        for listed in list {
            guard let kind = copy.kind(listed.kind) else { continue }
            let home = ShardID(kind: listed.kind, number: listed.erasures.shard % kind.shards)
            parts.append(Part(listed: listed, home: home, elsewhere: listed.isOfSameCluster ? nil : listed))
        }
        let foreign = parts.indices.filter { parts[$0].elsewhere != nil }
        for (home, positions) in Dictionary(grouping: foreign, by: { parts[$0].home }) {
            guard copy.kind(home.kind)?.isTagged == true, let replica = replicas["\(home)"] else { continue }
            let log = try Self.survey(replica, in: source)
            for position in positions {
                let listed = parts[position].listed.erasures
                parts[position].elsewhere?.erasures.erased.removeAll { listed.listing(of: $0).map(log.has) ?? true }
            }
        }
    }

    private static func survey(_ replica: ShardStatus, in source: JournalReader) throws -> LogEraser {
        var log = LogEraser()
        // Only entries have the times of erasures.
        let start = replica.firstIndex > LogIndex(1) ? try source.residentCheckpoint(of: replica.group) : nil
        if let start { try log.survey(start.state) }
        try source.forEachBatch(of: replica, from: (start?.point.index ?? .zero).next) { entries in
            for entry in entries { log.survey(entry, isCopied: true) }
        }
        return log
    }

    func parts(for shard: ShardID) -> [ErasureList.Part] {
        // The list may be from before or after a multiplication. All numbers of shards are multiples of the first.
        let first = copy.kind(shard.kind).map { $0.formerShards?.first ?? $0.shards } ?? 1
        func isRelated(_ part: Part) -> Bool { part.home.number % first == shard.number % first }
        let ofKind = parts.filter { $0.home.kind == shard.kind }
        // A restore between the two clusters may have added tags, and so have moved an entity to any other shard.
        let chosen = ofKind.filter(isRelated) + ofKind.filter { !isRelated($0) }
        return chosen.compactMap { $0.home == shard ? $0.listed : $0.elsewhere }
    }
}
