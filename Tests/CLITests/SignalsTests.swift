import Synchronization
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct SignalCounterTests {
    @Test func `a signal that is repeated at once counts as a duplicate`() {
        let now = ContinuousClock.now
        var counter = SignalCounter()
        #expect(counter.receive(at: now) == .first)
        #expect(counter.receive(at: now) == .duplicate)
        #expect(counter.receive(at: now + .milliseconds(100)) == .duplicate)
        #expect(counter.receive(at: now + .milliseconds(300)) == .second)
    }
}

@Suite(.queued) struct StopSignalTests {
    @Test func `only the first signal counts`() {
        let stop = StopSignal()
        let count = Mutex(0)
        stop.onReceive { count.withLock { $0 += 1 } }
        #expect(!stop.isReceived)
        #expect(stop.receive())
        #expect(!stop.receive())
        #expect(stop.isReceived)
        #expect(count.withLock { $0 } == 1)
    }

    @Test func `a handler that is added after the signal runs at once`() {
        let stop = StopSignal()
        _ = stop.receive()
        let count = Mutex(0)
        stop.onReceive { count.withLock { $0 += 1 } }
        #expect(count.withLock { $0 } == 1)
    }
}
