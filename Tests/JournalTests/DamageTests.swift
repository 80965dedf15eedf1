import Foundation
import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// Damage is found and reported, and never repaired silently (hazard silent-corruption).
@Suite(.queued) struct DamageTests {
    /// Written once for all tests.
    private static let sound = Result {
        let folder = Folder()
        try write(folder)
        return try #require(folder.bytes())
    }

    @Test(arguments: [3, 7] as [UInt64])
    func `a trim or truncation does not take over the damaged term of the entry at its edge`(index: UInt64) throws {
        let folder = Folder()
        let file = try JournalFile.withGroup(folder, JournalOptions())
        var log = LogMaker()
        let entries = log.increments(10)
        let (point, state) = checkpoint(entries[4])
        try file.write(batch { $0.append(group1, entries) })
        // Only committed entries can be trimmed, and only the others truncated.
        try file.write(
            batch {
                $0.checkpoint(group1, at: point, state)
                $0.commit(group1, LogIndex(5))
            })
        try folder.sql("UPDATE journal SET term = 2 WHERE log_index = \(index)")
        let next = LogIndex(index + 1)
        let change = batch { index == 3 ? $0.trim(group1, before: next) : $0.truncate(group1, from: next) }
        let error = journalError { try file.write(change) }
        #expect(error?.code == .corrupt && error?.message.contains("entry \(index) ") == true)
    }

    private func journal(_ folder: Folder) throws { try folder.put(Self.sound.get()) }

    /// Writes a closed journal: 40 entries of two groups, inside and outside of segments, and a checkpoint with rows of
    /// every type.
    private static func write(_ folder: Folder) throws {
        var options = JournalOptions()
        options.rowsPerFlush = 16
        let file = try JournalFile.withGroup(folder, options)
        try file.write(
            batch {
                $0.createGroup(descriptor(2))
                $0.hardState(GroupID(2), term: Term(1), vote: nil)
                $0.meet(PeerIncarnation(node: NodeID(3), address: "h:1", start: 1, process: .random()))
            })
        var (log, other) = (LogMaker(), LogMaker())
        var first: [Entry] = []
        for round in 0..<20 {
            let mine = log.record(.increment("alice", UInt64(round + 1), request: .key([65])))
            let theirs = other.increments(1, of: "bob", from: UInt64(round + 1))
            first.append(mine)
            try file.write(
                batch {
                    $0.append(group1, [mine])
                    $0.append(GroupID(2), theirs)
                })
        }
        var (point, state) = checkpoint(first[4])
        state.entities = [EntityRow(entity: [65], stored: StoredState(revision: 5, state: Array("{}".utf8)))]
        state.sessions = [SessionRow(client: 1, opened: 2, acknowledgedBelow: 3, lastIndex: LogIndex(4), replies: [])]
        state.keys = [
            KeyRow(
                entity: [65], key: [66], recordedAt: .zero,
                reply: StoredReply(
                    index: LogIndex(3), term: Term(1), revision: 3, fingerprint: 1, outcome: CommandResult(json: [49])))
        ]
        try file.write(
            batch { [point, state] in
                $0.checkpoint(group1, at: point, state)
                $0.commit(group1, LogIndex(20))
                $0.commit(GroupID(2), LogIndex(20))
            })
        try file.close()
    }

    private func verify(_ folder: Folder) throws -> Verification {
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        return try reader.verify()
    }

    @Test func `an intact journal passes verification, open and closed`() throws {
        let folder = Folder()
        try journal(folder)
        var expected = Verification()
        (expected.entries, expected.groups, expected.entities, expected.sessions, expected.keys) = (40, 2, 1, 1, 1)
        expected.shardEntries = 40
        expected.withoutErasures = [group1: LogIndex(20), GroupID(2): LogIndex(20)]
        #expect(try verify(folder) == expected)
        let (file, recovery) = try JournalFile.opened(folder)
        #expect(recovery.groups.map(\.log.entries.count) == [15, 20])
        #expect(try verify(folder) == expected)
        try file.close()
    }

    @Test(arguments: [(3, 3), (9, 5)] as [(UInt64, UInt64)])
    func `verification tells how far a log is committed and has no erasure`(commit: UInt64, end: UInt64) throws {
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        var erasure = EntryRecord.increment("", 0)
        erasure.details = EntryRecord.Details(age: .zero, version: 1, salt: .zero)
        erasure.details?.actions = Array(#"[{"erase":{}}]"#.utf8)
        let entries = log.increments(5) + [log.record(erasure)] + log.increments(3, from: 6)
        try file.write(
            batch {
                $0.append(group1, entries)
                $0.commit(group1, LogIndex(commit))
            })
        try file.close()
        #expect(try verify(folder).withoutErasures == [group1: LogIndex(end)])
    }

    /// SQL that damages the file, a word from the resulting problem, and whether recovery must notice it too.
    static let damages: [(sql: String, word: String, isFoundByRecovery: Bool)] = [
        // Entries before and after a checkpoint, or without one, inside and outside of segments.
        ("UPDATE journal SET reply = '7' WHERE position = 1", "entry 1 of counter/0: its checksum is wrong", false),
        ("UPDATE journal SET reply = '7' WHERE position = 13", "entry 7 of counter/0: its checksum is wrong", true),
        ("UPDATE journal SET events = '[]' WHERE position = 2", "entry 1 of counter/1: its checksum is wrong", true),
        (
            "UPDATE journal SET entity = 'alicf' WHERE position = 39", "entry 20 of counter/0: its checksum is wrong",
            true
        ),
        ("UPDATE journal SET first_revision = 99 WHERE position = 39", "its checksum is wrong", true),
        ("UPDATE journal SET request_key = 'B' WHERE position = 39", "its checksum is wrong", true),
        ("UPDATE journal SET request_key = NULL WHERE position = 39", "its checksum is wrong", true),
        ("UPDATE journal SET fingerprint = 0 WHERE position = 39", "its checksum is wrong", true),
        ("UPDATE journal SET recorded_at = 0 WHERE position = 39", "its checksum is wrong", true),
        ("UPDATE journal SET term = 0 WHERE position = 39", "its checksum is wrong", true),
        ("UPDATE journal SET type = 0 WHERE position = 39", "its checksum is wrong", true),
        ("UPDATE journal SET type = 77 WHERE position = 39", "its columns are not a valid entry", true),
        ("UPDATE journal SET checksum = checksum + 1 WHERE position = 39", "its checksum is wrong", true),
        ("UPDATE journal SET log_index = 30 WHERE position = 39", "entry 20 should be there", true),
        ("UPDATE journal SET replica = 2 WHERE position = 39", "entry 20 of counter/1: its checksum is wrong", true),
        // Missing rows.
        ("DELETE FROM journal WHERE position = 1", "entry 1 should be there", false),
        ("DELETE FROM journal WHERE position = 20", "entry 10 should be there", true),
        ("DELETE FROM journal WHERE position = 35", "entry 18 should be there", true),
        ("DELETE FROM journal WHERE position > 38", "its commit index 20", true),
        ("DELETE FROM journal WHERE position > 32", "its commit index 20", true),
        ("DELETE FROM segments WHERE replica = 1 AND first_index = 9", "rows and segments differ", true),
        ("UPDATE segments SET positions = x'01' WHERE replica = 2", "is malformed", true),
        (
            "UPDATE segments SET first_index = 2 WHERE replica = 1 AND first_index = 1", "is not entry 2 of replica 1",
            true
        ),
        // Everything except entries.
        ("UPDATE groups SET term = 2 WHERE group_id = 1", "group 1 in table `groups` is wrong", true),
        ("UPDATE groups SET vote = 2 WHERE group_id = 1", "group 1 in table `groups` is wrong", true),
        ("UPDATE groups SET commit_index = 19 WHERE group_id = 1", "group 1 in table `groups` is wrong", true),
        ("UPDATE checkpoints SET log_index = 6 WHERE replica = 1", "replica 1 in table `checkpoints` is wrong", true),
        ("UPDATE checkpoints SET configuration = '{}' WHERE replica = 1", "a configuration lacks", true),
        ("DELETE FROM checkpoints WHERE replica = 1", "no checkpoint", true),
        // Numbers without a checksum.
        ("DELETE FROM groups WHERE group_id = 2", "no row in table `groups`", true),
        ("INSERT INTO discards VALUES (1, 4)", "would delete entries of replica 1", true),
        ("INSERT INTO discards VALUES (9, -1)", "would delete entries of replica 9", true),
        ("UPDATE journal SET position = 9223372036854775807 WHERE position = 40", "belongs to no log", true),
        ("UPDATE journal SET log_index = -1 WHERE position = 40", "belongs to no log", true),
        ("UPDATE journal SET replica = 9 WHERE position = 40", "belongs to no log", true),
        // States.
        ("UPDATE entities SET state = '[]'", "the checksum of an entity of replica 1", false),
        ("UPDATE entities SET revision = 4", "the checksum of an entity of replica 1", false),
        ("UPDATE entities SET unapplied = '[]'", "the checksum of an entity of replica 1", false),
        ("UPDATE sessions SET acknowledged_below = 4", "the checksum of session", true),
        ("UPDATE key_answers SET reply = '2'", "the checksum of a request key", false),
        ("UPDATE peers SET start = 9", "node 3 in table `peers` is wrong", true),
        ("UPDATE peers SET address = 'h:2'", "node 3 in table `peers` is wrong", true),
    ]

    @Test(arguments: damages)
    func `verification locates damage, and does not change the file`(
        damage: (sql: String, word: String, isFoundByRecovery: Bool)
    ) throws {
        let folder = Folder()
        try journal(folder)
        try folder.sql(damage.sql)
        let before = folder.bytes()
        let found = try verify(folder)
        #expect(found.problems.contains { $0.contains(damage.word) }, "\(found.problems)")
        let file = try JournalFile.open(directory: folder.path)
        let error = journalError { _ = try file.recover() }
        #expect((error?.code == .corrupt) == damage.isFoundByRecovery, "\(String(describing: error))")
        try file.close()
        if damage.isFoundByRecovery {
            // Only the start counter was written, to the WAL.
            #expect(folder.bytes() == before)
            #expect(try verify(folder).problems == found.problems)
        }
    }

    @Test func `a file whose identity is damaged is refused`() throws {
        for sql in [
            "UPDATE file SET start_counter = 9", "UPDATE file SET node = 9", "DELETE FROM file",
            "UPDATE starts SET start = 3", "UPDATE starts SET started_at = 1",
            "UPDATE starts SET process_uuid = '00000000-0000-4000-8000-000000000003'",
        ] {
            let folder = Folder()
            try journal(folder)
            try folder.sql(sql)
            let before = folder.bytes()
            #expect(journalError { _ = try JournalFile.open(directory: folder.path) }?.code == .corrupt)
            #expect(folder.bytes() == before)
        }
    }

    @Test func `a damaged entity, key or entry is not handed out`() throws {
        let folder = Folder()
        try journal(folder)
        try folder.sql(
            "UPDATE entities SET state = '[]'; UPDATE key_answers SET reply = '2'; UPDATE journal SET reply = '7' WHERE position = 3"
        )
        let reader = try JournalReader(directory: folder.path)
        let state = LoadRequest(entity: [65], wantsState: true, key: nil, checkpoint: .zero)
        let key = LoadRequest(entity: [65], wantsState: false, key: [66], checkpoint: .zero)
        #expect(journalError { _ = try reader.load(group1, [state]) }?.code == .corrupt)
        #expect(journalError { _ = try reader.load(group1, [key]) }?.code == .corrupt)
        #expect(journalError { _ = try reader.checkpoint(of: group1) }?.code == .corrupt)
        #expect(
            journalError { _ = try reader.entries(group1, from: LogIndex(2), through: LogIndex(5), bytesMax: 9_999) }?
                .code
                == .corrupt)
        let (alice, bob) = (Array("alice".utf8), Array("bob".utf8))
        #expect(journalError { _ = try reader.events(group1, entity: alice, after: 0, limit: 40) }?.code == .corrupt)
        #expect(try reader.events(GroupID(2), entity: bob, after: 0, limit: 40).count == 20)
        // The rest is still readable: the failed read did not leave a transaction open.
        #expect(
            try reader.entries(GroupID(2), from: LogIndex(1), through: LogIndex(20), bytesMax: 99_999).entries.count
                == 20)
        reader.close()
    }

    @Test func `flipped bits anywhere in the file are detected or harmless`() throws {
        let folder = Folder()
        try journal(folder)
        let bytes = try #require(folder.bytes())
        let sound = try verify(folder)
        let rows = try folder.rows("SELECT * FROM journal")
        var generator = RandomGenerator(seed: 11)
        var harmless = 0
        let flips = isLongRun ? 150 : 50
        for _ in 0..<flips {
            var damaged = bytes
            let offset = Int.random(in: 100..<bytes.count, using: &generator)
            damaged[offset] ^= 1 << UInt8.random(in: 0..<8, using: &generator)
            try folder.put(damaged)
            do {
                if try verify(folder) == sound {
                    harmless += 1
                    #expect(try folder.rows("SELECT * FROM journal") == rows, "byte \(offset)")
                }
            } catch let error as JournalError {
                #expect(error.code == .corrupt || error.code == .notADatabase || error.code == .failed, "\(error)")
            }
        }
        // Most of a small file is unused. If no flip were found, the test would prove nothing.
        #expect(harmless < flips)
    }

    @Test func `a backup is whole, verified, and replaces nothing`() throws {
        let folder = Folder()
        try journal(folder)
        let (file, _) = try JournalFile.opened(folder)
        var log = LogMaker()
        try file.write(
            batch {
                $0.createGroup(descriptor(3))
                $0.hardState(GroupID(3), term: Term(1), vote: nil)
                $0.append(GroupID(3), log.increments(2))
            })
        let reader = try JournalReader(directory: folder.path)
        let target = Folder()
        try target.make()
        #expect(try reader.backup(to: target.file).entries == 42)
        #expect(try FileManager.default.contentsOfDirectory(atPath: target.path) == ["journal.db"])
        let copy = try JournalReader(directory: target.path)
        #expect(try copy.identity() == reader.identity())
        #expect(try copy.shards() == reader.shards())
        #expect(try copy.verify() == reader.verify())
        copy.close()
        let before = target.bytes()
        #expect(journalError { _ = try reader.backup(to: target.file) }?.code == .cannotWrite)
        #expect(target.bytes() == before)
        reader.close()
        try file.close()
    }

    @Test func `a backup of a damaged journal is not kept`() throws {
        let folder = Folder()
        try journal(folder)
        try folder.sql("UPDATE journal SET reply = '7' WHERE position = 1")
        let reader = try JournalReader(directory: folder.path)
        let target = Folder()
        try target.make()
        #expect(journalError { _ = try reader.backup(to: target.file) }?.code == .corrupt)
        #expect(try FileManager.default.contentsOfDirectory(atPath: target.path) == [])
        reader.close()
    }
}
