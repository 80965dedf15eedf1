import Foundation
import HoldfastJSON
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// Queries, lists, feeds and expected revisions on the command line.
    @Suite struct ListAndFollow {
        private func lines(_ text: String) -> [String] { text.split(separator: "\n").map(String.init) }

        /// Runs `events follow` until it has printed `count` events.
        private func follow(_ arguments: [String], until count: Int, at node: ChildNode, _ stage: Stage) async throws
            -> [JSONValue]
        {
            let process = try ChildProcess.start(
                ChildProcess.Launch(
                    executable: Stage.executable,
                    arguments: ["events", "follow", "counter", "--json", "--connect", node.address] + arguments,
                    errorFile: "\(stage.folder)/follow.err"))
            try await wait("\(count) lines", every: .milliseconds(50)) { lines(process.output).count >= count }
            process.signal(SIGTERM)
            #expect(await process.waitForExit(timeout: hangLimit) == .code(0))
            return try lines(process.output).map { try JSONValue.parse($0) }
        }

        @Test func `entities can be listed and followed at every node, also after one is lost`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                for number in 1...12 {
                    _ = try await stage.increment("c\(number)", by: Int64(number), at: nodes[number % 3])
                }
                let asked = try await stage.run(["entity", "ask", "counter", "c3", "balance"], at: nodes[1])
                #expect(asked.line == "3", "\(asked)")
                for node in nodes {
                    let list = try await stage.run(
                        ["entity", "list", "counter", "--where", "state->>'balance' < 4"], at: node)
                    #expect(lines(list.output).sorted() == (1...3).map { "c\($0)\t1\t{\"balance\":\($0)}" }, "\(list)")
                }
                let first = try await follow([], until: 12, at: nodes[0], stage)
                #expect(Set(first.compactMap { $0["id"]?.string }).count == 12 && first.count == 12)
                let position = try #require(first.last?["position"]?.string)

                nodes[0].kill()
                _ = await nodes[0].waitForExit()
                for number in 1...12 { _ = try await stage.increment("c\(number)", by: 1, at: nodes[1]) }
                let rest = try await follow(["--after", position], until: 12, at: nodes[2], stage)
                #expect(rest.count == 12 && rest.allSatisfy { $0["revision"]?.integer == 2 }, "\(rest)")
                let list = try await stage.run(["entity", "list", "counter", "--json", "--limit", "100"], at: nodes[1])
                #expect(lines(list.output).count == 13 && lines(list.output).last == #"{"next":null}"#, "\(list)")
            }
        }

        @Test func `a named reader that is killed misses nothing, and what was acknowledged does not come again`()
            async throws
        {
            try await Stage.run { stage in
                var node = try await stage.startOne()
                try await stage.incrementEach("c", 1...5, at: node)
                let arguments = ["--consumer", "mailer", "--exec", "cat"]
                #expect(try await follow(arguments, until: 5, at: node, stage).count == 5)
                try await stage.incrementEach("c", 6...8, at: node)
                node.kill()
                _ = await node.waitForExit()
                node = try await stage.restart(node)
                let rest = try await follow(arguments, until: 3, at: node, stage)
                #expect(Set(rest.compactMap { $0["id"]?.string }) == ["c6", "c7", "c8"] && rest.count == 3, "\(rest)")

                let listed = try await stage.run(["consumer", "list", "--json"], at: node)
                let mailer = try JSONValue.parse(listed.line)
                #expect(mailer["name"]?.string == "mailer" && mailer["behind"]?.integer == 0, "\(listed)")
                let verified = try await stage.run(["journal", "verify", "--data", "\(stage.folder)/node1"])
                #expect(verified.exit == .code(0), "\(verified)")
                let kinds = try await stage.run(["kinds"], at: node)
                #expect(!kinds.output.contains("holdfast-consumer"), "\(kinds)")
                for (arguments, code) in [
                    (["reset", "mailer", "--to", "x"], 64), (["reset", "nobody", "--to", "now"], 66),
                    (["reset", "mailer", "--to", "oldest"], 0),
                    (["delete", "nobody"], 66), (["delete", String(repeating: "a", count: 1_024)], 64),
                    (["delete", "mailer"], 0), (["list"], 0),
                ] as [([String], Int32)] {
                    let result = try await stage.run(["consumer"] + arguments, at: node)
                    #expect(result.exit == .code(code), "\(arguments): \(result)")
                }
            }
        }

        /// A worker that crashes at its sixth event, the first time.
        private func writeWorker(_ stage: Stage) throws -> String {
            let script = """
                cd '\(stage.folder)'
                while read -r line; do
                    count=$((count + 1))
                    if [ $count = 6 ] && mkdir crashed 2>/dev/null; then exit 1; fi
                    printf '%s\\n' "$line" >>done
                done
                """
            try script.write(toFile: "\(stage.folder)/worker", atomically: true, encoding: .utf8)
            return "sh '\(stage.folder)/worker'"
        }

        /// The entities whose events the worker has dealt with.
        private func done(_ stage: Stage) throws -> [String] {
            let text = (try? String(contentsOfFile: "\(stage.folder)/done", encoding: .utf8)) ?? ""
            return try lines(text).map { try JSONValue.parse($0)["id"]?.string ?? "?" }
        }

        @Test(arguments: [true, false]) func `a worker that crashes gets its unprocessed events again`(isPiped: Bool)
            async throws
        {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                try await stage.incrementEach("c", 1...30, at: node)
                let worker = try writeWorker(stage)
                let follow =
                    "'\(Stage.executable)' events follow counter --json --consumer mailer --connect \(node.address)"
                func start() throws -> ChildProcess {
                    let command = isPiped ? "\(follow) | \(worker)" : "exec \(follow) --exec \"\(worker)\""
                    return try ChildProcess.start(
                        ChildProcess.Launch(
                            executable: "/bin/sh", arguments: ["-c", command], errorFile: "\(stage.folder)/follow.err"))
                }
                var process = try start()
                if isPiped {
                    #expect(await process.waitForExit(timeout: hangLimit) == .code(1), "nobody reads any more")
                    #expect(try done(stage).count == 5)
                    let errors = try String(contentsOfFile: "\(stage.folder)/follow.err", encoding: .utf8)
                    #expect(errors.hasPrefix(#"{"note":"in a pipe"#), "\(errors)")
                    process = try start()
                }
                try await wait("30 events", every: .milliseconds(50)) { try Set(done(stage)).count >= 30 }
                #expect(Set(try done(stage)) == Set((1...30).map { "c\($0)" }))
                // The five before the crash were of the same run, or acknowledged.
                #expect(try done(stage).count == (isPiped ? 30 : 35))
                process.signal(SIGTERM, isForGroup: true)
                _ = await process.waitForExit(timeout: hangLimit)
                guard !isPiped else { return }
                let listed = try await stage.run(["consumer", "list", "--json"], at: node)
                #expect(try JSONValue.parse(listed.line)["behind"]?.integer == 0, "\(listed)")
            }
        }

        @Test func `readers that share a name get every event once, and take over from those that end`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                func start(_ number: Int) throws -> ChildProcess {
                    try ChildProcess.start(
                        ChildProcess.Launch(
                            executable: Stage.executable,
                            arguments: [
                                "events", "follow", "counter", "--json", "--consumer", "mailer", "--shared",
                                "--exec", "cat", "--connect", node.address,
                            ],
                            errorFile: "\(stage.folder)/follow\(number).err"))
                }
                func ids(_ process: ChildProcess) throws -> [String] {
                    try lines(process.output).map { try JSONValue.parse($0)["id"]?.string ?? "?" }
                }
                try await stage.incrementEach("c", 1...20, at: node)
                let first = try start(1)
                try await wait("20 lines", every: .milliseconds(50)) { lines(first.output).count >= 20 }
                #expect(Set(try ids(first)).count == 20)

                let second = try start(2)
                var round = 0
                while lines(second.output).isEmpty, round < 60 {
                    round += 1
                    for number in 1...20 { _ = try await stage.increment("c\(number)", by: 1, at: node) }
                }
                #expect(!lines(second.output).isEmpty, "the second reader has no part")
                // Both stop cleanly, and a third one continues after them: no event is missing or printed twice.
                for process in [first, second] {
                    process.signal(SIGTERM)
                    #expect(await process.waitForExit(timeout: hangLimit) == .code(0))
                }
                _ = try await stage.increment("last", by: 1, at: node)
                let third = try start(3)
                try await wait("the last event", every: .milliseconds(50)) { try ids(third).contains("last") }
                third.signal(SIGTERM)
                #expect(await third.waitForExit(timeout: hangLimit) == .code(0))
                let all = try ids(first) + ids(second) + ids(third)
                #expect(all.count == 20 * (round + 1) + 1, "\(all.count) events were printed")
            }
        }

        @Test func `each invalid request has its exit code`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                _ = try await stage.increment("a", by: 5, at: node)
                for (arguments, code) in [
                    (["counter", "increment", "a", "--if-revision", "0"], 65),
                    (["counter", "increment", "a", "--if-revision", "1"], 0),
                    (["entity", "send", "counter", "a", "increment", #"{"by": 1}"#, "--if-revision", "1"], 65),
                    (["entity", "list", "counter", "--where", "balanse < 1"], 64), (["entity", "list", "nothing"], 66),
                    (["entity", "list", "counter", "--after", "x"], 64),
                    (["entity", "ask", "counter", "a", "nothing"], 66),
                    (["entity", "ask", "counter", "a", "balance", "?{}"], 64),
                    (["events", "follow", "counter", "--after", "x"], 64),
                    (["events", "follow", "counter", "--exec", "cat"], 64),
                    (["events", "list", "counter", "a", "--after", "9"], 65),
                    (["events", "follow", "counter", "a", "--after", "9"], 65),
                    (["events", "follow", "counter", "a", "--after", "x"], 64), (["events", "follow", "nothing"], 66),
                ] as [([String], Int32)] {
                    let result = try await stage.run(arguments, at: node)
                    #expect(result.exit == .code(code), "\(arguments): \(result)")
                }
                #expect(try await stage.get("a", at: node).line == "6")
            }
        }
    }
}
