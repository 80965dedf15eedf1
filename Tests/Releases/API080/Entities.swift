// A kind that declares its tags, the retries of a paid call, and the errors' descriptions.
import Foundation
import Holdfast
import HoldfastLedger
import HoldfastOperations
import HoldfastPostgreSQL
import HoldfastTesting
import HoldfastWebhooks

struct Offer: Entity {
    static let kind = "offer"
    static let hasTags = true
    static let commands: Commands<Self> = ["price": Price.self]

    var price = Decimal.zero
    var cents = 0

    enum Event: Codable, Sendable { case priced(cents: Int) }

    mutating func apply(_ event: Event) {
        guard case .priced(let cents) = event else { return }
        self.cents = cents
        price = Decimal(cents) / 100
    }

    struct Price: Command {
        var cents: Int

        func decide(_: Offer) -> Decision<Event, Done> { Decision(.priced(cents: cents)) }
    }
}

func runRetries() throws {
    let credit = EntityTester<Ledger>()
    try credit.send(Ledger.Reserve(hold: "attempt~call~1", by: -10))
    let settled: Ledger.Settled = try credit.send(Ledger.Settle(hold: "attempt~call~1", by: -7))
    try check(settled.call != String?.none)
    try check(Ledger.Reserve(hold: "attempt~call~2", by: -10).isRetry(of: settled) == true)
    try check(Ledger.Reserve(hold: "attempt~other~1", by: -10).isRetry(of: settled) == false)
    try check(Ledger.Reserve(hold: "plain", by: -10).isRetry(of: settled) == nil)
}

func compileErrors(_ error: any AnyCommandError, _ refusal: WebhookRefusal) {
    let _: (any Error)? = error.anyRefusal
    let _: [Failure?] = [error.notCommitted, error.unknownOutcome]
    let _: String = refusal.description
    let _: [any LocalizedError.Type] = [
        AtomicRefusal.self, BrokenRule.self, CommandError<Counter.OutOfRange>.self, CrashTestFailure.self,
        EntityFlaw.self, Failure.self, FeedError.self, JSONError.self, NodeError.self, NothingPending.self,
        OperationFailure.self, PostgreSQLError.self, RefusedFollowUp.self, WebhookRefusal.self,
    ]
}
