import Holdfast
import HoldfastPrimitives
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient

private struct Record<Target: Entity>: Command {
    var events: [Target.Event]
    func decide(_: Target) -> Decision<Target.Event, Done> { Decision(events: events, reply: Done()) }
}

private struct Old: Entity {
    static let kind = "loan"
    static let commands: Commands<Self> = ["record": Record<Self>.self]

    enum Event: Codable { case single(number: Int), triple(number: Int), noise }
    func apply(_: Event) {}
}

/// It reads each `triple` as three events, two of which are equal.
private struct New: Entity {
    static let kind = "loan"
    static let version: UInt32 = 2
    static let upcasts: Upcasts = [.split("triple", in: 2) { [("part", $0), ("single", $0), ("part", $0)] }]
    static let commands: Commands<Self> = ["record": Record<Self>.self]

    enum Event: Codable, Hashable { case single(number: Int), part(number: Int), noise }
    func apply(_: Event) {}
}

/// What readers of a real node get if they stop at random, compared with what was written.
@Suite(.queued, .endsIfHung) struct ExactlyOnceModelTests {
    /// Each entity's events, in order.
    private typealias Histories = [String: [New.Event]]

    private static let seeds = modelSeeds(fixed: 0..<6, new: 12)

    /// Writes commands of up to six events with the old version, and passes a reader of the new one to `body`.
    /// - Parameter splitsOnNode: whether the node is upgraded too, so that it splits the events instead of the reader.
    private func withLoans(
        splitsOnNode: Bool, using random: inout RandomGenerator,
        _ body: (EntityCollection<New>, Histories, inout RandomGenerator) async throws -> Void
    ) async throws {
        let directory = NodeDirectory()
        var written = Histories()
        var node = try await Node.start(directory.configuration(), kinds: [Old.self])
        let old = try await node.entities(Old.self, shards: 2).waiting(upTo: hangLimit)
        for command in 0..<12 {
            let id = "m\(Int.random(in: 0..<4, using: &random))"
            var events: [Old.Event] = []
            for number in (0..<Int.random(in: 1...6, using: &random)).map({ 10 * command + $0 }) {
                let choices: [(Old.Event, [New.Event])] = [
                    (.single(number: number), [.single(number: number)]), (.noise, [.noise]),
                    (.triple(number: number), [.part(number: number), .single(number: number), .part(number: number)]),
                ]
                let (stored, read) = choices.randomElement(using: &random)!
                events.append(stored)
                written[id, default: []] += read
            }
            try await old[id].send(Record<Old>(events: events))
        }
        if splitsOnNode {
            await node.stop()
            node = try await Node.start(directory.configuration(), kinds: [New.self])
            try await node.waitUntilReady()
        }
        do {
            try await body(EntityCollection(channel: node, timeout: hangLimit), written, &random)
        } catch { Issue.record(error) }
        await node.stop()
    }

    private func filtered(_ histories: Histories, by types: [String]) -> Histories {
        histories.mapValues { $0.filter { event in types.isEmpty || types.contains { "\(event)".hasPrefix($0) } } }
            .filter { !$0.value.isEmpty }
    }

    private func count(_ histories: Histories) -> Int { histories.values.map(\.count).reduce(0, +) }

    @Test(arguments: seeds, [false, true])
    func `a reader that stores each position with its result gets every change once`(seed: UInt64, splitsOnNode: Bool)
        async throws
    {
        var random = RandomGenerator(seed: seed)
        try await withLoans(splitsOnNode: splitsOnNode, using: &random) { loans, written, random in
            for types in [[], ["part"], ["single", "part"]] {
                let expected = filtered(written, by: types)
                var stored: (results: Histories, position: String?) = ([:], nil)
                while count(stored.results) < count(expected) {
                    let start = try stored.position.map { FeedStart.after(try FeedPosition($0)) } ?? .oldest
                    let length = min(Int.random(in: 1...4, using: &random), count(expected) - count(stored.results))
                    let before = count(stored.results)
                    for try await change in loans.changes(start, types: types).prefix(length) {
                        stored.results[change.id, default: []].append(change.event)
                        stored.position = try #require(change.position).description
                        // Otherwise a reader that had missed a change would wait for it forever.
                        try #require(expected[change.id]?.starts(with: stored.results[change.id]!) == true, "\(types)")
                    }
                    try #require(count(stored.results) == before + length)
                }
                #expect(stored.results == expected)
            }
        }
    }

    /// A consumer's record cannot point between the parts of a split event, so this reader stops only after an event.
    @Test(arguments: seeds, [false, true])
    func `a consumer continues after its last acknowledged event`(seed: UInt64, splitsOnNode: Bool) async throws {
        var random = RandomGenerator(seed: seed)
        try await withLoans(splitsOnNode: splitsOnNode, using: &random) { loans, written, random in
            var results = Histories()
            var (name, start) = ("first", FeedStart.oldest)
            while count(results) < count(written) {
                let consumer = loans.changes(as: name, from: start)
                for try await change in consumer {
                    results[change.id, default: []].append(change.event)
                    try #require(written[change.id]?.starts(with: results[change.id]!) == true)
                    let parts = results[change.id]!.count { if case .part = $0 { true } else { false } }
                    guard parts % 2 == 0, count(results) == count(written) || Bool.random(using: &random) else {
                        continue
                    }
                    if Bool.random(using: &random) {
                        try await consumer.acknowledge(change)
                    } else {
                        (name, start) = ("from\(count(results))", .after(try #require(change.position)))
                    }
                    break
                }
            }
            #expect(results == written)
        }
    }

    private final class Acknowledgements: Sendable {
        let entries = Mutex<[(task: Int, change: Change<Counter>)]>([])
    }

    private func withCounters(_ body: (EntityCollection<Counter>, ConsumerTable) async throws -> Void) async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration(), kinds: [Counter.self]) { node in
            let counters = try await node.entities(Counter.self, shards: 4).waiting(upTo: hangLimit)
            for number in 0..<20 { try await counters["c\(number)"].send(Counter.Increment(by: 1)) }
            try await body(counters, node.consumers(timeout: hangLimit))
        }
    }

    @Test func `every acknowledgement of the tasks on one shared consumer takes effect`() async throws {
        try await withCounters { counters, table in
            let consumer = counters.changes(as: "mail", shared: true)
            let log = Acknowledgements()
            try await withThrowingTaskGroup(of: Void.self) { group in
                for task in 0..<3 {
                    group.addTask {
                        for try await change in consumer {
                            try await consumer.acknowledge(change)
                            log.entries.withLock { $0.append((task, change)) }
                        }
                    }
                }
                var random = RandomGenerator(seed: 1)
                while log.entries.withLock({ Set($0.map(\.task)).count }) < 3 {
                    try await counters["c\(Int.random(in: 0..<20, using: &random))"].send(Counter.Increment(by: 1))
                }
                group.cancelAll()
                try await group.waitForAll()
            }
            let position = try FeedPosition(try await table.state("mail").0.position ?? "")
            let lost = log.entries.withLock { $0 }.filter {
                position.cursors[$1.shard.number]?.index ?? .zero < $1.index
            }
            #expect(lost.isEmpty)
        }
    }

    @Test func `an acknowledgement throws if its reader has lost the name, or is another consumer's`() async throws {
        try await withCounters { counters, _ in
            let consumer = counters.changes(as: "mail")
            var (first, second) = (consumer.makeAsyncIterator(), consumer.makeAsyncIterator())
            let changes = [try await first.next()!, try await second.next()!]
            let taken = await #expect(throws: Failure.self) { try await consumer.acknowledge(changes[0]) }
            let other = counters.changes(as: "other")
            _ = try await other.first { _ in true }
            let foreign = await #expect(throws: Failure.self) { try await other.acknowledge(changes[1]) }
            #expect([taken?.code, foreign?.code] == [.consumerTaken, .malformed])
            try await consumer.acknowledge(changes[1])
        }
    }

    @Test(arguments: [false, true])
    func `a service throws if its name is in use for another kind`(isShared: Bool) async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration(), kinds: [Counter.self, Old.self]) { node in
            let counters = try await node.entities(Counter.self, shards: 1).waiting(upTo: hangLimit)
            try await counters["a"].send(Counter.Increment(by: 1))
            _ = try await counters.changes(as: "mail", shared: isShared).first { _ in true }
            let service = ConsumerService(try await node.entities(Old.self, shards: 1).changes(as: "mail")) { _ in }
            let failure = await #expect(throws: Failure.self) { try await service.run() }
            #expect(failure?.code == .malformed && failure?.message.contains("“counter”") == true)
        }
    }

    @Test func `an acknowledgement throws if its shard has moved to another reader`() async throws {
        try await withCounters { counters, _ in
            let consumer = counters.changes(as: "mail", shared: true)
            let (delivered, continuation) = AsyncStream.makeStream(of: Change<Counter>.self)
            let first = Task { for try await change in consumer { continuation.yield(change) } }
            defer { first.cancel() }
            let held = await delivered.prefix(20).reduce(into: []) { $0.append($1) }
            var second = consumer.makeAsyncIterator()
            let moved = try #require(try await second.next()).shard
            let late = try #require(held.last { $0.shard == moved })
            let failure = await #expect(throws: Failure.self) { try await consumer.acknowledge(late) }
            #expect(failure?.code == .consumerTaken)
        }
    }
}
