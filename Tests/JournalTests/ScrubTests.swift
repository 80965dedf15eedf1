import CHoldfastSQLite
import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

extension ShardCheckpoint {
    /// Adds a replica's only row of an erased entity.
    mutating func addTombstone(_ hash: UInt64) throws {
        tombstones = [
            try TombstoneRow(
                entity: hash, revision: 4, index: index, requestIDs: [0, 0, 0, 0] + [UInt8](repeating: 7, count: 8))
        ]
        let rows = work.isEmpty ? "" : #","workRows":\#(work.count),"nextWork":9"#
        meta = Array(#"{"newestKey":0,"keyBuckets":[],"graveyard":{"rows":1}\#(rows)}"#.utf8)
    }

    /// Adds a key for each of these entries.
    mutating func addKeys(of entity: String, at indexes: some Sequence<UInt64>) {
        keys += indexes.map { index in
            let reply = StoredReply(
                index: LogIndex(index), term: Term(1), revision: 1, fingerprint: 1,
                outcome: CommandResult(json: Array("1".utf8)))
            return KeyRow(entity: Array(entity.utf8), key: Array("k\(index)".utf8), recordedAt: .zero, reply: reply)
        }
    }
}

/// Nothing of an erased entity remains in the file.
@Suite(.queued) struct ScrubTests {
    private static let pepper = UniqueID(high: 5, low: 6)

    private func scrub(_ entity: String, knowsName: Bool, entries: [UInt64], at index: UInt64) -> Scrub {
        Scrub(
            entity: knowsName ? Array(entity.utf8) : nil,
            hash: Checksum.xxh64(Array(entity.utf8), seed: 5) ^ Checksum.xxh64(Array(entity.utf8), seed: 6),
            pepper: Self.pepper, revision: 4, index: LogIndex(index), entries: entries.map { LogIndex($0) })
    }

    /// The erased entity is always alice.
    private func expectNothing(in folder: Folder) {
        for name in ["journal.db", "journal.db-wal"] {
            #expect(Data(folder.bytes(name) ?? []).range(of: Data("alice".utf8)) == nil, "\(name)")
        }
    }

    /// The owner's log began at entry 3, so it could not name earlier entries.
    @Test(arguments: [true, false]) func `an erasure also wipes entries that the shard's owner had trimmed`(
        knowsName: Bool
    ) throws {
        let folder = Folder()
        let (file, _) = try JournalFile.opened(folder)
        var log = LogMaker()
        let entries = log.increments(4) + log.increments(3, of: "bob")
        try file.write(
            batch {
                $0.createGroup(descriptor())
                $0.hardState(group1, term: Term(1), vote: nil)
                $0.append(group1, entries)
                $0.commit(group1, LogIndex(7))
            })
        var (point, state) = checkpoint(entries[6])
        state.entities = [
            EntityRow(
                entity: Array("bob".utf8), stored: StoredState(revision: 3, state: Array(#"{"balance":30}"#.utf8)))
        ]
        state.scrubs = [scrub("alice", knowsName: knowsName, entries: [3, 4], at: 7)]
        state.scrubs[0].first = LogIndex(3)
        try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
        while try file.copyWAL(isIdle: true) {}
        expectNothing(in: folder)
        let reader = try JournalReader(path: file.path, index: file.index)
        #expect(try reader.verify(replaying: []).problems == [])
        #expect(try reader.traces(group1, of: Array("bob".utf8), through: LogIndex(7)).entries == [5, 6, 7])
        reader.close()
        try file.close()
    }

    @Test func `a long history is overwritten in slices, is never shown meanwhile, and a restart goes on`() throws {
        let folder = Folder()
        var options = JournalOptions()
        (options.rowsPerFlush, options.listedEntriesMax, options.scrubRowsMax) = (16, 5, 7)
        var (file, _) = try JournalFile.opened(folder, options)
        var log = LogMaker()
        let entries = log.increments(60) + log.increments(3, of: "bob")
        try file.write(
            batch {
                $0.createGroup(descriptor())
                $0.hardState(group1, term: Term(1), vote: nil)
            })
        for entry in entries { try file.write(batch { $0.append(group1, [entry]) }) }
        var (point, state) = checkpoint(entries[59])
        let reply = StoredReply(
            index: LogIndex(2), term: Term(1), revision: 2, fingerprint: 1,
            outcome: CommandResult(json: Array("2".utf8)))
        state.sessions = [
            SessionRow(
                client: 1, opened: 0, acknowledgedBelow: 1, lastIndex: LogIndex(2),
                replies: [NumberedReply(number: 1, reply: reply)])
        ]
        try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
        var reader = try JournalReader(path: file.path, index: file.index, options: options)
        let traces = try reader.traces(group1, of: Array("alice".utf8), through: LogIndex(63))
        #expect(traces.entries == [2, 56, 57, 58, 59, 60] && traces.first == 56)

        (point, state) = checkpoint(entries[62])
        state.entities = [
            EntityRow(
                entity: Array("bob".utf8), stored: StoredState(revision: 3, state: Array(#"{"balance":30}"#.utf8)))
        ]
        state.scrubs = [scrub("alice", knowsName: false, entries: traces.entries, at: 63)]
        state.scrubs[0].first = LogIndex(56)
        try state.addTombstone(state.scrubs[0].hash)
        try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
        #expect(try folder.rows("SELECT count(*) FROM journal WHERE entity = 'alice'") == ["56"])
        let given = try reader.entries(group1, from: LogIndex(1), through: LogIndex(63), bytesMax: .max).entries
        #expect(given.count { BlankRecord($0.payload) != nil } == 60)
        #expect(try JournalStatus(ofFile: folder.file).erasuresUnderWay == 1)
        #expect(try reader.traces(group1, of: Array("alice".utf8), through: LogIndex(63)).entries == [])
        #expect(try reader.traces(group1, of: Array("bob".utf8), through: LogIndex(63)).entries == [61, 62, 63])
        #expect(try reader.verify(replaying: [KindRuntime(Counter.self)]).problems == [])
        reader.close()
        try file.close()

        (file, _) = try JournalFile.opened(folder, options)
        while file.wipe.isPending { if try !file.reclaim() { try file.copyWAL(isIdle: true) } }
        expectNothing(in: folder)
        #expect(try folder.rows("SELECT count(*) FROM scrubs") == ["0"])
        reader = try JournalReader(path: file.path, index: file.index)
        #expect(try reader.verify(replaying: []).problems == [])
        #expect(try reader.checkpoint(of: group1)?.state.tombstones == state.tombstones)
        #expect(try JournalStatus(ofFile: folder.file).erasuresUnderWay == 0)
        reader.close()
        try file.close()
    }

    /// The second erasure lists no entries, as its owner has overwritten or hidden them.
    @Test(arguments: [true, false]) func `repeating an erasure does not cancel it`(isInSameCheckpoint: Bool) throws {
        let folder = Folder()
        var options = JournalOptions()
        options.scrubRowsMax = 7
        let file = try JournalFile.withGroup(folder, options)
        var log = LogMaker()
        let entries = log.increments(60) + log.increments(3, of: "bob")
        try file.write(batch { $0.append(group1, entries) })
        let first = scrub("alice", knowsName: true, entries: Array(1...60), at: 62)
        let second = scrub("alice", knowsName: true, entries: [], at: 63)
        let checkpoints = isInSameCheckpoint ? [[first, second]] : [[first], [second]]
        for (entry, scrubs) in zip(entries.suffix(checkpoints.count), checkpoints) {
            var (point, state) = checkpoint(entry)
            state.scrubs = scrubs
            try state.addTombstone(first.hash)
            // Keys that are left to search give the second erasure a row in `scrubs`.
            if scrubs[0] == first { state.addKeys(of: "bob", at: 1...3) }
            try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
        }
        while file.wipe.isPending { if try !file.reclaim() { try file.copyWAL(isIdle: true) } }
        expectNothing(in: folder)
        try file.close()
    }

    @Test(arguments: [1, 3]) func `a read finds entries that the writer moves to segments meanwhile`(flushes: Int)
        throws
    {
        let folder = Folder()
        var options = JournalOptions()
        options.rowsPerFlush = 16
        let (file, _) = try JournalFile.opened(folder, options)
        var log = LogMaker()
        let entries = log.increments(5)
        try file.write(
            batch {
                $0.createGroup(descriptor())
                $0.hardState(group1, term: Term(1), vote: nil)
                $0.append(group1, entries)
                $0.commit(group1, LogIndex(5))
            })
        let reader = try JournalReader(path: file.path, index: file.index, options: options)
        try reader.withSnapshot {
            for round in 0..<flushes {
                let later = log.increments(16, of: "bob", from: UInt64(round * 16 + 1))
                try file.write(batch { $0.append(group1, later) })
            }
            #expect(try folder.rows("SELECT count(*) FROM segments") == ["\(flushes)"])
            #expect(
                try reader.traces(group1, of: Array("alice".utf8), through: LogIndex(5)).entries == [1, 2, 3, 4, 5])
            #expect(try reader.events(group1, entity: Array("alice".utf8), after: 0, limit: 9).count == 5)
            #expect(
                try reader.entries(group1, from: LogIndex(1), through: LogIndex(5), bytesMax: .max).entries == entries)
        }
        reader.close()
        try file.close()
    }

    @Test func `a refusal after an erasure needs no state`() throws {
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        var refusal = EntryRecord.increment("alice", 5)
        refusal.events = Array("[]".utf8)
        let entries = log.increments(3) + [log.record(refusal)]
        var state = checkpoint(entries[3]).1
        state.scrubs = [scrub("alice", knowsName: true, entries: [1, 2, 3], at: 3)]
        try file.write(
            batch { [point = checkpoint(entries[3]).0, state] in
                $0.append(group1, entries)
                $0.checkpoint(group1, at: point, state)
            })
        let reader = try JournalReader(path: file.path, index: file.index)
        #expect(try reader.verify(replaying: [KindRuntime(Counter.self)]).problems == [])
        reader.close()
        try file.close()
    }

    @Test func `a removed replica is wiped from the files, and a reader that delays this is reported`() throws {
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        let entries = log.increments(4)
        try file.write(batch { $0.append(group1, entries) })
        let visitor = try Connection(path: file.path, access: .readOnly)
        let row = try visitor.prepare("SELECT * FROM journal")
        #expect(try row.step())
        try file.write(batch { $0.retireGroup(group1) })
        while try file.reclaim() {}
        try file.copyWAL(isIdle: true)
        #expect(file.wipe.isPending && file.wipe.isBlocked)
        row.reset()
        while file.wipe.isPending { try file.copyWAL(isIdle: true) }
        #expect(file.wipe.count == 1)
        expectNothing(in: folder)
        visitor.close()
        try file.close()
    }

    /// SQLite ignores a failed truncation, after which erased data would remain beyond the WAL's end.
    @Test func `a write-ahead log that could not be truncated is truncated the next time`() throws {
        let changes = try wipe(failingAt: nil)
        let truncation = try #require(changes.firstIndex { $0.hasPrefix("truncate journal.db-wal") })
        _ = try wipe(failingAt: truncation + 1)
    }

    /// - Returns: what the first attempt changed on the disk.
    private func wipe(failingAt number: Int?) throws -> [String] {
        let folder = Folder()
        defer { withExtendedLifetime(folder) {} }
        let disk = FaultyDisk()
        let (file, _) = try JournalFile.opened(folder, disk.options)
        var log = LogMaker()
        try file.write(
            batch {
                $0.createGroup(descriptor())
                $0.hardState(group1, term: Term(1), vote: nil)
                $0.append(group1, log.increments(500))
            })
        let (wal, long) = (file.path + "-wal", 50_000)
        #expect(disk.size(wal)! > long)
        file.walHasErasedData = true
        disk.forgetCalls()
        disk.fail(at: number, of: .changes)
        _ = try file.copyWAL(isIdle: true)
        let changes = disk.changes
        #expect((disk.size(wal)! > long) == (number != nil))
        file.scheduler.walHistory.wipeTriedAt = nil
        _ = try file.copyWAL(isIdle: true)
        #expect(disk.size(wal)! < long && !file.walHasErasedData)
        try file.close()
        return changes
    }

    /// Entries 1 to 4 are Alice's and 5 to 7 Bob's. Only some of them are listed in a segment.
    @Test(arguments: [true, false], [2, 5, 100])
    func `an erasure wipes rows, states, keys and hashes, and keeps the checksum chain`(
        knowsName: Bool, rowsPerFlush: Int
    ) throws {
        let folder = Folder()
        var options = JournalOptions()
        options.rowsPerFlush = rowsPerFlush
        let (file, _) = try JournalFile.opened(folder, options)
        var log = LogMaker()
        let entries = log.increments(4) + log.increments(3, of: "bob")
        try file.write(
            batch {
                $0.createGroup(descriptor())
                $0.hardState(group1, term: Term(1), vote: nil)
                $0.append(group1, Array(entries[..<3]))
                $0.append(group1, Array(entries[3...]))
                $0.commit(group1, LogIndex(7))
            })
        var (point, state) = checkpoint(entries[5])
        let reply = StoredReply(
            index: LogIndex(2), term: Term(1), revision: 2, fingerprint: 1,
            outcome: CommandResult(json: Array("10".utf8)))
        state.entities = [
            EntityRow(
                entity: Array("alice".utf8), stored: StoredState(revision: 4, state: Array(#"{"balance":40}"#.utf8))),
            EntityRow(
                entity: Array("bob".utf8), stored: StoredState(revision: 2, state: Array(#"{"balance":20}"#.utf8))),
        ]
        state.keys = [
            KeyRow(
                entity: Array("alice".utf8), key: Array("alice-key".utf8), recordedAt: WallTime(milliseconds: 1),
                reply: reply)
        ]
        try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
        (point, state) = checkpoint(entries[6])
        state.entities = [
            EntityRow(
                entity: Array("bob".utf8), stored: StoredState(revision: 3, state: Array(#"{"balance":30}"#.utf8)))
        ]
        state.scrubs = [scrub("alice", knowsName: knowsName, entries: [1, 2, 3, 4], at: 7)]
        try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
        while try file.copyWAL(isIdle: true) {}
        expectNothing(in: folder)
        #expect(try folder.rows("SELECT entity FROM entities") == ["bob"])
        let reader = try JournalReader(path: file.path, index: file.index)
        let found = try reader.verify(replaying: [])
        #expect(found.problems == [])
        // Followers receive the blanked entries, and the checksum chain is intact.
        let given = try reader.entries(group1, from: LogIndex(1), through: LogIndex(7), bytesMax: .max).entries
        #expect(given.count == 7 && given.map(\.checksum) == entries.map(\.checksum))
        #expect(given.count { BlankRecord($0.payload) != nil } == 4)
        #expect(try reader.traces(group1, of: Array("alice".utf8), through: LogIndex(7)).entries == [])
        #expect(try reader.traces(group1, of: Array("bob".utf8), through: LogIndex(7)).entries == [5, 6, 7])
        reader.close()
        try file.close()
        let (again, recovery) = try JournalFile.opened(folder)
        #expect(recovery.groups.first?.log.base.index == LogIndex(7))
        try again.close()
    }

    /// When SQLite moves rows to another page, copies stay in the old page's free space, even with `secure_delete`.
    @Test(arguments: [false, true]) func `nothing is left in the free space of pages`(isCompacted: Bool) throws {
        let folder = Folder()
        var file = try JournalFile.withGroup(folder)
        var (log, random) = (LogMaker(), RandomGenerator(seed: 5))
        func write(_ fill: (inout ShardCheckpoint) -> Void) throws {
            let entries = log.increments(20, of: "bob")
            var (point, state) = checkpoint(entries[19])
            fill(&state)
            try file.write(
                batch { [point, state] in
                    $0.append(group1, entries)
                    $0.commit(group1, point.index)
                    $0.checkpoint(group1, at: point, state)
                })
        }
        func keys(_ entities: [String]) -> [KeyRow] {
            entities.enumerated().map { position, entity in
                let reply = StoredReply(
                    index: LogIndex(log.last.index.rawValue - UInt64(entities.count - 1 - position)), term: Term(1),
                    revision: 2, fingerprint: 1,
                    outcome: CommandResult(json: Array("10".utf8)))
                return KeyRow(
                    entity: Array(entity.utf8), key: Array("\(random.next())-\(entity)".utf8),
                    recordedAt: WallTime(milliseconds: 1), reply: reply)
            }
        }
        for round in 0..<60 {
            try write { state in
                state.keys = keys((0..<20).map { $0 % 5 == 0 ? "alice" : "customer\($0)" })
                state.entities = (0..<20).map { _ in
                    let name = random.next() % 10 == 0 ? "alice" : "customer\(random.next() % 400)"
                    let text = String(repeating: "x", count: Int(random.next() % 300))
                    return EntityRow(
                        entity: Array(name.utf8), stored: StoredState(revision: 1, state: Array("\"\(text)\"".utf8)))
                }
                if round > 20 { state.keysForgottenThrough = LogIndex(state.index.rawValue - 400) }
            }
            if round % 7 == 0 { try file.copyWAL(SQLITE_CHECKPOINT_PASSIVE) }
        }
        if isCompacted {
            _ = try file.compact()
            file = try JournalFile.opened(folder).0
        }
        try write { $0.scrubs = [scrub("alice", knowsName: true, entries: [], at: $0.index.rawValue)] }
        while try file.copyWAL(isIdle: true) {}
        expectNothing(in: folder)
        // Nor does it return from pages in the writer's cache.
        for _ in 0..<20 { try write { $0.keys = keys(Array(repeating: "bob", count: 20)) } }
        expectNothing(in: folder)
        try file.close()
        #expect(try folder.rows("PRAGMA integrity_check") == ["ok"])
    }

    /// Trimmed rows are deleted later, and the node may be killed before the WAL is wiped.
    @Test(arguments: [false, true]) func `rows that were deleted earlier leave no trace`(isKilled: Bool) throws {
        let folder = Folder()
        var file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        let entries = log.increments(4) + log.increments(3, of: "bob")
        var (point, state) = checkpoint(entries[3])
        try file.write(
            batch { [point, state] in
                $0.append(group1, entries)
                $0.commit(group1, LogIndex(7))
                $0.checkpoint(group1, at: point, state)
                $0.trim(group1, before: LogIndex(4))
            })
        while try file.reclaim() {}
        (point, state) = checkpoint(entries[6])
        state.scrubs = [scrub("alice", knowsName: true, entries: [4], at: 7)]
        try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
        if isKilled {
            file.kill()
            file = try JournalFile.opened(folder).0
        }
        while try file.reclaim() || file.copyWAL(isIdle: true) {}
        expectNothing(in: folder)
        try file.close()
    }
}
