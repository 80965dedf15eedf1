import HoldfastEngine
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastJournal

/// Reading a history from a position does not read what comes before it.
@Suite(.queued) struct HistoryPageTests {
    @Test(arguments: [16, 128, 4_096])
    func `every page of random histories matches a scan from the beginning`(rowsPerFlush: Int) throws {
        for seed in modelSeeds(fixed: 1...4, new: 4) {
            var generator = RandomGenerator(seed: seed)
            let folder = Folder()
            var options = JournalOptions()
            options.rowsPerFlush = rowsPerFlush
            let file = try JournalFile.withGroup(folder, options)
            var maker = LogMaker()
            var revisions: [String: UInt64] = [:]
            for _ in 0..<60 {
                let entries = (0..<Int.random(in: 1...9, using: &generator)).map { _ in
                    let name = "e\(Int.random(in: 0...4, using: &generator) * Int.random(in: 0...1, using: &generator))"
                    revisions[name, default: 0] += 1
                    return maker.record(.increment(name, revisions[name] ?? 1))
                }
                try file.write(
                    batch {
                        $0.append(group1, entries); $0.commit(group1, maker.last.index)
                    })
            }
            let reader = try JournalReader(path: file.path, index: file.index)
            for (name, count) in revisions {
                let entity = Array(name.utf8)
                let all = try reader.events(group1, entity: entity, after: 0, limit: .max, committed: maker.last.index)
                #expect(all.map(\.revision) == Array(1...count))
                for after in stride(from: 0, through: count + 1, by: 3) {
                    let page = try reader.events(
                        group1, entity: entity, after: after, limit: 5, committed: maker.last.index)
                    #expect(
                        page == Array(all.filter { $0.revision > after }.prefix(5)),
                        "seed \(seed), \(name) after \(after)")
                }
            }
            // Several entities in one walk, each with its own start and limit.
            for _ in 0..<8 {
                let pages = revisions.keys.sorted().map { name in
                    EventPage(
                        entity: Array(name.utf8), after: .random(in: 0...20, using: &generator),
                        limit: .random(in: 0...9, using: &generator))
                }
                let alone = try pages.map {
                    try reader.events(
                        group1, entity: $0.entity, after: $0.after, limit: $0.limit, committed: maker.last.index)
                }
                #expect(
                    try reader.events(group1, pages, committed: maker.last.index) == alone, "seed \(seed), \(pages)")
            }
            reader.close()
            try file.close()
        }
    }

    @Test func `a page near the end of a long history looks at few of its entries`() throws {
        let folder = Folder()
        var options = JournalOptions()
        options.rowsPerFlush = 64
        let file = try JournalFile.withGroup(folder, options)
        var maker = LogMaker()
        for round in 0..<64 {
            let entries = maker.increments(64, from: UInt64(round * 64 + 1))
            try file.write(
                batch {
                    $0.append(group1, entries); $0.commit(group1, maker.last.index)
                })
        }
        let reader = try JournalReader(path: file.path, index: file.index)
        var looks = 0
        let page = try reader.events(
            group1, entity: Array("alice".utf8), after: 4_086, limit: 50, committed: maker.last.index,
            isWanted: {
                looks += 1; return true
            })
        #expect(page.map(\.revision) == Array(4_087...4_096))
        // A binary search in 64 segments takes seven steps; then the last segments are read.
        #expect(looks <= 12)
        // The client has gone, so nothing more is read.
        let none = try reader.events(group1, entity: Array("alice".utf8), after: 0, limit: 5_000, isWanted: { false })
        #expect(none.count <= 64)
        reader.close()
        try file.close()
    }
}
