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

    var checksum: UInt64 {
        var sum = RowChecksum("file")
        sum.mix(identity.file.description)
        sum.mix(identity.cluster?.description)
        sum.mix(identity.node.map { Int64($0.rawValue) })
        sum.mix(identity.name)
        sum.mix(identity.starts.count)
        sum.mix(nextReplica)
        sum.mix(flushedThrough)
        sum.mix(createdAt)
        return sum.value
    }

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
        else { throw .corrupt(connection.path, "the table `file` holds malformed identities") }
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

    func write(_ statement: Statement) throws(JournalError) {
        statement.bind(1, identity.file.description)
        statement.bind(2, identity.cluster?.description)
        statement.bind(3, identity.node.map { Int64($0.rawValue) })
        statement.bind(4, identity.name)
        statement.bind(5, identity.starts.count)
        statement.bind(6, nextReplica)
        statement.bind(7, flushedThrough)
        statement.bind(8, createdAt)
        statement.bind(9, checksum)
        try statement.run()
    }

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
        statement.bind(1, Int64(group.group.rawValue))
        statement.bind(2, group.replica)
        statement.bind(3, group.descriptor.kind)
        statement.bind(4, group.descriptor.number)
        statement.bind(5, group.term.rawValue)
        statement.bind(6, group.vote.map { Int64($0.rawValue) })
        statement.bind(7, group.commit.rawValue)
        statement.bind(8, group.first.rawValue)
        statement.bind(9, group.beforeFirst.term.rawValue)
        statement.bind(10, group.beforeFirst.checksum)
        statement.bind(11, group.promised?.term.rawValue ?? 0)
        statement.bind(12, group.promised?.index.rawValue ?? 0)
        statement.bind(13, checksum(group))
        try statement.run()
    }

    /// Reads the current row of `select`, without its configuration.
    static func read(_ row: Statement, path: String) throws(JournalError) -> StoredGroup {
        guard let group = UInt32(exactly: row.integer(0)),
            let vote = row.isNull(5) ? 0 : UInt32(exactly: row.integer(5)),
            row.integer(7) > 0
        else { throw .corrupt(path, "table `groups` has malformed numbers for group \(row.integer(0))") }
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
            throw .corrupt(path, "the checksum of group \(group) in table `groups` is wrong")
        }
        return replica
    }

    private static func checksum(_ group: StoredGroup) -> UInt64 {
        var sum = RowChecksum("groups")
        sum.mix(UInt64(group.group.rawValue))
        sum.mix(group.replica)
        sum.mix(group.descriptor.kind)
        sum.mix(Int64(group.descriptor.number))
        sum.mix(group.term.rawValue)
        sum.mix(group.vote.map { Int64($0.rawValue) })
        sum.mix(group.commit.rawValue)
        sum.mix(group.first.rawValue)
        sum.mix(group.beforeFirst.term.rawValue)
        sum.mix(group.beforeFirst.checksum)
        // Rows of version 1 lack this column, and their checksums do not include it.
        if let promised = group.promised {
            sum.mix(promised.term.rawValue)
            sum.mix(promised.index.rawValue)
        }
        return sum.value
    }
}

/// A row of `checkpoints`: the log position that a replica's state rows belong to.
struct CheckpointRow {
    var point: SnapshotPoint
    var forgottenOpened: Int64 = .min
    var keysForgottenThrough = LogIndex.zero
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
        statement.bind(1, replica)
        statement.bind(2, point.index.rawValue)
        statement.bind(3, point.term.rawValue)
        statement.bind(4, point.checksum)
        statement.bindText(5, copying: point.configuration.encoded())
        statement.bind(6, forgottenOpened)
        statement.bind(7, keysForgottenThrough.rawValue)
        statement.bindBlob(8, copying: meta)
        statement.bind(9, checksum(replica))
        try statement.run()
    }

    /// Reads the current row of `select`, with its replica.
    static func read(_ row: Statement, path: String) throws(JournalError) -> (replica: Int64, row: CheckpointRow) {
        let replica = row.integer(0)
        let configuration: Configuration
        do throws(MalformedBytes) {
            configuration = try Configuration(decoding: row.bytes(4))
        } catch {
            throw .corrupt(path, "table `checkpoints`, replica \(replica): \(error.reason)")
        }
        var found = CheckpointRow(initial: configuration)
        found.point.index = LogIndex(row.unsigned(1))
        found.point.term = Term(row.unsigned(2))
        found.point.checksum = row.unsigned(3)
        found.forgottenOpened = row.integer(5)
        found.keysForgottenThrough = LogIndex(row.unsigned(6))
        found.meta = row.bytes(7)
        guard row.unsigned(8) == found.checksum(replica) else {
            throw .corrupt(path, "the checksum of replica \(replica) in table `checkpoints` is wrong")
        }
        return (replica, found)
    }

    private func checksum(_ replica: Int64) -> UInt64 {
        var sum = RowChecksum("checkpoints")
        sum.mix(replica)
        sum.mix(point.index.rawValue)
        sum.mix(point.term.rawValue)
        sum.mix(point.checksum)
        sum.mix(point.configuration.encoded())
        sum.mix(forgottenOpened)
        sum.mix(keysForgottenThrough.rawValue)
        sum.mix(meta)
        return sum.value
    }

    /// The state that the shard starts from.
    func restored(_ sessions: [SessionRow]) -> RestoredShard {
        RestoredShard(
            index: point.index, term: point.term, checksum: point.checksum, sessions: sessions,
            forgottenOpened: forgottenOpened, keysForgottenThrough: keysForgottenThrough, meta: meta)
    }
}

/// A row of `peers`: what another node last said about itself.
enum PeerRow {
    static let select = "SELECT node, address, start, process_uuid, checksum FROM peers ORDER BY node"
    static let replace = """
        INSERT OR REPLACE INTO peers (node, address, start, process_uuid, checksum) VALUES (?1, ?2, ?3, ?4, ?5)
        """

    /// Reads the current row of `select`.
    static func read(_ row: Statement, path: String) throws(JournalError) -> KnownPeer {
        guard let node = UInt32(exactly: row.integer(0)), let process = UniqueID(row.text(3)) else {
            throw .corrupt(path, "table `peers` holds a malformed node or process")
        }
        let peer = KnownPeer(node: NodeID(node), address: row.text(1), start: row.unsigned(2), process: process)
        guard row.unsigned(4) == checksum(peer) else {
            throw .corrupt(path, "the checksum of node \(node) in table `peers` is wrong")
        }
        return peer
    }

    static func write(_ peer: KnownPeer, with statement: Statement) throws(JournalError) {
        statement.bind(1, Int64(peer.node.rawValue))
        statement.bind(2, peer.address)
        statement.bind(3, peer.start)
        statement.bind(4, peer.process.description)
        statement.bind(5, checksum(peer))
        try statement.run()
    }

    private static func checksum(_ peer: KnownPeer) -> UInt64 {
        var sum = RowChecksum("peers")
        sum.mix(Int64(peer.node.rawValue))
        sum.mix(Array(peer.address.utf8))
        sum.mix(peer.start)
        sum.mix(Array(peer.process.description.utf8))
        return sum.value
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
            let (start, process) = try read(row, path: connection.path)
            guard start == count &- UInt64(processes.count) else {
                throw .corrupt(
                    connection.path,
                    "table `starts` has start \(start) where \(count &- UInt64(processes.count)) should be")
            }
            processes.append(process)
        }
        return StartHistory(count: count, processes: processes)
    }

    /// Reads the current row, whose columns are in the table's order.
    private static func read(_ row: Statement, path: String) throws(JournalError) -> (start: UInt64, process: UniqueID)
    {
        let (start, text, startedAt) = (row.unsigned(0), row.text(1), row.integer(2))
        guard let process = UniqueID(text), row.unsigned(3) == checksum(start, text, startedAt) else {
            throw .corrupt(path, "the checksum of start \(start) in table `starts` is wrong")
        }
        return (start, process)
    }

    /// Adds the newest start and deletes the oldest ones beyond the limit.
    static func write(_ starts: StartHistory, at time: Int64, _ connection: Connection) throws(JournalError) {
        let (process, start) = (starts.process.description, starts.count)
        let insert = try connection.prepare(
            "INSERT INTO starts (start, process_uuid, started_at, checksum) VALUES (?1, ?2, ?3, ?4)")
        insert.bind(1, start)
        insert.bind(2, process)
        insert.bind(3, time)
        insert.bind(4, checksum(start, process, time))
        try insert.run()
        let forget = try connection.prepare("DELETE FROM starts WHERE start <= ?1")
        forget.bind(1, Int64(bitPattern: start) - Int64(StartHistory.processesMax))
        try forget.run()
    }

    private static func checksum(_ start: UInt64, _ process: String, _ time: Int64) -> UInt64 {
        var sum = RowChecksum("starts")
        sum.mix(start)
        sum.mix(Array(process.utf8))
        sum.mix(time)
        return sum.value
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

    mutating func mix(_ number: UInt64) {
        withUnsafeBytes(of: number.littleEndian) { value = Checksum.xxh64($0, seed: value) }
    }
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
