import Foundation
import HoldfastClient
import HoldfastProcesses
import HoldfastProtocol
import HoldfastTesting
import Testing

extension EndToEnd {
    /// Starts the folders in `Golden`, which the releases wrote.
    @Suite struct Migration {
        @Test(arguments: [("0.1.0", 1), ("0.1.0", 3), ("0.2.0", 3)])
        func `a cluster of the first format is migrated when it starts`(release: String, count: Int) async throws {
            try await Stage.run { stage in
                try await unpack("\(release)-\(count)", on: stage)
                let ports = try FreePorts.pick(count)
                let seeds = ports.map { "127.0.0.1:\($0)" }
                let nodes = try ports.enumerated().map {
                    try stage.begin(stage.launch("node\($0 + 1)", port: $1, seeds: seeds))
                }
                for node in nodes { try await node.waitUntilReady() }

                let cluster = try await Cluster.connect(to: seeds)
                let counters = try await cluster.entities(Counter.self)
                for id in ["a", "b", "c", "d", "e", "f"] {
                    // Retries get the answers that the earlier release gave.
                    #expect(try await counters[id].send(Counter.Increment(by: 1), requestID: "by-1").reply == 1)
                    #expect(try await counters[id].send(Counter.Increment(by: 10), requestID: "by-10").reply == 12)
                    #expect(try await counters[id].send(Counter.Increment(by: 100)).reply == 122)
                }
                // Needs the second format.
                try await counters["a"].erase()
                #expect(try await counters["a"].ask(Counter.Balance()) == 0)
                let end = ContinuousClock.now + .seconds(20)
                while try await cluster.status().format != 2, ContinuousClock.now < end {
                    try await Task.sleep(for: .milliseconds(50))
                }
                #expect(try await cluster.status().format == 2)
                await cluster.close()

                for command in [["journal", "verify"], ["cluster", "finalize"]] {
                    let result = try await stage.run(command, at: nodes[0])
                    #expect(result.exit == .code(0), "\(result)")
                }
            }
        }

        @Test(arguments: [("0.3.0-3", 3), ("0.3.0-floor2", 2), ("0.4.0-3", 4)])
        func `a cluster of a release keeps its keys, timers and erasures, and delivers its open messages`(
            archive: String, format: Int
        ) async throws {
            try await Stage.run { stage in
                try await unpack(archive, on: stage)
                let ports = try FreePorts.pick(3)
                let seeds = ports.map { "127.0.0.1:\($0)" }
                let nodes = try ports.enumerated().map { number, port in
                    var launch = try stage.launch("node\(number + 1)", port: port, seeds: seeds)
                    launch.executable = try builtProgram("holdfast-examples")
                    return try stage.begin(launch)
                }
                for node in nodes { try await node.waitUntilReady() }
                let examples = Examples(stage: stage, node: nodes[0])
                try await examples.run("cluster", "wait", "3", "--settled", "--timeout", "60")
                let cluster = try await Cluster.connect(to: seeds)
                #expect(try await cluster.status().format.map { Int($0) } == format)
                await cluster.close()
                try await examples.expectContents(transferred: 100)
                try await examples.run("cluster", "finalize")
                try await examples.expectContents(transferred: 100)
                try await examples.run("journal", "verify")
            }
        }

        private static let copies: [(release: String, file: String)] =
            ["0.3.0-3", "0.3.0-floor2", "0.4.0-3"].flatMap { [($0, "backup"), ($0, "export.jsonl")] }
            + [("0.4.0-3", "archive")]

        @Test(arguments: copies)
        func `a backup, export or archive of a release becomes a cluster`(release: String, file: String) async throws {
            try await Stage.run { stage in
                try await unpack(release, on: stage)
                let command = file == "export.jsonl" ? "import" : "restore"
                var launch = try stage.launch("new")
                launch.executable = try builtProgram("holdfast-examples")
                let made = try await stage.run(
                    ["journal", command, "--from", "\(stage.folder)/\(file)", "--data", launch.data],
                    executable: launch.executable)
                try #require(made.exit == .code(0), "\(made)")
                let examples = Examples(stage: stage, node: try await stage.start(launch))
                try await examples.run("timers", "release")
                try await examples.expectContents(transferred: 0)
                try await examples.run("journal", "verify")
            }
        }

        private func unpack(_ name: String, on stage: Stage) async throws {
            let archive =
                URL(filePath: #filePath).deletingLastPathComponent().path + "/../Releases/Golden/\(name).tar.gz"
            let unpacked = try await stage.run(
                ["tar", "-xzf", archive, "-C", stage.folder], executable: "/usr/bin/env")
            try #require(unpacked.exit == .code(0), "\(unpacked)")
        }

        /// A cluster with the data of `Releases/Golden/record-examples`.
        private struct Examples {
            let stage: Stage
            let node: ChildNode

            @discardableResult
            func run(_ arguments: String..., exit: Int32 = 0) async throws -> String {
                let result = try await stage.run(arguments, at: node, executable: node.launch.executable)
                #expect(result.exit == .code(exit), "\(arguments): \(result)")
                return result.line
            }

            private func expectSoon(_ kind: String, _ id: String, has text: String) async throws {
                let end = ContinuousClock.now + .seconds(30)
                var state = try await run("entity", "get", kind, id, "--json")
                while !state.contains(text), ContinuousClock.now < end {
                    try await Task.sleep(for: .milliseconds(100))
                    state = try await run("entity", "get", kind, id, "--json")
                }
                #expect(state.contains(text), "\(state)")
            }

            func expectContents(transferred: Int) async throws {
                func deposit(_ cents: Int, to id: String, key: String, exit: Int32 = 0) async throws -> String {
                    let command = #"{"cents":\#(cents)}"#
                    return try await run(
                        "entity", "send", "account", id, "deposit", command, "--request-id", key, exit: exit)
                }
                // Retries get the answers that the earlier release gave, from a checkpoint and from the log.
                #expect(try await deposit(1_000, to: "alice", key: "first") == "1000")
                #expect(try await deposit(500, to: "alice", key: "second") == "1500")
                _ = try await deposit(7, to: "erased-person", key: "gone", exit: 65)
                #expect(try await run("entity", "ask", "account", "erased-person", "balance") == "0")
                try await expectSoon(
                    "account", "alice", has: #"{"balance":\#(1_500 - transferred),"isClosed":false,"inFlight":0}"#)
                #expect(try await run("entity", "ask", "account", "bob", "balance") == "\(transferred)")
                try await expectSoon("order", "soon", has: #""status":"expired""#)
                #expect(try await run("entity", "timers", "order", "never").contains("expiry"))
            }
        }
    }
}
