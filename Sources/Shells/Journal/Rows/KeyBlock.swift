import HoldfastPrimitives
import HoldfastShards

/// A row of `key_hashes`. It lists consecutive rows of `key_answers`, which has no index by key or entity: that would put
/// each new key on another page.
struct KeyBlock {
    struct Key: Equatable {
        var index: LogIndex
        /// As `KeyIndex.hash`.
        var hash: UInt64
        /// As in `segments.entities`.
        var entity: UInt32
    }

    static let select = "SELECT last_index, entities, hashes, checksum FROM key_hashes"
    /// Reads only a quarter of each row.
    static let selectEntities = "SELECT last_index, entities FROM key_hashes"
    static let countMax = 4_096
    /// A key's distance from `last`, and its hash.
    private static let hashBytes = 12

    /// No later key is listed. It stays when keys are erased.
    var last: LogIndex
    /// Ascending.
    var keys: [Key]

    /// Whether it can list this later key, too.
    func hasRoom(for key: Key) -> Bool {
        keys.count < Self.countMax && key.index - (keys.first ?? key).index <= UInt32.max
    }

    /// Replaces the row with the same `last`; deletes it if there are no keys.
    func write(_ replica: Int64, _ connection: Connection) throws(JournalError) {
        guard !keys.isEmpty else {
            return try connection.execute("DELETE FROM key_hashes WHERE replica = \(replica) AND last_index = \(last)")
        }
        var entities = ByteWriter(reserving: 4 * keys.count)
        var hashes = ByteWriter(reserving: Self.hashBytes * keys.count)
        for key in keys {
            entities.write(key.entity)
            hashes.write(UInt32(last - key.index))
            hashes.write(key.hash)
        }
        let columns = Self.columns(replica, last, entities.bytes, hashes.bytes)
        try connection.prepare("INSERT OR REPLACE INTO key_hashes VALUES (?1, ?2, ?3, ?4, ?5)")
            .run(columns + [.unsigned(RowChecksum.of("key_hashes", columns))])
    }

    private static func columns(_ replica: Int64, _ last: LogIndex, _ entities: [UInt8], _ hashes: [UInt8])
        -> [SQLValue]
    {
        [.integer(replica), .unsigned(last.rawValue), .blob(entities), .blob(hashes)]
    }
}

extension KeyBlock {
    init(endingAt last: LogIndex, _ replica: Int64, _ connection: Connection) throws(JournalError) {
        let row = try connection.prepare(Self.select + " WHERE replica = \(replica) AND last_index = \(last)")
        guard try row.step() else {
            throw .corrupt(row.path, "entry \(last) of replica \(replica) is missing in table `key_hashes`")
        }
        try self.init(row, replica)
    }

    /// Reads the current row of `select`.
    init(_ row: Statement, _ replica: Int64) throws(JournalError) {
        let last = LogIndex(row.unsigned(0))
        let entities = row.bytes(1)
        let hashes = row.bytes(2)
        let count = entities.count / 4
        guard row.unsigned(3) == RowChecksum.of("key_hashes", Self.columns(replica, last, entities, hashes)),
            hashes.count == count * Self.hashBytes
        else {
            throw .corrupt(row.path, "the checksum of replica \(replica), entry \(last) in table `key_hashes` is wrong")
        }
        self.last = last
        keys = entities.withUnsafeBytes { entities in
            hashes.withUnsafeBytes { hashes in
                (0..<count).map { position in
                    let start = position * Self.hashBytes
                    let distance = hashes.loadUnaligned(fromByteOffset: start, as: UInt32.self).littleEndian
                    return Key(
                        index: LogIndex(last.rawValue &- UInt64(distance)),
                        hash: hashes.loadUnaligned(fromByteOffset: start + 4, as: UInt64.self).littleEndian,
                        entity: entities.loadUnaligned(fromByteOffset: 4 * position, as: UInt32.self).littleEndian)
                }
            }
        }
    }
}

extension KeyBlock.Key {
    init(_ row: KeyRow) {
        self.init(
            index: row.reply.index, hash: KeyIndex.hash(entity: row.entity, key: row.key),
            entity: row.entity.withUnsafeBytes { JournalRow.entityHash($0) })
    }
}
