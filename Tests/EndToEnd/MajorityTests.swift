import Foundation
import Holdfast
import HoldfastDirectory
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import HoldfastTesting
import TestSupport
import Testing

extension EndToEnd {
    /// What a cluster without a majority reports, and how a rolling update proceeds.
    @Suite struct Majorities {
        @Test func `with one of two nodes down, commands and removals fail at once and say why, until it returns`()
            async throws
        {
            try await Stage.run { stage in
                let first = try await stage.startOne()
                let second = try await stage.start(stage.launch("node2", seeds: [first.address]))
                _ = try await stage.run(["cluster", "wait", "2", "--settled"], at: first)
                #expect(try await stage.increment("alice", by: 3, at: first).line == "3")
                second.kill()
                _ = await second.waitForExit()
                // Before that, the node might only be restarting.
                let isNamed = await waitUntil(within: hangLimit, every: .milliseconds(200)) {
                    guard let result = try? await stage.increment("alice", by: 1, requestID: "one", at: first) else {
                        return false
                    }
                    return result.exit == .code(69) && result.errors.contains("node 2 cannot be reached")
                }
                #expect(isNamed)
                let removal = try await stage.run(["cluster", "remove", "2"], at: first)
                #expect(removal.exit == .code(69) && removal.errors.contains("node 2"), "\(removal)")
                _ = try await stage.restart(second)
                #expect(try await stage.increment("alice", by: 1, requestID: "one", at: first).line == "4")
            }
        }

        @Test func `while a shard is away, commands about other shards work, and the outbox shows what waits for it`()
            async throws
        {
            try await Stage.run { stage in
                let first = try await stage.startOne(arguments: ["--kinds", "counter", "--shards", "1"])
                // With one replica each, a single node's loss takes some shards away.
                try await Cluster.connect(to: [first.address]).closing {
                    _ = try await $0.change(.registerKind(name: "ledger", shards: 4, replication: 1))
                }
                var nodes = [first]
                for name in ["node2", "node3"] {
                    let launch = try stage.launch(
                        name, seeds: [first.address], arguments: ["--kinds", "counter,ledger"])
                    nodes.append(try await stage.start(launch))
                }
                _ = try await stage.run(
                    ["cluster", "wait", "3", "--settled", "--timeout", hangLimit.argument], at: first)
                let status = try await Cluster.connect(to: [first.address]).closing { try await $0.status() }
                func owner(of id: String) throws -> NodeID? {
                    let shard = "ledger/\(try EntityID(id).shard(of: 4))"
                    return status.shards.first { $0.shard == shard }?.owner
                }
                let lost = try #require(try owner(of: "any"))
                let healthy = try #require(try (0..<100).map(String.init).first { try owner(of: $0) != lost })
                let address = status.members.first { $0.node == lost }?.address
                try #require(nodes.first { $0.address == address }).kill()

                let also = #"{"by": -5, "also": [{"id": "any", "by": 5}]}"#
                for words in [["entity", "send", "ledger", healthy, "add", also], ["ledger", "balance", healthy]] {
                    let result = try await stage.run(words, at: first)
                    #expect(result.exit == .code(0), "\(result)")
                }
                let past = try await stage.run(
                    ["entity", "get", "ledger", healthy, "--at", "2020-01-01T00:00:00Z"], at: first)
                #expect(past.exit == .code(0), "\(past)")
                let list = try await stage.runToTimeout(["outbox", "list"], at: first, saying: "to ledger/any")
                #expect(list.output.contains("to ledger/any") && list.exit != .code(0), "\(list)")
            }
        }

        @Test func `kinds are placed only on the nodes whose program runs them`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                func send(_ id: String, at node: ChildNode) async throws -> Stage.Result {
                    try await stage.run(
                        ["entity", "send", "cart", id, "add", "{\"article\":\"tea\",\"quantity\":1}"], at: node)
                }
                func restart(_ node: ChildNode, as executable: String) async throws -> ChildNode {
                    node.terminate()
                    #expect(await node.waitForExit() == .code(0))
                    var launch = node.launch
                    launch.executable = executable
                    launch.seeds = [nodes[0].address]
                    return try await stage.start(launch)
                }
                // After `ready`, requests to all of the program's kinds are answered.
                var third = try await restart(nodes[2], as: try builtProgram("holdfast-examples"))
                for node in [third, nodes[0]] { #expect(try await send("c", at: node).exit == .code(0)) }
                #expect(try await stage.increment("alice", by: 1, at: third).line == "1")
                let wait = try await stage.run(
                    ["cluster", "wait", "3", "--settled", "--timeout", hangLimit.argument], at: nodes[0])
                #expect(wait.exit == .code(0), "\(wait)")
                // And back: no node runs carts any more, which is reported, and counters still work.
                third = try await restart(third, as: Stage.executable)
                let refused = try await send("c", at: nodes[0])
                #expect(refused.exit == .code(69) && refused.errors.contains("cart"), "\(refused)")
                #expect(try await stage.increment("alice", by: 1, at: third).line == "2")
            }
        }
    }
}
