import Holdfast
import HoldfastPrimitives
import HoldfastProtocol
import Logging
import ServiceLifecycle
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient

@Suite(.queued, .endsIfHung) struct ConsumerServiceTests {
    /// What the handlers of several services have seen.
    private final class Seen: Sendable {
        let changes = Mutex<[(service: Int, id: String)]>([])

        var ids: [String] { changes.withLock { $0.map(\.id) } }
        var services: [Int] { changes.withLock { $0.map(\.service) } }
    }

    private static let quiet = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private func run(_ body: (Node, EntityCollection<Counter>) async throws -> Void) async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration()) { node in
            try await body(node, try await node.entities(Counter.self, shards: 3))
        }
    }

    private func record(on node: Node) async -> ConsumerRecord? {
        try? await EntityCollection<ConsumerRecord>(channel: node, timeout: hangLimit)["mailer"].state().state
    }

    @Test func `one service reads all shards, and a standby continues after its graceful shutdown`() async throws {
        try await run { node, counters in
            let seen = Seen()
            var running: [(group: ServiceGroup, task: Task<Void, any Error>)] = []
            for number in 0..<2 {
                let service = ConsumerService(counters.changes(as: "mailer")) { change in
                    seen.changes.withLock { $0.append((number, change.id)) }
                }
                let group = ServiceGroup(services: [service], logger: Self.quiet)
                running.append((group, Task { try await group.run() }))
                try await wait("the service has joined") { await record(on: node)?.members?.count == number + 1 }
            }
            let ids = (0..<12).map { "c\($0)" }
            for (reader, (group, task)) in running.enumerated() {
                let expected = ids.prefix(6 * (reader + 1))
                for id in expected.suffix(6) { try await counters[id].send(Counter.Increment(by: 1)) }
                try await wait("the changes are handled") { Set(seen.ids) == Set(expected) }
                await group.triggerGracefulShutdown()
                try await task.value
            }
            #expect(seen.services == Array(repeating: 0, count: 6) + Array(repeating: 1, count: 6))
        }
    }

    @Test func `neither a handler's error nor a reset ends the service`() async throws {
        try await run { node, counters in
            let seen = Seen()
            try await counters["a"].send(Counter.Increment(by: 1))
            let service = ConsumerService(counters.changes(as: "mailer"), logger: Self.quiet) { change in
                seen.changes.withLock { $0.append((0, change.id)) }
                if seen.ids.count == 1 { throw Failure(.closed, "the handler's own client") }
            }
            let task = Task { try await service.run() }
            try await wait("the second attempt is acknowledged") {
                (try? await node.consumers().list().first?.behind) == 0
            }
            #expect(seen.ids == ["a", "a"])
            try await node.consumers().reset("mailer", to: .oldest)
            try await counters["a"].send(Counter.Increment(by: 1))
            try await wait("both changes come again") { seen.ids.count >= 4 }
            task.cancel()
            try await task.value
        }
    }

    @Test(arguments: [false, true])
    func `a service takes the name from a plain reader only when that is silent`(isSilent: Bool) async throws {
        try await run { node, counters in
            let seen = Seen()
            let sole = try await ReaderSession(
                node.consumers(), name: "mailer", kind: Counter.kind, from: .oldest, isShared: false,
                policy: ReaderState.Policy(acknowledging: .byApplication))
            var service = ConsumerService(counters.changes(as: "mailer")) { change in
                seen.changes.withLock { $0.append((0, change.id)) }
            }
            service.policy.silence = isSilent ? .milliseconds(30) : hangLimit
            let task = Task { [service] in try await service.run() }
            for _ in 0..<10 { try await counters["a"].send(Counter.Increment(by: 1)) }
            if isSilent {
                try await wait("the service reads") { seen.ids.count == 10 }
            } else {
                try await sole.acknowledge(try await node.questions(about: Counter.kind).end(), ofChangeIn: 0)
                #expect(seen.ids.isEmpty)
            }
            task.cancel()
            try await task.value
        }
    }

    @Test func `a standby gets all shards when the reader's lease has run out, and keeps them`() throws {
        var record = ConsumerRecord()
        let start = ContinuousClock.now
        var parts = ["first", "second"].map {
            ReaderShare(
                feed: "counter", reader: $0, member: $0, origin: FeedPosition(history: 7, shards: 3), start: nil,
                every: .seconds(5), isExclusive: true, now: start)
        }
        func shards(of reader: Int, at seconds: Int64) throws -> Set<Int> {
            let now = start + .seconds(seconds)
            let (attempt, command) = parts[reader].ask(at: now)
            let decision = try command.decide(
                record, in: Context(id: "mailer", now: Moment(milliseconds: seconds * 1_000)))
            for event in decision.events { record.apply(event) }
            _ = try parts[reader].adopt(decision.reply, for: attempt, behind: nil, at: now)
            return parts[reader].shards
        }
        #expect(try shards(of: 0, at: 0) == [0, 1, 2] && shards(of: 1, at: 1) == [])
        #expect(try shards(of: 0, at: 5) == [0, 1, 2] && shards(of: 1, at: 34) == [])
        #expect(try shards(of: 1, at: 35) == [0, 1, 2] && shards(of: 0, at: 36) == [])
    }

    @Test func `a reader that returns to its own shards continues after what another has acknowledged`() throws {
        let origin = FeedPosition(history: 7, shards: 1)
        var later = origin
        later.cursors[0] = LogCursor(index: LogIndex(9), term: Term(1))
        var part = ReaderShare(
            feed: "counter", reader: "r", member: "m", origin: origin, start: nil, every: .seconds(5),
            isExclusive: true, now: .now
        )
        func renew(behind given: FeedPosition?, acknowledged: FeedPosition) throws -> FeedPosition? {
            let (attempt, _) = part.ask(at: .now)
            let assignment = ConsumerRecord.Assignment(
                lease: 1, shards: [0], position: "\(acknowledged)", isSettled: true)
            return try part.adopt(assignment, for: attempt, behind: given, at: .now)
        }
        #expect(try renew(behind: nil, acknowledged: origin) == origin)
        #expect(try renew(behind: later, acknowledged: origin) == nil)
        #expect(try renew(behind: origin, acknowledged: later) == later)

        // A renewal in the background must not hide that the lease had run out.
        let thawed = ContinuousClock.now + ConsumerRecord.Share.length * 2
        let (attempt, _) = part.ask(at: thawed)
        let same = ConsumerRecord.Assignment(lease: 1, shards: [0], position: "\(later)", isSettled: true)
        _ = part.noteRenewal(same, for: attempt, at: thawed)
        #expect(part.hasLapsed && part.next <= thawed)
    }
}
