import Foundation
import HoldfastProcesses
import Testing

extension EndToEnd {
    /// The clients that `holdfast-examples client` prints, against a real node.
    @Suite(.needsClientTools) struct Clients {
        typealias Bench = ClientBench
        typealias Runtime = ClientBench.Runtime

        @Test(arguments: Runtime.allCases) func `the examples of the documentation run`(_ runtime: Runtime)
            async throws
        {
            try await Stage.run { stage in
                let bench = try await Bench(stage, runtime)
                let page = try String(
                    contentsOfFile: ReadmeScript.root + "/docs/guides/typed-clients.md", encoding: .utf8)
                let fence = runtime == .python ? "```python\n" : "```ts\n"
                // One of the two nodes that they name is down.
                let down = ":\(try FreePorts.pick(1)[0])"
                var output = ""
                for block in page.components(separatedBy: fence).dropFirst() {
                    let example = block.components(separatedBy: "```")[0]
                    output += try await bench.run(
                        example.replacing("http://127.0.0.1:7482", with: bench.url).replacing(":7481", with: down))
                }
                switch runtime {
                case .python:
                    let first = "500 1\n{'overdrawn': {'balance': 500}}\n500 False\nalice deposited {'cents': 500}\n"
                    #expect(output == first + "False\nrefused\nTrue\n")
                case .typescript: #expect(output == "500 1\nthere are only 500\nalice 500\n300\n300\n")
                }
            }
        }

        @Test(arguments: Runtime.allCases)
        func `a command is retried under one key until it is answered, and each outcome is distinguished`(
            _ runtime: Runtime
        )
            async throws
        {
            try await Stage.run { stage in
                let bench = try await Bench(stage, runtime)
                let front = try await bench.startProxy("front")
                defer { front.signal(SIGKILL) }
                let output = try await bench.run(bench.script("endings"), String(front.output.dropLast()))
                #expect(output == "500\noverloaded\n520 2\n540 3\n560 4\n401\n412\n")
                let state = try await stage.run(
                    ["entity", "get", "account", "a/b ü"], at: bench.node, executable: bench.node.launch.executable)
                #expect(state.line.contains(#""balance":560"#), "\(state)")
            }
        }

        @Test(arguments: Runtime.allCases)
        func `a feed continues after its node ends, and delivers each event once`(_ runtime: Runtime) async throws {
            try await Stage.run { stage in
                let bench = try await Bench(stage, runtime)
                var node = bench.node
                func deposit(_ id: String) async throws {
                    let result = try await stage.run(
                        ["entity", "send", "account", id, "deposit", #"{"cents":1}"#], at: node,
                        executable: node.launch.executable)
                    #expect(result.exit == .code(0), "\(result)")
                }
                try await deposit("early")
                let follower = try await bench.start(bench.script("followers"), bench.url)
                defer { follower.signal(SIGKILL) }
                #expect(await waitUntil(within: .seconds(30)) { follower.output.contains("early 1") })
                try await deposit("live")
                #expect(await waitUntil(within: .seconds(30)) { follower.output.contains("live 1") })
                node.kill()
                _ = await node.waitForExit()
                node = try await stage.restart(node)
                try await deposit("early")
                #expect(await waitUntil(within: .seconds(30)) { follower.output.contains("early 2") })
                try await deposit("last")
                #expect(await follower.waitForExit(timeout: .seconds(30)) == .code(0))
                #expect(follower.output == "early 1 True\nlive 1 True\nearly 2 True\nlast 1 True\n")
            }
        }
    }
}
