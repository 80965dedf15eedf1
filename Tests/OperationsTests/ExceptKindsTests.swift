import Foundation
import HoldfastClient
import HoldfastEntities
import HoldfastJournal
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

/// Restores that take some kinds back in time, and keep the others as the backup has them.
@Suite(.queued, .endsIfHung) final class ExceptKindsTests: Sendable {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)")
        .path

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    private struct Running {
        var node: Node
        var counters: EntityCollection<Counter>
        var ledgers: EntityCollection<Ledger>

        func drain() async throws {
            let questions = try await node.questions(about: Ledger.kind, timeout: hangLimit)
            try await wait("an empty outbox") { try await questions.work(.outbox).isEmpty }
        }

        func balances() async throws -> [Int64] {
            try await drain()
            return [
                try await ledgers["credit"].state().state.balance, try await counters["calls"].state().state.balance,
                try await counters["rate"].state().state.balance,
            ]
        }
    }

    private func start(_ name: String) async throws -> Running {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.engine.retainedEntriesByKind = [Counter.kind: 10]
        configuration.engine.unreadEntriesMax = 0
        configuration.engine.checkpointEntries = 20
        let node = try await Node.start(configuration, kinds: [Counter.self, Ledger.self])
        try await node.waitUntilReady()
        return Running(
            node: node, counters: try await node.entities(Counter.self, shards: 1),
            ledgers: try await node.entities(Ledger.self, shards: 1))
    }

    /// Charges 1 before the returned moment and 100 after it, and then counts until the counters are trimmed past it.
    /// - Parameter isLaterChargeCounted: whether the later charge sends a message to a counter, as the first one does.
    private func live(isLaterChargeCounted: Bool) async throws -> (moment: Moment, rate: Int64) {
        let one = try await start("one")
        let counting = [Ledger.Change(kind: .counter, id: "calls", by: 1)]
        try await one.ledgers["credit"].send(Ledger.Add(by: -1, also: counting))
        try await one.drain()
        func now() -> Int64 { Int64(Date().timeIntervalSince1970 * 1_000) }
        // A shard's time may differ a little from this clock, so the moment has a margin on both sides.
        let moment = now() + 200
        try await wait("a later time") { now() > moment + 200 }
        try await one.ledgers["credit"].send(Ledger.Add(by: -100, also: isLaterChargeCounted ? counting : nil))
        try await one.drain()
        var rate: Int64 = 0
        try await wait("trimming") {
            for _ in 0..<20 { rate = try await one.counters["rate"].send(Counter.Increment(by: 1)).reply }
            let reader = try JournalReader(directory: "\(folder)/one")
            defer { reader.close() }
            return try reader.shards().contains { $0.shard == "counter/0" && $0.firstIndex > LogIndex(10) }
        }
        await one.node.stop()
        return (Moment(milliseconds: moment), rate)
    }

    @discardableResult
    private func restore(until moment: Moment?, except kinds: Set<String>) throws -> RestoreReport {
        var options = RestoreOptions(until: moment)
        options.exceptKinds = kinds
        return try Backups.restore("\(folder)/one/journal.db", to: "\(folder)/two", options: options)
    }

    @Test func `ledgers go back in time although the counters are trimmed`() async throws {
        let (moment, rate) = try await live(isLaterChargeCounted: false)
        let refusal = #expect(throws: OperationFailure.self) { try restore(until: moment, except: []) }
        #expect(refusal?.code == "too-early" && refusal?.message.contains("--except-kinds counter ") == true)
        let withoutTime = #expect(throws: OperationFailure.self) { try restore(until: nil, except: ["counter"]) }
        #expect(withoutTime?.kind == .usage)
        let unknown = #expect(throws: OperationFailure.self) { try restore(until: moment, except: ["counters"]) }
        #expect(unknown?.kind == .noSuchThing)
        let all = #expect(throws: OperationFailure.self) { try restore(until: moment, except: ["counter", "ledger"]) }
        #expect(all?.kind == .usage)
        let rest = #expect(throws: OperationFailure.self) { try restore(until: moment, except: ["ledger"]) }
        #expect(rest?.code == "too-early" && rest?.message.contains("--except-kinds") == false)

        let times = try #require(try restore(until: moment, except: ["counter"]).kindsAsOf)
        #expect(
            times.count == 2 && times["ledger"].flatMap { WallTime(iso8601: $0) }?.milliseconds == moment.milliseconds)
        #expect(times["counter"] ?? "" > times["ledger"] ?? "")
        let two = try await start("two")
        #expect(try await two.balances() == [-1, 1, rate])
        // The channel between the kinds still delivers each message once.
        try await two.ledgers["credit"].send(Ledger.Add(by: -1, also: [.init(kind: .counter, id: "calls", by: 1)]))
        #expect(try await two.balances() == [-2, 2, rate])
        await two.node.stop()
    }

    @Test func `it is refused if an excepted kind has received a later message`() async throws {
        let (moment, _) = try await live(isLaterChargeCounted: true)
        let refusal = #expect(throws: OperationFailure.self) { try restore(until: moment, except: ["counter"]) }
        #expect(refusal?.message.hasPrefix("ledger cannot go back") == true)
        #expect(!FileManager.default.fileExists(atPath: "\(folder)/two"))
    }

    @Test func `it is refused if an excepted kind has sent a later message`() async throws {
        let one = try await start("one")
        try await one.ledgers["credit"].send(Ledger.Add(by: -1, also: [.init(kind: .counter, id: "calls", by: 1)]))
        try await one.drain()
        await one.node.stop()
        let refusal = #expect(throws: OperationFailure.self) {
            try restore(until: Moment(milliseconds: 0), except: ["ledger"])
        }
        #expect(refusal?.message.hasPrefix("counter cannot go back") == true)
    }
}
