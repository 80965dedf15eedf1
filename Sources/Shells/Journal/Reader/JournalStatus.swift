import HoldfastMigrations

/// Whether the numbers in a file's views are complete: the row of the view `journal_status`.
package struct JournalStatus: Encodable, Hashable, Sendable {
    /// Nil if nothing is known to be missing, but other nodes may have committed more.
    package let complete: Bool?
    package let unconfirmedEvents: Int64
    package let erasuresUnderWay: Int64
    /// Nil if the file lacks the directory, which lists the shards.
    package let shardsMissing: Int64?
    /// ISO 8601, UTC; nil if no shard has decided anything.
    package let newestEntryAt: String?
    /// Their older events are gone, which changes no balance.
    package let shardsTrimmed: Int64
    /// An amount that one of them carries may be in neither entity's balance.
    package let messagesUnderWay: Int64
    /// Rows that stand in for states, so that the views have no balance for their entities.
    package let placeholders: Int64
    /// How the node's lock file shows that acknowledged changes are gone, which no view can know; nil if it does not.
    package let loss: String?

    /// Uses this program's views, as temporary ones, so it also reads the files of earlier releases.
    /// - Complexity: reads all states, and the rows after the oldest checkpoint; in those files, all rows.
    package init(ofFile path: String) throws(JournalError) {
        // In a backup without checkpoints, the view sorts the messages of the whole history, which may not fit in memory.
        do throws(JournalError) {
            self = try JournalStatus(ofFile: path, temporaryStore: "FILE")
        } catch {
            // The temporary directory may be full or read-only, as in a container.
            guard [.noSpace, .cannotWrite, .failed].contains(error.code) else { throw error }
            self = try JournalStatus(ofFile: path, temporaryStore: "MEMORY")
        }
    }

    private init(ofFile path: String, temporaryStore: String) throws(JournalError) {
        let reader = try JournalReader(path: path, index: nil)
        defer { reader.close() }
        loss = reader.losses().first
        let connection = try Connection(path: path, access: Connection.readingAccess(path, reader.options.files))
        defer { connection.close() }
        try connection.execute("PRAGMA temp_store = \(temporaryStore)")
        for (table, column, substitute) in Self.additions where try !connection.hasColumn(column, in: table) {
            try connection.execute("CREATE TEMP " + substitute)
        }
        try connection.execute(Migrations.views.split(separator: "CREATE VIEW").joined(separator: "CREATE TEMP VIEW"))
        let row = try connection.prepare("SELECT * FROM journal_status")
        guard try row.step() else { throw .corrupt(path, "the view `journal_status` has no row") }
        defer { row.reset() }
        complete = loss != nil ? false : row.isNull(0) ? nil : row.integer(0) != 0
        unconfirmedEvents = row.integer(1)
        erasuresUnderWay = row.integer(2)
        shardsMissing = row.isNull(3) ? nil : row.integer(3)
        newestEntryAt = row.isNull(4) ? nil : row.text(4)
        shardsTrimmed = row.integer(5)
        messagesUnderWay = row.integer(6)
        placeholders = row.integer(7)
    }

    /// What the view reads and an older file may lack.
    private static let additions = [
        ("view_bounds", "replica", "TABLE " + ViewBounds.table),
        ("peers", "node", "TABLE peers (node)"),
        ("work", "replica", "TABLE work (replica, item)"),
        ("scrubs", "replica", "TABLE scrubs (replica)"),
        ("staged_states", "replica", "TABLE staged_states (replica, entity, state, version)"),
        ("entities", "version", "VIEW entities AS SELECT *, NULL AS version FROM main.entities"),
        ("journal", "actions", "VIEW journal AS SELECT *, NULL AS actions FROM main.journal"),
    ]
}
