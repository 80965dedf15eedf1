import CHoldfastSQLite

/// An SQLite connection. One thread at a time may use it, as it is opened without SQLite's mutexes.
final class Connection {
    enum Access {
        case readOnly, readWrite, create
        /// For a file that no process writes, in a read-only folder: SQLite creates no WAL index beside it and takes no
        /// locks (https://www.sqlite.org/uri.html#uriimmutable).
        case immutable
    }

    let handle: OpaquePointer
    let path: String
    /// The WAL's number of frames after this connection's last commit; 0 for a reader.
    private(set) var walFrames = 0
    private(set) var isOpen = true
    /// The file methods that `FreeSpace` replaced.
    private let methods: UnsafeMutableRawPointer?
    /// The library's default for `SQLITE_FCNTL_PERSIST_WAL`.
    private var persistsByDefault: Int32 = -1

    /// Turns off SQLite's memory statistics before the first connection: their global mutex makes threads wait for each
    /// other at every allocation.
    /// - SeeAlso: https://www.sqlite.org/c3ref/c_config_covering_index_scan.html#sqliteconfigmemstatus
    private static let memoryIsUncounted = holdfast_sqlite3_leave_memory_uncounted()

    init(path: String, access: Access, _ options: JournalOptions = JournalOptions()) throws(JournalError) {
        _ = Self.memoryIsUncounted
        self.path = path
        let flags =
            switch access {
            case .readOnly: SQLITE_OPEN_READONLY
            case .immutable: SQLITE_OPEN_READONLY | SQLITE_OPEN_URI
            case .readWrite: SQLITE_OPEN_READWRITE
            case .create: SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE
            }
        var opened: OpaquePointer?
        let name = access == .immutable ? Self.immutableURI(path) : path
        let result = sqlite3_open_v2(name, &opened, flags | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE, options.vfs)
        guard result == SQLITE_OK, let opened else {
            let message = opened.map { String(cString: sqlite3_errmsg($0)) } ?? "out of memory"
            sqlite3_close_v2(opened)
            throw .sqlite(result, message, doing: "open", path: path)
        }
        handle = opened
        // Even a reader locks the file briefly, when it is the first to open it or the last to close it.
        sqlite3_busy_timeout(opened, options.busyTimeoutMilliseconds)
        let isWriter = access == .readWrite || access == .create
        methods = isWriter ? Self.file(of: opened).flatMap(FreeSpace.wipe(whenWriting:)) : nil
        // Apple's SQLite keeps an empty WAL by default, which must not stay beside a file that is then renamed.
        sqlite3_file_control(opened, "main", SQLITE_FCNTL_PERSIST_WAL, &persistsByDefault)
        var leavesWAL: Int32 = 0
        sqlite3_file_control(opened, "main", SQLITE_FCNTL_PERSIST_WAL, &leavesWAL)
        // Closing must neither write nor fail: WAL checkpoints are made explicitly, by the writing connection alone.
        setKeepsWAL(true)
        if access == .readOnly { provideSideFiles(options) }
    }

    /// Apple's SQLite does not create a missing WAL or WAL index for a read-only connection, whose statements then
    /// fail. A writable connection creates the same empty files as other builds of SQLite do, and changes no data.
    /// If that fails too, the caller's first statement reports it.
    private func provideSideFiles(_ options: JournalOptions) {
        let files = LocalFileSystem()
        let read = "PRAGMA schema_version"
        guard files.size(path) != nil, files.size(path + "-wal") == nil || files.size(path + "-shm") ?? 0 == 0,
            sqlite3_exec(handle, read, nil, nil, nil) & 0xff == SQLITE_CANTOPEN,
            let writer = try? Connection(path: path, access: .readWrite, options)
        else { return }
        sqlite3_exec(writer.handle, read, nil, nil, nil)
        writer.close()
    }

    /// Lets a clean close leave an empty WAL if that is the library's default, as its `sqlite3 -readonly` needs one.
    func leaveWALAsByDefault() {
        guard isOpen else { return }
        var persists = persistsByDefault
        sqlite3_file_control(handle, "main", SQLITE_FCNTL_PERSIST_WAL, &persists)
    }

    /// How to open a journal for reading. One that was closed cleanly has no WAL, and may be in another user's folder
    /// or on a read-only disk. A running node always has a WAL.
    static func readingAccess(_ path: String, _ files: any FileSystem) -> Access {
        guard files.size(path + "-wal") == nil else { return .readOnly }
        return files.isWritable(LocalFileSystem.parent(of: path)) && files.isWritable(path) ? .readOnly : .immutable
    }

    private static func immutableURI(_ path: String) -> String {
        var uri = "file:"
        // A path with two leading slashes would be parsed as a host name.
        if path.hasPrefix("/") { uri += "//" }
        for byte in path.utf8 {
            switch byte {
            case UInt8(ascii: "?"), UInt8(ascii: "#"), UInt8(ascii: "%"), 0x80...:
                uri += "%" + String(byte, radix: 16)
            default: uri.unicodeScalars.append(Unicode.Scalar(byte))
            }
        }
        return uri + "?immutable=1"
    }

    deinit { close() }

    /// Sets whether the WAL stays when the last connection closes. Otherwise SQLite copies the rest of it and deletes
    /// it.
    func setKeepsWAL(_ keeps: Bool) {
        let result = holdfast_sqlite3_db_config_flag(handle, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, keeps ? 1 : 0)
        precondition(result == SQLITE_OK, "\(path): SQLite \(result) for NO_CKPT_ON_CLOSE")
    }

    /// Finalizes all statements and closes the file. Uncommitted changes are lost.
    func close() {
        guard isOpen else { return }
        isOpen = false
        while let statement = sqlite3_next_stmt(handle, nil) { sqlite3_finalize(statement) }
        let result = sqlite3_close(handle)
        precondition(result == SQLITE_OK, "\(path) does not close: SQLite \(result)")
        methods?.deallocate()
    }

    /// The database file as SQLite has it open.
    static func file(of handle: OpaquePointer, _ which: Int32 = SQLITE_FCNTL_FILE_POINTER)
        -> UnsafeMutablePointer<sqlite3_file>?
    {
        var file: UnsafeMutablePointer<sqlite3_file>?
        let result = sqlite3_file_control(handle, "main", which, &file)
        return result == SQLITE_OK ? file : nil
    }

    /// Clears the free space of every page, in a file that SQLite wrote without `FreeSpace` and that no other process
    /// writes.
    func wipeFreeSpace(pageBytes: Int) throws(JournalError) {
        guard let file = Self.file(of: handle), let methods = file.pointee.pMethods else { return }
        let page = UnsafeMutableRawBufferPointer.allocate(byteCount: pageBytes, alignment: 8)
        defer { page.deallocate() }
        var (offset, size): (Int64, Int64) = (0, 0)
        var result = methods.pointee.xFileSize(file, &size)
        while result == SQLITE_OK, offset < size {
            result = methods.pointee.xRead(file, page.baseAddress, Int32(pageBytes), offset)
            if result == SQLITE_OK, FreeSpace.bytes(of: UnsafeRawBufferPointer(page), at: offset) != nil {
                result = methods.pointee.xWrite(file, page.baseAddress, Int32(pageBytes), offset)
            }
            offset += Int64(pageBytes)
        }
        guard result == SQLITE_OK else { throw error(result, doing: "wipe free space") }
    }

    /// Empties this connection's page cache. Not inside a transaction.
    func forgetPages() { sqlite3_db_release_memory(handle) }

    /// Counts the WAL's frames at each commit. Also turns off SQLite's automatic checkpoints.
    func watchWAL() {
        let context = Unmanaged.passUnretained(self).toOpaque()
        // The connection outlives its SQLite handle, so the unretained pointer stays valid.
        sqlite3_wal_hook(
            handle,
            { context, _, _, frames in
                Unmanaged<Connection>.fromOpaque(context!).takeUnretainedValue().walFrames = Int(frames)
                return SQLITE_OK
            }, context)
    }

    func error(_ result: Int32, doing what: String) -> JournalError {
        .sqlite(result, String(cString: sqlite3_errmsg(handle)), doing: what, path: path)
    }

    /// Runs statements that return no rows.
    func execute(_ sql: String) throws(JournalError) {
        let result = sqlite3_exec(handle, sql, nil, nil, nil)
        guard result == SQLITE_OK else { throw error(result, doing: sql) }
    }

    /// Prepares a statement and binds `values` to its first parameters.
    func prepare(_ sql: String, _ values: [SQLValue] = []) throws(JournalError) -> Statement {
        let statement = try Statement(sql, on: self)
        statement.bind(values)
        return statement
    }

    /// Flushes what the current transaction has written to the database file, so that less is left for its end.
    ///
    /// - Returns: SQLite's result code. An error must be handled, as the final flush may not report it again.
    func flushWritten() -> Int32 {
        guard let file = Self.file(of: handle) else { return SQLITE_ERROR }
        guard let methods = file.pointee.pMethods else { return SQLITE_OK }
        return methods.pointee.xSync(file, SQLITE_SYNC_NORMAL)
    }

    /// The first column of the first row; nil if there is no row or it is NULL.
    func integer(_ sql: String) throws(JournalError) -> Int64? {
        try first(sql) { $0.integer(0) }
    }

    /// The first column of the first row; nil if there is no row or it is NULL.
    func text(_ sql: String) throws(JournalError) -> String? {
        try first(sql) { $0.text(0) }
    }

    /// Runs the statement to its end: a pragma that writes returns its row first, and may fail only when it commits.
    private func first<Value>(_ sql: String, _ read: (Statement) -> Value) throws(JournalError) -> Value? {
        let statement = try prepare(sql)
        guard try statement.step() else { return nil }
        let value = statement.isNull(0) ? nil : read(statement)
        while try statement.step() {}
        return value
    }

    func hasColumn(_ column: String, in table: String) throws(JournalError) -> Bool {
        try integer("SELECT count(*) FROM pragma_table_info('\(table)') WHERE name = '\(column)'") == 1
    }

    /// The oldest schema version that a program must know to open the file.
    func userVersion() throws(JournalError) -> Int { Int(try integer("PRAGMA user_version") ?? 0) }

    /// Changes the journal mode, which flushes the file. SQLite reports no error if it keeps the old mode.
    func setJournalMode(_ mode: String) throws(JournalError) {
        let found = try text("PRAGMA journal_mode = \(mode)")
        guard found == mode else { throw .cannotWrite(path, "SQLite keeps it in journal mode \(found ?? "none")") }
    }

    /// The number of rows that the last statement changed.
    var changes: Int { Int(sqlite3_changes(handle)) }
}

/// A statement's parameter. Nullable columns have cases of their own because `RowChecksum` treats them differently.
enum SQLValue {
    case integer(Int64)
    case text([UInt8])
    case blob([UInt8])
    case optionalInteger(Int64?)
    case optionalText(String?)

    /// Keeps the bit pattern, as SQLite only has signed integers.
    static func unsigned(_ value: UInt64) -> SQLValue { .integer(Int64(bitPattern: value)) }
}

/// A prepared statement. Bindings persist between executions.
final class Statement {
    let handle: OpaquePointer
    let connection: Connection

    init(_ sql: String, on connection: Connection) throws(JournalError) {
        var prepared: OpaquePointer?
        let result = sqlite3_prepare_v3(connection.handle, sql, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &prepared, nil)
        guard result == SQLITE_OK, let prepared else { throw connection.error(result, doing: "prepare \(sql)") }
        handle = prepared
        self.connection = connection
    }

    /// Closing the connection has already finalized its statements.
    deinit { if connection.isOpen { sqlite3_finalize(handle) } }

    // MARK: Bind. Parameters count from 1. Binding fails only for a wrong number or an oversized value.

    func bind(_ parameter: Int32, _ value: Int64) { check(sqlite3_bind_int64(handle, parameter, value)) }
    /// Keeps the bit pattern, as SQLite only has signed integers.
    func bind(_ parameter: Int32, _ value: UInt64) { bind(parameter, Int64(bitPattern: value)) }
    func bind(_ parameter: Int32, _ value: Int64?) {
        if let value { bind(parameter, value) } else { bindNull(parameter) }
    }
    func bindNull(_ parameter: Int32) { check(sqlite3_bind_null(handle, parameter)) }

    /// Binds a copy of `value`.
    func bind(_ parameter: Int32, _ value: String?) {
        guard let value else { return bindNull(parameter) }
        var text = value
        text.withUTF8 { bytes in
            check(sqlite3_bind_text(handle, parameter, pointer(bytes.baseAddress), Int32(bytes.count), transient))
        }
    }

    /// Binds a copy of `value` as text. Invalid UTF-8 is kept as it is.
    func bindText(_ parameter: Int32, copying value: [UInt8]) {
        value.withUnsafeBufferPointer { bytes in
            check(sqlite3_bind_text(handle, parameter, pointer(bytes.baseAddress), Int32(bytes.count), transient))
        }
    }

    /// Binds `value` itself, which must stay valid until the statement has run, and be bound again before the next run.
    func bindText(_ parameter: Int32, borrowing value: UnsafeRawBufferPointer) {
        let start = value.baseAddress?.assumingMemoryBound(to: UInt8.self)
        check(sqlite3_bind_text(handle, parameter, pointer(start), Int32(value.count), nil))
    }

    func bindBlob(_ parameter: Int32, copying value: [UInt8]) {
        value.withUnsafeBytes { bytes in
            check(sqlite3_bind_blob(handle, parameter, bytes.baseAddress ?? nothing, Int32(bytes.count), transient))
        }
    }

    /// Binds copies of `values` to the first parameters.
    func bind(_ values: [SQLValue]) {
        for (parameter, value) in zip(Int32(1)..., values) {
            switch value {
            case .integer(let number): bind(parameter, number)
            case .text(let bytes): bindText(parameter, copying: bytes)
            case .blob(let bytes): bindBlob(parameter, copying: bytes)
            case .optionalInteger(let number): bind(parameter, number)
            case .optionalText(let text): bind(parameter, text)
            }
        }
    }

    private func check(_ result: Int32) {
        precondition(result == SQLITE_OK, "bind: SQLite \(result) for \(sql)")
    }

    // MARK: Step

    /// True if there is a row to read; false at the end, after which the statement is reset.
    func step() throws(JournalError) -> Bool {
        switch sqlite3_step(handle) {
        case SQLITE_ROW: return true
        case SQLITE_DONE:
            sqlite3_reset(handle)
            return false
        case let result: throw failure(result)
        }
    }

    /// The error of a failed step. Resets the statement.
    func failure(_ result: Int32) -> JournalError {
        let error = connection.error(result, doing: sql)
        sqlite3_reset(handle)
        return error
    }

    /// Runs a statement that returns no rows.
    func run() throws(JournalError) {
        let hasRow = try step()
        precondition(!hasRow, "a row from \(sql)")
    }

    func run(_ values: [SQLValue]) throws(JournalError) {
        bind(values)
        try run()
    }

    /// Ends an execution early.
    func reset() { sqlite3_reset(handle) }

    // MARK: Read. Columns count from 0.

    func integer(_ column: Int32) -> Int64 { sqlite3_column_int64(handle, column) }
    func unsigned(_ column: Int32) -> UInt64 { UInt64(bitPattern: integer(column)) }
    func isNull(_ column: Int32) -> Bool { sqlite3_column_type(handle, column) == SQLITE_NULL }
    func isBlob(_ column: Int32) -> Bool { sqlite3_column_type(handle, column) == SQLITE_BLOB }
    func text(_ column: Int32) -> String { String(decoding: bytes(column), as: UTF8.self) }
    /// A copy of a text or BLOB.
    func bytes(_ column: Int32) -> [UInt8] { [UInt8](borrowed(column)) }

    /// A text or BLOB in SQLite's memory, valid until the next step, reset or conversion.
    func borrowed(_ column: Int32) -> UnsafeRawBufferPointer {
        // Finds the column once. That needs no lock, as one thread at a time uses a connection.
        let value = sqlite3_column_value(handle, column)
        let start = sqlite3_value_blob(value)
        return UnsafeRawBufferPointer(start: start, count: Int(sqlite3_value_bytes(value)))
    }

    var sql: String { String(cString: sqlite3_sql(handle)) }
    var path: String { connection.path }
}

/// Makes SQLite copy what is bound.
private let transient = holdfast_sqlite3_transient()

/// A null pointer would bind NULL instead of an empty value, so empty values use this address.
private nonisolated(unsafe) let nothing = UnsafeRawPointer(UnsafeMutableRawPointer.allocate(byteCount: 1, alignment: 1))

private func pointer(_ start: UnsafePointer<UInt8>?) -> UnsafePointer<CChar> {
    UnsafeRawPointer(start.map(UnsafeRawPointer.init) ?? nothing).assumingMemoryBound(to: CChar.self)
}

/// Clears the free space in the middle of a page, between the cell pointers and the cells.
///
/// When SQLite rebuilds a page, copies of rows that moved to another page stay there, even with `secure_delete`.
/// Deleting such a row later only overwrites it in its new page.
private enum FreeSpace {
    /// In larger files, page numbers can begin with a b-tree page's type byte, and overflow pages begin with a
    /// page number.
    private static let fileBytesMax = Int64(1) << 36

    /// The range within the page; nil if it is not a b-tree page or the free space is all zeros.
    static func bytes(of page: UnsafeRawBufferPointer, at offset: Int64) -> Range<Int>? {
        // The first page begins with the file header (https://www.sqlite.org/fileformat2.html#b_tree_pages).
        let header = offset == 0 ? 100 : 0
        guard page.count >= 512, [2, 5, 10, 13].contains(page[header]) else { return nil }
        func number(_ field: Int) -> Int { Int(page[header + field]) << 8 | Int(page[header + field + 1]) }
        let start = header + (page[header] < 8 ? 12 : 8) + 2 * number(3)
        let end = number(5) == 0 ? 65_536 : number(5)
        guard start < end, end <= page.count else { return nil }
        // A plain loop, as this runs for every page and iterators are slow in debug builds.
        let bytes = page.baseAddress!.assumingMemoryBound(to: UInt8.self)
        var next = start
        while next < end, bytes[next] == 0 { next += 1 }
        return next < end ? start..<end : nil
    }

    /// SQLite's file methods, and the original method for writing.
    private struct Methods {
        var methods: sqlite3_io_methods
        let write: @convention(c) (UnsafeMutablePointer<sqlite3_file>?, UnsafeRawPointer?, Int32, Int64) -> Int32
    }

    /// Clears the free space of each page that is written to `file`.
    ///
    /// - Returns: memory to free after the file is closed; nil for an in-memory database.
    static func wipe(whenWriting file: UnsafeMutablePointer<sqlite3_file>) -> UnsafeMutableRawPointer? {
        guard let own = file.pointee.pMethods, let write = own.pointee.xWrite else { return nil }
        let wiping = UnsafeMutablePointer<Methods>.allocate(capacity: 1)
        wiping.initialize(to: Methods(methods: own.pointee, write: write))
        wiping.pointee.methods.xWrite = { file, bytes, count, offset in
            let own = UnsafeRawPointer(file!.pointee.pMethods!).assumingMemoryBound(to: Methods.self)
            let page = UnsafeRawBufferPointer(start: bytes, count: Int(count))
            var size: Int64 = 0
            guard offset % Int64(count) == 0, let free = FreeSpace.bytes(of: page, at: offset),
                own.pointee.methods.xFileSize(file, &size) == SQLITE_OK, size < FreeSpace.fileBytesMax
            else { return own.pointee.write(file, bytes, count, offset) }
            return withUnsafeTemporaryAllocation(byteCount: page.count, alignment: 8) { copy in
                copy.copyMemory(from: page)
                copy[free].initializeMemory(as: UInt8.self, repeating: 0)
                return own.pointee.write(file, copy.baseAddress, count, offset)
            }
        }
        file.pointee.pMethods = UnsafeRawPointer(wiping).assumingMemoryBound(to: sqlite3_io_methods.self)
        return UnsafeMutableRawPointer(wiping)
    }
}
