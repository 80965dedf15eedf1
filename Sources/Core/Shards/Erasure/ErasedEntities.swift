package import HoldfastEntities
public import HoldfastPrimitives

/// An erased entity, without its id. With the shard's pepper, a known id can be checked against it.
public struct ErasedEntity: Codable, Hashable, Sendable {
    /// A keyed hash of the id, in hexadecimal digits.
    public var entity: String
    /// The erasure's revision.
    public var revision: UInt64
    /// Keyed hashes of its idempotency keys, as long as the shard remembers them and they fit a page.
    public var keys: [String]
    /// The erasure's entry; nil from release 0.3.
    public var index: LogIndex?
    /// As `Erasure.time`. Also nil if the tombstone is from below format floor 9, and the erasure's entry is trimmed.
    package var time: Int64?

    /// Takes the time from the erasure's entry.
    package mutating func setTime(from entry: Entry) {
        time = Erasure.all(in: entry).last { $0.entity == UInt64(entity, radix: 16) }?.time
    }
}

/// A page of the entities that a shard has erased.
public struct ErasurePage: Codable, Hashable, Sendable {
    /// The key of the hashes; nil if nothing was ever erased.
    public var pepper: UniqueID?
    public var erased: [ErasedEntity]
    /// Where the next page begins; nil if there is none.
    public var next: UInt64?
}

extension StaleStates {
    package static let erasuresPerPage = 4_096
    /// For a whole page, so that it fits a message.
    private static let erasedKeysPerPage = 100_000

    /// The erased entities whose hashes are at least `first`.
    /// - Parameter stored: the journal's first rows from that hash on: all of them, or more than `count`.
    package func erasures(from first: UInt64, stored: [TombstoneRow], count: Int = erasuresPerPage) -> ErasurePage {
        let rows = Dictionary(stored.lazy.map { ($0.entity, $0) }) { $1 }
        let hashes = Set(rows.keys).union(tombstones.changedHashes.filter { $0 >= first }).sorted()
        var room = Self.erasedKeysPerPage
        let found = hashes.prefix(count).compactMap { tombstones.row(ofHash: $0, stored: rows[$0]) }.map { row in
            let remembered = row.forgettingKeys(through: keysForgottenThrough).requests.keys
            let keys = remembered.count <= room ? remembered : []
            room -= keys.count
            return ErasedEntity(
                entity: String(row.entity, radix: 16), revision: row.revision, keys: keys.map { String($0, radix: 16) },
                index: row.index, time: row.time)
        }
        return ErasurePage(pepper: tombstones.pepper, erased: found, next: hashes.dropFirst(count).first)
    }
}

extension EntryRecord {
    /// The record's actions; none if they cannot be read.
    var actions: [Action] { details.flatMap { $0.actions.isEmpty ? nil : try? Action.list(from: $0.actions) } ?? [] }

    /// The erasures of entities in the record, without those of tags.
    package var erasures: [Erasure] {
        actions.compactMap { action in
            guard case .erase(let erasure) = action, !TagErasure.isRevision(erasure.revision) else { return nil }
            return erasure
        }
    }
}
