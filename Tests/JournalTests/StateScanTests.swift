import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastQueries
import TestSupport
import Testing

@testable import HoldfastJournal
@testable import HoldfastShards

/// A shard whose newest states are spread over a checkpoint, a staged checkpoint and memory, and a plain table of them.
private final class RandomShard {
    var random: RandomGenerator
    let folder = Folder()
    let plain: Connection
    private(set) var changed: [EntityRow] = []
    /// The IDs that have a row in the journal's newest checkpoint.
    private(set) var stored: [String] = []
    private let file: JournalFile
    private var newest: [[UInt8]: EntityRow] = [:]

    init(seed: UInt64, isStaged: Bool) throws {
        random = RandomGenerator(seed: seed)
        plain = try Connection(path: ":memory:", access: .create)
        var options = JournalOptions()
        options.rowsPerStep = 13
        file = try JournalFile.withGroup(folder, options)
        var history = CheckpointHistory()
        let first = rows(150, revisions: 1...2)
        try file.write(history.change(["x"], inSlices: false) { ($0.entities, $0.keys) = (first, []) })
        if isStaged {
            let second = rows(100, revisions: 3...4)
            for operation in history.change(["x"], { ($0.entities, $0.keys) = (second, []) }).operations {
                if case .append(_, let entries) = operation { try file.write(batch { $0.append(group1, entries) }) }
                guard case .checkpoint(_, let point, let state) = operation else { continue }
                try file.write(batch { $0.checkpoint(group1, at: point, state) })
            }
            // Stops when the checkpoint is complete, and some of its rows have not been moved yet.
            while try folder.rows("SELECT 1 FROM staged_checkpoints WHERE is_complete").isEmpty {
                try #require(try file.step(.checkpoint))
            }
            for _ in 0..<Int.random(in: 0...3, using: &random) { _ = try file.step(.checkpoint) }
            try #require(try folder.rows("SELECT count(*) > 0 FROM staged_states") == ["1"])
        }
        stored = newest.keys.map { String(decoding: $0, as: UTF8.self) }.sorted()
        // Some of these are older than the checkpoint's.
        changed = rows(60, revisions: 1...5)
        try plain.execute(
            """
            CREATE TABLE t (
              id TEXT, revision, state, n AS (state->>'n'), m AS (state->>'m'), word AS (state->>'word'),
              capital AS (state->>'M'))
            """)
        for row in newest.values {
            try plain.prepare("INSERT INTO t VALUES (?, ?, ?)")
                .run([.text(row.entity), .unsigned(row.revision), .text(row.stored().state)])
        }
    }

    deinit { try? file.close() }

    func pick(_ choices: String...) -> String { choices.randomElement(using: &random) ?? "" }

    private func rows(_ count: Int, revisions: ClosedRange<UInt64>) -> [EntityRow] {
        Array(0..<250).shuffled(using: &random).prefix(count).map { number in
            let (m, capital) = (Int.random(in: -5...5, using: &random), Int.random(in: 0...99, using: &random))
            let state = """
                {"m":\(m),"M":\(capital),"n":\(pick("0", "-3", "7", "2.5", "null", " 4")),"word":"\(pick("m", "n", "é"))"}
                """
            let row = EntityRow(
                entity: Array("\(["a", "b-", "é:"][number % 3])\(number)".utf8),
                stored: StoredState(revision: .random(in: revisions, using: &random), state: Array(state.utf8)))
            if row.revision >= newest[row.entity]?.revision ?? 0 { newest[row.entity] = row }
            return row
        }
    }

    /// All pages. They end after 64 rows.
    func pages(_ first: EntitySelection) throws -> [EntityPage] {
        let reader = try JournalReader(directory: folder.path)
        defer { reader.close() }
        var (selection, pages) = (first.typed(), [EntityPage]())
        repeat {
            selection.after = Array((pages.last?.next ?? "").utf8)
            let remaining = changed.filter { selection.takes($0.entity) }
            pages.append(try reader.entities(group1, selection, changed: remaining) { false }.get())
        } while pages.last?.next != nil
        return pages
    }

    /// - Parameter columns: become the elements of an array for each row.
    func expected(_ columns: String, _ rest: String) throws -> [JSONValue] {
        let row = try plain.prepare("SELECT json_array(\(columns)) FROM t \(rest)")
        var found: [JSONValue] = []
        while try row.step() { found.append(try JSONValue.parse(row.bytes(0))) }
        return found
    }
}

@Suite(.queued) struct StateScanTests {
    private static let seeds = modelSeeds(fixed: 1...2, new: 100)

    /// The plain table has another name for the field `M`, as SQLite ignores the case of names.
    private func plain(_ expression: String) -> String {
        expression.replacing("M", with: "capital")
    }

    private func columns(_ aggregate: Aggregate) -> [JSONValue] {
        [.integer(Int64(aggregate.count)), .integer(Int64(aggregate.sum)), aggregate.min, aggregate.max]
    }

    @Test(arguments: seeds, [false, true])
    func `lists, sums, rankings and groups equal SQLite's`(seed: UInt64, isStaged: Bool) throws {
        let shard = try RandomShard(seed: seed, isStaged: isStaged)
        for _ in 0..<25 {
            let condition = shard.pick(
                "", "", "m > 0", "n > m", "M < 50", "id GLOB 'b-*'", "id LIKE 'A1%' AND m != 0", "word = 'm'",
                "revision > 2")
            let prefix = shard.pick("", "", "a", "é:1")
            let filter = "WHERE id GLOB '\(prefix)*' AND (\(condition.isEmpty ? "1" : plain(condition)))"
            func pages(_ result: ListResult, limit: UInt32 = 1) throws -> [EntityPage] {
                try shard.pages(EntitySelection([.condition: condition, .prefix: prefix], as: result, limit: limit))
            }

            let listed = try pages(.states, limit: 40).flatMap(\.entities).map { entity -> JSONValue in
                [.string(entity.id), .integer(Int64(entity.revision)), .string(entity.state?.description ?? "")]
            }
            #expect(try listed == shard.expected("id, revision, state", filter + " ORDER BY id"), "\(filter)")

            let order = shard.pick("m", "m desc", "n desc", "word", "M + 0 desc", "m * revision")
            var ranking = Ranking(ListOrder(order), limit: 5)
            for page in try pages(.ranking(order: order), limit: 5) {
                for item in zip(page.keys ?? [], page.entities) { ranking.add(item) }
            }
            let sorted = "\(filter) ORDER BY \(plain(order)) NULLS LAST, id LIMIT 5"
            #expect(try ranking.first.map { [.string($0.entity.id)] } == shard.expected("id", sorted), "\(sorted)")

            let sum = shard.pick("m", "M", "m + 1", "M * 2", "revision")
            let (min, max) = (shard.pick("m", "n", "word", "id"), shard.pick("m", "n + 1", "M + 0"))
            let terms = "count(*), ifnull(sum(\(plain(sum))), 0), min(\(plain(min))), max(\(plain(max)))"
            let total = try pages(.aggregate(sum: sum, min: min, max: max)).compactMap(\.aggregate)
                .reduce(into: Aggregate()) { $0.add($1) }
            #expect(try [.array(columns(total))] == shard.expected(terms, filter), "\(terms) \(filter)")

            let key = shard.pick("m", "word", "substr(id, 1, 2)", "iif(m > 0, 9, m)", "M % 3")
            var grouping = Grouping()
            for page in try pages(.groups(by: key, sum: sum, min: min, max: max)) {
                for group in page.groups ?? [] { grouping.add(group.aggregate, to: group.key) }
            }
            let grouped = "\(filter) GROUP BY \(plain(key)) ORDER BY \(plain(key))"
            #expect(
                try grouping.sorted.map { .array([$0.key] + columns($0.aggregate)) }
                    == shard.expected("\(plain(key)), \(terms)", grouped), "\(terms) \(grouped)")
        }
    }

    @Test(arguments: seeds, [false, true])
    func `a damaged state fails each scan that reads it, and no other`(seed: UInt64, isStaged: Bool) throws {
        let shard = try RandomShard(seed: seed, isStaged: isStaged)
        let id = try #require(shard.stored.filter { $0.hasPrefix("a") }.randomElement(using: &shard.random))
        let damage = shard.pick(
            "state = replace(state, 'word', 'ward')", "revision = revision + 1", "checksum = ~checksum", "version = 7",
            "unapplied = '[]'")
        for table in ["entities", "staged_states"] {
            try shard.folder.sql("UPDATE \(table) SET \(damage) WHERE entity = '\(id)'")
        }
        let results: [ListResult] = [.states, .aggregate(sum: "m"), .ranking(order: "m"), .groups(by: "word")]
        for result in results {
            let error = journalError { _ = try shard.pages(EntitySelection([:], as: result, limit: 40)) }
            #expect(error.map { "\($0)".contains("checksum") } == true, "\(damage): \(result)")
        }
        let others = try shard.pages(EntitySelection([.prefix: "b"], as: .aggregate(sum: "m"), limit: 1))
        let sum = others.compactMap(\.aggregate).reduce(0) { $0 + Int64($1.sum) }
        #expect(try [[.integer(sum)]] == shard.expected("sum(m)", "WHERE id GLOB 'b*'"))
    }
}
