import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// The journal of a node that stored “alice” at her third event without the code of counters.
@Suite(.queued) struct PlaceholderTests {
    private let folder = Folder()
    private let copy = Folder()

    private func write(version: UInt32? = 0, isTrimmed: Bool = false) throws -> JournalReader {
        let file = try JournalFile.withGroup(folder)
        var (log, directory) = (LogMaker(), LogMaker())
        let entries = log.increments(4)
        var (point, state) = checkpoint(entries[2])
        let stored = StoredState(revision: 3, state: Array("null".utf8), version: version)
        state.entities = [EntityRow(entity: Array("alice".utf8), stored: stored)]
        let registration = directory.record(
            EntryRecord(
                entity: [], firstRevision: 0,
                events: Array(#"[{"kindRegistered":{"firstGroup":1,"voters":[[1,2,3]]}}]"#.utf8), request: nil,
                fingerprint: 0, reply: [], recordedAt: .zero))
        try file.write(
            batch {
                $0.adoptCluster(UniqueID(high: 1, low: 1), node: NodeID(1), name: "one")
                $0.createGroup(GroupDescriptor(group: .directory, kind: "", number: 0, configuration: voters))
                $0.hardState(.directory, term: Term(1), vote: nil)
                $0.append(.directory, [registration])
                $0.commit(.directory, registration.index)
                $0.append(group1, entries)
                $0.checkpoint(group1, at: point, state)
                $0.commit(group1, LogIndex(4))
                if isTrimmed { $0.trim(group1, before: LogIndex(3)) }
            })
        try file.close()
        try FileManager.default.createDirectory(atPath: copy.path, withIntermediateDirectories: true)
        return try JournalReader(directory: folder.path)
    }

    @Test(arguments: [0, nil, 1] as [UInt32?])
    func `the status counts null as a placeholder unless it has a code version`(version: UInt32?) throws {
        try write(version: version).close()
        #expect(try folder.rows("SELECT complete FROM journal_status") == [version == 1 ? "1" : "0"])
        #expect(try folder.rows("SELECT placeholders FROM journal_status") == [version == 1 ? "0" : "1"])
    }

    @Test(arguments: [0, nil] as [UInt32?], [true, false])
    func `verification does not take a placeholder for a state`(version: UInt32?, isTrimmed: Bool) throws {
        let reader = try write(version: version, isTrimmed: isTrimmed)
        defer { reader.close() }
        var found = try reader.verify(replaying: [KindRuntime(Counter.self)])
        // A restore and a compaction can still use the file.
        #expect(found.isSound && found.reviews.map(\.entities) == [0] && !found.reviews[0].isHarmful)
        let expected = ShardPlaceholders(
            shard: descriptor().shardName, count: 1, example: "alice", isTrimmed: isTrimmed)
        #expect(found.placeholders == [expected])
        found.noteLostStates()
        #expect(found.problems == (isTrimmed ? [expected.text] : []))
    }

    @Test func `a backup has the log instead of a checkpoint with placeholders`() throws {
        let reader = try write()
        defer { reader.close() }
        _ = try reader.backup(to: copy.file)
        #expect(try copy.rows("SELECT * FROM counters") == ["alice|40|4|NULL"])
        #expect(try copy.rows("SELECT count(*) FROM entity_states") == ["0"])
        #expect(try copy.rows("SELECT complete FROM journal_status") == ["1"])
    }

    @Test func `no backup is made of a trimmed shard with placeholders`() throws {
        let reader = try write(isTrimmed: true)
        defer { reader.close() }
        #expect(journalError { _ = try reader.backup(to: copy.file) }?.message.contains("placeholder") == true)
        #expect(!FileManager.default.fileExists(atPath: copy.file))
    }
}
