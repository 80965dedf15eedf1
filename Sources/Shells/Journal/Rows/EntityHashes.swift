/// The hashes of some entities, as `segments` and `key_hashes` store them, so that one walk can look for all of them.
struct EntityHashes {
    /// Nil for every entity.
    private let members: Set<UInt32>?
    /// Whether a member has these low bits. This rules most hashes out much faster than the set.
    private let filter: [Bool]

    static let all = EntityHashes(members: nil, filter: [true])

    func contains(_ hash: UInt32) -> Bool { filter[Int(hash) & (filter.count - 1)] && isMember(hash) }

    /// 0 stands for an entry without an entity.
    private func isMember(_ hash: UInt32) -> Bool { members?.contains(hash) ?? (hash != 0) }

    /// - Parameter column: 32-bit little-endian hashes.
    func occur(in column: UnsafeRawBufferPointer) -> Bool {
        filter.withUnsafeBufferPointer { filter in
            // A plain loop for speed, as this runs over every hash of a replica.
            var offset = 0
            while offset &+ 4 <= column.count {
                let hash = column.loadUnaligned(fromByteOffset: offset, as: UInt32.self).littleEndian
                if filter[Int(hash) & (filter.count &- 1)], isMember(hash) { return true }
                offset &+= 4
            }
            return false
        }
    }
}

extension EntityHashes {
    init(_ hashes: some Sequence<UInt32>) {
        let members = Set(hashes)
        var size = 1_024
        while size < 32 * members.count { size *= 2 }
        var filter = [Bool](repeating: false, count: size)
        for hash in members { filter[Int(hash) & (size - 1)] = true }
        self.init(members: members, filter: filter)
    }

    init(of entities: some Sequence<[UInt8]>) {
        self.init(entities.map { entity in entity.withUnsafeBytes { JournalRow.entityHash($0) } })
    }
}
