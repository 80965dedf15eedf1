import Foundation
import HoldfastProcesses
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
