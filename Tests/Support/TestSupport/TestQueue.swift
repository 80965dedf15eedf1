import Foundation
import HoldfastTestSwitches
package import Testing

extension Trait where Self == QueuedTrait {
    /// Runs each test of the suite alone, and its cases one after the other. Every suite has this trait, because
    /// `swift test` starts all tests at once: those that compute would starve those that wait for a node.
    ///
    /// Within such a test, pages of lists and feeds have no time limit unless it calls `limitTimeOfPages()`.
    package static var queued: Self { Self() }
}

/// Lets pages end by their real time limits for the rest of this test, which must then accept pages of any length.
package func limitTimeOfPages() { PageTimeLimit.isOn = true }

package struct QueuedTrait: SuiteTrait, TestTrait, TestScoping {
    package var isRecursive: Bool { true }

    /// Around all cases of a test, so that its time limit does not count the wait.
    package func scopeProvider(for test: Test, testCase: Test.Case?) -> Self? {
        test.isSuite || testCase != nil ? nil : self
    }

    package func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        try await TestQueue.run(isAlone: true) {
            PageTimeLimit.isOn = false
            defer { PageTimeLimit.isOn = true }
            try await ParallelizationTrait.serialized.provideScope(for: test, testCase: nil, performing: function)
        }
    }
}

/// Limits how many tests run at a time, and ends the process if one of them hangs.
///
/// First come, first served, except that tests which run alone come last: the other slots would idle before each.
package actor TestQueue {
    private static let shared = TestQueue()
    /// A test with a cluster of processes mostly waits, so a single one would not use the machine.
    private static let slots = 4
    /// A test's own time limit only cancels its task, which does not end a blocked thread or an endless loop.
    private static let hangSeconds = isLongRun ? 3_600 : 900

    private var taken = 0
    private var waiting: [(width: Int, turn: CheckedContinuation<Void, Never>)] = []

    /// Waits for a free slot, or with `isAlone` for all of them, and runs `body`.
    package static func run(isAlone: Bool, _ body: () async throws -> Void) async throws {
        let width = isAlone ? slots : 1
        await shared.take(width)
        let name = Test.current.map { "\($0.name) at \($0.sourceLocation)" } ?? "a test"
        let alarm = DispatchWorkItem { fatalError("✘ \(name) has not ended after \(hangSeconds) s") }
        DispatchQueue(label: "hang").asyncAfter(deadline: .now() + .seconds(hangSeconds), execute: alarm)
        var failure: (any Error)?
        do { try await body() } catch { failure = error }
        alarm.cancel()
        await shared.giveBack(width)
        if let failure { throw failure }
    }

    private func take(_ width: Int) async {
        await withCheckedContinuation { turn in
            waiting.insert((width, turn), at: waiting.firstIndex { $0.width > width } ?? waiting.endIndex)
            admit()
        }
    }

    private func giveBack(_ width: Int) {
        taken -= width
        admit()
    }

    private func admit() {
        while let first = waiting.first, taken + first.width <= Self.slots {
            taken += first.width
            waiting.removeFirst()
            first.turn.resume()
        }
    }
}
