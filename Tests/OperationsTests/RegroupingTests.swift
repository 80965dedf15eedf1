import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import Logging
import TestSupport
import Testing

@testable import HoldfastJournal
@testable import HoldfastOperations

/// Restores that give tags to a kind whose IDs already have them.
@Suite(.queued, .endsIfHung) final class RegroupingTests {
    private let folder = FileManager.default.temporaryDirectory.path + "/holdfast-\(UUID().uuidString)"
    private let customers = (0..<8).map { "@c\($0)" }
    private static let shards = 3

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    /// Runs a node, and then backs it up to `name`-backup.
    private func withLedgers<Value>(
        in name: String, kinds: [any Entity.Type] = [Ledger.self, Counter.self],
        _ body: (EntityCollection<Ledger>, Node) async throws -> Value
    ) async throws -> Value {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.logger.logLevel = .critical
        configuration.createsKindsWithoutTags = true
        let node = try await Node.start(configuration, kinds: kinds)
        do {
            try await node.waitUntilReady()
            let value = try await body(try await node.entities(Ledger.self, shards: Self.shards), node)
            let cluster = try await Cluster.connect(to: [node.address])
            try await Backups.take(of: cluster, to: "\(folder)/\(name)-backup")
            await cluster.close()
            await node.stop()
            return value
        } catch {
            await node.stop()
            throw error
        }
    }

    private func restore(to name: String, _ change: (inout RestoreOptions) -> Void = { _ in }) throws {
        var options = RestoreOptions().withoutList
        options.taggedKinds = ["ledger"]
        options.kinds = [Ledger.self, Counter.self]
        change(&options)
        try Backups.restore("\(folder)/old-backup", to: "\(folder)/\(name)", options: options)
    }

    private func refusal(_ change: (inout RestoreOptions) -> Void = { _ in }) -> String {
        let failure = #expect(throws: OperationFailure.self) { try restore(to: "new", change) }
        #expect(failure?.code == "tag-in-use" && !FileManager.default.fileExists(atPath: "\(folder)/new"))
        return failure?.message ?? ""
    }

    /// An ID that tags move to another shard.
    private func movingID() throws -> String {
        let (old, new) = (Sharding(shards: Self.shards, isTagged: false), Sharding(shards: Self.shards, isTagged: true))
        return try #require(
            customers.map { "credit:\($0)" }.first { old.shard(of: Array($0.utf8)) != new.shard(of: Array($0.utf8)) })
    }

    private func histories(_ ledgers: EntityCollection<Ledger>) async throws -> [String] {
        var lines: [String] = []
        for id in customers.flatMap({ ["credit:\($0)", "usage:\($0)", "plain-\($0)"] }) {
            for try await one in ledgers[id].events() {
                lines.append("\(id) \(one.revision) \(one.event) \(one.recordedAt) \(one.requestID ?? "")")
            }
            let (state, revision) = try await ledgers[id].state()
            lines.append("\(id) \(revision) \(String(decoding: try JSON.encode(state), as: UTF8.self))")
        }
        return lines
    }

    /// Also checks that no log goes back in time, and that erasures list only blank entries.
    private func pendingWork(in file: String) throws -> [String] {
        let reader = try JournalReader(file: "\(folder)/\(file)")
        defer { reader.close() }
        var items: [String] = []
        for shard in try reader.shards() where shard.shard.hasPrefix("ledger/") {
            var work = try SentMessages(after: nil)
            var blanks: Set<LogIndex> = []
            try reader.forEachBatch(of: shard, from: LogIndex(1)) { entries in
                for entry in entries {
                    let time = work.time
                    work.follow(entry)
                    #expect(work.time >= time)
                    if BlankRecord(entry.payload) != nil { blanks.insert(entry.index) }
                    if file.hasSuffix("journal.db") {
                        #expect(blanks.isSuperset(of: Erasure.all(in: entry).flatMap(\.indexes)))
                    }
                }
            }
            items += work.pending.map { "\($0.entity) \($0.due ?? 0)" }
        }
        return items.sorted()
    }

    @Test func `a shard that gets the keys of others remembers the chosen ones for 35 days`() async throws {
        let id = try movingID()
        try await withLedgers(in: "old") { ledgers, _ in
            _ = try await ledgers[id].send(Ledger.Add(by: 1), requestID: "payment")
        }
        try restore(to: "new")
        let reader = try JournalReader(file: "\(folder)/new/journal.db")
        defer { reader.close() }
        let home = Sharding(shards: Self.shards, isTagged: true).shard(of: Array(id.utf8))
        let query = """
            SELECT max(log_index) FILTER (WHERE instr(actions, 'separateKeys')) < max(log_index) FILTER (WHERE entity = '\(id)')
            FROM journal JOIN groups USING (replica) WHERE groups.kind = 'ledger' AND number = \(home)
            """
        #expect(try reader.connection.integer(query) == 1)
    }

    @Test func `states, events, timers and stored results move to the shards of their tags`() async throws {
        let before = try await withLedgers(in: "old") { ledgers, node in
            let counters = try await node.entities(Counter.self, shards: 2)
            for tag in customers {
                let credit = ledgers["credit:\(tag)"]
                try await ledgers["gone-\(tag)"].send(Ledger.Add(by: 1))
                try await credit.send(Ledger.Add(by: 100, note: "invoice"), requestID: "invoice")
                _ = try? await credit.send(Ledger.Add(by: -101, min: 0), requestID: "refused")
                try await credit.send(Ledger.Reserve(hold: "call", by: -10, releaseIn: 3_600))
                try await ledgers["plain-\(tag)"].send(Ledger.Reserve(hold: "call", by: 1, releaseIn: 3_600))
                let also = [
                    Ledger.Change(id: "usage:\(tag)", by: 7), Ledger.Change(id: "plain-\(tag)", by: 7),
                    Ledger.Change(kind: .counter, id: "calls", by: 1),
                ]
                try await credit.waiting(upTo: hangLimit).send(Ledger.Add(by: -7, also: also))
                try await ledgers["gone-\(tag)"].erase()
            }
            #expect(try await counters["calls"].ask(Counter.Balance()) == 8)
            return try await histories(ledgers)
        }
        try restore(to: "new")
        let timers = try pendingWork(in: "old-backup/shards.db")
        #expect(try timers.count == 16 && pendingWork(in: "new/journal.db") == timers)

        try await withLedgers(in: "new") { (ledgers, node) async throws in
            #expect(try await histories(ledgers) == before)
            for tag in customers {
                let credit = ledgers["credit:\(tag)"]
                #expect(try await credit.send(Ledger.Add(by: 100, note: "invoice"), requestID: "invoice").isReplayed)
                _ = try await ledgers.atomically(
                    .send(Ledger.Add(by: 50), to: "credit:\(tag)"), .send(Ledger.Add(by: 1), to: "usage:\(tag)"))
                await #expect(throws: (any Error).self) {
                    try await credit.send(Ledger.Add(by: -101, min: 0), requestID: "refused")
                }
                let also = [
                    Ledger.Change(id: "usage:\(tag)", by: 1), Ledger.Change(kind: .counter, id: "calls", by: 1),
                ]
                try await ledgers["plain-\(tag)"].waiting(upTo: hangLimit).send(Ledger.Add(by: -1, also: also))
                #expect(try await credit.state().state.balance == 143)
                #expect(try await ledgers["usage:\(tag)"].state().state.balance == 9)
            }
            #expect(try await node.entities(Counter.self)["calls"].ask(Counter.Balance()) == 16)
        }
    }

    @Test func `an entity that is erased after its move stays erased in the earlier backup`() async throws {
        let id = try movingID()
        try await withLedgers(in: "old") { ledgers, _ in _ = try await ledgers[id].send(Ledger.Add(by: 5)) }
        try restore(to: "new")
        let list = try await withLedgers(in: "new") { ledgers, node in
            try await ledgers[id].erase()
            return try await node.erasures()
        }
        try Data(try JSON.encode(list)).write(to: URL(fileURLWithPath: "\(folder)/erasures"))
        try restore(to: "again") {
            $0.erasuresFile = "\(folder)/erasures"
            $0.appliedErasures = [list.cluster]
        }
        #expect(try await withLedgers(in: "again") { ledgers, _ in try await ledgers[id].state().state.balance } == 0)
    }

    @Test func `an entity with a pending message is not moved`() async throws {
        let id = try movingID()
        try await withLedgers(in: "old", kinds: [Ledger.self]) { ledgers, _ in
            _ = try await ledgers[id].send(Ledger.Add(by: 5, also: [Ledger.Change(kind: .counter, id: "a", by: 1)]))
        }
        #expect(refusal().contains("unfinished message"))
    }

    @Test func `an entity is not moved away from its tombstone, nor while shards are added`() async throws {
        let id = try movingID()
        try await withLedgers(in: "old") { ledgers, _ in
            try await ledgers[id].send(Ledger.Add(by: 5))
            try await ledgers[id].erase()
            try await ledgers[id].send(Ledger.Add(by: 6))
        }
        #expect(refusal().contains("erased and used again"))
        #expect(refusal { $0.shards = ["ledger": 2 * Self.shards] }.contains("without --shards"))
    }
}
