import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import InMemoryLogging
import Logging
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastNode

/// How `changes()` reads batches, and which positions it returns.
@Suite(.queued, .endsIfHung) struct ChangesTests {
    /// The shard, entry and revision of a change.
    private struct Seen: Hashable {
        var shard: Int
        var index: LogIndex
        var revision: UInt64

        init(_ change: Change<Counter>) {
            (shard, index, revision) = (change.shard.number, change.index, change.revision)
        }
    }

    @Test func `a change's position covers exactly the changes up to it`() async throws {
        // The first shard's share of a batch would end within an entry. The batch returns to it after the other shards.
        let logs = MadeUpLogs(events: [4_000, 20, 20], inEntriesOf: 4)
        var seen: [(change: Seen, position: FeedPosition)] = []
        for try await change in logs.counters.changes() {
            seen.append((Seen(change), try #require(change.position)))
            if seen.count == 4_040 { break }
        }
        #expect(Set(seen.map(\.change)).count == 4_040)
        for count in Array(1...9) + Array(1_355...1_415) + [2_000, 4_035, 4_037, 4_039] {
            let expected = seen[count...].map(\.change)
            var found: Set<Seen> = []
            for try await change in logs.counters.changes(.after(seen[count - 1].position)) {
                found.insert(Seen(change))
                if found.count >= expected.count { break }
            }
            #expect(found == Set(expected), "behind \(count) changes")
        }
    }

    /// HTTP and `--exec` keep to their limit, so their pages can end inside an entry.
    @Test(arguments: modelSeeds(fixed: 0..<20, new: 100))
    func `a reader that stops after any event gets all others from its position`(seed: UInt64) async throws {
        var random = RandomGenerator(seed: seed)
        let logs = MadeUpLogs(shards: Int.random(in: 1...4, using: &random), commands: 1...4, using: &random)
        let questions = try await logs.questions(about: Counter.kind)
        let limit = Int.random(in: 1...24, using: &random)
        var (start, seen) = (FeedStart.oldest, Set<MadeUpLogs.Event>())
        while seen.count < logs.events.count {
            let batch = try await questions.feed(start, limit: limit, isFresh: true)
            try #require((1...limit).contains(batch.events.count))
            let positions = BatchPositions(batch)
            for (offset, item) in batch.events.enumerated() {
                try #require(seen.insert(MadeUpLogs.Event(item)).inserted)
                let rest = try await questions.feed(
                    .after(positions.position(behind: offset + 1)), limit: 1_000, isFresh: true)
                let missed = logs.events.subtracting(seen).subtracting(rest.events.map(MadeUpLogs.Event.init))
                try #require(missed.isEmpty, "with a limit of \(limit)")
            }
            start = .after(batch.position)
        }
    }

    @Test func `exactly one batch is prefetched while the caller reads the current one`() async throws {
        let logs = MadeUpLogs(events: [30_000], inEntriesOf: 1)
        var changes = logs.counters.changes().makeAsyncIterator()
        _ = try await changes.next()
        while logs.questions < 2 { await Task.yield() }
        for _ in 0..<100 { await Task.yield() }
        #expect(logs.questions == 2)
        for _ in 1..<30_000 { _ = try await changes.next() }
    }

    @Test(arguments: [Failure.Code.timedOut, .unavailable, .noMajority, .ownerLost, .overloaded])
    func `a feed waits out failures that name no time to retry`(code: Failure.Code) async throws {
        let logs = MadeUpLogs(events: [1], inEntriesOf: 1)
        // The first fails the request for the kind's shards, and the last a request for events.
        logs.outages.withLock { $0 = [code, nil, code] }
        #expect(try await logs.counters.changes().contains { $0.revision == 1 })
        #expect(logs.outages.withLock { $0 } == [])
    }

    @Test func `a misspelt event name is reported before anything is read`() async throws {
        struct Door: Entity {
            static let kind = "door"
            static let commands: Commands<Self> = [:]
            enum Event: Codable { case opened(by: String), closed }
            func apply(_: Event) {}
        }
        let logs = MadeUpLogs(events: [1], inEntriesOf: 1)
        let doors = try await logs.entities(Door.self, shards: 1)
        let failures = [
            await #expect(throws: Failure.self) { try await doors.changes(types: ["opend"]).contains { _ in true } },
            await #expect(throws: Failure.self) {
                try await doors.changes(as: "bell", types: ["opend"]).contains { _ in true }
            },
            await #expect(throws: Failure.self) {
                try await ConsumerService(doors.changes(as: "bell", types: ["opend"])) { _ in }.run()
            },
        ]
        #expect(failures.allSatisfy { $0?.message.contains("did you mean “opened”") == true })
        #expect(try await logs.counters.changes(types: ["incremented", "other"]).contains { _ in true })
    }

    @Test func `a reader that asks for erasures is warned once that it gets none`() throws {
        let log = InMemoryLogHandler()
        let wanted = WantedEvents<Counter>(["holdfast-erased"], logger: Logger(label: "") { _ in log })
        for _ in 0..<2 { try wanted.checkNames() }
        #expect(log.entries.map { "\($0.message)".contains("cannot receive") } == [true])
    }

    @Test func `only a position inside a command has the second form`() async throws {
        let logs = MadeUpLogs(entries: [[1, 2]])
        let positions = try await logs.counters.changes().prefix(3).reduce(into: []) { $0.append($1.position!) }
        #expect(positions.map { Base64URL.decode($0.description)?.first } == [1, 2, 1])
        #expect(try positions.map { try FeedPosition($0.description) } == positions)

        var undone = positions[1]
        undone.partialEntries[0]?.term = Term(2)
        let error = await #expect(throws: FeedError.self) {
            try await logs.counters.changes(.after(undone)).contains { _ in true }
        }
        #expect(error?.failure.code == .positionOfAnotherHistory)
    }

    @Test func `a page that lacks a failed shard is not marked as the last`() async throws {
        let questions = try await MadeUpLogs(events: [2, 2], inEntriesOf: 1, failing: 1).questions(about: Counter.kind)
        let page = try await questions.feed(.oldest, limit: 100, isFresh: true)
        #expect(page.events.count == 2 && page.hasMore)
        await #expect(throws: FeedError.self) {
            _ = try await questions.feed(.after(page.position), limit: 100, isFresh: true)
        }
    }
}
