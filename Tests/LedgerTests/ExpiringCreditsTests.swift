import HoldfastEntities
import HoldfastLedger
import HoldfastPrimitives
import HoldfastTesting
import TestSupport
import Testing

/// The recipe of the guide "Let credits expire", against a model that has a balance for each sale.
@Suite(.queued) struct ExpiringCreditsTests {
    private struct Sale {
        var lastDay: Int
        var amount: Int64
        var left: Int64
    }

    /// What a run of the daily job has read so far.
    private struct Job {
        var day: Int
        var revision: Int
        var available: Int64
        var keep: Int64?
    }

    @Test(arguments: modelSeeds(fixed: 1...4, new: 20))
    func `two jobs take exactly the expired credits that no call holds, beside calls and sales`(seed: UInt64) throws {
        var random = RandomGenerator(seed: seed)
        let credit = EntityTester<Ledger>()
        var sales: [Sale] = []
        var holds: [(name: String, amount: Int64)] = []
        var jobs: [Job?] = [nil, nil]
        var (day, expiriesBesideHolds, repetitions) = (0, 0, 0)
        func spendOldestFirst(_ amount: Int64) {
            var rest = amount
            for position in sales.indices {
                let part = min(rest, sales[position].left)
                sales[position].left -= part
                rest -= part
            }
        }
        for step in 0..<1_500 {
            switch Int.random(in: 0..<20, using: &random) {
            case 0: day += 1
            case 1:
                let amount = Int64.random(in: 50...200, using: &random)
                try credit.send(Ledger.Add(by: amount))
                sales.append(Sale(lastDay: day + 2, amount: amount, left: amount))
            case 2..<5:
                let hold = (name: "call-\(step)", amount: Int64.random(in: 1...20, using: &random))
                guard holds.count < 4, credit.state.available >= hold.amount else { continue }
                try credit.send(Ledger.Reserve(hold: hold.name, by: -hold.amount, min: 0))
                holds.append(hold)
            case 5..<8:
                guard !holds.isEmpty else { continue }
                let hold = holds.removeFirst()
                let cost = Int64.random(in: 0...hold.amount, using: &random)
                try credit.send(Ledger.Settle(hold: hold.name, by: -cost))
                spendOldestFirst(cost)
            default:
                let slot = Int.random(in: jobs.indices, using: &random)
                guard let job = jobs[slot] else {
                    jobs[slot] = Job(day: day, revision: credit.events.count, available: credit.state.available)
                    continue
                }
                guard let keep = job.keep else {
                    jobs[slot]?.keep = sales.filter { $0.lastDay >= job.day }.reduce(0) { $0 + $1.amount }
                    continue
                }
                jobs[slot] = nil
                guard job.revision == credit.events.count else {
                    repetitions += 1
                    continue
                }
                if job.available > keep { try credit.send(Ledger.Add(by: keep - job.available, min: keep)) }
                let expired = sales.filter { $0.lastDay < job.day }.reduce(0) { $0 + $1.left }
                let taken = max(0, expired - holds.reduce(0) { $0 + $1.amount })
                spendOldestFirst(taken)
                if taken > 0, !holds.isEmpty { expiriesBesideHolds += 1 }
            }
            try #require(credit.state.balance == sales.reduce(0) { $0 + $1.left })
        }
        #expect(isNewSeed(seed) || (expiriesBesideHolds > 0 && repetitions > 0))
    }
}
