import HoldfastPrimitives

/// The objects that an archiver has read and found intact, and their sizes at that time.
///
/// A name does not show that an interrupted copy has cut its file short. This list is stored in the archive, so the next
/// archiver reads only the objects that are new or have another size, wherever the archive is by then.
struct CheckedSizes: Sendable {
    private var hashes: Set<UInt64> = []
    /// Any list that was once stored is still true, so the newest is enough.
    private var stored: [SizesName]
    /// Whether the stored list is missing or unreadable, or lacks objects that were added since.
    private(set) var isOutdated = true

    /// False for a new archive, and for one that release 0.5 or earlier has written.
    var isStored: Bool { !stored.isEmpty }

    init(in archive: Archive) async throws {
        stored = try await archive.names(SizesName.self).keys.sorted()
        guard let newest = stored.last, let bytes = try await archive.store.get(newest.text),
            Checksum.xxh64(bytes) == newest.hash
        else { return }
        var reader = ByteReader(bytes)
        let count = try? reader.read(UInt64.self)
        while let hash = try? reader.read(UInt64.self) { hashes.insert(hash) }
        isOutdated = count != UInt64(hashes.count)
    }

    func has(_ name: String, size: Int64) -> Bool { hashes.contains(Self.hash(name, size)) }

    mutating func add(_ name: String, size: Int64) {
        if hashes.insert(Self.hash(name, size)).inserted { isOutdated = true }
    }

    /// Stores the list, without the objects that are not in `sizes`.
    /// - Returns: the new list; nil if the stored one was up to date.
    func store(in archive: Archive, keeping sizes: [String: Int64]) async throws -> CheckedSizes? {
        guard isOutdated || stored.count > 1 else { return nil }
        var new = self
        new.hashes.formIntersection(sizes.map(Self.hash))
        var writer = ByteWriter()
        writer.write(UInt64(new.hashes.count))
        for hash in new.hashes.sorted() { writer.write(hash) }
        let name = SizesName(hash: Checksum.xxh64(writer.bytes))
        try await archive.store.put(name.text, bytes: writer.bytes)
        try await archive.delete(stored)
        new.stored = [name]
        new.isOutdated = false
        return new
    }

    private static func hash(_ name: String, _ size: Int64) -> UInt64 {
        Checksum.xxh64(Array(name.utf8), seed: UInt64(bitPattern: size))
    }
}

extension Contents {
    /// Of the objects whose names end with their hash, and which a restore reads.
    var sizes: [String: Int64] {
        let all = pieces.map { ($0.text, bytes(of: $0)) } + erasureBytes.map { ($0.text, $1) }
        return Dictionary(uniqueKeysWithValues: all)
    }
}
