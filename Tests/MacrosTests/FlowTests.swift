import HoldfastMacros
import HoldfastNode
import HoldfastPrimitives
internal import HoldfastTesting
import Synchronization
import TestSupport
import Testing

/// Charges an account, then sends a receipt.
@Entity("purchase") struct Purchase {
    @Query var notes: [String] = []

    enum Event { case noted(String) }
    mutating func apply(_ event: Event) { if case .noted(let note) = event { notes.append(note) } }

    struct SendReceipt: Effect { static let name = "receipt" }

    @Command func place(cents: Int64) -> Decision<Event, Done> {
        Decision(.noted("placed"))
            .tell(Account.self, "alice", Account.Withdraw(cents: cents), replied: Paid(), refused: Declined())
            .after(.seconds(900), as: "reminder", send: Note(text: "reminded"))
    }

    struct NoReply: Error, Codable {}

    @OwnCommand func paid(context: Context) throws(NoReply) -> Decision<Event, Done> {
        guard let balance = context.reply(to: Account.Withdraw.self) else { throw NoReply() }
        return Decision(.noted("paid, \(balance) left"))
            .perform(SendReceipt(), done: Note(text: "sent"), failed: Declined())
    }

    @OwnCommand func declined(context: Context) -> Decision<Event, Done> {
        if case .overdrawn(let balance) = context.refusal(of: Account.Withdraw.self) {
            return Decision(.noted("only \(balance) left"))
        }
        return Decision(.noted(context.refusalMessage ?? "declined"))
    }

    @OwnCommand func note(text: String) -> Decision<Event, Done> { Decision(.noted(text)) }
}

@Suite(.queued, .endsIfHung) struct FlowTests {
    @Test func `follow-ups see the answers, a handler uses the cluster, and the caller waits for the end`() async throws
    {
        var effects = EffectHandlers()
        effects.handle(Purchase.SendReceipt.self) { receipt, run, node in
            guard run.entity != "19" else { throw EffectFailure.givenUp("no address") }
            let accounts = try await node.entities(Account.self)
            try await accounts["postage"].matchingKeyOnly().send(Account.Deposit(cents: 1), requestID: run.key)
        }
        try await TestCluster.run(nodes: 1, kinds: [Account.self, Purchase.self], effects: effects) { cluster in
            let (accounts, purchases) = try await (cluster.entities(Account.self), cluster.entities(Purchase.self))
            let deposit = try await accounts["alice"].send(Account.Deposit(cents: 700))
            try await purchases["17"].waiting(upTo: .seconds(60)).place(cents: 500)
            let notes = try await purchases["17"].notes()
            #expect(notes == ["placed", "paid, 200 left", "sent"])
            #expect(try await accounts["postage"].balance() == 1)
            try await purchases["18"].waiting(upTo: hangLimit).place(cents: 500)
            #expect(try await purchases["18"].notes() == ["placed", "only 200 left"])
            try await purchases["19"].waiting(upTo: .seconds(Int64.max)).place(cents: 50)
            #expect(try await purchases["19"].notes() == ["placed", "paid, 150 left", "no address"])
            let foreign = await #expect(throws: Failure.self) { try await purchases["17"].wait(for: deposit) }
            #expect(foreign?.code == .malformed)
        }
    }

    @Test func `a wait ends at its limit, and its retry outlasts the loss of the owner`() async throws {
        let (owners, report) = AsyncStream<Int>.makeStream()
        let first = Mutex<Int?>(nil)
        var effects = EffectHandlers()
        effects.handle(Purchase.SendReceipt.self) { _, _, node in
            let position = Int(node.id.rawValue) - 1
            report.yield(position)
            first.withLock { $0 = $0 ?? position }
            if first.withLock({ $0 == position }) { throw EffectFailure.later(.seconds(600)) }
        }
        try await TestCluster.run(kinds: [Account.self, Purchase.self], shards: 1, effects: effects) { cluster in
            try await cluster.entities(Account.self)["alice"].send(Account.Deposit(cents: 700))
            let (purchase, place) = (try await cluster.entities(Purchase.self)["17"], Purchase.Place(cents: 500))
            let error = await #expect(throws: CommandError<Never>.self) {
                try await purchase.waiting(upTo: .milliseconds(50)).send(place, requestID: "once")
            }
            #expect(error?.unknownOutcome?.code == .unfinished && error?.unknownOutcome?.requestID == "once")
            let retry = Task { try await purchase.waiting(upTo: hangLimit).send(place, requestID: "once") }
            for await owner in owners.prefix(1) { await cluster.kill(owner) }
            _ = try await retry.value
            #expect(try await purchase.notes() == ["placed", "paid, 200 left", "sent"])
        }
    }
}
