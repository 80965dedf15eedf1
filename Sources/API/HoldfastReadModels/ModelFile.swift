internal import Foundation
package import GRDB
internal import HoldfastNode

/// The rows are copies of entities' data, so only their owner may read them.
private let privateMode: mode_t = 0o600

/// SQLite would follow the umask, but gives its other files the mode of this one. It reports any error itself.
private func createPrivateFile(_ path: String) {
    // Closing an existing file would release SQLite's locks on it.
    let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, privateMode)
    if descriptor >= 0 { close(descriptor) }
}

/// The SQLite file of a read model: the author's tables, and their position in each kind's feed.
struct ModelFile: RowStore {
    let path: String
    let writer: DatabaseQueue
    let build: String
    /// The version of the projection that made the rows.
    let version: Int
    private let identity: FileIdentity?
    /// Keeps other writers out.
    private let lock: WriterLock?

    /// Opens or creates the file.
    /// - Throws: `ModelFault.foreign` for another database, and errors of SQLite or of the author's tables.
    init(_ path: String, for projection: Projection, lock: WriterLock? = nil) throws {
        self.lock = lock
        var configuration = Configuration()
        // Readers do not block the writer. Commits are not flushed, as rows and position are lost together.
        configuration.journalMode = .wal
        configuration.busyMode = .timeout(5)
        configuration.label = "holdfast.\(projection.name)"
        createPrivateFile(path)
        writer = try DatabaseQueue(path: path, configuration: configuration)
        self.path = path
        (build, version) = try writer.write { database -> (build: String, version: Int) in
            if try !database.tableExists("holdfast_model") {
                guard try Int.fetchOne(database, sql: "SELECT count(*) FROM sqlite_schema") == 0 else {
                    throw ModelFault.foreign(path)
                }
                try database.createModelTables(
                    name: projection.name, version: projection.version, build: UUID().uuidString)
                try projection.makeTables(database)
            }
            guard let model = try database.model() else { throw ModelFault.foreign(path) }
            // Only once, so that an operator can let others read the file.
            if try database.upgradeModelTables() {
                for suffix in ["", "-wal", "-shm", ".lock"] { chmod(path + suffix, privateMode) }
            }
            return model
        }
        identity = FileIdentity(path)
    }

    func isCurrent() -> Bool { identity != nil && FileIdentity(path) == identity }

    func replace(with other: ModelFile) async throws -> Bool {
        try await writer.writeWithoutTransaction { database in
            try other.writer.writeWithoutTransaction { try $0.backup(to: database) }
        }
        return true
    }

    func close() { try? writer.close() }

    var location: StoreLocation { StoreLocation(path: path) }

    func run<Value: Sendable>(_ body: @escaping @Sendable (Database) throws -> Value) async throws -> Value {
        try await writer.writeWithoutTransaction(body)
    }

    func transact(_ body: @escaping @Sendable (Database) throws -> Void) async throws {
        try await writer.writeWithoutTransaction { database in
            try database.inTransaction(.immediate) {
                try body(database)
                return .commit
            }
        }
    }

    func isStoreError(_ error: any Error) -> Bool {
        if error is CancellationError { return true }
        guard let error = error as? DatabaseError else { return false }
        return switch error.resultCode {
        case .SQLITE_PERM, .SQLITE_ABORT, .SQLITE_BUSY, .SQLITE_LOCKED, .SQLITE_NOMEM, .SQLITE_READONLY,
            .SQLITE_INTERRUPT, .SQLITE_IOERR, .SQLITE_CORRUPT, .SQLITE_FULL, .SQLITE_CANTOPEN, .SQLITE_PROTOCOL,
            .SQLITE_NOTADB:
            true
        default: false
        }
    }
}

extension Database: ModelTables {
    package func textRows(_ sql: String, _ values: [String]) throws -> [[String: String]] {
        try Row.fetchAll(cachedStatement(sql: sql), arguments: StatementArguments(values)).map { row in
            Dictionary(uniqueKeysWithValues: row.map { ($0, String.fromDatabaseValue($1) ?? $1.description) })
        }
    }
}

/// The folder of an SQLite read model's file.
struct ModelFolder: RowStorage {
    let path: String
    let projection: Projection

    var location: StoreLocation { StoreLocation(path: path) }
    private var newPath: String { Self.rebuildPath(of: path) }

    static func rebuildPath(of path: String) -> String { "\(path).rebuild" }

    func open() throws -> ModelFile? {
        let folder = (path as NSString).deletingLastPathComponent
        do { try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true) } catch {
            throw ModelFault.notMade(folder, error.localizedDescription)
        }
        guard let lock = try WriterLock.acquire("\(path).lock") else { return nil }
        return try ModelFile(path, for: projection, lock: lock)
    }

    func openForRebuild() throws -> ModelFile {
        removeRebuild()
        return try ModelFile(newPath, for: projection)
    }

    func removeRebuild() {
        for suffix in ["", "-wal", "-shm"] { try? FileManager.default.removeItem(atPath: newPath + suffix) }
    }
}

extension StoreLocation {
    fileprivate init(path: String) { self.init(key: "path", name: path, removal: "delete \(path)") }
}

/// Distinguishes a file from a later one with the same name.
struct FileIdentity: Equatable {
    private let device: UInt64
    private let number: UInt64

    /// Nil if the file does not exist.
    init?(_ path: String) {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        device = UInt64(truncatingIfNeeded: status.st_dev)
        number = UInt64(truncatingIfNeeded: status.st_ino)
    }
}

/// Ensures that one process writes a file, and the others wait. The kernel releases the lock with its process.
///
/// Correctness does not depend on it: a writer without the lock finds that the position has changed, and writes nothing
/// twice.
final class WriterLock: Sendable {
    private let descriptor: Int32

    private init(_ descriptor: Int32) { self.descriptor = descriptor }

    deinit { close(descriptor) }

    /// Takes the lock, and writes this process's id into its file, for operators.
    /// - Returns: nil while another writer has it.
    /// - Throws: if the file cannot be created.
    static func acquire(_ path: String) throws -> WriterLock? {
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, privateMode)
        guard descriptor >= 0 else { throw ModelFault.notMade(path, String(cString: strerror(errno))) }
        let lock = WriterLock(descriptor)
        // If the file system does not support locks, go on without.
        if flock(descriptor, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK || errno == EINTR { return nil }
        let name = "\(getpid())\n"
        _ = ftruncate(descriptor, 0)
        _ = pwrite(descriptor, name, name.utf8.count, 0)
        return lock
    }
}
