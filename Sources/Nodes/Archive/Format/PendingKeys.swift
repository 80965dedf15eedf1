import HoldfastEntities
import HoldfastOperations
import HoldfastPrimitives
import HoldfastShards

/// The keys of erasures whose last entry is not archived yet; see `Action.erasedKeys`.
///
/// They are stored before the piece that has their entries, so that another archiver can complete the erasure. Keys that
/// are stored twice, or join the wrong erasure, do no harm: each hash also depends on its entity.
struct PendingKeys: Sendable {
    private var keys: [GroupID: [UInt64]] = [:]
    /// The objects that have the first `count` of them.
    private var stored: [GroupID: (names: [KeysName], count: Int)] = [:]
    /// Objects whose erasure is complete.
    private var used: [KeysName] = []

    init() {}

    init(in archive: Archive, of history: UInt64) async throws {
        for name in try await archive.names(KeysName.self).keys {
            guard name.history == history else {
                if name.history < history { used.append(name) }
                continue
            }
            var reader = ByteReader(try await archive.bytes(of: name, hash: name.hash) ?? [])
            while !reader.isAtEnd { keys[name.group, default: []].append(try reader.read()) }
            stored[name.group] = ((stored[name.group]?.names ?? []) + [name], keys[name.group]?.count ?? 0)
        }
    }

    /// The erasures that end in the next piece, with all their keys.
    mutating func erasures(in piece: Piece, of history: UInt64) -> [ArchivedErasure] {
        piece.runs.flatMap { erasures(in: $0, of: history) }
    }

    mutating func erasures(in run: Run, of history: UInt64) -> [ArchivedErasure] {
        guard run.group != .directory else { return [] }
        var pending = keys.removeValue(forKey: run.group) ?? []
        let found = run.entries.flatMap { entry in
            Erasure.all(in: entry, earlierKeys: &pending).map { erasure in
                var (erasure, seen) = (erasure, Set<UInt64>())
                erasure.keys.removeAll { !seen.insert($0).inserted }
                return ArchivedErasure(history: history, group: run.group, index: entry.index, erasure: erasure)
            }
        }
        if !found.isEmpty { used += stored.removeValue(forKey: run.group)?.names ?? [] }
        if !pending.isEmpty { keys[run.group] = pending }
        return found
    }

    mutating func store(in archive: Archive, of history: UInt64) async throws {
        for (group, all) in keys {
            let (names, count) = stored[group] ?? ([], 0)
            guard all.count > count else { continue }
            var writer = ByteWriter()
            for key in all[count...] { writer.write(key) }
            let name = KeysName(history: history, group: group, hash: Checksum.xxh64(writer.bytes))
            try await archive.store.put(name.text, bytes: writer.bytes)
            stored[group] = (names + [name], all.count)
        }
    }

    mutating func deleteUsed(in archive: Archive) async throws {
        try await archive.delete(used)
        used = []
    }
}
