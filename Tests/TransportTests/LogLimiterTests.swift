import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastTransport

@Suite(.queued) struct LogLimiterTests {
    private func at(_ milliseconds: Int64) -> Instant { .zero + .milliseconds(milliseconds) }

    @Test func `one source has a few lines a second, and what was left out is reported once`() {
        var log = LogLimiter()
        let admitted = (0..<800).count { _ in log.admits("10.0.0.1", at: at(1_000)) }
        #expect(admitted == LogLimiter.linesOfSourceMax)
        let other = log.admits("10.0.0.2", at: at(1_100))
        let reported = [1_900, 2_000, 2_000].map { log.takeOmitted(at: at($0)) }
        let later = log.admits("10.0.0.1", at: at(2_001))
        #expect(other && later)
        #expect(reported == [0, 800 - admitted, 0])
    }

    @Test func `many sources share one bound`() {
        var log = LogLimiter()
        let admitted = (0..<1_000).count { log.admits("host \($0)", at: at(5)) }
        let omitted = log.takeOmitted(at: at(1_005))
        #expect(admitted == LogLimiter.linesMax)
        #expect(omitted == 1_000 - LogLimiter.linesMax)
    }
}
