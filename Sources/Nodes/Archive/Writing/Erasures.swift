import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import Logging

/// The archiver keeps the list of erasures, and removes their entities from the stored pieces.
extension Archiver {
    func add(_ list: [ArchivedErasure], at time: WallTime, to archive: Archive) async throws {
        var new = list.filter { !erasures.contains($0) }
        for offset in new.indices { new[offset].time = time.milliseconds }
        for part in ArchivedErasures.parts(of: new) {
            let name = try await archive.put(part)
            erasures.add(part)
            erasures.sources.insert(name)
        }
    }

    /// Reads the lists that are new. If one is lost or altered, it sets `upkeep.erasuresDamage`.
    /// - Parameter expected: the lists that it knew before `contents` was listed.
    func loadErasures(of archive: Archive, for contents: Contents, expecting expected: Set<ErasuresName>) async throws {
        do {
            try await load(contents.erasureLists, of: archive)
            let gone = expected.subtracting(contents.erasureLists)
            let count = erasures.count
            guard !gone.isEmpty || count < contents.erasures else { return }
            // Only the others can show whether a list was merged or is lost.
            let stored = try await archive.erasures(for: contents)
            guard stored.count >= count else { throw archive.damaged("one of \(ErasuresName.folder)/ is missing") }
            erasures.sources.subtract(gone)
            try await load(stored.sources, of: archive)
        } catch  where error.isDamage {
            upkeep.erasuresDamage = archive.problem(in: error)
        }
    }

    private func load(_ names: Set<ErasuresName>, of archive: Archive) async throws {
        for name in names.subtracting(erasures.sources) {
            guard let list = try await archive.read(name) else { continue }
            erasures.add(list)
            erasures.sources.insert(name)
        }
    }

    /// The last erasure of each entity that the nodes know of.
    func erasures(of status: ClusterStatus, history: UInt64) async throws -> [ArchivedErasure] {
        try await cluster.erasures().shards.flatMap { shard -> [ArchivedErasure] in
            guard let group = status.shards.first(where: { $0.shard == shard.shard })?.group else { return [] }
            return shard.erased.compactMap { erased in
                guard let index = erased.index, let entity = UInt64(erased.entity, radix: 16) else { return nil }
                var erasure = Erasure(
                    entity: entity, pepper: shard.pepper, revision: erased.revision, entries: [],
                    keys: erased.keys.compactMap { UInt64($0, radix: 16) }, first: index.rawValue)
                erasure.time = erased.time
                return ArchivedErasure(history: history, group: group, index: index, erasure: erasure)
            }
        }
    }

    /// Writes the list again, from its intact objects, the archived logs and the nodes. No restore works without it.
    func repairErasures(of archive: Archive) async throws {
        guard let damage = upkeep.erasuresDamage else { return }
        logger.warning("repairing the archive's list of erasures", metadata: ["reason": "\(damage)"])
        let (contents, (logs, time)) = (try await Contents(of: archive), try await readLogs())
        let countBefore = max(erasures.count, contents.erasures, try await ErasureSearch(in: archive).target)
        let scan = try await archive.scanErasures(in: Coverage(contents))
        var (all, lost) = (scan.all, scan.unlisted)
        // An erasure belongs to the first history that reaches its entry. A later round archives any other.
        for var one in try await erasures(of: logs.status, history: 0) where !all.containsInAnyHistory(one) {
            let found = scan.ends.first { ($0.ends[one.group]?.index ?? .zero) >= one.index }
            guard let found else { continue }
            one.history = found.history
            if all.add(one) { lost.append(one) }
        }
        // Names of pieces count the erasures. One more than ever before makes the archiver search all pieces again.
        while all.count <= countBefore {
            let filler = ArchivedErasure.filler(number: all.count)
            guard all.add(filler) else { throw archive.damaged("its list of erasures cannot be repaired") }
            lost.append(filler)
        }
        for offset in lost.indices { lost[offset].time = time.now.milliseconds }
        for part in ArchivedErasures.parts(of: lost) { _ = try await archive.put(part) }
        try await archive.delete(scan.alteredLists)
        erasures = try await archive.erasures(for: contents)
        upkeep.erasuresDamage = nil
        upkeep.hasChanges = true
        upkeep.noteRepair(of: damage)
    }

    /// Rewrites the pieces that have erased entities.
    ///
    /// It continues an unfinished search at once. A new one begins at most twice within `eraseWithin`, which leaves it
    /// half of that time to finish.
    func erase(in archive: Archive, _ contents: Contents, at now: WallTime) async throws {
        let known = erasures
        guard contents.pieces.contains(where: { $0.erasures < known.count }) else { return upkeep.pendingSince = nil }
        var search = upkeep.search
        search.replaced = []
        if !upkeep.isSearchCurrent { search.add(try await ErasureSearch(in: archive)) }
        func noteProgress() {
            upkeep.search = search
            upkeep.isSearchCurrent = true
            upkeep.pendingSince = known.time(after: search.applied(to: contents), otherwise: upkeep.pendingSince ?? now)
        }
        noteProgress()
        defer { noteProgress() }
        try await finish(&search, in: archive, contents, for: known)
        let isTooSoon = search.time <= now.adding(.seconds(1)) && now < search.time.adding(settings.eraseWithin / 2)
        guard search.target < known.count, !isTooSoon || settings.eraseWithin <= .zero else { return }
        search.target = known.count
        search.time = now
        try await finish(&search, in: archive, contents, for: known)
    }

    private func finish(
        _ search: inout ErasureSearch, in archive: Archive, _ contents: Contents, for known: ArchivedErasures
    ) async throws {
        let target = min(search.target, known.count)
        let pieces = contents.pieces.filter { search.applied(to: $0) < target && upkeep.damaged[$0.text] == nil }
        guard !pieces.isEmpty else { return }
        var filters = [UInt64: ArchivedErasures.Filters]()
        var stored = ContinuousClock.now
        for name in pieces {
            try Task.checkCancellation()
            let own = filters[name.history] ?? known.filters(for: name.history)
            filters[name.history] = own
            do { try await search.search(name, in: archive, for: known, own) } catch  where error.isDamage {
                upkeep.damaged[name.text] = archive.problem(in: error)
            }
            // The progress has a line for each piece.
            guard .now - stored >= .seconds(10 + upkeep.objects / 1_000) else { continue }
            try await search.store(in: archive, for: contents)
            stored = .now
        }
        try await search.store(in: archive, for: contents)
        upkeep.hasChanges = true
        guard search.applied(to: contents) >= target else { return }
        logger.info("erased entities are removed from the archive", metadata: ["erasures": "\(known.distinctCount)"])
    }
}
