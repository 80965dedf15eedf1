import CHoldfastSQLite
import Synchronization

/// Copies the WAL into the database on another thread than the writer's, which goes on committing.
///
/// Before SQLite 3.51.3, a copy corrupts the file if another connection starts the WAL over just as it begins
/// (https://www.sqlite.org/wal.html#walresetbug). So a read transaction is open during each copy. Either it uses the WAL,
/// which then cannot start over, or all of the WAL was copied before it, and SQLite copies nothing while it lasts.
///
/// `@unchecked Sendable`: the connections are only used under `access`.
final class WALCopier: @unchecked Sendable {
    private let copying: Connection
    private let reading: Connection
    /// Held for a whole copy.
    private let access = Mutex(())
    /// The WAL's length when the unfinished copy was requested; nil if there is none. A failure stays.
    private let state = Mutex<Result<Int?, JournalError>>(.success(nil))

    init(path: String, _ options: JournalOptions) throws(JournalError) {
        copying = try Connection(path: path, access: .readWrite, options)
        try JournalFile.configure(copying, options)
        reading = try Connection(path: path, access: .readOnly, options)
        // Opens the WAL now, as the process may run out of file descriptors later.
        for connection in [copying, reading] { _ = try connection.userVersion() }
        // `request` runs on the writer's thread, and can be repeated later.
        sqlite3_busy_timeout(reading.handle, 0)
    }

    /// The WAL's length when the unfinished copy was requested; nil if there is none. Does not wait.
    /// - Throws: if a copy has failed.
    func bytesAtRequest() throws(JournalError) -> Int? { try state.withLock { $0 }.get() }

    /// Has the next `run` copy what is committed now. Call it only when no copy is unfinished.
    /// - Returns: false if another process holds a lock.
    func request(walBytes: Int) throws(JournalError) -> Bool {
        try access.withLock { _ throws(JournalError) in
            do throws(JournalError) {
                // A transaction only starts with its first read.
                try reading.execute("BEGIN; PRAGMA user_version")
            } catch {
                sqlite3_exec(reading.handle, "ROLLBACK", nil, nil, nil)
                guard error.code == .blocked else { throw error }
                return false
            }
            state.withLock { $0 = .success(walBytes) }
            return true
        }
    }

    /// Makes the requested copy, unless it was cancelled.
    func run() {
        endRequest { () throws(JournalError) in
            let before = copying.walExtent()?.copied
            try copying.copyWAL(SQLITE_CHECKPOINT_PASSIVE)
            guard before == nil || copying.walExtent()?.copied != before else { return }
            // SQLite flushes only when it reaches the WAL's end, which would leave all these pages to the writer.
            let result = copying.flushWritten()
            guard result == SQLITE_OK else {
                throw .sqlite(result, String(cString: sqlite3_errstr(result)), doing: "flush", path: copying.path)
            }
        }
    }

    /// Waits for a running copy, or drops one that has not begun.
    /// - Throws: if a copy has failed. Its pages may be lost, so the WAL must never start over.
    func cancel() throws(JournalError) {
        endRequest {}
        _ = try bytesAtRequest()
    }

    private func endRequest(after work: () throws(JournalError) -> Void) {
        access.withLock { _ in
            guard case .success(.some) = state.withLock({ $0 }) else { return }
            let result = Result { () throws(JournalError) -> Int? in
                try work()
                try reading.execute("COMMIT")
                return nil
            }
            state.withLock { $0 = result }
        }
    }

    func close() {
        endRequest {}
        access.withLock { _ in
            reading.close()
            copying.close()
        }
    }
}
