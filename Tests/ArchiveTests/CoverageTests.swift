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

    /// Adds a history with one snapshot, and a round at each of these times.
    private func addHistory(begun: UInt64, readings: [UInt64], to contents: inout Contents) {
        let history = begun * 1_000_000_000
        contents.snapshots[SnapshotName(history: history, id: history, round: 0, from: time(begun), parts: 0)] = 1
        for (round, now) in zip(UInt64(1)..., readings.map(time)) {
            contents.log[LogName(history: history, firstRound: round, lastRound: round, time: now, through: now)] = 1
        }
    }

    @Test func `status leaves out the times that a wrong clock has jumped over`() {
        var contents = Contents()
        addHistory(begun: 1_000, readings: [1_010, 1_020, 9_030], to: &contents)
        // The clock is corrected, and is then ahead again.
        addHistory(begun: 9_040, readings: [9_050, 1_060, 9_070], to: &contents)
        #expect(Coverage(contents).moments == [time(1_000)...time(1_020), time(9_040)...time(9_070)])
    }

    @Test func `a jump of the clock limits only the snapshots that precede it`() {
        var contents = Contents()
        addHistory(begun: 1_000, readings: [1_010, 1_020, 9_030, 9_035], to: &contents)
        addHistory(begun: 9_040, readings: [9_050, 1_060, 9_070], to: &contents)
        let history: UInt64 = 1_000_000_000_000
        for (round, from) in [(3, 1_025), (4, 9_032)] as [(UInt64, UInt64)] {
            let name = SnapshotName(history: history, id: history + round, round: round, from: time(from), parts: 0)
            contents.snapshots[name] = 1
        }
        let expected = [(1_000, 1_020), (1_025, 1_025), (9_032, 9_035), (9_040, 9_070)].map { time($0)...time($1) }
        #expect(Coverage(contents).moments == expected)
    }

    @Test func `status keeps the times before a clock that was behind, and those of an idle cluster`() {
        for readings in [[9_050, 60, 9_070], [9_050, 8_900, 9_070], [9_050, 9_070]] as [[UInt64]] {
            var contents = Contents()
            addHistory(begun: 1_000, readings: [1_010, 8_890, 8_910, 9_030], to: &contents)
            addHistory(begun: 9_040, readings: readings, to: &contents)
            #expect(Coverage(contents).moments.first == time(1_000)...time(9_030))
        }
    }

    @Test func `a part that pruning has left behind is no damage`() throws {
        let history: UInt64 = 100_000_000_000
        var contents = Contents()
        contents.parts[PartName(history: history, snapshot: history, number: 0)] = 1
        contents.starts[StartName(history: history, snapshot: history + 4)] = 1
        contents.snapshots[SnapshotName(history: history, id: history + 4, round: 4, from: time(145), parts: 0)] = 1
        contents.log[LogName(history: history, firstRound: 4, lastRound: 5, time: time(150), through: time(150))] = 1
        // Leaving out a name also indexes the parts.
        let coverage = Coverage(contents.without(["no piece"]))
        #expect(coverage.histories.flatMap(coverage.problems) == [])
        let refusal = #expect(throws: NoPlan.self) { try coverage.plan(until: time(120)) }
        guard case .tooEarly(next: time(145))? = refusal else { return #expect(Bool(false), "\(refusal as Any)") }
    }
}
