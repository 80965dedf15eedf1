import Foundation
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct Healing {
        @Test func `the first seed returns without its folder and takes its old member's place`() async throws {
            try await Stage.run { stage in
                let ports = try FreePorts.pick(3)
                let nodes = try ports.map { port in
                    // No spare takes over, so only the removal can give the new member its replicas.
                    var launch = try stage.launch(
                        "node\(port)", port: port, seeds: ports.map { "127.0.0.1:\($0)" },
                        arguments: ["--found", "--heal", "--replace-after-seconds", "3600"])
                    launch.name = ""
                    return try stage.begin(launch)
                }
                for node in nodes { try await node.waitUntilReady() }
                let settle = ["cluster", "wait", "3", "--settled"]
                #expect(try await stage.run(settle, at: nodes[0]).exit == .code(0))
                _ = try await stage.increment("alice", by: 3, at: nodes[0])

                await nodes[0].stop()
                try FileManager.default.removeItem(atPath: nodes[0].launch.data)
                let new = try await stage.restart(nodes[0])
                let isRemoved = await waitUntil(within: hangLimit) {
                    let members = try? await stage.run(["cluster", "members"], at: new)
                    return members?.output.contains("removed") ?? false
                }
                try #require(isRemoved, "\(new.endOfLog())")
                #expect(try await stage.run(settle, at: new).exit == .code(0))
                let log = try await stage.run(["cluster", "log"], at: new)
                #expect(log.output.contains("--heal on node 4  remove  node "), "\(log)")
                await nodes[1].stop()
                #expect(try await stage.increment("alice", by: 1, at: new).line == "4")
            }
        }

        @Test(arguments: [[], ["--found", "--seed", "127.0.0.1:1"], ["--seed", "127.0.0.1:1", "--name", "one"]])
        func `settings with which a node could not return are refused`(settings: [String]) async throws {
            try await Stage.run { stage in
                let result = try await stage.run(
                    ["node", "--print-config", "--data", stage.folder + "/data", "--heal"] + settings)
                #expect(result.exit == .code(64) && result.errors.contains("--heal needs"), "\(result)")
            }
        }
    }
}
