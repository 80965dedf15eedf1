import CHoldfastSQLite
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastMigrations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastJournal

/// Compares the views of counters and ledgers with those of release 0.7.0, between many random steps. Aggregates are
/// compared with SQLite's own evaluation for each entity, which is how that release computed them.
@Suite(.queued) struct BalanceViewTests {
    @Test(arguments: modelSeeds(fixed: 1...2, new: 18))
    func `views and aggregates equal the old ones through kills, trimming, expiry and erasure`(seed: UInt64) throws {
        // A low limit on the list of changed IDs leaves some shards out of it.
        let run = try BalanceRun(seed: seed, listedMax: seed % 2 == 0 ? 6 : 20_000)
        for step in 0..<300 {
            try run.step()
            try run.noteCases()
            guard step % 2 == 0 else { continue }
            try #require(try run.difference() == nil, "seed \(seed), step \(step)")
            if step % 10 == 0 { try run.compareAggregates(step / 10) }
        }
        try run.finish()
        let cases = [
            "kill", "trim", "erasure", "expired", "unapplied", "staged", "current beside changed", "aggregate",
        ]
        #expect(isNewSeed(seed) || Set(cases).subtracting(run.seen) == [], "seed \(seed)")
    }
}

/// A counter or a ledger.
private struct Account {
    var revision: UInt64 = 0
    var balance = 0
    var holds: [String: (by: Int, until: Int)] = [:]
    /// Since its creation or its last erasure.
    var events: [String] = []

    var state: String {
        let open = holds.sorted { $0.key < $1.key }.map { #""\#($0)":{"by":\#($1.by),"until":\#($1.until)}"# }
        return #"{"balance":\#(balance),"holds":{\#(open.joined(separator: ","))}}"#
    }

    /// Applies a random event, and returns it.
    mutating func change(isLedger: Bool, _ generator: inout RandomGenerator) -> String {
        let (by, until) = (Int.random(in: -99...99, using: &generator), Int.random(in: 1...9_999, using: &generator))
        let hold = ["7", "a", "b"].randomElement(using: &generator)!
        var (type, fields, change) = (isLedger ? "added" : "incremented", "", by)
        if isLedger, by % 4 != 0 {
            let old = holds.removeValue(forKey: hold)
            let types = old == nil ? ["reserved"] : ["extended", "settled", "released", "expired", "expired"]
            type = types.randomElement(using: &generator)!
            fields = #","hold":"\#(hold)","estimate":\#(old?.by ?? by)"#
            if type != "settled" { change = 0 }
            if ["reserved", "extended"].contains(type) {
                holds[hold] = (old?.by ?? by, until)
                fields += #","until":\#(until)"#
            }
        }
        balance += change
        revision += 1
        if isLedger { fields += #","balance":\#(balance)"# }
        events.append(#"{"\#(type)":{"by":\#(change)\#(fields)}}"#)
        return events[events.count - 1]
    }
}

private final class BalanceShard {
    let descriptor: GroupDescriptor
    var log = LogMaker()
    /// Each entry, with the accounts after it.
    var history: [(entry: Entry, accounts: [String: Account])] = []
    var erasures: [Scrub] = []
    /// The number of committed entries, and of those in the newest checkpoint that was begun.
    var (committed, checkpointed) = (0, 0)

    var group: GroupID { descriptor.group }

    init(_ descriptor: GroupDescriptor) { self.descriptor = descriptor }
}

private final class BalanceRun {
    /// The cases that have occurred.
    private(set) var seen: Set<String> = []

    private let folder = Folder()
    private let views: String
    private var generator: RandomGenerator
    private var options = JournalOptions()
    private var file: JournalFile!
    private var slicingNumber: UInt64 = 0
    private let shards = (1...4).map { BalanceShard(descriptor($0, kind: $0 <= 2 ? "counter" : "ledger")) }
    private var reader: Connection!
    private var statements: [String: Statement] = [:]

    init(seed: UInt64, listedMax: Int) throws {
        generator = RandomGenerator(seed: seed)
        try #require(Migrations.views.contains("<= 20000"))
        views = Migrations.views.replacing("<= 20000", with: "<= \(listedMax)")
        (options.rowsPerFlush, options.rowsPerIndexRun) = (8, 16)
        try open()
        try file.write(
            batch {
                for shard in shards {
                    $0.createGroup(shard.descriptor)
                    $0.hardState(shard.group, term: Term(1), vote: nil)
                }
            })
        try folder.sql(oldBalanceViews)
        reader = try Connection(path: folder.file, access: .readOnly)
    }

    private func open() throws {
        (file, _) = try JournalFile.opened(folder, options)
        file.buildsIndex = true
        try JournalSchema.updateViews(file.connection, to: views)
    }

    func finish() throws {
        statements = [:]
        reader.close()
        try file.close()
    }

    private func random(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &generator) }

    func step() throws {
        let shard = shards[random(0...3)]
        switch random(0...99) {
        case 0..<45: try append(to: shard)
        case 45..<62:
            shard.committed = max(shard.committed, shard.history.count - random(0...1))
            try file.write(batch { $0.commit(shard.group, LogIndex(UInt64(shard.committed))) })
            try file.writeCommits()
        case 62..<78 where shard.committed > shard.checkpointed: try writeCheckpoint(of: shard)
        case 78..<83 where shard.checkpointed > 0:
            seen.insert("trim")
            try file.write(batch { $0.trim(shard.group, before: file.active(shard.group).base.index.next) })
        case 83..<86:
            seen.insert("kill")
            file.connection.close()
            file.lock.release()
            try noteCases()
            try #require(try difference() == nil)
            try open()
        case 86..<93: for _ in 0..<3 { _ = try file.step(.checkpoint, rows: 4) }
        default: for _ in 0..<3 { _ = try file.reclaim() }
        }
    }

    private func append(to shard: BalanceShard) throws {
        var accounts = shard.history.last?.accounts ?? [:]
        // Both kinds have the same IDs.
        let id = "e\(shard.descriptor.number % 2)-\(random(0...5))"
        var account = accounts[id] ?? Account()
        var record = EntryRecord.increment(id, account.revision + 1)
        if !account.events.isEmpty, random(0...4) == 0 {
            // The expiry of a counter is an erasure, too.
            seen.insert("erasure")
            account = Account(revision: account.revision + 1)
            (record.entity, record.events) = ([], Array("[]".utf8))
            let (name, index) = (Array(id.utf8), shard.log.last.index.next)
            shard.erasures.append(
                Scrub(
                    entity: name, hash: Erasure.hash(name, .zero), pepper: .zero, revision: account.revision,
                    index: index, entries: [], first: index))
        } else {
            let events = (0...random(0...2)).map { _ in
                account.change(isLedger: shard.descriptor.kind == "ledger", &generator)
            }
            if events.contains(where: { $0.contains("expired") }) { seen.insert("expired") }
            record.events = Array("[\(events.joined(separator: ","))]".utf8)
        }
        accounts[id] = account
        let entry = shard.log.record(record)
        shard.history.append((entry, accounts))
        try file.write(batch { $0.append(shard.group, [entry]) })
    }

    private func writeCheckpoint(of shard: BalanceShard) throws {
        shard.checkpointed = max(shard.checkpointed + 1, shard.committed - random(0...2))
        let (entry, accounts) = shard.history[shard.checkpointed - 1]
        var (point, state) = checkpoint(entry)
        for (id, account) in accounts.sorted(by: { $0.key < $1.key }) where !account.events.isEmpty {
            var stored = StoredState(revision: account.revision, state: Array(account.state.utf8))
            if random(0...7) == 0 {
                seen.insert("unapplied")
                stored = StoredState(
                    revision: account.revision - UInt64(account.events.count), state: Array("{}".utf8),
                    unapplied: Array("[\(account.events.joined(separator: ","))]".utf8))
            }
            state.entities.append(EntityRow(entity: Array(id.utf8), stored: stored))
        }
        // A kill may have dropped the previous checkpoint.
        let base = file.active(shard.group).base.index
        state.scrubs = shard.erasures.filter { $0.index > base && $0.index <= entry.index }
        if random(0...1) == 0 {
            slicingNumber += 1
            state.slicingNumber = slicingNumber
        }
        try file.write(batch { $0.checkpoint(shard.group, at: point, state) })
    }

    // MARK: Comparing

    private func rows(_ query: String) throws -> [String] {
        let row = try statements[query] ?? reader.prepare(query)
        statements[query] = row
        defer { row.reset() }
        var rows: [String] = []
        while try row.step() {
            let columns = 0..<sqlite3_column_count(row.handle)
            rows.append(columns.map { "\(sqlite3_column_type(row.handle, $0)):\(row.text($0))" }.joined(separator: "|"))
        }
        return rows.sorted()
    }

    func noteCases() throws {
        if try !rows("SELECT 1 FROM staged_checkpoints WHERE is_complete").isEmpty { seen.insert("staged") }
        let current = """
            SELECT 1 FROM internal_states JOIN entity_states USING (kind, entity)
            WHERE is_current AND entries_behind > 0
            """
        if try !rows(current).isEmpty { seen.insert("current beside changed") }
    }

    /// Over the checkpoints' states. Some of those are quarantined, so the expressions read no field.
    func compareAggregates(_ number: Int) throws {
        let lists = try JournalReader(directory: folder.path)
        defer { lists.close() }
        let condition = ["id GLOB 'e1-*'", "id LIKE 'E0-%' AND revision > 1", "id GLOB '*[1-4]'"][number % 3]
        let key = ["substr(id, 1, instr(id, '-'))", "revision % 3", "substr(id, -1)"][number / 3 % 3]
        var grouping = Grouping()
        for shard in shards {
            var selection = EntitySelection([.condition: condition], as: .groups(by: key, sum: "revision"), limit: 1)
            while true {
                let page = try lists.entities(shard.group, selection, changed: []).get()
                for group in page.groups ?? [] { grouping.add(group.aggregate, to: group.key) }
                guard let next = page.next else { break }
                selection.after = Array(next.utf8)
            }
        }
        let found = grouping.sorted.map { group -> JSONValue in
            [group.key, .integer(Int64(group.aggregate.count)), .integer(Int64(group.aggregate.sum))]
        }
        let row = try reader.prepare(
            """
            SELECT json_array(\(key), count(*), sum(revision)) FROM (SELECT entity AS id, revision FROM entity_states)
            WHERE \(condition) GROUP BY \(key) ORDER BY \(key)
            """)
        var expected: [JSONValue] = []
        while try row.step() { expected.append(try JSONValue.parse(row.bytes(0))) }
        if !expected.isEmpty { seen.insert("aggregate") }
        #expect(found == expected, "\(condition), by \(key)")
    }

    /// The first query whose rows or types differ; nil if there is none.
    func difference() throws -> String? {
        for view in ["counters", "ledgers", "ledger_holds", "ledger_balances"] {
            for source in [view, view + " WHERE entity = 'e1-1'"] {
                let columns = try rows("SELECT group_concat(name) FROM pragma_table_info('old_\(view)')")[0].dropFirst(
                    2)
                let (new, old) = (try rows("SELECT \(columns) FROM " + source), try rows("SELECT * FROM old_" + source))
                if new != old { return "\(source): \(new) instead of \(old)" }
            }
        }
        return nil
    }
}
