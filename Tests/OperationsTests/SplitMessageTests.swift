import Foundation
import HoldfastClient
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastJournal
import HoldfastLedger
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastOperations

/// Copies whose shards end at unrelated entries, as those of a node that follows them do. Transfers keep the sum at 0.
@Suite(.queued, .endsIfHung) final class SplitMessageTests: Sendable {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)")
        .path
    private let payers = (0..<6).map { "payer-\($0)" }
    /// It sends nothing.
    private let till = "till"

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    private func start(_ name: String, retaining: Int? = nil) async throws -> (Node, EntityCollection<Ledger>) {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.engine.retainedEntries = retaining
        configuration.engine.unreadEntriesMax = 0
        if retaining != nil { configuration.engine.checkpointEntries = 40 }
        let node = try await Node.start(configuration, kinds: [Ledger.self])
        try await node.waitUntilReady()
        return (node, try await node.entities(Ledger.self, shards: 3))
    }

    private func transfer(_ ledgers: EntityCollection<Ledger>, rounds: Int) async throws {
        let receivers = payers + [till]
        try await withThrowingTaskGroup(of: Void.self) { group in
            for (number, payer) in payers.enumerated() {
                group.addTask {
                    for round in 1...rounds {
                        let amount = Int64(round * 10 + number)
                        let change = Ledger.Change(id: receivers[(number + 1 + round % 6) % 7], by: amount)
                        try await ledgers[payer].send(Ledger.Add(by: -amount, also: [change]))
                    }
                }
            }
            try await group.waitForAll()
        }
    }

    private func drain(_ node: Node) async throws {
        let questions = try await node.questions(about: Ledger.kind, timeout: hangLimit)
        try await wait("an outbox at rest") { try await questions.work(.outbox).allSatisfy { $0.work.parked != nil } }
        #expect(try await questions.work(.outbox).isEmpty, "seed \(firstSeed)")
    }

    private func reading<Value>(_ name: String, _ body: (JournalReader) throws -> Value) throws -> Value {
        let reader = try JournalReader(directory: "\(folder)/\(name)")
        defer { reader.close() }
        return try body(reader)
    }

    /// The shards of the node `one` after some transfers.
    private func run(retaining: Int? = nil) async throws -> [ShardStatus] {
        let (node, ledgers) = try await start("one", retaining: retaining)
        func shards() throws -> [ShardStatus] {
            try reading("one") { try $0.shards() }.filter { $0.group != .directory }
        }
        try await wait("trimming") {
            try await transfer(ledgers, rounds: 12)
            return try retaining == nil || shards().allSatisfy { $0.firstIndex > LogIndex(1) }
        }
        try await drain(node)
        await node.stop()
        return try shards()
    }

    private func randomEnds(_ shards: [ShardStatus], _ generator: inout RandomGenerator) -> [String: UInt64] {
        var ends: [String: UInt64] = [:]
        for shard in shards {
            let base = shard.firstIndex > LogIndex(1) ? shard.checkpointIndex.rawValue : shard.lastIndex.rawValue / 2
            ends[shard.shard] = UInt64.random(in: base...shard.lastIndex.rawValue, using: &generator)
        }
        return ends
    }

    /// Imports the export of `one` up to these entries.
    /// - Parameter facts: nil as in an export of release 0.5.
    @discardableResult
    private func copy(
        to name: String, through ends: [String: UInt64], _ facts: SourceFacts? = nil, isPartial: Bool = false,
        editing edit: (inout ExportLine.Body) throws -> Void = { _ in }
    ) throws -> Importer.Summary {
        var lines: [[UInt8]] = []
        _ = try reading("one") { try Exporter.write($0) { lines.append($0) } }
        var header = try JSON.decode(ExportLine.Header.self, from: lines[0])
        #expect(header.source?.isOneMoment == true)
        header.source = facts
        var kept = [try JSON.encode(header)]
        for line in lines.dropFirst().dropLast() {
            var body = try JSON.decode(ExportLine.Body.self, from: line)
            try edit(&body)
            if body.index <= ends[body.shard] ?? .max { kept.append(try JSON.encode(body)) }
        }
        kept.append(try JSON.encode(ExportLine.End(lines: kept.count)))
        let path = "\(folder)/\(name).jsonl"
        try Data(kept.joined(separator: [UInt8(ascii: "\n")])).write(to: URL(fileURLWithPath: path))
        var source = try LineSource(path: path)
        defer { source.end() }
        var importer = Importer(name: name, isPartial: isPartial)
        try importer.write(&source, to: "\(folder)/\(name)") { _ in }
        return importer.summary
    }

    /// The balances once all messages have arrived.
    private func balances(in name: String) async throws -> [String: Int64] {
        let (node, ledgers) = try await start(name)
        try await drain(node)
        var balances: [String: Int64] = [:]
        for id in payers + [till] { balances[id] = try await ledgers[id].state().state.balance }
        await node.stop()
        return balances
    }

    private func refusal(_ body: () throws -> Void) rethrows -> OperationFailure? {
        do { try body() } catch let failure as OperationFailure { return failure }
        return nil
    }

    @Test(arguments: [nil, 60] as [Int?])
    func `a copy with any ends keeps the sum, or is refused`(retaining: Int?) async throws {
        let shards = try await run(retaining: retaining)
        var generator = RandomGenerator(seed: firstSeed)
        for round in 0..<8 {
            let ends = randomEnds(shards, &generator)
            if let failure = try refusal({ try copy(to: "\(round)", through: ends) }) {
                #expect(retaining != nil && failure.message.contains("--partial"), "\(failure)")
                #expect(try copy(to: "partial\(round)", through: ends, isPartial: true).notes != nil)
            } else {
                #expect(try await balances(in: "\(round)").values.reduce(0, +) == 0, "seed \(firstSeed), \(ends)")
            }
        }
        let whole = try copy(to: "whole", through: [:])
        #expect(whole.cutBack == nil && whole.notes == nil)
    }

    @Test func `ends that have moved forward need no cutting back, and neither do those that were cut back`()
        async throws
    {
        let shards = try await run()
        var generator = RandomGenerator(seed: firstSeed)
        try reading("one") { reader in
            let directory = try reader.replayDirectory()
            func cutBack(_ ends: [GroupID: LogIndex]) throws -> [GroupID: LogIndex] {
                var short = shards
                for position in short.indices { short[position].lastIndex = ends[short[position].group] ?? .zero }
                return try MessageCutBack(short, in: reader, directory, SourceFacts()) { _, _ in }.ends
            }
            func forward(_ ends: [GroupID: LogIndex]) throws -> [GroupID: LogIndex] {
                var cut = MessageCut(reader)
                for shard in shards {
                    let end = ends[shard.group] ?? .zero
                    cut.add(shard.group, name: shard.shard, base: .zero, end: end, last: shard.lastIndex)
                }
                try cut.completeMessages()
                return cut.ends
            }
            for _ in 0..<40 {
                let chosen = randomEnds(shards, &generator)
                let ends = Dictionary(uniqueKeysWithValues: shards.map { ($0.group, LogIndex(chosen[$0.shard] ?? 0)) })
                let (earlier, later) = (try cutBack(ends), try forward(ends))
                #expect(try cutBack(earlier) == earlier && cutBack(later) == later, "seed \(firstSeed), \(chosen)")
            }
        }
    }

    @Test(arguments: [nil, 60] as [Int?])
    func `the status counts the messages that a shard would send`(retaining: Int?) async throws {
        // A timer and an erased entry take numbers too.
        let (node, ledgers) = try await start("one")
        for id in payers { try await ledgers[id].send(Ledger.Reserve(hold: "h", by: -1, releaseIn: 86_400)) }
        try await transfer(ledgers, rounds: 2)
        try await drain(node)
        try await ledgers[payers[0]].erase()
        await node.stop()
        let shards = try await run(retaining: retaining)
        var generator = RandomGenerator(seed: firstSeed)
        for round in 0..<8 {
            let name = "\(round)"
            try copy(
                to: name, through: round == 0 ? [:] : randomEnds(shards, &generator), SourceFacts(isOneMoment: true))
            var expected: Int64 = 0
            try reading(name) { reader in
                for shard in try reader.shards() where shard.group != .directory {
                    let checkpoint = try reader.residentCheckpoint(of: shard.group)
                    var messages = try SentMessages(after: checkpoint?.state)
                    try reader.forEachBatch(of: shard, from: shard.checkpointIndex.next) { entries in
                        for entry in entries { messages.follow(entry) }
                    }
                    expected += Int64(messages.open.count)
                }
            }
            let status = try JournalStatus(ofFile: "\(folder)/\(name)/journal.db")
            #expect(
                status.messagesUnderWay == expected && (status.complete == false) == (expected > 0), "seed \(firstSeed)"
            )
        }
    }

    @Test func `a loss that the cluster has lived with cuts nothing back`() async throws {
        let shards = try await run()
        let ends = [shards[0].shard: UInt64(2)]
        #expect(try copy(to: "behind", through: ends).cutBack != nil)
        let now = Int64(Date().timeIntervalSince1970 * 1_000)
        #expect(try copy(to: "recovered", through: ends, SourceFacts(since: now)).notes == nil)
        // The shard has a record long after the messages that it lacks.
        let later = try copy(to: "later", through: [shards[0].shard: 3]) { body in
            guard body.shard == shards[0].shard, body.recordedAt != nil else { return }
            body.recordedAt = Timestamp.iso8601(milliseconds: now + 3_600_000)
        }
        #expect(later.notes == nil)
    }

    @Test func `an export without a shard is refused if messages concern it`() async throws {
        let shards = try await run()
        let failure = try refusal { try copy(to: "two", through: [shards[0].shard: 0]) }
        #expect(failure?.message.contains(shards[0].shard) == true)
    }

    @Test func `an unconfirmed message that another owner has replaced does not count as the one received`()
        async throws
    {
        let shards = try await run()
        let facts = SourceFacts(committed: Dictionary(uniqueKeysWithValues: shards.map { ($0.shard, 0) }))
        #expect(try copy(to: "same", through: [:], facts).notes == nil)
        var isEdited = false
        let summary = try copy(to: "other", through: [:], facts) { body in
            guard !isEdited, let actions = body.actions?.description, actions.contains(#""by":"#) else { return }
            body.actions = try JSONText(Array(actions.replacing(#""by":"#, with: #""by":9"#).utf8))
            isEdited = true
        }
        #expect(isEdited && summary.cutBack != nil)
    }

    @Test(arguments: [[:], [Ledger.kind: 6]])
    func `messages on their way do not bring back an erased receiver`(more: [String: Int]) async throws {
        let shards = try await run()
        let (node, ledgers) = try await start("one")
        // Up to the first message to the till, which then has no entry yet, and up to the last one.
        var sent: [(shard: String, index: UInt64)] = []
        try copy(to: "whole", through: [:]) { body in
            if body.actions?.description.contains(#""till""#) == true { sent.append((body.shard, body.index)) }
        }
        for (name, last) in [("first", try #require(sent.first)), ("last", try #require(sent.last))] {
            var ends = Dictionary(uniqueKeysWithValues: shards.map { ($0.shard, $0.lastIndex.rawValue) })
            ends[last.shard] = last.index
            try copy(to: name, through: ends)
        }
        try await ledgers[till].erase()
        let list = try await node.erasures()
        let erasures = try ErasuresForCopy(list, cluster: try #require(UniqueID(list.cluster)))
        await node.stop()
        // The first copy has the till only as the receiver of a message.
        try reading("first") { reader in
            let other = try ErasuresForCopy(list, cluster: .zero)
            let failure = #expect(throws: OperationFailure.self) {
                try Restoration(reader, until: nil, erasures: other)
            }
            #expect(failure?.message.contains("ledger/\(till)") == true)
        }
        for name in ["first", "last"] {
            try reading(name) { reader in
                var restoration = try Restoration(reader, until: nil, erasures: erasures, shards: more)
                try restoration.write(to: "\(folder)/\(name)-erased")
                #expect(restoration.summary.notErased == nil)
            }
            let kept = try await balances(in: name)
            var expected = kept
            expected[till] = 0
            #expect(kept[till] != 0)
            #expect(try await balances(in: "\(name)-erased") == expected)
        }
    }

    @Test func `a copy that is cut back to before an erasure does not bring the entity back`() async throws {
        let (node, ledgers) = try await start("one")
        func id(in shard: Int) throws -> String {
            try #require(try payers.first { try EntityID($0).shard(of: 3) == shard })
        }
        let home = try EntityID(till).shard(of: 3)
        let (payer, other) = (try id(in: (home + 1) % 3), try id(in: (home + 2) % 3))
        func pay(_ amount: Int64, from payer: String) async throws -> Receipt<Ledger.Add.Reply> {
            let receipt = try await ledgers[payer].send(Ledger.Add(by: -amount, also: [.init(id: till, by: amount)]))
            try await drain(node)
            return receipt
        }
        let lacked = try await pay(1, from: other)
        _ = try await pay(10, from: payer)
        try await ledgers[till].erase()
        _ = try await pay(100, from: payer)
        await node.stop()
        // The till's shard has all three, and goes back to before the first. The payer's then loses the third.
        try copy(to: "two", through: ["\(lacked.shard)": lacked.index.rawValue - 1])
        let found = try await balances(in: "two")
        #expect(found[till] == 0 && found[payer] == -10 && found[other] == 0)
    }

    @Test(arguments: [false, true])
    func `an erasure waits for the messages on their way to its entity`(isCancelled: Bool) async throws {
        let (node, ledgers) = try await start("one")
        try await ledgers[till].send(Ledger.Add(by: 1))
        let changes = [Ledger.Change](repeating: Ledger.Change(id: till, by: 1), count: 16)
        try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<20 { group.addTask { try await ledgers["credit"].send(Ledger.Add(by: -16, also: changes)) } }
            try await group.waitForAll()
        }
        let receiver = ledgers[till]
        let erasure = Task { try await receiver.erase().revision }
        if isCancelled { erasure.cancel() }
        #expect(try await erasure.value == 1 + 20 * 16 + 1)
        try await drain(node)
        #expect(try await ledgers[till].state().state.balance == 0)
        await node.stop()
    }

    @Test func `a kind that was removed prevents no erasure, and is named`() async throws {
        await (try await start("one")).0.stop()
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/one")
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration, kinds: [Counter.self])
        let counter = try await node.entities(Counter.self)["a"]
        try await counter.send(Counter.Add(by: 1))
        let questions = try await node.questions(about: Counter.kind, timeout: hangLimit)
        #expect(try await questions.awaitMessages(to: "a").note?.hasPrefix("no node runs ledger") == true)
        #expect(try await counter.erase().revision == 2)
        await node.stop()
    }

    @Test(arguments: [false, true])
    func `an erasure is refused for a message that does not arrive, and for a silent shard`(isSilent: Bool) async throws
    {
        let (node, _) = try await start("one")
        try await wait("owners") { try await !node.clusterMap(timeout: hangLimit).owners.contains(0) }
        let stuck = ShardWork(
            number: 1, entity: "credit", type: "message", toKind: Ledger.kind, toEntity: till, payload: "{}", since: 0,
            attempts: 1)
        let questions = try await KindQuestions(Ledger.kind) { request in
            guard case .shard(let question) = request, case .read(.work) = question.content, question.shard == 0 else {
                return await node.perform(request, timeout: hangLimit)
            }
            return isSilent ? .document([]) : .json([stuck])
        }
        let failure = await #expect(throws: Failure.self) { try await questions.awaitMessages(to: till) }
        #expect(failure?.code == (isSilent ? .unavailable : .overloaded))
        let other = try? await questions.awaitMessages(to: "other")
        #expect((other == nil) == isSilent)
        await node.stop()
    }
}
