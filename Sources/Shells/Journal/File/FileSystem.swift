import CHoldfastPlatform
import CHoldfastSQLite
import HoldfastTestSwitches
import Synchronization

#if canImport(Darwin)
    import Darwin
#elseif canImport(Musl)
    import Musl
#else
    import Glibc
#endif

/// The file system calls that the journal makes itself, besides SQLite's. Tests replace them to inject disk faults.
///
/// None may open the database file: closing it again would drop SQLite's POSIX locks on it
/// (https://www.sqlite.org/howtocorrupt.html, §2.2).
protocol FileSystem: Sendable {
    /// Makes a folder that only its owner can read, and its missing parents, and flushes each one's parent.
    func makeFolder(_ path: String) throws(JournalError)
    /// Flushes a folder, so that the names in it survive a power cut.
    func flushFolder(_ path: String) throws(JournalError)
    func rename(_ from: String, to: String) throws(JournalError)
    func remove(_ path: String)
    /// Nil if there is no such file.
    func size(_ path: String) -> Int?
    /// Nil if there is no such file.
    func status(_ path: String) -> FileStatus?
    /// Reads a range of a file; fewer bytes at its end. Only for the WAL, on which SQLite holds no locks.
    func read(_ path: String, _ range: Range<Int>) throws(JournalError) -> [UInt8]
    /// Writes the first `bytes` bytes of a file again as they are, truncates the rest, and flushes the file. Only for
    /// the WAL.
    func rewrite(_ path: String, keeping bytes: Int) throws(JournalError)
    /// Whether this process's effective user may write the file.
    func isWritable(_ path: String) -> Bool
    func limitToOwner(_ path: String) throws(JournalError)
    /// How many bytes this user may still write to the file system of `path`; nil if that is unknown.
    func freeBytes(_ path: String) -> UInt64?
}

extension FileSystem {
    /// Removes the files that SQLite keeps beside a database.
    func removeSideFiles(of path: String) { for suffix in ["-journal", "-wal", "-shm"] { remove(path + suffix) } }

    func removeDatabase(_ path: String) {
        remove(path)
        removeSideFiles(of: path)
    }

    /// The folder that relative paths start from.
    var workingFolder: String {
        guard let path = getcwd(nil, 0) else { return "." }
        defer { free(path) }
        return String(cString: path)
    }
}

/// Identifies a file and its length.
struct FileStatus: Hashable, Sendable {
    var device: UInt64
    var inode: UInt64
    var bytes: Int

    func isSameFile(as other: FileStatus) -> Bool { device == other.device && inode == other.inode }
}

/// Linux's `statx`, which can leave out a file's times. After `stat` has read them, Linux 6.13 and later give the
/// next write a new time, and the next flush may have to write the inode too.
private struct Statx: Sendable {
    private typealias Function =
        @convention(c) @Sendable (Int32, UnsafePointer<CChar>, Int32, UInt32, UnsafeMutableRawPointer?) -> Int32
    private let function: Function

    /// Nil if the system lacks or forbids the call. Swift's modules of the C library do not declare it.
    static let available: Statx? = {
        guard let symbol = dlsym(dlopen(nil, RTLD_LAZY), "statx") else { return nil }
        let statx = Statx(function: unsafeBitCast(symbol, to: Function.self))
        return statx.status("/") == nil ? nil : statx
    }()

    func status(_ path: String) -> FileStatus? {
        // `STATX_INO | STATX_SIZE`, and `struct statx` as words. Both are the same on all architectures.
        let wanted: UInt32 = 0x100 | 0x200
        return withUnsafeTemporaryAllocation(of: UInt64.self, capacity: 32) { words in
            // Passing the string itself would copy it into a new array.
            guard path.withCString({ function(AT_FDCWD, $0, 0, wanted, words.baseAddress) }) == 0 else { return nil }
            return FileStatus(device: words[17], inode: words[4], bytes: Int(clamping: words[5]))
        }
    }
}

/// The file system of this machine.
struct LocalFileSystem: FileSystem {
    func makeFolder(_ path: String) throws(JournalError) {
        if isFolder(path) { return }
        let parent = Self.parent(of: path)
        if parent != path { try makeFolder(parent) }
        guard mkdir(path, 0o700) == 0 || (errno == EEXIST && isFolder(path)) else {
            throw errno == EEXIST ? .cannotWrite(path, "it is a file and not a directory") : Self.failure(path)
        }
        try flushFolder(parent)
    }

    func flushFolder(_ path: String) throws(JournalError) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .cannotWrite(path, Self.reason()) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw .failed(path, "fsync of the directory: \(Self.reason())") }
    }

    func rename(_ from: String, to: String) throws(JournalError) {
        guard renameFile(from, to) == 0 else { throw Self.failure(to) }
    }

    func remove(_ path: String) { unlink(path) }
    func removeEmptyFolder(_ path: String) { rmdir(path) }

    func size(_ path: String) -> Int? { status(path)?.bytes }

    func status(_ path: String) -> FileStatus? {
        if let statx = Statx.available { return statx.status(path) }
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        // Only compared with each other, so a bit cast will do.
        return FileStatus(
            device: UInt64(truncatingIfNeeded: status.st_dev), inode: UInt64(truncatingIfNeeded: status.st_ino),
            bytes: Int(status.st_size))
    }

    private func isFolder(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    func read(_ path: String, _ range: Range<Int>) throws(JournalError) -> [UInt8] {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .failed(path, Self.reason()) }
        defer { close(descriptor) }
        return try Self.read(descriptor, path, range)
    }

    private static func read(_ descriptor: Int32, _ path: String, _ range: Range<Int>) throws(JournalError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: range.count)
        var filled = 0
        while filled < bytes.count {
            let count = bytes.withUnsafeMutableBytes {
                pread(descriptor, $0.baseAddress! + filled, $0.count - filled, off_t(range.lowerBound + filled))
            }
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw .failed(path, "read: \(reason())") }
            if count == 0 { break }
            filled += count
        }
        bytes.removeLast(bytes.count - filled)
        return bytes
    }

    private static let rewriteBufferBytes = 1 << 20

    func rewrite(_ path: String, keeping kept: Int) throws(JournalError) {
        let descriptor = open(path, O_RDWR | O_CLOEXEC)
        guard descriptor >= 0 else { throw .cannotWrite(path, Self.reason()) }
        defer { close(descriptor) }
        var offset = 0
        while true {
            let bytes = try Self.read(descriptor, path, offset..<min(kept, offset + Self.rewriteBufferBytes))
            guard !bytes.isEmpty else { break }
            var written = 0
            while written < bytes.count {
                let count = bytes.withUnsafeBytes {
                    pwrite(descriptor, $0.baseAddress! + written, $0.count - written, off_t(offset + written))
                }
                if count < 0, errno == EINTR { continue }
                guard count > 0 else {
                    throw Self.isOutOfSpace ? .noSpace(path, "write") : .failed(path, "write: \(Self.reason())")
                }
                written += count
            }
            offset += bytes.count
        }
        guard ftruncate(descriptor, off_t(offset)) == 0 else { throw .failed(path, "ftruncate: \(Self.reason())") }
        guard holdfast_flush_file(descriptor) else { throw .failed(path, "fsync: \(Self.reason())") }
    }

    func isWritable(_ path: String) -> Bool { faccessat(AT_FDCWD, path, W_OK, AT_EACCESS) == 0 }

    func limitToOwner(_ path: String) throws(JournalError) {
        guard chmod(path, 0o600) == 0 else { throw .cannotWrite(path, Self.reason()) }
    }

    func freeBytes(_ path: String) -> UInt64? {
        var status = statvfs()
        // File systems without blocks, such as /proc, are never full.
        guard statvfs(path, &status) == 0, status.f_blocks > 0 else { return nil }
        let (bytes, overflow) = UInt64(status.f_bavail).multipliedReportingOverflow(by: UInt64(status.f_frsize))
        return overflow ? .max : bytes
    }

    static func parent(of path: String) -> String {
        var trimmed = path[...]
        while trimmed.count > 1, trimmed.last == "/" { trimmed.removeLast() }
        guard let slash = trimmed.lastIndex(of: "/") else { return "." }
        return slash == trimmed.startIndex ? "/" : String(trimmed[..<slash])
    }

    /// The error for the last failed call on `path`.
    static func failure(_ path: String) -> JournalError {
        isOutOfSpace ? .noSpace(path, reason()) : .cannotWrite(path, reason())
    }

    private static var isOutOfSpace: Bool { errno == ENOSPC || errno == EDQUOT }

    /// The reason of the last failed call, in words.
    static func reason() -> String { String(cString: strerror(errno)) }
}

/// The C function, which the method of the same name hides.
private func renameFile(_ from: String, _ to: String) -> Int32 { rename(from, to) }

/// Milliseconds since 1970 by the wall clock. Only to show to people: the clock may jump.
func wallMilliseconds() -> Int64 { milliseconds(of: CLOCK_REALTIME) }

func monotonicMilliseconds() -> Int64 { milliseconds(of: CLOCK_MONOTONIC) }

private func milliseconds(of clock: clockid_t) -> Int64 {
    var time = timespec()
    clock_gettime(clock, &time)
    return Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
}

/// Blocks this thread. Only for the journal's own threads.
func sleepMilliseconds(_ count: UInt32) { usleep(count * 1_000) }

/// Lets a test of a few hundred events meet what takes hundreds of thousands: the index by entity, checkpoints in slices,
/// copies of the WAL, and the checkpoints of a restore. Only speed suffers.
package enum SmallSteps {
    package static let areOn: Bool = TestSwitch.smallSteps.isOn
}

/// Points in the journal's work where a crash test can kill the process, as by `kill -9`.
///
/// Set only by `HOLDFAST_KILL_POINT=NAME:COUNT` in the environment: the process ends when it reaches the point for the
/// COUNTth time.
public enum KillPoint: String, CaseIterable, Sendable {
    /// SQLite has written to the WAL but not flushed it.
    case walWrite = "wal-write"
    /// SQLite has written to the database, while copying the WAL or creating the file.
    case databaseWrite = "database-write"
    /// A batch is in the transaction but not committed.
    case beforeCommit = "before-commit"
    /// A batch is flushed but not acknowledged.
    case committed
    /// Some rows of an entity checkpoint are written.
    case checkpoint
    /// A part of a peer's snapshot is written.
    case install
    /// Some of the retired or trimmed rows are deleted.
    case reclaim
    /// A migration has run but is not committed.
    case migration
    /// A new file is complete but does not have its name yet.
    case birth
    /// The start counter is written, but nothing is recovered.
    case opened

    private static let armed: (point: KillPoint, count: Int)? = {
        guard let text = TestSwitch.killPoint.value else { return nil }
        let parts = text.split(separator: ":")
        guard parts.count == 2, let point = KillPoint(rawValue: String(parts[0])), let count = Int(parts[1]) else {
            return nil
        }
        return (point, count)
    }()
    private static let passes = Atomic<Int>(0)

    /// Ends the process if `point` is set and has been reached often enough.
    static func pass(_ point: KillPoint) {
        guard let armed, armed.point == point else { return }
        if passes.add(1, ordering: .relaxed).newValue == armed.count { kill(getpid(), SIGKILL) }
    }

    /// Intercepts SQLite's writes, if a point there is set. Only Linux can tell which file they go to.
    static func watchWrites() {
        guard let armed, armed.point == .walWrite || armed.point == .databaseWrite, let vfs = sqlite3_vfs_find(nil)
        else { return }
        let written: @convention(c) (Int32, UnsafeRawPointer?, Int, Int) -> Int = { file, bytes, count, offset in
            let result = pwrite(file, bytes, count, off_t(offset))
            KillPoint.wrote(file)
            return result
        }
        for name in ["pwrite", "pwrite64"] {
            _ = vfs.pointee.xSetSystemCall(vfs, name, unsafeBitCast(written, to: sqlite3_syscall_ptr.self))
        }
    }

    private static func wrote(_ file: Int32) {
        var path = [CChar](repeating: 0, count: 1_024)
        let length = readlink("/proc/self/fd/\(file)", &path, path.count - 1)
        guard length > 0 else { return }
        let name = String(decoding: path[..<length].map { UInt8(bitPattern: $0) }, as: UTF8.self)
        if name.hasSuffix("-wal") { pass(.walWrite) } else if name.contains("journal.db") { pass(.databaseWrite) }
    }
}
