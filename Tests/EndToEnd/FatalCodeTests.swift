import Foundation
import Fragile
import Holdfast
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// Queries and commands that crash the process that executes them, or never return (hazard trapping-code).
    @Suite struct FatalCode {
        @Test(arguments: EndToEnd.cases(["enable=yes"], long: ["enable=no"]))
        func `a query that crashes its owner crashes no second process, no matter who asks it again`(backtrace: String)
            async throws
        {
            try await Stage.run { stage in
                let nodes = try await startThree(stage, backtrace)
                let cluster = try await Cluster.connect(to: nodes.map(\.address))
                let cup = try await cluster.entities(Fragile.self, shards: 3)["cup"]
                let failure = await failure { try await cup.ask(Fragile.Ratio(of: 1)) }
                #expect(failure?.code == .fatal, "\(String(describing: failure))")
                // The process ends at once, without waiting for the Swift runtime's backtrace, and logs what it was
                // doing.
                #expect(await waitUntil(within: hangLimit) { crashed(nodes).count == 1 })
                let log = crashed(nodes).first?.endOfLog(lines: 400) ?? ""
                #expect(log.contains("it was running a query: fragile/cup ratio"), "\(log)")
                #expect(!log.contains("Backtracing from"), "\(log)")
                // Other clients call every node, without knowing of the crash.
                for node in nodes where node.process.exit == nil {
                    for consistency in [ReadConsistency.linearizable, .local] {
                        let other = try await Cluster.connect(to: [node.address])
                        let again = await self.failure {
                            try await other.entities(Fragile.self, shards: 3)["cup"].ask(
                                Fragile.Ratio(of: 1), consistency: consistency)
                        }
                        #expect(again?.code == .fatal, "\(String(describing: again))")
                        await other.close()
                    }
                }
                #expect(crashed(nodes).count == 1, "a second process has crashed of one query")
                // After its restart the process knows which call crashed, and the entity continues to work.
                let gone = try #require(crashed(nodes).first)
                let back = try await stage.start(gone.launch)
                #expect(back.endOfLog(lines: 400).contains("ended while it ran a query"))
                for consistency in [ReadConsistency.linearizable, .local] {
                    let other = try await Cluster.connect(to: [back.address])
                    let again = await self.failure {
                        try await other.entities(Fragile.self, shards: 3)["cup"].ask(
                            Fragile.Ratio(of: 1), consistency: consistency)
                    }
                    #expect(again?.code == .fatal, "\(String(describing: again))")
                    await other.close()
                }
                #expect(back.process.exit == nil)
                #expect(try await cup.send(Fragile.Add(2)).reply == 2)
                #expect(try await cup.ask(Fragile.Sum()) == 2)
                await cluster.close()
            }
        }

        @Test func `a query that never returns ends one process, by its watchdog, and the next one refuses it`()
            async throws
        {
            try await Stage.run { stage in
                let nodes = try await startThree(stage, "enable=no")
                let cluster = try await Cluster.connect(to: nodes.map(\.address))
                let cup = try await cluster.entities(Fragile.self, shards: 3)["cup"]
                _ = try await cup.send(Fragile.Add(1))
                // A call may time out before the trials have a result.
                let failure = try await eventually {
                    await self.failure { try await cup.ask(Fragile.Search()) }
                } until: {
                    $0 == nil || $0?.code == .fatal
                }
                #expect(failure?.code == .fatal, "\(String(describing: failure))")
                #expect(await waitUntil(within: hangLimit) { crashed(nodes).count == 1 })
                #expect(
                    crashed(nodes).first?.endOfLog(lines: 400).contains("it was running a query: fragile/cup search")
                        ?? false)
                #expect(try await cup.ask(Fragile.Sum()) == 1)
                #expect(crashed(nodes).count == 1, "a second process has ended of one query")
                await cluster.close()
            }
        }

        @Test(arguments: EndToEnd.cases(["devour"], long: ["spin"]))
        func `a command that never returns, or exhausts memory, ends at most one process`(name: String) async throws {
            try await Stage.run { stage in
                let nodes = try await startThree(stage, "enable=no", memory: name == "devour" ? 3 << 30 : nil)
                let cluster = try await Cluster.connect(to: nodes.map(\.address))
                let cup = try await cluster.entities(Fragile.self, shards: 3)["cup"]
                _ = try await cup.send(Fragile.Add(1))
                var last: CommandError<Never>?
                for _ in 0..<6 {
                    last = await #expect(throws: CommandError<Never>.self) {
                        if name == "spin" {
                            try await cup.send(Fragile.Spin(), requestID: "k-1")
                        } else {
                            try await cup.send(Fragile.Devour(), requestID: "k-1")
                        }
                    }
                    if case .notCommitted(let failure)? = last, failure.code == .fatal { break }
                }
                guard case .notCommitted(let failure)? = last, failure.code == .fatal else {
                    Issue.record("\(String(describing: last))")
                    return
                }
                #expect(await waitUntil(within: hangLimit) { crashed(nodes).count == 1 })
                #expect(try await cup.ask(Fragile.Sum()) == 1)
                #expect(crashed(nodes).count == 1, "a second process has ended of one command")
                await cluster.close()
            }
        }

        @Test func `a consumer whose handler traps is paused, and the restarted nodes keep serving`() async throws {
            try await Stage.run { stage in
                var nodes = try await startThree(stage, "enable=no", consumers: "mailer")
                let cluster = try await Cluster.connect(to: nodes.map(\.address))
                var entities = try await cluster.entities(Fragile.self, shards: 3)
                entities.timeout = hangLimit
                let cup = entities["cup"]
                for number in [1, 13, 2] { try await cup.send(Fragile.Add(number)) }
                try await wait("the crash") { !crashed(nodes).isEmpty }
                try await wait("the problem") {
                    for index in nodes.indices where nodes[index].process.exit != nil {
                        nodes[index] = try await stage.start(nodes[index].launch)
                    }
                    let status = try await stage.run(["cluster", "status"], at: nodes[0])
                    return status.output.contains("“mailer” is paused: its handler has crashed at revision 2 of “cup”")
                }
                #expect(try await cup.send(Fragile.Add(4)).reply == 20)

                for command in [["skip", "mailer", "cup", "2"], ["resume", "mailer"]] {
                    let result = try await stage.run(["consumer"] + command, at: nodes[0])
                    #expect(result.exit == .code(0), "\(result)")
                }
                try await wait("the consumer's end") {
                    let list = try await stage.run(["consumer", "list", "--json"], at: nodes[0])
                    return list.output.contains(#""behind":0"#)
                }
                #expect(crashed(nodes).isEmpty)
                let acts = try await stage.run(["cluster", "log"], at: nodes[0]).output
                #expect(acts.contains("skip") && acts.contains("for consumer mailer") && !acts.contains("cup"))
                await cluster.close()
            }
        }

        @Test func `a consumer is not paused for the trap of another handler`() async throws {
            try await Stage.run { stage in
                let node = try await stage.start(launch(stage, "alone", "enable=no", consumers: "mailer,auditor"))
                _ = try await stage.run(["entity", "send", "fragile", "cup", "add", #"{"number":13}"#], at: node)
                try await wait("the crash") { node.process.exit != nil }
                let back = try await stage.start(node.launch)
                try await wait("the pause") { back.endOfLog(lines: 400).contains("so the consumer is paused") }
                let list = try await stage.run(["consumer", "list"], at: back).output.split(separator: "\n")
                #expect(list.filter { $0.contains("paused") }.map { $0.prefix(6) } == ["mailer"], "\(list)")
            }
        }

        @Test func `an effect's handler that traps is paused at the restart, and runs once it is repaired`()
            async throws
        {
            try await Stage.run { stage in
                var launch = try launch(stage, "node1", "enable=yes,symbolicate=off,threads=crashed")
                let node = try await stage.start(launch)
                let cluster = try await Cluster.connect(to: [node.address])
                let cup = try await cluster.entities(Fragile.self, shards: 3)["cup"]
                _ = try await cup.send(Fragile.Ring())
                await cluster.close()
                try await wait("the crash") { node.process.exit != nil }
                // The handler runs on a thread of the application, which keeps Swift's backtraces.
                #expect(node.endOfLog(lines: 400).contains("Program crashed"), "\(node.endOfLog(lines: 400))")

                let back = try await stage.start(launch)
                try await wait("the pause") { back.endOfLog(lines: 400).contains("so the handler is paused") }
                back.kill()
                _ = await back.waitForExit()

                launch.environment["FRAGILE_BELL"] = "repaired"
                let repaired = try await stage.start(launch)
                #expect(try await stage.run(["outbox", "list"], at: repaired).output.contains("fragile/cup\tbell\t"))
                #expect(try await stage.run(["effects", "resume", "bell"], at: repaired).exit == .code(0))
                try await wait("an empty outbox") {
                    try await stage.run(["outbox", "list"], at: repaired).output.isEmpty
                }
                #expect(repaired.process.exit == nil)
            }
        }

        /// A process that writes a backtrace keeps its connections open for seconds, so clients do not notice the crash
        /// at once.
        @Test(arguments: EndToEnd.cases(["enable=yes"], long: ["enable=no"]))
        func `a command that ends its owner does not end the next one, and its caller learns why`(backtrace: String)
            async throws
        {
            try await Stage.run { stage in
                let nodes = try await startThree(stage, backtrace)
                let cluster = try await Cluster.connect(to: nodes.map(\.address))
                let entities = try await cluster.entities(Fragile.self, shards: 3)
                _ = try await entities["cup"].send(Fragile.Add(5))

                let failure = await #expect(throws: CommandError<Never>.self) {
                    try await entities["cup"].send(Fragile.Break(), requestID: "break-1")
                }
                #expect(failure.flatMap(code) == .fatal, "\(String(describing: failure))")
                #expect(await waitUntil(within: hangLimit) { nodes.contains { $0.process.exit != nil } })

                // The shard continues and remembers the command, which is not decided again.
                #expect(try await entities["cup"].send(Fragile.Add(2)).reply == 7)
                await #expect(throws: CommandError<Never>.self) {
                    try await entities["cup"].send(Fragile.Break(), requestID: "break-1")
                }
                #expect(
                    nodes.filter { $0.process.exit != nil }.count == 1, "more than one node has ended of one command")
                await cluster.close()
            }
        }

        @Test func `a node that a command crashed remembers it after the restart, and does not crash again`()
            async throws
        {
            try await Stage.run { stage in
                let node = try await stage.start(launch(stage, "alone", "enable=no"))
                let cluster = try await Cluster.connect(to: [node.address])
                let entities = try await cluster.entities(Fragile.self, shards: 3)
                _ = try await entities["cup"].send(Fragile.Add(5))
                let attempt = Task { try await entities["cup"].send(Fragile.Break(), requestID: "break-2") }
                #expect(await node.waitForExit(timeout: hangLimit) != nil)

                let again = try await stage.start(node.launch)
                #expect(
                    again.endOfLog(lines: 400).contains(
                        "the last process of this node ended while it decided a command"))
                #expect(again.endOfLog(lines: 400).contains("fragile/cup"))
                let failure = await #expect(throws: CommandError<Never>.self) { try await attempt.value }
                #expect(failure.flatMap(code) == .fatal, "\(String(describing: failure))")
                // Another client with the same key, which knows nothing of the first attempt.
                let other = try await Cluster.connect(to: [again.address])
                await #expect(throws: CommandError<Never>.self) {
                    try await other.entities(Fragile.self, shards: 3)["cup"].send(Fragile.Break(), requestID: "break-2")
                }
                #expect(again.process.exit == nil)
                #expect(try await entities["cup"].ask(Fragile.Sum()) == 5)
                await other.close()
                await cluster.close()
            }
        }

        private func code(_ error: CommandError<Never>) -> Failure.Code? {
            if case .notCommitted(let failure) = error { failure.code } else { nil }
        }

        private func failure<Value>(_ body: () async throws -> Value) async -> Failure? {
            do {
                let value = try await body()
                Issue.record("it was answered: \(value)")
                return nil
            } catch {
                return error as? Failure
            }
        }

        private func crashed(_ nodes: [ChildNode]) -> [ChildNode] { nodes.filter { $0.process.exit != nil } }

        private func launch(
            _ stage: Stage, _ name: String, _ backtrace: String, seeds: [String] = [], memory: Int? = nil,
            consumers: String = ""
        ) throws -> ChildNode.Launch {
            var launch = try stage.launch(name, seeds: seeds)
            launch.environment["SWIFT_BACKTRACE"] = backtrace
            launch.environment["FRAGILE_CONSUMERS"] = consumers
            launch.executable = (Stage.executable as NSString).deletingLastPathComponent + "/FragileNode"
            // Limits the process's memory, as a container would.
            if let memory {
                launch.runner = [
                    "/usr/bin/env", "bash", "-c", #"ulimit -v "$1"; shift; exec "$@""#, "bash", "\(memory >> 10)",
                ]
            }
            return launch
        }

        private func startThree(_ stage: Stage, _ backtrace: String, memory: Int? = nil, consumers: String = "")
            async throws -> [ChildNode]
        {
            let first = try await stage.start(launch(stage, "node1", backtrace, memory: memory, consumers: consumers))
            var nodes = [first]
            for name in ["node2", "node3"] {
                nodes.append(
                    try await stage.start(
                        launch(stage, name, backtrace, seeds: [first.address], memory: memory, consumers: consumers)))
            }
            let wait = try await stage.run(
                ["cluster", "wait", "3", "--settled", "--timeout", hangLimit.argument], at: first)
            #expect(wait.exit == .code(0), "\(wait)")
            return nodes
        }
    }
}
