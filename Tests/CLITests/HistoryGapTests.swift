import ArgumentParser
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastCLI
@testable import HoldfastClient

/// A reader of a history gets each event, or learns that it is gone, whenever its node trims.
@Suite(.queued, .endsIfHung) struct HistoryGapTests {
    /// A counter whose node sends short pages, and may trim before any request.
    private final class TrimmedHistory: RequestSender {
        static let newest: UInt64 = 30
        private let state: Mutex<(random: RandomGenerator, trimmedThrough: UInt64)>

        init(seed: UInt64) { state = Mutex((RandomGenerator(seed: seed), 0)) }

        var trimmedThrough: UInt64 { state.withLock { $0.trimmedThrough } }

        func perform(_ request: Request, timeout: Duration) async -> Response {
            guard case .history(let history) = request else {
                let answer = Answered(
                    group: GroupID(1), shard: 0, index: .zero, term: .zero, revision: Self.newest, value: [])
                return .answered(answer)
            }
            let (first, count) = state.withLock { state in
                if Int.random(in: 0..<4, using: &state.random) == 0 {
                    state.trimmedThrough = min(
                        state.trimmedThrough + .random(in: 1...25, using: &state.random), Self.newest)
                }
                return (max(history.after, state.trimmedThrough) + 1, Int.random(in: 1...8, using: &state.random))
            }
            let json = JSONText(checked: Array(#"{"incremented":{"by":1}}"#.utf8))
            let events = (first..<Self.newest + 1).prefix(count).map {
                EntityEvent(revision: $0, index: .zero, term: .zero, event: json, requestID: nil, recordedAt: 0)
            }
            return .json(EventPage(events: events, through: .zero, isLast: events.count < count))
        }

        func entities<E: Entity>(_ kind: E.Type, shards: Int) -> EntityCollection<E> {
            EntityCollection(channel: self, timeout: .zero)
        }
    }

    /// A node that fails every request alike, and counts them.
    private final class FailingNode: RequestSender {
        let failure: Failure
        let requests = Atomic(0)

        init(_ failure: Failure) { self.failure = failure }

        func perform(_ request: Request, timeout: Duration) async -> Response {
            requests.add(1, ordering: .relaxed)
            return .failed(RequestFailure(.invalid, failure))
        }

        func entities<E: Entity>(_ kind: E.Type, shards: Int) -> EntityCollection<E> {
            EntityCollection(channel: self, timeout: .zero)
        }
    }

    private enum Gap: CaseIterable { case beginning, middle, end }

    /// Checks that the events and the gaps that a reader gets add up to the history.
    private struct Account {
        var reached: UInt64 = 0
        var gaps: Set<Gap> = []

        mutating func note(event revision: UInt64) throws {
            try #require(revision == reached + 1)
            reached = revision
        }

        mutating func note(goneThrough last: UInt64, in history: TrimmedHistory) throws {
            try #require(last > reached && last <= history.trimmedThrough)
            gaps.insert(reached == 0 ? .beginning : last == TrimmedHistory.newest ? .end : .middle)
            reached = last
        }
    }

    private func check(_ read: (TrimmedHistory, inout Account) async throws -> Void) async throws {
        var gaps: Set<Gap> = []
        for seed in modelSeeds(fixed: 0..<60, new: 300) {
            var account = Account()
            try await read(TrimmedHistory(seed: seed), &account)
            #expect(account.reached == TrimmedHistory.newest, "seed \(seed)")
            gaps.formUnion(account.gaps)
        }
        #expect(gaps == Set(Gap.allCases))
    }

    @Test func `a Swift reader fails at each gap, and goes on after the failure's revision`() async throws {
        try await check { history, account in
            while true {
                do {
                    for try await stored in history.entities(Counter.self, shards: 1)["a"].events(
                        after: account.reached)
                    {
                        try account.note(event: stored.revision)
                    }
                    return
                } catch let failure as Failure where failure.code == .historyTrimmed {
                    try account.note(goneThrough: try #require(failure.resumeAfter), in: history)
                }
            }
        }
    }

    @Test(arguments: [1, 1_000_000, UInt64.max], [true, false])
    func `one read gives the revision of an erasure, also from a node of the previous release`(
        erasure: UInt64, hasField: Bool
    ) async {
        var sent = Failure(.erased, hasField ? "it was erased" : "ask for events after revision \(erasure)")
        if hasField { sent.resumeAfter = erasure }
        let node = FailingNode(sent)
        let history = EntityHistory(kind: "counter", entity: [97], after: 0, limit: 9, consistency: .local)
        let failure = await #expect(throws: Failure.self) { try await node.events(history, timeout: .zero) }
        let requests = node.requests.load(ordering: .relaxed)
        #expect(failure?.code == .erased && failure?.resumeAfter == erasure && requests == 1)
    }

    @Test func `the command line names each gap, and goes on`() async throws {
        try await check { history, account in
            var reader = EventReader(kind: Counter.kind, id: "a", after: 0, output: try OutputOptions.parse([]))
            while true {
                let (events, isLast) = try await reader.next(of: history, timeout: .zero)
                if let last = reader.skippedThrough { try account.note(goneThrough: last, in: history) }
                for event in events { try account.note(event: event.revision) }
                if isLast { return }
            }
        }
    }
}
