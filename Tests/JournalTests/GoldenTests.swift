import Foundation
import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// Files written by released versions. Later versions must read them, and this version must write the same rows.
///
/// A golden file is created once, with `HOLDFAST_WRITE_GOLDEN` set to its version, and never changed.
@Suite(.queued) struct GoldenTests {
    private static func golden(_ version: Int) -> URL {
        URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent(
            "Golden/journal-v\(version).db")
    }

    /// Writes the same journal every time, including its UUIDs.
    private func make(_ folder: Folder) throws {
        var options = JournalOptions()
        options.fileID = UniqueID(high: 0x1111_2222_3333_4444, low: 0x8555_6666_7777_8888)
        options.process = UniqueID(high: 0x2222_3333_4444_4555, low: 0x8666_7777_8888_9999)
        options.rowsPerFlush = 6
        options.rowsPerIndexRun = 8
        let (file, _) = try JournalFile.opened(folder, options)
        file.buildsIndex = true
        file.isFinalized = true
        try file.write(
            batch {
                $0.adoptCluster(UniqueID(high: 1, low: 2), node: NodeID(3), name: "east")
                $0.meet(Self.peer)
                $0.createGroup(GroupDescriptor(group: .directory, kind: "", number: 0, configuration: voters))
                $0.createGroup(descriptor())
                $0.createGroup(descriptor(2))
                $0.hardState(.directory, term: Term(1), vote: NodeID(1))
                $0.hardState(group1, term: Term(2), vote: NodeID(3))
                $0.hardState(GroupID(2), term: Term(9), vote: nil)
            })
        var other = LogMaker()
        let given = other.increments(2, term: 9)
        try file.write(batch { $0.append(GroupID(2), given) })
        let entries = Self.entries
        try file.write(batch { $0.append(group1, Array(entries[..<7])) })
        var (point, state) = checkpoint(entries[2])
        state.entities = [
            EntityRow(
                entity: Array("alice".utf8),
                stored: StoredState(revision: 1, state: Array(#"{"balance":10}"#.utf8), version: 3)),
            EntityRow(
                entity: Array("böb".utf8),
                stored: StoredState(revision: 2, state: Array("{}".utf8), unapplied: Array(#"[{"x":{}}]"#.utf8))),
        ]
        let reply = StoredReply(
            index: LogIndex(2), term: Term(1), revision: 1, fingerprint: .max,
            outcome: CommandResult(json: Array("10".utf8)))
        var refused = reply
        refused.outcome.refusalMessage = "no"
        state.sessions = [
            SessionRow(
                client: 0xAB, opened: -5, acknowledgedBelow: 2, lastIndex: LogIndex(3),
                replies: [NumberedReply(number: 2, reply: reply), NumberedReply(number: 3, reply: refused)])
        ]
        state.keys = [
            KeyRow(
                entity: Array("alice".utf8), key: Array("k".utf8), recordedAt: WallTime(milliseconds: 77),
                reply: refused),
            KeyRow(
                entity: Array("böb".utf8), key: Array("auto~7-g".utf8), recordedAt: WallTime(milliseconds: 78),
                reply: StoredReply(
                    index: LogIndex(3), term: Term(1), revision: 1, fingerprint: 1, outcome: reply.outcome)),
        ]
        (state.forgottenOpened, state.meta) = (4, Array("{}".utf8))
        try state.addTimers([1, 2], total: 2)
        try state.addTombstone(5)
        state.tombstones[0].time = 78
        try file.write(
            batch { [point, state] in
                $0.checkpoint(group1, at: point, state)
                $0.append(group1, Array(entries[7...]))
                $0.commit(group1, LogIndex(6))
                $0.retireGroup(GroupID(2))
            })
        while try file.step(.index) {}
        try file.close()
    }

    private static let peer = PeerIncarnation(
        node: NodeID(1), address: "host:7400", start: 4, process: UniqueID(high: 4, low: 4))

    private static let entries: [Entry] = {
        var log = LogMaker()
        let session = SessionRequest(client: 0xAB, opened: -5, number: 3, acknowledgedBelow: 2)
        return [
            log.entry(1, .empty, []), log.record(.increment("alice", 1, request: .key(Array("order 7".utf8)))),
            log.record(.increment("böb", 1, request: .session(session))),
            log.entry(1, .configuration, voters.encoded()),
            log.entry(2, .record, [1, 2, 3]), log.record(.increment("alice", 2), term: 2),
            log.record(.increment("", 1), term: 2), log.record(.increment("böb", 2), term: 2),
            log.record(.increment("carol", 1), term: 2),
        ]
    }()

    private static let tables = [
        "SELECT * FROM journal", "SELECT replica, first_index, count, hex(positions), hex(entities) FROM segments",
        "SELECT * FROM groups", "SELECT *, hex(meta) FROM checkpoints", "SELECT * FROM entities",
        "SELECT *, hex(replies) FROM sessions",
        "SELECT * FROM request_keys", "SELECT * FROM discards", "SELECT * FROM events",
        "SELECT * FROM local_entity_states",
        "SELECT * FROM shard_status", "SELECT * FROM work", "SELECT * FROM erasures",
        "SELECT * FROM key_answers", "SELECT replica, last_index, hex(entities), hex(hashes), checksum FROM key_hashes",
        "SELECT file_uuid, cluster_uuid, node, name, start_counter, next_replica, flushed_through FROM file",
        "SELECT * FROM index_runs", "SELECT * FROM entity_positions", "SELECT * FROM local_entity_events",
        "SELECT * FROM staged_states", "SELECT * FROM staged_checkpoints",
        "SELECT start, process_uuid FROM starts", "SELECT * FROM peers",
        "SELECT type, name, sql FROM sqlite_schema ORDER BY name", "PRAGMA user_version", "PRAGMA application_id",
    ]

    @Test func `the newest version is written as it was when it shipped`() throws {
        let (now, then, version) = (Folder(), Folder(), JournalFile.newestSchema)
        try make(now)
        if ProcessInfo.processInfo.environment["HOLDFAST_WRITE_GOLDEN"] == "\(version)" {
            try FileManager.default.copyItem(atPath: now.file, toPath: Self.golden(version).path)
        }
        try then.put([UInt8](Data(contentsOf: Self.golden(version))))
        // Views may have gained columns since, but the shipped ones show the same. The file is one node's part.
        let views = try then.rows("SELECT name FROM sqlite_schema WHERE type = 'view' AND name != 'internal_gaps'")
        for view in views where !views.contains("local_" + view) {
            let columns = try then.rows("SELECT '[' || name || ']' FROM pragma_table_info('\(view)')")
            let query = "SELECT \(columns.joined(separator: ", ")) FROM \(view)"
            #expect(try now.rows(query) == then.rows(query), "\(view)")
        }
        try JournalSchema.migrate(Connection(path: then.file, access: .readWrite))
        try JournalSchema.updateViews(Connection(path: then.file, access: .readWrite))
        for table in Self.tables { #expect(try now.rows(table) == then.rows(table), "\(table)") }
    }

    @Test(arguments: Array(1...8) + [10, 11])
    func `a file of each version can be read unchanged, migrated, verified and written to`(
        version: Int
    ) throws {
        let folder = Folder()
        try folder.put([UInt8](Data(contentsOf: Self.golden(version))))
        let visitor = try JournalReader(directory: folder.path)
        #expect(try visitor.verify().isSound)
        visitor.close()
        // Version 4 only adds columns, so a file gets its number with the first entry that needs them.
        #expect(try folder.rows("PRAGMA user_version") == ["\(version < 7 ? min(version, 3) : version)"])
        let (file, recovery) = try JournalFile.opened(folder)
        #expect(recovery.identity.cluster == UniqueID(high: 1, low: 2))
        #expect(recovery.groups.map(\.descriptor.shardName) == ["directory", "counter/0"])
        let found = recovery.groups[1]
        #expect(found.log.base.index == LogIndex(3))
        #expect(found.log.entries == Array(Self.entries[3...]))
        #expect(found.log.commit == LogIndex(6))
        #expect(found.shard.sessions.first?.replies.map(\.number) == [2, 3])
        // Version 1 did not store how far a retired replica's log had reached.
        let promised = version == 1 ? nil : LogPosition(term: Term(9), index: LogIndex(2))
        #expect(recovery.tombstones == [Tombstone(group: GroupID(2), term: Term(9), vote: nil, promised: promised)])
        #expect(try folder.rows("PRAGMA user_version") == ["\(max(version, 10))"])
        #expect(found.shard.work.map(\.id) == (version < 7 ? [] : [1, 2]))
        #expect(try folder.rows("SELECT count(*) FROM erasures") == [version < 8 ? "0" : "1"])
        #expect(try folder.rows("SELECT count(erased_at) FROM erasures") == [version < 10 ? "0" : "1"])
        #expect(recovery.peers == (version < 3 ? [] : [Self.peer]))
        #expect(recovery.identity.starts.count == 2)
        // Earlier versions counted their starts but did not store the processes.
        #expect(recovery.identity.starts.processes.count == (version < 3 ? 1 : 2))
        var log = LogMaker(last: LogPoint(Self.entries[8]))
        try file.write(batch { $0.append(group1, log.increments(3, term: 2)) })
        let reader = try JournalReader(path: file.path, index: file.index)
        #expect(try reader.verify().isSound)
        // The retired replica's entries are deleted later, in idle time, and do not count.
        #expect(try reader.verify().entries == 12)
        reader.close()
        try file.close()
    }
}
