import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// Many erasures share their searches, and no slice grows with them.
@Suite(.queued) final class ScrubPassTests {
    private static let pepper = UniqueID(high: 5, low: 6)
    private static let (count, eventsEach) = (200, 3)

    private let folder = Folder()
    private var file: JournalFile
    private var log = LogMaker()
    private let options = {
        var options = JournalOptions()
        options.scrubRowsMax = 64
        options.rowsPerFlush = 100
        return options
    }()

    /// Every other entity is erased.
    private let gone = stride(from: 0, to: count, by: 2).map(name)

    private static func name(_ number: Int) -> String { number % 2 == 0 ? "gone\(number)" : "kept\(number)" }

    /// Each entity has a key for each of its events, and a state.
    init() throws {
        file = try JournalFile.withGroup(folder, options)
        for revision in 1...UInt64(Self.eventsEach) {
            let entries = (0..<Self.count).map { number in
                let key = Array("k\(log.last.index.next)".utf8)
                return log.record(.increment(Self.name(number), revision, request: .key(key)))
            }
            try file.write(batch { $0.append(group1, entries) })
            try writeCheckpoint { state in
                for (number, entry) in entries.enumerated() {
                    state.addKeys(of: Self.name(number), at: [entry.index.rawValue])
                    let stored = StoredState(revision: revision, state: Array(#"{"balance":\#(10 * revision)}"#.utf8))
                    state.entities.append(EntityRow(entity: Array(Self.name(number).utf8), stored: stored))
                }
            }
        }
    }

    deinit { try? file.close() }

    private func writeCheckpoint(_ fill: (inout ShardCheckpoint) throws -> Void) throws {
        let entry = log.entry(1, .empty, [])
        var (point, state) = checkpoint(entry)
        try fill(&state)
        try file.write(
            batch { [point, state] in
                $0.append(group1, [entry])
                $0.checkpoint(group1, at: point, state)
            })
    }

    private func read<Value>(_ body: (JournalReader) throws -> Value) throws -> Value {
        let reader = try JournalReader(path: file.path, index: file.index, options: options)
        defer { reader.close() }
        return try body(reader)
    }

    private func count(_ table: String, like pattern: String = "gone%") throws -> Int {
        try folder.rows("SELECT 1 FROM \(table) WHERE entity LIKE '\(pattern)'").count
    }

    private func scrubs(knowingNames: Bool, listingEntries: Bool) throws -> [Scrub] {
        let end = log.last.index
        let names = gone.map { Array($0.utf8) }
        let found = try read { try $0.traces(group1, of: names.map { ($0, end) }) }
        return zip(names, found).map { name, traces in
            Scrub(
                entity: knowingNames ? name : nil, hash: Erasure.hash(name, Self.pepper), pepper: Self.pepper,
                revision: 4, index: end.next, entries: listingEntries ? traces.entries.map { LogIndex($0) } : [],
                first: listingEntries ? .zero : end.next)
        }
    }

    private func expectOnlyKept() throws {
        while file.wipe.isPending { if try !file.reclaim() { try file.copyWAL(isIdle: true) } }
        for part in ["journal.db", "journal.db-wal"] {
            #expect(Data(folder.bytes(part) ?? []).range(of: Data("gone".utf8)) == nil, "\(part)")
        }
        let kept = Self.count - gone.count
        #expect(try count("entities", like: "kept%") == kept)
        for table in ["journal", "key_answers"] { #expect(try count(table, like: "kept%") == Self.eventsEach * kept) }
        #expect(try read { try $0.verify(replaying: [KindRuntime(Counter.self)]).problems } == [])
    }

    @Test func `one search finds for each entity what its own search finds`() throws {
        let names = gone + ["nobody", gone[0]]
        let wanted = zip(names, stride(from: UInt64(603), to: 0, by: -5)).map { (Array($0.utf8), LogIndex($1)) }
        let together = try read { try $0.traces(group1, of: wanted) }
        #expect(together[0].entries == [1, 202, 403])
        #expect(Set(together[0].keys) == Set(["k1", "k202", "k403"].map { Array($0.utf8) }))
        #expect(try together == read { reader in try wanted.map { try reader.traces(group1, of: $0, through: $1) } })
    }

    @Test(arguments: [true, false], [true, false])
    func `waiting erasures share a pass, whose slices are bounded`(knowsNames: Bool, listsEntries: Bool) throws {
        let scrubs = try scrubs(knowingNames: knowsNames, listingEntries: listsEntries)
        var left = try count("journal")
        try writeCheckpoint { $0.scrubs = scrubs }
        #expect(try count("entities") == 0)
        var slices = 0
        repeat {
            let now = try count("journal")
            #expect(left - now <= options.scrubRowsMax)
            left = now
            let entries = try read {
                try $0.entries(group1, from: LogIndex(1), through: log.last.index, bytesMax: .max)
            }
            #expect(entries.entries.count { BlankRecord($0.payload) != nil } == Self.eventsEach * gone.count)
            #expect(try read { try $0.checkpoint(of: group1)?.state.keys.count } == Self.eventsEach * gone.count)
            slices += 1
        } while try file.continueScrubs()
        #expect(slices < gone.count / 4)
        try expectOnlyKept()
    }

    @Test(arguments: 1...6) func `an erasure that comes during a pass keeps its row`(slices: Int) throws {
        var scrubs = try scrubs(knowingNames: true, listingEntries: true)
        try writeCheckpoint { $0.scrubs = scrubs }
        for _ in 0..<slices { _ = try file.continueScrubs() }
        // The ids are used again, and erased again.
        let again = gone.map { log.record(.increment($0, 5)) }
        try file.write(batch { $0.append(group1, again) })
        for (position, entry) in again.enumerated() {
            scrubs[position].entries = [entry.index]
            scrubs[position].index = log.last.index.next
        }
        try writeCheckpoint { $0.scrubs = scrubs }
        try expectOnlyKept()
    }

    @Test func `a checkpoint in slices scans for all ids at once, and counts only when it has them`() throws {
        let scrubs = try scrubs(knowingNames: false, listingEntries: false)
        try writeCheckpoint { state in
            state.scrubs = scrubs
            state.slicingNumber = 1
        }
        #expect(try file.slicedThrough == 0 && count("entities") == gone.count)
        let group = file.active(group1)
        var search = NameSearch(scrubs)
        for _ in 0..<Self.count / 50 { try search.step(in: group, of: file, rows: 50) }
        #expect(search.isDone && search.names.count == gone.count)
        try file.finishSlicedCheckpoint(of: try #require(group.replica))
        #expect(file.slicedThrough == 1)
        try expectOnlyKept()
    }

    @Test func `a scan for ids begins near the previous match, and wraps around`() throws {
        func steps(toFind name: String) throws -> Int {
            let hash = Erasure.hash(Array(name.utf8), Self.pepper)
            var search = NameSearch([
                Scrub(entity: nil, hash: hash, pepper: Self.pepper, revision: 4, index: log.last.index, entries: [])
            ])
            var steps = 0
            while !search.isDone {
                try search.step(in: file.active(group1), of: file, rows: 10)
                steps += 1
            }
            #expect(search.names[hash] == Array(name.utf8))
            return steps
        }
        let names = (0..<Self.count).map(Self.name).sorted()
        // The last one is the id after which its scan begins, so it is found at the very end.
        let counts = try [155, 156, 165, 159].map { try steps(toFind: names[$0]) }
        #expect(counts == [16, 1, 2, 21])
    }

    @Test(arguments: [true, false]) func `entries that arrived blank cause no scan`(hasSeenAll: Bool) throws {
        var blank = log.record(.increment("replayed", 1))
        blank.payload = try #require(BlankRecord.payload(erasing: blank.payload))
        try file.write(batch { [blank] in $0.append(group1, [blank]) })
        var scrub = Scrub(
            entity: nil, hash: Erasure.hash(Array("replayed".utf8), Self.pepper), pepper: Self.pepper, revision: 2,
            index: blank.index.next, entries: [blank.index])
        scrub.hasSeenAllEntries = hasSeenAll
        var search = NameSearch([scrub])
        try search.step(in: file.active(group1), of: file, rows: 1)
        #expect(search.isDone == hasSeenAll)
    }

    // MARK: Erasures that release 0.4.0 has abandoned

    /// As that release left them: the states and keys are gone, the entries are not, and `scrubs` has no row.
    private func abandonErasures() throws {
        var scrubs = try scrubs(knowingNames: true, listingEntries: true)
        for position in scrubs.indices { scrubs[position].entries = [] }
        let pepper = String(decoding: try JSONEncoder().encode(Self.pepper), as: UTF8.self)
        try writeCheckpoint { state in
            state.scrubs = scrubs
            state.tombstones = try scrubs.map {
                try TombstoneRow(entity: $0.hash, revision: $0.revision, index: $0.index, requestIDs: [])
            }
            state.meta = Array(
                #"{"newestKey":0,"keyBuckets":[],"graveyard":{"pepper":\#(pepper),"rows":\#(scrubs.count)}}"#.utf8)
        }
        while try file.reclaim() {}
        try #require(try count("journal") == Self.eventsEach * gone.count && !file.hasScrubs)
    }

    private func restart() throws {
        try file.close()
        file = try JournalFile.opened(folder, options).0
    }

    private func blanks(in reader: JournalReader) throws -> Int {
        try reader.entries(group1, from: LogIndex(1), through: log.last.index, bytesMax: .max).entries.count {
            BlankRecord($0.payload) != nil
        }
    }

    @Test func `tools read abandoned erasures as finished`() throws {
        try abandonErasures()
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        #expect(try blanks(in: reader) == Self.eventsEach * gone.count)
        #expect(try reader.verify(replaying: [KindRuntime(Counter.self)]).problems == [])
    }

    @Test func `a start finishes abandoned erasures, once, and spares an id that is used again`() throws {
        try abandonErasures()
        let later = log.record(.increment(gone[0], 5))
        try file.write(batch { $0.append(group1, [later]) })
        for _ in 1...2 {
            try restart()
            #expect(try file.hasScrubs && read(blanks) == Self.eventsEach * gone.count)
            _ = try file.continueScrubs()
        }
        while try file.continueScrubs() {}
        #expect(try folder.rows("SELECT log_index FROM journal WHERE entity LIKE 'gone%'") == ["\(later.index)"])
        #expect(try count("journal", like: "kept%") == Self.eventsEach * gone.count)
        try restart()
        #expect(try !file.hasScrubs && read { try $0.verify(replaying: [KindRuntime(Counter.self)]).problems } == [])
    }

    @Test func `a replica that is copied from such a node finishes them too`() throws {
        try abandonErasures()
        let whole = try #require(try read { try $0.checkpoint(of: group1) })
        let retained = try read {
            try $0.retainedEntries(group1, from: LogIndex(2), through: whole.point.index, bytesMax: .max)
        }
        let other = Folder()
        let copy = try JournalFile.withGroup(other, options)
        try copy.write(
            batch {
                $0.stage(group1, entries: retained)
                $0.installSnapshot(group1, at: whole.point, whole.state)
            })
        let left = "SELECT 1 FROM journal WHERE entity LIKE 'gone%'"
        #expect(try !other.rows(left).isEmpty)
        while try copy.continueScrubs() {}
        #expect(try other.rows(left).isEmpty)
        try copy.close()
    }
}
