import Foundation
import HoldfastEngine
import HoldfastMigrations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// What the views show in `sqlite3`.
@Suite(.queued) struct ViewTests {
    private func journal(_ folder: Folder) throws -> JournalFile {
        let (file, _) = try JournalFile.opened(folder)
        try file.write(
            batch {
                $0.createGroup(GroupDescriptor(group: .directory, kind: "", number: 0, configuration: voters))
                $0.createGroup(descriptor())
                $0.hardState(.directory, term: Term(1), vote: nil)
                $0.hardState(group1, term: Term(1), vote: NodeID(2))
            })
        return file
    }

    private func record(
        _ events: String, _ entity: String = "alice", revision: UInt64 = 1, request: RequestID? = nil,
        at time: Int64 = 0
    ) -> EntryRecord {
        EntryRecord(
            entity: Array(entity.utf8), firstRevision: revision, events: Array(events.utf8), request: request,
            fingerprint: 0, reply: [], recordedAt: WallTime(milliseconds: time))
    }

    @Test func `the view events has one row per committed event, as documented`() throws {
        let folder = Folder()
        let file = try journal(folder)
        var log = LogMaker()
        let session = RequestID.session(SessionRequest(client: 0xAB, opened: 1, number: 12, acknowledgedBelow: 1))
        let entries = [
            log.entry(1, .empty, []),
            log.record(
                record(#"[{"incremented":{"by":10}}]"#, request: .key(Array("order 7".utf8)), at: 1_700_000_000_007)),
            log.entry(1, .configuration, voters.encoded()),
            log.record(
                record(
                    #"[{"renamed":{"to":"ö","tags":[1,true,null]}},{"closed":{}}]"#, "bob", revision: 4,
                    request: session)),
            log.record(record(#"[{"incremented":{"by":5}}]"#, revision: 2)),
        ]
        var directory = LogMaker()
        let joined = directory.record(record(#"[{"joined":{"node":1}}]"#, ""))
        try file.write(
            batch {
                $0.append(group1, entries)
                $0.append(.directory, [joined])
            })
        #expect(try folder.rows("SELECT * FROM events") == [])
        let unconfirmed = try folder.rows("SELECT * FROM unconfirmed_events")
        try file.write(
            batch {
                $0.commit(group1, LogIndex(4))
                $0.commit(.directory, LogIndex(1))
            })
        try file.writeCommits()
        #expect(
            try folder.rows("SELECT * FROM events") == [
                #"2|counter/0|2|1|counter|alice|1|incremented|{"by":10}|order 7|2023-11-14T22:13:20.007Z"#,
                #"4|counter/0|4|1|counter|bob|4|renamed|{"to":"ö","tags":[1,true,null]}|00000000000000ab/12|1970-01-01T00:00:00.000Z"#,
                #"4|counter/0|4|1|counter|bob|5|closed|{}|00000000000000ab/12|1970-01-01T00:00:00.000Z"#,
                #"6|directory|1|1|directory||1|joined|{"node":1}|NULL|1970-01-01T00:00:00.000Z"#,
            ])
        let both = "SELECT * FROM events WHERE kind = 'counter' UNION ALL SELECT * FROM unconfirmed_events"
        #expect(try unconfirmed.count == 4 && folder.rows(both) == unconfirmed)
        let names = try Connection(path: folder.file, access: .readOnly)
            .prepare("SELECT group_concat(name) FROM pragma_table_info('events')")
        #expect(try names.step())
        #expect(names.text(0) == "position,shard,index,term,kind,entity,revision,type,data,request_id,recorded_at")
        try file.close()
        #expect(try folder.rows("SELECT count(*) FROM events") == ["4"])
    }

    @Test func `events with unusual or invalid JSON hide no others`() throws {
        let folder = Folder()
        let file = try journal(folder)
        var log = LogMaker()
        var entries = [#"["plain"]"#, "[7,null,true,[1,2]]", #"[{"x":true},{"x":"y"},{"x":null},{}]"#, "[", "{}", "[]"]
            .map { log.record(record($0)) }
        entries.append(log.entry(1, .record, [1, 2, 3]))
        entries.append(log.record(record(#"[{"incremented":{"by":5}}]"#, revision: 9)))
        try file.write(
            batch {
                $0.append(group1, entries)
                $0.commit(group1, LogIndex(8))
            })
        try file.writeCommits()
        #expect(
            try folder.rows(#"SELECT "index", revision, type, data FROM events"#) == [
                #"1|1|NULL|"plain""#, "2|1|NULL|7", "2|2|NULL|null", "2|3|NULL|true", "2|4|NULL|[1,2]", "3|1|x|true",
                #"3|2|x|"y""#, "3|3|x|null", "3|4|NULL|NULL", #"8|9|incremented|{"by":5}"#,
            ])
        try file.close()
    }

    @Test func `the histories use the index, and leave out what an entry does not tell`() throws {
        let folder = Folder()
        let file = try journal(folder)
        var log = LogMaker()
        // The first is an increment of release 0.1, whose entries have no details.
        var records = (1...3).map { record(#"[{"incremented":{"by":5}}]"#, revision: $0) }
        records[0].reply = Array("5".utf8)
        records[2].details = EntryRecord.Details(age: .zero, salt: .zero, metadata: Array(#"{"caller":"anna"}"#.utf8))
        let entries = records.map { log.record($0) }
        try file.write(
            batch {
                $0.append(group1, entries)
                $0.commit(group1, LogIndex(3))
            })
        try file.close()
        #expect(
            try folder.rows("SELECT revision, amount, balance, cause, caller FROM counter_history") == [
                "1|5|5|add|NULL", "2|5|NULL|NULL|NULL", "3|5|NULL|NULL|anna",
            ])
        #expect(try folder.rows("SELECT caller FROM entity_history") == ["NULL", "NULL", "anna"])
        let stored = try JournalReader(directory: folder.path).events(
            group1, entity: Array("alice".utf8), after: 0, limit: 9)
        #expect(stored.map(\.counterChange?.balance) == [5, nil, nil])
        for view in ["counter_history", "ledger_history", "entity_history"] {
            let plan = try folder.rows("EXPLAIN QUERY PLAN SELECT * FROM \(view) WHERE entity = 'alice'")
            #expect(plan.contains { $0.hasSuffix("(run=? AND entity=?)") }, "\(plan)")
            #expect(!plan.contains { $0.hasSuffix("SCAN j") }, "\(plan)")
        }
    }

    @Test func `the ledger's history has each change of a balance, also among several events`() throws {
        let folder = Folder()
        let file = try journal(folder)
        var log = LogMaker()
        let settled = #"{"settled":{"by":-3,"balance":4,"hold":"h","estimate":-5,"note":"call"}}"#
        let entries = [
            record(#"[{"added":{"by":7,"balance":7,"note":"a},{\"b\":"}}]"#, "a:@t", request: .key(Array("k".utf8))),
            record(#"[{"reserved":{"by":0,"balance":7,"hold":"h","estimate":-5,"until":9}}]"#, "a:@t", revision: 2),
            record(#"[{"expired":{"by":0,"balance":7,"hold":"h"}},\#(settled)]"#, "a:@t", revision: 3, at: 59_999),
            record("[]", "a:@t", revision: 5),
        ].map { log.record($0) }
        try file.write(
            batch {
                $0.createGroup(descriptor(2, kind: "ledger"))
                $0.append(GroupID(2), entries)
                $0.commit(GroupID(2), LogIndex(4))
            })
        try file.close()
        #expect(
            try folder.rows("SELECT * FROM ledger_history") == [
                #"a:@t|1|1970-01-01T00:00:00.000Z|7|7|add|k|NULL|@t|a},{"b":"#,
                "a:@t|4|1970-01-01T00:00:59.999Z|-3|4|settle|NULL|NULL|@t|call",
            ])
    }

    @Test func `the column tag is the tag by which an entity is placed`() throws {
        let folder = Folder()
        let file = try journal(folder)
        var log = LogMaker()
        let ids = ["a", "@", "@a", "a@b", "a:@", "a:@b", "a:@b:@c", "a@b:@c:d", "ä:@ö:ü", "::@a::", "a: @b"]
        let entries = ids.map { log.record(record(#"[{"incremented":{"by":1}}]"#, $0)) }
        try file.write(
            batch {
                $0.append(group1, entries)
                $0.commit(group1, entries[ids.count - 1].index)
            })
        try file.close()
        let expected = ids.map { id in
            id + "|" + (Sharding.tag(of: Array(id.utf8)).map { String(decoding: $0, as: UTF8.self) } ?? "NULL")
        }
        for view in ["counters", "counter_history"] {
            #expect(try folder.rows("SELECT entity, tag FROM \(view)").sorted() == expected.sorted())
        }
    }

    @Test func `numbers keep all their digits`() throws {
        let folder = Folder()
        let file = try journal(folder)
        var log = LogMaker()
        let numbers = ["0.12345678901234567", "18446744073709551615", "-1.5e-300", "1.0", "9007199254740993"]
        let events = numbers + numbers.map { #"{"rate1e":\#($0)}"# } + numbers.map { #"{"set":{"to":\#($0)}}"# }
        let entry = log.record(record("[" + events.joined(separator: ",") + "]"))
        try file.write(
            batch {
                $0.append(group1, [entry])
                $0.commit(group1, entry.index)
            })
        try file.close()
        #expect(try folder.rows("SELECT data FROM events") == numbers + numbers + numbers.map { #"{"to":\#($0)}"# })
    }

    @Test func `entity_states and shard_status show the checkpoint and the log's ends`() throws {
        let folder = Folder()
        let file = try journal(folder)
        var log = LogMaker()
        let entries = log.increments(5)
        var (point, state) = checkpoint(entries[2])
        state.entities = [
            EntityRow(
                entity: Array("alice".utf8), stored: StoredState(revision: 3, state: Array(#"{"balance":30}"#.utf8)))
        ]
        try file.write(
            batch { [point, state] in
                $0.append(group1, entries)
                $0.checkpoint(group1, at: point, state)
            })
        #expect(
            try folder.rows("SELECT * FROM entity_states") == [#"counter|alice|3|{"balance":30}|counter/0|3|NULL|0"#])
        #expect(
            try folder.rows("SELECT * FROM shard_status") == [
                #"directory|0|1|NULL|1|0|0|0|{"voters":[1,2,3],"learners":[]}"#,
                #"counter/0|1|1|2|1|5|3|3|{"voters":[1,2,3],"learners":[]}"#,
            ])
        try file.write(batch { $0.retireGroup(group1) })
        #expect(try folder.rows("SELECT shard FROM shard_status") == ["directory"])
        #expect(try folder.rows("SELECT * FROM entity_states") == [])
        #expect(try folder.rows("SELECT * FROM events") == [])
        try file.close()
    }

    @Test func `the view timers shows when each is due and how it repeats`() throws {
        let folder = Folder()
        let file = try journal(folder)
        var log = LogMaker()
        let entries = log.increments(1)
        var (point, state) = checkpoint(entries[0])
        state.meta = Array(
            #"""
            {"work":[{"id":4,"entity":"a","since":0,"due":1700000000000,"order":{"timer":{"name":"n","after":9,"every":60000,"command":"x","payload":{}}}},
            {"id":5,"entity":"b","since":0,"due":7,"order":{"timer":{"name":"n","after":9,"schedule":{"cron":"0 3 * * *","zone":"UTC"},"command":"x","payload":{}}}}]}
            """#.utf8)
        try file.write(
            batch { [point, state] in
                $0.append(group1, entries)
                $0.checkpoint(group1, at: point, state)
            })
        #expect(
            try folder.rows("SELECT id, entity, due_at, every_milliseconds, cron, zone FROM timers") == [
                "4|a|2023-11-14T22:13:20.000Z|60000|NULL|NULL", "5|b|1970-01-01T00:00:00.007Z|NULL|0 3 * * *|UTC",
            ])
        try file.close()
    }

    @Test func `a reader lists shards and events beside the writer and after it`() throws {
        let folder = Folder()
        var options = JournalOptions()
        options.rowsPerFlush = 8
        let (file, _) = try JournalFile.opened(folder, options)
        try file.write(
            batch {
                $0.createGroup(descriptor())
                $0.hardState(group1, term: Term(1), vote: nil)
            })
        var log = LogMaker()
        for round in 0..<10 {
            let entries =
                log.increments(1, of: "alice", from: UInt64(round + 1))
                + log.increments(1, of: "bob", from: UInt64(round + 1))
            try file.write(batch { $0.append(group1, entries) })
        }
        try file.write(batch { $0.commit(group1, LogIndex(18)) })
        try file.writeCommits()
        for isOpen in [true, false] {
            if !isOpen { try file.close() }
            let reader = try JournalReader(directory: folder.path)
            #expect(try reader.identity().starts.count == 1)
            #expect(try reader.shards().map(\.lastIndex) == [LogIndex(20)])
            let events = try reader.events(group1, entity: Array("bob".utf8), after: 2, limit: 5)
            #expect(events.map(\.revision) == [3, 4, 5, 6, 7])
            #expect(events.map(\.index.rawValue) == [6, 8, 10, 12, 14])
            #expect(String(decoding: events[0].event, as: UTF8.self) == #"{"incremented":{"by":10}}"#)
            #expect(try reader.events(group1, entity: Array("bob".utf8), after: 8, limit: 50).map(\.revision) == [9])
            // The caller may give a newer commit index than the file's, a start and a limit.
            let bob = Array("bob".utf8)
            #expect(
                try reader.events(group1, entity: bob, after: 8, limit: 50, committed: LogIndex(20)).map(\.revision)
                    == [9, 10])
            for from: UInt64 in [0, 1, 13, 14] {
                let page = try reader.events(group1, entity: bob, after: 6, limit: 2, from: LogIndex(from))
                #expect(page.map(\.revision) == [7, 8], "from \(from)")
            }
            #expect(
                try reader.events(group1, entity: bob, after: 0, limit: 9, from: LogIndex(15)).map(\.revision) == [
                    8, 9,
                ])
            #expect(try reader.events(group1, entity: bob, after: 0, limit: 9, from: LogIndex(.max)).isEmpty)
            #expect(try reader.events(group1, entity: bob, after: 0, limit: 9, bytesMax: 30).map(\.revision) == [1, 2])
            #expect(try reader.events(GroupID(9), entity: Array("bob".utf8), after: 0, limit: 5) == [])
            var listed: [UInt64] = []
            try reader.forEachEvent(entity: "alice") { event in
                listed.append(event.revision)
                return listed.count < 4
            }
            #expect(listed == [1, 2, 3, 4])
            // The range covers segments and rows that no segment lists.
            let loaded = try reader.entries(group1, from: LogIndex(3), through: LogIndex(19), bytesMax: 1 << 20)
            #expect(loaded.entries.map(\.index.rawValue) == Array(3...19))
            #expect(
                try reader.entries(group1, from: LogIndex(3), through: LogIndex(19), bytesMax: 1).entries.count == 1)
            #expect(try reader.entries(group1, from: LogIndex(21), through: LogIndex(29), bytesMax: 1).entries == [])
            reader.close()
        }
    }
}

/// How a journal gets the views of `views.sql`.
@Suite(.queued) struct ViewUpdateTests {
    private let folder = Folder()
    private let views = "SELECT sql FROM sqlite_schema WHERE type = 'view' ORDER BY name"
    private let releasedViews = "SELECT name FROM sqlite_schema WHERE type = 'view' AND name NOT GLOB 'internal_*'"
    /// The views of another release, in which all but one have another column.
    private let otherViews = Migrations.views.replacingOccurrences(of: " AS shard,", with: " AS shard, 7 AS added,")

    init() throws { try JournalFile.withGroup(folder).close() }

    private func problems() throws -> [String] { try JournalReader(directory: folder.path).verify().problems }

    @Test func `current views are not written again`() throws {
        // A write would fail on this connection.
        try JournalSchema.updateViews(Connection(path: folder.file, access: .readOnly))
        let before = try folder.rows("PRAGMA schema_version")
        try JournalFile.opened(folder).0.close()
        #expect(try folder.rows("PRAGMA schema_version") == before)
    }

    @Test func `changed and missing views are restored, and a user's own view stays`() throws {
        try folder.sql("CREATE VIEW mine AS SELECT entity FROM events")
        let before = try folder.rows(views)
        try folder.sql("DROP VIEW shard_status; DROP VIEW events; CREATE VIEW events AS SELECT 1 AS entity")
        #expect(try problems().count == 2)
        try JournalFile.opened(folder).0.close()
        #expect(try folder.rows(views) == before)
        #expect(try problems() == [])
    }

    @Test(arguments: ["TABLE Counters (mine)", "VIEW counters AS SELECT 1 AS mine"])
    func `a user's table or view keeps a name that a later release takes`(definition: String) throws {
        try folder.sql("DROP VIEW counters; DELETE FROM view_definitions WHERE name = 'counters'; CREATE \(definition)")
        try JournalFile.opened(folder).0.close()
        #expect(try folder.rows("SELECT name FROM pragma_table_info('counters')") == ["mine"])
        #expect(try problems() == [])
    }

    /// Scripts use `SELECT *` and unqualified names. A new column comes last, and needs an upgrade step.
    @Test func `the columns of released views stay as they are`() throws {
        let events = "position,shard,index,term,kind,entity,revision,type,data,request_id,recorded_at"
        let columns = [
            "counters": "entity,balance,revision,tag", "ledgers": "entity,balance,revision,tag", "events": events,
            "entity_events": events, "events_since_checkpoints": "kind,entity,revision,event",
            "entity_states": "kind,entity,revision,state,shard,as_of_index,as_of,entries_behind",
            "shard_status":
                "shard,group_id,term,vote,first_index,last_index,commit_index,checkpoint_index,checkpoint_configuration",
            "entity_history": events + ",caller",
            "counter_history": "entity,revision,time,amount,balance,cause,key,caller,tag",
            "ledger_history": "entity,revision,time,amount,balance,cause,key,caller,tag,note",
            "open_work": "shard,kind,item", "unconfirmed_events": events,
            "journal_status":
                "complete,unconfirmed_events,erasures_under_way,shards_missing,newest_entry_at,shards_trimmed,messages_under_way,placeholders",
            "ledger_balances": "entity,balance,held,available,revision,tag",
            "ledger_holds": "entity,hold,estimate,expires_at",
            "messages": "shard,id,kind,entity,to_kind,to_entity,command,payload,sent_at,parked",
            "timers": "shard,id,kind,entity,name,command,payload,due_at,every_milliseconds,cron,zone,parked",
            "effects": "shard,id,kind,entity,effect,payload,asked_at,parked",
        ]
        for name in try folder.rows(releasedViews) {
            #expect(
                try folder.rows("SELECT group_concat(name) FROM pragma_table_info('\(name)')") == [
                    columns[name.replacing("local_", with: "")]
                ])
        }
    }

    @Test func `numbers and texts have their types in every view`() throws {
        let numbers = """
            position index term revision balance held available estimate as_of_index entries_behind group_id vote id \
            first_index last_index commit_index checkpoint_index every_milliseconds complete unconfirmed_events \
            erasures_under_way shards_missing shards_trimmed messages_under_way placeholders amount
            """.split(separator: " ").map(String.init)
        for view in try folder.rows(releasedViews) {
            // Such a table declares the affinities of the view's columns.
            try folder.sql("DROP TABLE IF EXISTS copy; CREATE TABLE copy AS SELECT * FROM \(view)")
            let columns = "FROM pragma_table_info('copy') WHERE name NOT IN ('data', 'event', 'payload', 'item')"
            let expected = try folder.rows("SELECT name " + columns).map {
                $0 + (numbers.contains($0) ? "|INT" : "|TEXT")
            }
            #expect(try folder.rows("SELECT name, type " + columns) == expected, "\(view)")
        }
    }

    @Test func `another release's views keep the schema version, verify, and are replaced after a rollback`() throws {
        let versions = ["PRAGMA user_version", "SELECT * FROM migrations"]
        let before = (views: try folder.rows(views), versions: try versions.map(folder.rows))
        try JournalSchema.updateViews(Connection(path: folder.file, access: .readWrite), to: otherViews)
        #expect(try folder.rows("SELECT shard, added FROM shard_status") == ["counter/0|7"])
        #expect(try versions.map(folder.rows) == before.versions)
        #expect(try problems() == [])
        try folder.sql("DROP VIEW events; CREATE VIEW events AS SELECT 1")
        #expect(try problems().map { $0.contains("`events`") } == [true])
        try JournalFile.opened(folder).0.close()
        #expect(try folder.rows(views) == before.views)
    }

    @Test func `an update that fails at its last view changes none`() throws {
        try folder.sql("DROP VIEW timers; CREATE TABLE timers (name TEXT)")
        let before = try folder.rows(views)
        #expect(throws: JournalError.self) {
            try JournalSchema.updateViews(Connection(path: folder.file, access: .readWrite), to: otherViews)
        }
        #expect(try folder.rows(views) == before)
    }
}
