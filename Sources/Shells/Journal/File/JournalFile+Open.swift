import CHoldfastPlatform
import CHoldfastSQLite
import HoldfastEngine
import HoldfastMigrations
import HoldfastPrimitives

/// Creates, checks and opens the file.
extension JournalFile {
    /// SQLite's `application_id` of a journal: "Hold".
    static let applicationID: Int64 = 0x486F_6C64
    /// Pages of 8 KiB are slower for small batches and faster for large ones.
    static let pageBytes = 4_096
    static let fileName = "journal.db"

    /// Opens the journal in `directory` for writing and locks the folder; creates both if `options` allow it.
    ///
    /// A file that is refused (of another program, a newer version or another cluster, or damaged) stays unchanged, as
    /// a read-only connection checks it first. On return the start counter has been increased durably.
    public static func open(directory: String, options: JournalOptions = JournalOptions()) throws(JournalError)
        -> JournalFile
    {
        do throws(JournalError) { return try lockAndOpen(directory, options) } catch {
            throw error.explained(
                by: options.files.freeBytes(directory) ?? options.files.freeBytes(LocalFileSystem.parent(of: directory))
            )
        }
    }

    private static func lockAndOpen(_ directory: String, _ options: JournalOptions) throws(JournalError) -> JournalFile
    {
        let path = directory + "/" + fileName
        KillPoint.watchWrites()
        if !options.createsFile, options.files.size(path) == nil { throw .notFound(path) }
        try options.files.makeFolder(directory)
        let lock = try FolderLock(folder: directory)
        if options.files.size(path) == nil {
            guard options.files.size(path + "-wal") == nil else {
                throw .corrupt(path, "the file is gone, its write-ahead log \(fileName)-wal is still there")
            }
            try create(path, in: directory, options)
        }
        // SQLite's index of the WAL, which every connection maps into memory.
        if options.vfs == nil { JournalFolder.makeFileWrittenInPlace(path + "-shm") }
        _ = try checkedVersion(path, options, .readOnly)
        guard options.files.isWritable(path) else { throw .cannotWrite(path, "the file is read-only for this user") }
        if let problem = WALNote.problem(wal: path + "-wal", lock.previousNote, options.files) {
            throw .corrupt(path, problem)
        }
        try requireContent(of: path, FolderLock.content(in: directory), options)
        // It is a whole copy of the data, which no erasure would reach.
        options.files.removeDatabase(path + compactSuffix)
        try refreshWAL(path, options)
        let wasCopiedByOthers = lock.previousNote != nil && (options.files.size(path + "-wal") ?? 0) == 0
        let connection = try Connection(path: path, access: .readWrite, options)
        try configure(connection, options)
        if wasCopiedByOthers { try wipeFreeSpace(connection) }
        try JournalSchema.migrate(connection)
        try JournalSchema.updateViews(connection)
        var row = try FileRow.read(connection)
        try recordStart(&row, options.process, connection)
        KillPoint.pass(.opened)
        return try JournalFile(directory: directory, options: options, connection: connection, lock: lock, row: row)
    }

    /// When `sqlite3` copies a killed node's WAL, old copies of rows come along in the pages' free space, where no later
    /// erasure would find them. Flushed before the first commit replaces the note that tells of the kill.
    static func wipeFreeSpace(_ connection: Connection) throws(JournalError) {
        try connection.wipeFreeSpace(pageBytes: pageBytes)
        let result = connection.flushWritten()
        guard result == SQLITE_OK else { throw connection.error(result, doing: "wipe free space") }
    }

    /// Refuses a file that is older than the lock file's `ContentNote`.
    private static func requireContent(of path: String, _ note: String, _ options: JournalOptions) throws(JournalError)
    {
        guard note.contains(where: { $0 != " " }) else { return }
        let connection = try Connection(path: path, access: .readOnly, options)
        defer { connection.close() }
        if let problem = try ContentNote.problem(note, connection) { throw .corrupt(path, problem) }
    }

    /// Builds the file under another name and renames it when it is complete. So an empty or partial journal always
    /// means damage, never a new node.
    private static func create(_ path: String, in directory: String, _ options: JournalOptions) throws(JournalError) {
        let draft = path + ".new"
        options.files.removeDatabase(draft)
        do throws(JournalError) {
            let connection = try Connection(path: draft, access: .create, options)
            defer { connection.close() }
            try options.files.limitToOwner(draft)
            try connection.execute("PRAGMA page_size = \(pageBytes)")
            try connection.execute("PRAGMA synchronous = FULL")
            try connection.execute("PRAGMA application_id = \(applicationID)")
            try JournalSchema.migrate(connection)
            let row = FileRow(
                identity: FileIdentity(
                    file: options.fileID ?? .random(), cluster: nil, node: nil, name: nil, starts: StartHistory()),
                nextReplica: 1, flushedThrough: 0, createdAt: wallMilliseconds())
            try row.write(connection.prepare(FileRow.replace))
            // In WAL mode from the start: a kill during a change of mode would leave a rollback journal.
            try connection.setJournalMode("wal")
            connection.setKeepsWAL(false)
        } catch {
            options.files.removeDatabase(draft)
            throw error
        }
        KillPoint.pass(.birth)
        try options.files.rename(draft, to: path)
        try options.files.flushFolder(directory)
    }

    /// Counts the start and stores the process's id.
    private static func recordStart(_ row: inout FileRow, _ process: UniqueID, _ connection: Connection)
        throws(JournalError)
    {
        try connection.execute("BEGIN IMMEDIATE")
        row.identity.starts = try StartRow.history(connection, count: row.identity.starts.count)
        row.identity.starts.begin(process)
        try StartRow.write(row.identity.starts, at: wallMilliseconds(), connection)
        try row.write(connection.prepare(FileRow.replace))
        try connection.execute("COMMIT")
    }

    /// Checks a journal like `open`, but without creating the side files that SQLite's readers leave beside one that
    /// was closed cleanly.
    ///
    /// - Returns: the file's schema version; this program's is `newestSchema`.
    public static func schema(in directory: String) throws(JournalError) -> Int {
        let options = JournalOptions()
        let path = directory + "/" + fileName
        guard options.files.size(path) != nil else { throw .notFound(path) }
        // A running node always has a WAL beside its file.
        return try checkedVersion(path, options, options.files.size(path + "-wal") == nil ? .immutable : .readOnly)
    }

    /// The newest schema version that this program knows.
    public static var newestSchema: Int { Migrations.newest }

    /// The schema version that a program must know to use the data of a cluster with this format.
    package static func schemaNeeded(atFormat floor: UInt32) -> Int {
        floor > FormatVersion.oldest ? newestSchema : Migrations.previous
    }

    /// The file's schema version. Refuses files that this program must not open, without changing them.
    static func checkedVersion(_ path: String, _ options: JournalOptions, _ access: Connection.Access)
        throws(JournalError) -> Int
    {
        guard options.files.size(path) != 0 else { throw .notADatabase(path, "the file is empty") }
        let connection = try Connection(path: path, access: access, options)
        defer { connection.close() }
        guard try connection.integer("PRAGMA application_id") == applicationID else {
            // Fails for a file that is no database; another program's database passes.
            let tables = try connection.integer(
                "SELECT count(*) FROM sqlite_schema WHERE name IN ('journal', 'segments', 'checkpoints', 'migrations')")
            if tables == 4, let version = try? connection.integer("SELECT max(version) FROM migrations") {
                throw .dump(path, applicationID: applicationID, version: version)
            }
            throw .notADatabase(path, "it is another program's SQLite database")
        }
        let version = try connection.userVersion()
        guard version <= Migrations.newest else {
            throw .newerVersion(path, found: version, known: Migrations.newest)
        }
        let row = try FileRow.read(connection)
        if let expected = options.expectedCluster, let found = row.identity.cluster, found != expected {
            throw .otherCluster(path, found: found.description, expected: expected.description)
        }
        if version >= 3 { _ = try StartRow.history(connection, count: row.identity.starts.count) }
        return try JournalSchema.appliedVersion(connection)
    }

    /// Writes the WAL's bytes again before using any of them.
    ///
    /// After a failed fsync, written pages may exist only in the system's cache. They read correctly, even in the next
    /// process, but no later fsync writes them (Rebello et al., Can Applications Recover from fsync Failures?, USENIX
    /// ATC 2020). Without the rewrite, entries could be acknowledged and then lost in a power cut, or the database
    /// could become newer than its WAL.
    ///
    /// Also truncates what follows the last complete transaction: torn frames of this round, left behind newer ones,
    /// would look like damage (`WALNote`).
    private static func refreshWAL(_ path: String, _ options: JournalOptions) throws(JournalError) {
        let wal = path + "-wal"
        guard let size = options.files.size(wal), size > 0 else { return }
        try options.files.rewrite(wal, keeping: WALHeader(options.files, wal)?.committedBytes() ?? 0)
    }

    /// Sets the pragmas that durability depends on, and reads them back, as SQLite ignores some without an error.
    static func configure(_ connection: Connection, _ options: JournalOptions) throws(JournalError) {
        var wanted: [(name: String, value: String, readBack: String)] = [
            ("journal_mode", "WAL", "wal"),
            ("synchronous", "FULL", "2"),
            ("wal_autocheckpoint", "0", "0"),
            ("journal_size_limit", "\(options.walBytesMax)", "\(options.walBytesMax)"),
            ("secure_delete", "ON", "1"),
            ("cache_size", "-32768", "-32768"),
            ("temp_store", "MEMORY", "2"),
            ("trusted_schema", "OFF", "0"),
        ]
        if holdfast_is_macos() {
            // On macOS, fsync alone leaves data in the drive's cache
            // (https://www.sqlite.org/pragma.html#pragma_fullfsync).
            wanted += [("fullfsync", "ON", "1"), ("checkpoint_fullfsync", "ON", "1")]
        }
        for (name, value, readBack) in wanted {
            _ = try connection.text("PRAGMA \(name) = \(value)")
            let found = try connection.text("PRAGMA \(name)") ?? "nothing"
            guard found == readBack else {
                throw .failed(connection.path, "PRAGMA \(name) is \(found) and not \(readBack)")
            }
        }
        connection.watchWAL()
    }

    /// SQLite's version, for the log: before 3.51.3, two connections that write and checkpoint the WAL at once could
    /// corrupt it.
    public static var sqliteVersion: String { String(cString: sqlite3_libversion()) }
}
