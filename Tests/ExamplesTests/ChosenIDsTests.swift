import Foundation
import Holdfast
import HoldfastCrashTesting
import HoldfastTesting
import TestSupport
import Testing

@testable import HoldfastExamples

@Suite(.queued, .enabled(if: isLongRun, "needs HOLDFAST_LONG=1"))
struct ChosenIDsTests {
    @Test func `a crash test uses a workload's ids, and sends no commands to an included kind`() async throws {
        var accounts = Workload<BankAccount>(
            command: { _ in BankAccount.Deposit(cents: 1) }, invariant: { $0.balance >= 0 })
        accounts.ids = ["alice", "bob"]
        let bank = MixedWorkload(accounts) { history in
            let ids = try history.states(of: BankAccount.self).keys.sorted() + history.states(of: Order.self).keys
            return ids == ["alice", "bob"] ? [] : ["the entities are \(ids)"]
        }
        let summary = try await CrashTestMinimum.$current.withValue(CrashTestMinimum(faults: 1, commands: 50)) {
            try await bank.including(Order.self).crashTest(program: "holdfast-examples", nodes: 1, for: .seconds(2))
        }
        #expect(summary.replies > 0)
    }
}
