import HoldfastPrimitives
import HoldfastRaft

/// Reads log entries from the rows of `journal` that `RowInsert` wrote.
///
/// The columns store the fields of an `EntryRecord` and reproduce its canonical encoding exactly, so the chained
/// checksum can be computed from them. Any other payload is stored as a BLOB in `events`.
enum JournalRow {
    /// The columns that `Head` and `entry` read, also from files older than format 2.
    static func columns(_ connection: Connection) throws(JournalError) -> String {
        let hasDetails = try connection.hasColumn("age", in: "journal")
        let continues = try connection.hasColumn("continues", in: "journal") ? "continues" : "NULL"
        return """
            replica, log_index, term, type, checksum, events, entity, first_revision, request_key, session_client, session_opened,
            request_number, acknowledged_below, fingerprint, reply, recorded_at, \(hasDetails ? "age, version, salt, metadata, actions" : "NULL, NULL, NULL, NULL, NULL"), \(continues)
            """
    }

    /// The index of the first column after `columns`.
    static let columnCount: Int32 = 22

    /// A part of the entity's hash, enough to skip nearly all rows of other entities.
    static func entityHash(_ entity: UnsafeRawBufferPointer) -> UInt32 {
        UInt32(truncatingIfNeeded: Checksum.xxh64(entity, seed: 0))
    }

    /// The hash of the entity in a column of the current row; 0 for an entry without an entity.
    static func entityHash(_ row: Statement, column: Int32 = 6) -> UInt32 {
        row.isNull(column) ? 0 : entityHash(row.borrowed(column))
    }

    /// False if the current row's record surely is no erasure or part of one. Those have actions and no entity.
    static func mayErase(_ row: Statement) -> Bool {
        row.isBlob(5) || (!row.isNull(20) && !row.borrowed(20).isEmpty && row.borrowed(6).isEmpty)
    }

    /// The columns that identify a row, each read once, as reading columns from SQLite is slow.
    struct Head {
        let replica: Int64
        let index: LogIndex
        let term: Term
        /// Nil for an unknown type.
        let type: EntryType?
        let checksum: UInt64

        /// Reads the current row of a statement that selects `columns`.
        init(_ row: Statement) {
            replica = row.integer(0)
            index = LogIndex(row.unsigned(1))
            term = Term(row.unsigned(2))
            let number = row.integer(3)
            type = (0..<256).contains(number) ? EntryType(rawValue: UInt8(number)) : nil
            checksum = row.unsigned(4)
        }
    }

    /// Reads the entry from the current row of a statement that selects `columns`. Nil if no entry has such columns.
    static func entry(_ row: Statement) -> Entry? {
        guard let type = EntryType(rawValue: UInt8(truncatingIfNeeded: row.integer(3))), row.integer(3) < 256,
            let payload = type != .record || row.isBlob(5) ? row.bytes(5) : record(row).encoded()
        else { return nil }
        return Entry(
            term: Term(row.unsigned(2)), index: LogIndex(row.unsigned(1)), type: type, payload: payload,
            checksum: row.unsigned(4))
    }

    /// Computes the chained checksum of the current row from the previous entry's; nil if no entry has such columns.
    ///
    /// - Parameters:
    ///   - head: of the same row.
    ///   - scratch: a buffer to reuse between rows.
    static func checksum(_ row: Statement, _ head: Head, after previous: UInt64, _ scratch: inout [UInt8]) -> UInt64? {
        guard let type = head.type else { return nil }
        if type != .record || row.isBlob(5) {
            if type == .record, BlankRecord.isUnsealed(row.borrowed(5)) { return head.checksum }
            return Checksum.chained(
                previous: previous, term: head.term, index: head.index, type: type.rawValue, payload: row.borrowed(5))
        }
        guard let count = record(row).encode(into: &scratch) else { return nil }
        return scratch.withUnsafeBytes {
            Checksum.chained(
                previous: previous, term: head.term, index: head.index, type: type.rawValue,
                payload: UnsafeRawBufferPointer(rebasing: $0[..<count]))
        }
    }

    /// The record's columns, not copied out of SQLite.
    private static func record(_ row: Statement) -> BorrowedRecord {
        var record = BorrowedRecord()
        record.events = row.borrowed(5)
        record.entity = row.borrowed(6)
        record.firstRevision = row.unsigned(7)
        if !row.isNull(8) {
            record.request = .key(row.borrowed(8))
        } else if !row.isNull(9) {
            record.request = .session(
                client: row.unsigned(9), opened: row.integer(10), number: row.unsigned(11),
                acknowledgedBelow: row.unsigned(12))
        }
        record.fingerprint = row.unsigned(13)
        record.reply = row.borrowed(14)
        record.recordedAt = row.integer(15)
        if !row.isNull(16) {
            record.details = BorrowedRecord.Details(
                age: row.integer(16), version: UInt32(truncatingIfNeeded: row.integer(17)), salt: row.borrowed(18),
                metadata: row.borrowed(19), actions: row.borrowed(20))
            record.continuesRun = !row.isNull(21)
        }
        return record
    }
}
