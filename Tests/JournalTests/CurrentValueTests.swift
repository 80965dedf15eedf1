import CHoldfastSQLite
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
    private func rows(of kind: String, in view: String? = nil, after events: [(revision: UInt64, json: String)]) throws
        -> [String]
    {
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
        return try folder.rows("SELECT * FROM local_" + (view ?? kind + "s"))
    }

    @Test func `a counter's balance is exact at the ends of its range, and never spans an erasure`() throws {
        func step(_ revision: UInt64, _ amount: Int64) -> (UInt64, String) {
            (revision, #"{"incremented":{"by":\#(amount)}}"#)
        }
        let extremes = [step(1, .max), step(2, .min), step(3, .min + 1)]
        #expect(try rows(of: "counter", after: extremes) == ["a|\(Int64.min)|3|NULL"])
        #expect(try rows(of: "counter", after: [step(1, -1), step(2, .max), step(3, 1)]) == ["a|\(Int64.max)|3|NULL"])
        #expect(try rows(of: "counter", after: [step(1, 10), step(3, 5), step(4, 1)]) == ["a|6|4|NULL"])
        #expect(try rows(of: "counter", after: [step(1, 10), (2, #"{"reset":{}}"#)]) == ["a|NULL|2|NULL"])
    }

    @Test func `a ledger's balance is that of its newest event`() throws {
        let events: [(UInt64, String)] = [
            (1, #"{"added":{"by":9,"balance":9}}"#),
            (2, #"{"expired":{"by":0,"balance":9}},{"settled":{"by":-2,"balance":7}}"#),
        ]
        #expect(try rows(of: "ledger", after: events) == ["a|7|3|NULL"])
    }

    @Test func `holds end by their events, and do not outlive an erasure`() throws {
        func event(_ revision: UInt64, _ type: String, _ hold: String, _ estimate: Int) -> (UInt64, String) {
            let until = ["reserved", "extended"].contains(type) ? #","until":\#(revision)"# : ""
            return (revision, #"{"\#(type)":{"by":0,"balance":9,"hold":"\#(hold)","estimate":\#(estimate)\#(until)}}"#)
        }
        let events = [
            event(1, "reserved", "erased", -1), event(3, "reserved", "7", -2), event(4, "reserved", "late", -4),
            event(5, "expired", "late", -4), event(6, "extended", "7", -2), event(7, "reserved", "up", 8),
        ]
        #expect(
            try rows(of: "ledger", in: "ledger_holds", after: events) == [
                "a|7|-2|1970-01-01T00:00:00.006Z", "a|up|8|1970-01-01T00:00:00.007Z",
            ])
        #expect(try rows(of: "ledger", in: "ledger_balances", after: events) == ["a|9|10|15|7|NULL"])
    }

    @Test(arguments: ["[E,E,E]", #"{"1":[E,E],"2":[E]}"#])
    func `a node that does not run the kind shows its balances too`(unapplied: String) throws {
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        let entries = log.increments(4)
        var (point, state) = checkpoint(entries[2])
        let events = Array(unapplied.replacing("E", with: #"{"incremented":{"by":10}}"#).utf8)
        let stored = StoredState(revision: 0, state: Array("{}".utf8), unapplied: events)
        state.entities = [EntityRow(entity: Array("alice".utf8), stored: stored)]
        try file.write(
            batch {
                $0.append(group1, entries)
                $0.checkpoint(group1, at: point, state)
                $0.commit(group1, LogIndex(4))
            })
        #expect(try folder.rows("SELECT * FROM counters") == ["alice|40|4|NULL"])
        try file.close()
    }

    /// Counts SQLite's steps. The second shard is idle, with a new leader's entry after its checkpoint.
    @Test(arguments: [true, false])
    func `balances and status cost the same after a longer history`(hasIndex: Bool) throws {
        func steps(after rounds: UInt64) throws -> [Int32] {
            let folder = Folder()
            var options = JournalOptions()
            (options.rowsPerFlush, options.rowsPerIndexRun) = (64, 64)
            let file = try JournalFile.withGroup(folder, options)
            file.buildsIndex = hasIndex
            var (log, idle) = (LogMaker(), LogMaker())
            try file.write(
                batch {
                    $0.createGroup(descriptor(2))
                    $0.append(GroupID(2), [idle.entry(0, .empty, [])])
                })
            for round in 0..<rounds {
                let entries = log.increments(64, from: 64 * round + 1)
                let (point, state) = checkpoint(entries[60])
                try file.write(
                    batch {
                        $0.append(group1, entries)
                        $0.checkpoint(group1, at: point, state)
                        $0.commit(group1, entries[63].index)
                    })
            }
            try file.reclaimAll()
            try file.close()
            #expect(try folder.rows("SELECT count(*) FROM events_since_checkpoints") == ["3"])
            let connection = try Connection(path: folder.file, access: .readOnly)
            defer { connection.close() }
            return try ["counters", "counters WHERE entity = 'alice'", "journal_status"].map { source in
                let statement = try connection.prepare("SELECT * FROM " + source)
                while try statement.step() {}
                return sqlite3_stmt_status(statement.handle, SQLITE_STMTSTATUS_VM_STEP, 0)
            }
        }
        #expect(try steps(after: 3) == steps(after: 30))
    }

    @Test(arguments: ["counters", "ledgers", "ledger_balances", "ledger_holds"])
    func `unchanged states take fewer steps than in the old views, even in a changed shard`(view: String) throws {
        let folder = Folder()
        let (file, _) = try JournalFile.opened(folder)
        var log = LogMaker()
        let entries = log.increments(2)
        var (point, state) = checkpoint(entries[0])
        let stored = StoredState(revision: 1, state: Array(#"{"balance":1,"holds":{"h":{"by":1,"until":1}}}"#.utf8))
        state.entities = (0..<500).map { EntityRow(entity: Array("e\($0)".utf8), stored: stored) }
        try file.write(
            batch {
                $0.createGroup(descriptor(kind: view == "counters" ? "counter" : "ledger"))
                $0.append(group1, entries)
                $0.checkpoint(group1, at: point, state)
                $0.commit(group1, LogIndex(2))
            })
        try file.close()
        try folder.sql(oldBalanceViews)
        let connection = try Connection(path: folder.file, access: .readOnly)
        defer { connection.close() }
        let columns = try folder.rows("SELECT name FROM pragma_table_info('old_\(view)')").joined(separator: ", ")
        let steps = try ["local_" + view, "old_" + view].map { source in
            let statement = try connection.prepare("SELECT \(columns) FROM \(source)")
            while try statement.step() {}
            return sqlite3_stmt_status(statement.handle, SQLITE_STMTSTATUS_VM_STEP, 0)
        }
        #expect(steps[0] < steps[1], "\(steps)")
    }

    @Test func `a bound that would hide events is reported, and corrected by a start`() throws {
        let folder = Folder()
        var file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        try file.write(batch { $0.append(group1, log.increments(2)) })
        try file.close()
        try folder.sql("UPDATE view_bounds SET first_position = 2")
        #expect(
            try JournalReader(directory: folder.path).verify().problems.map { $0.contains("view_bounds") } == [true])
        (file, _) = try JournalFile.opened(folder)
        try file.write(batch { $0.commit(group1, LogIndex(2)) })
        try file.close()
        #expect(try folder.rows("SELECT * FROM counters") == ["alice|20|2|NULL"])
    }

    @Test(arguments: ["counters", "ledgers", "ledger_balances", "ledger_holds"])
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
