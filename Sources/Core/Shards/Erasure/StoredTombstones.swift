import HoldfastEntities
package import HoldfastPrimitives

/// What a checkpoint's meta value says about the shard's erased entities.
struct StoredTombstones: Sendable {
    var pepper: UniqueID?
    /// All tombstones, below format floor 4.
    var inline: [TombstoneRow] = []
    /// From floor 4 on: the number of rows in the journal, so that a missing one is noticed.
    var rowCount: Int?
    /// These two are those of `TombstoneTable`.
    var nextKeys = KeyHashes()
    var hasBlanks = false
    /// False if release 0.4.0 wrote it, whose journal may have abandoned an erasure.
    var isChecked = false

    var isEmpty: Bool { pepper == nil && nextKeys.hashes.isEmpty }

    func check(rowCount found: Int) throws(MalformedBytes) {
        guard found == (rowCount ?? 0) else {
            throw MalformedBytes("the checkpoint has \(found) of its \(rowCount ?? 0) erased entities")
        }
    }
}

extension StoredTombstones: Codable {
    private struct Fields: Codable {
        var pepper: UniqueID?
        /// The inline tombstones, by their hashes in hexadecimal digits.
        var graves: [String: Tombstone]?
        var rows: Int?
        var nextKeys: KeyHashes?
        var checked: Bool?
    }

    private struct Tombstone: Codable {
        var revision: UInt64
        var keys: [UInt64]
        var index: UInt64
    }

    init(from decoder: any Decoder) throws {
        let fields = try Fields(from: decoder)
        self.init(
            pepper: fields.pepper, rowCount: fields.rows, nextKeys: fields.nextKeys ?? KeyHashes(),
            isChecked: fields.checked ?? false)
        inline = try (fields.graves ?? [:]).map { name, tombstone in
            guard let entity = UInt64(name, radix: 16) else { throw MalformedBytes("“\(name)” is not a hash") }
            return TombstoneRow(
                entity: entity, revision: tombstone.revision, index: LogIndex(tombstone.index),
                requests: ErasedRequests(keys: Set(tombstone.keys).sorted()))
        }
    }

    func encode(to encoder: any Encoder) throws {
        var fields = Fields(pepper: pepper, rows: rowCount, nextKeys: nextKeys.hashes.isEmpty ? nil : nextKeys)
        if isChecked, rowCount != nil { fields.checked = true }
        if rowCount == nil {
            fields.graves = inline.reduce(into: [:]) { graves, row in
                graves[String(row.entity, radix: 16)] = Tombstone(
                    revision: row.revision, keys: row.requests.keys, index: row.index.rawValue)
            }
        }
        try fields.encode(to: encoder)
    }
}

extension ShardCheckpoint {
    /// The key of the hashes, if a journal with this meta value may still have entries of entities that it has erased.
    package static func pepperOfUncheckedErasures(in meta: [UInt8]) -> UniqueID? {
        guard let table = try? ShardMeta(json: meta).tombstones, table.rowCount != nil, !table.isChecked else {
            return nil
        }
        return table.pepper
    }

    /// The meta value once the journal has overwritten those entries.
    package static func withCheckedErasures(_ meta: [UInt8]) -> [UInt8] {
        guard var parsed = try? ShardMeta(json: meta), !parsed.tombstones.isChecked else { return meta }
        parsed.tombstones.isChecked = true
        return parsed.json()
    }
}
