import HoldfastEntities
import HoldfastPrimitives
import HoldfastShards

/// Finds the ids of the entities that a checkpoint erases: one search for all of them, in steps.
///
/// An erasure has only a hash of the id. If the replica did not have the entity in memory, one of the listed entries
/// names it. If those are trimmed, a state or a key does, which takes a scan.
///
/// A bulk erasure goes through the ids in their order, and causes many checkpoints. So the scan of the states begins near
/// the previous search's first match and wraps around. Otherwise each checkpoint would read most of the shard.
struct NameSearch {
    /// By `Scrub.hash`. An entity of which the replica has nothing is missing.
    private(set) var names: [UInt64: [UInt8]] = [:]

    private let peppers: Set<UniqueID>
    private var missing: Set<UInt64> = []
    /// Those that may be in a state or a key even if no entry names them.
    private var maybeStored: Set<UInt64> = []
    /// Their listed entries that are not read yet, the oldest last.
    private var entries: [(index: LogIndex, entity: UInt64)] = []
    /// The rows that are left to scan; nil until the scan begins.
    private var ranges: ArraySlice<RowRange>?
    private var hasFoundState = false

    private struct RowRange {
        var table: String
        var key = "entity"
        var after = SQLValue.text([])
        var through: SQLValue?
        /// Only `key_answers` has rows of another sort.
        var sort = KeySort.chosen
    }

    init(_ scrubs: [Scrub]) {
        peppers = Set(scrubs.lazy.map(\.pepper))
        for scrub in scrubs where scrub.entity != nil { names[scrub.hash] = scrub.entity }
        for scrub in scrubs where names[scrub.hash] == nil {
            missing.insert(scrub.hash)
            if !scrub.hasSeenAllEntries { maybeStored.insert(scrub.hash) }
            entries += scrub.entries.map { ($0, scrub.hash) }
        }
        entries.sort { $0.index > $1.index }
    }

    var isDone: Bool { missing.isEmpty || (entries.isEmpty && (maybeStored.isEmpty || ranges?.isEmpty == true)) }

    /// Reads about `rows` rows.
    mutating func step(in group: StoredGroup, of file: JournalFile, rows: Int) throws(JournalError) {
        guard let replica = group.replica else { return missing.removeAll() }
        if entries.isEmpty {
            try scan(group, replica, file.connection, rows: rows)
        } else {
            try readEntries(of: group, replica, file.log, rows: rows)
        }
    }

    private mutating func readEntries(of group: StoredGroup, _ replica: Int64, _ log: LogLookup, rows: Int)
        throws(JournalError)
    {
        var left = rows
        var previous = LogIndex.zero
        while left > 0, let (index, entity) = entries.popLast() {
            guard missing.contains(entity), index <= group.last.index else { continue }
            guard index >= group.first else {
                maybeStored.insert(entity)
                continue
            }
            // A distant entry is in another segment, which must be decoded.
            left -= 1 + min(index - previous, 32_768) / 256
            previous = index
            guard let payload = try log.entry(replica, index)?.payload else { continue }
            left -= payload.count / 4_096
            payload.withUnsafeBytes { if let record = BorrowedRecord($0) { note(record.entity) } }
        }
    }

    private static func allRanges(statesAfter start: [UInt8]) -> ArraySlice<RowRange> {
        var ranges = [RowRange(table: "entities", after: .text(start))]
        if !start.isEmpty { ranges.append(RowRange(table: "entities", through: .text(start))) }
        ranges.append(RowRange(table: "request_keys"))
        ranges += KeySort.allCases.map {
            RowRange(table: "key_answers", key: "log_index", after: .integer(0), sort: $0)
        }
        return ranges[...]
    }

    private mutating func scan(_ group: StoredGroup, _ replica: Int64, _ connection: Connection, rows: Int)
        throws(JournalError)
    {
        if ranges == nil { ranges = Self.allRanges(statesAfter: group.nameScanStart) }
        guard var range = ranges?.popFirst() else { return }
        let end = range.through.map { [$0] } ?? []
        let row = try connection.prepare(
            """
            SELECT entity, \(range.key) FROM \(range.table) WHERE \(KeyList(range.sort, of: replica).rows) AND \(range.key) > ?1
            \(end.isEmpty ? "" : "AND \(range.key) <= ?2") ORDER BY \(range.key)
            """, [range.after] + end)
        defer { row.reset() }
        let known = names.count
        var left = rows
        while left > 0, try row.step() {
            note(row.borrowed(0))
            left -= 1
        }
        if !hasFoundState, names.count > known, range.table == "entities", case .text(let start) = range.after {
            hasFoundState = true
            group.nameScanStart = start
        }
        guard left == 0 else { return }
        range.after = if case .text = range.after { .text(row.bytes(1)) } else { .integer(row.integer(1)) }
        ranges = ArraySlice([range] + Array(ranges ?? []))
    }

    private mutating func note(_ name: UnsafeRawBufferPointer) {
        for pepper in peppers where !name.isEmpty {
            guard let entity = missing.remove(Erasure.hash(name, pepper)) else { continue }
            maybeStored.remove(entity)
            names[entity] = Array(name)
        }
    }
}
