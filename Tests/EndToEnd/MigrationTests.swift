import Foundation
import HoldfastClient
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import HoldfastTesting
import TestSupport
import Testing

extension EndToEnd {
    /// Starts the folders in `Golden`, which the releases wrote.
    @Suite struct Migration {
        /// Whether the nodes are killed during their first starts.
        private static let kills = cases([true], long: [false])

        @Test(
            arguments: [("0.1.0-1", 1), ("0.1.0-3", 3), ("0.2.0-3", 3), ("0.1.0-copies", 1), ("0.2.0-copies", 1)], kills
        )
        func `a cluster of the first releases keeps its counters and keys`(
            recording: (name: String, nodes: Int), isKilled: Bool
        ) async throws {
            try await Stage.run { stage in
                try await unpack(recording.name, on: stage)
                let cluster = try await startRecorded(recording.nodes, isKilled: isKilled, on: stage)
                try await cluster.expectCounters()
                try await cluster.run("cluster", "finalize")
                try await cluster.run("journal", "verify")
            }
        }

        @Test(arguments: ["0.1.0-copies", "0.2.0-copies"], ["backup", "export.jsonl"])
        func `a trimmed backup or export of the first releases becomes a cluster`(release: String, file: String)
            async throws
        {
            try await Stage.run { stage in
                try await unpack(release, on: stage)
                let cluster = Examples(stage: stage, node: try await start(stage.launch("new"), from: file, on: stage))
                #expect(try await cluster.run("counter", "sum", "--prefix", "filler-") == "50")
                #expect(try await cluster.run("counter", "get", "erased-person") == "0")
                try await cluster.expectCounters()
                try await cluster.run("journal", "verify")
            }
        }

        @Test func `the first list of erasures removes its entity from an earlier backup`() async throws {
            try await Stage.run { stage in
                try await unpack("0.2.0-copies", on: stage)
                let restored = try await stage.run([
                    "journal", "restore", "--from", stage.folder + "/earlier-backup", "--data", stage.folder + "/again",
                    "--erasures", stage.folder + "/erasures.json",
                ])
                let names = "Removed: counter/erased-person\n"
                #expect(restored.exit == .code(0) && restored.output.contains(names), "\(restored)")
            }
        }

        @Test(arguments: ["0.3.0-3", "0.3.0-floor2", "0.4.0-3", "0.8.0-3"], kills)
        func `a cluster of a release keeps its keys, timers and erasures, and delivers its open messages`(
            release: String, isKilled: Bool
        ) async throws {
            try await Stage.run { stage in
                try await unpack(release, on: stage)
                let examples = try await startRecorded(program: "holdfast-examples", isKilled: isKilled, on: stage)
                try await examples.expectContents(transferred: 100)
                try await examples.run("cluster", "finalize")
                try await examples.expectContents(transferred: 100)
                try await examples.run("journal", "verify")
            }
        }

        private static let copies: [(release: String, file: String)] =
            ["0.3.0-3", "0.3.0-floor2", "0.4.0-3", "0.8.0-3"].flatMap { [($0, "backup"), ($0, "export.jsonl")] }
            + [("0.4.0-3", "archive"), ("0.8.0-3", "archive")]

        @Test(arguments: copies)
        func `a backup, export or archive of a release becomes a cluster`(release: String, file: String) async throws {
            try await Stage.run { stage in
                try await unpack(release, on: stage)
                var launch = try stage.launch("new")
                launch.executable = try builtProgram("holdfast-examples")
                let examples = Examples(stage: stage, node: try await start(launch, from: file, on: stage))
                try await examples.run("timers", "release")
                try await examples.expectContents(transferred: 0)
                try await examples.run("journal", "verify")
            }
        }

        @Test(arguments: ["0.5.0-3", "0.6.0-3"], kills)
        func `a cluster with ledgers keeps its holds, keys and erasures, and delivers its open messages`(
            release: String, isKilled: Bool
        ) async throws {
            try await Stage.run { stage in
                try await unpack(release, on: stage)
                let clock = try clockAnHourAfterRecording(on: stage)
                let cluster = try await startRecorded(
                    arguments: Ledgers.kinds, environment: clock, isKilled: isKilled, on: stage)
                let ledgers = Ledgers(stage: stage, node: cluster.node)
                try await ledgers.expectContents(of: release, transferred: 100)
                try await ledgers.run("cluster finalize")
                try await ledgers.run("journal verify")
            }
        }

        private static let ledgerCopies: [(release: String, file: String)] =
            ["0.5.0-3", "0.6.0-3"].flatMap { [($0, "backup"), ($0, "export.jsonl"), ($0, "archive")] }
            + [("0.6.0-3", "node-export.jsonl")]

        /// The shards are trimmed, and the archive has their checkpoints in parts.
        @Test(arguments: ledgerCopies)
        func `a backup, export or archive with ledgers becomes a cluster`(release: String, file: String) async throws {
            try await Stage.run { stage in
                try await unpack(release, on: stage)
                let clock = try clockAnHourAfterRecording(on: stage)
                var launch = try stage.launch("new", arguments: Ledgers.kinds)
                launch.environment.merge(clock) { $1 }
                let ledgers = Ledgers(stage: stage, node: try await start(launch, from: file, on: stage))
                try await ledgers.expectContents(of: release, transferred: 0)
                try await ledgers.run("journal verify")
            }
        }

        @Test(arguments: [
            ("0.4.0-3", "holdfast-examples"), ("0.5.0-3", "holdfast"), ("0.6.0-3", "holdfast"),
            ("0.8.0-3", "holdfast-examples"),
        ])
        func `a cluster of a release continues its archive`(release: String, program: String) async throws {
            try await Stage.run { stage in
                try await unpack(release, on: stage)
                let archive = stage.folder + "/archive"
                let arguments = ["--archive", archive] + (program == "holdfast" ? Ledgers.kinds : [])
                let examples = try await startRecorded(
                    program: program, arguments: arguments, isKilled: false, on: stage)
                let (kind, command, body) =
                    program == "holdfast" ? ("ledger", "add", #"{"by":41}"#) : ("account", "deposit", #"{"cents":41}"#)
                try await examples.run("entity", "send", kind, "later", command, body)
                try await examples.run("archive", "wait", "--timeout", hangLimit.argument)
                let status = try await stage.run(["archive", "status", "--from", archive])
                #expect(status.exit == .code(0) && !status.output.contains("History 2"), "\(status)")
                var launch = try stage.launch("new", arguments: Array(arguments.dropFirst(2)))
                launch.executable = try builtProgram(program)
                let restored = Examples(stage: stage, node: try await start(launch, from: "archive", on: stage))
                #expect(try await restored.run("entity", "ask", kind, "later", "balance").contains("41"))
            }
        }

        @Test func `the sizes that a release has recorded reveal a truncated object`() async throws {
            try await Stage.run { stage in
                try await unpack("0.6.0-3", on: stage)
                let archive = stage.folder + "/archive"
                let name = try #require(try FileManager.default.contentsOfDirectory(atPath: archive + "/parts").min())
                let file = URL(filePath: "\(archive)/parts/\(name)")
                let size = try Data(contentsOf: file).count
                // The status does not read an object that has its recorded size, so it accepts the zeros.
                for (count, exit) in [(size, Int32(0)), (size - 1, 74)] {
                    try Data(count: count).write(to: file)
                    let status = try await stage.run(["archive", "status", "--from", archive])
                    #expect(status.exit == .code(exit), "\(status)")
                }
            }
        }

        @Test(arguments: ["0.7.0-3", "0.9.0-3"], ["nodes", "backup", "export.jsonl", "archive"])
        func `data with atomic requests keeps its tags, balances and keys`(release: String, source: String) async throws
        {
            try await Stage.run { stage in
                try await unpack(release, on: stage)
                let cluster = try await startTagged(from: source, on: stage)

                // Two retries, whose results come from a checkpoint and from the log, and then a new request.
                let total = source == "nodes" ? 1_618 : 1_518
                for (key, amount, moved) in [("first", 1_000, 1_000), ("second", 500, 1_517), ("new", 1, total)] {
                    let request = """
                        {"kind": "counter", "commands": [
                          {"id": "from:@acme", "command": "add", "payload": {"by": -\(amount)}},
                          {"id": "to:@acme", "command": "add", "payload": {"by": \(amount)}},
                          {"id": "calls:@acme", "command": "add", "payload": {"by": 1}}]}
                        """
                    let file = stage.folder + "/request.json"
                    try request.write(toFile: file, atomically: false, encoding: .utf8)
                    let sent = try await stage.run(["entity", "atomic", file, "--request-id", key], at: cluster.node)
                    let expected = "from:@acme\t-\(moved)\nto:@acme\t\(moved)\n"
                    #expect(sent.output.hasPrefix(expected), "\(key): \(sent)")
                }
                #expect(try await cluster.run("counter", "get", "erased-person:@acme") == "0")
                if release == "0.9.0-3" {
                    #expect(try await cluster.run("consumer", "list", "--json").contains(#""paused":true"#))
                    try await cluster.run("cluster", "erasures", "--to", stage.folder + "/erasures.json")
                    let list = try String(contentsOfFile: stage.folder + "/erasures.json", encoding: .utf8)
                    #expect(list.contains(/"revision":\d{16}/), "only the erasure of a tag has such a revision")
                }
                try await cluster.run("journal", "verify")
            }
        }

        /// Of the three erased IDs, two were trimmed, and release 0.10.0 has their times only in its saved list.
        @Test(arguments: [("0.10.0-3", 1), ("0.11.0-3", 3)], ["nodes", "backup", "export.jsonl", "archive"])
        func `erasures keep their times, and remove their entities from an earlier backup`(
            release: (name: String, times: Int), source: String
        ) async throws {
            try await Stage.run { stage in
                try await unpack(release.name, on: stage)
                let cluster = try await startTagged(from: source, on: stage)
                for (id, value) in [("kept", "7"), ("trimmed", "0"), ("logged", "0"), ("calls:@gone", "0")] {
                    #expect(try await cluster.run("counter", "get", id) == value)
                }
                func times(in file: String) throws -> Set<Int64> {
                    let list = try JSONValue.parse(try String(contentsOfFile: file, encoding: .utf8))
                    let erased = (list["shards"]?.array ?? []).flatMap { $0["erased"]?.array ?? [] }
                    // The erasure of a tag has a revision of at least 2^52.
                    return Set(erased.filter { $0["revision"]?.integer == 2 }.compactMap { $0["time"]?.integer })
                }
                let (saved, new) = (stage.folder + "/erasures.json", stage.folder + "/new.json")
                try await cluster.run("cluster", "erasures", "--to", new)
                #expect(try times(in: new).count == release.times && times(in: new).isSubset(of: times(in: saved)))

                let restored = try await stage.run([
                    "journal", "restore", "--from", stage.folder + "/earlier-backup", "--data", stage.folder + "/again",
                    "--erasures", saved,
                ])
                let names = "Removed: counter/calls:@gone, counter/logged, counter/trimmed\n"
                #expect(restored.exit == .code(0) && restored.output.contains(names), "\(restored)")
                try await cluster.run("cluster", "finalize")
                try await cluster.run("journal", "verify")
            }
        }

        /// Starts the recorded nodes, or a node that is made from one of their copies. Their counters have tags.
        private func startTagged(from source: String, on stage: Stage) async throws -> Examples {
            let clock = try clockAnHourAfterRecording(on: stage)
            let tags = ["--tagged-kinds", "counter"]
            guard source != "nodes" else {
                return try await startRecorded(arguments: tags, environment: clock, isKilled: true, on: stage)
            }
            var launch = try stage.launch("new", arguments: tags)
            launch.environment.merge(clock) { $1 }
            let cluster = Examples(stage: stage, node: try await start(launch, from: source, on: stage))
            try await cluster.run("cluster", "wait", "1", "--settled", "--timeout", hangLimit.argument)
            return cluster
        }

        /// Starts the recorded nodes, which must raise their cluster to the previous release's format and no further.
        /// - Parameter isKilled: whether they first die at several points of that migration.
        private func startRecorded(
            _ count: Int = 3, program: String = "holdfast", arguments: [String] = [],
            environment: [String: String] = [:],
            isKilled: Bool, on stage: Stage
        ) async throws -> Examples {
            let ports = try FreePorts.pick(count)
            let seeds = ports.map { "127.0.0.1:\($0)" }
            func begin(dyingAt point: String?) throws -> [ChildNode] {
                try ports.enumerated().map { number, port in
                    var launch = try stage.launch("node\(number + 1)", port: port, seeds: seeds, arguments: arguments)
                    launch.executable = try builtProgram(program)
                    launch.environment.merge(environment) { $1 }
                    launch.environment["HOLDFAST_KILL_POINT"] = point
                    return try stage.begin(launch)
                }
            }
            var deaths = 0
            // The schema, the first writes, the entry that raises the floor, and the first checkpoint in a new format.
            let points = ["migration:1", "migration:2", "opened:1", "before-commit:2", "committed:5", "checkpoint:1"]
            for point in isKilled ? points : [] {
                let nodes = try begin(dyingAt: point)
                func hasDied() -> Bool { nodes.contains { $0.process.exit != nil } }
                try await wait("a death at \(point), or the start") { hasDied() || nodes.allSatisfy(\.isReady) }
                if hasDied() { deaths += 1 }
                for node in nodes { node.kill() }
                for node in nodes { #expect(await node.waitForExit() == .signal(9), "\(node.endOfLog())") }
            }
            #expect(!isKilled || deaths >= 3)
            let nodes = try begin(dyingAt: nil)
            for node in nodes { try await node.waitUntilReady() }
            let examples = Examples(stage: stage, node: nodes[0])
            try await examples.run("cluster", "wait", "\(count)", "--settled", "--timeout", hangLimit.argument)
            let format = try await withCluster(at: seeds) { try await $0.status().format }
            #expect(format == FormatVersion.oldest)
            return examples
        }

        private func start(_ launch: ChildNode.Launch, from file: String, on stage: Stage) async throws -> ChildNode {
            let command = file.hasSuffix(".jsonl") ? ["import"] : ["restore", "--erasures", "none"]
            let made = try await stage.run(
                ["journal"] + command + ["--from", "\(stage.folder)/\(file)", "--data", launch.data],
                environment: launch.environment, executable: launch.executable)
            try #require(made.exit == .code(0), "\(made)")
            return try await stage.start(launch)
        }

        /// The environment that sets a program's clock, so that the same holds have run out on whatever date the test runs.
        private func clockAnHourAfterRecording(on stage: Stage) throws -> [String: String] {
            let text = try String(contentsOfFile: stage.folder + "/recorded-at", encoding: .utf8)
            let recorded = Date(timeIntervalSince1970: try #require(Double(text)))
            let offset = Int64((recorded + 3_600).timeIntervalSinceNow * 1_000)
            let file = stage.folder + "/clock"
            try withUnsafeBytes(of: offset) { Data($0) }.write(to: URL(filePath: file))
            return ["HOLDFAST_CLOCK_OFFSET_FILE": file]
        }

        private func unpack(_ name: String, on stage: Stage) async throws {
            let archive =
                URL(filePath: #filePath).deletingLastPathComponent().path + "/../Releases/Golden/\(name).tar.gz"
            let unpacked = try await stage.run(
                ["tar", "-xzf", archive, "-C", stage.folder], executable: "/usr/bin/env")
            try #require(unpacked.exit == .code(0), "\(unpacked)")
        }

        /// A cluster with the data of a scenario in `Releases/Golden/record`.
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

            /// The data of the scenarios `counters` and `copies`. It erases a counter, so call it once.
            func expectCounters() async throws {
                for id in ["a", "b", "c", "d", "e", "f"] {
                    // Retries get the responses that the earlier release gave.
                    for (amount, key, balance) in [("1", "by-1", "1"), ("10", "by-10", "12"), ("100", "new", "122")] {
                        #expect(try await run("counter", "increment", id, "--by", amount, "--key", key) == balance)
                    }
                }
                try await run("entity", "erase", "counter", "a", "--yes")
                #expect(try await run("counter", "get", "a") == "0")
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

        /// A cluster with the data of the scenario `ledgers` in `Releases/Golden/record`.
        private struct Ledgers {
            static let kinds = ["--kinds", "counter,ledger"]
            /// When the holds `long` and `newest` of each recording expire.
            private static let endsOfHolds: [String: (Int64, Int64)] = [
                "0.5.0-3": (1_830_222_299_730, 1_830_222_307_391), "0.6.0-3": (1_830_363_301_937, 1_830_363_311_244),
            ]

            let stage: Stage
            let node: ChildNode

            @discardableResult
            func run(_ line: String, exit: Int32 = 0) async throws -> Stage.Result {
                let result = try await stage.run(line.components(separatedBy: " "), at: node)
                #expect(result.exit == .code(exit), "\(line): \(result)")
                return result
            }

            private func expect(_ line: String, prints wanted: String) async throws {
                let printed = try await run(line).line
                #expect(printed == wanted, "\(line)")
            }

            private func expectSoon(_ line: String, prints wanted: String) async throws {
                let printed = try await eventually({ try await run(line).line }, until: { $0 == wanted })
                #expect(printed == wanted, "\(line)")
            }

            private func expect(_ line: String, isRefusedWith reason: String) async throws {
                let errors = try await run(line, exit: 65).errors
                #expect(errors.contains(reason), "\(line)")
            }

            private func figures(_ balance: Int, held: Int = 0) -> String {
                #""balance":\#(balance),"held":\#(held),"available":\#(balance - held)"#
            }

            /// Also settles two holds, so call it once.
            func expectContents(of release: String, transferred: Int) async throws {
                let balance = 1_463 - transferred
                try await expectSoon("entity ask ledger bob balance", prints: "{\(figures(transferred))}")
                // The timer ends the hold `short`.
                let (long, newest) = try #require(Self.endsOfHolds[release])
                let holds = #"{"hold":"long","by":-100,"until":\#(long)},{"hold":"newest","by":-3,"until":\#(newest)}"#
                try await expectSoon(
                    "entity ask ledger alice holds", prints: #"{\#(figures(balance, held: 103)),"holds":[\#(holds)]}"#)
                let reason = "the hold “unknown” has ended, ran out more than a day ago, or never existed"
                let refused = #"{"revision":1,"change":{"id":"bob","by":5,"hold":"unknown"},"reason":"\#(reason)"}"#
                try await expect(
                    "entity ask ledger carol undelivered",
                    prints: #"{\#(figures(-5)),"undelivered":[\#(refused)],"complete":true}"#)
                try await expect("counter get usage", prints: "37")
                try await expect("entity aggregate ledger --sum balance --prefix many:", prints: "360")

                // Retries get the answers that the earlier release gave, from a checkpoint and from the log.
                let alice = "entity send ledger alice"
                try await expect(
                    #"\#(alice) add {"by":1000,"note":"invoice"} --request-id first"#, prints: "{\(figures(1_000))}")
                try await expect(
                    #"\#(alice) add {"by":500} --request-id second"#, prints: "{\(figures(1_463, held: 120))}")
                try await expect(
                    #"entity send ledger erased-person add {"by":7} --request-id gone"#, isRefusedWith: "was erased")
                try await expect("entity ask ledger erased-person balance", prints: "{\(figures(0))}")
                let kinds = try await run("kinds list --json").line.split(separator: "\n")
                let ledgers = try #require(kinds.first { $0.contains(#""kind":"ledger""#) })
                let windows = ledgers.ranges(of: #""rememberSeconds":3024000,"#)
                #expect(windows.count == 2, "both shards of ledgers remember keys for 35 days")

                try await expect(
                    #"\#(alice) settle {"hold":"long","by":-110}"#,
                    prints: #"{\#(figures(balance - 110, held: 3)),"overrun":10,"late":false}"#)
                try await expect(
                    #"\#(alice) settle {"hold":"short","by":-20}"#,
                    prints: #"{\#(figures(balance - 130, held: 3)),"overrun":0,"late":true}"#)
                try await expect(#"\#(alice) settle {"hold":"paid","by":-37}"#, isRefusedWith: "“paid” has ended")
            }
        }
    }
}
