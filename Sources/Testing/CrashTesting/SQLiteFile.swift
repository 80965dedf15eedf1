import CHoldfastSQLite
import HoldfastPrimitives
import HoldfastProcesses

/// A connection to a node's journal that uses SQLite alone, as another program would.
final class SQLiteFile {
    private var connection: OpaquePointer?
    private let path: String

    init(folder: String, isWritable: Bool = false) throws(ChildError) {
        path = folder + "/journal.db"
        // Apple's SQLite refuses a read-only connection to a journal without a WAL, so readers use `query_only`.
        guard sqlite3_open_v2(path, &connection, SQLITE_OPEN_READWRITE, nil) == SQLITE_OK else { throw failure("open") }
        sqlite3_busy_timeout(connection, 5_000)
        // It must not create files if the node has ended before it closes.
        _ = holdfast_sqlite3_db_config_flag(connection, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1)
        if !isWritable { try run("PRAGMA query_only = ON") }
    }

    deinit { sqlite3_close_v2(connection) }

    /// Runs one statement, and passes each row to `body`.
    func run(_ sql: String, _ body: (Columns) -> Void = { _ in }) throws(ChildError) {
        var statement: OpaquePointer?
        guard sqlite3_prepare_v2(connection, sql, -1, &statement, nil) == SQLITE_OK else { throw failure(sql) }
        defer { sqlite3_finalize(statement) }
        while true {
            switch sqlite3_step(statement) {
            case SQLITE_ROW: body(Columns(statement: statement))
            case SQLITE_DONE: return
            default: throw failure(sql)
            }
        }
    }

    private func failure(_ what: String) -> ChildError {
        ChildError("\(path): \(what): \(String(cString: sqlite3_errmsg(connection)))")
    }

    struct Columns {
        let statement: OpaquePointer?

        func integer(_ column: Int32) -> Int64 { sqlite3_column_int64(statement, column) }
        func unsigned(_ column: Int32) -> UInt64 { UInt64(bitPattern: integer(column)) }
        func text(_ column: Int32) -> String { String(decoding: bytes(column), as: UTF8.self) }
        func isNull(_ column: Int32) -> Bool { sqlite3_column_type(statement, column) == SQLITE_NULL }

        func bytes(_ column: Int32) -> [UInt8] {
            guard let start = sqlite3_column_blob(statement, column) else { return [] }
            return Array(UnsafeRawBufferPointer(start: start, count: Int(sqlite3_column_bytes(statement, column))))
        }

        /// Hashes the value and its type onto `seed`.
        func digest(_ column: Int32, _ seed: UInt64) -> UInt64 {
            let type = sqlite3_column_type(statement, column)
            let typed = seed &* 31 &+ UInt64(type)
            switch type {
            case SQLITE_NULL: return Checksum.xxh64([], seed: typed)
            case SQLITE_INTEGER: return withUnsafeBytes(of: integer(column)) { Checksum.xxh64($0, seed: typed) }
            default:
                let count = Int(sqlite3_column_bytes(statement, column))
                return Checksum.xxh64(
                    UnsafeRawBufferPointer(start: sqlite3_column_blob(statement, column), count: count), seed: typed)
            }
        }
    }
}
