import CHoldfastSQLite
import HoldfastPrimitives

/// A statement that inserts a fixed number of log entries into `journal`. `JournalRow` reads them back.
final class RowInsert {
    let rows: Int
    /// The rows that are bound and wait for the others.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private(set) var boundRows = 0
    private let statement: Statement
    /// Each parameter's current value. Most equal those of the last run, and comparing is cheaper than binding.
    private let bound: UnsafeMutableBufferPointer<Value>
    /// Copies of the waiting rows' payloads, as SQLite only keeps pointers.
    private let payloads: UnsafeMutableBufferPointer<UnsafeMutableRawBufferPointer>

    private enum Value: Equatable {
        case null, bytes
        case integer(Int64)
    }

    private static let parametersPerRow = 22

    init(rows: Int, on connection: Connection) throws(JournalError) {
        self.rows = rows
        // SQLite appends a row without a position after the last one, which saves a search.
        let values = (0..<rows).map {
            ($0 == 0 ? "(?" : "(NULL") + String(repeating: ", ?", count: Self.parametersPerRow) + ")"
        }
        // OR FAIL needs no record for undoing the statement. After any error the journal commits nothing.
        // Unless all columns are listed in the order of the table, SQLite copies every value once more.
        statement = try connection.prepare(
            """
            INSERT OR FAIL INTO journal (position, replica, log_index, term, type, entity, first_revision, events,
            request_key, session_client, session_opened, request_number, acknowledged_below, fingerprint, reply,
            recorded_at, checksum, age, version, salt, metadata, actions, continues)
            VALUES \(values.joined(separator: ", "))
            """)
        bound = .allocate(capacity: 2 + rows * Self.parametersPerRow)
        bound.initialize(repeating: .null)
        payloads = .allocate(capacity: rows)
        payloads.initialize(repeating: UnsafeMutableRawBufferPointer(start: nil, count: 0))
    }

    deinit {
        for payload in payloads { payload.deallocate() }
        payloads.deallocate()
        bound.deallocate()
    }

    /// Binds the next row, and runs the statement if that was its last one.
    ///
    /// - Parameters:
    ///   - entry: its checksum must be verified.
    ///   - position: one more than that of the row before it.
    /// - Returns: 32 bits of the entity's hash; 0 for an entry without an entity.
    func add(_ entry: borrowing Entry, of replica: Int64, at position: Int64) throws(JournalError) -> UInt32 {
        if boundRows == 0 { statement.bind(1, position) }
        var row = Parameters(handle: statement.handle, bound: bound, next: 2 + boundRows * Self.parametersPerRow)
        let end = row.next + Self.parametersPerRow
        row.bind(replica)
        row.bind(entry.index.rawValue)
        row.bind(entry.term.rawValue)
        row.bind(Int64(entry.type.rawValue))
        let hash = row.bind(copy(entry.payload), of: entry.type, checksum: entry.checksum)
        row.bindNulls(end - row.next)
        guard row.result == SQLITE_OK else { throw statement.failure(row.result) }

        boundRows += 1
        guard boundRows == rows else { return hash }
        boundRows = 0
        try statement.run()
        guard sqlite3_last_insert_rowid(sqlite3_db_handle(statement.handle)) == position else {
            throw .corrupt(statement.connection.path, "table `journal` has rows that this node did not write")
        }
        return hash
    }

    private func copy(_ payload: borrowing [UInt8]) -> UnsafeRawBufferPointer {
        // Never empty, as a null pointer would bind NULL.
        if payloads[boundRows].count <= payload.count {
            payloads[boundRows].deallocate()
            payloads[boundRows] = .allocate(byteCount: payload.count + 256, alignment: 8)
        }
        let buffer = payloads[boundRows]
        payload.withUnsafeBytes { buffer.copyMemory(from: $0) }
        return UnsafeRawBufferPointer(start: buffer.baseAddress, count: payload.count)
    }

    /// Binds one row's parameters in the order of the columns.
    private struct Parameters {
        let handle: OpaquePointer
        let bound: UnsafeMutableBufferPointer<Value>
        var next: Int
        /// Not `SQLITE_OK` once a call has failed.
        var result = SQLITE_OK

        @inline(__always)
        mutating func bind(_ payload: UnsafeRawBufferPointer, of type: EntryType, checksum: UInt64) -> UInt32 {
            var record = BorrowedRecord()
            if type == .record, record.read(payload, isIntact: true) {
                bind(record, checksum: checksum)
                return JournalRow.entityHash(record.entity)
            }
            // Any other payload is stored whole in `events`.
            bindNulls(2)
            switch type {
            case .configuration: bind(text: payload)
            case .empty where payload.isEmpty: bindNulls(1)
            case .record, .empty: bind(blob: payload)
            }
            bindNulls(8)
            bind(checksum)
            return 0
        }

        @inline(__always)
        private mutating func bind(_ record: BorrowedRecord, checksum: UInt64) {
            bind(text: record.entity)
            bind(record.firstRevision)
            bind(text: record.events)
            switch record.request {
            case .none: bindNulls(5)
            case .session(let client, let opened, let number, let acknowledgedBelow):
                bindNulls(1)
                bind(client)
                bind(opened)
                bind(number)
                bind(acknowledgedBelow)
            case .key(let key):
                bind(text: key)
                bindNulls(4)
            }
            bind(record.fingerprint)
            bind(text: record.reply)
            bind(record.recordedAt)
            bind(checksum)
            guard let details = record.details else { return }
            bind(details.age)
            bind(Int64(details.version))
            bind(blob: details.salt)
            if details.metadata.isEmpty { bindNulls(1) } else { bind(text: details.metadata) }
            if details.actions.isEmpty { bindNulls(1) } else { bind(text: details.actions) }
            if record.continuesRun { bind(Int64(1)) }
        }

        @inline(__always)
        mutating func bind(_ value: UInt64) { bind(Int64(bitPattern: value)) }

        @inline(__always)
        mutating func bind(_ value: Int64) { set(.integer(value)) { sqlite3_bind_int64($0, $1, value) } }

        @inline(__always)
        mutating func bindNulls(_ count: Int) {
            let end = next + count
            while next < end { set(.null) { sqlite3_bind_null($0, $1) } }
        }

        @inline(__always)
        private mutating func bind(text: UnsafeRawBufferPointer) {
            let start = text.baseAddress?.assumingMemoryBound(to: CChar.self)
            set(.bytes) { sqlite3_bind_text($0, $1, start, Int32(text.count), nil) }
        }

        @inline(__always)
        private mutating func bind(blob: UnsafeRawBufferPointer) {
            set(.bytes) { sqlite3_bind_blob($0, $1, blob.baseAddress, Int32(blob.count), nil) }
        }

        @inline(__always)
        private mutating func set(_ value: Value, _ bind: (OpaquePointer, Int32) -> Int32) {
            if value == .bytes || bound[next] != value {
                result |= bind(handle, Int32(truncatingIfNeeded: next))
                bound[next] = value
            }
            next &+= 1
        }
    }
}
