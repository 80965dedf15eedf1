import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastRaft
import TestSupport
import Testing

@testable import HoldfastJournal
@testable import HoldfastShards

/// The view `journal_status`, in the journal of node 1 with the only shard of its cluster.
@Suite(.queued) struct JournalStatusTests {
    private let folder = Folder()
    private let file: JournalFile
    private var log = LogMaker()
    private var directory = LogMaker()

    init() throws {
        file = try JournalFile.withGroup(folder)
        try file.write(
            batch {
                $0.adoptCluster(UniqueID(high: 1, low: 1), node: NodeID(1), name: "one")
                $0.createGroup(GroupDescriptor(group: .directory, kind: "", number: 0, configuration: voters))
                $0.hardState(.directory, term: Term(1), vote: nil)
            })
        #expect(try status() == "0|0|0|NULL")
        try record(#"{"kindRegistered":{"name":"counter","firstGroup":1,"voters":[[1,2,3]]}}"#)
    }

    private func status() throws -> String {
        try folder.rows("SELECT complete, unconfirmed_events, erasures_under_way, shards_missing FROM journal_status")
            .joined(separator: "\n")
    }

    private func commit(_ entries: [Entry], in group: GroupID = group1) throws {
        try file.write(
            batch {
                $0.append(group, entries)
                $0.commit(group, entries[entries.count - 1].index)
            })
    }

    private mutating func record(_ event: String) throws {
        let record = EntryRecord(
            entity: [], firstRevision: 0, events: Array("[\(event)]".utf8), request: nil, fingerprint: 0, reply: [],
            recordedAt: .zero)
        let entry = directory.record(record)
        try commit([entry], in: .directory)
    }

    @Test mutating func `events that are not known to be committed count, and a new leader's entry does not`() throws {
        let entries = [log.entry(1, .empty, [])] + log.increments(2)
        try file.write(batch { $0.append(group1, [entries[0]]) })
        #expect(try folder.rows("SELECT * FROM journal_status") == ["1|0|0|0|NULL|0|0|0"])
        try file.write(batch { $0.append(group1, Array(entries[1...])) })
        #expect(try folder.rows("SELECT * FROM journal_status") == ["0|2|0|0|2023-11-14T22:13:20.123Z|0|0|0"])
        try file.write(batch { $0.commit(group1, LogIndex(3)) })
        try file.close()
        #expect(try status() == "1|0|0|0")
    }

    @Test mutating func `a shard is missing unless the node has it and votes in it`() throws {
        try record(#"{"configurationsReported":{"configurations":[{"group":1,"voters":[2,3],"learners":[1]}]}}"#)
        #expect(try status() == "0|0|0|1")
        try record(#"{"recovered":{"recovery":{"takeovers":[{"group":0,"voters":[2]},{"group":1,"voters":[1]}]}}}"#)
        #expect(try status() == "1|0|0|0")
        try record(#"{"kindRegistered":{"firstGroup":2,"voters":[[1],[2]]}}"#)
        #expect(try status() == "0|0|0|2")
        try file.close()
    }

    @Test mutating func `with peers, a file is never called complete, and its views fail without a shard`() throws {
        try commit(log.increments(2))
        try file.connection.execute("INSERT INTO peers VALUES (2, 'two', 1, '', 0)")
        #expect(try status() == "NULL|0|0|0")
        func failingQueries() throws -> Int {
            #expect(try folder.rows("SELECT balance FROM local_counters") == ["20"])
            #expect(try folder.rows("SELECT count(*) FROM ledgers") == ["0"])
            return [
                "count(*) FROM counters", "1 FROM counters WHERE entity = 'unknown'", "1 FROM counter_history LIMIT 1",
                "1 FROM file LEFT JOIN counter_history ON entity = name", "1 FROM entity_history WHERE revision > 9",
                "1 FROM entity_events", "1 FROM entity_states",
            ].count { query in
                do { _ = try folder.rows("SELECT " + query) } catch {
                    return "\(error)".contains("lacks shards of the kind counter")
                        && "\(error)".contains("cluster backup")
                }
                return false
            }
        }
        // Neither a replica that is behind nor one that is about to be created is absent.
        try file.write(batch { $0.isBehind[group1] = true })
        try record(#"{"kindRegistered":{"name":"ledger","firstGroup":2,"voters":[[1,2,3]]}}"#)
        #expect(try failingQueries() == 0)
        try record(#"{"configurationsReported":{"configurations":[{"group":1,"voters":[2,3],"learners":[1]}]}}"#)
        #expect(try failingQueries() == 7)

        // A node may remove its replica before the directory has heard of the new voters.
        try record(#"{"configurationsReported":{"configurations":[{"group":1,"voters":[1,2,3]}]}}"#)
        try file.write(batch { $0.retireGroup(group1) })
        #expect(throws: JournalError.self) { try folder.rows("SELECT * FROM counters") }
        try file.close()
    }

    @Test mutating func `a shard that catches up is missing until the engine says otherwise`() throws {
        try file.write(batch { $0.isBehind[group1] = true })
        let (point, state) = checkpoint(log.increments(2)[1])
        try file.write(batch { $0.installSnapshot(group1, at: point, state) })
        try file.close()
        let (again, _) = try JournalFile.opened(folder)
        try again.finishErasures()
        #expect(try status() == "0|0|0|1")
        try again.write(batch { $0.isBehind[group1] = false })
        #expect(try status() == "1|0|0|0")
        try again.close()
    }

    @Test func `a fetch lacks a shard of which it has no entry`() throws {
        try file.endExcerpt(of: [group1: LogIndex(9), .directory: LogIndex(1)])
        #expect(try status() == "0|0|0|1")
        try file.close()
    }

    @Test mutating func `a fetch with a gap has no balances, and says so`() throws {
        let entries = log.increments(4)
        try file.writeExcerpt([(group1, Array(entries[..<2]))])
        #expect(try status() == "1|0|0|0" && folder.rows("SELECT * FROM counters") == ["alice|20|2|NULL"])
        try file.writeExcerpt([(group1, [entries[3]])])
        #expect(try status() == "0|0|0|1" && folder.rows("SELECT * FROM counters") == [])
        try file.close()
    }

    @Test(arguments: [false, true])
    mutating func `an erasure is under way until the checkpoint, and finished in a backup`(isTrimmed: Bool) throws {
        let entries = log.increments(2, of: "alice") + log.increments(2, of: "e1")
        try commit(entries)
        var (point, state) = checkpoint(entries[3])
        let stored = StoredState(revision: 2, state: Array(#"{"balance":20}"#.utf8))
        state.entities = ["alice", "e1"].map { EntityRow(entity: Array($0.utf8), stored: stored) }
        state.addKeys(of: "alice", at: [1, 2])
        try state.addTimers([1, 2], total: 2)
        try file.write(
            batch {
                $0.checkpoint(group1, at: point, state)
                if isTrimmed { $0.trim(group1, before: LogIndex(5)) }
            })
        let pepper = UniqueID(high: 5, low: 6)
        for name in ["alice", "e1"] {
            let hash = Erasure.hash(Array(name.utf8), pepper)
            let action = Action.erase(
                Erasure(entity: hash, pepper: pepper, revision: 3, entries: [], keys: [], first: 5))
            let details = EntryRecord.Details(
                age: .zero, version: 1, salt: pepper, actions: try Action.json(of: [action]))
            let entry = log.record(EntryRecord(at: .zero, details: details))
            try commit([entry])
        }
        let again = log.increments(1, of: "e1", from: 4)
        try commit(again)
        #expect(try status() == "0|0|2|0")
        #expect(try JournalStatus(ofFile: folder.file).shardsTrimmed == (isTrimmed ? 1 : 0))

        let copy = Folder()
        try copy.make()
        _ = try JournalReader(directory: folder.path).backup(to: copy.file)
        #expect(try JournalStatus(ofFile: copy.file).complete == true)
        #expect(try copy.rows("SELECT * FROM counters") == ["e1|10|4|NULL"])
        #expect(try copy.rows("SELECT entity, revision FROM events WHERE kind = 'counter'") == ["e1|4"])
        #expect(try copy.rows("SELECT entity FROM timers") == ["e2"])
        #expect(try JournalReader(file: copy.file).verify(replaying: [KindRuntime(Counter.self)]).problems == [])
        #expect(Data(try #require(copy.bytes())).range(of: Data("alice".utf8)) == nil)
        #expect(try FileManager.default.contentsOfDirectory(atPath: copy.path) == ["journal.db"])
        try file.close()
    }

    @Test(arguments: 1...8) func `the files of earlier schemas have a status as they are`(version: Int) throws {
        let golden = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appending(
            path: "Golden/journal-v\(version).db")
        let old = Folder()
        try old.put([UInt8](try Data(contentsOf: golden)))
        let before = try JournalStatus(ofFile: old.file)
        try JournalFile.opened(old).0.close()
        #expect(try old.rows("SELECT count(*) FROM unconfirmed_events") == ["\(before.unconfirmedEvents)"])
        #expect(try before.newestEntryAt != nil && JournalStatus(ofFile: old.file) == before)
    }
}
