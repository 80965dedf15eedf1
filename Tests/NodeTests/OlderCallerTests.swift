import Holdfast
import HoldfastPrimitives
import HoldfastProtocol
import InMemoryLogging
import Logging
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastNode

/// Readers and retries of two versions of a program, against a node that runs the newer one.
@Suite(.queued, .endsIfHung) struct OlderCallerTests {
    private struct Old: Entity {
        static let kind = "points"
        static let hasTags = true
        static let commands: Commands<Self> = ["award": Award.self]

        enum Event: Codable, Sendable { case awarded, opened, closedAndPaid, paid }
        func apply(_: Event) {}

        struct Award: Command {
            var points: Int
            func decide(_: Old) throws(Negative) -> Decision<Event, Int> { .reply(0) }
        }
    }

    private struct New: Entity {
        static let kind = "points"
        static let hasTags = true
        static let version: UInt32 = 2
        static let upcasts: Upcasts = [
            .rename("awarded", to: "granted", in: 2),
            .split("closedAndPaid", in: 2) { [("closed", $0), ("paid", $0)] },
        ]
        static let commands: Commands<Self> = [
            "grant": Award.self, "award": Award.self, "fine": Fine.self, "record": Record.self,
        ]

        enum Event: Codable, Sendable { case granted, opened, closed, paid, refunded }
        func apply(_: Event) {}

        struct Award: Command {
            var points: Int
            var channel: String?

            func decide(_: New) throws(Negative) -> Decision<Event, Int> {
                guard points >= 0 else { throw Negative() }
                return Decision(.granted, reply: points)
            }
        }

        struct Fine: Command {
            var points: Int
            func decide(_: New) -> Decision<Event, Int> { Decision(.paid, reply: points) }
        }

        struct Record: Command {
            var events: [Event]
            func decide(_: New) -> Decision<Event, Int> { Decision(events: events, reply: 0) }
        }
    }

    private struct Negative: Error, Codable {}

    private func run(_ body: (EntityCollection<Old>, EntityCollection<New>) async throws -> Void) async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration(), kinds: [New.self]) { node in
            var new = try await node.entities(New.self, shards: 1)
            new.timeout = hangLimit
            try await body(EntityCollection(channel: node, timeout: hangLimit), new)
        }
    }

    private func error(of send: () async throws -> Void) async -> (any AnyCommandError)? {
        do { try await send() } catch { return error as? any AnyCommandError }
        return nil
    }

    @Test func `a retry may rename its command, and change its fields if it matches the key only`() async throws {
        try await run { old, new in
            try await old["a"].send(Old.Award(points: 5), requestID: "k")
            #expect(try await new["a"].send(New.Award(points: 5), requestID: "k").isReplayed)
            let changed = New.Award(points: 6, channel: "web")
            let conflicts = [
                await error { try await new["a"].send(changed, requestID: "k") },
                await error { try await new["a"].send(New.Fine(points: 5), requestID: "k") },
            ]
            #expect(conflicts.allSatisfy { $0?.notCommitted?.code == .conflict })
            let receipt = try await new["a"].matchingKeyOnly().send(changed, requestID: "k")
            #expect(receipt.reply == 5 && receipt.isReplayed)

            try await new.matchingKeyOnly()["a"].send(changed, requestID: "rollback")
            #expect(try await old.matchingKeyOnly()["a"].send(Old.Award(points: 1), requestID: "rollback").reply == 6)

            _ = await error { try await old["a"].send(Old.Award(points: -1), requestID: "no") }
            let refused = await error { try await new["a"].matchingKeyOnly().send(changed, requestID: "no") }
            #expect(refused?.anyRefusal is Negative)
            #expect(try await new["a"].state().revision == 2)
        }
    }

    @Test func `the same holds for an atomic request`() async throws {
        try await run { old, new in
            func send(_ award: New.Award, to ids: [String], by points: EntityCollection<New>, key: String = "k")
                async throws -> [Int]
            {
                try await points.atomically(ids.map { .send(award, to: $0) }, requestID: key).map(\.reply)
            }
            let ids = ["a:@t", "b:@t"]
            try await old.atomically(ids.map { .send(Old.Award(points: 5), to: $0) }, requestID: "k")
            #expect(try await send(New.Award(points: 5), to: ids, by: new) == [5, 5])
            let (changed, lenient) = (New.Award(points: 6, channel: "web"), new.matchingKeyOnly())
            #expect(try await send(changed, to: ids, by: lenient) == [5, 5])
            let conflicts = [
                await error { _ = try await send(changed, to: ids, by: new) },
                await error { _ = try await send(changed, to: ids + ["c:@t"], by: lenient) },
            ]
            #expect(conflicts.allSatisfy { $0?.notCommitted?.code == .conflict })
            #expect(conflicts[1]?.notCommitted?.message.contains("“c:@t” has no response") == true)

            _ = await error {
                try await old.atomically(
                    .send(Old.Award(points: 1), to: ids[0]), .send(Old.Award(points: -1), to: ids[1]), requestID: "no")
            }
            let refused = await error { _ = try await send(changed, to: ids, by: lenient, key: "no") }
            #expect((refused?.anyRefusal as? AtomicRefusal)?.id == ids[1])
            #expect(try await new[ids[0]].state().revision == 1)
        }
    }

    @Test(
        arguments: [
            (["opened"], [1, nil]), (["opened", "paid"], [1, 2, nil]), (["awarded"], [nil]), (["closedAndPaid"], [nil]),
            ([], [1, 2, nil]),
        ] as [([String], [UInt64?])])
    func `an older reader stops at the first event of a newer version that it would skip or cannot read`(
        types: [String], expected: [UInt64?]
    ) async throws {
        try await run { old, new in
            try await new["a"].send(New.Record(events: [.opened, .paid, .granted, .opened]))
            var seen: [UInt64?] = []
            var changes = old.changes(types: types).makeAsyncIterator()
            do {
                while seen.count < expected.count { seen.append(try await changes.next()?.revision) }
            } catch let failure as Failure where failure.code == .unreadableReply {
                seen.append(nil)
            }
            #expect(seen == expected)
            #expect(try await new.changes(types: ["granted"]).first { _ in true }?.revision == 3)
        }
    }

    /// Runs a service until it stops or has handled the revision `last`, and returns the revisions that it has handled.
    private func handled<E>(of entities: EntityCollection<E>, types: [String], last: UInt64) async throws -> [UInt64] {
        let log = InMemoryLogHandler()
        let seen = Mutex<[UInt64]>([])
        let service = ConsumerService(entities.changes(as: "c", types: types), logger: Logger(label: "") { _ in log }) {
            change in seen.withLock { $0.append(change.revision) }
        }
        let task = Task { try await service.run() }
        try await wait("the service's end") {
            log.entries.contains { $0.level == .error } || seen.withLock { $0.contains(last) }
        }
        task.cancel()
        _ = await task.result
        return seen.withLock { $0 }
    }

    @Test(arguments: [[], ["opened"]])
    func `an older service leaves an event of a newer version to newer code, even if it can decode it`(types: [String])
        async throws
    {
        try await run { old, new in
            try await new["a"].send(New.Record(events: [.opened]))
            #expect(try await handled(of: old, types: types, last: 1) == [])
            #expect(try await handled(of: new, types: types, last: 1) == [1])
        }
    }

    @Test func `a service stops before a command with an event that it cannot decode`() async throws {
        struct SameVersion: Entity {
            static let kind = "points"
            static let version: UInt32 = 2
            static let commands: Commands<Self> = [:]

            enum Event: Codable, Sendable { case opened }
            func apply(_: Event) {}
        }
        try await run { _, new in
            // It must not handle the second event either, which it could not acknowledge without the third.
            for events: [New.Event] in [[.opened], [.opened, .paid], [.refunded, .opened]] {
                try await new["a"].send(New.Record(events: events))
            }
            let older = EntityCollection<SameVersion>(channel: new.channel, timeout: hangLimit)
            #expect(try await handled(of: older, types: ["opened"], last: 5) == [1])
            #expect(try await handled(of: new, types: ["opened", "paid", "refunded"], last: 5) == [2, 3, 4, 5])
        }
    }

    @Test(arguments: [false, true])
    func `a name that the reader's own upcasts rename selects the renamed event`(readsAll: Bool) async throws {
        try await run { _, new in
            try await new["a"].send(New.Record(events: [.paid, .granted, .opened]))
            let wanted = WantedEvents<New>(["awarded", "opened"], readsAll: readsAll)
            #expect(try await Changes(entities: new, start: .oldest, wanted: wanted).first { _ in true }?.revision == 2)
        }
    }

    @Test(arguments: [["closedAndPaid"], ["closedAndPaid", "closed", "paid"]])
    func `the name of a split event is rejected`(types: [String]) throws {
        let failure = #expect(throws: Failure.self) { try WantedEvents<New>(types).checkNames() }
        #expect(failure?.code == .malformed && failure?.message.contains("has split it") == true)
        try WantedEvents<New>(["awarded", "closed", "paid"]).checkNames()
    }

    @Test func `a plain reader may name a removed event that resembles a current one`() throws {
        struct Dropped: Entity {
            static let kind = "points"
            static let version: UInt32 = 2
            static let upcasts: Upcasts = [.drop("reopened", in: 2), .drop("opener", in: 2)]
            static let commands: Commands<Self> = [:]

            enum Event: Codable, Sendable { case opened, paid }
            func apply(_: Event) {}
        }
        let log = InMemoryLogHandler()
        let logger = Logger(label: "") { _ in log }
        for types in [["opener"], ["opener", "paid"], ["reopened"]] {
            let wanted = WantedEvents<Dropped>(types, logger: logger)
            for _ in 0..<2 { try wanted.checkNames() }
        }
        // An event that was never stored can be removed without a new version.
        try WantedEvents<Old>(["opener", "paid"], logger: logger).checkNames()
        #expect(log.entries.map(\.level) == [.warning, .warning, .warning])
        #expect(throws: Failure.self) { try WantedEvents<Old>(["opener"]).checkNames() }
        #expect(throws: Failure.self) { try WantedEvents<Dropped>(["opener", "paid"], readsAll: true).checkNames() }
    }

    @Test func `a change's position passes the events after it that the reader has skipped`() async throws {
        try await run { _, new in
            try await new["a"].send(New.Record(events: [.opened, .paid]))
            try await new["b"].send(New.Record(events: [.opened]))
            let wanted = WantedEvents<New>(["opened"], readsAll: true)
            let first = try await Changes(entities: new, start: .oldest, wanted: wanted).first { _ in true }
            let position = try #require(first?.position)
            #expect(try await new.changes(.after(position)).first { _ in true }?.id == "b")
        }
    }

    @Test(arguments: [[], ["opened", "paid"]])
    func `an older loop that skips nothing goes on, and warns once that it can miss fields`(types: [String])
        async throws
    {
        try await run { old, new in
            try await new["a"].send(New.Record(events: [.opened, .paid, .opened]))
            let log = InMemoryLogHandler()
            let wanted = WantedEvents<Old>(types, logger: Logger(label: "") { _ in log })
            #expect(try await Changes(entities: old, start: .oldest, wanted: wanted).contains { $0.revision == 3 })
            #expect(log.entries.map(\.level) == [.warning])
        }
    }

    @Test func `each part of a split event has its own key, and the first has that of the whole event`() async throws {
        struct Whole: Entity {
            static let kind = "points"
            static let commands: Commands<Self> = ["close": Close.self]

            enum Event: Codable, Sendable { case closedAndPaid }
            func apply(_: Event) {}

            struct Close: Command {
                func decide(_: Whole) -> Decision<Event, Done> { Decision(.closedAndPaid) }
            }
        }
        let directory = NodeDirectory()
        try await withNode(directory.configuration(), kinds: [Whole.self]) { node in
            var whole = try await node.entities(Whole.self, shards: 1)
            whole.timeout = hangLimit
            for _ in 0..<2 { try await whole["a"].send(Whole.Close()) }
            let new = EntityCollection<New>(channel: node, timeout: hangLimit)
            // Nothing is acknowledged, so each reader begins at the first event.
            let unsplit = try await keys(of: whole.changes(as: "c"), 2)
            let parts = try await keys(of: new.changes(as: "c"), 4)
            #expect(Set(parts).count == 4 && [parts[0], parts[2]] == unsplit)
            #expect(try await keys(of: new.changes(as: "c", types: ["paid"]), 2) == unsplit)
            #expect(Set(try await keys(of: new.changes(as: "d"), 4)).isDisjoint(with: parts))

            let plain = try await keys(of: new.changes(), 4)
            let inside = try #require(try await new.changes().first { _ in true }?.position)
            #expect(try await keys(of: new.changes(.after(inside)), 3) == Array(plain[1...]))
        }
    }

    private func keys<E>(of changes: some AsyncSequence<Change<E>, any Error>, _ count: Int) async throws -> [String] {
        try await changes.prefix(count).reduce(into: []) { $0.append($1.key) }
    }

    @Test func `a change's key has a fixed length and format, and tells all events apart`() {
        func keys(id: String = "a", revision: UInt64 = 1, time: Int64 = 7, _ names: String...) -> [String] {
            let items = names.map { name in
                FeedItem(
                    shard: 0,
                    event: FeedEvent(
                        entity: Array(id.utf8), revision: revision,
                        cursor: LogCursor(index: LogIndex(2), term: Term(1)),
                        event: Array(#"{"\#(name)":{}}"#.utf8), version: 2, requestKey: nil,
                        recordedAt: WallTime(milliseconds: time)))
            }
            let batch = FeedBatch(events: items, position: FeedPosition(history: 1, shards: 1))
            return Change<New>.read(batch, BatchPositions(batch), WantedEvents([]), as: "c").changes.map(\.key)
        }
        // Receivers have stored such keys, so a release with other ones would repeat steps.
        #expect(keys("opened") == ["192d8c021501fd3407c116a9cfa617a2"])
        // A node has split the first event.
        let all = [
            keys("closed", "paid"), keys(id: String(repeating: "a", count: 512), "paid"), keys(revision: 2, "paid"),
            keys(time: 8, "paid"),
        ].flatMap { $0 }
        #expect(Set(all).count == 5 && all.allSatisfy { $0.utf8.count == 32 } && all[0] == keys("opened")[0])
    }

    enum Reader: CaseIterable { case loop, sharedLoop, service, sharedService }

    @Test(arguments: Reader.allCases)
    func `a filtered consumer does not fall behind while no event matches`(reader: Reader) async throws {
        try await run { _, new in
            let consumer = new.changes(
                as: "c", types: ["opened"], shared: [.sharedLoop, .sharedService].contains(reader))
            let seen = Mutex<[UInt64]>([])
            let task = Task {
                guard [.loop, .sharedLoop].contains(reader) else {
                    return try await ConsumerService(consumer) { change in
                        seen.withLock { $0.append(change.revision) }
                    }.run()
                }
                for try await change in consumer {
                    seen.withLock { $0.append(change.revision) }
                    try await consumer.acknowledge(change)
                }
            }
            let table = new.channel.consumers(timeout: hangLimit)
            for event in [New.Event.paid, .opened, .paid] {
                try await new["a"].send(New.Record(events: [event]))
                try await wait("the event is acknowledged") { (try? await table.list())?.first?.behind == 0 }
            }
            task.cancel()
            _ = await task.result
            #expect(seen.withLock { $0 } == [2])
        }
    }

    /// The receiver's code on a node that has been updated, without a new version.
    private struct Till: Entity {
        static let kind = "till"
        static let commands: Commands<Self> = ["charge": Charge.self]

        enum Event: Codable, Sendable { case charged(fee: Int?) }
        func apply(_: Event) {}

        struct Charge: Command {
            var fee: Int?
            func decide(_: Till) -> Decision<Event, Charge> { Decision(.charged(fee: fee), reply: self) }
        }
    }

    private struct OldTill: Entity {
        static let kind = "till"
        static let commands: Commands<Self> = ["charge": Charge.self]

        enum Event: Codable, Sendable { case charged }
        func apply(_: Event) {}

        struct Charge: Command {
            func decide(_: OldTill) -> Decision<Event, Charge> { Decision(.charged, reply: self) }
        }
    }

    /// The parts of a split event also have such fields, as each may get all fields of the original.
    @Test func `a service warns once about an unread field in an event of its own version, and goes on`() async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration(), kinds: [Till.self]) { node in
            var tills = try await node.entities(Till.self, shards: 1)
            tills.timeout = hangLimit
            for fee in [nil, 1, 2] { try await tills["a"].send(Till.Charge(fee: fee)) }
            let older = EntityCollection<OldTill>(channel: node, timeout: hangLimit)
            let log = InMemoryLogHandler()
            let wanted = WantedEvents<OldTill>([], readsAll: true, logger: Logger(label: "") { _ in log })
            #expect(try await Changes(entities: older, start: .oldest, wanted: wanted).contains { $0.revision == 3 })
            #expect(log.entries.map { $0.metadata["field"] } == ["charged.fee"])
        }
    }

    private struct Payer: Entity {
        static let kind = "payer"
        static let commands: Commands<Self> = ["pay": Pay.self, "both": Both.self, "one": One.self]

        enum Event: Codable, Sendable { case heard(Int) }
        func apply(_: Event) {}

        struct Pay: Command {
            func decide(_: Payer) -> Decision<Event, Done> {
                let fine = New.Fine(points: 1)
                return Decision.reply(Done()).tell(New.self, "a", fine, replied: Both())
                    .tell(New.self, "a", fine, replied: One()).tell(New.self, "a", fine, replied: One())
            }
        }

        struct Both: Command {
            func decide(_: Payer, in context: Context) -> Decision<Event, Done> {
                Decision(.heard(context.reply(to: New.Award.self) ?? context.reply(to: New.Fine.self) ?? 0))
            }
        }

        struct One: Command {
            func decide(_: Payer, in context: Context) -> Decision<Event, Done> {
                Decision(.heard(context.reply(to: New.Award.self) ?? 0))
            }
        }
    }

    @Test func `a node warns once about a follow-up that asks only for the reply of another command`() async throws {
        let log = InMemoryLogHandler()
        let directory = NodeDirectory()
        var configuration = directory.configuration()
        configuration.logger = Logger(label: "") { _ in log }
        try await withNode(configuration, kinds: [New.self, Payer.self]) { node in
            _ = try await node.entities(New.self, shards: 1)
            var payers = try await node.entities(Payer.self, shards: 1)
            payers.timeout = hangLimit
            try await payers["p"].waiting(upTo: hangLimit).send(Payer.Pay())
        }
        let warnings = log.entries.filter { "\($0.message)".hasPrefix("a follow-up has asked") }
        #expect(warnings.map { $0.metadata["command"] } == ["one"])
        #expect(warnings.first?.metadata["message"] == "fine")
    }

    @Test func `a node warns about a follow-up that ignores a field of its reply`() async throws {
        struct Shop: Entity {
            static let kind = "shop"
            static let commands: Commands<Self> = ["order": Order.self, "paid": Paid.self]

            enum Event: Codable, Sendable { case paid(hasReply: Bool) }
            func apply(_: Event) {}

            struct Order: Command {
                func decide(_: Shop) -> Decision<Event, Done> {
                    Decision.reply(Done()).tell(Till.self, "a", Till.Charge(fee: 1), replied: Paid())
                }
            }

            struct Paid: Command {
                func decide(_: Shop, in context: Context) -> Decision<Event, Done> {
                    Decision(.paid(hasReply: context.reply(to: OldTill.Charge.self) != nil))
                }
            }
        }
        let log = InMemoryLogHandler()
        let directory = NodeDirectory()
        var configuration = directory.configuration()
        configuration.logger = Logger(label: "") { _ in log }
        try await withNode(configuration, kinds: [Till.self, Shop.self]) { node in
            _ = try await node.entities(Till.self, shards: 1)
            var shops = try await node.entities(Shop.self, shards: 1)
            shops.timeout = hangLimit
            try await shops["s"].waiting(upTo: hangLimit).send(Shop.Order())
        }
        #expect(log.entries.compactMap { $0.metadata["field"] } == ["fee"])
    }

    @Test func `a node warns once about each field that an effect's handler ignores, and runs it`() async throws {
        struct Mail: Effect {
            static let name = "mail"
            var to: String
        }
        let sent = Mutex<[String]>([])
        var effects = EffectHandlers()
        effects.handle(Mail.self) { mail, _ in sent.withLock { $0.append(mail.to) } }
        let handler = try #require(effects.handlers[Mail.name])
        let log = InMemoryLogHandler()
        let directory = NodeDirectory()
        var configuration = directory.configuration()
        configuration.logger = Logger(label: "") { _ in log }
        try await withNode(configuration) { node in
            for json in [#"{"to":"a","reply":null}"#, #"{"to":"b","cc":"x"}"#, #"{"to":"c","bcc":"y","cc":"x"}"#] {
                try await handler(Array(json.utf8), EffectCall(key: "k", entity: "a"), node)
            }
        }
        #expect(sent.withLock { $0 } == ["a", "b", "c"])
        #expect(log.entries.compactMap { $0.metadata["field"] } == ["cc", "bcc"])
    }

    @Test func `an effect that its handler cannot decode is not given up`() async throws {
        struct Mail: Effect {
            static let name = "mail"
            var to: String
        }
        var effects = EffectHandlers()
        effects.handle(Mail.self) { _, _ in }
        let handler = try #require(effects.handlers[Mail.name])
        let directory = NodeDirectory()
        try await withNode(directory.configuration()) { node in
            let failure = await #expect(throws: Failure.self) {
                try await handler(Array("{}".utf8), EffectCall(key: "k", entity: "a"), node)
            }
            #expect(failure?.message.hasPrefix("mail cannot be read") == true)
        }
    }
}
