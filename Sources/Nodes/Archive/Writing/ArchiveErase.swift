import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
package import HoldfastNode
package import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

/// What `Archive.erase` has done.
package struct ErasedFromArchive: Encodable, Sendable {
    /// Listed entities that the archive had, and had no erasure for.
    package var entities: Int
    /// Objects that were replaced.
    package var objects: Int
}

extension Archive {
    /// Removes entities from an archive that is no longer written, such as that of the cluster before a restore.
    ///
    /// The list's shards and peppers may differ from the archive's, so this reads all pieces for the ids, stores
    /// erasures of its own at the archive's end, and then searches as an archiver does. It can be repeated.
    /// - Throws: `corrupt` if a piece is damaged, after it has erased from all others.
    package func erase(_ list: ErasureList, progress: OperationProgress = { _, _ in }) async throws -> ErasedFromArchive
    {
        let contents = try await Contents(of: self)
        var known = try await erasures(for: contents)
        let total = 2 &* (contents.log.values.reduce(0, &+) &+ contents.parts.values.reduce(0, &+))
        var (finder, done) = (ListedEntities(list), Int64(0))
        var unread: [String] = []
        let advice = "Put what is damaged back from a copy, or delete it, and run this again."
        for name in contents.pieces {
            do {
                guard var piece = try await read(name) else { continue }
                try piece.apply(known.filters(for: name.history))
                for run in piece.runs { try finder.look(in: run) }
            } catch  where error.isDamage {
                // Only the newest piece shows where the logs end.
                guard name.text != contents.log.keys.max()?.text else {
                    throw OperationFailure.corrupt(
                        "\(OperationFailure.describing(error).message) Nothing was changed. \(advice)")
                }
                unread.append(name.text)
            }
            done &+= contents.bytes(of: name)
            progress(done, total)
        }
        let new = contents.histories.last.map { finder.erasures(in: $0.id, besides: known) } ?? []
        guard try await names(EndName.self) == contents.ends else {
            throw OperationFailure(
                .unavailable, "in-use",
                "an archiver still writes to \(address). Nothing was changed. Erase the entities in its cluster instead."
            )
        }
        for part in ArchivedErasures.parts(of: new) {
            _ = try await put(part)
            known.add(part)
        }
        if !new.isEmpty, let end = contents.histories.last?.end {
            // An archiver that is only idle then reads the erasures before it writes again.
            try await mark(EndName(history: end.history, round: end.round, through: end.through))
            try await delete(contents.ends.keys.filter { $0.history == end.history })
        }
        var search = try await ErasureSearch(in: self)
        var objects = 0
        let pieces = contents.pieces.filter { search.applied(to: $0) < known.count && !unread.contains($0.text) }
        search.target = known.count
        search.time = .now
        for name in pieces {
            if try await search.search(name, in: self, for: known, known.filters(for: name.history)) { objects += 1 }
            done &+= contents.bytes(of: name)
            progress(done, total)
        }
        if !pieces.isEmpty { try await search.store(in: self, for: contents) }
        guard unread.isEmpty else {
            throw OperationFailure.corrupt(
                "\(damaged("\(Problem.list(unread)) cannot be read").message) The entities are erased from all other "
                    + "objects. \(advice)")
        }
        return ErasedFromArchive(entities: new.count, objects: objects)
    }
}

/// Finds the entities of a list of erasures in an archive's runs.
private struct ListedEntities {
    /// By kind, pepper and the hash of the id.
    private var lists: [String: [UniqueID: [UInt64: ErasedEntity]]] = [:]
    private var found: [GroupID: [[UInt8]: (pepper: UniqueID, erased: ErasedEntity)]] = [:]
    private var ends: [GroupID: LogIndex] = [:]

    init(_ list: ErasureList) {
        for shard in list.shards {
            guard let kind = ShardID(shard.shard)?.kind else { continue }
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
        ends[run.group] = max(ends[run.group] ?? .zero, run.end.index, run.checkpoint?.point.index ?? .zero)
        guard run.group != .directory, let lists = lists[run.descriptor.kind] else { return }
        var ids = Set(
            run.entries.filter { $0.type == .record }.compactMap { entry in
                entry.payload.withUnsafeBytes { BorrowedRecord($0).map { [UInt8]($0.entity) } }
            })
        var state = run.checkpoint?.state
        _ = try state?.remove { id in
            ids.insert(id)
            return false
        }
        for id in ids where !id.isEmpty {
            for (pepper, listed) in lists {
                guard let erased = listed[Erasure.hash(id, pepper)],
                    erased.revision >= (found[run.group]?[id]?.erased.revision ?? 0)
                else { continue }
                found[run.group, default: [:]][id] = (pepper, erased)
            }
        }
    }

    /// Erasures after the archive's last entries. An id whose listed erasure is archived belongs to a new entity.
    func erasures(in history: UInt64, besides known: ArchivedErasures) -> [ArchivedErasure] {
        let filters = known.filters(for: history)
        return found.flatMap { group, entities -> [ArchivedErasure] in
            guard let pepper = filters[group]?.pepper ?? entities.first?.value.pepper else { return [] }
            let archived = Dictionary(
                (filters[group]?.erasures ?? []).map { ($0.erasure.entity, $0.erasure.revision) }, uniquingKeysWith: max
            )
            let index = (ends[group] ?? .zero).next
            return entities.compactMap { id, listing in
                let hash = Erasure.hash(id, pepper)
                let revision = listing.erased.revision
                guard (archived[hash] ?? 0) < revision else { return nil }
                let keys = listing.pepper == pepper ? listing.erased.keys.compactMap { UInt64($0, radix: 16) } : []
                let erasure = Erasure(
                    entity: hash, pepper: pepper, revision: revision, entries: [], keys: keys, first: index.rawValue)
                return ArchivedErasure(
                    history: history, group: group, index: index, erasure: erasure, closesHistory: true)
            }
        }
    }
}
