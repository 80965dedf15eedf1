import HoldfastEntities
package import HoldfastNode
package import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol

/// What `Archive.erase` has done.
package struct ErasedFromArchive: Encodable, Sendable {
    /// Listed entities that the archive had, and had no erasure for.
    package var entities: Int
    /// Objects that were replaced.
    package var objects: Int
    /// How many listed entities stay, because they may have been written after their erasure; nil for none.
    package var notErased: Int?
    /// Those entities; nil for none.
    package var kept: [RestoreReport.NotErased]?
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
        var (finder, done) = (ListedEntities(list, forArchiveOf: cluster), Int64(0))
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
        let (new, kept) = contents.histories.last.map { finder.erasures(in: $0.id, besides: known) } ?? ([], [])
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
        return ErasedFromArchive(
            entities: new.count, objects: objects, notErased: kept.isEmpty ? nil : kept.count,
            kept: kept.isEmpty ? nil : kept)
    }
}
