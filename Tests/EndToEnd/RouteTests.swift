import Foundation
import HoldfastProcesses
import HoldfastTesting
import TestSupport
import Testing

extension EndToEnd {
    /// The routes of `holdfast-examples`.
    @Suite struct OwnRoutes {
        @Test func `a program's routes reach entities and read models, and are served without a majority`() async throws
        {
            try await Stage.run { stage in
                var nodes: [ChildNode] = []
                for name in ["node1", "node2", "node3"] {
                    var launch = try stage.launch(
                        name, seeds: nodes.prefix(1).map(\.address), arguments: ["--shards", "1"])
                    launch.executable = try builtProgram("holdfast-examples")
                    launch.httpPort = try FreePorts.pick(1)[0]
                    launch.environment["HOLDFAST_EXAMPLES_READ_MODELS"] = stage.folder + "/models"
                    nodes.append(try await stage.start(launch))
                }
                let first = nodes[0]
                func curl(_ path: String, _ options: String...) async throws -> String {
                    let url = "http://127.0.0.1:\(first.launch.httpPort!)\(path)"
                    return try await stage.run(["--silent", url] + options, executable: "curl").line
                }
                func wait(for text: String, at path: String) async throws {
                    let end = ContinuousClock.now + hangLimit
                    while try await curl(path) != text, .now < end { try await Task.sleep(for: .milliseconds(50)) }
                    #expect(try await curl(path) == text)
                }
                let settled = try await stage.run(["cluster", "wait", "3", "--settled"], at: first)
                try #require(settled.exit == .code(0), "\(settled)")
                #expect(try await curl("/accounts/alice/deposits", "--data", #"{"cents":5}"#) == #"{"balance":5}"#)
                try await wait(for: #"["alice"]"#, at: "/accounts/richest")
                let list = try await stage.run(["entity", "list", "account", "--select", "balance"], at: first)
                #expect(list.line == "alice\t1\t{\"balance\":5}")

                for node in nodes { node.kill() }
                for node in nodes { _ = await node.waitForExit() }
                let alone = try stage.begin(first.launch)
                try await wait(for: "An example bank", at: "/about")
                #expect(try await curl("/accounts/richest?limit=1") == #"["alice"]"#)
                #expect(try await curl("/healthz") == #"{"status":"alive"}"#)
                #expect(try await curl("/readyz").contains("not ready"))
                #expect(try await curl("/").contains("<script>"))
                #expect(!alone.isReady)
                #expect(await alone.stop() == .code(0))
            }
        }
    }
}
