import TestSupport
import Testing

@testable import HoldfastGateway

@Suite(.queued) struct LongScansTests {
    /// Simulates a thread that the running scans share equally. Each needs five seconds of it, and its caller waits for
    /// thirty. A step is a tenth of a second.
    /// - Returns: how many scans have finished.
    private func finished(of count: Int, every interval: Int) -> Int {
        var long = LongScans()
        var open: [(number: Int, since: Int, work: Double)] = []
        var finished = 0
        for step in 0..<count * interval + 301 {
            if step.isMultiple(of: interval), step / interval < count { open.append((step, step, 0)) }
            let running = open.indices.filter {
                step - open[$0].since < 20 || long.turn(of: open[$0].number) == .running
            }
            for index in running { open[index].work += 0.1 / Double(running.count) }
            finished += open.count { $0.work >= 5 }
            for scan in open where scan.work >= 5 || step - scan.since >= 300 { long.end(scan.number) }
            open.removeAll { $0.work >= 5 || step - $0.since >= 300 }
        }
        #expect(open.isEmpty && long.paused.isEmpty)
        return finished
    }

    /// In the 200 seconds of the overload, the thread could finish forty.
    @Test func `long scans keep finishing while too many arrive`() { #expect(finished(of: 100, every: 20) >= 25) }

    @Test func `a burst of long scans that can finish in time does`() { #expect(finished(of: 5, every: 1) == 5) }

    @Test func `the oldest of too many paused scans is refused, and the newest goes on first`() {
        var long = LongScans()
        let newest = LongScans.runningMax + LongScans.pausedMax
        for scan in 0...newest { _ = long.turn(of: scan) }
        long.end(0)
        let turns = [1, 2, 3, newest].map { long.turn(of: $0) }
        #expect(turns == [.running, .refused, .paused, .running])
    }
}
