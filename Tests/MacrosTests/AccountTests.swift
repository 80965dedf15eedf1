import HoldfastEntities
import HoldfastMacros
import HoldfastNode
import HoldfastTesting
import TestSupport
import Testing

@Suite(.queued) struct AccountTests {
    @Test func `an account is never overdrawn`() throws {
        let account = EntityTester<Account>()
        #expect(try account.send(Account.Deposit(cents: 500)) == 500)
        #expect(throws: Account.Denial.self) { try account.send(Account.Withdraw(cents: 501)) }
        #expect(try account.ask(Account.Balance()) == 500)
    }

    @Test func `commands and queries are called on a reference`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Account.self]) { cluster in
            let accounts = try await cluster.entities(Account.self)
            let balance = try await accounts["alice"].deposit(cents: 500)
            #expect(balance == 500)
            let error = await #expect(throws: CommandError<Account.Denial>.self) {
                try await accounts["alice"].withdraw(cents: 501)
            }
            guard case .overdrawn(500)? = error?.refusal else { throw try #require(error) }
            #expect(try await accounts["alice"].balance() == 500)
            let receipt = try await accounts["alice"].send(Account.Withdraw(cents: 100), requestID: "order-17")
            #expect(receipt.reply == 400 && receipt.revision == 2)
        }
    }
}
