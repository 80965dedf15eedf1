import CHoldfastSQLite
import Foundation
import Holdfast
import HoldfastPostgreSQL
import HoldfastReadModels

/// How fast a read model is made of events that are there, against a bare loop of the same statements in the same
/// batches.
///
/// `ReadModelBench EVENTS [ADDRESS]`: one node in this process, 10 shards, 10,000 counters; with the address of a
/// PostgreSQL there as well. For tools/measure.
@main
struct ReadModelBench {
    static func main() async throws {
        let arguments = CommandLine.arguments.dropFirst()
        try await run(arguments.first.flatMap { Int($0) } ?? 1_000_000, arguments.dropFirst().first)
    }

    private static func run(_ count: Int, _ address: String?) async throws {
        let folder = NSTemporaryDirectory() + "/holdfast-read-model-bench-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder + "/node")
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration, kinds: [Counter.self])
        try await node.waitUntilReady()
        let counters = try await node.entities(Counter.self, shards: 10)
        try await fill(counters, count)

        var changes: [(id: String, amount: Int64)] = []
        changes.reserveCapacity(count)
        let feed = try await rate(of: count) {
            for try await change in counters.changes() {
                guard case .incremented(let amount) = change.event else { continue }
                changes.append((change.id, amount))
                if changes.count == count { break }
            }
        }
        let loop = try await rate(of: count) { try bareLoop(folder + "/bare.db", changes) }
        let model = try ReadModel(sums, in: folder, of: node)
        let kept = try await rate(of: count) {
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await model.run() }
                while (try? await model.read { try Int.fetchOne($0, sql: "SELECT sum(sum) FROM sums") }) != count {
                    try await Task.sleep(for: .milliseconds(20))
                }
                group.cancelAll()
            }
        }
        var elsewhere: Int?
        if let address {
            let model = try PostgreSQLReadModel(sumsElsewhere, in: address, of: node)
            elsewhere = try await rate(of: count) {
                try await withThrowingTaskGroup(of: Void.self) { group in
                    group.addTask { try await model.run() }
                    while (try? await model.read {
                        try $0.rows("SELECT sum(sum)::bigint AS sum FROM sums").first?["sum"]
                    }) != count {
                        try await Task.sleep(for: .milliseconds(20))
                    }
                    group.cancelAll()
                }
            }
        }
        await node.stop()
        print(
            "\(count) events: read from the feed \(feed)/s; kept in a read model \(kept)/s; a bare loop of its statements \(loop)/s"
        )
        if let elsewhere { print("kept in PostgreSQL \(elsewhere)/s") }
        print("of the bare loop: \((Double(kept) / Double(loop)).formatted(.number.precision(.fractionLength(2))))")
    }

    private static let upsert = "INSERT INTO sums VALUES (?, ?) ON CONFLICT DO UPDATE SET sum = sum + excluded.sum"
    private static let table = "CREATE TABLE sums(id TEXT PRIMARY KEY, sum INTEGER NOT NULL)"
    /// As many as a read model takes together.
    private static let batch = 8_192

    private static let sums = Projection("sums") { try $0.execute(sql: table) }.following(Counter.self) {
        change, database in
        guard case .incremented(let amount) = change.event else { return }
        try database.cachedStatement(sql: upsert).execute(arguments: [change.id, amount])
    }

    private static let sumsElsewhere = PostgreSQLProjection("sums") {
        try $0.execute("CREATE TABLE sums(id text PRIMARY KEY, sum bigint NOT NULL)")
    }
    .following(Counter.self) { change, database in
        guard case .incremented(let amount) = change.event else { return }
        try database.execute(
            "INSERT INTO sums AS old VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET sum = old.sum + $2", change.id,
            amount)
    }

    private static func rate(of count: Int, _ body: () async throws -> Void) async throws -> Int {
        let start = ContinuousClock.now
        try await body()
        return Int(Double(count) / ((ContinuousClock.now - start) / .seconds(1)))
    }

    private static func fill(_ counters: EntityCollection<Counter>, _ count: Int) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            let callers = 512
            for caller in 0..<callers {
                group.addTask {
                    for number in stride(from: caller, to: count, by: callers) {
                        try await counters["counter-\(number &* 7_919 % 10_000)"].send(Counter.Increment(by: 1))
                    }
                }
            }
            try await group.waitForAll()
        }
    }

    private struct SQLiteError: Error { var code: Int32 }

    private static func bareLoop(_ path: String, _ changes: [(id: String, amount: Int64)]) throws {
        var connection: OpaquePointer?
        func check(_ code: Int32) throws { if code != SQLITE_OK, code != SQLITE_DONE { throw SQLiteError(code: code) } }
        try check(sqlite3_open(path, &connection))
        defer { sqlite3_close(connection) }
        func run(_ sql: String) throws { try check(sqlite3_exec(connection, sql, nil, nil, nil)) }
        try run("PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; \(table)")
        var statement: OpaquePointer?
        try check(sqlite3_prepare_v2(connection, upsert, -1, &statement, nil))
        defer { sqlite3_finalize(statement) }
        let isTransient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        for start in stride(from: 0, to: changes.count, by: batch) {
            try run("BEGIN IMMEDIATE")
            for change in changes[start..<min(start + batch, changes.count)] {
                try check(sqlite3_bind_text(statement, 1, change.id, -1, isTransient))
                try check(sqlite3_bind_int64(statement, 2, change.amount))
                try check(sqlite3_step(statement))
                try check(sqlite3_reset(statement))
            }
            try run("COMMIT")
        }
    }
}
