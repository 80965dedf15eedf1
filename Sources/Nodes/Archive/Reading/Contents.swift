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
    /// Reads the pieces that an archiver has marked as altered.
    /// - Returns: what is still wrong with them, by their names.
    func alteredPieces(in contents: Contents) async throws -> [String: String] {
        let marked = try await names(AlteredName.self)
        var found: [String: String] = [:]
        for name in contents.pieces.map(\.text) where !marked.isEmpty && marked[AlteredName(piece: name)] != nil {
            found[name] = try await damage(of: name)
        }
        return found
    }
}
