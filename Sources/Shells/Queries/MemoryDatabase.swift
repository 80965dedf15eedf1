import CHoldfastSQLite

/// An empty in-memory SQLite database for evaluating expressions. Only one thread at a time may use it.
final class MemoryDatabase {
    let handle: OpaquePointer

    init() throws(ConditionError) {
        var opened: OpaquePointer?
        let flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE
        let result = sqlite3_open_v2(":memory:", &opened, flags, nil)
        guard result == SQLITE_OK, let opened else {
            sqlite3_close_v2(opened)
            throw Self.failure(result)
        }
        handle = opened
    }

    deinit {
        while let statement = sqlite3_next_stmt(handle, nil) { sqlite3_finalize(statement) }
        sqlite3_close_v2(handle)
    }

    private static func failure(_ result: Int32) -> ConditionError {
        ConditionError("SQLite cannot evaluate it: \(String(cString: sqlite3_errstr(result)))")
    }
}
