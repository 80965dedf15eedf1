import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// Finds the entities in an archive's runs that a list of erasures covers, by their IDs or by their tags.
struct ListedEntities {
    private typealias Listing = (pepper: UniqueID, erased: ErasedEntity)

    private struct Match {
        /// Nil if only the entity's tag is listed.
        var listing: Listing?
        /// Of its newest record.
        var time = WallTime.zero
        var isInCheckpoint = false
    }

    private struct Log {
        var kind: String
        var end = LogIndex.zero
        /// Of the newest checkpoint, which does not tell when each of its entities was written.
        var checkpointTime = WallTime.zero
        var matches: [[UInt8]: Match] = [:]
    }

    /// By kind, pepper and the hash of the id.
    private var lists: [String: [UniqueID: [UInt64: ErasedEntity]]] = [:]
    /// By kind.
    private var tags: [String: ErasedTags] = [:]
    private var logs: [GroupID: Log] = [:]

    init(_ list: ErasureList) {
        for shard in list.shards {
            guard let kind = ShardID(shard.shard)?.kind else { continue }
            tags[kind, default: ErasedTags()].add(shard.erased, pepper: shard.pepper)
            for erased in shard.erased {
                guard let hash = UInt64(erased.entity, radix: 16) else { continue }
                let other = lists[kind]?[shard.pepper]?[hash]
                if erased.revision >= (other?.revision ?? 0) {
                    lists[kind, default: [:]][shard.pepper, default: [:]][hash] = erased
                }
            }
        }
    }

    mutating func look(in run: Run) throws {
        let kind = run.descriptor.kind
        guard run.group != .directory, lists[kind] != nil else { return }
        var log = logs.removeValue(forKey: run.group) ?? Log(kind: kind)
        defer { logs[run.group] = log }
        log.end = max(log.end, run.end.index, run.checkpoint?.point.index ?? .zero)
        var seen: [[UInt8]: Match] = [:]
        for entry in run.entries where entry.type == .record {
            guard let id = entry.payload.withUnsafeBytes({ BorrowedRecord($0).map { [UInt8]($0.entity) } }) else {
                continue
            }
            seen[id] = Match(time: entry.recordedAt ?? .zero)
        }
        if var state = run.checkpoint?.state {
            log.checkpointTime = max(log.checkpointTime, try state.newestTime())
            _ = try state.remove { id in
                seen[id, default: Match()].isInCheckpoint = true
                return false
            }
        }
        for (id, new) in seen where !id.isEmpty {
            let listing = listing(of: id, in: kind)
            guard listing != nil || tags[kind]?.listing(of: id) != nil else { continue }
            let old = log.matches[id] ?? Match()
            log.matches[id] = Match(
                listing: listing, time: max(old.time, new.time),
                isInCheckpoint: old.isInCheckpoint || new.isInCheckpoint)
        }
    }

    private func listing(of id: [UInt8], in kind: String) -> Listing? {
        var newest: Listing?
        for (pepper, listed) in lists[kind] ?? [:] {
            guard let erased = listed[Erasure.hash(id, pepper)], erased.revision >= (newest?.erased.revision ?? 0)
            else { continue }
            newest = (pepper, erased)
        }
        return newest
    }

    /// Erasures after the archive's last entries. An id whose listed erasure is archived belongs to a new entity.
    /// - Returns: also how many entities stay, because they were written after the erasure of their tag.
    func erasures(in history: UInt64, besides known: ArchivedErasures) -> (new: [ArchivedErasure], kept: Int) {
        let filters = known.filters(for: history)
        var new: [ArchivedErasure] = []
        var kept = 0
        for (group, log) in logs {
            guard let (first, firstMatch) = log.matches.first, let tags = tags[log.kind],
                let pepper = filters[group]?.pepper ?? firstMatch.listing?.pepper ?? tags.listing(of: first)?.pepper
            else { continue }
            let archived = Dictionary(
                (filters[group]?.erasures ?? []).map { ($0.erasure.entity, $0.erasure.revision) }, uniquingKeysWith: max
            )
            let index = log.end.next
            for (id, match) in log.matches {
                let hash = Erasure.hash(id, pepper)
                let (own, listed) = (archived[hash] ?? 0, match.listing?.erased.revision ?? 0)
                let time = max(match.time, match.isInCheckpoint ? log.checkpointTime : .zero)
                let byTag = tags.verdict(on: id, writtenAt: time) { archived[Erasure.hash($0, pepper)] }
                guard own < listed || byTag == .covered else {
                    if byTag == .writtenLater { kept += 1 }
                    continue
                }
                let keys = match.listing?.pepper == pepper ? match.listing?.erased.keys ?? [] : []
                let erasure = Erasure(
                    entity: hash, pepper: pepper, revision: max(own, listed), entries: [],
                    keys: keys.compactMap { UInt64($0, radix: 16) }, first: index.rawValue)
                new.append(
                    ArchivedErasure(history: history, group: group, index: index, erasure: erasure, closesHistory: true)
                )
            }
        }
        return (new, kept)
    }
}
