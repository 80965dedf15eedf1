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
        var listed: ErasureList.Shard
        /// The shard of the copy that corresponds to the listed one.
        var home: ShardID
        /// What concerns the copy's other shards.
        var elsewhere: ErasureList.Shard
    }

    private var parts: [Part] = []
    private let copy: DirectoryState
    private let isSameCluster: Bool

    /// - Parameter replicas: by the names of their shards.
    init(
        _ list: ErasureList?, forCopyOf copy: DirectoryState, replicas: [String: ShardStatus], in source: JournalReader
    ) throws {
        self.copy = copy
        isSameCluster = list?.cluster == copy.cluster.description
        for listed in list?.shards ?? [] {
            guard let id = ShardID(listed.shard), let kind = copy.kind(id.kind) else { continue }
            let home = ShardID(kind: id.kind, number: id.number % kind.shards)
            var elsewhere = listed
            if kind.isTagged, let replica = replicas["\(home)"] {
                let log = try Self.survey(replica, in: source)
                elsewhere.erased.removeAll { log.has($0, pepper: listed.pepper) }
            }
            parts.append(Part(listed: listed, home: home, elsewhere: elsewhere))
        }
    }

    private static func survey(_ replica: ShardStatus, in source: JournalReader) throws -> LogEraser {
        var log = LogEraser([], pepper: nil)
        let start = try source.residentCheckpoint(of: replica.group)
        if let start { try log.survey(start.state) }
        try source.forEachBatch(of: replica, from: (start?.point.index ?? .zero).next) { entries in
            for entry in entries { log.survey(entry, isCopied: true) }
        }
        return log
    }

    func parts(for shard: ShardID) -> [ErasureList.Shard] {
        // The list may be from before or after a multiplication. All numbers of shards are multiples of the first.
        let first = copy.kind(shard.kind).map { $0.formerShards?.first ?? $0.shards } ?? 1
        func isRelated(_ part: Part) -> Bool { part.home.number % first == shard.number % first }
        let ofKind = parts.filter { $0.home.kind == shard.kind }
        // A restore between the two clusters may have added tags, and so have moved an entity to any other shard.
        let chosen = ofKind.filter(isRelated) + (isSameCluster ? [] : ofKind.filter { !isRelated($0) })
        return chosen.map { $0.home == shard ? $0.listed : $0.elsewhere }
    }
}
