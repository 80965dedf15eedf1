import HoldfastPrimitives
import HoldfastShards

/// Rows of `erasures`: a replica's erased entities as of its checkpoint. Each has a checksum.
///
/// The table only grows, so a node never holds all of it in memory.
enum TombstoneRows {
    static let replace = """
        INSERT OR REPLACE INTO erasures (replica, entity, revision, log_index, request_ids, erased_at, checksum)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)
        """

    /// Readers do not migrate a file, so it may be older than version 10.
    private static func timeColumn(_ connection: Connection) throws(JournalError) -> String {
        try connection.hasColumn("erased_at", in: "erasures") ? "erased_at" : "NULL"
    }

    private static func select(where condition: String, _ connection: Connection) throws(JournalError) -> Statement {
        let columns = "entity, revision, log_index, request_ids, checksum, \(try timeColumn(connection))"
        return try connection.prepare("SELECT \(columns) FROM erasures WHERE \(condition)")
    }

    static func selectOne(_ connection: Connection) throws(JournalError) -> Statement {
        try select(where: "replica = ?1 AND entity = ?2", connection)
    }

    static func write(_ row: TombstoneRow, _ replica: Int64, with statement: Statement) throws(JournalError) {
        let columns = columns(replica, row, row.requestIDs)
        try statement.run(columns + [.optionalInteger(row.time), .unsigned(checksum(of: columns, time: row.time))])
    }

    /// Removes the request ids of the erasures up to an entry, through which the shard has forgotten its keys.
    static func forgetKeys(through last: LogIndex, of replica: Int64, _ connection: Connection) throws(JournalError) {
        guard last > .zero else { return }
        // The last condition selects the partial index. Each round removes its rows from that index.
        let due = "replica = \(replica) AND log_index <= \(last) AND length(request_ids) > 0 LIMIT 1024"
        while case let rows = try rows(of: replica, where: due, connection), !rows.isEmpty {
            let statement = try connection.prepare(replace)
            for row in rows { try write(row.forgettingKeys(through: last), replica, with: statement) }
        }
    }

    /// - Parameter row: a statement of `selectOne`.
    static func find(_ entity: UInt64, in replica: Int64, with row: Statement) throws(JournalError) -> TombstoneRow? {
        row.bind(1, replica)
        row.bind(2, entity)
        defer { row.reset() }
        return try row.step() ? try read(row, replica) : nil
    }

    /// The first rows whose hashes are at least `first`.
    static func page(of replica: Int64, from first: UInt64, count: Int, _ connection: Connection) throws(JournalError)
        -> [TombstoneRow]
    {
        // SQLite's integers are signed, so the upper half of the hashes is stored as negative numbers.
        let start = Int64(bitPattern: first)
        var found: [TombstoneRow] = []
        for range in start < 0 ? ["BETWEEN \(start) AND -1"] : [">= \(start)", "< 0"] {
            let condition = "replica = \(replica) AND entity \(range) ORDER BY entity LIMIT \(count - found.count)"
            found += try rows(of: replica, where: condition, connection)
        }
        return found
    }

    /// Reads all rows one at a time, and checks that they are intact and complete.
    /// - Parameter count: as the replica's checkpoint states it.
    static func scan(_ replica: Int64, count: Int, _ connection: Connection, _ body: (TombstoneRow) -> Void = { _ in })
        throws(JournalError)
    {
        guard count > 0 else { return }
        var found = 0
        let row = try select(where: "replica = \(replica)", connection)
        while try row.step() {
            body(try read(row, replica))
            found += 1
        }
        guard found == count else {
            throw .corrupt(row.path, "replica \(replica) has \(found) of its \(count) rows in table `erasures`")
        }
    }

    private static func rows(of replica: Int64, where condition: String, _ connection: Connection) throws(JournalError)
        -> [TombstoneRow]
    {
        var found: [TombstoneRow] = []
        let row = try select(where: condition, connection)
        while try row.step() { found.append(try read(row, replica)) }
        return found
    }

    private static func read(_ row: Statement, _ replica: Int64) throws(JournalError) -> TombstoneRow {
        let requestIDs = row.bytes(3)
        guard
            let tombstone = try? TombstoneRow(
                entity: row.unsigned(0), revision: row.unsigned(1), index: LogIndex(row.unsigned(2)),
                requestIDs: requestIDs, time: row.isNull(5) ? nil : row.integer(5)),
            row.unsigned(4) == checksum(of: columns(replica, tombstone, requestIDs), time: tombstone.time)
        else {
            throw .corrupt(row.path, "the checksum of a row of replica \(replica) in table `erasures` is wrong")
        }
        return tombstone
    }

    /// A missing time is not hashed, which keeps the checksums of older rows valid.
    private static func checksum(of columns: [SQLValue], time: Int64?) -> UInt64 {
        RowChecksum.of("erasures", time.map { columns + [.integer($0)] } ?? columns)
    }

    private static func columns(_ replica: Int64, _ row: TombstoneRow, _ requestIDs: [UInt8]) -> [SQLValue] {
        [
            .integer(replica), .unsigned(row.entity), .unsigned(row.revision), .unsigned(row.index.rawValue),
            .blob(requestIDs),
        ]
    }
}
