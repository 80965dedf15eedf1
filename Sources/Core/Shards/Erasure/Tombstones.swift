import DequeModule
import HoldfastEntities
package import HoldfastPrimitives

/// What a shard keeps about an erased entity, and its row in a checkpoint.
package struct TombstoneRow: Hashable, Sendable {
    /// As `Erasure.entity`.
    package var entity: UInt64
    /// The erasure's revision. A new entity with that id continues from it.
    package var revision: UInt64
    /// The entry that erased it.
    package var index: LogIndex
    var requests = ErasedRequests()
}

/// The request ids of an erased entity, by their hashes. They are kept as long as the shard remembers keys.
struct ErasedRequests: Hashable, Sendable {
    /// Of its commands, which must not be executed again. Ascending: a set of a million takes too long to build on the
    /// node's loop.
    var keys: [UInt64] = []
    /// Of its erasures, which must not erase a later entity of that id.
    var erasures: [UInt64: ErasureEntry] = [:]

    var isEmpty: Bool { keys.isEmpty && erasures.isEmpty }
}

/// The entry that erases an entity.
package struct ErasureEntry: Hashable, Sendable {
    package var index: LogIndex
    /// Nil if the shard does not remember it.
    package var term: Term?
    package var revision: UInt64

    package init(index: LogIndex, term: Term? = nil, revision: UInt64) {
        self.index = index
        self.term = term
        self.revision = revision
    }
}

extension TombstoneRow {
    /// - Parameter requestIDs: as the property gives them.
    package init(entity: UInt64, revision: UInt64, index: LogIndex, requestIDs: [UInt8]) throws(MalformedBytes) {
        self.init(entity: entity, revision: revision, index: index)
        guard !requestIDs.isEmpty else { return }
        var reader = ByteReader(requestIDs)
        for _ in 0..<(try reader.read(UInt32.self)) {
            let key = try reader.read(UInt64.self)
            requests.erasures[key] = ErasureEntry(
                index: LogIndex(try reader.read()), term: Term(try reader.read()), revision: try reader.read())
        }
        var keys: [UInt64] = []
        while !reader.isAtEnd { keys.append(try reader.read()) }
        requests.keys.insertSorted(keys)
    }

    /// The hashes of request ids, as the journal stores them; see `docs/reference/journal-format.md`.
    /// - Complexity: writes up to a million keys: do not call it on the node's loop.
    package var requestIDs: [UInt8] {
        guard !requests.isEmpty else { return [] }
        var writer = ByteWriter()
        writer.write(UInt32(requests.erasures.count))
        for (key, entry) in requests.erasures.sorted(by: { $0.key < $1.key }) {
            for number in [key, entry.index.rawValue, entry.term?.rawValue ?? 0, entry.revision] {
                writer.write(number)
            }
        }
        for key in requests.keys { writer.write(key) }
        return writer.bytes
    }
}

/// A shard's erased entities. Depends on the log alone.
///
/// It only grows, so neither commands nor checkpoints visit all of it.
struct TombstoneTable: Sendable {
    private(set) var pepper: UniqueID?
    /// By the hash of the entity's id.
    private var erased: [UInt64: (revision: UInt64, index: LogIndex)] = [:]
    private var requests: [UInt64: ErasedRequests] = [:]
    /// The erasures that added to `requests`, oldest first.
    private var expiry: Deque<(entity: UInt64, index: LogIndex)> = []
    /// From the entries before the next erasure; see `Action.erasedKeys`.
    private var nextKeys = KeyHashes()
    /// Whether this replica has received entries that were erased before. Until it reaches their erasures, its entities
    /// may have gaps.
    var hasBlanks = false
    /// The rows that are out of date; nil while checkpoints keep the whole table in their meta value.
    private var outdated: Set<UInt64>?
    /// In a checkpoint's meta value: the number of rows, so that a missing one is noticed.
    private(set) var rowCount: Int?
    /// In a checkpoint's meta value: false if release 0.4.0 wrote it, whose journal may have abandoned an erasure.
    var isChecked = false

    var isEmpty: Bool { pepper == nil && nextKeys.hashes.isEmpty }
    /// Whether checkpoints store rows. Once they do, or must, the format floor is at least 4.
    var hasRows: Bool { outdated != nil }

    func lastErasure(of entity: [UInt8]) -> ErasureEntry? {
        pepper.flatMap { lastErasure(ofHash: Erasure.hash(entity, $0)) }
    }

    func lastErasure(ofHash entity: UInt64) -> ErasureEntry? {
        erased[entity].map { ErasureEntry(index: $0.index, revision: $0.revision) }
    }

    /// The revision at which an entity begins.
    func origin(of entity: [UInt8]) -> UInt64 { lastErasure(of: entity)?.revision ?? 0 }

    /// Whether a command used this key before its entity was erased.
    func hasKey(_ key: [UInt8], of entity: [UInt8]) -> Bool {
        guard let pepper else { return false }
        return requests[Erasure.hash(entity, pepper)]?.keys.containsSorted(Erasure.hash(entity, key: key, pepper))
            ?? false
    }

    func hasKey(hash key: UInt64, of entity: UInt64) -> Bool { requests[entity]?.keys.containsSorted(key) ?? false }

    /// The erasure that was requested under this key.
    func erasure(of entity: [UInt8], key: [UInt8]) -> ErasureEntry? {
        pepper.flatMap { requests[Erasure.hash(entity, $0)]?.erasures[Erasure.hash(entity, key: key, $0)] }
    }

    // MARK: Following the log

    mutating func add(_ keys: KeyHashes) {
        useRows()
        nextKeys.hashes += keys.hashes
    }

    mutating func add(_ erasure: Erasure, at index: LogIndex, term: Term) {
        pepper = erasure.pepper
        erased[erasure.entity] = (erasure.revision, index)
        outdated?.insert(erasure.entity)
        // The id may have been erased before, and used again.
        var all = requests.removeValue(forKey: erasure.entity) ?? ErasedRequests()
        all.keys.insertSorted(erasure.keys + exchange(&nextKeys.hashes, with: []))
        if let request = erasure.request {
            useRows()
            all.erasures[request] = ErasureEntry(index: index, term: term, revision: erasure.revision)
        }
        guard !all.isEmpty else { return }
        requests[erasure.entity] = all
        expiry.append((erasure.entity, index))
    }

    /// The shard has forgotten the idempotency keys up to an entry.
    @inline(__always)
    mutating func forgetKeys(through last: LogIndex) {
        while let (entity, index) = expiry.first, index <= last {
            expiry.removeFirst()
            guard erased[entity]?.index == index else { continue }
            requests[entity] = nil
            outdated?.insert(entity)
        }
    }

    // MARK: Lists

    /// - Parameter keysMax: for the whole page, so that it fits a message.
    func page(from first: UInt64, count: Int, keysMax: Int) -> ErasurePage {
        // Hashes are evenly distributed, so a part of their range has a predictable size.
        let (end, isLast) = first.addingReportingOverflow(UInt64.max / UInt64(erased.count / count + 1))
        var room = keysMax
        let found = erased.keys.filter { $0 >= first && (isLast || $0 < end) }.sorted().map(row).map { row in
            let keys = row.requests.keys.count <= room ? row.requests.keys : []
            room -= keys.count
            return ErasedEntity(
                entity: String(row.entity, radix: 16), revision: row.revision, keys: keys.map { String($0, radix: 16) },
                index: row.index)
        }
        return ErasurePage(pepper: pepper, erased: found, next: isLast ? nil : end)
    }

    private func row(of entity: UInt64) -> TombstoneRow {
        let (revision, index) = erased[entity]!
        return TombstoneRow(
            entity: entity, revision: revision, index: index, requests: requests[entity] ?? ErasedRequests())
    }

    // MARK: Checkpoints

    private mutating func useRows() { if outdated == nil { outdated = Set(erased.keys) } }

    /// Adds the rows that changed since the last call to a checkpoint.
    /// - Parameter allowsRows: false while a member may run release 0.3, which reads the table from the meta value.
    /// - Returns: the part for the meta value.
    mutating func store(in checkpoint: inout ShardCheckpoint, allowsRows: Bool) -> TombstoneTable {
        if allowsRows, !isEmpty { useRows() }
        guard let changed = outdated else { return self }
        checkpoint.tombstones = changed.sorted().map(row)
        outdated = []
        var rest = TombstoneTable()
        rest.pepper = pepper
        rest.nextKeys = nextKeys
        rest.hasBlanks = hasBlanks
        rest.rowCount = erased.count
        rest.isChecked = true
        return rest
    }

    /// Completes the table of a meta value by the rows of the same checkpoint.
    mutating func restore(_ rows: [TombstoneRow]) throws(MalformedBytes) {
        guard rows.count == (rowCount ?? 0) else {
            throw MalformedBytes("the checkpoint has \(rows.count) of its \(rowCount ?? 0) erased entities")
        }
        guard rowCount.take() != nil else { return }
        insert(rows)
        outdated = []
    }

    private mutating func insert(_ rows: [TombstoneRow]) {
        erased.reserveCapacity(rows.count)
        for row in rows { erased[row.entity] = (row.revision, row.index) }
        for row in rows.filter({ !$0.requests.isEmpty }).sorted(by: { $0.index < $1.index }) {
            requests[row.entity] = row.requests
            expiry.append((row.entity, row.index))
        }
    }
}

/// The table in a checkpoint's meta value.
extension TombstoneTable: Codable {
    private struct Stored: Codable {
        var pepper: UniqueID?
        /// Below format floor 4: all tombstones, by their hashes in hexadecimal digits.
        var graves: [String: Tombstone]?
        var rows: Int?
        var nextKeys: KeyHashes?
        var checked: Bool?

        struct Tombstone: Codable {
            var revision: UInt64
            var keys: [UInt64]
            var index: UInt64
        }
    }

    init(from decoder: any Decoder) throws {
        let stored = try Stored(from: decoder)
        self.init()
        pepper = stored.pepper
        rowCount = stored.rows
        nextKeys = stored.nextKeys ?? KeyHashes()
        isChecked = stored.checked ?? false
        insert(
            try (stored.graves ?? [:]).map { name, tombstone in
                guard let entity = UInt64(name, radix: 16) else { throw MalformedBytes("“\(name)” is not a hash") }
                return TombstoneRow(
                    entity: entity, revision: tombstone.revision, index: LogIndex(tombstone.index),
                    requests: ErasedRequests(keys: Set(tombstone.keys).sorted()))
            })
    }

    func encode(to encoder: any Encoder) throws {
        var stored = Stored(pepper: pepper, rows: rowCount, nextKeys: nextKeys.hashes.isEmpty ? nil : nextKeys)
        if isChecked, rowCount != nil { stored.checked = true }
        if rowCount == nil {
            let graves = erased.keys.map(row).map { row in
                (
                    String(row.entity, radix: 16),
                    Stored.Tombstone(
                        revision: row.revision, keys: row.requests.keys, index: row.index.rawValue)
                )
            }
            stored.graves = Dictionary(uniqueKeysWithValues: graves)
        }
        try stored.encode(to: encoder)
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

/// An ascending array without duplicates, used as a set.
extension Array where Element: Comparable {
    func containsSorted(_ element: Element) -> Bool {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if self[middle] < element { low = middle + 1 } else { high = middle }
        }
        return low < count && self[low] == element
    }

    /// - Complexity: linear if `others` are ascending too.
    mutating func insertSorted(_ others: [Element]) {
        guard !others.isEmpty else { return }
        self += others
        sort()
        var kept = 1
        for position in 1..<count where self[position] != self[kept - 1] {
            self[kept] = self[position]
            kept += 1
        }
        removeLast(count - kept)
    }
}
