import Foundation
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

/// Pauses, bad events, rival services, batches and idle readers.
@Suite(.queued, .endsIfHung) struct ConsumerControlTests {
    private struct Note: Entity {
        static let kind = "note"
        static let commands: Commands<Self> = ["write": Write.self]

        enum Event: Codable, Sendable { case written, signed }
        func apply(_: Event) {}

        struct Write: Command {
            var count = 1
            func decide(_: Note) -> Decision<Event, Int> {
                Decision(events: Array(repeating: .written, count: count), reply: 0)
            }
        }
    }

    private struct Bounced: Error {}

    private final class Seen: Sendable {
        private let changes = Mutex<[String]>([])

        var all: [String] { changes.withLock { $0 } }
        func add(_ change: Change<Note>) { changes.withLock { $0.append("\(change.id)\(change.revision)") } }
    }

    private let log = InMemoryLogHandler()
    private let seen = Seen()

    private func run(_ body: (Node, EntityCollection<Note>, ConsumerTable) async throws -> Void) async throws {
        let directory = NodeDirectory()
        try await withNode(directory.configuration()) { node in
            var notes = try await node.entities(Note.self, shards: 2)
            notes.timeout = hangLimit
            try await body(node, notes, node.consumers(timeout: hangLimit))
        }
    }

    private func start(
        _ consumer: Consumer<Note>, _ acknowledging: ConsumerService<Note>.Acknowledging = .eachChange,
        throwingAt bad: String = ""
    ) -> Task<Void, any Error> {
        let logger = Logger(label: "") { _ in log }
        let service = ConsumerService(consumer, acknowledging: acknowledging, logger: logger) { change in
            if "\(change.id)\(change.revision)" == bad { throw Bounced() }
            seen.add(change)
        }
        return Task { try await service.run() }
    }

    private func stop(_ task: Task<Void, any Error>) async throws {
        task.cancel()
        try await task.value
    }

    private func listed(_ table: ConsumerTable) async throws -> ListedConsumer? {
        try await table.addingControls(to: table.list()).first
    }

    private func revision(_ table: ConsumerTable) async throws -> UInt64 {
        try await table.records["mailer"].state().revision
    }

    @Test(arguments: [false, true])
    func `an event at which the handler keeps throwing is named, and only it is skipped`(inBatches: Bool) async throws {
        try await run { node, notes, table in
            for count in [1, 3, 1] { try await notes["a"].send(Note.Write(count: count)) }
            let task = start(notes.changes(as: "mailer"), inBatches ? .inBatches : .eachChange, throwingAt: "a3")
            try await wait("the failure") { try await listed(table)?.failing.isEmpty == false }
            let event = try #require(try await listed(table)?.failing.first)
            #expect(event.entity == "a" && event.place.revision == 3 && !event.isCrash)
            #expect(try await listed(table).map(ConsumerDocument.init)?.blocked == true)
            let line = try #require(log.entries.first { $0.level == .error }?.metadata)
            #expect(line["consumer"] == "mailer" && line["entity"] == "a" && line["revision"] == "3")
            #expect(line["position"]?.description == event.place.position(in: "note"))
            #expect(seen.all.count { $0 == "a1" } == 1, "what was handled before the error is acknowledged")

            let error = await #expect(throws: Failure.self) { try await table.skip("a", revision: 4, of: "mailer") }
            #expect(error?.code == .notFound && error?.message.contains("revision 3 of “a”") == true)
            _ = try await table.skip("a", revision: 3, of: "mailer")
            try await wait("the rest") { try await listed(table)?.behind == 0 }
            #expect(Set(seen.all) == ["a1", "a2", "a4", "a5"])
            #expect(try await listed(table)?.failing == [])
            try await stop(task)
        }
    }

    @Test func `a paused consumer gives no change to a service or a loop until it is resumed`() async throws {
        try await run { _, notes, table in
            let missing = await #expect(throws: Failure.self) { try await table.setPaused(true, "mailer") }
            #expect(missing?.code == .notFound)
            try await notes["a"].send(Note.Write())
            for name in ["mailer", "loop"] {
                _ = try await table.open(name, feed: Note.kind, from: .oldest)
                try await table.reset(name, to: .oldest)
                try await table.setPaused(true, name)
            }
            let loop = Task { for try await change in notes.changes(as: "loop") { seen.add(change) } }
            let task = start(notes.changes(as: "mailer"))
            try await wait("the service waits") { log.entries.contains { $0.message == "the consumer is paused" } }
            try await wait("the loop has the name") { try await table.record("loop").reader != nil }
            #expect(seen.all.isEmpty)
            for name in ["mailer", "loop"] { try await table.setPaused(false, name) }
            try await wait("the changes") { seen.all == ["a1", "a1"] }
            for task in [task, loop] { try await stop(task) }
        }
    }

    @Test func `a paused reader can find out that it has lost its name`() async throws {
        try await run { _, notes, table in
            try await notes["a"].send(Note.Write())
            _ = try await table.open("mailer", feed: Note.kind, from: .oldest)
            try await table.setPaused(true, "mailer")
            var reader = try await notes.changes(as: "mailer").makeReader(
                ReaderState.Policy(acknowledging: .byApplication))
            while case .nothing = try await reader.next() {}
            _ = try await table.open("mailer", feed: Note.kind, from: .oldest)
            try await table.setPaused(false, "mailer")
            let error = await #expect(throws: Failure.self) { while case .nothing = try await reader.next() {} }
            #expect(error?.code == .consumerTaken)
        }
    }

    @Test func `a crash pauses a consumer, unless the event has been dealt with since`() async throws {
        try await run { node, notes, table in
            let receipt = try await notes["a"].send(Note.Write())
            let place = EventPlace(shard: receipt.shard.number, index: receipt.index.rawValue, revision: 1)
            let call = HandlerCall.change(consumer: String(repeating: "m", count: 64), place)
            #expect(HandlerCall(encoded: call.encoded) == call && call.encoded.count <= HandlerCall.byteCount)
            #expect(try await table.pause("mailer", afterCrashAt: place) == nil, "there is no such consumer")

            _ = try await table.open("mailer", feed: Note.kind, from: .oldest)
            #expect(try await table.pause("mailer", afterCrashAt: place)?.event.entity == "a")
            let consumer = try #require(try await listed(table))
            let lag = ReaderLag(
                isConsumer: true, name: "mailer", kind: "note", pause: consumer.pause, failing: consumer.failing)
            #expect(
                lag.problem(on: node.id)?.message
                    == "the consumer “mailer” is paused: its handler has crashed at revision 1 of “a” "
                    + "(entry \(receipt.index) of \(receipt.shard))")
            #expect(try await table.skip("a", revision: 1, of: "mailer").isPaused)
            try await table.setPaused(false, "mailer")
            #expect(try await table.pause("mailer", afterCrashAt: place) == nil, "it is skipped")

            try await table.reset("mailer", to: .now)
            #expect(try await table.pause("mailer", afterCrashAt: place) == nil, "it is acknowledged")
            try await table.reset("mailer", to: .oldest)
            #expect(try await table.pause("mailer", afterCrashAt: place) != nil)
            try await table.delete("mailer")
            #expect(try await table.control(of: "mailer") == ConsumerControl())
        }
    }

    @Test func `a service with other types can start as soon as its predecessor is cancelled`() async throws {
        try await run { _, notes, _ in
            let (entered, release) = (AsyncStream<Void>.makeStream(), AsyncStream<Void>.makeStream())
            let old = ConsumerService(notes.changes(as: "mailer", types: ["written"])) { _ in
                entered.continuation.yield()
                // This task is not cancelled with the service.
                await Task { for await _ in release.stream {} }.value
            }
            let first = Task { try await old.run() }
            try await notes["a"].send(Note.Write())
            for await _ in entered.stream { break }
            func claim() throws {
                RunningServices.remove(try RunningServices.add("mailer", kind: Note.kind, types: [], on: notes.channel))
            }
            #expect(throws: Failure.self) { try claim() }
            first.cancel()
            #expect(throws: Never.self) { try claim() }
            release.continuation.finish()
            try await first.value
        }
    }

    @Test func `other types or kinds under one name are rejected in a process, and reported across processes`()
        async throws
    {
        try await run { node, notes, table in
            let first = start(notes.changes(as: "mailer", types: ["written"]))
            try await wait("the first service") { try await table.record("mailer").members != nil }
            let error = await #expect(throws: Failure.self) {
                try await start(notes.changes(as: "mailer", types: ["signed"])).value
            }
            #expect(error?.code == .malformed && log.entries.isEmpty)
            let counters = EntityCollection<Counter>(channel: node, timeout: hangLimit)
            let otherKind = await #expect(throws: Failure.self) {
                try await ConsumerService(counters.changes(as: "mailer", types: ["written"])) { _ in }.run()
            }
            #expect(otherKind?.code == .malformed && otherKind?.message.contains("“counter”") == true)

            let client = try await node.connectClient()
            let other = EntityCollection<Note>(channel: client, timeout: hangLimit)
            let second = start(other.changes(as: "mailer", types: ["signed"]))
            try await wait("the warning") { log.entries.contains { $0.metadata["other.types"] == "written" } }
            for task in [first, second] { try await stop(task) }
            await client.close()
        }
    }

    @Test func `a service that acknowledges in batches does not write for each change`() async throws {
        try await run { _, notes, table in
            try await withThrowingDiscardingTaskGroup { group in
                for number in 0..<200 { group.addTask { try await notes["n\(number)"].send(Note.Write()) } }
            }
            let task = start(notes.changes(as: "mailer"), .inBatches)
            try await wait("all acknowledgements") { try await listed(table)?.behind == 0 }
            #expect(seen.all.count == 200)
            #expect(try await revision(table) < 50)
            try await stop(task)
        }
    }

    @Test func `an idle reader wakes at an event or a reset`() async throws {
        try await run { _, notes, table in
            let session = try await ReaderSession(
                table, name: "mailer", kind: Note.kind, from: .oldest, isShared: true,
                policy: ReaderState.Policy(acknowledging: .eachDelivery), every: .milliseconds(20))
            var reader = ConsumerReader(session, types: []) { $0.events.map(\.event.revision) }
            func isIdle() -> Bool {
                var state = session.update { $0 }
                return state.share?.hasJoined == true && state.heartbeat(at: .now + .seconds(60)) == nil
            }
            for expected: UInt64 in 1...2 {
                while !isIdle() { _ = try await reader.next() }
                try await notes["a"].send(Note.Write())
                var revisions: [UInt64] = []
                while revisions.isEmpty { if case .delivery(let next) = try await reader.next() { revisions += next } }
                #expect(revisions == [expected])
                session.markProcessed()
            }
            while !isIdle() { _ = try await reader.next() }
            try await table.reset("mailer", to: .now)
            let error = await #expect(throws: Failure.self) { while case .nothing = try await reader.next() {} }
            #expect(error?.code == .consumerTaken)
        }
    }
}
