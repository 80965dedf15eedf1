import Foundation
import HoldfastEngine
import HoldfastEntities
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastJournal

/// Holds the views of nodes, their backups and their restores against a model of random commands.
@Suite(.queued, .endsIfHung) struct ViewModelTests {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)")
        .path
    /// A counter and a ledger of each id get the same amounts.
    private var balances: [String: Int64] = [:]
    private var holds: [String: [String: Int64]] = [:]

    private static let ids = (10..<22).map { "customer-\($0)" }

    private func start(_ name: String, retaining: Int? = nil, joining seed: Node? = nil) async throws -> Node {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.seeds = seed.map { [$0.address] } ?? []
        configuration.listenAddress = "127.0.0.1:0"
        configuration.engine.retainedEntries = retaining
        configuration.engine.checkpointEntries = 8
        configuration.engine.unreadEntriesMax = 0
        let node = try await Node.start(configuration, kinds: [Counter.self, Ledger.self])
        try await node.waitUntilReady()
        return node
    }

    private mutating func change(_ id: String, on node: Node, _ generator: inout RandomGenerator) async throws {
        let ledger = try await node.entities(Ledger.self, shards: 4)[id]
        let (hold, amount) = (
            "h\(Int.random(in: 1...3, using: &generator))", Int64.random(in: 1...99, using: &generator)
        )
        var added: Int64 = 0
        if holds[id]?.removeValue(forKey: hold) == nil {
            let estimate = amount % 2 == 0 ? amount : -amount
            try await ledger.send(Ledger.Reserve(hold: hold, by: estimate, releaseIn: 86_400))
            holds[id, default: [:]][hold] = estimate
        } else if amount % 2 == 0 {
            try await ledger.send(Ledger.Release(hold: hold))
        } else {
            try await ledger.send(Ledger.Settle(hold: hold, by: 0))
        }
        if amount % 3 != 0 {
            try await ledger.send(Ledger.Add(by: amount))
            added = amount
        }
        try await node.entities(Counter.self, shards: 4)[id].send(Counter.Increment(by: added))
        balances[id, default: 0] += added
    }

    private mutating func erase(_ id: String, on node: Node) async throws {
        guard balances.removeValue(forKey: id) != nil else { return }
        holds[id] = nil
        _ = try await node.entities(Counter.self, shards: 4)[id].erase()
        _ = try await node.entities(Ledger.self, shards: 4)[id].erase()
    }

    private func expectModel(in path: String, of ids: [String] = Self.ids) throws {
        var expected: [String] = []
        for (id, balance) in balances where ids.contains(id) {
            let open = holds[id] ?? [:]
            let (held, available) = (open.values.reduce(0) { $0 + abs($1) }, open.values.reduce(balance, +))
            expected +=
                ["\(id) \(balance)", "\(id) \(balance) \(held) \(available)"] + open.map { "\(id) \($0) \($1)" }
        }
        let connection = try Connection(path: "\(folder)/\(path)", access: .readOnly)
        defer { connection.close() }
        let row = try connection.prepare(
            """
            SELECT entity, balance FROM counters UNION ALL SELECT entity, hold || ' ' || estimate FROM ledger_holds
            UNION ALL SELECT entity, balance || ' ' || held || ' ' || available FROM ledger_balances
            """)
        var found: [String] = []
        while try row.step() { if ids.contains(row.text(0)) { found.append("\(row.text(0)) \(row.text(1))") } }
        #expect(found.sorted() == expected.sorted(), "\(path), seed \(firstSeed)")
    }

    private func rows(_ query: String, in path: String) throws -> Set<String> {
        let connection = try Connection(path: "\(folder)/\(path)", access: .readOnly)
        defer { connection.close() }
        let row = try connection.prepare(query)
        var found = Set<String>()
        while try row.step() { found.insert(row.text(0)) }
        return found
    }

    /// Each view of each node has all rows of the model or fails, and the nodes' parts add up to the model.
    /// - Returns: the first difference, which may be a node's lag.
    private func difference(among nodes: Int, _ status: ClusterStatus) -> String? {
        let expected = Set(balances.map { "\($0) \($1)" })
        // Trimming may have removed some changes, but the newest one has the balance.
        let views = ["counters", "ledgers", "ledger_balances", "counter_history", "ledger_history"]
        for view in views {
            func query(_ prefix: String) -> String {
                "SELECT entity || ' ' || balance, max(revision) FROM \(prefix)\(view) GROUP BY entity"
            }
            var parts = Set<String>()
            for node in 1...nodes {
                let (path, kind) = ("\(node)/journal.db", view.hasPrefix("counter") ? "counter/" : "ledger/")
                let isWhole = status.shards.allSatisfy {
                    !$0.shard.hasPrefix(kind) || $0.voters.contains(NodeID(UInt32(node)))
                }
                guard let part = try? rows(query("local_"), in: path) else { return "local_\(view) fails in \(path)" }
                let whole = try? rows(query(""), in: path)
                guard whole == (isWhole ? part : nil), !isWhole || view.hasSuffix("history") || part == expected else {
                    return "\(view) in \(path) is \(whole?.sorted() ?? ["an error"])"
                }
                parts.formUnion(part)
            }
            guard view.hasSuffix("history") ? parts.isSubset(of: expected) : parts == expected else {
                return "the parts of \(view) are \(parts.sorted()) instead of \(expected.sorted())"
            }
        }
        return nil
    }

    @Test mutating func `on one, three and five nodes, a view is whole or fails, and so is a copy`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var generator = RandomGenerator(seed: firstSeed)
        var nodes = [try await start("1", retaining: 4)]
        for count in [1, 3, 5] {
            while nodes.count < count {
                nodes.append(try await start("\(nodes.count + 1)", retaining: 4, joining: nodes[0]))
            }
            for round in 1...20 {
                let id = try #require(Self.ids.randomElement(using: &generator))
                if round % 10 == 0 { try await erase(id, on: nodes[0]) }
                try await change(id, on: nodes[0], &generator)
            }
            try await nodes[0].waitFor(members: count)
            try await nodes[0].waitUntilSettled()
            let (model, first) = (self, nodes[0])
            try await wait("the views of \(count) nodes, seed \(firstSeed)") {
                model.difference(among: count, try await first.status()) == nil
            }
        }
        let status = try await nodes[0].status()
        for node in nodes { await node.abandon() }
        #expect(difference(among: 5, status) == nil)

        let partial = try #require(
            (1...5).first { (try? rows("SELECT 1 FROM entity_events", in: "\($0)/journal.db")) == nil })
        let reader = try JournalReader(directory: "\(folder)/\(partial)")
        defer { reader.close() }
        #expect(try JournalStatus(ofFile: reader.path).complete == false)
        let refusals = [
            #expect(throws: OperationFailure.self) { try Exporter.write(reader) { _ in } },
            #expect(throws: OperationFailure.self) {
                try reader.backup(to: "\(folder)/copy.db", approve: Restoration.requireRestorable)
            },
        ]
        #expect(refusals.allSatisfy { $0?.message.contains("holdfast cluster backup") == true })
        #expect(!FileManager.default.fileExists(atPath: "\(folder)/copy.db"))
        #expect(try Exporter.write(reader, isPartial: true) { _ in } > 0)
    }

    @Test mutating func `an idle node's journal has every command without its WAL`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var generator = RandomGenerator(seed: firstSeed)
        let node = try await start("one")
        for id in Self.ids[..<3] { try await change(id, on: node, &generator) }
        let folder = folder
        try await wait("the copy of the WAL") {
            // Closing a descriptor of the file in this process would release the node's locks.
            let copy = try Process.run(
                URL(fileURLWithPath: "/bin/cp"), arguments: ["\(folder)/one/journal.db", folder])
            copy.waitUntilExit()
            let connection = try? Connection(path: "\(folder)/journal.db", access: .readWrite)
            defer { connection?.close() }
            return (try? connection?.integer("SELECT count(*) FROM counters")) == 3
        }
        try expectModel(in: "journal.db")
        await node.stop()
    }

    @Test(arguments: [nil, 4] as [Int?])
    mutating func `the views have each answer at once, and copies have no erased id`(retaining: Int?) async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var generator = RandomGenerator(seed: firstSeed)
        let node = try await start("one", retaining: retaining)
        let cluster = try await Cluster.connect(to: [node.address])
        for round in 1...80 {
            let id = try #require(Self.ids.randomElement(using: &generator))
            if round % 10 == 0 { try await erase(id, on: node) }
            try await change(id, on: node, &generator)
            try expectModel(in: "one/journal.db", of: [id])
        }
        // One shard has its checkpoint in each tick, so the copies meet erasures that are under way.
        for id in Self.ids[..<8] { try await erase(id, on: node) }
        for id in Self.ids[6..<8] { try await change(id, on: node, &generator) }
        try await Backups.take(of: cluster, to: "\(folder)/backup", timeout: hangLimit)
        _ = try JournalReader(directory: "\(folder)/one").backup(to: "\(folder)/node.db")
        await cluster.close()
        await node.stop()

        try Backups.restore("\(folder)/backup", to: "\(folder)/two", options: RestoreOptions().withoutList)
        try Backups.restore("\(folder)/node.db", to: "\(folder)/three", options: RestoreOptions().withoutList)
        for path in ["backup/shards.db", "node.db", "two/journal.db", "three/journal.db"] {
            try expectModel(in: path)
            #expect(try JournalStatus(ofFile: "\(folder)/\(path)").complete == true, "\(path)")
        }
        let bytes = try #require(FileManager.default.contents(atPath: "\(folder)/backup/shards.db"))
        #expect(Self.ids[..<6].filter { bytes.range(of: Data($0.utf8)) != nil } == [])
        let restored = try await start("two")
        for id in Self.ids { try await change(id, on: restored, &generator) }
        await restored.stop()
        try expectModel(in: "two/journal.db")
    }
}
