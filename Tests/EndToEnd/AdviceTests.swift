import Foundation
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct AdviceTests {
        private let baskets = (Stage.executable as NSString).deletingLastPathComponent + "/Baskets"

        @Test func `help for an unknown command is a usage error`() async throws {
            try await Stage.run { stage in
                for arguments in [["nonsense", "--help"], ["cluster", "nonsense", "--help"], ["help", "nonsense"]] {
                    let result = try await stage.run(arguments)
                    #expect(result.exit == .code(64) && result.errors.contains("is not a command"), "\(result)")
                }
                for arguments in [["--help"], ["help"], ["help", "cluster"], ["cluster", "remove", "2", "--help"]] {
                    #expect(try await stage.run(arguments).exit == .code(0))
                }
            }
        }

        @Test func `completions offer the commands that the help leaves out`() async throws {
            try await Stage.run { stage in
                let help = try await stage.run(["--help"]).output
                let script = try await stage.run(["--generate-completion-script", "bash"]).output
                for command in ["dev", "effects", "projection", "simulate"] {
                    #expect(!help.contains("\n  \(command) ") && script.contains("_holdfast_\(command)"), "\(command)")
                }
            }
        }

        @Test func `the removal of the only node with a kind says what it waits for`() async throws {
            try await Stage.run { stage in
                let first = try await stage.startOne(arguments: ["--shards", "1"])
                var launch = try stage.launch("node2", seeds: [first.address], arguments: ["--shards", "1"])
                launch.executable = baskets
                let second = try await stage.start(launch)
                let removal = try await stage.runToTimeout(
                    ["cluster", "remove", "2"], at: first, saying: "no other node runs basket")
                #expect(removal.exit == .code(75), "\(removal)")
                #expect(removal.errors.hasPrefix("Waiting: no other node runs basket."), "\(removal)")

                launch = try stage.launch("node3", seeds: [first.address])
                launch.executable = baskets
                _ = try await stage.start(launch)
                #expect(await second.waitForExit(timeout: hangLimit) == .code(76))
            }
        }

        @Test func `messages use the singular for one state and one shard`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne(arguments: ["--shards", "1"])
                _ = try await stage.increment("alice", by: 1, at: node)
                let move = try await stage.run(["cluster", "move", "counter/1", "1"], at: node)
                #expect(move.errors.contains("counter has 1 shard,"), "\(move)")
                await node.stop()
                let check = try await stage.run(["check", "--data", node.launch.data])
                #expect(check.output.contains("1 stored state stays as it is"), "\(check)")
            }
        }
    }
}
