import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastNode
@testable import HoldfastPostgreSQL

extension PostgreSQLProjection {
    fileprivate static let sums = PostgreSQLProjection("sums", makeTables: makeTables).following(
        Counter.self, erased: .keepRows, apply: add)

    fileprivate static let makeTables: @Sendable (PostgreSQLDatabase) throws -> Void = {
        try $0.execute("CREATE TABLE sums(id text PRIMARY KEY, sum bigint NOT NULL)")
    }

    fileprivate static func add(_ change: Change<Counter>, _ database: PostgreSQLDatabase) throws {
        guard case .incremented(let amount) = change.event else { return }
        try database.execute(
            "INSERT INTO sums AS old VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET sum = old.sum + $2", change.id,
            amount)
    }
}

extension PostgreSQLDatabase {
    fileprivate func sums() throws -> [String: Int64] {
        try rows("SELECT id, sum FROM sums").reduce(into: [:]) { $0[$1["id"] ?? ""] = $1["sum"] }
    }
}

/// Read models in a PostgreSQL server, if one is installed: `apt-get install postgresql`.
@Suite(
    .queued,
    .endsIfHung, .enabled(if: PostgreSQLServer.programs != nil, "not installed: postgresql"))
struct PostgreSQLTests {
    let folder: TestFolder
    let server: PostgreSQLServer

    init() async throws {
        folder = try TestFolder()
        server = try PostgreSQLServer()
        for _ in 0..<500 {
            if let connection = try? await stranger() {
                connection.close()
                return
            }
            try await Task.sleep(for: .milliseconds(20))
        }
        Issue.record("PostgreSQL does not start")
    }

    /// Ends the server and starts it again.
    private func restart() async throws {
        server.kill()
        try server.start()
        try await wait("the server is there again") { (try? await stranger())?.close() != nil }
    }

    private func open(_ schema: String = "sums", _ projection: PostgreSQLProjection = .sums) async throws -> SchemaStore
    {
        try #require(try await SchemaStore.open(schema, at: server.address, for: projection, isExclusive: false))
    }

    /// A separate connection.
    private func stranger() async throws -> PostgreSQLConnection {
        try await PostgreSQLConnection.open(server.address, schema: "public")
    }

    // MARK: Without a cluster

    @Test func `each change counts once, whatever statement the connection is lost at`() async throws {
        let feed = MadeUpFeed(batches: 6)
        let calls = Mutex(0)
        let losses = Mutex(0)
        let fragile = PostgreSQLProjection("sums", makeTables: PostgreSQLProjection.makeTables).following(
            Counter.self, erased: .keepRows
        ) {
            change, database in
            try PostgreSQLProjection.add(change, database)
            // A prime number, so that over all attempts every place is reached.
            let call = calls.withLock { count in
                count += 1
                return count
            }
            if call.isMultiple(of: 17) {
                losses.withLock { $0 += 1 }
                try database.execute("SELECT pg_terminate_backend(pg_backend_pid())")
            }
        }
        while true {
            let store = try await open("sums", fragile)
            defer { store.close() }
            do {
                try await feed.write(into: store, by: fragile.sources[0])
                let sums = try await store.connection.run { try $0.sums() }
                #expect(sums == feed.sums)
                break
            } catch let error as PostgreSQLError { #expect(error.isOfServer, "\(error)") }
        }
        #expect(losses.withLock { $0 } > 3)
    }

    @Test func `a change that PostgreSQL refuses stops its shard, and no other one`() async throws {
        let feed = MadeUpFeed(batches: 2)
        // The error is found when the answer is read, long after the call.
        let strict = PostgreSQLProjection("sums") { database in
            try database.execute(
                "CREATE TABLE sums(id text PRIMARY KEY, sum bigint NOT NULL CHECK (id <> 'e11' OR sum < 4))")
        }
        .following(Counter.self, erased: .keepRows, apply: PostgreSQLProjection.add)
        let store = try await open("sums", strict)
        _ = try await store.position(of: "counter", from: feed.beginning)
        let (start, batch) = feed.batches[0]
        let written = try await store.write(batch, from: start, by: strict.sources[0], retried: [])
        #expect(written.stopped.keys.sorted() == [1])
        #expect(written.stopped[1]?.item.event.revision == 3)
        #expect(written.stopped[1]?.error.contains("23514") == true)
        #expect(try await store.connection.run { try $0.sums() } == ["e01": 6, "e11": 3, "e21": 6])
        #expect(try await store.stoppedShards(of: "counter") == [1])

        try await store.connection.run { try $0.execute("UPDATE holdfast_stopped SET skip = true") }
        var rest = batch
        rest.events = batch.events.filter { $0.shard == 1 && $0.event.revision >= 3 }
        let again = try await store.write(rest, from: written.position, by: strict.sources[0], retried: [1])
        #expect(again.stopped[1]?.item.event.revision == 4, "the next one is too much as well")
        store.close()
    }

    /// What a projection's code does with an error of PostgreSQL.
    enum Care: CaseIterable {
        case none, savepoint
    }

    @Test(arguments: Care.allCases)
    func `an error that a change's code has caught stops its shard, unless it goes back to a savepoint`(care: Care)
        async throws
    {
        let feed = MadeUpFeed(batches: 1)
        let caught = Mutex<[String]>([])
        let careless = PostgreSQLProjection("sums", makeTables: PostgreSQLProjection.makeTables).following(
            Counter.self, erased: .keepRows
        ) { change, database in
            try PostgreSQLProjection.add(change, database)
            guard change.id == "e11", change.revision == 3 else { return }
            if care == .savepoint { try database.execute("SAVEPOINT before") }
            do {
                _ = try database.rows("INSERT INTO sums VALUES ($1, 0) RETURNING id", change.id)
            } catch let error as PostgreSQLError {
                caught.withLock { $0.append(error.code) }
                if care == .savepoint { try database.execute("ROLLBACK TO before") }
            }
        }
        let store = try await open("sums", careless)
        _ = try await store.position(of: "counter", from: feed.beginning)
        let (start, batch) = feed.batches[0]
        let written = try await store.write(batch, from: start, by: careless.sources[0], retried: [])
        #expect(caught.withLock { $0 } == ["23505"])
        #expect(written.stopped.keys.sorted() == (care == .savepoint ? [] : [1]))
        if care == .none {
            #expect(written.stopped[1]?.item.event.revision == 3)
            #expect(written.stopped[1]?.error.contains("23505") == true)
        }
        // What the store says is what is there.
        #expect(try await store.position(of: "counter", from: feed.beginning) == written.position)
        #expect(
            try await store.connection.run { try $0.sums() } == ["e01": 6, "e11": care == .savepoint ? 6 : 3, "e21": 6])
        store.close()
    }

    @Test func `an error that the code for the tables has caught is still reported`() async throws {
        let careless = PostgreSQLProjection("sums") { database in
            try PostgreSQLProjection.makeTables(database)
            try? database.execute("CREATE EXTENSION no_such_thing")
        }
        .following(Counter.self, erased: .keepRows, apply: PostgreSQLProjection.add)
        let error = await #expect(throws: PostgreSQLError.self) { try await open("sums", careless) }
        #expect(error?.message.contains("no_such_thing") == true, "\(error as Any)")
        // Who reads may do without.
        let reader = SchemaReader(schema: "sums", address: server.address)
        #expect(try await reader.read { (try? $0.sums()) ?? [:] } == [:])
    }

    @Test func `time limits for other people's statements do not end a change`() async throws {
        let admin = try await stranger()
        for name in ["statement_timeout", "idle_in_transaction_session_timeout", "idle_session_timeout"] {
            try await admin.run { try $0.execute("ALTER ROLE tests SET \(name) = '200ms'") }
        }
        admin.close()
        let feed = MadeUpFeed(batches: 1)
        let slow = PostgreSQLProjection("sums", makeTables: PostgreSQLProjection.makeTables).following(
            Counter.self, erased: .keepRows
        ) {
            change, database in
            try PostgreSQLProjection.add(change, database)
            guard change.id == "e11", change.revision == 1 else { return }
            _ = try database.rows("SELECT pg_sleep(0.3)")
            Thread.sleep(forTimeInterval: 0.3)
        }
        let store = try await open("sums", slow)
        let reader = SchemaReader(schema: "sums", address: server.address)
        /// The limits do apply to readers, so the server ends a read that a busy machine delays.
        func expectSums(_ wanted: [String: Int64]) async throws {
            try await wait("a read within the limits") {
                do {
                    let sums = try await reader.read { try $0.sums() }
                    #expect(sums == wanted)
                    return true
                } catch {
                    let text = "\(error)"
                    guard text.contains("statement timeout") || text.contains("idle-in-transaction") else {
                        throw error
                    }
                    return false
                }
            }
        }
        try await expectSums([:])
        try await feed.write(into: store, by: slow.sources[0])
        // This connection the server has ended meanwhile.
        try await expectSums(feed.sums)
        await #expect(throws: PostgreSQLError.self) { try await reader.read { try $0.rows("SELECT pg_sleep(1)") } }
        store.close()
    }

    @Test func `readers do not notice a restart of the server`() async throws {
        try await open().close()
        let reader = SchemaReader(schema: "sums", address: server.address)
        #expect(try await reader.read { try $0.sums() } == [:])
        try await restart()
        #expect(try await reader.read { try $0.sums() } == [:])
    }

    /// Of a statement that runs, nothing is on the way: only such questions tell that the server's machine has vanished.
    @Test func `a connection sends keepalives early, unless its address sets them`() async throws {
        let port = try freePort()
        server.kill()
        try server.start(port: port)
        let address = "\(server.address) port=\(port)".replacing(/host=\S+/, with: "host=127.0.0.1")
        for (more, expected) in [("", 5), (" keepalives_idle=77", 77)] {
            var connection: PostgreSQLConnection?
            try await wait("the server is there") {
                connection = try? await PostgreSQLConnection.open(address + more, schema: "public")
                return connection != nil
            }
            #expect(idleSeconds(ofConnectionsTo: port) == [Int32(expected)])
            connection?.close()
            try await wait("it is closed") { idleSeconds(ofConnectionsTo: port).isEmpty }
        }
    }

    #if canImport(Darwin)
        private static let (idleOption, streamType) = (TCP_KEEPALIVE, SOCK_STREAM)
    #else
        private static let (idleOption, streamType) = (TCP_KEEPIDLE, Int32(SOCK_STREAM.rawValue))
    #endif

    /// After how long the system asks a silent peer of this process's connections whether it is there.
    private func idleSeconds(ofConnectionsTo port: Int) -> [Int32] {
        (3..<1_024).compactMap { (file: Int32) -> Int32? in
            var peer = sockaddr_in()
            var length = socklen_t(MemoryLayout<sockaddr_in>.size)
            let result = withUnsafeMutableBytes(of: &peer) {
                getpeername(file, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), &length)
            }
            guard result == 0, peer.sin_family == sa_family_t(AF_INET), Int(UInt16(bigEndian: peer.sin_port)) == port
            else { return nil }
            var (isOn, idle, size) = (Int32(0), Int32(0), socklen_t(MemoryLayout<Int32>.size))
            getsockopt(file, SOL_SOCKET, SO_KEEPALIVE, &isOn, &size)
            getsockopt(file, Int32(IPPROTO_TCP), Self.idleOption, &idle, &size)
            return isOn == 0 ? 0 : idle
        }
    }

    private func freePort() throws -> Int {
        let file = socket(AF_INET, Self.streamType, 0)
        defer { close(file) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = in_addr_t(0x7F00_0001).bigEndian
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let result = withUnsafeMutableBytes(of: &address) { bytes in
            let place = bytes.baseAddress?.assumingMemoryBound(to: sockaddr.self)
            return bind(file, place, length) == 0 ? getsockname(file, place, &length) : -1
        }
        try #require(result == 0)
        return Int(UInt16(bigEndian: address.sin_port))
    }

    @Test func `of two writers with one position only one moves it, and a foreign schema is left alone`() async throws {
        let feed = MadeUpFeed(batches: 2)
        let (one, two) = (try await open(), try await open())
        _ = try await one.position(of: "counter", from: feed.beginning)
        let (start, batch) = feed.batches[0]
        let source = PostgreSQLProjection.sums.sources[0]
        _ = try await one.write(batch, from: start, by: source, retried: [])
        await #expect(throws: ModelFault.overtaken) {
            try await two.write(batch, from: start, by: source, retried: [])
        }
        try await feed.write(into: two, by: source)
        #expect(try await one.connection.run { try $0.sums() } == feed.sums)

        try await one.connection.run { try $0.execute("CREATE SCHEMA theirs; CREATE TABLE theirs.things(x int)") }
        await #expect(throws: ModelFault.foreign("the schema theirs")) { try await open("theirs") }
        one.close()
        two.close()
    }

    @Test func `values come back as they were written`() async throws {
        let store = try await open()
        let date = Date(timeIntervalSince1970: 1_797_845_679.25)
        let (id, bytes) = (UUID(), Data([0, 1, 254, 255]))
        let row = try await store.connection.run { database in
            try database.rows(
                """
                SELECT $1::timestamptz AS date, $2::uuid AS id, $3::bytea AS bytes, $4::numeric AS price, $5::boolean AS flag,
                $6::float8 AS ratio, $7::text AS text, $8::bigint AS nothing, $9::timestamptz AS early
                """, date, id, bytes, Decimal(string: "12.345"), true, 0.1 + 0.2, "a'\\\"\n€", Int?.none,
                Date(timeIntervalSince1970: -0.5))
        }.first
        #expect(row?["date"] == date && row?["id"] == id && row?["bytes"] == bytes && row?["flag"] == true)
        #expect(row?["price"] == Decimal(string: "12.345") && row?["ratio"] == 0.1 + 0.2 && row?["text"] == "a'\\\"\n€")
        #expect(row?["early"] == Date(timeIntervalSince1970: -0.5))
        #expect(row?["nothing"] == Int?.none && row?["missing"] == Int?.none)
        await #expect(throws: PostgreSQLError.self) {
            try await store.connection.run { try $0.execute("SELECT $1", "\0") }
        }
        store.close()
    }

    // MARK: With a node

    @Test func `a server that is killed in the middle loses nothing and counts nothing twice`() async throws {
        try await folder.withNode { node, counters in
            let model = try PostgreSQLReadModel(.sums, in: server.address, of: node)
            try await running(model) {
                var expected: [String: Int64] = [:]
                for round in 0..<3 {
                    try await withThrowingTaskGroup(of: Void.self) { group in
                        for number in 0..<200 {
                            let id = "c\(number % 20)"
                            expected[id, default: 0] += Int64(round + 1)
                            group.addTask { _ = try await counters[id].send(Counter.Increment(by: Int64(round + 1))) }
                        }
                        if round > 0 { server.kill() }
                        try await group.waitForAll()
                    }
                    if round > 0 { try server.start() }
                }
                let receipt = try await counters["last"].send(Counter.Increment(by: 1))
                expected["last"] = 1
                try await model.wait(for: receipt, timeout: .seconds(30))
                try await wait("all is there") { (try? await model.read { try $0.sums() }) == expected }
            }
        }
    }

    @Test func `one of two processes writes, and the other one takes over`() async throws {
        try await folder.withNode { node, counters in
            let (first, second) = (
                try PostgreSQLReadModel(.sums, in: server.address, of: node),
                try PostgreSQLReadModel(.sums, in: server.address, of: node)
            )
            try await running(second) {
                try await running(first) {
                    try await second.wait(for: try await counters["a"].send(Counter.Increment(by: 1)))
                }
                try await second.wait(for: try await counters["a"].send(Counter.Increment(by: 2)))
            }
            #expect(try await first.read { try $0.sums() } == ["a": 3])
        }
    }

    @Test func `a new version rebuilds the rows and keeps their grants, unless other objects depend on them`()
        async throws
    {
        try await folder.withNode { node, counters in
            let model = try PostgreSQLReadModel(.sums, in: server.address, of: node)
            for number in 0..<50 { _ = try await counters["c\(number)"].send(Counter.Increment(by: 1)) }
            let receipt = try await counters["c0"].send(Counter.Increment(by: 1))
            try await running(model) { try await model.wait(for: receipt) }
            let admin = try await stranger()
            try await admin.run { database in
                try database.execute(
                    """
                    CREATE ROLE reader; GRANT USAGE ON SCHEMA sums TO reader; GRANT SELECT ON sums.sums TO reader, PUBLIC;
                    CREATE VIEW overview AS SELECT count(*) FROM sums.sums
                    """)
            }
            let doubled = PostgreSQLProjection("sums", version: 2, makeTables: PostgreSQLProjection.makeTables)
                .following(Counter.self, erased: .keepRows) { change, database in
                    try PostgreSQLProjection.add(change, database)
                    try PostgreSQLProjection.add(change, database)
                }
            let log = Log()
            let next = try PostgreSQLReadModel(doubled, in: server.address, of: node, logger: log.logger)
            try await running(next) {
                try await wait("the log names who is in the way") { log.errors.contains { $0.contains("overview") } }
                #expect(try await next.read { try $0.sums()["c0"] } == 2)
                try await admin.run { try $0.execute("DROP VIEW overview") }
                try await wait("the new rows are there") { (try? await next.read { try $0.sums()["c0"] }) == 4 }
                try await next.wait(for: try await counters["c1"].send(Counter.Increment(by: 1)))
                #expect(try await next.read { try $0.sums()["c1"] } == 4)
            }
            let sum: Int64? = try await admin.run { database in
                try database.execute("SET ROLE reader")
                return try database.rows("SELECT sum(sum)::bigint AS sum FROM sums.sums").first?["sum"]
            }
            #expect(sum == 104)
            admin.close()
        }
    }

    @Test func `an operator sees where a shard is blocked, and a dropped schema is rebuilt`() async throws {
        let all = PostgreSQLReadModels([Self.fragile], in: server.address)
        try await folder.withNode { node, counters in
            #expect(try await all.standings().map(\.version) == [nil])
            #expect(try await all.standings().map(\.problem) == [nil])
            let model = try PostgreSQLReadModel(Self.fragile, in: server.address, of: node)
            try await running(model) {
                for amount in 1...3 { _ = try await counters["a"].send(Counter.Increment(by: Int64(amount))) }
                try await wait("it is shown") { try await all.standings().first?.stops.map(\.id) == ["a"] }
                #expect(try await all.skip("sums").map(\.revision) == [2])
                try await wait("what follows is counted") { try await model.read { try $0.sums()["a"] } == 4 }
                #expect(try await all.standings().first?.stops == [])

                // A rebuild meets the event again.
                try await all.rebuild("sums")
                try await wait("the rebuild waits") { try await all.standings().first?.stops.map(\.id) == ["a"] }
                #expect(try await all.skip("sums").map(\.revision) == [2])
                try await wait("the rebuild ends") { try await all.standings().first?.isRebuilding == false }

                let admin = try await stranger()
                try await admin.run { try $0.execute("DROP SCHEMA sums CASCADE") }
                admin.close()
                try await wait("it waits again") { try await all.standings().first?.stops.map(\.id) == ["a"] }
                #expect(try await model.read { try $0.sums() } == ["a": 1])
            }
        }
    }

    private struct Broken: Error {}

    private static let fragile = PostgreSQLProjection("sums", makeTables: PostgreSQLProjection.makeTables).following(
        Counter.self, erased: .keepRows
    ) { change, database in
        if change.id == "a", change.revision == 2 { throw Broken() }
        try PostgreSQLProjection.add(change, database)
    }

    @Test func `rows of an erased entity are deleted`() async throws {
        let sums = PostgreSQLProjection("sums", makeTables: PostgreSQLProjection.makeTables).following(
            Counter.self, erased: { try $0.deleteRows(of: "sums", in: $1) }, apply: PostgreSQLProjection.add)
        try await folder.withNode { node, counters in
            let model = try PostgreSQLReadModel(sums, in: server.address, of: node)
            try await running(model) {
                for id in ["alice", "bob"] { _ = try await counters[id].send(Counter.Increment(by: 5)) }
                _ = try await counters["alice"].erase()
                try await wait("she is gone") { (try? await model.read { try $0.sums() }) == ["bob": 5] }
            }
        }
    }

    @Test func `an empty projection is refused, and an unreachable server is logged`() async throws {
        try await folder.withNode { node, _ in
            #expect(throws: Failure.self) {
                try PostgreSQLReadModel(PostgreSQLProjection("x") { _ in }, in: "", of: node)
            }
            let log = Log()
            let model = try PostgreSQLReadModel(.sums, in: "host=/nowhere", of: node, logger: log.logger)
            try await running(model) {
                try await wait("the log says it") { log.errors.contains { $0.contains("/nowhere") } }
            }
        }
    }
}
