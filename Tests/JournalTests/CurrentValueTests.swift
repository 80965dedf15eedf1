import HoldfastEngine
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// The views `counters` and `ledgers`, and the age of `entity_states`.
@Suite(.queued) struct CurrentValueTests {
    /// What a view shows after these events of one entity, each under its revision.
    private func rows(of kind: String, after events: [(revision: UInt64, json: String)]) throws -> [String] {
        let folder = Folder()
        let (file, _) = try JournalFile.opened(folder)
        var log = LogMaker()
        let entries = events.map { revision, json in
            log.record(
                EntryRecord(
                    entity: Array("a".utf8), firstRevision: revision, events: Array("[\(json)]".utf8), request: nil,
                    fingerprint: 0, reply: [], recordedAt: WallTime(milliseconds: 0)))
        }
        try file.write(
            batch {
                $0.createGroup(GroupDescriptor(group: group1, kind: kind, number: 0, configuration: voters))
                $0.hardState(group1, term: Term(1), vote: nil)
                $0.append(group1, entries)
                $0.commit(group1, LogIndex(UInt64(entries.count)))
            })
        try file.close()
        return try folder.rows("SELECT * FROM \(kind)s")
    }

    @Test func `a counter's balance is exact at the ends of its range, and never spans an erasure`() throws {
        func step(_ revision: UInt64, _ amount: Int64) -> (UInt64, String) {
            (revision, #"{"incremented":{"by":\#(amount)}}"#)
        }
        let extremes = [step(1, .max), step(2, .min), step(3, .min + 1)]
        #expect(try rows(of: "counter", after: extremes) == ["a|\(Int64.min)|3"])
        #expect(try rows(of: "counter", after: [step(1, -1), step(2, .max), step(3, 1)]) == ["a|\(Int64.max)|3"])
        #expect(try rows(of: "counter", after: [step(1, 10), step(3, 5)]) == [])
        #expect(try rows(of: "counter", after: [step(1, 10), (2, #"{"reset":{}}"#)]) == ["a|NULL|2"])
    }

    @Test func `a ledger's balance is that of its newest event`() throws {
        let events: [(UInt64, String)] = [
            (1, #"{"added":{"by":9,"balance":9}}"#),
            (2, #"{"expired":{"by":0,"balance":9}},{"settled":{"by":-2,"balance":7}}"#),
        ]
        #expect(try rows(of: "ledger", after: events) == ["a|7|3"])
    }

    @Test(arguments: ["counters", "ledgers"])
    func `one id is found by the indexes`(view: String) throws {
        let folder = Folder()
        try JournalFile.withGroup(folder).close()
        let plan = try folder.rows("EXPLAIN QUERY PLAN SELECT * FROM \(view) WHERE entity = 'alice'").joined()
        #expect(plan.contains("e USING PRIMARY KEY (replica=? AND entity=?)") && plan.contains("(run=? AND entity=?)"))
    }

    @Test func `entity_states says how old a row is, and counters adds the events since`() throws {
        let sql = "SELECT balance FROM counters WHERE entity = 'alice'"
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        #expect(try folder.rows(sql) == [])
        var log = LogMaker()
        let entries = log.increments(5) + log.increments(2, of: "bob")
        try file.write(
            batch {
                $0.append(group1, entries)
                $0.commit(group1, LogIndex(7))
            })
        try file.writeCommits()
        #expect(try folder.rows(sql) == ["50"])
        var (point, state) = checkpoint(entries[2])
        state.meta = Array(#"{"newestKey":0,"keyBuckets":[],"age":5,"now":1700000000123}"#.utf8)
        // Not the sum of its events, to show that the row is used.
        let stored = StoredState(revision: 3, state: Array(#"{"balance":1000}"#.utf8))
        state.entities = [EntityRow(entity: Array("alice".utf8), stored: stored)]
        try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
        #expect(try folder.rows(sql) == ["1020"])
        #expect(
            try folder.rows("SELECT shard, as_of_index, as_of, entries_behind FROM entity_states") == [
                "counter/0|3|2023-11-14T22:13:20.123Z|4"
            ])
        try file.close()
    }
}
