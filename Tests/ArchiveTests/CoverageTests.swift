import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastArchive

@Suite(.queued) struct CoverageTests {
    private func time(_ seconds: UInt64) -> WallTime { WallTime(milliseconds: Int64(seconds) * 1_000) }

    /// Two histories with a round every ten seconds, from which one object in twelve is missing.
    private func contents(seed: UInt64) -> Contents {
        var (dice, contents) = (RandomGenerator(seed: seed), Contents())
        func isKept() -> Bool { Int.random(in: 0..<12, using: &dice) != 0 }
        for begin in [100, 300] as [UInt64] {
            let history = begin * 1_000_000_000
            for round in 0...10 as ClosedRange<UInt64> {
                let now = time(begin + round * 10)
                if round > 0, isKept() {
                    contents.log[
                        LogName(history: history, firstRound: round, lastRound: round, time: now, through: now)] = 1
                }
                if round % 4 == 0, isKept() {
                    let from = round == 0 && begin == 100 ? .zero : time(begin + round * 10 + 5)
                    contents.snapshots[
                        SnapshotName(history: history, id: history + round, round: round, from: from, parts: 0)] = 1
                }
            }
            if isKept() { contents.ends[EndName(history: history, round: 10, through: time(begin + 100))] = 1 }
        }
        return contents
    }

    @Test func `status shows exactly the moments that have a certain plan`() {
        var counts: [Bool: Int] = [:]
        for seed in modelSeeds(fixed: 1...100, new: 1_000) {
            let coverage = Coverage(contents(seed: seed))
            let moments = coverage.moments
            for moment in stride(from: 91 as UInt64, to: 420, by: 7).map(time) {
                let hasPlan = (try? coverage.plan(until: moment))?.isCertain == true
                #expect(hasPlan == moments.contains { $0.contains(moment) }, "seed \(seed), \(moment)")
                counts[hasPlan, default: 0] += 1
            }
        }
        #expect(counts.count == 2)
    }
}
