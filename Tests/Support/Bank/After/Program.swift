import Foundation
import Holdfast
import HoldfastCommands
import HoldfastLedger
import HoldfastS3

/// Nodes with accounts and orders, `Bank node --data data/1`, and workers beside them, `Bank work mailer out.txt`.
@main
struct Program {
    static func main() async throws {
        if CommandLine.arguments.dropFirst().first == "work" {
            return try await work(Array(CommandLine.arguments.dropFirst(2)))
        }
        S3Support.enable()
        await HoldfastProgram(
            name: "Bank", kinds: [BankAccount.self, Order.self] + counters, effects: effects, readModels: readModels
        ).run()
    }
}

extension Program {
    /// The lifetime test also runs the built-in kinds.
    static let counters: [any Entity.Type] =
        ProcessInfo.processInfo.environment["HOLDFAST_BANK_COUNTERS"] == "1" ? [Counter.self, Ledger.self] : []
}
