import Holdfast
import HoldfastTesting
import TestSupport
import Testing

@Suite(.queued) struct TesterTimerTests {
    @Test func `the tester keeps a pending timer where a cluster would`() throws {
        let counter = EntityTester<Counter>()
        try counter.send(Counter.Add(by: 1, expiresIn: 60))
        let first = counter.timers
        try counter.send(Counter.Add(by: 1, expiresIn: 5))
        #expect(counter.timers == first)
        try counter.fire("expiry")
        #expect(counter.state.balance == 0 && counter.timers.isEmpty)
    }
}
