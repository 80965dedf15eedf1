import CHoldfastSQLite
package import HoldfastPrimitives
package import HoldfastProcesses
import HoldfastShards

/// Reads a node's journal file with SQLite alone, independently of the node's own code.
///
/// Everything is read in one transaction, so that writes of a running node do not interfere.
final class JournalScan {
    private var connection: OpaquePointer?
    let path: String

    struct Group: Sendable {
        var replica: Int64
        var group: UInt32
        var kind: String
        var number: Int
        var commit: Int64
        var first: Int64

        var shard: String { kind.isEmpty ? "directory" : "\(kind)/\(number)" }
    }

    /// An entry as it lies in the file.
    struct Row {
        var replica: Int64
        var index: Int64
        /// 2 for what a command did.
        var type: Int64
        var term: Int64
        var entity: [UInt8]
        var firstRevision: Int64
        var events: [UInt8]
        var key: [UInt8]?
        var sessionClient: UInt64?
        var requestNumber: Int64
        var reply: [UInt8]
        /// What tells a record of the shard's own work from a caller's, and what it was decided with.
        var sessionOpened: Int64
        var recordedAt: Int64
        /// Nil in entries of format 1.
        var age: Int64?
        /// Of the kind's code that decided.
        var version: Int64
        var salt: [UInt8]
        var actions: [UInt8]
        /// XXH64 over every column that replicas must have in common.
        var digest: UInt64
    }

    init(folder: String) throws(ChildError) {
        path = folder + "/journal.db"
        guard sqlite3_open_v2(path, &connection, SQLITE_OPEN_READONLY, nil) == SQLITE_OK else { throw failure("open") }
        sqlite3_busy_timeout(connection, 5_000)
        guard sqlite3_exec(connection, "BEGIN", nil, nil, nil) == SQLITE_OK else { throw failure("begin") }
    }

    deinit { sqlite3_close_v2(connection) }

    /// The groups that the node has, in the order of their numbers.
    func groups() throws(ChildError) -> [Group] {
        var groups: [Group] = []
        try each(
            """
            SELECT replica, group_id, kind, number, commit_index, first_index FROM groups
            WHERE replica IS NOT NULL ORDER BY group_id
            """
        ) { row in
            groups.append(
                Group(
                    replica: row.integer(0), group: UInt32(row.integer(1)),
                    kind: String(decoding: row.bytes(2), as: UTF8.self),
                    number: Int(row.integer(3)), commit: row.integer(4), first: row.integer(5)))
        }
        return groups
    }

    /// The last entry of each replica, committed or not.
    func lastEntries() throws(ChildError) -> [Int64: Int64] {
        var last: [Int64: Int64] = [:]
        try each("SELECT replica, max(log_index) FROM journal GROUP BY replica") { last[$0.integer(0)] = $0.integer(1) }
        return last
    }

    /// How many events the view shows.
    func eventsInView() throws(ChildError) -> Int64 {
        var count: Int64 = 0
        try each("SELECT count(*) FROM events WHERE kind = 'counter'") { count = $0.integer(0) }
        return count
    }

    /// Checks the file and reads its logs, by group. `body` gets each committed record of an entity.
    func logs(of node: String, _ body: (Row, Group) -> Void) throws(ChildError) -> (
        logs: [UInt32: ReplicaLog], findings: Findings
    ) {
        var findings = Findings()
        if let damage = try quickCheck() { findings.add("\(node): SQLite finds the file damaged: \(damage)") }
        var logs: [UInt32: ReplicaLog] = [:]
        var groupOfReplica: [Int64: Group] = [:]
        for group in try groups() {
            groupOfReplica[group.replica] = group
            logs[group.group] = ReplicaLog(group: group)
        }
        try entries { row in
            // Rows of a replica that was given up belong to no log.
            guard let group = groupOfReplica[row.replica] else { return }
            let expected = group.first + Int64(logs[group.group]!.digests.count)
            guard row.index == expected else {
                return findings.add("\(node): \(group.shard) has entry \(row.index) where \(expected) should be")
            }
            logs[group.group]!.digests.append(row.digest)
            if row.type == 2, !row.entity.isEmpty, row.index <= group.commit { body(row, group) }
        }
        return (logs, findings)
    }

    /// Every entry of every replica, in the order in which the node wrote them.
    private func entries(_ body: (Row) -> Void) throws(ChildError) {
        try each(
            """
            SELECT replica, log_index, type, term, entity, first_revision, events, request_key, session_client,
              request_number, reply, session_opened, acknowledged_below, fingerprint, recorded_at, checksum, age, version, salt, metadata, actions
            FROM journal ORDER BY position
            """
        ) { row in
            var digest: UInt64 = 0
            for column in 1..<Int32(21) { digest = row.digest(column, digest) }
            body(
                Row(
                    replica: row.integer(0), index: row.integer(1), type: row.integer(2), term: row.integer(3),
                    entity: row.bytes(4), firstRevision: row.integer(5), events: row.bytes(6),
                    key: row.isNull(7) ? nil : row.bytes(7),
                    sessionClient: row.isNull(8) ? nil : UInt64(bitPattern: row.integer(8)),
                    requestNumber: row.integer(9), reply: row.bytes(10), sessionOpened: row.integer(11),
                    recordedAt: row.integer(14),
                    age: row.isNull(16) ? nil : row.integer(16), version: row.integer(17), salt: row.bytes(18),
                    actions: row.bytes(20), digest: digest))
        }
    }

    /// What SQLite itself says of the file: nil if it is in order.
    private func quickCheck() throws(ChildError) -> String? {
        var answer = ""
        try each("PRAGMA quick_check(1)") { answer = String(decoding: $0.bytes(0), as: UTF8.self) }
        return answer == "ok" ? nil : answer
    }

    // MARK: SQLite

    private struct Columns {
        let statement: OpaquePointer?

        func integer(_ column: Int32) -> Int64 { sqlite3_column_int64(statement, column) }
        func isNull(_ column: Int32) -> Bool { sqlite3_column_type(statement, column) == SQLITE_NULL }

        func bytes(_ column: Int32) -> [UInt8] {
            guard let start = sqlite3_column_blob(statement, column) else { return [] }
            return Array(UnsafeRawBufferPointer(start: start, count: Int(sqlite3_column_bytes(statement, column))))
        }

        /// The value and its type, hashed over what came before.
        func digest(_ column: Int32, _ seed: UInt64) -> UInt64 {
            let type = sqlite3_column_type(statement, column)
            let typed = seed &* 31 &+ UInt64(type)
            switch type {
            case SQLITE_NULL: return Checksum.xxh64([], seed: typed)
            case SQLITE_INTEGER:
                return withUnsafeBytes(of: integer(column)) { Checksum.xxh64($0, seed: typed) }
            default:
                let count = Int(sqlite3_column_bytes(statement, column))
                return Checksum.xxh64(
                    UnsafeRawBufferPointer(start: sqlite3_column_blob(statement, column), count: count), seed: typed)
            }
        }
    }

    private func each(_ sql: String, _ body: (Columns) -> Void) throws(ChildError) {
        var statement: OpaquePointer?
        guard sqlite3_prepare_v2(connection, sql, -1, &statement, nil) == SQLITE_OK else { throw failure("prepare") }
        defer { sqlite3_finalize(statement) }
        while true {
            switch sqlite3_step(statement) {
            case SQLITE_ROW: body(Columns(statement: statement))
            case SQLITE_DONE: return
            default: throw failure("read")
            }
        }
    }

    private func failure(_ what: String) -> ChildError {
        ChildError("\(path): \(what): \(String(cString: sqlite3_errmsg(connection)))")
    }
}

/// Compares replicas entry by entry.
struct ReplicaComparison {
    private(set) var findings = Findings()
    /// Entries that were found equal on another replica.
    private(set) var entriesCompared = 0
    private(set) var replicas = 0

    /// Replicas of a shard must have the same bytes in every entry up to the lowest commit index.
    mutating func compare(_ nodes: [(name: String, logs: [UInt32: ReplicaLog])]) {
        let groups = Set(nodes.flatMap { $0.logs.keys }).sorted()
        for group in groups {
            let holders = nodes.compactMap { node in node.logs[group].map { (node.name, $0) } }
            replicas += holders.count
            guard let (firstNode, first) = holders.first else { continue }
            for (node, log) in holders.dropFirst() {
                let from = max(first.group.first, log.group.first)
                let through = min(first.group.commit, log.group.commit)
                for index in stride(from: from, through: through, by: 1) {
                    guard let left = digest(first, index), let right = digest(log, index) else {
                        findings.add(
                            "\(first.group.shard):\(index) is committed, but not in every journal of \(firstNode), \(node)"
                        )
                        break
                    }
                    guard left == right else {
                        findings.add("\(first.group.shard):\(index) is not the same on \(firstNode) and \(node)")
                        break
                    }
                    entriesCompared += 1
                }
            }
        }
    }

    private func digest(_ log: ReplicaLog, _ index: Int64) -> UInt64? {
        let position = Int(index - log.group.first)
        return log.digests.indices.contains(position) ? log.digests[position] : nil
    }
}

/// One replica's log, as it lies in its node's file.
struct ReplicaLog: Sendable {
    var group: JournalScan.Group
    /// One digest per entry from `group.first` on, whether committed or not.
    var digests: [UInt64] = []
}

/// The committed records of some kinds from the nodes' journals, with a comparison of the replicas.
package struct CommittedRecords: Sendable {
    /// Every committed record by kind, group by group in the order of the logs.
    package private(set) var records: [String: [EntryRecord]] = [:]
    package private(set) var findings = Findings()
    /// Entries that were found equal on another replica.
    package private(set) var entriesCompared = 0

    private struct Node {
        var name: String
        var logs: [UInt32: ReplicaLog] = [:]
        var records: [UInt32: [EntryRecord]] = [:]
    }

    /// Reads the files of nodes that run or have ended.
    package init(folders: [String], kinds: Set<String>) throws(ChildError) {
        var nodes: [Node] = []
        for (position, folder) in folders.enumerated() { nodes.append(try read(folder, "node\(position + 1)", kinds)) }
        var comparison = ReplicaComparison()
        comparison.compare(nodes.map { ($0.name, $0.logs) })
        findings.add(comparison.findings)
        entriesCompared = comparison.entriesCompared
        for group in Set(nodes.flatMap { $0.records.keys }).sorted() {
            let whole = nodes.filter { $0.logs[group]?.group.first == 1 }
            guard let newest = whole.max(by: { $0.logs[group]!.group.commit < $1.logs[group]!.group.commit }) else {
                findings.add("group \(group) is in no journal from its first entry on")
                continue
            }
            records[newest.logs[group]!.group.kind, default: []] += newest.records[group] ?? []
        }
    }

    private mutating func read(_ folder: String, _ name: String, _ kinds: Set<String>) throws(ChildError) -> Node {
        var records: [UInt32: [EntryRecord]] = [:]
        let found = try JournalScan(folder: folder).logs(of: name) { row, group in
            if kinds.contains(group.kind) { records[group.group, default: []].append(EntryRecord(row)) }
        }
        findings.add(found.findings)
        return Node(name: name, logs: found.logs, records: records)
    }
}

extension EntryRecord {
    /// Only what the check of callers' histories needs; sessions of callers are not distinguished.
    fileprivate init(_ row: JournalScan.Row) {
        var request = row.key.map(RequestID.key)
        if let client = row.sessionClient, row.sessionOpened == SessionRequest.channelEpoch {
            request = .session(
                SessionRequest(
                    client: client, opened: row.sessionOpened, number: UInt64(bitPattern: row.requestNumber),
                    acknowledgedBelow: 0))
        }
        var details: Details?
        if let age = row.age {
            var salt = ByteReader(row.salt)
            details = Details(
                age: ShardAge(milliseconds: age), version: UInt32(clamping: row.version),
                salt: (try? salt.readUniqueID()) ?? .zero, actions: row.actions)
        }
        self.init(
            entity: row.entity, firstRevision: UInt64(row.firstRevision), events: row.events, request: request,
            fingerprint: 0, reply: row.reply,
            recordedAt: WallTime(milliseconds: row.recordedAt), details: details)
    }
}
