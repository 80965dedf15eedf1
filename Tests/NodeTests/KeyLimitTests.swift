import Holdfast
import HoldfastLedger
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

/// What callers see of generated keys, and of a shard without room for keys.
@Suite(.queued) struct KeyLimitTests {
    private func code<Refusal>(of call: () async throws(CommandError<Refusal>) -> Void) async -> Failure.Code? {
        do { try await call() } catch {
            switch error {
            case .notCommitted(let failure): return failure.code
            case .outcomeUnknown(let unknown): return unknown.code
            case .refused: return Failure.Code("refused")
            }
        }
        return nil
    }

    @Test func `an old generated key is only looked up`() async throws {
        let directory = NodeDirectory()
        var configuration = directory.configuration()
        configuration.taggedKinds = ["counter"]
        try await withNode(configuration) { node in
            let counters = try await node.entities(Counter.self, shards: 1)
            let (used, unused) = ("auto~1000-used", "auto~1000-unused")
            // The node never reads a key's time, so it accepts what a proxy sends.
            let command = EntityCommand(
                kind: "counter", entity: Array("a:@t".utf8), name: "increment", payload: Array(#"{"by":5}"#.utf8),
                request: .key(Array(used.utf8)))
            _ = await node.perform(.command(command), timeout: hangLimit)
            let retry = try await counters["a:@t"].send(Counter.Increment(by: 5), requestID: used)
            #expect(retry.reply == 5 && retry.isReplayed)

            let error = await #expect(throws: CommandError<Counter.OutOfRange>.self) {
                try await counters["a:@t"].send(Counter.Increment(by: 5), requestID: unused)
            }
            #expect(error?.unknownOutcome != nil && "\(error!)".contains("more than ten minutes old"))
            #expect(try await counters["a:@t"].ask(Counter.Balance()) == 5)
        }
    }

    @Test func `without room for keys, no call begins, and an open one is settled`() async throws {
        let directory = NodeDirectory()
        var configuration = directory.configuration()
        configuration.engine.shard.keysMax = 2
        try await withNode(configuration) { node in
            let ledger = try await node.entities(Ledger.self, shards: 1)["a"]
            try await ledger.send(Ledger.Add(by: 100), requestID: "top-up")
            try await ledger.send(Ledger.Reserve(hold: "attempt~one~1", by: -10))
            try await ledger.send(Ledger.Add(by: 1), requestID: "last")

            func isRefusedForKeys<C: Command<Ledger>>(_ command: C, key: String? = nil) async -> Bool {
                await code { () throws(CommandError<C.Refusal>) in try await ledger.send(command, requestID: key) }
                    == .keysFull
            }
            #expect(await isRefusedForKeys(Ledger.Add(by: 1), key: "new"))
            #expect(await isRefusedForKeys(Ledger.Reserve(hold: "attempt~two~1", by: -10)))
            #expect(await !isRefusedForKeys(Ledger.Release(hold: "attempt~fence"), key: "one"))

            #expect(try await ledger.send(Ledger.Add(by: 100), requestID: "top-up").isReplayed)
            try await ledger.send(Ledger.Add(by: 1), requestID: GeneratedKey.next())
            try await ledger.send(Ledger.Reserve(hold: "without-a-key", by: -10))
            let settled = try await ledger.send(Ledger.Settle(hold: "attempt~one~1", by: -7), requestID: "paid")
            #expect(settled.reply.balance == 95)
        }
    }
}
