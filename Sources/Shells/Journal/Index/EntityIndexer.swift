import CHoldfastSQLite

/// Writes the index by entity, one run of `journal` after the other, and removes rows that are deleted or overwritten.
///
/// A run is read back, sorted in memory and appended in small steps. So a commit touches no page of the index at random,
/// and an old journal gets its index in the same way as a new one. Changes need an open transaction.
final class EntityIndexer {
    private let connection: Connection
    private let options: JournalOptions
    /// The end of the newest run, complete or not.
    private var lastRun: Int64
    /// No row up to here is left for a later run.
    private var doneThrough: Int64
    /// Whether the newest run is one that an earlier process did not complete.
    private var isAbandoned: Bool
    /// The run under way, and how far it has been read.
    private var run: SortedRun?
    private var readThrough: Int64 = 0
    private var removals: [Removal] = []

    private let readRows: Statement
    private let findOwner: Statement
    private let insertOne: Statement
    /// Within one statement SQLite stays on the last page, instead of searching the tree for each row.
    private let insertMany: Statement
    private static let rowsPerInsert = 64

    init(_ connection: Connection, _ options: JournalOptions) throws(JournalError) {
        self.connection = connection
        self.options = options
        lastRun = try connection.integer("SELECT max(last_position) FROM index_runs") ?? 0
        doneThrough = try EntityIndex(connection)?.listedThrough() ?? 0
        isAbandoned = lastRun > doneThrough
        readRows = try connection.prepare(
            "SELECT position, replica, entity FROM journal WHERE position > ?1 AND position <= ?2 AND entity NOT NULL")
        findOwner = try connection.prepare(
            """
            SELECT (SELECT min(last_position) FROM index_runs WHERE last_position >= ?1), entity, replica FROM journal
            WHERE position = ?1 AND entity NOT NULL
            """)
        func insert(_ count: Int) -> String {
            "INSERT OR FAIL INTO entity_positions VALUES "
                + Array(repeating: "(?1, ?, ?, ?, ?)", count: count).joined(separator: ", ")
        }
        insertOne = try connection.prepare(insert(1))
        insertMany = try connection.prepare(insert(Self.rowsPerInsert))
    }

    // MARK: Adding runs

    /// Whether `step` has work.
    /// - Parameter flushed: `file.flushed_through`; see `EntityIndex` for why later rows are left out.
    func isDue(through flushed: Int64) -> Bool {
        run != nil || isAbandoned || flushed - doneThrough >= options.rowsPerIndexRun
    }

    /// The rows that no complete run lists.
    func rowsLeft(through flushed: Int64) -> Int { Int(max(0, flushed - doneThrough)) }

    /// Does about a millisecond of work.
    func step(through flushed: Int64) throws(JournalError) {
        if isAbandoned { return try deleteAbandoned() }
        guard let positions = run?.positions else { return try beginRun(through: flushed) }
        if readThrough < positions.upperBound { return try read(through: positions.upperBound) }
        guard try !write(to: positions.upperBound) else { return }
        let before = try connection.integer("SELECT max(last_position) FROM index_runs WHERE is_complete")
        try connection.execute("UPDATE index_runs SET is_complete = 1 WHERE last_position = \(lastRun)")
        if let before { try deleteIfEmpty(before) }
        run = nil
        doneThrough = lastRun
    }

    private func beginRun(through flushed: Int64) throws(JournalError) {
        // A trimmed journal has no early rows.
        let first = try connection.integer("SELECT min(position) FROM journal WHERE position > \(doneThrough)")
        doneThrough = min(flushed, first.map { $0 - 1 } ?? flushed)
        guard isDue(through: flushed) else { return }
        lastRun = doneThrough + options.rowsPerIndexRun
        readThrough = doneThrough
        try connection.execute("INSERT INTO index_runs VALUES (\(lastRun), 0)")
        run = SortedRun(doneThrough + 1...lastRun)
    }

    private func read(through last: Int64) throws(JournalError) {
        guard var sorted = run.take() else { return }
        defer { run = sorted }
        // Reading a row costs a quarter of writing one.
        let end = min(last, readThrough + 4 * Int64(options.indexRowsPerStep))
        readRows.bind([.integer(readThrough), .integer(end)])
        while try readRows.step() {
            let position = readRows.integer(0)
            // SQLite trusts the order of a damaged page.
            guard position > readThrough, position <= end else {
                readRows.reset()
                throw .corrupt(connection.path, "row \(position) of table `journal` is out of order")
            }
            sorted.add(position, of: readRows.borrowed(2), in: readRows.integer(1))
            readThrough = position
        }
        sorted.endPiece()
        readThrough = end
    }

    /// A row of `entity_positions`, with its texts as ranges of two buffers.
    private typealias Row = (name: Range<Int>, replica: Int64, position: Int64, distances: Range<Int>)

    /// - Returns: whether the run may have more rows.
    private func write(to last: Int64) throws(JournalError) -> Bool {
        guard var sorted = run.take() else { return false }
        defer { run = sorted }
        var (rows, distances, listed): ([Row], [UInt8], [Int64]) = ([], [], [])
        let (rowsMax, bytesMax) = (options.indexRowsPerStep, 64 * options.indexRowsPerStep)
        while rows.count < rowsMax, distances.count < bytesMax, let (name, replica) = sorted.next(&listed) {
            let (start, position) = (distances.count, listed[listed.count - 1])
            Distances.append(listed, before: position, to: &distances)
            rows.append((name, replica, position, start..<distances.count))
        }
        var rest = rows[...]
        while !rest.isEmpty {
            let count = rest.count >= Self.rowsPerInsert ? Self.rowsPerInsert : 1
            let insert = count == 1 ? insertOne : insertMany
            insert.bind(1, last)
            let result = Self.run(insert, rest.prefix(count), sorted.names, distances)
            guard result == SQLITE_DONE else { throw insert.failure(result) }
            insert.reset()
            rest = rest.dropFirst(count)
        }
        return rows.count >= rowsMax || distances.count >= bytesMax
    }

    /// Binds the texts without copying them.
    /// - Returns: SQLite's result code.
    private static func run(_ insert: Statement, _ rows: ArraySlice<Row>, _ names: [UInt8], _ distances: [UInt8])
        -> Int32
    {
        names.withUnsafeBytes { names in
            distances.withUnsafeBytes { distances in
                var next: Int32 = 2
                for row in rows {
                    insert.bindText(next, borrowing: UnsafeRawBufferPointer(rebasing: names[row.name]))
                    insert.bind(next + 1, row.replica)
                    insert.bind(next + 2, row.position)
                    insert.bindText(next + 3, borrowing: UnsafeRawBufferPointer(rebasing: distances[row.distances]))
                    next += 4
                }
                return sqlite3_step(insert.handle)
            }
        }
    }

    /// What the run had sorted was lost with its process, so it starts again.
    private func deleteAbandoned() throws(JournalError) {
        // By a range of keys, as not every build of SQLite has DELETE … LIMIT.
        try connection.execute(
            """
            DELETE FROM entity_positions WHERE run = \(lastRun) AND entity <= (
              SELECT entity FROM entity_positions WHERE run = \(lastRun) ORDER BY entity
              LIMIT 1 OFFSET \(options.indexRowsPerStep))
            """)
        guard connection.changes == 0 else { return }
        try connection.execute(
            """
            DELETE FROM entity_positions WHERE run = \(lastRun); DELETE FROM index_runs WHERE last_position = \(lastRun)
            """)
        lastRun = doneThrough
        isAbandoned = false
    }

    // MARK: Removing rows

    private struct Removal {
        var run: Int64
        var entity: [UInt8]
        var replica: Int64
        var position: Int64

        func hasSameOwner(as other: Removal) -> Bool {
            run == other.run && replica == other.replica && entity == other.entity
        }

        func precedes(_ other: Removal) -> Bool {
            guard run == other.run else { return run < other.run }
            guard entity == other.entity else { return entity.lexicographicallyPrecedes(other.entity) }
            return (replica, position) < (other.replica, other.position)
        }
    }

    /// Call it before a row of `journal` is deleted or overwritten, and `applyRemovals` in the same transaction.
    func remove(_ position: Int64) throws(JournalError) {
        guard position <= lastRun else { return }
        run?.remove(position)
        findOwner.bind(1, position)
        guard try findOwner.step() else { return }
        defer { findOwner.reset() }
        removals.append(
            Removal(
                run: findOwner.integer(0), entity: findOwner.bytes(1), replica: findOwner.integer(2), position: position
            ))
    }

    /// Rewrites each affected row of the index once, in the order of its keys.
    func applyRemovals() throws(JournalError) {
        guard !removals.isEmpty else { return }
        let sorted = removals.sorted { $0.precedes($1) }
        removals = []
        let owner = "run = ?1 AND entity = ?2 AND replica = ?3"
        let find = try connection.prepare(
            "SELECT position, distances FROM entity_positions WHERE \(owner) AND position >= ?4 ORDER BY position")
        let update = try connection.prepare(
            "UPDATE entity_positions SET distances = ?5 WHERE \(owner) AND position = ?4")
        let delete = try connection.prepare("DELETE FROM entity_positions WHERE \(owner) AND position = ?4")
        var rest = sorted[...]
        while let first = rest.first {
            let key: [SQLValue] = [.integer(first.run), .text(first.entity), .integer(first.replica)]
            find.bind(key + [.integer(first.position)])
            // The run under way may not have that row yet.
            guard try find.step() else {
                rest = rest.dropFirst()
                continue
            }
            let base = find.integer(0)
            let listed = try Distances.positions(find)
            find.reset()
            let gone = rest.prefix(1) + rest.dropFirst().prefix { $0.hasSameOwner(as: first) && $0.position <= base }
            rest = rest.dropFirst(gone.count)
            let kept = listed.filter { position in !gone.contains { $0.position == position } }
            if kept.isEmpty {
                try delete.run(key + [.integer(base)])
            } else {
                var distances: [UInt8] = []
                Distances.append(kept, before: base, to: &distances)
                try update.run(key + [.integer(base), .text(distances)])
            }
        }
        for run in Set(sorted.lazy.map(\.run)).sorted() { try deleteIfEmpty(run) }
    }

    /// Searches then skip the runs that are trimmed. The last complete one stays, as it says where the index ends.
    private func deleteIfEmpty(_ run: Int64) throws(JournalError) {
        try connection.execute(
            """
            DELETE FROM index_runs WHERE last_position = \(run)
            AND last_position < (SELECT max(last_position) FROM index_runs WHERE is_complete)
            AND NOT EXISTS (SELECT 1 FROM entity_positions WHERE run = \(run))
            """)
    }
}
