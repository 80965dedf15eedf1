import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct ReporterTests {
    private func at(_ milliseconds: Int64) -> Instant { .zero + .milliseconds(milliseconds) }

    @Test func `leaders report changes often, and their full state at longer intervals`() {
        var reporter = Reporter(now: at(0))
        let due = [200, 300, 400, 2_000, 2_200].map { reporter.due(now: at($0), EngineSettings()) }
        #expect(due == [.changes, nil, .changes, .everything, .changes])
    }
}
