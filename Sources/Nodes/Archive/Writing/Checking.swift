import HoldfastOperations
import HoldfastPrimitives
import Logging

/// Finds damaged objects. An object is recorded as intact only after it has been read, and every listing is compared with
/// that record.
extension Archiver {
    /// Without the objects that are known to be damaged.
    func intact(_ contents: Contents) -> Contents { contents.without(Set(upkeep.damaged.keys)) }

    /// Reads the objects that are not recorded as intact, before a round continues their history.
    /// - Parameter vouches: whether a caller takes the round as proof that the archive can be restored.
    func checkBeforeResuming(_ archive: Archive, _ contents: Contents, vouches: Bool) async throws {
        let isTakeover = upkeep.sizes == nil
        let record = try await loadRecord(of: archive)
        if contents.sizes.isEmpty { return try await storeRecord(in: archive, of: [:]) }
        // Release 0.5 kept no record. Reading its whole archive could stop archiving for hours, so the upkeep does that.
        guard record.isStored || vouches else { return }
        if isTakeover, !contents.sizes.allSatisfy(record.has) { return try await check(archive, contents, except: []) }
        // No restore needs the snapshot that is being written, which may be large.
        let finished = Set(contents.snapshots.keys.map(\.id))
        let unfinished = Set(contents.parts.keys.filter { !finished.contains($0.snapshot) }.map(\.text))
        let damagedBefore = upkeep.damaged
        try await readUnchecked(in: archive, contents.without(unfinished))
        guard upkeep.damaged != damagedBefore else { return }
        upkeep.hasChanges = true
        noteDamage(in: contents)
    }

    /// Reads the objects that are not recorded as intact, and one of the others in turn. Then stores what it has found.
    func check(_ archive: Archive, _ contents: Contents, except merged: Set<String>) async throws {
        try await loadRecord(of: archive)
        let sizes = contents.sizes
        var extra: Set<String> = []
        if upkeep.tags == nil { upkeep.tags = contents.tags }
        if !upkeep.hasChecked {
            upkeep.marked = Set(try await archive.names(AlteredName.self).keys)
            extra = Set(sizes.keys.filter { upkeep.marked.contains(AlteredName(piece: $0)) })
        }
        if let next = upkeep.nextInTurn(of: sizes.keys.sorted()) { extra.insert(next) }
        try await readUnchecked(in: archive, contents, and: extra, except: merged)
        upkeep.tags = contents.tags
        noteDamage(in: contents)
        upkeep.hasChecked = true
        let markers = Set(upkeep.damaged.keys.map(AlteredName.init(piece:)))
        for marker in markers.subtracting(upkeep.marked) { try await archive.mark(marker) }
        try await archive.delete(upkeep.marked.subtracting(markers))
        upkeep.marked = markers
        try await storeRecord(in: archive, of: sizes.filter { upkeep.damaged[$0.key] == nil })
    }

    /// A round and the upkeep may run this at the same time. Each skips what the other has read meanwhile.
    private func readUnchecked(
        in archive: Archive, _ contents: Contents, and extra: Set<String> = [], except deleted: Set<String> = []
    ) async throws {
        for (name, size) in contents.sizes.sorted(by: { $0.key < $1.key }) where !deleted.contains(name) {
            let lastTag = upkeep.tags?[name]
            let isChanged = lastTag != contents.tags[name]
            let isKnown = upkeep.damaged[name] != nil || upkeep.sizes?.has(name, size: size) == true
            guard isChanged || !isKnown || extra.contains(name) else { continue }
            try Task.checkCancellation()
            guard let found = try await archive.inspect(name) else { continue }
            if found.damage == nil { upkeep.sizes?.add(name, size: found.size) }
            if ErasuresName(name) != nil {
                upkeep.erasuresDamage = found.damage ?? upkeep.erasuresDamage
            } else if found.damage != nil || (isChanged && lastTag != nil) {
                // It may have been put back from a copy.
                upkeep.damaged[name] = found.damage
            }
            upkeep.tags?[name] = contents.tags[name]
        }
    }

    @discardableResult
    private func loadRecord(of archive: Archive) async throws -> CheckedSizes {
        if let record = upkeep.sizes { return record }
        let record = try await CheckedSizes(in: archive)
        upkeep.sizes = record
        return record
    }

    private func storeRecord(in archive: Archive, of sizes: [String: Int64]) async throws {
        if let stored = try await upkeep.sizes?.store(in: archive, keeping: sizes) { upkeep.sizes = stored }
    }

    /// Deletes the damaged pieces whose content an intact one has, such as those that an interrupted copy has left.
    /// They cannot be merged or rewritten, so they would keep erased entities forever.
    func discardLeftovers(in archive: Archive, _ contents: Contents) async throws {
        let others = intact(contents)
        for name in upkeep.damaged.keys.sorted() {
            guard try await archive.hasReplacement(for: name, in: others),
                // A second writer's pieces count as damaged too, but can still be read.
                try await archive.inspect(name)?.damage != nil
            else { continue }
            try await archive.store.delete(name)
            upkeep.damaged[name] = nil
            upkeep.hasChanges = true
            logger.warning("deleted a damaged object whose content an intact one has", metadata: ["object": "\(name)"])
        }
    }

    func noteDamage(in contents: Contents) {
        let coverage = Coverage(intact(contents))
        let histories = coverage.histories
        func damage(of history: History) -> [String] {
            let altered = contents.pieces.filter { $0.history == history.id }.compactMap { upkeep.damaged[$0.text] }
            let missing = coverage.problems(of: history)
            // Another object may have the same content.
            return missing.isEmpty || altered.isEmpty ? missing : altered
        }
        let wholeCopy = coverage.complete.last { $0.first?.from == .zero && damage(of: $0).isEmpty }
        upkeep.unrepaired = histories.filter { $0.id >= (wholeCopy?.id ?? 0) }.flatMap(damage)
        let newest = histories.last.flatMap { history in
            damage(of: history).first.map { BrokenHistory(reason: $0, history: history.id) }
        }
        note(newest, restorable: coverage.moments.last?.upperBound ?? .zero)
    }
}
