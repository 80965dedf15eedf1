import Foundation
import Holdfast
import TestSupport
import Testing

/// The entity that the README shows, and with which the first tutorial begins.
private struct BankAccount: Entity {
    static let kind = "account"
    static let commands: Commands<Self> = ["deposit": Deposit.self]
    var balance: Int64 = 0

    enum Event: Codable, Sendable { case deposited(cents: Int64) }
    struct InvalidAmount: Error, Codable {}

    mutating func apply(_ event: Event) {
        if case .deposited(let cents) = event { balance += cents }
    }

    struct Deposit: Command {
        var cents: Int64

        func decide(_ account: BankAccount) throws(InvalidAmount) -> Decision<Event, Int64> {
            guard cents > 0, cents <= .max - account.balance else { throw InvalidAmount() }
            return Decision(.deposited(cents: cents), reply: account.balance + cents)
        }
    }
}

@Suite(.queued) struct FirstEntityTests {
    @Test func `the first entity takes a deposit, and refuses an invalid amount`() async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("first-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = NodeConfiguration(dataDirectory: folder)
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration)
        let accounts = try await node.entities(BankAccount.self, shards: 10)
        let balance = try await accounts["alice"].send(BankAccount.Deposit(cents: 500)).reply
        #expect(balance == 500)
        for cents in [0, Int64.max] {
            let error = await #expect(throws: CommandError<BankAccount.InvalidAmount>.self) {
                try await accounts["alice"].send(BankAccount.Deposit(cents: cents))
            }
            #expect(error?.refusal != nil)
        }
        await node.stop()
    }
}
