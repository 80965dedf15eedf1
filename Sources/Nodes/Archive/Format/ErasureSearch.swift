import HoldfastOperations
import HoldfastPrimitives

/// How far the stored pieces are searched for erased entities.
///
/// An erasure has only a hash of the id, and may not list all entries, so a search reads every older piece.
struct ErasureSearch: Sendable {
    /// The newest search has to apply at least this many erasures to each piece.
    var target: UInt64 = 0
    /// When it began.
    var time = WallTime.zero
    /// By name: the pieces that have no entity of that many erasures, although their names have a lower number.
    private var searched: [String: UInt64] = [:]

    /// Listed pieces that are gone. Not stored, as somebody may put one back from a copy.
    var replaced: Set<String> = []

    init() {}

    /// Without an intact one, all pieces are searched again.
    init(in archive: Archive) async throws {
        guard let name = try await archive.names(SearchName.self).keys.max(),
            let bytes = try await archive.store.get(name.text), Checksum.xxh64(bytes) == name.hash
        else { return }
        target = name.erasures
        time = name.time
        for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n") {
            let words = line.split(separator: " ")
            guard let piece = words.first, let count = words.count > 1 ? UInt64(words[1]) : target else { continue }
            searched[String(piece)] = count
        }
    }

    /// Adds what another archiver has searched.
    mutating func add(_ other: ErasureSearch) {
        if other.target >= target {
            target = other.target
            time = other.time
        }
        searched.merge(other.searched, uniquingKeysWith: max)
    }

    /// How many erasures are applied to a piece.
    func applied(to name: any PieceName) -> UInt64 {
        replaced.contains(name.text) ? .max : max(name.erasures, searched[name.text] ?? 0)
    }

    /// How many are applied to all.
    func applied(to contents: Contents) -> UInt64 { contents.pieces.map { applied(to: $0) }.min() ?? .max }

    /// Reads a piece, and replaces it if it has an erased entity.
    /// - Parameter filters: those of the piece's history.
    /// - Returns: whether it had one.
    @discardableResult
    mutating func search(
        _ name: any PieceName, in archive: Archive, for erasures: ArchivedErasures, _ filters: ArchivedErasures.Filters
    ) async throws -> Bool {
        guard var piece = try await archive.read(name) else {
            replaced.insert(name.text)
            return false
        }
        guard try piece.apply(filters) else {
            searched[name.text] = erasures.count
            return false
        }
        try await archive.put(piece, as: name, without: erasures)
        try await archive.store.delete(name.text)
        replaced.insert(name.text)
        return true
    }

    /// Stores the progress, as a search of hours may be interrupted.
    mutating func store(in archive: Archive, for contents: Contents) async throws {
        let present = Set(contents.pieces.map(\.text))
        searched = searched.filter { present.contains($0.key) }
        let lines = searched.map { $0.value == target ? $0.key : "\($0.key) \($0.value)" }
        let bytes = Array((lines.sorted().joined(separator: "\n") + "\n").utf8)
        // No name is used twice.
        time = time.adding(.milliseconds(1))
        let name = SearchName(erasures: target, time: time, hash: Checksum.xxh64(bytes))
        let old = try await archive.names(SearchName.self).keys
        try await archive.store.put(name.text, bytes: bytes)
        try await archive.delete(old.filter { $0.erasures <= name.erasures && $0 != name })
    }
}
