import Foundation
import HoldfastJSON
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct DroppedChangeTests {
        @Test func `the ledger command and the loader report a change that an operator dropped`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne(arguments: ["--kinds", "counter,ledger", "--shards", "1"])
                let other = try await stage.start(
                    stage.launch("node2", seeds: [node.address], arguments: ["--kinds", "counter", "--shards", "1"]))
                @discardableResult func run(_ words: String..., exit: Int32 = 0) async throws -> Stage.Result {
                    let result = try await stage.run(words, at: node)
                    try #require(result.exit == .code(exit), "\(result)")
                    return result
                }
                try await run("cluster", "wait", "2", "--settled")
                // Only the first node has ledgers, so they keep working while the counters lack a majority.
                other.kill()
                _ = await other.waitForExit()
                let change = #"{"kind":"counter","id":"usage","by":5}"#
                try await run(
                    "entity", "send", "ledger", "a", "add", #"{"by":5,"also":[\#(change)]}"#, "--request-id", "k")
                let message = try JSONValue.parse(await run("outbox", "list", "--kind", "ledger", "--json").output)
                try await run("outbox", "drop", try #require(message["id"]?.string), "--yes")

                let retry = try await run(
                    "ledger", "add", "a", "--by", "5", "--also", change, "--request-id", "k", exit: 1)
                #expect(retry.errors.contains("an operator dropped"), "\(retry)")

                _ = try await stage.restart(other)
                try await run("cluster", "wait", "2", "--settled")
                let file = stage.folder + "/changes.jsonl"
                try #"{"id":"a","by":5,"also":[\#(change)],"key":"k"}"#.write(
                    toFile: file, atomically: true, encoding: .utf8)
                let load = try await run("entity", "load", "ledger", "add", file, exit: 1)
                #expect((load.output + load.errors).contains("an operator dropped"), "\(load)")
            }
        }
    }
}
