import CHoldfastSQLite
public import HoldfastEngine
import HoldfastPrimitives

#if canImport(Darwin)
    import Darwin
#elseif canImport(Musl)
    import Musl
#else
    import Glibc
#endif

/// A node's folder, locked but not opened: for commands that move it away.
public final class JournalFolder {
    public let path: String
    private let lock: FolderLock
    private let files = LocalFileSystem()

    /// - Throws: `.notFound` if it contains no journal; `.inUse` while a node runs on it.
    public init(locking path: String) throws(JournalError) {
        var trimmed = path
        while trimmed.count > 1, trimmed.hasSuffix("/") { trimmed.removeLast() }
        self.path = trimmed
        let file = trimmed + "/" + JournalFile.fileName
        guard files.size(file) != nil || files.size(file + "-wal") != nil else { throw .notFound(file) }
        lock = try FolderLock(folder: trimmed)
    }

    deinit { lock.release() }

    /// How many bytes this user may still write to the file system of `path`; nil if that is unknown.
    public static func freeBytes(at path: String) -> UInt64? { LocalFileSystem().freeBytes(path) }

    /// Creates an empty file that will be mapped into memory, unless it exists.
    ///
    /// btrfs needs new space for every page that it rewrites, and on a full disk ends a process that writes to such
    /// memory. Files without copy-on-write need none: for mapped memory since Linux 6.16, for `write` before.
    public static func makeFileWrittenInPlace(_ path: String) { holdfast_make_file_written_in_place(path) }

    /// The journal's identity; nil if it is unreadable.
    public func identity() -> FileIdentity? {
        guard let connection = try? Connection(path: path + "/" + JournalFile.fileName, access: .readOnly) else {
            return nil
        }
        defer { connection.close() }
        return try? FileRow.read(connection).identity
    }

    /// Renames the folder durably. Its contents stay the same.
    public func move(to other: String) throws(JournalError) {
        guard files.size(other) == nil else { throw .cannotWrite(other, "it exists already") }
        try files.rename(path, to: other)
        try files.flushFolder(LocalFileSystem.parent(of: path))
    }
}

/// Lets one writer at a time open a folder, by a lock on a file of its own, as the locks on the database belong to
/// SQLite.
///
/// The kernel drops the lock when the process ends, however it ends. It is a `flock` lock, which also keeps out a
/// second opening by the same process; POSIX record locks would not.
///
/// The file also stores a `WALNote` and a `ContentNote`.
final class FolderLock {
    private var descriptor: Int32

    init(folder: String) throws(JournalError) {
        let path = folder + "/lock"
        descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw LocalFileSystem.failure(path) }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            let isLocked = errno == EWOULDBLOCK
            let reason = LocalFileSystem.reason()
            let owner = Self.owner(descriptor)
            close(descriptor)
            throw isLocked ? .inUse(folder, by: owner) : .cannotWrite(path, "flock: \(reason)")
        }
        previousNote = WALNote(line: Self.read(descriptor, at: Self.noteOffset))
        // Only for the error message that a second process shows.
        write([Array("process \(getpid())".utf8)], of: Self.noteOffset, at: 0)
    }

    /// The note that the last process left, if it did not shut down cleanly.
    let previousNote: WALNote?
    /// The first line is padded to this length.
    private static let noteOffset = 32

    /// Notes how much of the WAL is acknowledged, for the next start. Not flushed: an old note is still a lower bound.
    ///
    /// - Parameter content: the bytes of a `ContentNote`.
    func note(_ note: WALNote?, content: [UInt8] = []) {
        write([note?.bytes ?? [], content], of: WALNote.lineBytes, at: Self.noteOffset)
    }

    /// Pads each line to `length` bytes.
    private func write(_ lines: [[UInt8]], of length: Int, at offset: Int) {
        guard descriptor >= 0 else { return }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(lines.count * length)
        for line in lines {
            bytes += line
            bytes += repeatElement(UInt8(ascii: " "), count: max(0, length - 1 - line.count))
            bytes.append(UInt8(ascii: "\n"))
        }
        _ = pwrite(descriptor, bytes, bytes.count, off_t(offset))
    }

    private static func read(_ descriptor: Int32, at offset: Int) -> String {
        var bytes = [UInt8](repeating: 0, count: WALNote.lineBytes)
        let count = pread(descriptor, &bytes, bytes.count, off_t(offset))
        guard count > 0 else { return "" }
        let line = bytes[..<count].prefix { $0 != UInt8(ascii: "\n") }
        return String(decoding: line, as: UTF8.self)
    }

    /// Reads the note without holding the lock. The lock's owner may write it at the same time.
    static func note(in folder: String) -> WALNote? { WALNote(line: line(in: folder, at: noteOffset)) }

    /// The line of the `ContentNote`, read in the same way.
    static func content(in folder: String) -> String { line(in: folder, at: noteOffset + WALNote.lineBytes) }

    private static func line(in folder: String, at offset: Int) -> String {
        let descriptor = open(folder + "/lock", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return "" }
        defer { close(descriptor) }
        return read(descriptor, at: offset)
    }

    deinit { release() }

    /// Unlocks explicitly: a forked copy of this process shares the lock and would otherwise keep it until it closes
    /// its descriptor.
    func release() {
        guard descriptor >= 0 else { return }
        flock(descriptor, LOCK_UN)
        close(descriptor)
        descriptor = -1
    }

    private static func owner(_ descriptor: Int32) -> String? {
        let line = read(descriptor, at: 0).split(separator: " ").joined(separator: " ")
        return line.isEmpty ? nil : line
    }
}

/// Notices when the files of an open journal are deleted, moved, replaced or shortened. Writes to them still succeed
/// then, but are gone after a restart.
///
/// Checked before a batch is reported durable, before the WAL is copied, and regularly when idle. Each check takes
/// nine system calls.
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

    /// Describes what is wrong with the files; nil if they are the ones that were opened and long enough.
    mutating func problem(_ connection: Connection, _ files: any FileSystem) -> String? {
        // SQLite's length of the WAL and the file's are read one after the other. In between, another program may copy
        // the WAL and start it over.
        for _ in 0..<3 {
            guard let problem = check(connection, files) else { return nil }
            if problem.isFinal { return problem.text }
            sleepMilliseconds(Self.pauseMilliseconds)
        }
        return check(connection, files)?.text
    }

    private mutating func check(_ connection: Connection, _ files: any FileSystem) -> (text: String, isFinal: Bool)? {
        var (database, file): (FileStatus?, FileStatus?)
        for (path, status) in opened {
            guard let found = files.status(path) else { return ("\(name(path)) no longer exists", true) }
            guard found.isSameFile(as: status) else { return ("\(name(path)) was replaced by another file", true) }
            if path == self.database { database = found }
            if path == wal { file = found }
        }
        guard let database = database ?? files.status(self.database), let file = file ?? files.status(wal) else {
            return ("the journal's files no longer exist", true)
        }
        guard let extent = connection.walExtent() else { return nil }
        // VACUUM makes the database smaller, with fewer pages.
        guard database.bytes >= min(databaseBytes, extent.pages * JournalFile.pageBytes) else {
            return ("journal.db has been shortened to \(database.bytes) bytes", false)
        }
        // A database that was emptied during a copy of the WAL is long enough again, but has holes.
        if let word = connection.databaseWord(at: Self.constantPage) {
            guard word != 0 || !hasConstantPage else { return ("journal.db has lost its beginning", false) }
            hasConstantPage = word != 0
        }
        guard file.bytes >= extent.bytes else {
            return ("journal.db-wal has been shortened to \(file.bytes) bytes", false)
        }
        if let problem = checkFrames(extent, connection) { return (problem, false) }
        databaseBytes = database.bytes
        known = extent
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
