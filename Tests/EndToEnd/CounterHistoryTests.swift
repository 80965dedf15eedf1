import Foundation
import Holdfast
import HoldfastJSON
import HoldfastLedger
import HoldfastPrimitives
import HoldfastProcesses
import TestSupport
import Testing

@testable import HoldfastJournal

/// What a counter's history must show, worked out from the commands alone.
private struct CounterModel {
    private(set) var balance: Int64 = 0
    /// Each line has the revision, amount, balance, cause, key and caller.
    private(set) var lines: [String] = []
    private var revision = 0
    var hasExpiry = false

    mutating func add(_ amount: Int64, cause: String = "add", key: String?, caller: String? = nil) {
        balance += amount
        revision += 1
        lines.append("\(revision)|\(amount)|\(balance)|\(cause)|\(key ?? "")|\(caller ?? "")")
    }

    /// A change that does not fit into 64 bits takes several events.
    mutating func move(to target: Int64, cause: String, key: String?) {
        repeat {
            add(Int64(clamping: Int128(target) - Int128(balance)), cause: cause, key: key)
        } while balance != target
        hasExpiry = false
    }

    /// An erasure takes a revision too.
    mutating func erase() { self = CounterModel(revision: revision + 1) }
}

/// Sends random commands to a node, and compares `counter history` and the view `counter_history` with the model.
private struct HistoryTrial {
    static let ids = (1...4).map { "c\($0):@acme" }

    let stage: Stage
    let node: Node
    let counters: EntityCollection<Counter>
    var generator = RandomGenerator(seed: firstSeed)
    var models = Dictionary(uniqueKeysWithValues: ids.map { ($0, CounterModel()) })

    /// An amount that does not overflow the balance.
    private mutating func amount(for id: String) -> Int64 {
        let amount = Int64.random(in: -99...99, using: &generator)
        return models[id]!.balance.addingReportingOverflow(amount).overflow ? -amount : amount
    }

    mutating func step(key: String) async throws {
        let ids = Self.ids.shuffled(using: &generator)
        let (id, other) = (ids[0], ids[1])
        let by = amount(for: id)
        let target = [0, 0, models[id]!.balance, by, .min, .max].randomElement(using: &generator)!
        switch Int.random(in: 0..<16, using: &generator) {
        case 0..<3:
            try await counters[id].send(Counter.Increment(by: by))
            models[id]!.add(by, key: nil)
        case 3..<6:
            try await counters[id].send(Counter.Add(by: by, expiresIn: 86_400), requestID: key)
            models[id]!.add(by, key: key)
            models[id]!.hasExpiry = true
        case 6..<9:
            try await counters[id].send(Counter.SetBalance(to: target), requestID: key)
            models[id]!.move(to: target, cause: "set", key: key)
        case 9..<12:
            try await counters.atomically(
                .send(Counter.Add(by: by), to: id), .send(Counter.SetBalance(to: target), to: other), requestID: key)
            models[id]!.add(by, key: key)
            models[other]!.move(to: target, cause: "set", key: key)
        case 12:
            let refused = Counter.Add(by: 1, max: models[id]!.balance)
            #expect((try? await counters[id].send(refused, requestID: key)) == nil)
        case 13..<15:
            let change = Ledger.Change(kind: .counter, id: id, by: by)
            try await node.entities(Ledger.self, shards: 1).waiting(upTo: hangLimit)["credit"].send(
                Ledger.Add(by: 1, also: [change]))
            models[id]!.add(by, key: nil, caller: "ledger/")
        default:
            try await erase(id)
        }
    }

    /// Uses the ID again, because the history of an ID that is only erased is an error.
    mutating func erase(_ id: String) async throws {
        guard !models[id]!.lines.isEmpty else { return }
        _ = try await counters[id].erase()
        models[id]!.erase()
        try await counters[id].send(Counter.Increment(by: 7))
        models[id]!.add(7, key: nil)
    }

    /// The first counter expires from the lowest balance, which takes two events.
    mutating func expire() async throws {
        try await counters[Self.ids[0]].send(Counter.SetBalance(to: .min))
        models[Self.ids[0]]!.move(to: .min, cause: "set", key: nil)
        let ids = Self.ids.filter { !models[$0]!.hasExpiry && models[$0]!.balance != 0 }
        for id in ids {
            try await counters[id].send(Counter.Add(by: 0, expiresIn: 1))
            models[id]!.add(0, key: nil)
            models[id]!.move(to: 0, cause: "expire", key: nil)
        }
        for id in ids { try await wait("the expiry") { try await counters[id].ask(Counter.Balance()) == 0 } }
    }

    func rows(_ sql: String) throws -> [String] {
        let connection = try Connection(path: stage.folder + "/data/journal.db", access: .readOnly)
        defer { connection.close() }
        let row = try connection.prepare(sql)
        var rows: [String] = []
        while try row.step() { rows.append(row.text(0)) }
        return rows
    }

    /// The lines of `counter history`, each beginning with its time.
    private func history(of id: String, _ options: String...) async throws -> [String] {
        let result = try await stage.run(["counter", "history", id, "--json", "--connect", node.address] + options)
        try #require(result.exit == .code(0), "\(result)")
        return try result.output.split(separator: "\n").map { line in
            let row = try JSONValue.parse(String(line))
            return ["time", "revision", "amount", "balance", "cause", "key", "caller"]
                .map { row[$0]!.isNull ? "" : row[$0]!.string ?? row[$0]!.description }.joined(separator: "|")
        }
    }

    /// Compares parts of the history with the whole, which must not be trimmed meanwhile.
    mutating func compareParts() async throws {
        for id in Self.ids {
            let all = try await history(of: id)
            let count = Int.random(in: 1...all.count + 3, using: &generator)
            let time = String(try #require(all.randomElement(using: &generator)).prefix { $0 != "|" })
            let recent = all.filter { $0 >= time }
            #expect(try await history(of: id, "--last", "\(count)") == all.suffix(count), "\(id), seed \(firstSeed)")
            #expect(try await history(of: id, "--since", time) == recent, "\(id), seed \(firstSeed)")
            #expect(try await history(of: id, "--since", time, "--last", "\(count)") == recent.suffix(count))
        }
    }

    /// - Returns: whether the history of some counter begins after trimmed events.
    func compare(isTrimming: Bool) async throws -> Bool {
        try await wait("the erasures") { try rows("SELECT erasures_under_way FROM journal_status") == ["0"] }
        var isTrimmed = false
        for id in Self.ids {
            let printed = try await history(of: id)
            let viewed = try rows(
                """
                SELECT printf('%s|%s|%s|%s|%s|%s|%s', time, revision, amount, balance, cause, key, caller)
                FROM counter_history WHERE entity = '\(id)' ORDER BY revision
                """)
            // The node may trim more between the two reads.
            #expect(viewed == (isTrimming ? printed.suffix(viewed.count) : printed), "\(id), seed \(firstSeed)")
            let lines = printed.map { String($0.drop { $0 != "|" }.dropFirst()) }
            let expected = models[id]!.lines
            #expect(lines == (isTrimming ? expected.suffix(lines.count) : expected), "\(id), seed \(firstSeed)")
            isTrimmed = isTrimmed || (!viewed.isEmpty && lines.count < expected.count)
        }
        return isTrimmed
    }
}

extension EndToEnd {
    @Suite struct CounterHistories {
        @Test(arguments: [nil, 12] as [Int?])
        func `the command and the view show each change with its balance and cause`(retaining: Int?) async throws {
            try await Stage.run { stage in
                var configuration = NodeConfiguration(dataDirectory: stage.folder + "/data")
                configuration.listenAddress = "127.0.0.1:0"
                configuration.taggedKinds = [Counter.kind]
                configuration.engine.retainedEntries = retaining
                configuration.engine.checkpointEntries = 8
                configuration.engine.unreadEntriesMax = 0
                let node = try await Node.start(configuration, kinds: [Counter.self, Ledger.self])
                try await node.waitUntilReady()
                var trial = HistoryTrial(
                    stage: stage, node: node, counters: try await node.entities(Counter.self, shards: 1))
                var hasSeenTrimming = false
                for round in 1...2 {
                    for step in 1...60 { try await trial.step(key: "call-\(round)-\(step)") }
                    try await trial.erase(HistoryTrial.ids[round])
                    try await trial.expire()
                    if retaining != nil {
                        let trimmed = "SELECT first_index > 1 FROM shard_status WHERE shard = 'counter/0'"
                        try await wait("the trimming") { [trial] in try trial.rows(trimmed) == ["1"] }
                    }
                    if try await trial.compare(isTrimming: retaining != nil) { hasSeenTrimming = true }
                }
                if retaining == nil { try await trial.compareParts() }
                #expect(hasSeenTrimming == (retaining != nil), "seed \(firstSeed)")
                await node.stop()
            }
        }
    }
}
