import HoldfastEntities
import HoldfastPrimitives
import HoldfastShards

/// Finds the ids of the entities that a checkpoint erases: one search for all of them, in steps.
///
/// An erasure has only a hash of the id. If the replica did not have the entity in memory, one of the listed entries
/// names it. If those are trimmed, a state or a key does, which takes a scan.
struct NameSearch {
    /// By `Scrub.hash`. An entity of which the replica has nothing is missing.
    private(set) var names: [UInt64: [UInt8]] = [:]

    private let peppers: Set<UniqueID>
    private var missing: Set<UInt64> = []
    /// Those that may be in a state or a key even if no entry names them.
    private var maybeStored: Set<UInt64> = []
    /// Their listed entries that are not read yet, the oldest last.
    private var entries: [(index: LogIndex, entity: UInt64)] = []
    /// The tables that are left to scan, and the key after which the first one goes on.
    private var tables: ArraySlice<(name: String, key: String, after: SQLValue)> = [
        ("entities", "entity", .text([])), ("request_keys", "entity", .text([])),
        ("key_answers", "log_index", .integer(0)),
    ]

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

    var isDone: Bool { missing.isEmpty || (entries.isEmpty && (maybeStored.isEmpty || tables.isEmpty)) }

    /// Reads about `rows` rows.
    mutating func step(in group: StoredGroup, of file: JournalFile, rows: Int) throws(JournalError) {
        guard let replica = group.replica else { return missing.removeAll() }
        if entries.isEmpty {
            try scan(replica, file.connection, rows: rows)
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

    private mutating func scan(_ replica: Int64, _ connection: Connection, rows: Int) throws(JournalError) {
        guard var table = tables.popFirst() else { return }
        let row = try connection.prepare(
            """
            SELECT entity, \(table.key) FROM \(table.name) WHERE replica = \(replica) AND \(table.key) > ?1
            ORDER BY \(table.key)
            """, [table.after])
        defer { row.reset() }
        for _ in 0..<rows {
            guard try row.step() else { return }
            note(row.borrowed(0))
        }
        table.after = if case .text = table.after { .text(row.bytes(1)) } else { .integer(row.integer(1)) }
        tables.insert(table, at: tables.startIndex)
    }

    private mutating func note(_ name: UnsafeRawBufferPointer) {
        for pepper in peppers where !name.isEmpty {
            guard let entity = missing.remove(Erasure.hash(name, pepper)) else { continue }
            maybeStored.remove(entity)
            names[entity] = Array(name)
        }
    }
}
