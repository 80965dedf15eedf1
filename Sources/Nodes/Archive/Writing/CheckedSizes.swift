import HoldfastPrimitives

/// The objects that an archiver has found whole, and their sizes at that time.
///
/// A name does not show that an interrupted copy has cut its file short. This list is stored in the archive, so the next
/// archiver reads only the objects that are new or have another size, wherever the archive is by then.
struct CheckedSizes: Sendable {
    private var hashes: Set<UInt64> = []
    /// Any list that was once stored is still true, so the newest is enough.
    private var stored: [SizesName]

    init(in archive: Archive, _ contents: Contents) async throws {
        stored = try await archive.names(SizesName.self).keys.sorted()
        guard let newest = stored.last else {
            // Release 0.5 kept no list. Reading all that it has stored could stop archiving for hours.
            try await replace(by: contents.sizes, in: archive)
            return
        }
        guard let bytes = try await archive.store.get(newest.text), Checksum.xxh64(bytes) == newest.hash else { return }
        var reader = ByteReader(bytes)
        for _ in 0..<(try reader.read(UInt64.self)) { hashes.insert(try reader.read()) }
    }

    func has(_ name: String, size: Int64) -> Bool { hashes.contains(Self.hash(name, size)) }

    /// Stores the list, unless the stored one has all of these objects.
    mutating func replace(by sizes: [String: Int64], in archive: Archive) async throws {
        let current = Set(sizes.map(Self.hash))
        guard stored.count != 1 || !current.isSubset(of: hashes) else { return }
        var writer = ByteWriter()
        writer.write(UInt64(current.count))
        for hash in current.sorted() { writer.write(hash) }
        let name = SizesName(hash: Checksum.xxh64(writer.bytes))
        try await archive.store.put(name.text, bytes: writer.bytes)
        try await archive.delete(stored)
        (hashes, stored) = (current, [name])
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
