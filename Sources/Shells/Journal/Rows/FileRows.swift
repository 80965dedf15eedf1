import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards

/// The only row of table `file`.
struct FileRow {
    var identity: FileIdentity
    var nextReplica: Int64
    var flushedThrough: Int64
    var createdAt: Int64

    private var columns: [SQLValue] {
        [
            .optionalText(identity.file.description), .optionalText(identity.cluster?.description),
            .optionalInteger(identity.node.map { Int64($0.rawValue) }), .optionalText(identity.name),
            .unsigned(identity.starts.count), .integer(nextReplica), .integer(flushedThrough), .integer(createdAt),
        ]
    }

    private var checksum: UInt64 { RowChecksum.of("file", columns) }

    /// Reads the identity without the processes of its starts, which `StartRow` reads.
    static func read(_ connection: Connection) throws(JournalError) -> FileRow {
        let row = try connection.prepare(
            """
            SELECT file_uuid, cluster_uuid, node, name, start_counter, next_replica, flushed_through, created_at, checksum
            FROM file WHERE id = 1
            """)
        guard try row.step() else { throw .corrupt(connection.path, "the table `file` is empty") }
        let cluster: UniqueID? = row.isNull(1) ? nil : UniqueID(row.text(1))
        guard let file = UniqueID(row.text(0)), row.isNull(1) || cluster != nil,
            let node = row.isNull(2) ? 0 : UInt32(exactly: row.integer(2))
        else { throw .corrupt(connection.path, "the table `file` has malformed identities") }
        let found = FileRow(
            identity: FileIdentity(
                file: file, cluster: cluster, node: row.isNull(2) ? nil : NodeID(node),
                name: row.isNull(3) ? nil : row.text(3), starts: StartHistory(count: row.unsigned(4), processes: [])),
            nextReplica: row.integer(5), flushedThrough: row.integer(6), createdAt: row.integer(7))
        guard row.unsigned(8) == found.checksum else {
            throw .corrupt(connection.path, "the checksum of the table `file` is wrong")
        }
        return found
    }

    func write(_ statement: Statement) throws(JournalError) { try statement.run(columns + [.unsigned(checksum)]) }

    static let replace = """
        INSERT OR REPLACE INTO file (id, file_uuid, cluster_uuid, node, name, start_counter, next_replica, flushed_through,
        created_at, checksum) VALUES (1, ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)
        """
}

/// A row of `groups`: a group's term and vote, and the replica number of its rows in other tables.
enum GroupRow {
    static let replace = """
        INSERT OR REPLACE INTO groups (group_id, replica, kind, number, term, vote, commit_index, first_index,
        before_first_term, before_first_checksum, promised_term, promised_index, checksum)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13)
        """

    /// - Parameter version: the schema's, as a reader does not migrate the file.
    static func select(version: Int) -> String {
        let promise = version >= 2 ? "promised_term, promised_index" : "0, 0"
        return """
            SELECT group_id, replica, kind, number, term, vote, commit_index, first_index, before_first_term,
            before_first_checksum, \(promise), checksum FROM groups
            """
    }

    static func write(_ group: StoredGroup, with statement: Statement) throws(JournalError) {
        try statement.run(columns(group) + [.unsigned(checksum(group))])
    }

    /// Unlike `replace`, it leaves the table's index alone, which saves a page in each transaction.
    static let updateCommit = "UPDATE groups SET commit_index = ?2, checksum = ?3 WHERE group_id = ?1"

    static func writeCommit(of group: StoredGroup, with statement: Statement) throws(JournalError) {
        statement.bind(1, UInt64(group.group.rawValue))
        statement.bind(2, group.commit.rawValue)
        statement.bind(3, checksum(group))
        try statement.run()
    }

    /// Reads the current row of `select`, without its configuration.
    static func read(_ row: Statement) throws(JournalError) -> StoredGroup {
        guard let group = UInt32(exactly: row.integer(0)),
            let vote = row.isNull(5) ? 0 : UInt32(exactly: row.integer(5)),
            row.integer(7) > 0
        else { throw .corrupt(row.path, "table `groups` has malformed numbers for group \(row.integer(0))") }
        let replica = StoredGroup(
            GroupDescriptor(
                group: GroupID(group), kind: row.text(2), number: Int(row.integer(3)), configuration: .none))
        replica.replica = row.isNull(1) ? nil : row.integer(1)
        replica.term = Term(row.unsigned(4))
        replica.vote = row.isNull(5) ? nil : NodeID(vote)
        replica.commit = LogIndex(row.unsigned(6))
        replica.writtenCommit = replica.commit
        replica.first = LogIndex(row.unsigned(7))
        replica.beforeFirst = LogPoint(
            index: replica.first.previous, term: Term(row.unsigned(8)), checksum: row.unsigned(9))
        if row.integer(11) != 0 || row.integer(10) != 0 {
            replica.promised = LogPosition(term: Term(row.unsigned(10)), index: LogIndex(row.unsigned(11)))
        }
        guard row.unsigned(12) == checksum(replica) else {
            throw .corrupt(row.path, "the checksum of group \(group) in table `groups` is wrong")
        }
        return replica
    }

    private static func checksum(_ group: StoredGroup) -> UInt64 {
        // Rows of version 1 lack the last two columns, so a checksum includes them only if they are set.
        RowChecksum.of("groups", columns(group).dropLast(group.promised == nil ? 2 : 0))
    }

    private static func columns(_ group: StoredGroup) -> [SQLValue] {
        [
            .unsigned(UInt64(group.group.rawValue)), .optionalInteger(group.replica),
            .optionalText(group.descriptor.kind), .integer(Int64(group.descriptor.number)),
            .unsigned(group.term.rawValue), .optionalInteger(group.vote.map { Int64($0.rawValue) }),
            .unsigned(group.commit.rawValue), .unsigned(group.first.rawValue),
            .unsigned(group.beforeFirst.term.rawValue), .unsigned(group.beforeFirst.checksum),
            .unsigned(group.promised?.term.rawValue ?? 0), .unsigned(group.promised?.index.rawValue ?? 0),
        ]
    }
}

/// A row of `checkpoints`: the log position that a replica's state rows belong to.
struct CheckpointRow {
    var point: SnapshotPoint
    var forgottenOpened: Int64 = .min
    var keysForgottenThrough = LogIndex.zero
    var keyHorizons: KeyHorizons { ShardCheckpoint.keyHorizons(forgottenThrough: keysForgottenThrough, meta: meta) }
    var meta: [UInt8] = []

    static let replace = """
        INSERT OR REPLACE INTO checkpoints (replica, log_index, term, entry_checksum, configuration, forgotten_opened,
        keys_forgotten_through, meta, checksum) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)
        """

    static let select = """
        SELECT replica, log_index, term, entry_checksum, configuration, forgotten_opened, keys_forgotten_through, meta, checksum
        FROM checkpoints
        """

    init(initial configuration: Configuration) { point = .origin(configuration) }

    init(_ point: SnapshotPoint, _ state: ShardCheckpoint) {
        self.point = point
        forgottenOpened = state.forgottenOpened
        keysForgottenThrough = state.keysForgottenThrough
        meta = state.meta
    }

    func write(_ replica: Int64, with statement: Statement) throws(JournalError) {
        let columns = columns(replica)
        try statement.run(columns + [.unsigned(RowChecksum.of("checkpoints", columns))])
    }

    /// Reads the current row of `select`, with its replica.
    static func read(_ row: Statement) throws(JournalError) -> (replica: Int64, row: CheckpointRow) {
        let replica = row.integer(0)
        let configuration: Configuration
        do throws(MalformedBytes) {
            configuration = try Configuration(decoding: row.bytes(4))
        } catch {
            throw .corrupt(row.path, "table `checkpoints`, replica \(replica): \(error.reason)")
        }
        var found = CheckpointRow(initial: configuration)
        found.point.index = LogIndex(row.unsigned(1))
        found.point.term = Term(row.unsigned(2))
        found.point.checksum = row.unsigned(3)
        found.forgottenOpened = row.integer(5)
        found.keysForgottenThrough = LogIndex(row.unsigned(6))
        found.meta = row.bytes(7)
        guard row.unsigned(8) == RowChecksum.of("checkpoints", found.columns(replica)) else {
            throw .corrupt(row.path, "the checksum of replica \(replica) in table `checkpoints` is wrong")
        }
        return (replica, found)
    }

    private func columns(_ replica: Int64) -> [SQLValue] {
        [
            .integer(replica), .unsigned(point.index.rawValue), .unsigned(point.term.rawValue),
            .unsigned(point.checksum), .text(point.configuration.encoded()), .integer(forgottenOpened),
            .unsigned(keysForgottenThrough.rawValue), .blob(meta),
        ]
    }

    /// The state that the shard starts from, without its sessions and work.
    var restored: RestoredShard {
        RestoredShard(
            index: point.index, term: point.term, checksum: point.checksum, sessions: [],
            forgottenOpened: forgottenOpened, keysForgottenThrough: keysForgottenThrough, meta: meta)
    }
}

/// A row of `peers`: another node's last reported address and start.
enum PeerRow {
    static let select = "SELECT node, address, start, process_uuid, checksum FROM peers ORDER BY node"
    static let replace = """
        INSERT OR REPLACE INTO peers (node, address, start, process_uuid, checksum) VALUES (?1, ?2, ?3, ?4, ?5)
        """

    /// Reads the current row of `select`.
    static func read(_ row: Statement) throws(JournalError) -> PeerIncarnation {
        guard let node = UInt32(exactly: row.integer(0)), let process = UniqueID(row.text(3)) else {
            throw .corrupt(row.path, "table `peers` has a malformed node or process")
        }
        let peer = PeerIncarnation(node: NodeID(node), address: row.text(1), start: row.unsigned(2), process: process)
        guard row.unsigned(4) == RowChecksum.of("peers", columns(peer)) else {
            throw .corrupt(row.path, "the checksum of node \(node) in table `peers` is wrong")
        }
        return peer
    }

    static func write(_ peer: PeerIncarnation, with statement: Statement) throws(JournalError) {
        try statement.run(columns(peer) + [.unsigned(RowChecksum.of("peers", columns(peer)))])
    }

    private static func columns(_ peer: PeerIncarnation) -> [SQLValue] {
        [
            .integer(Int64(peer.node.rawValue)), .text(Array(peer.address.utf8)), .unsigned(peer.start),
            .text(Array(peer.process.description.utf8)),
        ]
    }
}

/// A row of `starts`: the process that opened the file at one start.
enum StartRow {
    /// The file's starts. Files of versions before 3 only have their count.
    ///
    /// - Parameter count: from table `file`.
    static func history(_ connection: Connection, count: UInt64) throws(JournalError) -> StartHistory {
        var processes: [UniqueID] = []
        let row = try connection.prepare(
            "SELECT start, process_uuid, started_at, checksum FROM starts ORDER BY start DESC")
        while try row.step() {
            let start = row.unsigned(0)
            let text = row.text(1)
            guard let process = UniqueID(text),
                row.unsigned(3) == RowChecksum.of("starts", columns(start, text, row.integer(2)))
            else { throw .corrupt(connection.path, "the checksum of start \(start) in table `starts` is wrong") }
            guard start == count &- UInt64(processes.count) else {
                throw .corrupt(
                    connection.path,
                    "table `starts` has start \(start) where \(count &- UInt64(processes.count)) should be")
            }
            processes.append(process)
        }
        return StartHistory(count: count, processes: processes)
    }

    /// Adds the newest start and deletes the oldest ones beyond the limit.
    static func write(_ starts: StartHistory, at time: Int64, _ connection: Connection) throws(JournalError) {
        let columns = columns(starts.count, starts.process.description, time)
        try connection.prepare("INSERT INTO starts (start, process_uuid, started_at, checksum) VALUES (?1, ?2, ?3, ?4)")
            .run(columns + [.unsigned(RowChecksum.of("starts", columns))])
        try connection.prepare("DELETE FROM starts WHERE start <= ?1")
            .run([.integer(Int64(bitPattern: starts.count) - Int64(StartHistory.processesMax))])
    }

    private static func columns(_ start: UInt64, _ process: String, _ time: Int64) -> [SQLValue] {
        [.unsigned(start), .text(Array(process.utf8)), .integer(time)]
    }
}

/// The checksum of a row that is not a log entry: XXH64 over each field in the order of the table's columns, seeded
/// with the result for the fields before it.
struct RowChecksum {
    private(set) var value: UInt64

    /// Starts with the table's name, so that equal rows of different tables have different checksums.
    init(_ table: StaticString) {
        value = table.withUTF8Buffer { Checksum.xxh64(UnsafeRawBufferPointer($0), seed: 0) }
    }

    static func of(_ table: StaticString, _ columns: some Sequence<SQLValue>) -> UInt64 {
        var sum = RowChecksum(table)
        for column in columns {
            switch column {
            case .integer(let number): sum.mix(number)
            case .text(let bytes), .blob(let bytes): sum.mix(bytes)
            case .optionalInteger(let number): sum.mix(number)
            case .optionalText(let text): sum.mix(text)
            }
        }
        return sum.value
    }

    mutating func mix(_ number: UInt64) { value = Checksum.xxh64(littleEndian: number, seed: value) }
    mutating func mix(_ number: Int64) { mix(UInt64(bitPattern: number)) }
    mutating func mix(_ bytes: [UInt8]) { value = Checksum.xxh64(bytes, seed: value) }
    mutating func mix(_ bytes: UnsafeRawBufferPointer) { value = Checksum.xxh64(bytes, seed: value) }

    /// NULL and 0 give different checksums.
    mutating func mix(_ number: Int64?) {
        mix(number == nil ? 0 : 1 as UInt64)
        if let number { mix(number) }
    }
    mutating func mix(_ bytes: [UInt8]?) {
        mix(bytes == nil ? 0 : 1 as UInt64)
        if let bytes { mix(bytes) }
    }
    mutating func mix(_ text: String?) { mix(text.map { Array($0.utf8) }) }
}
