/// Notices when the files of an open journal are deleted, moved, replaced or shortened. Writes to them still succeed
/// then, but are gone after a restart.
///
/// A commit is stored in the WAL, so that file is checked before each commit is reported durable, with three system
/// calls. All files take nine, and are checked periodically and before each copy of the WAL.
struct FolderWatch {
    private let folder: String
    private let database: String
    private let wal: String
    /// The files as they were when the journal was opened, including the WAL's index and the lock file.
    private let opened: [(path: String, status: FileStatus)]
    /// The greatest length of the database seen so far.
    private var databaseBytes: Int
    /// Whether the page at `constantPage` has been seen in the database's file. At first it is only in the WAL.
    private var hasConstantPage = false
    /// The WAL's salt and length when it was last found complete.
    private var known: WALExtent?

    /// - Parameter path: the database's. Stored as an absolute path: a relative one would still work after somebody
    ///   moved the folder, and hide it.
    init(path: String, directory: String, _ files: any FileSystem) {
        let root = path.hasPrefix("/") ? "" : files.workingFolder + "/"
        folder = root + directory
        database = root + path
        wal = database + "-wal"
        let names = [database, wal, database + "-shm", folder + "/lock"]
        opened = names.compactMap { name in files.status(name).map { (name, $0) } }
        databaseBytes = files.status(database)?.bytes ?? 0
    }

    /// The pause before a second look, as another program may be changing the files legitimately.
    private static let pauseMilliseconds: UInt32 = 10

    /// The offset of the third page. It is the root of `migrations`, so it is never empty, and hardly ever written again.
    private static let constantPage = 2 * JournalFile.pageBytes

    enum Scope { case wal, allFiles }

    /// Describes what is wrong with the files; nil if they are the ones that were opened and long enough.
    mutating func problem(in scope: Scope, _ connection: Connection, _ files: any FileSystem) -> String? {
        // SQLite's length of the WAL and the file's are read one after the other. In between, another program may copy
        // the WAL and start it over.
        for _ in 0..<3 {
            guard let problem = check(scope, connection, files) else { return nil }
            if problem.isFinal { return problem.text }
            sleepMilliseconds(Self.pauseMilliseconds)
        }
        return check(scope, connection, files)?.text
    }

    private mutating func check(_ scope: Scope, _ connection: Connection, _ files: any FileSystem) -> (
        text: String, isFinal: Bool
    )? {
        var (database, file): (FileStatus?, FileStatus?)
        for (path, status) in opened where scope == .allFiles || path == wal {
            guard let found = files.status(path) else { return ("\(name(path)) no longer exists", true) }
            guard found.isSameFile(as: status) else { return ("\(name(path)) was replaced by another file", true) }
            if path == wal { file = found } else if path == self.database { database = found }
        }
        guard let file = file ?? files.status(wal) else { return ("the journal's files no longer exist", true) }
        guard let extent = connection.walExtent() else { return nil }
        if let database, let problem = checkDatabase(database, extent, connection) { return (problem, false) }
        guard file.bytes >= extent.bytes else {
            return ("journal.db-wal has been shortened to \(file.bytes) bytes", false)
        }
        if let problem = checkFrames(extent, connection) { return (problem, false) }
        known = extent
        return nil
    }

    private mutating func checkDatabase(_ file: FileStatus, _ extent: WALExtent, _ connection: Connection) -> String? {
        // VACUUM makes the database smaller, with fewer pages.
        guard file.bytes >= min(databaseBytes, extent.pages * JournalFile.pageBytes) else {
            return "journal.db has been shortened to \(file.bytes) bytes"
        }
        // A database that was emptied during a copy of the WAL is long enough again, but has holes.
        if let word = connection.databaseWord(at: Self.constantPage) {
            guard word != 0 || !hasConstantPage else { return "journal.db has lost its beginning" }
            hasConstantPage = word != 0
        }
        databaseBytes = file.bytes
        return nil
    }

    /// A WAL that was truncated and then written beyond its new end is long enough, but has zeros where frames were.
    private func checkFrames(_ extent: WALExtent, _ connection: Connection) -> String? {
        guard extent.frames > 0 else { return nil }
        // A failed read proves nothing.
        if let salt = connection.walWord(at: WALExtent.saltInHeader), salt != extent.salt {
            return "journal.db-wal has lost its beginning"
        }
        guard let known, known.frames > 0, known.salt == extent.salt, known.frames <= extent.frames else { return nil }
        let offset = WALExtent.offset(ofFrame: known.frames - 1) + WALExtent.saltInFrame
        guard let salt = connection.walWord(at: offset), salt != extent.salt else { return nil }
        return "journal.db-wal has lost frame \(known.frames)"
    }

    /// The file's name in the folder, for messages.
    private func name(_ path: String) -> String { String(path.dropFirst(folder.count + 1)) }

    func error(_ problem: String) -> JournalError {
        JournalError(
            .failed,
            "The data directory \(folder) has changed under the running node: \(problem). The node stops, as new "
                + "writes would be lost at a restart. Acknowledged data is in the files that the node had open, if "
                + "they still exist, and on the cluster's other nodes. If the directory was moved, move it back and "
                + "start the node. If it is lost, start the node with an empty data directory: it joins the cluster "
                + "as a new member.")
    }
}
