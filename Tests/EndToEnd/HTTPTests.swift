import Foundation
import HoldfastJSON
import HoldfastProcesses
import TestSupport
import Testing

/// `curl`, as the README has it.
private let curlPath = installed("curl")

private let browser = Browser.executable

extension EndToEnd {
    @Suite(.needs("curl")) struct HTTP {
        private func curl(_ arguments: String..., stage: Stage) async throws -> String {
            let process = try ChildProcess.start(
                ChildProcess.Launch(
                    executable: curlPath!, arguments: ["--silent", "--show-error"] + arguments,
                    errorFile: "\(stage.folder)/curl.err"))
            let exit = try #require(await process.waitForExit(timeout: hangLimit))
            #expect(exit == .code(0), "curl \(arguments.joined(separator: " "))")
            return process.output
        }

        private func launch(_ name: String, stage: Stage, seeds: [String] = []) throws -> ChildNode.Launch {
            var launch = try stage.launch(name, seeds: seeds)
            launch.httpPort = try FreePorts.pick(1)[0]
            return launch
        }

        @Test func `an increment sent with curl to one node is visible at another`() async throws {
            try await Stage.run { stage in
                let first = try await stage.start(try launch("node1", stage: stage))
                let second = try await stage.start(try launch("node2", stage: stage, seeds: [first.address]))
                let base = "http://127.0.0.1:\(first.launch.httpPort!)"
                let other = "http://127.0.0.1:\(second.launch.httpPort!)"
                let increment = [
                    "--header", "Content-Type: application/json", "--header", "Idempotency-Key: order-1", "--data",
                    #"{"by": 10}"#,
                ]
                for place in [base, other, base] {
                    let answer = try await curl(
                        increment[0], increment[1], increment[2], increment[3], increment[4], increment[5],
                        "\(place)/v1/entities/counter/alice/increment", stage: stage)
                    #expect(try JSONValue.parse(answer)["reply"]?.integer == 10, "\(answer)")
                }
                let state = try await curl("\(other)/v1/entities/counter/alice", stage: stage)
                #expect(state == #"{"state":{"balance":10},"revision":1}"#)
                #expect(try await stage.get("alice", at: second).line == "10")
                // The second node is ready only when it has its replicas.
                _ = try await stage.run(["cluster", "wait", "2", "--settled"], at: first)
                let ready = try await curl("--fail", "\(other)/readyz", stage: stage)
                #expect(ready.contains("ready"))
                let members = try JSONValue.parse(try await curl("\(base)/v1/cluster", stage: stage))["members"]?.array
                #expect(members?.count == 2)

                // Commands answered over HTTP are durable.
                for node in [first, second] { node.kill() }
                for node in [first, second] { _ = await node.waitForExit() }
                let back = [try stage.begin(first.launch), try stage.begin(second.launch)]
                for node in back { try await node.waitUntilReady() }
                #expect(try await curl("\(base)/v1/entities/counter/alice", stage: stage) == state)
            }
        }

        @Test(.needsBrowser) func `the dashboard shows the cluster in a browser`() async throws {
            try await Stage.run { stage in
                let node = try await stage.start(try launch("node1", stage: stage))
                let process = try ChildProcess.start(
                    ChildProcess.Launch(
                        executable: browser!,
                        arguments: [
                            "--headless", "--no-sandbox", "--disable-gpu", "--user-data-dir=\(stage.folder)/browser",
                            // Lets the page's clock run only as fast as its requests are answered.
                            "--virtual-time-budget=5000", "--dump-dom", "http://127.0.0.1:\(node.launch.httpPort!)/",
                        ], errorFile: "\(stage.folder)/browser.err"))
                let exit = await process.waitForExit(timeout: hangLimit)
                if exit == nil { process.signal(SIGKILL) }
                let page = process.output
                #expect(page.contains("1 of 1 nodes up"), "\(page.suffix(3_000))")
                #expect(page.contains(#"data-shard="counter/9""#) && page.contains(node.address))
                #expect(page.contains("<path"), "the plots are drawn")
            }
        }

        @Test(.needsBrowser) func `the dashboard asks for a token if the node requires one`() async throws {
            try await Stage.run { stage in
                let file = "\(stage.folder)/tokens.json"
                _ = try await stage.run(["token", "create", "a", "--role", "read", "--file", file])
                var launch = try launch("node1", stage: stage)
                launch.extraArguments = ["--http-tokens", file]
                let node = try await stage.start(launch)
                let process = try ChildProcess.start(
                    ChildProcess.Launch(
                        executable: browser!,
                        arguments: [
                            "--headless", "--no-sandbox", "--disable-gpu", "--user-data-dir=\(stage.folder)/browser",
                            "--virtual-time-budget=3000", "--dump-dom", "http://127.0.0.1:\(node.launch.httpPort!)/",
                        ], errorFile: "\(stage.folder)/browser.err"))
                if await process.waitForExit(timeout: hangLimit) == nil { process.signal(SIGKILL) }
                #expect(
                    process.output.contains(#"<form id="access">"#) && process.output.contains("a token is needed"),
                    "\(process.output.suffix(3_000))")
                let open = try await curl("http://127.0.0.1:\(node.launch.httpPort!)/", stage: stage)
                #expect(open.contains(#"<form id="access" hidden>"#))
            }
        }

        /// curl would fail if the node had waited for its time-out, and then cut the connection.
        @Test func `a node that stops ends an open stream, and does not wait for its client`() async throws {
            try await Stage.run { stage in
                let node = try await stage.start(try launch("node1", stage: stage))
                let base = "http://127.0.0.1:\(node.launch.httpPort!)"
                let stream = try ChildProcess.start(
                    ChildProcess.Launch(
                        executable: curlPath!,
                        arguments: [
                            "--silent", "--no-buffer", "--header", "Accept: text/event-stream",
                            "\(base)/v1/entities/counter/a/events",
                        ],
                        errorFile: "\(stage.folder)/curl.err"))
                #expect(await waitUntil(within: hangLimit) { stream.output.contains("retry") })
                #expect(try await stage.increment("a", by: 3, at: node).line == "3")
                #expect(await waitUntil(within: hangLimit) { stream.output.contains(#""data":{"by":3}"#) })
                node.terminate()
                #expect(await node.waitForExit(timeout: hangLimit) == .code(0), "\(node.endOfLog())")
                #expect(await stream.waitForExit(timeout: hangLimit) == .code(0))
            }
        }

        @Test func `an address for HTTP that is taken or malformed ends the node with its reason`() async throws {
            try await Stage.run { stage in
                let node = try await stage.start(try launch("node1", stage: stage))
                for (address, code) in [
                    ("127.0.0.1:\(node.launch.httpPort!)", Int32(69)), ("nowhere", 64), ("127.0.0.1:99999", 64),
                    ("0.0.0.0:0", 64),
                ] {
                    let second = try stage.begin(try stage.launch("node2", arguments: ["--http", address]))
                    #expect(await second.waitForExit() == .code(code), "\(second.endOfLog())")
                    #expect(second.endOfLog().contains(address), "\(second.endOfLog())")
                    #expect(!second.isReady)
                }
            }
        }
    }
}
