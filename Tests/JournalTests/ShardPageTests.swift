import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import TestSupport
import Testing

@testable import HoldfastJournal
@testable import HoldfastQueries
@testable import HoldfastShards

/// Lists and feeds of a whole shard.
@Suite(.queued) struct ShardPageTests {
    private func row(_ id: String, _ revision: UInt64, _ balance: Int, unapplied: String? = nil) -> EntityRow {
        EntityRow(
            entity: Array(id.utf8),
            stored: StoredState(
                revision: revision, state: Array("{\"balance\":\(balance)}".utf8),
                unapplied: unapplied.map { Array($0.utf8) }))
    }

    private func journal(_ folder: Folder, _ rows: [EntityRow]) throws -> JournalFile {
        let file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        let entries = log.increments(3)
        var (point, state) = checkpoint(entries.last!)
        state.entities = rows
        try file.write(
            batch { [point, state] in
                $0.append(group1, entries)
                $0.commit(group1, entries.last!.index)
                $0.checkpoint(group1, at: point, state)
            })
        return file
    }

    private func list(
        _ reader: JournalReader, _ selection: EntitySelection, changed: [EntityRow] = []
    ) throws -> (found: [String], next: String?) {
        let page = try reader.entities(group1, selection.typed(), changed: changed).get()
        return (page.entities.map { "\($0.id) \($0.revision) \($0.state?.description ?? "")" }, page.next)
    }

    @Test(arguments: modelSeeds(fixed: 1...3, new: 100))
    func `conditions and groups give what plain SQLite gives`(seed: UInt64) throws {
        var random = RandomGenerator(seed: seed)
        func pick(_ choices: String...) -> String { choices.randomElement(using: &random) ?? "" }
        func text(upTo count: Int) -> String {
            (0..<Int.random(in: 0...count, using: &random)).map { _ in
                pick("a", "A", "b", "B", "é", "€", ":", "-", "%", "*")
            }.joined()
        }
        let plain = try Connection(path: ":memory:", access: .create)
        try plain.execute("CREATE TABLE t (id TEXT, revision, state, n AS (state->>'n'), m AS (state->>'m'))")
        let rows = try (0..<200).map { number in
            let n = pick("0", "-3", "7", "7", "2.5", "null", "1e2", " 4", "9223372036854775807")
            let state = #"{"a":{"n":1},"m":\#(number % 11 - 5),"n":\#(n)}"#
            let id = Array("\(text(upTo: 5))\(number)".utf8)
            try plain.prepare("INSERT INTO t VALUES (?, ?, ?)")
                .run([.text(id), .integer(Int64(1 + number % 3)), .text(Array(state.utf8))])
            return EntityRow(
                entity: id, stored: StoredState(revision: UInt64(1 + number % 3), state: Array(state.utf8)))
        }
        let folder = Folder()
        let file = try journal(folder, Array(rows.dropFirst(20)))
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close(); try? file.close() }
        for _ in 0..<80 {
            func term() -> String {
                let pattern = text(upTo: 2)
                return pick(
                    "n > m", "n IS NULL", "m % 2 = 0", "n = 7", "id GLOB '*\(pattern)*'", "id GLOB '[a-é]?*'",
                    "id LIKE '%\(pattern)_%'", "id LIKE '%:%%' ESCAPE ':'", "instr(id, '\(pattern)') > 1",
                    "m < 0", "id GLOB '\(pattern)*'", "id LIKE '\(pattern)%'", "id LIKE '\(pattern)' || '_%'",
                    "id NOT GLOB '\(pattern)*'",
                    "revision > 1")
            }
            let condition = "\(term()) \(pick("AND", "OR", "AND NOT")) \(term())"
            let key = pick(
                "m", "substr(id, 1, instr(id, ':') - 1)", "instr(id, '\(text(upTo: 2))')", "substr(id, 1, 1)",
                "n IS NULL")
            var selection = EntitySelection(
                [.condition: condition], as: .groups(by: key, sum: "m", max: "id"), limit: 1)
            var grouping = Grouping()
            var next: String?
            repeat {
                selection.after = Array((next ?? "").utf8)
                let changed = rows.prefix(20).filter { selection.after.lexicographicallyPrecedes($0.entity) }
                // Pages end after 64 rows.
                let page = try reader.entities(group1, selection.typed(), changed: changed) { false }.get()
                for group in page.groups ?? [] { grouping.add(group.aggregate, to: group.key) }
                next = page.next
            } while next != nil
            let found = grouping.sorted.map { group -> JSONValue in
                [
                    group.key, .integer(Int64(group.aggregate.count)), .integer(Int64(group.aggregate.sum)),
                    group.aggregate.max,
                ]
            }
            let row = try plain.prepare(
                "SELECT json_array(\(key), count(*), sum(m), max(id)) FROM t WHERE \(condition) GROUP BY \(key) ORDER BY \(key)"
            )
            var expected: [JSONValue] = []
            while try row.step() { expected.append(try JSONValue.parse(row.bytes(0))) }
            #expect(found == expected, "\(condition), by \(key)")
        }
    }

    /// A page ends after 64 rows here, so a walk over all entities would not find the last ones on its first page.
    @Test(arguments: [
        ("id GLOB 'use:@c7:*'", ["use:@c7:a"]), ("balance > 0 AND (id GLOB 'use:@' || 'c7:*')", ["use:@c7:a"]),
        ("id LIKE 'use:@c7:%'", ["USE:@C7:b", "Use:@c7:c", "use:@c7:a", "usE:@c7:changed"].sorted()),
        ("id GLOB 'use:*' AND id GLOB 'use:@c7:?'", ["use:@c7:a"]), ("id GLOB 'z*'", []),
    ])
    func `a pattern with a literal beginning reads only that range`(condition: String, ids: [String]) throws {
        let others = (0..<100).flatMap { ["A\($0)", "Use:@c6:\($0)", "use:@c6:\($0)", "use:@c8:\($0)"] }
        let folder = Folder()
        let file = try journal(folder, (others + ["use:@c7:a", "USE:@C7:b", "Use:@c7:c"]).map { row($0, 1, 1) })
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close(); try? file.close() }
        let changed = (others + ["usE:@c7:changed"]).map { row($0, 2, 2) }
        var selection = EntitySelection(condition: condition, limit: 10)
        var (found, pages) = ([String](), 0)
        // On a starved machine, a page can also end after each match.
        while true {
            let remaining = changed.filter { selection.takes($0.entity) }
            let page = try reader.entities(group1, selection.typed(), changed: remaining) { false }.get()
            found += page.entities.map(\.id)
            pages += 1
            guard let next = page.next else { break }
            #expect(ids.contains(next))
            selection.after = Array(next.utf8)
        }
        #expect(found == ids)
        #expect(pages <= ids.count + 1)
    }

    /// A walk asks whether it is still wanted after every 64 rows.
    @Test(arguments: ["@", "@c1", "@c10", "@c1z", "@c77", "@none"], ["", "use:"])
    func `a tag reads little more than its own entities`(tag: String, prefix: String) throws {
        let tags = ["@", "@c1!", "@c1z", "@é"] + (0..<100).map { "@c\($0)" }
        let tagged = tags.flatMap { [$0, "\($0):1", "use:\($0)", "use:\($0):1", "use:\($0):@c1", "use:x:\($0):1"] }
        let ids = tagged + ["plain", "use", "use:", "use:A", "use:a@c1", "use:x"]
        let folder = Folder()
        let file = try journal(folder, ids.map { row($0, 1, 1) })
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close(); try? file.close() }
        var selection = EntitySelection([.tag: tag, .prefix: prefix], limit: 100)
        let changed = ["use:@c1:1", "use:@c1:new", "use:@c2:new"]
        let expected = Set(ids + changed).filter { selection.takes(Array($0.utf8)) }.sorted()
        var (found, polls) = ([String](), 0)
        while true {
            let remaining = changed.map { row($0, 2, 2) }.filter { selection.takes($0.entity) }
            let page = try reader.entities(group1, selection.typed(), changed: remaining) {
                polls += 1
                return true
            }.get()
            found += page.entities.map(\.id)
            guard let next = page.next else { break }
            selection.after = Array(next.utf8)
        }
        #expect(found == expected)
        #expect(polls == 0)
    }

    @Test func `a member that is read in place gives what SQLite gives for it`() throws {
        let states = [
            #"{"n":0}"#, #"{"n":-7,"z":1}"#, #"{"a":{"n":1,"b":[2,{"n":3}]},"n":4}"#, #"{"a":"\\\",\"n\":5,","n":6}"#,
            #"{"nn":1,"n":999999999999999999}"#, #"{"n":-9223372036854775807}"#, #"{"n": 8}"#, #"{"a":"}","n":9}"#,
        ]
        let folder = Folder()
        let rows = (0..<160).map { number in
            let stored = StoredState(revision: 1, state: Array(states[number % states.count].utf8))
            return EntityRow(entity: Array("e\(number)".utf8), stored: stored)
        }
        let file = try journal(folder, rows)
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close(); try? file.close() }
        /// Pages end after 64 rows.
        func pages(_ result: ListResult) throws -> [EntityPage] {
            var selection = EntitySelection([:], as: result, limit: 3)
            var pages: [EntityPage] = []
            repeat {
                selection.after = Array((pages.last?.next ?? "").utf8)
                let typed = selection.typed(n: "integer")
                pages.append(try reader.entities(group1, typed, changed: []) { false }.get())
            } while pages.last?.next != nil
            return pages
        }
        func total(_ value: String) throws -> Aggregate {
            try pages(.aggregate(sum: value, min: value, max: value)).compactMap(\.aggregate).reduce(into: Aggregate())
            { $0.add($1) }
        }
        func first(_ order: String) throws -> [String] {
            var ranking = Ranking(ListOrder(order), limit: 3)
            for page in try pages(.ranking(order: order)) {
                for item in zip(page.keys ?? [], page.entities) { ranking.add(item) }
            }
            return ranking.first.map(\.entity.id)
        }
        #expect(try total("n") == total("n + 0") && total("n").count == rows.count)
        #expect(try first("n desc") == first("n + 0 desc") && first("n") == first("n + 0"))
        for state in [
            #"{"n":1.5}"#, #"{"n":1e3}"#, #"{"n":"1"}"#, #"{"n":-}"#, #"{"a":{"n":1}}"#, "null", #"{"n":"#, "",
        ] {
            #expect(Array(state.utf8).withUnsafeBytes { PlainMember("n").integer(in: $0) } == nil, "\(state)")
        }
    }

    @Test func `a sum takes each entity's newest state once, and no erased one, however its pages end`() throws {
        let folder = Folder()
        let file = try journal(folder, [row("evicted", 1, 1), row("newer", 1, 20), row("gone", 1, 300)])
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close(); try? file.close() }
        let changed = [row("newer", 2, 4_000), row("newer", 2, 4_000)] + (0..<200).map { row("m\($0)", 1, 10_000) }
        var stale = StaleStates()
        let pepper = UniqueID(high: 1, low: 2)
        (stale.pepper, stale.erased) = (
            pepper, [Erasure.hash(Array("gone".utf8), pepper): ErasureEntry(index: .zero, revision: 2)]
        )
        var selection = EntitySelection([:], as: .aggregate(sum: "balance"), limit: 1)
        var (total, pages) = (Aggregate(), 0)
        while true {
            let page = try reader.entities(
                group1, selection.typed(), changed: changed.filter { selection.takes($0.entity) }, stale: stale
            ) { false }.get()
            total.add(try #require(page.aggregate))
            pages += 1
            guard let next = page.next else { break }
            selection.after = Array(next.utf8)
        }
        #expect(total.count == 202 && total.sum == 2_004_001 && pages > 1, "\(total)")
    }

    @Test func `a list has the checkpoint's entities and those of memory, by the bytes of their ids`() throws {
        let folder = Folder()
        let file = try journal(
            folder, [row("a", 1, 1), row("ä", 1, 2), row("c", 2, 3), row("B", 1, 4)])
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close(); try? file.close() }
        let changed = [row("d", 1, 9), row("a", 5, 7), row("a", 5, 7), row("c", 1, 0), row("A", 0, 0), row("b", 1, 8)]
        let all = try list(reader, EntitySelection(limit: 100), changed: changed)
        #expect(
            all.found == [
                #"B 1 {"balance":4}"#, #"a 5 {"balance":7}"#, #"b 1 {"balance":8}"#, #"c 2 {"balance":3}"#,
                #"d 1 {"balance":9}"#, #"ä 1 {"balance":2}"#,
            ])
        #expect(all.next == nil)
        #expect(
            try list(reader, EntitySelection(condition: "state->>'balance' > 7", limit: 100), changed: changed).found
                .count == 2)
    }

    @Test func `pages join without a gap, whatever their size and prefix`() throws {
        let folder = Folder()
        let ids = (0..<40).map { "\($0 % 3 == 0 ? "x" : "y")\($0)" }
        let file = try journal(folder, ids[..<30].map { row($0, 1, 1) })
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close(); try? file.close() }
        for prefix in ["", "x", "x1", "y3", "z"] {
            let wanted = ids.filter { $0.hasPrefix(prefix) }.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
            for limit in [UInt32(1), 7, 100] {
                var selection = EntitySelection(prefix: Array(prefix.utf8), limit: limit)
                var found: [String] = []
                while true {
                    let changed = ids[25...].map { row($0, 2, 2) }.filter {
                        $0.entity.starts(with: selection.prefix) && selection.after.lexicographicallyPrecedes($0.entity)
                    }
                    let page = try reader.entities(group1, selection.typed(), changed: changed).get()
                    found += page.entities.map(\.id)
                    guard let next = page.next else { break }
                    selection.after = Array(next.utf8)
                }
                #expect(found == wanted, "\(prefix) \(limit)")
            }
        }
    }

    @Test func `a bad condition is reported, also where there is nothing to look at`() throws {
        let folder = Folder()
        let file = try journal(folder, [])
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close(); try? file.close() }
        #expect(throws: ConditionError.self) {
            try reader.entities(group1, EntitySelection(condition: "no such", limit: 1), changed: []).get()
        }
    }

    // MARK: Feeds

    private func feedPage(_ reader: JournalReader, _ selection: EventSelection, through: LogIndex) throws -> FeedPage {
        try FeedPage(encoded: reader.feed(group1, selection, through: through))
    }

    /// Two events in each entry, and none in every third.
    private func feed(_ folder: Folder) throws -> JournalFile {
        let file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        let entries = (1...20).map { number -> Entry in
            guard number % 3 != 0 else { return log.entry(UInt64(number), .empty, []) }
            var record = EntryRecord.increment("e\(number)", 1, request: .key(Array("k\(number)".utf8)))
            record.events = Array("[{\"a\":\(number)}, {\"b\":{\"x\":\(number)}}]".utf8)
            return log.entry(UInt64(number), .record, record.encoded())
        }
        try file.write(
            batch {
                $0.append(group1, entries); $0.commit(group1, LogIndex(20))
            })
        return file
    }

    @Test func `a feed goes on without a gap from every cursor, in pages of any size, also within an entry`() throws {
        let folder = Folder()
        let file = try feed(folder)
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close(); try? file.close() }
        let whole = try feedPage(reader, EventSelection(start: .oldest, limit: 100), through: LogIndex(19))
        #expect(
            whole.events.count == 26 && whole.isLast && whole.through == LogCursor(index: LogIndex(19), term: Term(19)))
        #expect(whole.events[1].revision == 2 && whole.events[1].requestKey == Array("k1".utf8))
        for types in [[], ["b"], ["a", "b"], ["c"]] {
            let wanted = whole.events.filter {
                types.isEmpty || types.contains($0.event[2] == UInt8(ascii: "a") ? "a" : "b")
            }
            for limit in [UInt32(1), 2, 3, 5, 100] {
                var selection = EventSelection(start: .oldest, limit: limit, types: types)
                var found: [FeedEvent] = []
                var isLast = false
                while !isLast {
                    let page = try feedPage(reader, selection, through: LogIndex(19))
                    #expect(page.status == .there && page.events.count <= Int(limit))
                    found += page.events
                    selection.start = .after(page.through)
                    isLast = page.isLast
                }
                #expect(found == wanted, "\(types) \(limit)")
            }
        }
    }

    @Test func `a cursor of another log is reported, and a trimmed one with the oldest cursor left`() throws {
        let folder = Folder()
        let file = try feed(folder)
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close(); try? file.close() }
        func status(_ index: UInt64, _ term: UInt64) throws -> FeedPage {
            let cursor = LogCursor(index: LogIndex(index), term: Term(term))
            return try feedPage(reader, EventSelection(start: .after(cursor), limit: 1), through: LogIndex(20))
        }
        #expect(try status(5, 5).status == .there)
        #expect(try status(5, 4).status == .otherLog)
        #expect(try status(0, 0).status == .there)
        #expect(try status(30, 30).status == .otherLog)
    }

    @Test func `a page reads no entry behind its last event`() throws {
        let folder = Folder()
        let file = try JournalFile.withGroup(folder)
        var log = LogMaker()
        let entries = log.increments(20)
        try file.write(
            batch {
                $0.append(group1, entries); $0.commit(group1, LogIndex(20))
            })
        try file.close()
        try folder.sql("UPDATE journal SET reply = '7' WHERE log_index = 4")
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        #expect(try feedPage(reader, EventSelection(start: .oldest, limit: 3), through: LogIndex(20)).events.count == 3)
        #expect(
            journalError { _ = try feedPage(reader, EventSelection(start: .oldest, limit: 4), through: LogIndex(20)) }?
                .code == .corrupt)
    }
}
