import Foundation
import Holdfast
import HoldfastTesting
import Synchronization
import TestSupport
import Testing

/// A command without a key can be repeated with the ID of its unknown outcome.
@Suite(.queued, .endsIfHung) struct UnknownOutcomeTests {
    private struct Purse: Entity {
        static let kind = "purse"
        static let commands: Commands<Self> = ["earn": Earn.self]
        /// Stalls the node, so that its response comes too late.
        static let isStalled = Atomic(false)

        var gold = 0

        mutating func apply(_ event: Int) { gold += event }

        struct Earn: Command {
            var gold: Int

            func decide(_ purse: Purse) -> Decision<Int, Int> {
                while Purse.isStalled.load(ordering: .relaxed) { usleep(1_000) }
                return Decision(gold, reply: purse.gold + gold)
            }
        }
    }

    @Test func `the retry of a command that has timed out counts once, also after later commands`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Purse.self], shards: 1) { cluster in
            let purses = try await cluster.entities(Purse.self)
            let earn = Purse.Earn(gold: 10)
            try await purses["ann"].send(Purse.Earn(gold: 100))

            var hasty = purses
            hasty.timeout = .milliseconds(200)
            Purse.isStalled.store(true, ordering: .relaxed)
            let error = await #expect(throws: CommandError<Never>.self) { try await hasty["ann"].send(earn) }
            Purse.isStalled.store(false, ordering: .relaxed)
            let requestID = try #require(error?.unknownOutcome).requestID

            for _ in 1...2 {
                try await purses["bob"].send(earn)
                #expect(try await purses["ann"].send(earn, requestID: requestID).reply == 110)
            }
            // Where the ID counts as a key, it sends nothing.
            await #expect(throws: CommandError<AtomicRefusal>.self) {
                try await purses.atomically([.send(earn, to: "ann:@t")], requestID: requestID)
            }
            #expect(try await purses["ann"].state().state.gold == 110)

            // A retry that reaches no node does not settle the outcome, so it keeps the ID.
            await cluster.kill(0)
            let again = await #expect(throws: CommandError<Never>.self) {
                try await hasty["ann"].send(earn, requestID: requestID)
            }
            #expect(again?.unknownOutcome?.requestID == requestID)
        }
    }
}
