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
