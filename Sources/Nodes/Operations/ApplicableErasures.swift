import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// Decides which erasures of a list can concern the entities in each shard of a copy.
///
/// An erasure that the copy already has in one shard concerns no other shard. When a kind gets tags, its tombstones stay
/// behind, so an ID that is used again starts at revision 1 in its new shard, and would look like the erased entity.
struct ApplicableErasures {
    private struct Part {
        var listed: ErasuresForCopy.Part
        /// The shard of the copy that corresponds to the listed one.
        var home: ShardID
        /// What concerns the copy's other shards; nil if the list is from the same cluster, where no ID has moved.
        var elsewhere: ErasuresForCopy.Part?
    }

    private var parts: [Part] = []
    private let copy: DirectoryState

    /// - Parameter replicas: by the names of their shards.
    init(
        _ list: [ErasuresForCopy.Part], forCopyOf copy: DirectoryState, replicas: [String: ShardStatus],
        in source: JournalReader
    ) throws {
        self.copy = copy
        for listed in list {
            guard let kind = copy.kind(listed.kind) else { continue }
            let home = ShardID(kind: listed.kind, number: listed.erasures.shard % kind.shards)
            parts.append(Part(listed: listed, home: home, elsewhere: listed.erasures.origin.isOwn ? nil : listed))
        }
        let foreign = parts.indices.filter { parts[$0].elsewhere != nil }
        for (home, positions) in Dictionary(grouping: foreign, by: { parts[$0].home }) {
            guard copy.kind(home.kind)?.isTagged == true, let replica = replicas["\(home)"] else { continue }
            let log = try source.ownErasures(of: replica)
            for position in positions {
                let listed = parts[position].listed.erasures
                parts[position].elsewhere?.erasures.erased.removeAll { listed.listing(of: $0).map(log.has) ?? true }
            }
        }
    }

    func parts(for shard: ShardID) -> [ErasuresForCopy.Part] {
        // The list may be from before or after a multiplication. All numbers of shards are multiples of the first.
        let first = copy.kind(shard.kind).map { $0.formerShards?.first ?? $0.shards } ?? 1
        func isRelated(_ part: Part) -> Bool { part.home.number % first == shard.number % first }
        let ofKind = parts.filter { $0.home.kind == shard.kind }
        // A restore between the two clusters may have added tags, and so have moved an entity to any other shard.
        let chosen = ofKind.filter(isRelated) + ofKind.filter { !isRelated($0) }
        return chosen.compactMap { $0.home == shard ? $0.listed : $0.elsewhere }
    }
}

extension JournalReader {
    /// Whether a shard records that an ID or a tag was erased.
    /// - Parameter withoutErasures: as in `Verification`.
    func recordsErasures(after withoutErasures: [GroupID: LogIndex]) throws -> Bool {
        try shardsToRestore().contains {
            try ownErasures(of: $0, after: withoutErasures[$0.group] ?? .zero).hasErasures
        }
    }

    /// Surveys a log without a list.
    /// - Parameter skipped: the log has no erasure up to this entry.
    fileprivate func ownErasures(of replica: ShardStatus, after skipped: LogIndex = .zero) throws -> LogEraser {
        var log = LogEraser()
        // Only entries have the times of erasures.
        let start = replica.firstIndex > LogIndex(1) ? try residentCheckpoint(of: replica.group) : nil
        if let start { try log.survey(start.state) }
        try forEachBatch(of: replica, from: max(start?.point.index ?? .zero, skipped).next) { entries in
            for entry in entries { log.survey(entry, isCopied: true) }
        }
        return log
    }
}
