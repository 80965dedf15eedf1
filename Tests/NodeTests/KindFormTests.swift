import Foundation
import Holdfast
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastSchemas
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastNode

/// Programs that differ in the form of a kind under one version number.
@Suite(.queued, .endsIfHung)
struct KindFormTests {
    private struct Basket: Entity {
        static let kind = "basket"
        static let commands: Commands<Self> = ["add": Add<Self>.self]
        var sum = 0
        mutating func apply(_ event: Int) { sum += event }
    }

    /// It could read the states of `Basket`, and would count from there.
    private struct Counting: Entity {
        static let kind = "basket"
        static let commands: Commands<Self> = ["add": Add<Self>.self]
        var sum = 0
        var additions: Int?
        mutating func apply(_ event: Int) { (sum, additions) = (sum + event, (additions ?? 0) + 1) }
    }

    private struct Add<Target: Entity>: Command where Target.Event == Int {
        func decide(_: Target) -> Decision<Int, Done> { Decision(1) }
    }

    private struct Shape<Member: Codable & Sendable, Event: Codable & Sendable>: Entity {
        static var kind: String { "basket" }
        static var commands: Commands<Self> { [:] }
        var member: Member?
        func apply(_: Event) {}
    }

    private let folder = NSTemporaryDirectory() + "/holdfast-\(UUID().uuidString)"

    private func start(_ number: Int, _ kind: any Entity.Type, seeds: [String] = [], retaining entries: Int? = nil)
        async throws -> Node
    {
        var configuration = NodeConfiguration(dataDirectory: "\(folder)/\(number)")
        configuration.listenAddress = "127.0.0.1:0"
        configuration.seeds = seeds
        configuration.engine.comparisonInterval = .milliseconds(200)
        configuration.engine.checkpointInterval = .milliseconds(50)
        configuration.engine.fullReportInterval = .milliseconds(200)
        configuration.engine.retainedEntries = entries
        let node = try await Node.start(configuration, kinds: [kind])
        try await node.waitUntilReady()
        return node
    }

    /// The states in a node's journal, by id.
    private func stored(_ number: Int) throws -> [String] {
        let reader = try JournalReader(directory: "\(folder)/\(number)")
        defer { reader.close() }
        return try reader.checkpoint(of: GroupID(1))?.state.entities.map {
            String(decoding: $0.stored().state, as: UTF8.self)
        } ?? []
    }

    private func expectSoon<Value: Equatable>(
        _ expected: Value, at place: SourceLocation = #_sourceLocation, _ value: () async throws -> Value
    ) async throws {
        let end = ContinuousClock.now + hangLimit
        while try await value() != expected, ContinuousClock.now < end { try await Task.sleep(for: .milliseconds(50)) }
        let found = try await value()
        #expect(found == expected, sourceLocation: place)
    }

    @Test func `a new property is rolled out and back, on one node and on all, and replicas never differ`() async throws
    {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var nodes = [try await start(0, Basket.self)]
        for number in 1...2 { nodes.append(try await start(number, Basket.self, seeds: [nodes[0].address])) }
        try await nodes[0].waitFor(members: 3)
        let baskets = try await nodes[0].entities(Basket.self, shards: 1)
        try await nodes[0].waitUntilSettled()
        for id in ["busy", "quiet"] { _ = try await baskets[id].send(Add()) }

        var (isChanged, sum) = ([false, false, false], 1)
        for number in [2, 2, 0, 1, 2, 0, 1, 2] {
            isChanged[number].toggle()
            #expect(await nodes[number].measurements()?.engine.tally.statesDiffering == 0)
            await nodes[number].stop()
            nodes[number] = try await start(
                number, isChanged[number] ? Counting.self : Basket.self, seeds: [nodes[(number + 1) % 3].address])
            let counts = isChanged.count { $0 } >= 2
            try await expectSoon(isChanged.map { $0 != counts }) {
                try await nodes[0].status().programs.map {
                    $0.kinds.contains { $0.problem?.contains("state.additions") ?? false }
                }
            }
            // Also states that no caller has touched since become those of the serving form.
            let states = [sum, 1].map { counts ? #"{"sum":\#($0),"additions":\#($0)}"# : #"{"sum":\#($0)}"# }
            for place in 0..<3 where isChanged[place] == counts { try await expectSoon(states) { try stored(place) } }

            _ = try await nodes[number].entities(Basket.self)["busy"].send(Add())
            sum += 1
            for node in nodes {
                let state = try await node.entities(Counting.self)["busy"].state(consistency: .local).state
                #expect(state.additions == (counts ? state.sum : nil))
            }
        }
        for node in nodes { await node.stop() }
    }

    @Test func `a single node rebuilds its states, and refuses a form that would lose something`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var sum = 0
        let runs: [(kind: any Entity.Type, retained: Int?, refusal: String?)] = [
            (Basket.self, nil, nil), (Counting.self, nil, nil), (Basket.self, nil, nil),
            (Shape<Int, String>.self, nil, "event changed from integer to string"),
            (Counting.self, 1_000, "events are trimmed"), (Basket.self, 1_000, nil),
        ]
        for (kind, retained, refusal) in runs {
            let node = try await start(0, kind, retaining: retained)
            try await node.register(kind, shards: 1)
            let basket = try await node.entities(Counting.self)["a"]
            if let refusal {
                let failure = try await withGrowingTimeout { timeout in
                    await #expect(throws: Failure.self) {
                        try await node.entities(Counting.self, timeout: timeout)["a"].state()
                    }
                } until: {
                    $0?.message.contains(refusal) != false
                }
                #expect(failure?.message.contains(refusal) == true, "\(String(describing: failure))")
            } else {
                _ = try await basket.send(Add())
                sum += 1
                let state = try await basket.state().state
                #expect(state.sum == sum && state.additions == (kind == Counting.self ? sum : nil))
            }
            await node.stop()
        }
    }

    private enum Sale: Codable { case sold }
    private enum SaleOrReturn: Codable { case sold, returned }

    private struct Shop<Event: Codable & Sendable>: Entity {
        static var kind: String { "basket" }
        static var commands: Commands<Self> { ["sell": Sell.self] }
        var sum = 0
        mutating func apply(_: Event) { sum += 1 }

        struct Sell: Command {
            func decide(_ shop: Shop) -> Decision<Event, Int> {
                Decision(try! JSONDecoder().decode(Event.self, from: Data(#"{"sold":{}}"#.utf8)), reply: shop.sum + 1)
            }
        }
    }

    @Test func `a form that only adds an event serves the states whose events are trimmed`() async throws {
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let old = try await start(0, Shop<Sale>.self, retaining: 0)
        let shop = try await old.entities(Shop<Sale>.self, shards: 1)["a"]
        var sum = 0
        func isTrimmed() throws -> Bool {
            let reader = try JournalReader(directory: "\(folder)/0")
            defer { reader.close() }
            let request = LoadRequest(entity: [97], wantsState: true, key: nil, checkpoint: .zero, isRebuild: true)
            return try reader.load(GroupID(1), [request])[0].state?.state.isEmpty == false
        }
        repeat { sum = try await shop.send(Shop<Sale>.Sell()).reply } while try !isTrimmed()
        await old.stop()
        for _ in 1...2 {
            let new = try await start(0, Shop<SaleOrReturn>.self, retaining: 0)
            sum += 1
            #expect(try await new.entities(Shop<SaleOrReturn>.self)["a"].send(Shop<SaleOrReturn>.Sell()).reply == sum)
            await new.stop()
        }
    }

    @Test func `a form has the members at any depth, whatever their order and the names of their types`() {
        struct Old: Codable { var (seat, paid) = (0, Date()) }
        struct Reordered: Codable { var (paid, seat) = (Date(), 0) }
        struct New: Codable { var (seat, note) = ("", "") }
        let old = KindForm(Shape<[UUID: [Old]], Int>.self)
        #expect(KindForm(Shape<[UUID: [Reordered]], Int>.self) == old)
        #expect(
            KindForm(Shape<[UUID: [New]], Int>.self).difference(from: old)
                == "state.member.*.*.note is new, state.member.*.*.paid is missing, state.member.*.*.seat changed from integer to string"
        )
        #expect(old.id == 3_903_077_084, "logs keep the id, so it must be the same in every release")
    }

    @Test func `the states of a form that never served have a version, so that they can be upgraded`() throws {
        let runtimes = KindRuntime.withForms([Basket.self, Counting.self])
        var shards = try runtimes.map { try ShardMachine(runtime: $0, settings: ShardSettings(), restored: .newborn) }
        let record = shards[0].payload(of: .form, wall: WallTime(milliseconds: 0), at: .zero, salt: .zero)
        _ = try shards[1].apply(Entry(term: Term(1), index: LogIndex(1), type: .record, payload: record, checksum: 0))
        #expect(shards[1].codeID == runtimes[1].form?.id && shards[1].forms.version(of: shards[1].codeID) == 1)
    }

    @Test func `events stay readable with new cases and optional members only`() {
        enum Old: Codable { case sold(seat: Int) }
        enum Wider: Codable { case sold(seat: Int, note: String?), returned(seat: Int) }
        enum Stricter: Codable { case sold(seat: Int, note: String) }
        let (old, wider) = (KindForm(Shape<Int, Old>.self), KindForm(Shape<Int, Wider>.self))
        #expect(wider.difference(from: old) == "event.returned is new, event.sold.note is new")
        #expect(wider.unreadEvents(of: old) == nil && old.unreadEvents(of: wider) != nil)
        #expect(KindForm(Shape<Int, Stricter>.self).unreadEvents(of: old) != nil)
    }

    @Test func `a decoder that traps on made-up values does not end the process`() {
        struct Currency: Codable {
            init(from decoder: any Decoder) throws { if try String(from: decoder).count != 3 { raise(SIGTRAP) } }
        }
        let kind = Shape<Currency, Int>.self
        #expect(KindRuntime.withForms([kind])[0].form == KindForm(kind, runsDecoders: false))
    }

    @Test func `a decoder that traps only in the schema for expressions leaves the form as it is`() {
        struct Pair: Codable {
            init(from decoder: any Decoder) throws {
                _ = try decoder.unkeyedContainer()
                raise(SIGTRAP)
            }
        }
        let kind = Shape<Pair, Int>.self
        let runtime = KindRuntime.withForms([kind])[0]
        #expect(runtime.form == KindForm(kind))
        #expect(runtime.stateSchema == Schema.forExpressions(kind, isThorough: false))
    }
}
