import Foundation
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// What the command line says about a kind that changed without a new version. `KindFormTests` has the rollouts.
    @Suite struct ForgottenVersionTests {
        @Test func `check, kinds, doctor and the log report code that changed without a new version`() async throws {
            try await Stage.run { stage in
                let program = (Stage.executable as NSString).deletingLastPathComponent + "/Baskets"
                func run(_ arguments: [String], change: String = "", at node: ChildNode? = nil) async throws
                    -> Stage.Result
                {
                    try await stage.run(arguments, at: node, environment: ["CHANGE": change], executable: program)
                }
                var launch = try stage.launch("node1", arguments: ["--shards", "1"])
                launch.executable = program
                var node = try await stage.start(launch)
                for id in ["a", "b"] { _ = try await run(["entity", "send", "basket", id, "add", "{}"], at: node) }
                // A node that stops writes its states.
                _ = await node.stop()
                node = try await stage.restart(node)
                let backup = stage.folder + "/backup"
                _ = try await run(["cluster", "backup", "--to", backup], at: node)

                for source in [["--data", launch.data], ["--connect", node.address], ["--from", backup]] {
                    let same = try await run(["check"] + source)
                    #expect(same.exit == .code(0), "\(same)")
                    let property = try await run(["check"] + source, change: "property")
                    #expect(property.exit == .code(1), "\(property)")
                    #expect(property.line == "basket: state.additions is new, but the version is still 1: raise it")
                    let apply = try await run(["check"] + source, change: "apply")
                    #expect(apply.exit == .code(1) && apply.output.contains("2 states would change"), "\(apply)")
                }
                let renamed = try await run(["check", "--data", launch.data], change: "rename")
                #expect(renamed.exit == .code(1), "\(renamed)")
                #expect(renamed.output.contains("no code reads the field “sum” of 2 states"), "\(renamed)")
                let initial = try await run(["check", "--data", launch.data], change: "initial")
                #expect(initial.exit == .code(1) && initial.output.contains("changed from 0 to 1"), "\(initial)")
                let lacking = try await stage.run(["check", "--data", launch.data])
                #expect(lacking.exit == .code(1) && lacking.output.contains("--except-kinds basket"), "\(lacking)")
                let excepted = try await stage.run(["check", "--data", launch.data, "--except-kinds", "basket"])
                #expect(excepted.exit == .code(0), "\(excepted)")

                launch = try stage.launch("node2", seeds: [node.address])
                (launch.executable, launch.environment) = (program, ["CHANGE": "property"])
                let other = try await stage.start(launch)
                let texts: [() async throws -> String] = [
                    { try await run(["kinds"], at: node).output }, { try await run(["doctor"], at: node).output },
                    { node.endOfLog(lines: 100) + other.endOfLog(lines: 100) },
                ]
                let end = ContinuousClock.now + hangLimit
                for text in texts {
                    while try await !text().contains("state.additions"), ContinuousClock.now < end {
                        try await Task.sleep(for: .milliseconds(200))
                    }
                    let shown = try await text()
                    #expect(shown.contains("node 2 runs “basket”") && shown.contains("state.additions"), "\(shown)")
                }
            }
        }

        @Test func `a decoder that traps for every entity in a rebuild ends one process`() async throws {
            try await Stage.run { stage in
                var launch = try stage.launch("node1", arguments: ["--shards", "1"])
                launch.executable = (Stage.executable as NSString).deletingLastPathComponent + "/Baskets"
                func run(_ arguments: String..., at node: ChildNode) async throws -> Stage.Result {
                    try await stage.run(["entity"] + arguments, at: node, executable: launch.executable)
                }
                let old = try await stage.start(launch)
                for id in ["a", "b", "c"] { _ = try await run("send", "basket", id, "add", "{}", at: old) }
                _ = await old.stop()

                launch.environment = ["CHANGE": "trap", "SWIFT_BACKTRACE": "enable=no"]
                #expect(await (try stage.begin(launch)).waitForExit() != nil)
                let node = try await stage.start(launch)
                for id in ["a", "b", "c"] {
                    let state = try await run("get", "basket", id, at: node)
                    #expect(state.errors.contains("crashes the process that reads it"), "\(state)")
                }
                #expect(await node.stop() == .code(0))
            }
        }
    }
}
