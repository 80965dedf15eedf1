import Foundation
import HoldfastClient
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import Synchronization
import TestSupport
import Testing

@testable import HoldfastOperations

/// Restores that multiply the shards of a kind.
@Suite(.queued, .endsIfHung) final class MoreShardsTests: Sendable {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-\(UUID().uuidString)")
        .path
    /// The keys under which the effects of each payer have run.
    private let effectKeys = Mutex<[String: [String]]>([:])
    private let names = (10..<26).map { "payer-\($0)" }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    /// Refuses the answers to its messages until it is opened, so they stay in its outbox although they are delivered.
    struct Payer: Entity {
        static let kind = "payer"
        static let commands: Commands<Self> = ["pay": Pay.self, "open": Open.self, "confirm": Confirm.self]

        var isOpen = false
        var confirmed = 0

        enum Event: Codable { case paid, opened, confirmed }
        struct Closed: Error, Codable {}

        mutating func apply(_ event: Event) {
            if event == .opened { isOpen = true }
            if event == .confirmed { confirmed += 1 }
        }

        struct Pay: Command {
            var name: String

            func decide(_ payer: Payer) -> Decision<Event, Done> {
                Decision(.paid).tell(
                    Counter.self, "till-\(name.suffix(2))", Counter.Increment(by: 1), replied: Confirm(),
                    refused: .ignore
                )
                .perform(Notice(name: name)).after(.seconds(86_400), as: "late", send: Open())
                .at(cron: "0 0 29 2 *", in: "UTC", as: "leap", send: Open())
            }
        }

        struct Open: Command {
            func decide(_ payer: Payer) -> Decision<Event, Done> { Decision(.opened) }
        }

        struct Confirm: Command {
            func decide(_ payer: Payer) throws(Closed) -> Decision<Event, Done> {
                guard payer.isOpen else { throw Closed() }
                return Decision(.confirmed)
            }
        }

        struct Notice: Effect {
            static let name = "notice"
            var name: String
        }
    }

    /// A node whose program asks for two shards of each kind.
    private struct Running {
        let node: Node
        let payers: EntityCollection<Payer>
        let counters: EntityCollection<Counter>

        func till(_ name: String) async throws -> Int64 {
            try await counters["till-\(name.suffix(2))"].state().state.balance
        }
        func questions(_ kind: String = "payer") async throws -> KindQuestions {
            try await node.questions(about: kind, timeout: hangLimit)
        }
    }

    /// - Parameter givesUp: whether effects are parked after their first attempt.
    private func start(
        _ name: String, isTrimmed: Bool = false, givesUp: Bool = false,
        memory: ShardSettings.Memory = ShardSettings().memory
    )
        async throws -> Running
    {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(name)")
        configuration.listenAddress = "127.0.0.1:0"
        (configuration.engine.checkpointEntries, configuration.engine.retainedEntries) = (25, isTrimmed ? 10 : nil)
        (configuration.engine.unreadEntriesMax, configuration.engine.effectPauseAtTakeover) = (0, .zero)
        configuration.engine.shard.memory = memory
        configuration.effects.handle(Payer.Notice.self) { notice, run in
            let isFirst = self.effectKeys.withLock { keys in
                keys[notice.name, default: []].append(run.key)
                return keys[notice.name]?.count == 1
            }
            if givesUp, isFirst { throw EffectFailure.givenUp("\(notice.name) is away") }
        }
        let node = try await Node.start(configuration, kinds: [Counter.self, Payer.self])
        try await node.waitUntilReady()
        return Running(
            node: node, payers: try await node.entities(Payer.self, shards: 2),
            counters: try await node.entities(Counter.self, shards: 2))
    }

    private func reading<Value>(_ path: String, _ body: (JournalReader) throws -> Value) throws -> Value {
        let reader = try JournalReader(file: "\(folder)/\(path)")
        defer { reader.close() }
        return try body(reader)
    }

    private func backUp(_ running: Running, to name: String) async throws {
        let cluster = try await Cluster.connect(to: [running.node.address])
        try await Backups.take(of: cluster, to: "\(folder)/\(name)")
        await cluster.close()
    }

    private func restore(
        _ backup: String, to name: String, _ shards: [String: Int] = [:], until moment: WallTime? = nil,
        erasures: ErasureList? = nil, makesStates: Bool = false
    ) throws {
        try reading("\(backup)/shards.db") { reader in
            let list = try erasures.map { try ErasuresForCopy($0, cluster: .zero, applying: [$0.cluster]) }
            var restoration = try Restoration(reader, until: moment, erasures: list, shards: shards)
            try restoration.write(
                to: "\(folder)/\(name)", makesStates ? eager([Payer.self, Counter.self]) : FirstCheckpoints())
        }
    }

    /// Treats a few entries like a long history, whose states do not fit into memory.
    private func eager(_ kinds: [any Entity.Type]) -> FirstCheckpoints {
        var checkpoints = FirstCheckpoints(kinds: KindRuntime.withForms(kinds))
        (checkpoints.entriesMin, checkpoints.dirtyEntriesMax, checkpoints.settings.cleanEntitiesMax) = (0, 7, 1)
        return checkpoints
    }

    /// Sends commands until every shard has trimmed all that it has now.
    private func trim(_ running: Running, _ name: String) async throws {
        func shards() throws -> [ShardStatus] {
            try reading("\(name)/journal.db") { try $0.shards() }.filter { $0.group != .directory }
        }
        let before = try shards()
        try await wait("trimming") {
            for number in 0..<16 {
                try await running.payers["filler-\(number)"].send(Payer.Open())
                try await running.counters["filler-\(number)"].send(Counter.Increment(by: 1))
            }
            return zip(before, try shards()).allSatisfy { $1.firstIndex > $0.lastIndex }
        }
    }

    /// Leaves a delivered message and an attempted effect of each payer open, some of them behind the trimmed part.
    private func pay(_ running: Running, trimming name: String? = nil) async throws -> [String: LogIndex] {
        var entries: [String: LogIndex] = [:]
        for part in [names.prefix(12), names.dropFirst(12)] {
            if let name, !entries.isEmpty { try await trim(running, name) }
            for name in part {
                entries[name] = try await running.payers[name].send(Payer.Pay(name: name), requestID: "first").index
            }
            try await wait("parked messages") {
                try await running.questions().work(isParkedOnly: true).count == 2 * entries.count
            }
        }
        return entries
    }

    private func complete(_ running: Running) async throws {
        for name in names { try await running.payers[name].send(Payer.Open()) }
        _ = try await running.questions().retryWork()
        try await wait("an empty outbox") { try await running.questions().work(.outbox).isEmpty }
    }

    /// With their numbers and times.
    private func timers(_ running: Running) async throws -> [String: Set<ShardWork>] {
        let timers = try await running.questions().work { $0.type == "timer" }.map(\.work)
        #expect(Set(timers).count == timers.count)
        return Dictionary(grouping: timers, by: \.entity).mapValues(Set.init)
    }

    /// The id and revision of each event in a kind's feed, sorted.
    private func feed(_ running: Running) async throws -> [String] {
        let batch = try await running.questions().feed(.oldest, limit: 1_000, isFresh: true)
        #expect(!batch.hasMore)
        return batch.events.map { "\($0.event.entity) \($0.event.revision)" }.sorted()
    }

    private func isNamed(_ text: String, in name: String) throws -> Bool {
        try Data(contentsOf: URL(fileURLWithPath: "\(folder)/\(name)/journal.db")).range(of: Data(text.utf8)) != nil
    }

    @Test(arguments: [["payer": 8], ["counter": 6], ["payer": 6, "counter": 8]], [false, true])
    func `events, keys and timers stay, and open messages and effects take effect once`(
        shards: [String: Int], isTrimmed: Bool
    ) async throws {
        let old = try await start("old", isTrimmed: isTrimmed, givesUp: true)
        let entries = try await pay(old, trimming: isTrimmed ? "old" : nil)
        let (timers, events) = (try await timers(old), try await feed(old))
        try await backUp(old, to: "backup")
        await old.node.stop()

        try Backups.restore("\(folder)/backup", to: "\(folder)/new", options: RestoreOptions(shards: shards))
        let new = try await start("new")
        for kind in try await new.node.clusterMap().kinds { #expect(kind.shards == shards[kind.name] ?? 2) }
        #expect(try await self.timers(new) == timers && timers.count == names.count)
        if !isTrimmed { #expect(try await feed(new) == events && events.count == names.count) }
        for name in names {
            let again = try await new.payers[name].send(Payer.Pay(name: name), requestID: "first")
            #expect(again.isReplayed && again.index == entries[name])
        }
        try await complete(new)
        for name in names {
            #expect(try await new.till(name) == 1, "\(name)")
            let keys = effectKeys.withLock { $0[name] ?? [] }
            #expect(keys.count == 2 && keys.first == keys.last)
            try await new.payers[name].send(Payer.Pay(name: name))
        }
        // No receiver takes a new message for one that it knows.
        try await wait("an empty outbox") { try await new.questions().work(.outbox).isEmpty }
        for name in names {
            #expect(try await new.till(name) == 2)
            #expect(try await new.payers[name].state().state.confirmed == 2)
        }
        #expect(effectKeys.withLock { Set($0.values.joined()).count } == 2 * names.count)
        await new.node.stop()
        try Backups.verify("\(folder)/new/journal.db", kinds: [Payer.self, Counter.self])
    }

    @Test(arguments: [false, true])
    func `shards can be multiplied twice and exported, and only their own earlier numbers are accepted`(isTrimmed: Bool)
        async throws
    {
        let old = try await start("old", isTrimmed: isTrimmed, givesUp: true)
        _ = try await pay(old, trimming: isTrimmed ? "old" : nil)
        try await backUp(old, to: "first")
        await old.node.stop()
        try restore("first", to: "four", ["payer": 4, "counter": 4])
        let four = try await start("four")
        try await backUp(four, to: "second")
        await four.node.stop()
        try restore("second", to: "twelve", ["payer": 12])

        var text: [UInt8] = []
        _ = try reading("twelve/journal.db") { reader in try Exporter.write(reader) { text += $0 } }
        try Data(text).write(to: URL(fileURLWithPath: "\(folder)/export"))
        var (lines, importer) = (try LineSource(path: "\(folder)/export"), Importer(name: "export"))
        defer { lines.end() }
        try importer.write(&lines, to: "\(folder)/new") { _ in }

        let new = try await start("new")
        for count in [4, 12] { _ = try await new.node.entities(Payer.self, shards: count) }
        for count in [1, 6, 24] {
            let failure = await #expect(throws: Failure.self) { try await new.node.entities(Payer.self, shards: count) }
            #expect(failure?.code == Failure.Code("shard-count-fixed"))
        }
        try await complete(new)
        for name in names { #expect(try await new.till(name) == 1) }
        #expect(effectKeys.withLock { $0.values.allSatisfy { $0.count == 2 && $0[0] == $0[1] } })
        await new.node.stop()
    }

    @Test(arguments: [[:], ["payer": 6, "counter": 4]] as [[String: Int]])
    func `a long history is restored with its states, keys and open work`(shards: [String: Int]) async throws {
        let old = try await start("old", givesUp: true)
        let entries = try await pay(old)
        let timers = try await timers(old)
        try await backUp(old, to: "backup")
        await old.node.stop()

        try restore("backup", to: "new", shards, makesStates: true)
        let restored = try reading("new/journal.db") { try $0.shards() }.filter { $0.group != .directory }
        #expect(restored.count >= 4 && restored.allSatisfy { $0.checkpointIndex == $0.lastIndex })
        let found = try reading("new/journal.db") {
            try $0.verify(replaying: KindRuntime.withForms([Payer.self, Counter.self]))
        }
        #expect(found.problems == [] && found.replayed == 2 * names.count)
        let new = try await start("new")
        #expect(try await self.timers(new) == timers)
        for name in names {
            let again = try await new.payers[name].send(Payer.Pay(name: name), requestID: "first")
            #expect(again.isReplayed && again.index == entries[name])
        }
        try await complete(new)
        for name in names { #expect(try await new.till(name) == 1, "\(name)") }
        #expect(effectKeys.withLock { $0.values.allSatisfy { $0.count == 2 && $0[0] == $0[1] } })
        await new.node.stop()

        try reading("backup/shards.db") { reader in
            var restoration = try Restoration(reader, until: nil, shards: shards)
            try restoration.write(to: "\(folder)/other", eager([Counter.self]))
            #expect(restoration.summary.withoutStates == ["payer"])
        }
    }

    @Test func `a moment before the shards were multiplied has its messages once`() async throws {
        let old = try await start("old", givesUp: true)
        _ = try await pay(old)
        let moment = try #require(
            try reading("old/journal.db") { reader in
                try reader.shards().compactMap {
                    try RestorePoint(of: $0, in: reader, until: WallTime(milliseconds: 0), checkpoint: nil).newest
                }.max()
            })
        try await Task.sleep(for: .milliseconds(20))
        try await complete(old)
        try await backUp(old, to: "first")
        await old.node.stop()
        try restore("first", to: "at-once", ["payer": 8], until: moment)
        try restore("first", to: "eight", ["payer": 8])
        let eight = try await start("eight")
        try await backUp(eight, to: "second")
        await eight.node.stop()
        try restore("second", to: "later", until: moment)

        for name in ["at-once", "later"] {
            let new = try await start(name)
            #expect(try await new.questions().work(.outbox).count == 2 * names.count)
            try await complete(new)
            for name in names { #expect(try await new.till(name) == 1) }
            await new.node.stop()
        }
    }

    @Test(arguments: [false, true])
    func `erased receivers stay erased, and their messages are not delivered again`(isTrimmed: Bool) async throws {
        let old = try await start("old", isTrimmed: isTrimmed, givesUp: true)
        _ = try await pay(old)
        for name in names { try await old.counters["till-\(name.suffix(2))"].erase() }
        if isTrimmed { try await trim(old, "old") }
        try await backUp(old, to: "backup")
        await old.node.stop()
        try restore("backup", to: "new", ["payer": 8, "counter": 4])
        let new = try await start("new")
        #expect(try await new.node.erasures().count == names.count)
        try await complete(new)
        for name in names {
            let (counter, revision) = try await new.counters["till-\(name.suffix(2))"].state()
            #expect(counter.balance == 0 && revision == 2)
        }
        await new.node.stop()
    }

    @Test(arguments: [false, true])
    func `an erasure leaves nothing in any shard, also when an older backup is restored`(isTrimmed: Bool) async throws {
        let old = try await start("old", isTrimmed: isTrimmed)
        for name in names { try await old.payers[name].send(Payer.Open()) }
        for name in names { try await old.payers[name].send(Payer.Pay(name: name), requestID: "key-of-\(name)") }
        try await wait("an empty outbox") { try await old.questions().work(.outbox).isEmpty }
        if isTrimmed { try await trim(old, "old") }
        try await backUp(old, to: "backup")
        await old.node.stop()
        try restore("backup", to: "new", ["payer": 8])
        let new = try await start("new")
        let (kept, erased) = (names[0], names.dropFirst())
        for name in erased { try await new.payers[name].erase() }
        let list = try await new.node.erasures()
        try await wait("the erasures") {
            try !erased.contains { try isNamed($0, in: "new") } && isNamed(kept, in: "new")
        }
        await new.node.stop()

        for (name, shards) in [("two", [:]), ("six", ["payer": 6]), ("with-states", ["payer": 4])] {
            try restore("backup", to: name, shards, erasures: list, makesStates: name == "with-states")
            #expect(try names.filter { try isNamed($0, in: name) } == [kept])
            let again = try await start(name)
            #expect(try await timers(again).keys.sorted() == [kept])
            for name in erased { #expect(try await again.payers[name].send(Payer.Open()).revision == 5) }
            await again.node.stop()
        }
    }

    @Test(arguments: [false, true])
    func `each shard counts only its own keys, and keeps the key window and the counters' expiry`(isTrimmed: Bool)
        async throws
    {
        let old = try await start("old", isTrimmed: isTrimmed)
        let counters = try await old.node.entities(Counter.self, shards: 2, rememberKeysFor: .seconds(9_000_000))
        for name in names {
            try await counters[name].send(Counter.Increment(by: 1), requestID: "key")
            try await counters[name].send(Counter.Add(by: 1, expiresIn: 3_600), requestID: "sets-a-timer")
        }
        if isTrimmed { try await trim(old, "old") }
        let expiry = try await old.questions("counter").work().map(\.work).sorted { $0.entity < $1.entity }
        try await backUp(old, to: "backup")
        await old.node.stop()
        try restore("backup", to: "new", ["counter": 8])
        let new = try await start("new")
        let questions = try await new.questions("counter")
        #expect(try await questions.work().map(\.work).sorted { $0.entity < $1.entity } == expiry)
        #expect(expiry.count == names.count)
        let keys = try await questions.codes().compactMap { try $0.code.get().keys }
        #expect(keys.map(\.rememberSeconds) == Array(repeating: 9_000_000, count: 8))
        #expect(keys.reduce(0) { $0 + $1.count } == 2 * names.count)
        await new.node.stop()
    }

    @Test(arguments: [false, true], [2, 8])
    func `chosen keys outlast generated ones, before and after a restore`(isTrimmed: Bool, shards: Int) async throws {
        var memory = ShardSettings().memory
        (memory.keysMin, memory.keysPerBucket, memory.keysFor) = (64, 4, .zero)
        func isReplayed(_ name: String, key: String, in running: Running) async throws -> Bool {
            try await running.counters[name].send(Counter.Increment(by: 1), requestID: key).isReplayed
        }
        /// Sends generated keys until the shard of the first name has forgotten one of them.
        func forgetGeneratedKeys(in running: Running) async throws {
            let key = GeneratedKey.next()
            #expect(try await !isReplayed(names[0], key: key, in: running))
            try await wait("a generated key to expire") {
                _ = try await isReplayed(names[0], key: key + UUID().uuidString, in: running)
                return try await !isReplayed(names[0], key: key, in: running)
            }
        }
        let old = try await start("old", isTrimmed: isTrimmed, memory: memory)
        for name in names { #expect(try await !isReplayed(name, key: "chosen", in: old)) }
        try await forgetGeneratedKeys(in: old)
        if isTrimmed { try await trim(old, "old") }
        try await backUp(old, to: "backup")
        await old.node.stop()

        try restore("backup", to: "new", ["counter": shards])
        let new = try await start("new", memory: memory)
        try await forgetGeneratedKeys(in: new)
        for name in names { #expect(try await isReplayed(name, key: "chosen", in: new)) }
        await new.node.stop()
    }

    @Test func `impossible numbers and unknown kinds are refused, and nothing is made`() async throws {
        let old = try await start("old")
        try await backUp(old, to: "backup")
        await old.node.stop()
        for (shards, kind, text): ([String: Int], OperationFailure.Kind, String) in [
            (["counter": 5], .usage, "ask for 4 or 6"), (["counter": 1], .usage, "cannot get fewer"),
            (["counter": .min], .usage, "cannot get fewer"), (["counter": 4_098], .usage, "at most 4096"),
            (["cuonter": 4], .noSuchThing, "it has payer"), (["holdfast-load": 2], .usage, "the cluster's own"),
        ] {
            let failure = #expect(throws: OperationFailure.self) {
                try Backups.restore("\(folder)/backup", to: "\(folder)/new", options: RestoreOptions(shards: shards))
            }
            #expect(failure?.kind == kind && failure?.message.contains(text) == true, "\(failure?.message ?? "")")
            #expect(!FileManager.default.fileExists(atPath: "\(folder)/new"))
        }
    }

    @Test func `all kinds together must fit one node`() throws {
        var directory = DirectoryState()
        for (name, group) in [("a", 1), ("b", 2), ("c", 3)] {
            directory.apply(
                .kindRegistered(
                    name: name, shards: 1, replication: 3, firstGroup: GroupID(UInt32(group)), voters: [[NodeID(1)]]))
        }
        #expect(
            try directory.kinds(multiplying: ["a": 4_096, "b": 4_096, "c": 1_807]).map(\.formerShards) == [
                [1], [1], [1],
            ])
        let failure = #expect(throws: OperationFailure.self) {
            try directory.kinds(multiplying: ["a": 4_096, "b": 4_096, "c": 1_808])
        }
        #expect(failure?.message.contains("10000 shards") == true)
    }
}
