package import HoldfastEntities
import HoldfastJSON
public import HoldfastPrimitives

/// An erased entity, without its id. With the shard's pepper, a known id can be checked against it.
public struct ErasedEntity: Codable, Hashable, Sendable {
    /// A keyed hash of the id, in hexadecimal digits.
    public var entity: String
    /// The erasure's revision.
    public var revision: UInt64
    /// Keyed hashes of its idempotency keys, as long as the shard remembers them.
    public var keys: [String]
}

/// A page of the entities that a shard has erased.
public struct ErasurePage: Codable, Hashable, Sendable {
    /// The key of the hashes; nil if nothing was ever erased.
    public var pepper: UniqueID?
    public var erased: [ErasedEntity]
    /// Where the next page begins; nil if there is none.
    public var next: UInt64?
}

extension ShardMachine {
    /// Erased entities whose hashes are at least `first`, about `count` of them.
    /// - Complexity: linear in all erased entities.
    public func erasures(from first: UInt64, count: Int = 4_096) -> ErasurePage {
        tombstones.page(from: first, count: count)
    }
}

/// Removes erased entities from a log while it is copied, and appends their erasures at its end. For backups from
/// before an erasure.
public struct LogEraser {
    private let pepper: UniqueID?
    private let erased: [UInt64: ErasedEntity]
    /// The log's own pepper, which its hashes are made with.
    private var ownPepper: UniqueID?
    private var found: [[UInt8]: Found] = [:]
    /// Erasures in entries after the end of the copy. The copied entries that they concern are blank already.
    private var later: [Erasure] = []
    private var end = LogIndex.zero
    private var lastRecord: [UInt8]?

    private struct Found {
        var revision: UInt64
        var entries: [LogIndex] = []
        var keys: Set<[UInt8]> = []
    }

    /// - Parameter erased: from the shard's `ErasurePage`s.
    public init(_ erased: [ErasedEntity], pepper: UniqueID?) {
        self.pepper = pepper
        self.erased = Dictionary(erased.compactMap { one in UInt64(one.entity, radix: 16).map { ($0, one) } }) {
            $1.revision > $0.revision ? $1 : $0
        }
    }

    /// How many entities were removed.
    public var count: Int { found.count }

    private func tombstone(of entity: [UInt8]) -> ErasedEntity? {
        guard let pepper, !erased.isEmpty, !entity.isEmpty else { return nil }
        return erased[Erasure.hash(entity, pepper)]
    }

    /// The payload to write for the next entry.
    public mutating func pass(_ entry: Entry) -> [UInt8] {
        end = entry.index
        guard entry.type == .record else { return entry.payload }
        lastRecord = entry.payload
        guard let record = try? EntryRecord(encoded: entry.payload) else { return entry.payload }
        if record.entity.isEmpty, let erasure = record.erasures.last { ownPepper = erasure.pepper }
        // An entity that was used again after its erasure continues at its revision.
        guard let tombstone = tombstone(of: record.entity),
            record.firstRevision <= tombstone.revision || record.events == RecordedOutcome.noEvents,
            let blank = BlankRecord.payload(erasing: entry.payload)
        else { return entry.payload }
        found[record.entity, default: Found(revision: tombstone.revision)].entries.append(entry.index)
        if case .key(let key)? = record.request { found[record.entity]!.keys.insert(key) }
        return blank
    }

    /// Removes erased entities from the checkpoint with which a trimmed log begins.
    public mutating func strip(_ state: inout ShardCheckpoint) {
        for row in state.entities {
            if let tombstone = tombstone(of: row.entity), row.revision <= tombstone.revision {
                found[row.entity] = Found(revision: tombstone.revision)
            }
        }
        for row in state.keys where found[row.entity] != nil { found[row.entity]!.keys.insert(row.key) }
        state.entities.removeAll { found[$0.entity] != nil }
        state.keys.removeAll { found[$0.entity] != nil }
    }

    /// Notes the erasures in an entry after the end of the copy.
    public mutating func leaveOut(_ entry: Entry) {
        guard entry.type == .record, let record = try? EntryRecord(encoded: entry.payload), record.entity.isEmpty else {
            return
        }
        later += record.erasures
    }

    /// Records to append: without them a replica would consider erased entries a gap.
    public func records() -> [[UInt8]] {
        var erasures = later.map { erasure in
            var erasure = erasure
            erasure.entries = Erasure.differences(erasure.indexes.filter { $0 <= end })
            return erasure
        }
        let pepper = ownPepper ?? later.last?.pepper ?? self.pepper ?? .zero
        for (entity, traces) in found.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            var keys = Set(traces.keys.map { Erasure.hash(entity, key: $0, pepper) })
            if pepper == self.pepper {
                keys.formUnion(tombstone(of: entity)?.keys.compactMap { UInt64($0, radix: 16) } ?? [])
            }
            erasures.append(
                Erasure(
                    entity: Erasure.hash(entity, pepper), pepper: pepper, revision: traces.revision,
                    entries: Erasure.differences(traces.entries),
                    keys: keys.sorted()))
        }
        let last = lastRecord.flatMap { payload in
            BlankRecord(payload).map { ($0.recordedAt, $0.age ?? .zero, $0.version) }
                ?? (try? EntryRecord(encoded: payload)).map {
                    ($0.recordedAt, $0.details?.age ?? .zero, $0.details?.version ?? 1)
                }
        }
        let (recordedAt, age, version) = last ?? (WallTime(milliseconds: 0), .zero, 1)
        return erasures.compactMap { erasure in
            guard let actions = try? JSON.encode([Action.erase(erasure)]) else { return nil }
            let details = EntryRecord.Details(age: age, version: version, salt: .random(), actions: actions)
            return EntryRecord(at: recordedAt, details: details).encoded()
        }
    }
}

extension EntryRecord {
    /// The erasures in the record.
    package var erasures: [Erasure] {
        guard let actions = details?.actions, !actions.isEmpty, let found = try? Action.list(from: actions) else {
            return []
        }
        return found.compactMap { if case .erase(let erasure) = $0 { erasure } else { nil } }
    }
}
