import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastEngine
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

    @Test func `a change's position covers exactly the entries that were delivered completely`() async throws {
        // The first shard's share of a batch ends within an entry. The batch continues with it after the other shards.
        let logs = MadeUpLogs(events: [4_000, 20, 20], inEntriesOf: 4)
        var seen: [(change: Seen, position: FeedPosition)] = []
        for try await change in logs.counters.changes() {
            seen.append((Seen(change), try #require(change.position)))
            if seen.count == 4_040 { break }
        }
        #expect(Set(seen.map(\.change)).count == 4_040)
        for count in Array(1...9) + Array(1_355...1_415) + [2_000, 4_035, 4_037, 4_039] {
            // If an entry is not processed completely, all of its events come again.
            let open = Set(seen[count...].map { [UInt64($0.change.shard), $0.change.index.rawValue] })
            let expected = seen.map(\.change).filter { open.contains([UInt64($0.shard), $0.index.rawValue]) }
            var found: Set<Seen> = []
            for try await change in logs.counters.changes(.after(seen[count - 1].position)) {
                found.insert(Seen(change))
                if found.count >= expected.count { break }
            }
            #expect(found == Set(expected), "behind \(count) changes")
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

    @Test func `a page that lacks a failed shard is not marked as the last`() async throws {
        let questions = try await MadeUpLogs(events: [2, 2], inEntriesOf: 1, failing: 1).questions(about: Counter.kind)
        let page = try await questions.feed(.oldest, limit: 100, isFresh: true)
        #expect(page.events.count == 2 && page.hasMore)
        await #expect(throws: FeedError.self) {
            _ = try await questions.feed(.after(page.position), limit: 100, isFresh: true)
        }
    }
}

/// Answers with events of generated logs.
private final class MadeUpLogs: ClusterAccess {
    private let logs: [[Entry]]
    private let asked = Mutex(0)
    /// How the next requests fail; nil lets one succeed.
    let outages = Mutex<[Failure.Code?]>([])
    /// A shard without an owner.
    private let failing: UInt32?

    /// - Parameter events: how many each shard has; each event belongs to another entity.
    init(events: [Int], inEntriesOf size: Int, failing: UInt32? = nil) {
        self.failing = failing
        logs = events.map { count in
            stride(from: 0, to: count, by: size).map { first in
                let record = EntryRecord(
                    entity: Array("c".utf8), firstRevision: UInt64(first + 1),
                    events: Array(
                        "[\(Array(repeating: #"{"incremented":{"by":1}}"#, count: size).joined(separator: ","))]".utf8),
                    request: nil,
                    fingerprint: 0, reply: [], recordedAt: .zero)
                return Entry(
                    term: Term(1), index: LogIndex(UInt64(first / size + 1)), type: .record, payload: record.encoded(),
                    checksum: 0)
            }
        }
    }

    var counters: EntityCollection<Counter> { EntityCollection(channel: self, timeout: .seconds(1)) }
    /// How many pages of events were requested.
    var questions: Int { asked.withLock { $0 } }

    func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
        EntityCollection(channel: self, timeout: .seconds(1))
    }

    func perform(_ request: Request, timeout: Duration) async -> Response {
        if let code = outages.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) {
            return .failed(RequestFailure(.notCommitted, code, "an outage"))
        }
        guard case .shard(let question) = request, case .events(let selection) = question.topic else {
            let kind = KindRecord(name: Counter.kind, shards: logs.count, replication: 1, firstGroup: GroupID(1))
            let map = ClusterMap(
                cluster: UniqueID(high: 1, low: 2), node: NodeID(1), directoryIndex: 1, members: [], kinds: [kind],
                owners: [], pausedEffects: nil)
            return .document((try? JSON.encode(map)) ?? [])
        }
        asked.withLock { $0 += 1 }
        if question.shard == failing { return .failed(.noOwner) }
        let log = logs[Int(question.shard)]
        var cursor = LogCursor(index: .zero, term: .zero)
        if case .after(let start) = selection.start { cursor = start }
        var walk = FeedWalk(selection, from: cursor)
        for entry in log[Int(cursor.index.rawValue)...] where !walk.isFull {
            walk.take(entry)
        }
        return .document(walk.encodedPage(through: LogIndex(UInt64(log.count))))
    }
}
