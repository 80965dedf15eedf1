import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import Logging
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastNode

@Suite(.queued, .endsIfHung) struct FollowerTests {
    private final class Shard: Sendable {
        struct State {
            /// How many events the leader and the nearest replica have.
            var leader = 5
            var replica = 5
            var readFailure: Failure?
            var hasLeader = true
        }

        let state = Mutex(State())
    }

    /// The events 1, 2, … in pages of two.
    private struct Numbers: FollowedEvents {
        let shard: Shard
        var last = 0

        mutating func read(isFresh: Bool) throws -> (page: [Int], isEmpty: Bool, hasMore: Bool) {
            let state = shard.state.withLock { $0 }
            let end = isFresh ? state.leader : state.replica
            let page = Array(stride(from: last + 1, through: end, by: 1).prefix(2))
            last += page.count
            // After the change, which the follower must discard.
            if let failure = state.readFailure { throw FeedError(failure) }
            return (page, page.isEmpty, last < end)
        }

        func isBehind() throws -> Bool {
            let state = shard.state.withLock { $0 }
            guard state.hasLeader else { throw Failure(.unavailable, "no leader") }
            return last < state.leader
        }
    }

    private let shard = Shard()

    private func follower(readsAhead: Bool = false, checkInterval: Duration = hangLimit) -> Follower<Numbers> {
        Follower(Numbers(shard: shard), pauses: nil, readsAhead: readsAhead, checkInterval: checkInterval)
    }

    private func pages(_ count: Int, of follower: inout Follower<Numbers>) async throws -> [[Int]?] {
        var pages: [[Int]?] = []
        for _ in 0..<count { pages.append(try await follower.next()) }
        return pages
    }

    @Test func `a follower resumes after an outage, and ends at any other error`() async throws {
        var follower = follower()
        #expect(try await pages(1, of: &follower) == [[1, 2]])
        shard.state.withLock { $0.readFailure = Failure(.unavailable, "") }
        #expect(try await pages(2, of: &follower) == [nil, nil])
        #expect(follower.outage?.code == .unavailable && !follower.isCutOff)
        shard.state.withLock { $0.readFailure = nil }
        #expect(try await pages(3, of: &follower) == [[3, 4], [5], []])
        #expect(follower.outage == nil)
        shard.state.withLock { $0.readFailure = Failure(.positionGone, "") }
        await #expect(throws: FeedError.self) { try await follower.next() }
    }

    @Test(arguments: [false, true])
    func `a follower reads from the leader until it has what its replica lacks`(readsAhead: Bool) async throws {
        shard.state.withLock { $0.replica = 0 }
        var trusting = follower(readsAhead: readsAhead)
        #expect(try await pages(2, of: &trusting) == [[], []])
        var checking = follower(readsAhead: readsAhead, checkInterval: .zero)
        #expect(try await pages(4, of: &checking) == [[1, 2], [3, 4], [5], []])
    }

    @Test func `without a leader, a follower still gets the events of its replica`() async throws {
        shard.state.withLock { $0.hasLeader = false }
        var follower = follower(checkInterval: .zero)
        #expect(try await pages(1, of: &follower) == [[1, 2]])
        #expect(follower.isCutOff && follower.outage?.code == .unavailable)
    }

    @Test func `a follower that is moved drops the page that it has read ahead`() async throws {
        var follower = follower(readsAhead: true)
        #expect(try await pages(1, of: &follower) == [[1, 2]])
        follower.resume(with: Numbers(shard: shard, last: 1))
        #expect(try await pages(2, of: &follower) == [[2, 3], [4, 5]])
    }

    // MARK: Read models

    /// A node whose replicas never have new events, and which can be cut off.
    private final class StaleNode: RequestSender {
        let node: Node
        let isCutOff = Atomic(false)
        let refusals = Atomic(0)

        init(_ node: Node) { self.node = node }

        func perform(_ request: Request, timeout: Duration) async -> Response {
            if isCutOff.load(ordering: .relaxed) {
                refusals.add(1, ordering: .relaxed)
                return .failed(RequestFailure(.notCommitted, .noMajority, "it is cut off"))
            }
            guard case .shard(let question) = request, question.consistency == .local,
                case .read(.events(let selection)) = question.content, case .after(let cursor) = selection.start
            else { return await node.perform(request, timeout: hangLimit) }
            return .document(FeedPage(through: cursor, isLast: true).encoded())
        }

        func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
            try await node.entities(kind, shards: shards)
        }
    }

    /// Stores only the position.
    private final class Store: RowStore, ModelTables {
        let location = StoreLocation(key: "file", name: "test", removal: "")
        let version = 1
        let build = "first"
        private let position = Mutex<String?>(nil)

        func textRows(_ sql: String, _ values: [String]) -> [[String: String]] {
            position.withLock { position in
                if sql.hasPrefix("INSERT INTO holdfast_positions") { position = position ?? values[1] }
                if sql.hasPrefix("UPDATE holdfast_positions") { position = values[0] }
                return sql.contains("holdfast_positions") ? [["position": position ?? ""]] : []
            }
        }

        func run<Value: Sendable>(_ body: @escaping @Sendable (Store) throws -> Value) throws -> Value {
            try body(self)
        }
        func transact(_ body: @escaping @Sendable (Store) throws -> Void) throws { try body(self) }
        func isStoreError(_ error: any Error) -> Bool { false }
        func isCurrent() -> Bool { true }
        func replace(with other: Store) -> Bool { false }
        func close() {}
    }

    @Test func `a read model waits out an outage, and gets the events that its replica lacks`() async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration()) { node in
            var counters = try await node.entities(Counter.self, shards: 2)
            counters.timeout = hangLimit
            let stale = StaleNode(node)
            let applied = Mutex<[UInt64]>([])
            let isFollowing = Atomic(false)
            let source = RowSource<Store>(Counter.self, erased: nil) { change, _ in
                applied.withLock { $0.append(change.revision) }
            }
            let follower = RowFollower(
                source: source, callSource: 0, store: Store(), cluster: stale, logger: node.logger
            ) { _ in
                isFollowing.store(true, ordering: .relaxed)
            }
            let task = Task { try await follower.run(isEnding: false, failsIfTrimmed: false) }
            try await wait("the first read") { isFollowing.load(ordering: .relaxed) }
            stale.isCutOff.store(true, ordering: .relaxed)
            for _ in 0..<3 { try await counters["a"].send(Counter.Increment(by: 1)) }
            try await wait("reads that fail") { stale.refusals.load(ordering: .relaxed) > 4 }
            stale.isCutOff.store(false, ordering: .relaxed)
            try await wait("the events") { applied.withLock { $0.count >= 3 } }
            task.cancel()
            _ = await task.result
            #expect(applied.withLock { $0 } == [1, 2, 3])
        }
    }
}
