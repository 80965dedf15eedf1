import CHoldfastSQLite
import HoldfastPrimitives
import HoldfastShards

#if canImport(Darwin)
    import Darwin
#elseif canImport(Musl)
    import Musl
#else
    import Glibc
#endif

/// Rows of `entities`, `sessions`, `request_keys`, `key_answers` and `work`: a replica's state as of its
/// checkpoint. Each has a checksum.
///
/// Entities and request keys are bound without an array of `SQLValue`, as a checkpoint may have one row per command.
enum StateRows {
    static let replaceEntity = "INSERT OR REPLACE INTO entities \(entityValues)"
    static let stageEntity = "INSERT OR REPLACE INTO staged_states \(entityValues)"
    private static let entityValues =
        "(replica, entity, revision, state, unapplied, checksum, version) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)"

    /// The columns that `entity` reads, also from files older than version 5.
    static func entityColumns(_ connection: Connection) throws(JournalError) -> String {
        let hasVersions = try connection.hasColumn("version", in: "entities")
        return "entity, revision, state, unapplied, checksum, \(hasVersions ? "version" : "NULL AS version")"
    }

    /// The rows' indexes in the table's order, in which SQLite finds and writes each page once.
    static func order(of rows: [EntityRow]) -> [Int] {
        // Sorts ranges of one buffer, as the ids are scattered over the heap.
        var ids: [UInt8] = []
        var order = rows.indices.map { index in
            let start = ids.count
            ids += rows[index].entity
            return (index: index, start: start, count: ids.count - start)
        }
        ids.withUnsafeBytes { ids in
            guard let ids = ids.baseAddress else { return }
            order.sort {
                let difference = memcmp(ids + $0.start, ids + $1.start, min($0.count, $1.count))
                return difference == 0 ? $0.count < $1.count : difference < 0
            }
        }
        return order.map(\.index)
    }

    /// - Returns: the bytes of the state.
    @discardableResult
    static func write(_ row: EntityRow, _ replica: Int64, with statement: Statement) throws(JournalError) -> Int {
        let state = row.stored()
        statement.bind(1, replica)
        statement.bindText(2, copying: row.entity)
        statement.bind(3, state.revision)
        statement.bindText(4, copying: state.state)
        if let unapplied = state.unapplied { statement.bindText(5, copying: unapplied) } else { statement.bindNull(5) }
        statement.bind(6, checksum(replica, row.entity, state))
        statement.bind(7, state.version.map { Int64($0) })
        try statement.run()
        return state.state.count
    }

    /// Reads the current row of a statement that selects `entityColumns`.
    static func entity(_ row: Statement, _ replica: Int64, path: String) throws(JournalError) -> EntityRow {
        try Borrowed { sqlite3_column_value(row.handle, Int32($0)) }.verifiedCopy(replica, path: path)
    }

    /// A row of `entities` in SQLite's memory, valid until the statement moves on.
    struct Borrowed {
        var entity: UnsafeRawBufferPointer
        var revision: UInt64
        var state: UnsafeRawBufferPointer
        var unapplied: UnsafeRawBufferPointer?
        var version: UInt32?
        var checksum: UInt64

        /// - Parameter column: gives SQLite's value for a position in `entityColumns`.
        @inline(__always)
        init(_ column: (Int) -> OpaquePointer?) {
            func bytes(_ value: OpaquePointer?) -> UnsafeRawBufferPointer {
                let start = sqlite3_value_blob(value)
                return UnsafeRawBufferPointer(start: start, count: Int(sqlite3_value_bytes(value)))
            }
            entity = bytes(column(0))
            revision = UInt64(bitPattern: sqlite3_value_int64(column(1)))
            state = bytes(column(2))
            unapplied = sqlite3_value_type(column(3)) == SQLITE_NULL ? nil : bytes(column(3))
            checksum = UInt64(bitPattern: sqlite3_value_int64(column(4)))
            version =
                sqlite3_value_type(column(5)) == SQLITE_NULL
                ? nil : UInt32(truncatingIfNeeded: sqlite3_value_int64(column(5)))
        }

        /// Whether it is neither quarantined nor damaged.
        /// - Parameter start: from `checksumStart(of:)`.
        @inline(__always)
        func isHealthy(_ start: RowChecksum) -> Bool {
            unapplied == nil && checksum == StateRows.checksum(start, entity, revision, state, nil, version)
        }

        func verifiedCopy(_ replica: Int64, path: String) throws(JournalError) -> EntityRow {
            let id = Array(entity)
            let stored = StoredState(
                revision: revision, state: Array(state), version: version, unapplied: unapplied.map { Array($0) })
            guard checksum == StateRows.checksum(replica, id, stored) else {
                throw .corrupt(path, "the checksum of an entity of replica \(replica) at revision \(revision) is wrong")
            }
            return EntityRow(entity: id, stored: stored)
        }
    }

    private static func checksum(_ replica: Int64, _ entity: [UInt8], _ state: StoredState) -> UInt64 {
        entity.withUnsafeBytes { entity in
            state.state.withUnsafeBytes { json in
                checksum(checksumStart(of: replica), entity, state.revision, json, state.unapplied, state.version)
            }
        }
    }

    /// What the checksums of all of a replica's states begin with.
    static func checksumStart(of replica: Int64) -> RowChecksum {
        var sum = RowChecksum("entities")
        sum.mix(replica)
        return sum
    }

    @inline(__always)
    private static func checksum(
        _ start: RowChecksum, _ entity: UnsafeRawBufferPointer, _ revision: UInt64, _ state: UnsafeRawBufferPointer,
        _ unapplied: [UInt8]?, _ version: UInt32?
    ) -> UInt64 {
        var sum = start
        sum.mix(entity)
        sum.mix(revision)
        sum.mix(state)
        sum.mix(unapplied)
        if let version { sum.mix(Int64(version)) }
        return sum.value
    }

    // MARK: Messages, timers and effects

    static let replaceWork = "INSERT OR REPLACE INTO work (replica, id, item, checksum) VALUES (?1, ?2, ?3, ?4)"

    static func write(_ item: WorkItem, _ replica: Int64, with statement: Statement) throws(JournalError) {
        let columns = columns(replica, work: item.id, item.json)
        try statement.run(columns + [.unsigned(RowChecksum.of("work", columns))])
    }

    /// - Parameter count: as the replica's checkpoint states it.
    static func work(of replica: Int64, count: Int, _ connection: Connection) throws(JournalError) -> WorkList {
        guard count > 0 else { return [] }
        var items = WorkList()
        let row = try connection.prepare("SELECT id, item, checksum FROM work WHERE replica = \(replica) ORDER BY id")
        while try row.step() {
            let id = row.unsigned(0)
            let json = row.bytes(1)
            guard row.unsigned(2) == RowChecksum.of("work", columns(replica, work: id, json)),
                let item = try? WorkItem(json: json)
            else {
                throw .corrupt(row.path, "the checksum of item \(id) of replica \(replica) in table `work` is wrong")
            }
            items.append(item)
        }
        guard items.count == count else {
            throw .corrupt(row.path, "replica \(replica) has \(items.count) of its \(count) rows in table `work`")
        }
        return items
    }

    private static func columns(_ replica: Int64, work id: UInt64, _ json: [UInt8]) -> [SQLValue] {
        [.integer(replica), .unsigned(id), .text(json)]
    }

    // MARK: Sessions

    static let replaceSession = """
        INSERT OR REPLACE INTO sessions (replica, client, opened, acknowledged_below, last_index, replies, checksum)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)
        """
    static let sessionColumns = "replica, client, opened, acknowledged_below, last_index, replies, checksum"

    static func write(_ row: SessionRow, _ replica: Int64, with statement: Statement) throws(JournalError) {
        let columns = columns(replica, row, encode(row.replies))
        try statement.run(columns + [.unsigned(RowChecksum.of("sessions", columns))])
    }

    /// Reads the current row of a statement that selects `sessionColumns`.
    static func session(_ row: Statement) throws(JournalError) -> SessionRow {
        let replica = row.integer(0)
        let bytes = row.bytes(5)
        var session = SessionRow(
            client: row.unsigned(1), opened: row.integer(2), acknowledgedBelow: row.unsigned(3),
            lastIndex: LogIndex(row.unsigned(4)), replies: [])
        guard row.unsigned(6) == RowChecksum.of("sessions", columns(replica, session, bytes)) else {
            throw .corrupt(
                row.path, "the checksum of session \(hexadecimal(session.client)) of replica \(replica) is wrong")
        }
        do throws(MalformedBytes) {
            session.replies = try decode(bytes)
        } catch {
            throw .corrupt(row.path, "session \(hexadecimal(session.client)) of replica \(replica): \(error.reason)")
        }
        return session
    }

    private static func columns(_ replica: Int64, _ row: SessionRow, _ replies: [UInt8]) -> [SQLValue] {
        [
            .integer(replica), .unsigned(row.client), .integer(row.opened), .unsigned(row.acknowledgedBelow),
            .unsigned(row.lastIndex.rawValue), .blob(replies),
        ]
    }

    private static let repliesFormat: UInt8 = 1

    private static func encode(_ replies: [NumberedReply]) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(repliesFormat)
        for numbered in replies {
            writer.write(numbered.number)
            writer.write(numbered.reply.index.rawValue)
            writer.write(numbered.reply.term.rawValue)
            writer.write(numbered.reply.revision)
            writer.write(numbered.reply.fingerprint)
            writer.writeLong(numbered.reply.outcome.json)
            writer.write(numbered.reply.outcome.isRefusal)
            if let refusal = numbered.reply.outcome.refusalMessage { writer.writeLong(Array(refusal.utf8)) }
        }
        return writer.bytes
    }

    private static func decode(_ bytes: [UInt8]) throws(MalformedBytes) -> [NumberedReply] {
        var reader = ByteReader(bytes)
        let format: UInt8 = try reader.read()
        guard format == repliesFormat else { throw MalformedBytes("replies of format \(format) are not known") }
        var replies: [NumberedReply] = []
        while !reader.isAtEnd {
            let number: UInt64 = try reader.read()
            var reply = StoredReply(
                index: LogIndex(try reader.read()), term: Term(try reader.read()), revision: try reader.read(),
                fingerprint: try reader.read(), outcome: CommandResult(json: try reader.readLong(limit: bytes.count)))
            if try reader.readBool() {
                reply.outcome.refusalMessage = String(decoding: try reader.readLong(limit: bytes.count), as: UTF8.self)
            }
            replies.append(NumberedReply(number: number, reply: reply))
        }
        return replies
    }

    // MARK: Request keys

    static let insertKeyAnswer = "INSERT INTO key_answers \(keyValues)"
    private static let keyValues = "(replica, \(keyColumns)) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11)"
    static let keyColumns = """
        entity, request_key, recorded_at, log_index, term, revision, fingerprint, reply, refusal, checksum
        """

    static func write(_ row: KeyRow, _ replica: Int64, with statement: Statement) throws(JournalError) {
        statement.bind(1, replica)
        statement.bindText(2, copying: row.entity)
        statement.bindText(3, copying: row.key)
        statement.bind(4, row.recordedAt.milliseconds)
        statement.bind(5, row.reply.index.rawValue)
        statement.bind(6, row.reply.term.rawValue)
        statement.bind(7, row.reply.revision)
        statement.bind(8, row.reply.fingerprint)
        statement.bindText(9, copying: row.reply.outcome.json)
        statement.bind(10, row.reply.outcome.refusalMessage)
        statement.bind(11, checksum(replica, row))
        try statement.run()
    }

    /// Reads the current row of a statement that selects `keyColumns`.
    static func key(_ row: Statement, _ replica: Int64) throws(JournalError) -> KeyRow {
        let found = KeyRow(
            entity: row.bytes(0), key: row.bytes(1), recordedAt: WallTime(milliseconds: row.integer(2)),
            reply: StoredReply(
                index: LogIndex(row.unsigned(3)), term: Term(row.unsigned(4)), revision: row.unsigned(5),
                fingerprint: row.unsigned(6),
                outcome: CommandResult(json: row.bytes(7), refusalMessage: row.isNull(8) ? nil : row.text(8))))
        guard row.unsigned(9) == checksum(replica, found) else {
            throw .corrupt(
                row.path, "the checksum of a request key of replica \(replica), entry \(found.reply.index), is wrong")
        }
        return found
    }

    private static func checksum(_ replica: Int64, _ row: KeyRow) -> UInt64 {
        var sum = RowChecksum("request_keys")
        // The same in both of its `KeyList`s.
        sum.mix(abs(replica))
        sum.mix(row.entity)
        sum.mix(row.key)
        sum.mix(row.recordedAt.milliseconds)
        sum.mix(row.reply.index.rawValue)
        sum.mix(row.reply.term.rawValue)
        sum.mix(row.reply.revision)
        sum.mix(row.reply.fingerprint)
        sum.mix(row.reply.outcome.json)
        sum.mix(row.reply.outcome.refusalMessage)
        return sum.value
    }
}
