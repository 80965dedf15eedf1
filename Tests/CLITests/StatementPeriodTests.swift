import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued, .endsIfHung) struct StatementPeriodTests {
    /// A ledger with a million events, each at the time of its revision.
    private final class History: RequestSender {
        let trimmedThrough: UInt64
        let requests = Mutex(0)

        init(trimmedThrough: UInt64) { self.trimmedThrough = trimmedThrough }

        func perform(_ request: Request, timeout: Duration) async -> Response {
            requests.withLock { $0 += 1 }
            var page = EventPage(events: [], through: .zero, isLast: true)
            if case .history(let history) = request, history.after < 1_000_000 {
                let revision = max(history.after, trimmedThrough) + 1
                let event = EntityEvent(
                    revision: revision, index: .zero, term: .zero, event: JSONText(checked: Array("{}".utf8)),
                    requestID: nil, recordedAt: Int64(revision))
                page.events = [event]
            }
            return .json(page)
        }

        func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
            throw Failure(.unavailable, "the search needs no collection")
        }
    }

    @Test(arguments: [1, 1_500, 70_000, 999_996, 1_000_001] as [Int64], [0, 1_200] as [UInt64])
    func `the beginning of a period is found with few reads`(since: Int64, trimmedThrough: UInt64) async throws {
        let history = History(trimmedThrough: trimmedThrough)
        let period = StatementPeriod(
            kind: Ledger.kind, id: "a", since: WallTime(milliseconds: since), cluster: history, timeout: .zero)
        let start = Int64(try await period.start(after: 0))
        #expect(start == 0 || start < since - 1_024)
        #expect(start >= since - 2_049 && history.requests.withLock { $0 } <= 21)
    }

    @Test func `a quiet ledger's statement succeeds only while its shard has the whole period`() async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("quiet-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder)
        configuration.listenAddress = "127.0.0.1:0"
        configuration.logger = .silent
        (configuration.engine.checkpointEntries, configuration.engine.retainedEntries) = (10, 10)
        configuration.engine.unreadEntriesMax = 0
        let node = try await Node.start(configuration, kinds: [Ledger.self])
        try await node.waitUntilReady()
        let ledgers = try await node.entities(Ledger.self, shards: 1)
        func now() async throws -> String {
            try await Task.sleep(for: .milliseconds(3))
            return Timestamp.iso8601(milliseconds: Int64(Date().timeIntervalSince1970 * 1_000))
        }
        func statement(since: String) async throws {
            try await LedgerStatement.parse(["quiet", "--since", since, "--connect", node.address]).run()
        }
        let early = try await now()
        try await ledgers["quiet"].send(Ledger.Add(by: 1))
        let history = EntityHistory(
            kind: Ledger.kind, entity: Array("quiet".utf8), after: 0, limit: 1, consistency: .linearizable)
        while try await !node.storedEvents(history, timeout: hangLimit).events.isEmpty {
            try await ledgers["busy"].send(Ledger.Add(by: 1))
        }
        let late = try await now()
        try await statement(since: late)
        try await ledgers["quiet"].send(Ledger.Add(by: 1))
        try await statement(since: late)
        let failure = await #expect(throws: Failure.self) { try await statement(since: early) }
        #expect(failure?.code == .historyTrimmed)
        await node.stop()
    }
}
