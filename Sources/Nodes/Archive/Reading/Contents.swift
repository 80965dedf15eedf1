import HoldfastOperations
import HoldfastPrimitives

/// The objects of an archive, with their sizes.
struct Contents: Sendable {
    var ends: [EndName: Int64] = [:]
    var starts: [StartName: Int64] = [:]
    var snapshots: [SnapshotName: Int64] = [:]
    var parts: [PartName: Int64] = [:]
    var log: [LogName: Int64] = [:]
    var erasureBytes: [ErasuresName: Int64] = [:]
    /// For each name, a number that changes if somebody overwrites the object.
    var tags: [String: Int] = [:]
    private(set) var partsBySnapshot: [UInt64: [PartName]] = [:]

    /// As if these pieces were missing.
    func without(_ names: Set<String>) -> Contents {
        guard !names.isEmpty else { return self }
        var rest = self
        rest.log = log.filter { !names.contains($0.key.text) }
        rest.parts = parts.filter { !names.contains($0.key.text) }
        rest.partsBySnapshot = Dictionary(grouping: rest.parts.keys, by: \.snapshot)
        return rest
    }

    var pieces: [any PieceName] { log.keys.sorted() + parts.keys.sorted() }

    func bytes(of name: any PieceName) -> Int64 {
        (name as? LogName).flatMap { log[$0] } ?? (name as? PartName).flatMap { parts[$0] } ?? 0
    }

    /// The other pieces that contain a piece according to their names, because it was merged or rewritten.
    fileprivate func replacements(for name: String) -> [any PieceName] {
        if let old = PartName(name) {
            let all = partsBySnapshot[old.snapshot] ?? []
            return all.filter { $0 != old && $0.history == old.history && $0.number == old.number }
        }
        guard let old = LogName(name) else { return [] }
        return log.keys.filter { new -> Bool in
            guard new != old, new.history == old.history, new.firstRound <= old.firstRound else { return false }
            // Two archivers may have written the same round, and the earlier one may lack entries.
            return (new.lastRound, new.time) >= (old.lastRound, old.time)
        }
    }

    /// Oldest first.
    var histories: [History] { Coverage(self).histories }

    var erasureLists: Set<ErasuresName> { Set(erasureBytes.keys) }

    /// How many erasures the archive must have.
    var erasures: UInt64 { (log.keys.map(\.erasures) + parts.keys.map(\.erasures)).max() ?? 0 }

    /// One object for each part that is there, by its number.
    func presentParts(of snapshot: SnapshotName) -> [UInt64: PartName] {
        let own = partsBySnapshot[snapshot.id]?.filter { $0.history == snapshot.history } ?? []
        return Dictionary(own.map { ($0.number, $0) }, uniquingKeysWith: max)
    }

    /// One object for each part, in order; nil if one is missing.
    func parts(of snapshot: SnapshotName) -> [PartName]? {
        let newest = presentParts(of: snapshot).values.sorted()
        return newest.lazy.map(\.number).elementsEqual(0..<snapshot.parts) ? newest : nil
    }
}

extension Contents {
    /// Lists in the reverse order of writing, so that what a listed object refers to is listed too.
    init(of archive: Archive) async throws {
        self.init()
        ends = try await archive.names(EndName.self, tags: &tags)
        starts = try await archive.names(StartName.self, tags: &tags)
        snapshots = try await archive.names(SnapshotName.self, tags: &tags)
        parts = try await archive.names(PartName.self, tags: &tags)
        log = try await archive.names(LogName.self, tags: &tags)
        erasureBytes = try await archive.names(ErasuresName.self, tags: &tags)
        partsBySnapshot = Dictionary(grouping: parts.keys, by: \.snapshot)
    }
}

extension Archive {
    /// Reads the pieces that an archiver has marked as altered, or has not recorded as intact at their present size.
    /// - Returns: what is wrong with those that no intact piece replaces, by their names.
    func alteredPieces(in contents: Contents) async throws -> [String: String] {
        let marked = try await names(AlteredName.self)
        let record = try await CheckedSizes(in: self)
        var found: [String: String] = [:]
        for piece in contents.pieces {
            let name = piece.text
            // Without a record this would read the whole archive, which is the job of `verify`.
            let isUnchecked = !record.isOutdated && !record.has(name, size: contents.bytes(of: piece))
            guard isUnchecked || marked[AlteredName(piece: name)] != nil, let damage = try await inspect(name)?.damage
            else { continue }
            if try await !hasReplacement(for: name, in: contents) { found[name] = damage }
        }
        return found
    }

    /// Whether another piece has all content of this one. It reads that piece, to be sure that it is intact.
    func hasReplacement(for name: String, in contents: Contents) async throws -> Bool {
        for other in contents.replacements(for: name) {
            do { if try await read(other) != nil { return true } } catch  where error.isDamage { continue }
        }
        return false
    }
}
