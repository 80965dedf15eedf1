import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import Logging
import Synchronization
import TestSupport
import Testing

@testable import HoldfastJournal

/// The index by entity, and the view `entity_events`.
@Suite(.queued) struct EntityIndexTests {
    @Test(arguments: modelSeeds(fixed: 1...3, new: 9))
    func `the view has the rows of events under random operations and kills`(seed: UInt64) throws {
        var generator = RandomGenerator(seed: seed)
        let folder = Folder()
        let options = JournalOptions.smallRuns
        var model = JournalModel()
        var (file, _) = try JournalFile.opened(folder, options)
        var states: Set<String> = []
        for step in 0..<240 {
            // At first it is an old journal.
            file.buildsIndex = step >= 40
            switch Int.random(in: 0..<20, using: &generator) {
            case 0:
                file.kill()
                let recovery: Recovery
                (file, recovery) = try JournalFile.opened(folder, options)
                model.takeCommits(recovery)
            case 1...6: _ = try file.reclaim()
            default: try file.write(model.nextBatch(&generator))
            }
            guard step % 6 == 0 else { continue }
            states.formUnion(try folder.rows("SELECT is_complete FROM index_runs"))
            for filter in ["", "WHERE entity = 'e\(step % 10)'"] {
                #expect(
                    try folder.rows("SELECT * FROM local_entity_events \(filter) ORDER BY position")
                        == folder.rows("SELECT * FROM events \(filter)"), "seed \(seed), step \(step)")
            }
            #expect(try problems(folder) == [], "seed \(seed), step \(step)")
        }
        #expect(isNewSeed(seed) || states == ["0", "1"], "seed \(seed)")
        let columns = ["events", "entity_events"].map { "SELECT name FROM pragma_table_info('\($0)')" }
        #expect(try folder.rows(columns[0]) == folder.rows(columns[1]))
        try file.close()
    }

    @Test(arguments: [
        "SELECT * FROM entity_events WHERE entity = 'e7'",
        "SELECT revision, data FROM entity_events WHERE kind = 'counter' AND entity = 'e7' ORDER BY revision",
        "SELECT count(*) FROM entity_events WHERE entity IN ('e7', 'e8')",
    ])
    func `SQLite finds an entity by the index, and scans only the newest rows`(query: String) throws {
        let log = try IndexedLog()
        let plan = try log.folder.rows("EXPLAIN QUERY PLAN " + query)
        #expect(plan.contains { $0.hasSuffix("SEARCH p USING PRIMARY KEY (run=? AND entity=?)") }, "\(plan)")
        let steps = plan.map { String($0.split(separator: "|")[3]).replacing(" journal", with: " j") }
        #expect(
            Set(steps.filter { $0.contains(" j ") || $0.hasSuffix(" j") }) == [
                "SEARCH j USING INTEGER PRIMARY KEY (rowid=?)", "SEARCH j USING INTEGER PRIMARY KEY (rowid>?)",
            ])
    }

    @Test(arguments: ["ASC", "DESC"]) func `the node's search sorts nothing`(order: String) throws {
        let log = try IndexedLog()
        let plan = try log.folder.rows("EXPLAIN QUERY PLAN " + EntityIndex.search(order: order))
        #expect(plan.contains { $0.contains("(run=? AND entity=? AND replica=? AND position>?)") }, "\(plan)")
        #expect(!plan.contains { $0.contains("SCAN") || $0.contains("TEMP") }, "\(plan)")
    }

    /// Rows in any other order would be correct too, but be written to random pages.
    @Test func `a run is returned in the order of the primary key`() throws {
        var generator = RandomGenerator(seed: 1)
        var run = SortedRun(101...3_100)
        var rows: [(name: [UInt8], replica: Int64, position: Int64)] = []
        for position in run.positions {
            let start = [UInt8](repeating: 200, count: [0, 7, 15, 23].randomElement(using: &generator)!)
            let end = (0..<Int.random(in: 0...2, using: &generator)).map { _ in
                [UInt8.min, 1, 255].randomElement(using: &generator)!
            }
            let replica = Int64.random(in: 1...2, using: &generator)
            (start + end).withUnsafeBytes { run.add(position, of: $0, in: replica) }
            if position % 100 == 0 { run.endPiece() }
            if position % 7 == 0 { run.remove(position) } else { rows.append((start + end, replica, position)) }
        }
        rows.sort {
            $0.name != $1.name
                ? $0.name.lexicographicallyPrecedes($1.name) : ($0.replica, $0.position) < ($1.replica, $1.position)
        }
        var (found, listed, longest): ([(name: [UInt8], replica: Int64, position: Int64)], [Int64], Int) = ([], [], 0)
        while let (name, replica) = run.next(&listed) {
            found += listed.map { (Array(run.names[name]), replica, $0) }
            longest = max(longest, listed.count)
        }
        #expect(found.elementsEqual(rows, by: ==))
        #expect(longest == Distances.countMax)
    }

    @Test func `a file without an index gets it under full load`() throws {
        let log = try IndexedLog(isAllowed: false)
        for _ in 0..<20 { try log.append(names(20)) }
        while try log.file.reclaim() {}
        #expect(try log.folder.rows("SELECT count(*) FROM index_runs") == ["0"])
        #expect(try log.folder.rows("SELECT count(*) FROM entity_events WHERE entity = 'e7'") == ["20"])
        log.file.buildsIndex = true
        var behind: [Int] = []
        for _ in 0..<300 {
            try log.append(names(4))
            let rows = "SELECT max(position) - (SELECT coalesce(max(last_position), 0) FROM index_runs) FROM journal"
            behind.append(try #require(Int(log.folder.rows(rows)[0])))
        }
        #expect(behind[0] > 350 && behind[299] < 60, "\(behind)")
        #expect(try problems(log.folder) == [])
    }

    @Test func `the index waits while the disk is nearly full`() throws {
        let log = try IndexedLog(isAllowed: false)
        try log.append(names(50))
        let free = log.file.health.freeBytes
        try log.file.close()
        var options = JournalOptions.smallRuns
        options.reserveBytes = free
        let (file, _) = try JournalFile.opened(log.folder, options)
        file.buildsIndex = true
        while try file.maintain(after: nil) || file.reclaim() {}
        #expect(file.dueJobs == [.index])
        try file.close()
    }

    @Test(arguments: [true, false]) func `ids without events are found in every part of the log`(isIndexed: Bool) throws
    {
        var generator = RandomGenerator(seed: 1)
        let log = try IndexedLog(isAllowed: isIndexed)
        var expected: Set<String> = []
        for round in 0..<40 {
            let names = (0..<Int.random(in: 1...12, using: &generator)).map {
                ["a\(round).\($0)refused", "b\(round)refused", "a\($0)"].randomElement(using: &generator)!
            }
            expected.formUnion(names.filter { $0.hasPrefix("a") && $0.hasSuffix("refused") })
            try log.append(names)
            try log.append(["a-cart-refused"], to: GroupID(2))
            if round == 30 { try log.settle() }
        }
        #expect(try (log.folder.rows("SELECT 1 FROM index_runs").count > 1) == isIndexed)
        let reader = try JournalReader(path: log.file.path, index: log.file.index)
        func ids(_ query: ListQuery) throws -> Set<String> {
            var found: Set<String> = []
            var next: String? = ""
            while let after = next {
                let selection = EntitySelection(query, as: .idsWithoutEvents, after: Array(after.utf8), limit: 1)
                let page = try reader.entities(group1, selection.typed(), changed: []).get()
                found.formUnion(page.entities.map(\.id))
                next = page.next
            }
            return found
        }
        #expect(try ids([.prefix: "a"]) == expected)
        #expect(try ids([.condition: "id GLOB 'a*'"]) == expected)
        #expect(try ids([.condition: "balance IS NULL"]).isEmpty)
    }

    @Test func `the search for ids without events decodes no other rows`() throws {
        let log = try IndexedLog(isAllowed: false)
        for names in [["a", "1refused", "b"], ["2refused"], ["c"], ["d", "e", "3refused"]] {
            try log.append(names)
            try log.append(["other-refused"], to: GroupID(2))
        }
        let positions = try log.folder.rows("SELECT position FROM journal WHERE entity != 'other-refused'")
            .compactMap { Int64($0) }
        let reader = try JournalReader(path: log.file.path, index: log.file.index)
        #expect(try reader.offsetsWithoutEvents(among: positions[...]) == [1, 3, 7])
        #expect(try reader.offsetsWithoutEvents(among: positions[2...]) == [1, 5])
    }

    /// The two spellings of é are equal as Swift's strings, and "e\0" ends early as one of C.
    @Test(arguments: modelSeeds(fixed: 1...3, new: 3))
    func `histories and erasures find the same as without the index`(seed: UInt64) throws {
        var generator = RandomGenerator(seed: seed)
        let long = String(repeating: "x", count: 20)
        let ids = ["e", "e\0", "\u{E9}", "e\u{301}", "E", long + "a", long + "b", long, "hot", "hot", "hot", "hot"]
        var options = JournalOptions.smallRuns
        options.rowsPerIndexRun = 400
        let (indexed, plain) = (try IndexedLog(options), try IndexedLog(options, isAllowed: false))
        for round in 0..<90 {
            let names = (0..<Int.random(in: 1...20, using: &generator)).map { _ in ids.randomElement(using: &generator)!
            }
            for log in [indexed, plain] {
                try log.append(names)
                // Another kind has the same ids, and at times so many rows that a shard's previous one is far away.
                try log.append(Array(repeating: "e", count: round % 30 == 9 ? 300 : 2), to: GroupID(2))
                if round == 60 { try log.trim(before: LogIndex(50)) }
            }
        }
        while try indexed.file.step(.index) {}
        let readers = try [indexed, plain].map { try JournalReader(path: $0.file.path, index: $0.file.index) }
        let end = indexed.last.index
        #expect(try #require(try readers[0].log.indexedEnd(1, from: .zero)).index > LogIndex(400))
        for id in ids.prefix(9) + ["nobody"] {
            let name = Array(id.utf8)
            for page in 0..<12 {
                let after = page == 0 ? 0 : UInt64.random(in: 0...(id == "hot" ? 330 : 90), using: &generator)
                let from = page % 3 == 2 ? LogIndex(.random(in: 0...end.rawValue, using: &generator)) : .zero
                let limit = page == 0 ? .max : Int.random(in: 0...30, using: &generator)
                let committed = page % 4 == 3 ? .zero : end
                let pages = try readers.map {
                    try $0.events(group1, entity: name, after: after, limit: limit, from: from, committed: committed)
                }
                #expect(pages[0] == pages[1], "seed \(seed), \(id) after \(after) from \(from)")
                if page == 0 { #expect(pages[0].last?.revision == indexed.revisions[group1]?[name]) }
            }
            for through in [end, LogIndex(200)] {
                let traces = try readers.map { try $0.traces(group1, of: name, through: through).entries }
                #expect(traces[0] == traces[1], "seed \(seed), \(id)")
            }
            #expect(try readers[0].positionsOfEvents(entity: id) == readers[1].positionsOfEvents(entity: id))
        }
        #expect(try problems(indexed.folder) == [])
    }

    @Test func `a page near the end of a long history reads few of its entries`() throws {
        var options = JournalOptions.smallRuns
        (options.rowsPerIndexRun, options.indexRowsPerStep) = (1_024, 64)
        let log = try IndexedLog(options)
        for _ in 0..<40 { try log.append(Array(repeating: "alice", count: 64)) }
        while try log.file.reclaim() {}
        var looks = 0
        let page = try JournalReader(directory: log.folder.path)
            .events(group1, entity: Array("alice".utf8), after: 1_900, limit: 5) {
                looks += 1
                return true
            }
        #expect(page.map(\.revision) == Array(1_901...1_905))
        #expect(looks < 32)
    }

    @Test func `a reader keeps its entries while they move from memory to the index`() throws {
        let log = try IndexedLog()
        for _ in 0..<10 { try log.append(["alice", "bob", "carol"]) }
        try log.append(["alice", "alice"])
        let reader = try JournalReader(path: log.file.path, index: log.file.index)
        try #require(log.file.index.run(1) != nil)
        func revisions() throws -> [UInt64] {
            try reader.events(group1, entity: Array("alice".utf8), after: 0, limit: 12).map(\.revision)
        }
        try reader.withSnapshot {
            for _ in 0..<20 { try log.append(["bob", "carol", "dave"]) }
            while try log.file.reclaim() {}
            #expect(try revisions() == Array(1...12))
        }
        #expect(try revisions() == Array(1...12))
    }

    @Test func `the checkpoint spares the search for an unknown id, and for what follows its revision`() throws {
        let log = try IndexedLog()
        try log.append(["alice", "bob", "alice"])
        try log.writeCheckpoint { _ in }
        try log.append(["carol", "alice"])
        let reader = try JournalReader(path: log.file.path, index: log.file.index)
        let cases: [(String, UInt64)] = [("nobody", 0), ("carol", 0), ("alice", 2), ("alice", 1), ("bob", 0)]
        let starts = try cases.map { try reader.earliestEntry(group1, of: Array($0.utf8), after: $1).rawValue }
        #expect(starts == [4, 4, 4, 0, 0])
        try log.folder.sql("UPDATE entities SET revision = 0 WHERE entity = 'bob'")
        #expect(try reader.earliestEntry(group1, of: Array("bob".utf8), after: 0) == .zero)
    }

    @Test func `a feed does not wait for a history`() async throws {
        let log = try IndexedLog()
        try log.append(["alice"])
        try log.file.close()
        let (journal, _) = try Journal.open(directory: log.folder.path, logger: Logger(label: "test")) { $0() }
        let (release, end) = (DispatchSemaphore(value: 0), log.last.index)
        let hasEnded = Mutex(false)
        journal.events(
            group1, entity: Array("alice".utf8), after: 0, limit: 1, from: .zero, committed: end, bytesMax: .max,
            isWanted: { release.wait(timeout: .now() + 60) != .success },
            completion: { _ in hasEnded.withLock { $0 = true } })
        // On the journal's thread, as other tests may keep this one from resuming for long.
        let (page, hasWaited) = await withCheckedContinuation { answer in
            journal.feed(group1, .init(start: .oldest, limit: 1), through: end, as: nil) { page in
                answer.resume(returning: (page, hasEnded.withLock { $0 }))
                release.signal()
            }
        }
        #expect(!hasWaited)
        #expect(try !page.get().isEmpty)
        journal.close()
    }

    // MARK: Nothing stale

    /// The erasure comes after each number of steps, so that it meets runs that are unread, in memory, partly written
    /// and complete.
    @Test(arguments: [0, 2, 4, 5, 6, 9, 100], [false, true])
    func `an erased id leaves the index, at any step and after a kill`(steps: Int, isKilled: Bool) throws {
        var options = JournalOptions.smallRuns
        options.scrubRowsMax = 3
        let log = try IndexedLog(options, isAllowed: false)
        for round in 0..<20 { try log.append(["alice", "a\(round)", "bob", "z\(round)"]) }
        log.file.buildsIndex = true
        for _ in 0..<steps { _ = try log.file.step(.index) }
        if isKilled { try log.restart() }
        log.file.buildsIndex = !isKilled
        let (name, pepper) = (Array("alice".utf8), UniqueID(high: 5, low: 6))
        try log.writeCheckpoint { state in
            var scrub = Scrub(
                entity: name, hash: Erasure.hash(name, pepper), pepper: pepper, revision: 20, index: state.index,
                entries: [LogIndex(77)])
            scrub.first = LogIndex(77)
            state.scrubs = [scrub]
            try state.addTombstone(scrub.hash)
        }
        #expect(try log.folder.rows("SELECT count(*) FROM scrubs") == ["1"])
        #expect(try problems(log.folder) == [])
        try log.settle()
        #expect(!log.contains("alice"))
        log.file.buildsIndex = true
        try log.settle()
        #expect(!log.contains("alice"))
        #expect(try log.folder.rows("SELECT count(*) FROM entity_positions WHERE entity = 'bob'") == ["3"])
        #expect(try problems(log.folder) == [])
    }

    @Test func `truncated, trimmed and dropped rows leave the index, and so do their runs`() throws {
        let log = try IndexedLog()
        for _ in 0..<5 { try log.append(Array(repeating: "trimmed", count: 12)) }
        for _ in 0..<5 {
            try log.append(Array(repeating: "kept", count: 6))
            try log.append(Array(repeating: "dropped", count: 6), to: GroupID(2))
        }
        var tail = LogMaker(last: log.last)
        let (uncommitted, end) = (tail.increments(60, of: "truncated"), log.last.index)
        try log.file.write(batch { $0.append(group1, uncommitted) })
        try log.settle()
        let names = "SELECT DISTINCT entity FROM entity_positions ORDER BY 1"
        #expect(try log.folder.rows(names) == ["dropped", "kept", "trimmed", "truncated"])
        try log.file.write(
            batch {
                $0.truncate(group1, from: end.next)
                $0.retireGroup(GroupID(2))
            })
        try log.trim(before: LogIndex(61))
        try log.settle()
        #expect(try log.folder.rows(names) == ["kept"])
        #expect(try log.folder.rows("SELECT last_position FROM index_runs") == ["72", "96", "120", "168"])
        #expect(!log.contains("dropped") && !log.contains("truncated"))
        #expect(try log.file.compact().verification.isSound)
        #expect(try log.folder.rows("SELECT count(*) FROM entity_events WHERE entity = 'kept'") == ["30"])
    }

    @Test(arguments: [
        "DELETE FROM entity_positions WHERE run = 24 AND entity = 'e3'",
        "UPDATE entity_positions SET entity = 'other' WHERE run = 24 AND entity = 'e3'",
        "UPDATE entity_positions SET replica = 2 WHERE run = 24 AND entity = 'e3'",
        "UPDATE entity_positions SET distances = '[0]' WHERE run = 24 AND entity = 'e3'",
        "UPDATE entity_positions SET distances = '[10,0' WHERE run = 24 AND entity = 'e3'",
        "INSERT INTO entity_positions VALUES (24, 'erased', 1, 3, '[]')",
        "DELETE FROM index_runs WHERE last_position = 24",
        "UPDATE index_runs SET is_complete = 0 WHERE last_position = 24",
        "INSERT INTO index_runs VALUES (50, 0); INSERT INTO entity_positions VALUES (50, 'erased', 1, 49, '[0]')",
        "INSERT INTO index_runs VALUES (500, 0)",
    ])
    func `verify finds a wrong index`(damage: String) throws {
        let log = try IndexedLog()
        for _ in 0..<6 { try log.append(names(10)) }
        try log.settle()
        try log.file.close()
        #expect(try problems(log.folder) == [])
        try log.folder.sql(damage)
        #expect(try problems(log.folder).first?.contains("table `entity_positions` does not match") == true)
    }

    @Test func `a history reports a damaged entry that the index leads to`() throws {
        let log = try IndexedLog()
        for _ in 0..<6 { try log.append(names(10)) }
        try log.settle()
        try log.folder.sql("UPDATE journal SET events = '[{\"incremented\":{\"by\":11}}]' WHERE position = 4")
        let reader = try JournalReader(directory: log.folder.path)
        let error = journalError { _ = try reader.events(group1, entity: Array("e3".utf8), after: 0, limit: 9) }
        #expect(error?.code == .corrupt)
    }

    private func names(_ count: Int) -> [String] { (0..<count).map { "e\($0)" } }

    private func problems(_ folder: Folder) throws -> [String] {
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        return try Verifier(reader) { _ in }.run().problems
    }
}

extension JournalOptions {
    fileprivate static var smallRuns: JournalOptions {
        var options = JournalOptions()
        (options.rowsPerFlush, options.rowsPerIndexRun, options.indexRowsPerStep) = (10, 24, 4)
        return options
    }
}

/// A journal with the shards of two kinds, to which committed increments are appended.
private final class IndexedLog {
    let folder = Folder()
    private(set) var file: JournalFile
    private(set) var revisions: [GroupID: [[UInt8]: UInt64]] = [:]
    private var makers: [GroupID: LogMaker] = [:]
    private var newest: Entry?

    init(_ options: JournalOptions = .smallRuns, isAllowed: Bool = true) throws {
        file = try JournalFile.withGroup(folder, options)
        file.buildsIndex = isAllowed
        try file.write(
            batch {
                $0.createGroup(descriptor(2, kind: "cart"))
                $0.hardState(GroupID(2), term: Term(1), vote: nil)
            })
    }

    /// The end of the first shard's log.
    var last: LogPoint { makers[group1]?.last ?? .zero }

    /// A name that ends in `refused` gets no event.
    func append(_ names: [String], to group: GroupID = group1) throws {
        var entries: [Entry] = []
        for name in names {
            if name.hasSuffix("refused") {
                var record = EntryRecord.increment(name, 1)
                record.events = Array("[]".utf8)
                entries.append(makers[group, default: LogMaker()].record(record))
                continue
            }
            let revision = (revisions[group]?[Array(name.utf8)] ?? 0) + 1
            revisions[group, default: [:]][Array(name.utf8)] = revision
            entries.append(makers[group, default: LogMaker()].record(.increment(name, revision)))
        }
        if group == group1 { newest = entries.last }
        try file.write(
            batch {
                $0.append(group, entries)
                $0.commit(group, entries.last!.index)
            })
    }

    /// Writes the first shard's revisions as of its last entry.
    func writeCheckpoint(_ change: (inout ShardCheckpoint) throws -> Void) throws {
        var (point, state) = checkpoint(newest!)
        state.entities = revisions[group1, default: [:]].map {
            EntityRow(entity: $0.key, stored: StoredState(revision: $0.value, state: Array("{}".utf8)))
        }
        try change(&state)
        try file.write(batch { [point, state] in $0.checkpoint(group1, at: point, state) })
    }

    func trim(before: LogIndex) throws {
        try writeCheckpoint { _ in }
        try file.write(batch { $0.trim(group1, before: before) })
    }

    func restart() throws {
        file.kill()
        (file, _) = try JournalFile.opened(folder, file.options)
    }

    /// Does all background work.
    func settle() throws {
        while try file.reclaim() || file.wipe.isPending { try file.copyWAL(isIdle: true) }
    }

    func contains(_ text: String) -> Bool {
        ["journal.db", "journal.db-wal"].contains { Data(folder.bytes($0) ?? []).range(of: Data(text.utf8)) != nil }
    }
}
