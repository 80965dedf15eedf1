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
    private typealias Listing = (shard: Int, pepper: UniqueID, erased: ErasedEntity)

    private struct Match {
        /// Of its newest record.
        var time = WallTime.zero
        var isInCheckpoint = false
    }

    private struct Log {
        var kind: String
        var number: Int
        var end = LogIndex.zero
        /// Of the newest checkpoint, which does not tell when each of its entities was written.
        var checkpointTime = WallTime.zero
        var matches: [[UInt8]: Match] = [:]
    }

    /// By kind, pepper and the hash of the id.
    private var lists: [String: [UniqueID: [UInt64: [Listing]]]] = [:]
    /// By kind.
    private var tags: [String: ErasedTags] = [:]
    private var logs: [GroupID: Log] = [:]

    init(_ list: ErasureList) {
        for shard in list.shards {
            guard let id = ShardID(shard.shard) else { continue }
            tags[id.kind, default: ErasedTags()].add(shard.erased, pepper: shard.pepper)
            for erased in shard.erased {
                guard let hash = UInt64(erased.entity, radix: 16) else { continue }
                let listing = (id.number, shard.pepper, erased)
                lists[id.kind, default: [:]][shard.pepper, default: [:]][hash, default: []].append(listing)
            }
        }
    }

    mutating func look(in run: Run) throws {
        let kind = run.descriptor.kind
        guard run.group != .directory, lists[kind] != nil else { return }
        var log = logs.removeValue(forKey: run.group) ?? Log(kind: kind, number: run.descriptor.number)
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
            guard !listings(of: id, in: kind).isEmpty || tags[kind]?.listing(of: id) != nil else { continue }
            let old = log.matches[id] ?? Match()
            log.matches[id] = Match(
                time: max(old.time, new.time), isInCheckpoint: old.isInCheckpoint || new.isInCheckpoint)
        }
    }

    private func listings(of id: [UInt8], in kind: String) -> [Listing] {
        (lists[kind] ?? [:]).flatMap { pepper, listed in listed[Erasure.hash(id, pepper)] ?? [] }
    }

    /// Erasures after the archive's last entries. An id whose listed erasure is archived belongs to a new entity.
    /// - Returns: also how many entities stay, because they were written after the erasure of their tag.
    func erasures(in history: UInt64, besides known: ArchivedErasures) -> (new: [ArchivedErasure], kept: Int) {
        let filters = known.filters(for: history)
        let revisions = filters.mapValues { filter in
            Dictionary(filter.erasures.map { ($0.erasure.entity, $0.erasure.revision) }, uniquingKeysWith: max)
        }
        let groups = Dictionary(grouping: logs.sorted { $0.value.number < $1.value.number }, by: \.value.kind)
            .mapValues { $0.map(\.key) }
        /// An erasure that the archive has in one shard concerns no other; `ApplicableErasures` has the reason.
        func newestListing(of id: [UInt8], in group: GroupID, kind: String) -> Listing? {
            let shards = groups[kind] ?? [group]
            let applicable = listings(of: id, in: kind).filter { shard, pepper, erased in
                let home = shards[shard % shards.count]
                return home == group || revisions[home]?[Erasure.hash(id, pepper)] ?? 0 < erased.revision
            }
            return applicable.max { $0.erased.revision < $1.erased.revision }
        }
        var new: [ArchivedErasure] = []
        var kept = 0
        for (group, log) in logs {
            guard let tags = tags[log.kind] else { continue }
            let peppers = log.matches.keys.lazy.compactMap {
                newestListing(of: $0, in: group, kind: log.kind)?.pepper ?? tags.listing(of: $0)?.pepper
            }
            guard let pepper = filters[group]?.pepper ?? peppers.first else { continue }
            let archived = revisions[group] ?? [:]
            let index = log.end.next
            for (id, match) in log.matches {
                let (hash, listing) = (Erasure.hash(id, pepper), newestListing(of: id, in: group, kind: log.kind))
                let (own, listed) = (archived[hash] ?? 0, listing?.erased.revision ?? 0)
                let time = max(match.time, match.isInCheckpoint ? log.checkpointTime : .zero)
                let byTag = tags.verdict(on: id, writtenAt: time) { archived[Erasure.hash($0, pepper)] }
                guard own < listed || byTag == .covered else {
                    if byTag == .writtenLater { kept += 1 }
                    continue
                }
                let keys = listing?.pepper == pepper ? listing?.erased.keys ?? [] : []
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
