import HoldfastEntities
package import HoldfastNode
package import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol

/// What `Archive.erase` has done, or would do.
package struct ErasedFromArchive: Encodable, Sendable {
    /// Listed entities that the archive had, and had no erasure for.
    package var entities: Int
    /// Those entities; nil for none.
    package var removed: [RestoreReport.Removed]?
    /// Objects that were replaced.
    package var objects = 0
    /// What else the user should know about the list, as sentences; nil for nothing.
    package var notes: [String]?

    fileprivate init(_ found: ListedEntities.Findings, by list: ErasuresForCopy) {
        entities = found.removed.count
        if !found.removed.isEmpty { removed = found.removed }
        let lacking = list.earlierLosses.sorted()
        if !lacking.isEmpty { notes = [RestoreReport.note(earlierLossOf: Problem.list(lacking))] }
    }
}

extension Archive {
    /// Removes entities from an archive that is no longer written, such as that of the cluster before a restore.
    ///
    /// The list's shards and peppers may differ from the archive's, so this reads all pieces for the ids, stores
    /// erasures of its own at the archive's end, and then searches as an archiver does. It can be repeated.
    /// - Parameters:
    ///   - applied: as `RestoreOptions.appliedErasures`.
    ///   - ignored: as `RestoreOptions.ignoredErasures`.
    ///   - isDryRun: only reads the archive.
    /// - Throws: `erasures-undecided` before it has changed anything; `corrupt` if a piece is damaged, after it has
    ///   erased from all others.
    package func erase(
        _ file: ErasureList, applying applied: [String] = [], ignoring ignored: [String] = [], isDryRun: Bool = false,
        progress: OperationProgress = { _, _ in }
    ) async throws -> ErasedFromArchive {
        let list = try ErasuresForCopy(file, cluster: cluster, applying: applied, ignoring: ignored)
        let contents = try await Contents(of: self)
        var known = try await erasures(for: contents)
        let total = (isDryRun ? 1 : 2) &* (contents.log.values.reduce(0, &+) &+ contents.parts.values.reduce(0, &+))
        var finder = ListedEntities(list)
        var done = Int64(0)
        var unread: [String] = []
        let advice = "Put what is damaged back from a copy, or delete it, and run this again."
        for name in contents.pieces {
            do {
                guard var piece = try await read(name) else { continue }
                try piece.apply(known.filters(for: name.history))
                for run in piece.runs { try finder.look(in: run) }
            } catch  where error.isDamage {
                // Only the newest piece shows where the logs end.
                guard name.text != contents.log.keys.max()?.text, !isDryRun else {
                    throw OperationFailure.corrupt(
                        "\(OperationFailure.describing(error).message) Nothing was changed. \(advice)")
                }
                unread.append(name.text)
            }
            done &+= contents.bytes(of: name)
            progress(done, total)
        }
        let found = contents.histories.last.map { finder.findings(in: $0.id, besides: known) } ?? .init()
        guard try await names(EndName.self) == contents.ends else {
            throw OperationFailure(
                .unavailable, "in-use",
                "an archiver still writes to \(address). Nothing was changed. Erase the entities in its cluster instead."
            )
        }
        try list.requireDecisions(on: found.undecided)
        var result = ErasedFromArchive(found, by: list)
        if isDryRun { return result }
        for part in ArchivedErasures.parts(of: found.new) {
            _ = try await put(part)
            known.add(part)
        }
        if !found.new.isEmpty, let end = contents.histories.last?.end {
            // An archiver that is only idle then reads the erasures before it writes again.
            try await mark(EndName(history: end.history, round: end.round, through: end.through))
            try await delete(contents.ends.keys.filter { $0.history == end.history })
        }
        var search = try await ErasureSearch(in: self)
        let pieces = contents.pieces.filter { search.applied(to: $0) < known.count && !unread.contains($0.text) }
        search.target = known.count
        search.time = .now
        for name in pieces {
            if try await search.search(name, in: self, for: known, known.filters(for: name.history)) {
                result.objects += 1
            }
            done &+= contents.bytes(of: name)
            progress(done, total)
        }
        if !pieces.isEmpty { try await search.store(in: self, for: contents) }
        guard unread.isEmpty else {
            let names = found.removed.isEmpty ? "" : " (\(Problem.list(found.removed.map { "\($0.kind)/\($0.id)" })))"
            throw OperationFailure.corrupt(
                "\(damaged("\(Problem.list(unread)) cannot be read").message) The entities\(names) are erased "
                    + "from all other objects. \(advice)")
        }
        return result
    }
}
