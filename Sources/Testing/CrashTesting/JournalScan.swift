package import HoldfastPrimitives
package import HoldfastProcesses
import HoldfastShards

/// Reads a node's journal independently of the node's own code.
///
/// Everything is read in one transaction, so that writes of a running node do not interfere.
struct JournalScan {
    private let file: SQLiteFile

    struct Group: Sendable {
        var replica: Int64
        var group: UInt32
        var kind: String
        var number: Int
        var commit: Int64
        var first: Int64

        var shard: String { kind.isEmpty ? "directory" : "\(kind)/\(number)" }
    }

    /// A committed record of an entity.
    struct Row {
        var group: Group
        var index: Int64
        var term: UInt64
        /// Has only the fields that the checks use.
        var record: EntryRecord
    }

    /// An entry of a log, committed or not.
    struct Entry {
        var group: Group
        var index: Int64
        var term: UInt64
        /// A hash of the columns that replicas have in common.
        var digest: UInt64
        /// Whether an erasure has overwritten it.
        var isBlank: Bool
        /// Nil unless it is a committed record of an entity.
        var record: EntryRecord?
    }

    /// A committed command that has changed the balance of a counter or a ledger.
    struct Change {
        var kind: String
        var entity: String
        var shard: String
        var index: Int64
        var key: String?
    }

    init(folder: String) throws(ChildError) {
        file = try SQLiteFile(folder: folder)
        try file.run("BEGIN")
    }

    /// The groups that the node has, in the order of their numbers.
    func groups() throws(ChildError) -> [Group] {
        var groups: [Group] = []
        try file.run(
            """
            SELECT replica, group_id, kind, number, commit_index, first_index FROM groups
            WHERE replica IS NOT NULL ORDER BY group_id
            """
        ) { row in
            groups.append(
                Group(
                    replica: row.integer(0), group: UInt32(row.integer(1)),
                    kind: row.text(2), number: Int(row.integer(3)), commit: row.integer(4), first: row.integer(5)))
        }
        return groups
    }

    /// The last entry of each replica, committed or not.
    func lastEntries() throws(ChildError) -> [Int64: Int64] {
        var last: [Int64: Int64] = [:]
        try file.run("SELECT replica, max(log_index) FROM journal GROUP BY replica") {
            last[$0.integer(0)] = $0.integer(1)
        }
        return last
    }

    /// The row of the newest command with a request id, which those of timers lack; 0 if there is none.
    /// - Parameter withEffect: only a caller's command that has recorded events, and no message from
    ///   another entity or record of Holdfast's own kinds.
    func lastCommandPosition(withEffect: Bool = false) throws(ChildError) -> Int64 {
        let effect = """
            AND length(events) > 2 AND session_opened IS NOT \(SessionRequest.channelEpoch)
            AND replica NOT IN (SELECT replica FROM groups WHERE replica IS NOT NULL AND kind GLOB 'holdfast-*')
            """
        var position: Int64 = 0
        try file.run(
            """
            SELECT position FROM journal WHERE entity <> '' AND replica IN (SELECT replica FROM groups WHERE kind <> '')
              AND (request_key IS NOT NULL OR session_client IS NOT NULL) \(withEffect ? effect : "")
            ORDER BY position DESC LIMIT 1
            """
        ) { position = $0.integer(0) }
        return position
    }

    /// Without the changes that timers and other entities have caused.
    /// - Parameter entities: the kind and ID of each.
    func changes(of entities: Set<[String]>) throws(ChildError) -> [Change] {
        guard !entities.isEmpty else { return [] }
        var changes: [Change] = []
        try file.run(
            """
            SELECT e.kind, e.entity, e.shard, e."index", j.request_key
            FROM events AS e CROSS JOIN journal AS j ON j.position = e.position
            WHERE json_extract(e.data, '$.by') <> 0 AND e.request_id IS NOT NULL
              AND j.session_opened IS NOT \(SessionRequest.channelEpoch)
            """
        ) { row in
            let change = Change(
                kind: row.text(0), entity: row.text(1), shard: row.text(2), index: row.integer(3),
                key: row.isNull(4) ? nil : row.text(4))
            if entities.contains([change.kind, change.entity]) { changes.append(change) }
        }
        return changes
    }

    /// How many events of counters the `events` view shows.
    func eventsInView() throws(ChildError) -> Int64 {
        var count: Int64 = 0
        try file.run("SELECT count(*) FROM events WHERE kind = 'counter'") { count = $0.integer(0) }
        return count
    }

    /// Checks the file and reads its logs. `body` gets the rows in the order in which the node wrote them.
    func logs(of node: String, _ body: (Row) -> Void) throws(ChildError) -> NodeLogs {
        var result = NodeLogs(node: node)
        for group in try groups() { result.logs[group.group] = ReplicaLog(group: group) }
        result.findings = try entries(of: node) { entry in
            result.logs[entry.group.group]?.digests.append(entry.digest)
            guard let record = entry.record else { return }
            body(Row(group: entry.group, index: entry.index, term: entry.term, record: record))
        }
        return result
    }

    /// Passes on the entries of all logs, each log's without a gap. Returns the damage that it finds in the file.
    func entries(of node: String, _ body: (Entry) -> Void) throws(ChildError) -> Findings {
        var findings = Findings()
        var next: [UInt32: Int64] = [:]
        var check = ""
        try file.run("PRAGMA quick_check(1)") { check = $0.text(0) }
        if check != "ok" { findings.add("\(node): SQLite finds the file damaged: \(check)") }
        var groupOfReplica: [Int64: Group] = [:]
        for group in try groups() { groupOfReplica[group.replica] = group }
        var trimmedBefore: [Int64: Int64] = [:]
        try file.run("SELECT replica, before_index FROM discards") { trimmedBefore[$0.integer(0)] = $0.integer(1) }
        try file.run(
            """
            SELECT replica, log_index, type, term, entity, first_revision, events, request_key, session_client,
              request_number, reply, session_opened, acknowledged_below, fingerprint, recorded_at, checksum, age,
              version, salt, metadata, actions
            FROM journal ORDER BY position
            """
        ) { row in
            // Rows of a replica that was given up belong to no log.
            guard let group = groupOfReplica[row.integer(0)] else { return }
            // Nor do trimmed ones that wait to be deleted.
            guard row.integer(1) >= min(trimmedBefore[group.replica] ?? 0, group.first) else { return }
            // Comes first, as reading a column may convert its type.
            let digest = (1...20).reduce(UInt64(0)) { row.digest($1, $0) }
            let index = row.integer(1)
            let expected = next[group.group] ?? group.first
            guard index == expected else {
                return findings.add("\(node): \(group.shard) has entry \(index) where \(expected) should be")
            }
            next[group.group] = index + 1
            let isRecord = row.integer(2) == Self.recordType
            let isShown = isRecord && !row.bytes(4).isEmpty && index <= group.commit
            body(
                Entry(
                    group: group, index: index, term: row.unsigned(3), digest: digest,
                    isBlank: isRecord && row.isNull(14), record: isShown ? Self.record(in: row) : nil))
        }
        return findings
    }

    private static let recordType: Int64 = 2

    private static func record(in row: SQLiteFile.Columns) -> EntryRecord {
        var request: RequestID?
        if !row.isNull(7) {
            request = .key(row.bytes(7))
        } else if !row.isNull(8) {
            request = .session(
                SessionRequest(
                    client: row.unsigned(8), opened: row.integer(11), number: row.unsigned(9), acknowledgedBelow: 0))
        }
        var details: EntryRecord.Details?
        // Entries of format 1 have no details.
        if !row.isNull(16) {
            var salt = ByteReader(row.bytes(18))
            details = EntryRecord.Details(
                age: ShardAge(milliseconds: row.integer(16)), version: UInt32(clamping: row.integer(17)),
                salt: (try? salt.readUniqueID()) ?? .zero, actions: row.bytes(20))
        }
        return EntryRecord(
            entity: row.bytes(4), firstRevision: row.unsigned(5), events: row.bytes(6), request: request,
            fingerprint: 0,
            reply: row.bytes(10), recordedAt: WallTime(milliseconds: row.integer(14)), details: details)
    }
}

/// The logs in one node's file, and the damage found while reading them.
struct NodeLogs {
    let node: String
    /// By group.
    var logs: [UInt32: ReplicaLog] = [:]
    var findings = Findings()
}

/// Compares replicas entry by entry.
struct ReplicaComparison {
    private(set) var findings = Findings()
    /// Entries that were found equal on another replica.
    private(set) var entriesCompared = 0
    private(set) var replicas = 0

    /// Replicas of a shard must have the same bytes in every entry up to the lowest commit index.
    init(_ nodes: [NodeLogs]) {
        for group in Set(nodes.flatMap { $0.logs.keys }).sorted() {
            let copies = nodes.compactMap { node in node.logs[group].map { (node.node, $0) } }
            replicas += copies.count
            guard let (firstNode, first) = copies.first else { continue }
            for (node, log) in copies.dropFirst() {
                let from = max(first.group.first, log.group.first)
                let through = min(first.group.commit, log.group.commit)
                for index in stride(from: from, through: through, by: 1) {
                    guard let left = first.digest(at: index), let right = log.digest(at: index) else {
                        findings.add(
                            "\(first.group.shard):\(index) is committed, but missing on \(firstNode) or \(node)")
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

}

/// One replica's log in its node's file.
struct ReplicaLog: Sendable {
    var group: JournalScan.Group
    /// For each entry from `group.first` on, committed or not: a hash of the columns that replicas have in common.
    var digests: [UInt64] = []

    func digest(at index: Int64) -> UInt64? {
        let position = Int(index - group.first)
        return digests.indices.contains(position) ? digests[position] : nil
    }
}

/// The committed records of some kinds from the nodes' journals, with a comparison of the replicas.
package struct CommittedRecords: Sendable {
    /// Every committed record by kind, group by group in the order of the logs.
    package private(set) var records: [String: [EntryRecord]] = [:]
    package private(set) var findings = Findings()
    /// Entries that were found equal on another replica.
    package let entriesCompared: Int

    /// Reads the files of nodes that run or have ended.
    package init(folders: [String], kinds: Set<String>) throws(ChildError) {
        var nodes: [NodeLogs] = []
        // By group and node.
        var found: [UInt32: [String: [EntryRecord]]] = [:]
        for (position, folder) in folders.enumerated() {
            let node = nodeName(position)
            let logs = try JournalScan(folder: folder).logs(of: node) { row in
                guard kinds.contains(row.group.kind) else { return }
                var record = row.record
                // The test's callers use keys, so only sessions of other shards matter.
                if case .session(let request)? = record.request, !request.isFromShard { record.request = nil }
                found[row.group.group, default: [:]][node, default: []].append(record)
            }
            findings.add(logs.findings)
            nodes.append(logs)
        }
        let comparison = ReplicaComparison(nodes)
        findings.add(comparison.findings)
        entriesCompared = comparison.entriesCompared
        for (group, byNode) in found.sorted(by: { $0.key < $1.key }) {
            let whole = nodes.filter { $0.logs[group]?.group.first == 1 }
            guard let newest = whole.max(by: { $0.logs[group]!.group.commit < $1.logs[group]!.group.commit }) else {
                findings.add("group \(group) is in no journal from its first entry on")
                continue
            }
            records[newest.logs[group]!.group.kind, default: []] += byNode[newest.node] ?? []
        }
    }
}
