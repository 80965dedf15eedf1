import Foundation
import Holdfast
import HoldfastProcesses
import HoldfastTesting
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct PlacementTests {
        @Test func `the examples' kinds have their owners spread within one on three nodes`() async throws {
            try await Stage.run { stage in
                var nodes: [ChildNode] = []
                for zone in ["a", "a", "b"] {
                    var launch = try stage.launch(
                        "node\(nodes.count + 1)", seeds: nodes.map(\.address), arguments: ["--zone", zone])
                    launch.executable = try builtProgram("holdfast-examples")
                    nodes.append(try await stage.start(launch))
                }
                var owned: [Substring: [Int]] = [:]
                var isEven: Bool { owned["lease"] != nil && owned.values.allSatisfy { $0.max()! - $0.min()! <= 1 } }
                #expect(try await stage.run(["cluster", "wait", "3", "--settled"], at: nodes[0]).exit == .code(0))
                let end = ContinuousClock.now + hangLimit
                while !isEven, ContinuousClock.now < end {
                    try await Task.sleep(for: .milliseconds(200))
                    owned = [:]
                    for line in try await stage.run(["cluster", "shards"], at: nodes[0]).output.split(separator: "\n") {
                        guard let match = line.prefixMatch(of: #/(\S+)\/\d+ +([123]) /#) else { continue }
                        owned[match.1, default: [0, 0, 0]][Int(match.2)! - 1] += 1
                    }
                }
                #expect(isEven && owned["account"]?.sorted() == [3, 3, 4], "\(owned)")
                let status = try await stage.run(["cluster", "status"], at: nodes[0]).output
                #expect(status.contains("a: 1 2; b: 3") && status.contains("until there are three zones"), "\(status)")
            }
        }
    }

    @Suite struct ClusterLogTests {
        @Test func `the command line's acts are listed, also after a restore`() async throws {
            try await Stage.run { stage in
                var launch = try stage.launch("node1", arguments: ["--shards", "1"])
                launch.executable = try builtProgram("holdfast-examples")
                launch.environment["HOLDFAST_EXAMPLES_WEBHOOK"] = "http://127.0.0.1:\(try FreePorts.pick(1)[0])/"
                let node = try await stage.start(launch)
                var second = try stage.launch("node2", seeds: [node.address])
                (second.executable, second.environment) = (launch.executable, launch.environment)
                _ = try await stage.start(second)
                let backup = stage.folder + "/backup"
                for command in [
                    "cluster remove 2", #"entity send account alice deposit {"cents":1}"#,
                    "entity erase account alice --yes", "cluster move account/0 1", "effects pause receipt",
                    "outbox retry --all", "timers release", "cluster finalize", "cluster backup --to \(backup)",
                ] {
                    let result = try await stage.run(
                        command.components(separatedBy: " "), at: node, environment: ["SUDO_USER": "ops"])
                    #expect(result.exit == .code(0), "\(command): \(result)")
                }
                let copy = try stage.launch("copy")
                let restore = ["journal", "restore", "--from", backup, "--data", copy.data, "--erasures", "none"]
                #expect(try await stage.run(restore).exit == .code(0))
                let log = try await stage.run(["cluster", "log"], at: stage.start(copy)).output
                let rows = log.split(separator: "\n").dropFirst().map { $0.split(separator: " ") }
                #expect(
                    rows.map { $0[3] } == [
                        "remove", "erase", "move", "pause", "retry", "release", "finalize", "restore",
                    ])
                #expect(rows.dropLast().allSatisfy { $0[2].hasPrefix("ops@") } && !log.contains("alice"), "\(log)")
            }
        }
    }
}
