import HoldfastPrimitives
import NIOCore
import NIOEmbedded
import Synchronization
import TestSupport
import Testing

@testable import HoldfastEngine
@testable import HoldfastNode

/// What a node makes of what handlers do. Time is passed in.
@Suite(.queued) struct EffectAttemptTests {
    private struct Broken: Error, CustomStringConvertible { let description = "the printer is on fire" }

    /// What is reported of an attempt, in order.
    private final class Reports: Sendable {
        private let ends = Mutex<[EffectEnd]>([])
        func add(_ end: EffectEnd) { ends.withLock { $0.append(end) } }
        var all: [EffectEnd] { ends.withLock { $0 } }

        /// The handlers run on threads of their own.
        func wait(for count: Int) async -> [EffectEnd] {
            while all.count < count { await Task.yield() }
            return all
        }
    }

    private let loop = NIOAsyncTestingEventLoop()
    private let reports = Reports()

    private func begin(_ handler: @escaping EffectHandlers.Handler) async throws {
        let run = EngineOutputs.EffectRun(
            group: GroupID(1), work: 1, effect: "print", payload: [1], entity: "a", key: "shop/0-1-7")
        let (loop, reports) = (loop, reports)
        try await loop.executeInContext {
            EffectAttempt.begin(handler, run, on: loop, among: RunningEffects()) { reports.add($0) }
        }
    }

    /// A handler's end reaches the loop some time after it: runs the loop until it is reported.
    private func report(_ number: Int) async -> EffectEnd {
        while reports.all.count < number { await loop.run() }
        return reports.all[number - 1]
    }

    @Test(.endsIfHung)
    func `an attempt that hangs fails after a minute, and its late result still counts`()
        async throws
    {
        let gate = AsyncStream<Void>.makeStream()
        try await begin { _, _ in
            // A task of its own, which nobody cancels: it hears nothing of the end of its time.
            await Task { for await _ in gate.stream { return } }.value
        }
        await loop.advanceTime(by: .seconds(59))
        #expect(reports.all.isEmpty)
        await loop.advanceTime(by: .seconds(1))
        #expect(reports.all == [.failed("the handler did not return within 60 seconds")])
        gate.continuation.yield()
        #expect(await report(2) == .done)
    }

    @Test(.endsIfHung) func `an attempt that ends when it is cancelled is reported once`() async throws {
        let stopped = Reports()
        try await begin { _, _ in
            defer { stopped.add(.done) }
            try await Task.sleep(for: .seconds(3_600))
        }
        await loop.advanceTime(by: .seconds(60))
        _ = await stopped.wait(for: 1)
        await loop.advanceTime(by: .seconds(600))
        #expect(reports.all.count == 1)
    }

    @Test(.endsIfHung) func `the error that a handler throws decides when its effect is retried`()
        async throws
    {
        let ends: [(any Error, EffectEnd)] = [
            (Broken(), .failed("the printer is on fire")), (EffectFailure.givenUp("no"), .givenUp("no")),
            (
                EffectFailure.later(.seconds(2)),
                .failed("the handler asked for a later attempt", retryAfter: .seconds(2))
            ),
        ]
        for (number, (error, end)) in ends.enumerated() {
            try await begin { _, run in
                #expect(run == EffectCall(key: "shop/0-1-7", entity: "a"))
                throw error
            }
            #expect(await report(number + 1) == end)
        }
    }
}
