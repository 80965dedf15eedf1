import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastProtocol
import Logging
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastNode
@testable import HoldfastReadModels

/// Read models and a complete node in this process.
@Suite(.queued, .endsIfHung) struct ReadModelTests {
    let folder: TestFolder

    init() throws { folder = try TestFolder() }

    private var models: String { folder.path + "/models" }

    @Test func `a caller that waits for its receipt reads its own write`() async throws {
        try await folder.withNode { node, counters in
            let model = try ReadModel(.sums, in: models, of: node)
            try await running(model) {
                for amount in 1...20 {
                    let receipt = try await counters["c\(amount % 3)"].send(Counter.Increment(by: Int64(amount)))
                    try await model.wait(for: receipt)
                    let sum = try await model.read {
                        try Int64.fetchOne($0, sql: "SELECT sum FROM sums WHERE id = ?", arguments: ["c\(amount % 3)"])
                    }
                    #expect(sum == receipt.reply)
                }
            }
            // No read model is running.
            let receipt = try await counters["c0"].send(Counter.Increment(by: 1))
            let failure = await #expect(throws: Failure.self) {
                try await model.wait(for: receipt, timeout: .milliseconds(300))
            }
            #expect(failure?.code == .timedOut)
        }
    }

    @Test func `one of two processes writes, and the other one takes over`() async throws {
        try await folder.withNode { node, counters in
            let (first, second) = (
                try ReadModel(.sums, in: models, of: node), try ReadModel(.sums, in: models, of: node)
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

    @Test func `rows of an erased entity are deleted, and rows of its reused id stay`() async throws {
        let sums = Projection("forgetful") { database in
            try database.execute(sql: "CREATE TABLE sums(id TEXT PRIMARY KEY, sum INTEGER NOT NULL)")
        }
        .following(Counter.self, erased: { try $0.deleteRows(of: "sums", in: $1) }) { change, database in
            guard case .incremented(let amount) = change.event else { return }
            try database.execute(
                sql: "INSERT INTO sums VALUES (?1, ?2) ON CONFLICT DO UPDATE SET sum = sum + ?2",
                arguments: [change.id, amount])
        }
        try await folder.withNode { node, counters in
            let model = try ReadModel(sums, in: models, of: node)
            try await running(model) {
                for id in ["alice", "bob"] {
                    try await model.wait(for: try await counters[id].send(Counter.Increment(by: 5)))
                }
                _ = try await counters["alice"].erase()
                try await wait("alice is forgotten") { try await model.read { try $0.sums() } == ["bob": 5] }
                try await model.wait(for: try await counters["alice"].send(Counter.Increment(by: 2)))
                #expect(try await model.read { try $0.sums() } == ["alice": 2, "bob": 5])
            }
            // A rebuild gives the same rows.
            let again = try ReadModel(sums, in: models + "2", of: node)
            try await running(again) {
                try await again.wait(for: try await counters["bob"].send(Counter.Increment(by: 1)))
                try await wait("all is there") { try await again.read { try $0.sums() } == ["alice": 2, "bob": 6] }
            }
            // Tests that others can see it, too.
            let questions = try await node.questions(about: "counter")
            let plain = try await questions.feed(.oldest, limit: 100, isFresh: true).events
            #expect(!plain.contains { $0.event.entity.isEmpty })
            let all = try await questions.feed(.oldest, types: [FeedEvent.erased], limit: 100, isFresh: true).events
            #expect(all.count == plain.count + 1)
            let notice = try #require(all.first { $0.event.entity.isEmpty })
            let erased = try ErasedID(notice, shards: questions.shards)
            #expect(erased.matches("alice") && !erased.matches("bob"))
            // After the shards are doubled, two report it.
            let heirs = try [notice.shard, notice.shard + questions.shards].map { shard in
                try ErasedID(FeedItem(shard: shard, event: notice.event), shards: 2 * questions.shards)
            }
            #expect(heirs.count { $0.matches("alice") } == 1)
        }
    }

    @Test func `a file that is deleted is rebuilt`() async throws {
        try await folder.withNode { node, counters in
            let model = try ReadModel(.sums, in: models, of: node)
            try await running(model) {
                let receipt = try await counters["a"].send(Counter.Increment(by: 5))
                try await model.wait(for: receipt)
                try FileManager.default.removeItem(atPath: model.path)
                try await wait("there is a file") { FileManager.default.fileExists(atPath: model.path) }
                try await model.wait(for: receipt)
                #expect(try await model.read { try $0.sums() } == ["a": 5])
            }
        }
    }

    @Test func `a new version of the projection rebuilds the rows, and swaps them in when complete`()
        async throws
    {
        try await folder.withNode { node, counters in
            let model = try ReadModel(.sums, in: models, of: node)
            for number in 0..<50 { _ = try await counters["c\(number)"].send(Counter.Increment(by: 1)) }
            let receipt = try await counters["c0"].send(Counter.Increment(by: 1))
            try await running(model) { try await model.wait(for: receipt) }

            let mayGoOn = Mutex(false)
            let doubled = Projection("sums", version: 2, makeTables: Projection.sums.makeTables).following(
                Counter.self, erased: .keepRows
            ) { change, database in
                try Projection.add(change, database)
                try Projection.add(change, database)
                if change.id == "c0", !mayGoOn.withLock({ $0 }) { throw DatabaseError(resultCode: .SQLITE_BUSY) }
            }
            let next = try ReadModel(doubled, in: models, of: node)
            // Another connection has had the file open all the time.
            let reader = try DatabaseQueue(path: model.path)
            try await running(next) {
                try await wait("the new rows are being made") {
                    FileManager.default.fileExists(atPath: model.path + ".rebuild")
                }
                #expect(try await reader.read { try $0.sums()["c0"] } == 2)
                mayGoOn.withLock { $0 = true }
                try await wait("the new rows are there") { try await reader.read { try $0.sums()["c0"] } == 4 }
                #expect(try await reader.read { try $0.sums().values.reduce(0, +) } == 102)
                try await next.wait(for: try await counters["c1"].send(Counter.Increment(by: 1)))
                #expect(try await reader.read { try $0.sums()["c1"] } == 4)
            }
            #expect(!FileManager.default.fileExists(atPath: model.path + ".rebuild"))
        }
    }

    @Test func `rows of another history are left alone, and the log says what to do`() async throws {
        try await folder.withNode { node, counters in
            let model = try ReadModel(.sums, in: models, of: node)
            try await running(model) {
                try await model.wait(for: try await counters["b"].send(Counter.Increment(by: 1)))
            }
            try await running(model) {
                for _ in 0..<4 { try await model.wait(for: try await counters["a"].send(Counter.Increment(by: 1))) }
            }
        }
        try await folder.withNode("b") { node, counters in
            let log = Log()
            let model = try ReadModel(.sums, in: models, of: node, logger: log.logger)
            try await running(model) {
                let receipt = try await counters["b"].send(Counter.Increment(by: 7))
                try await wait("it is in the log") {
                    log.lines.contains { $0.contains("of another history") && $0.contains("or delete \(model.path)") }
                }
                #expect(try await model.read { try $0.sums() } == ["a": 4, "b": 1])
                // Its position is further, but belongs to another history.
                await #expect(throws: Failure.self) { try await model.wait(for: receipt, timeout: .milliseconds(300)) }
                try await ReadModels([.sums], in: models).rebuild("sums")
                try await model.wait(for: receipt)
                #expect(try await model.read { try $0.sums() } == ["b": 7])
            }
        }
    }

    private struct Broken: Error {}

    @Test func `an operator sees where a shard is blocked, and can skip the change or rebuild the rows`()
        async throws
    {
        try await folder.withNode { node, counters in
            let isMended = Mutex(false)
            let fragile = Projection("sums", makeTables: Projection.sums.makeTables).following(
                Counter.self, erased: .keepRows
            ) {
                change, database in
                if change.id == "a", change.revision == 2, !isMended.withLock({ $0 }) { throw Broken() }
                try Projection.add(change, database)
            }
            let all = ReadModels([fragile], in: models)
            #expect(try await all.standings().map(\.version) == [nil])
            await #expect(throws: Failure.self) { try await all.rebuild("sums") }
            let log = Log()
            let model = try ReadModel(fragile, in: models, of: node, logger: log.logger)
            try await running(model) {
                for amount in 1...3 { _ = try await counters["a"].send(Counter.Increment(by: Int64(amount))) }
                try await wait("it is shown") { try await all.standings().first?.stops.map(\.id) == ["a"] }
                #expect(try await all.standings().first?.stops.first?.revision == 2)
                // Other shards continue: ten counters are not all in the same one.
                for number in 0..<10 { _ = try await counters["c\(number)"].send(Counter.Increment(by: 1)) }
                try await wait("others are counted") { try await model.read { try $0.sums().count } > 3 }
                #expect(try await model.read { try $0.sums()["a"] } == 1)
                try await wait("the lag is measured") { await node.measurements()?.readers.first?.entries ?? 0 >= 2 }
                try await wait("it is a problem") {
                    await node.concerns().first?.hasPrefix("read-model-stopped") == true
                }

                #expect(try await all.skip("sums").map(\.revision) == [2])
                try await wait("what follows is counted") { try await model.read { try $0.sums()["a"] } == 4 }
                #expect(try await all.standings().first?.stops == [])
                #expect(log.lines.filter { $0.contains("cannot be applied") }.count == 1, "said once: \(log.lines)")
                try await wait("the problem ends") { await node.concerns().isEmpty }

                // A rebuild meets the event again.
                try await all.rebuild("sums")
                try await wait("the rebuild waits") { try await all.standings().first?.stops.map(\.id) == ["a"] }
                #expect(try await all.skip("sums").map(\.revision) == [2])
                try await wait("the rebuild ends") { try await all.standings().first?.isRebuilding == false }
                #expect(try await model.read { try $0.sums()["a"] } == 4)

                isMended.withLock { $0 = true }
                try await all.rebuild("sums")
                try await wait("the rows are new") { try await model.read { try $0.sums()["a"] } == 6 }
                #expect(try await all.standings().first?.isRebuilding == false)
                #expect(try await model.read { try $0.sums().values.reduce(0, +) } == 16)
            }
        }
    }

    private struct Crane: Entity {
        static let kind = "crane"
        static let commands: Commands<Self> = ["lift": Lift.self]
        enum Event: Codable, Sendable { case lifted }
        mutating func apply(_ event: Event) {}
        struct Lift: Command {
            func decide(_: Crane) -> Decision<Event, Done> { Decision(.lifted, .lifted, .lifted) }
        }
    }

    @Test func `two failing events of one command can both be skipped`() async throws {
        try await folder.withNode { node, _ in
            let receipt = try await node.entities(Crane.self, shards: 1)["a"].send(Crane.Lift())
            let lifts = Projection("lifts") { try $0.execute(sql: "CREATE TABLE lifts(revision INTEGER)") }
                .following(Crane.self, erased: .keepRows) { change, database in
                    guard change.revision == 3 else { throw Broken() }
                    try database.execute(sql: "INSERT INTO lifts VALUES (?)", arguments: [change.revision])
                }
            let all = ReadModels([lifts], in: models)
            let model = try ReadModel(lifts, in: models, of: node, logger: Log().logger)
            try await running(model) {
                for revision: Int64 in 1...2 {
                    try await wait("the stop") { try await all.standings().first?.stops.first?.revision == revision }
                    _ = try await all.skip("lifts")
                }
                try await model.wait(for: receipt, timeout: hangLimit)
                #expect(try await model.read { try Int.fetchAll($0, sql: "SELECT revision FROM lifts") } == [3])
            }
        }
    }

    private struct OldLamp: Entity {
        static let kind = "lamp"
        static let commands: Commands<Self> = [:]
        enum Event: Codable, Sendable { case lit }
        mutating func apply(_ event: Event) {}
    }

    private struct Lamp: Entity {
        static let kind = "lamp"
        static let version: UInt32 = 2
        static let commands: Commands<Self> = ["dim": Dim.self]
        enum Event: Codable, Sendable { case lit, dimmed }
        mutating func apply(_ event: Event) {}
        struct Dim: Command { func decide(_: Lamp) -> Decision<Event, Done> { Decision(.dimmed) } }
    }

    @Test func `an event of a newer version is no error, and waits for the newer program`() async throws {
        try await folder.withNode { node, _ in
            let receipt = try await node.entities(Lamp.self, shards: 1)["a"].send(Lamp.Dim())
            let (log, lamps) = (Log(), Projection("lamps") { _ in })
            let old = try ReadModel(
                lamps.following(OldLamp.self, erased: .keepRows) { _, _ in }, in: models, of: node, logger: log.logger)
            try await running(old) {
                try await wait("it waits") { !log.lines.isEmpty && node.monitor.models.withLock { !$0.isEmpty } }
                #expect(
                    log.lines == ["the read model waits at an event of a newer version until this program is upgraded"])
                #expect(node.monitor.models.withLock { $0.values.compactMap(\.error) }.isEmpty)
            }
            let new = try ReadModel(lamps.following(Lamp.self, erased: .keepRows) { _, _ in }, in: models, of: node)
            try await running(new) { try await new.wait(for: receipt) }
        }
    }

    @Test func `a projection that cannot be used is refused`() async throws {
        try await folder.withNode { node, _ in
            for flawed in [
                Projection("x") { _ in }, .sums.following(Counter.self, erased: .keepRows) { _, _ in },
                Projection("a/b") { _ in }.following(Counter.self, erased: .keepRows) { _, _ in },
            ] {
                #expect(throws: Failure.self) { try ReadModel(flawed, in: models, of: node) }
            }
        }
    }
}
