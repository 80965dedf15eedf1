import Foundation
import HoldfastClient
import HoldfastJSON
import HoldfastOperations
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// Erasing entities: nothing of them is left in any file, and everything else stays.
    @Suite struct Erasing {
        private static let name = "jane-doe-1974"
        private static let key = "order-of-jane"

        /// The files in a node's folder that still contain her name.
        private func traces(in folder: String) throws -> [String] {
            try FileManager.default.contentsOfDirectory(atPath: folder).filter { file in
                guard let data = FileManager.default.contents(atPath: folder + "/" + file) else { return false }
                return [Self.name, Self.key].contains { data.range(of: Data($0.utf8)) != nil }
            }
        }

        private func expectClean(_ nodes: [ChildNode], _ comment: Comment) async throws {
            for node in nodes {
                // The last traces go shortly after the receipt.
                let left = try await eventually(every: .milliseconds(50)) {
                    try traces(in: node.launch.data)
                } until: {
                    $0.isEmpty
                }
                #expect(left == [], comment)
            }
        }

        @Test(.needs("curl")) func `an erasure is pending in Swift and over HTTP while a node is down`() async throws {
            try await Stage.run { stage in
                var launch = try stage.launch("node1")
                let port = try FreePorts.pick(1)[0]
                launch.httpPort = port
                let node = try await stage.start(launch)
                _ = try await stage.start(stage.launch("node2", seeds: [node.address]))
                let third = try await stage.start(stage.launch("node3", seeds: [node.address]))
                _ = try await stage.run(
                    ["cluster", "wait", "3", "--settled", "--timeout", hangLimit.argument], at: node)
                await third.stop()
                try await stage.incrementEach("guest", 0..<4, at: node)

                let cluster = try await Cluster.connect(to: [node.address])
                try await cluster.closing { cluster in
                    let counters = try await cluster.entities(Counter.self, timeout: hangLimit)
                    let one = try await counters["guest0"].erase()
                    let many = try await counters.prepareErasure(prefix: "guest1").eraseAll()
                    #expect(one.revision == 2 && !one.pending.isEmpty)
                    #expect(many.erased == 1 && many.pending?.isEmpty == false)
                    #expect([one.advice, many.advice].allSatisfy { $0?.contains("waitForErasures") == true })
                    for target in ["/guest2", "?prefix=guest3&count=1"] {
                        let url = "http://127.0.0.1:\(port)/v1/entities/counter\(target)"
                        let words = ["--silent", "--request", "DELETE", "--write-out", " %{http_code}", url]
                        let text = try await stage.run(words, executable: "curl").output
                        #expect(text.hasSuffix(" 202") && text.contains(#""pending":[{"#), "\(text)")
                        #expect(text.contains("is committed") && !text.contains("unfinished"), "\(text)")
                    }
                    _ = try await stage.restart(third)
                    #expect(try await counters.waitForErasures(upTo: hangLimit).isEmpty)
                }
            }
        }

        @Test func `nothing of an erased entity is left on any node, also on one that was away`() async throws {
            try await Stage.run { stage in
                var nodes = try await stage.startThree()
                for number in 1...30 {
                    _ = try await stage.run(
                        ["counter", "increment", Self.name, "--by", "5", "--request-id", "\(Self.key)-\(number)"],
                        at: nodes[number % 3])
                    _ = try await stage.increment("other\(number % 4)", by: 1, at: nodes[0])
                }
                nodes[2].kill()
                _ = await nodes[2].waitForExit()
                let erased = try await stage.run(
                    ["entity", "erase", "counter", Self.name, "--yes", "--no-wait", "--json"], at: nodes[0])
                let receipt = try JSONValue.parse(erased.output)
                #expect(receipt["receipt"]?["revision"]?.integer == 31, "\(erased)")
                #expect(receipt["pending"]?.array?.isEmpty == false, "\(erased)")
                #expect(erased.exit == .code(79) && erased.errors.contains("erasure-pending"), "\(erased)")
                try await expectClean([nodes[0], nodes[1]], "with a node away")
                let repeated = try await stage.runToTimeout(
                    ["entity", "erase", "counter", "--prefix", Self.name, "--yes"], at: nodes[0], saying: "0 erased")
                #expect(repeated.exit == .code(79) && repeated.output.contains("cannot be reached"), "\(repeated)")
                #expect(repeated.errors.contains("run `holdfast entity erasure counter --wait`"), "\(repeated)")

                nodes[2] = try await stage.restart(nodes[2])
                let again = try await stage.run(["entity", "erase", "counter", Self.name, "--yes"], at: nodes[2])
                #expect(again.exit == .code(0) && again.output.contains("revision 31"), "\(again)")
                #expect(try traces(in: nodes[2].launch.data) == [])
                try await expectClean(nodes, "once all are back")

                let retried = try await stage.run(
                    ["counter", "increment", Self.name, "--by", "5", "--request-id", "\(Self.key)-3"], at: nodes[1])
                #expect(retried.exit == .code(65), "\(retried)")
                #expect(try await stage.get(Self.name, at: nodes[1]).line == "0")
                try await expectClean(nodes, "though she was asked for")
                let listed = try await stage.run(["entity", "list", "counter"], at: nodes[1])
                #expect(!listed.output.contains(Self.name) && listed.output.contains("other1"), "\(listed)")
                let more = try await stage.run(["counter", "increment", "other1", "--json"], at: nodes[1])
                #expect(more.exit == .code(0), "\(more)")
                for node in nodes {
                    let verified = try await stage.run(["journal", "verify", "--data", node.launch.data])
                    #expect(verified.exit == .code(0), "\(verified)")
                }
                // The same name can be used again, for a new entity.
                #expect(try await stage.increment(Self.name, by: 7, at: nodes[0]).line == "7")
                let state = try await stage.run(["entity", "get", "counter", Self.name, "--json"], at: nodes[2])
                #expect(try JSONValue.parse(state.output)["revision"]?.integer == 32, "\(state)")
            }
        }

        @Test func `a restored backup lacks the entities that were erased after it was taken`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                for number in 1...5 {
                    _ = try await stage.run(
                        ["counter", "increment", Self.name, "--by", "5", "--request-id", "\(Self.key)-\(number)"],
                        at: node)
                    try await stage.incrementEach("other", 0..<12, at: node)
                }
                let (backup, list) = (stage.folder + "/backup", stage.folder + "/erasures.json")
                #expect(try await stage.run(["cluster", "backup", "--to", backup], at: node).exit == .code(0))
                let before = Date()
                #expect(
                    try await stage.run(["entity", "erase", "counter", Self.name, "--yes", "--wait"], at: node).exit
                        == .code(0))
                let written = try await stage.run(["cluster", "erasures", "--to", list], at: node)
                #expect(written.exit == .code(0) && written.output.contains("1 erasure"), "\(written)")
                let piped = try await stage.run(["cluster", "erasures", "--to", "/dev/stdout"], at: node)
                #expect(piped.exit == .code(0) && piped.errors.contains("1 erasure"), "\(piped)")
                #expect((try? JSONValue.parse(piped.output))?["shards"]?.array?.count == 1, "\(piped)")
                let mode = try FileManager.default.attributesOfItem(atPath: list)[.posixPermissions] as? NSNumber
                #expect(mode == 0o600)
                #expect(try stage.content(list).range(of: Data(Self.name.utf8)) == nil)

                let plain = try stage.launch("plain")
                let shortest = ["journal", "restore", "--from", backup, "--data", plain.data]
                let fetched = try await stage.run(shortest + ["--dry-run", "--timeout", hangLimit.argument], at: node)
                #expect(fetched.output.contains("To be removed: counter/\(Self.name)\n"), "\(fetched)")
                #expect(try await stage.run(shortest + ["--erasures", "none"], at: node).exit == .code(0))
                #expect(try traces(in: plain.data) != [], "the backup has her")
                let launch = try stage.launch("restored")
                let plan = try await stage.run([
                    "journal", "restore", "--from", backup, "--data", launch.data, "--erasures", list, "--dry-run",
                ])
                #expect(plan.output.contains("To be removed: counter/\(Self.name)\n"), "\(plan)")
                let restore = try await stage.run([
                    "journal", "restore", "--from", backup, "--data", launch.data, "--erasures", list,
                ])
                #expect(restore.exit == .code(0) && restore.output.contains("has removed 1 entity"), "\(restore)")
                #expect(try traces(in: launch.data) == [], "before any node has started on it")
                let restored = try await stage.start(launch)
                #expect(try await stage.get(Self.name, at: restored).line == "0")
                for other in 0..<12 { #expect(try await stage.get("other\(other)", at: restored).line == "5") }
                let retried = try await stage.run(
                    ["counter", "increment", Self.name, "--by", "5", "--request-id", "\(Self.key)-3"], at: restored)
                #expect(retried.exit == .code(65), "\(retried)")
                #expect(try await stage.increment(Self.name, by: 7, at: restored).line == "7")
                let state = try await stage.run(["entity", "get", "counter", Self.name, "--json"], at: restored)
                // Five increments, the erasure, and the new entity's first increment.
                #expect(try JSONValue.parse(state.output)["revision"]?.integer == 7, "\(state)")
                #expect(try await stage.run(["journal", "verify", "--data", launch.data]).exit == .code(0))

                // Restoring a later backup to a moment before the erasure does not bring the entity back.
                let later = stage.folder + "/later"
                #expect(try await stage.run(["cluster", "backup", "--to", later], at: node).exit == .code(0))
                let past = try stage.launch("past")
                let format = ISO8601DateFormatter()
                format.formatOptions.insert(.withFractionalSeconds)
                let time = format.string(from: before)
                let back = ["journal", "restore", "--from", later, "--data", past.data, "--until", time]
                // The copy records an erasure, and another cluster runs at that address.
                let refused = try await stage.run(back, at: restored)
                #expect(refused.exit == .code(65) && refused.errors.contains(" --erasures FILE\n"), "\(refused)")
                #expect(refused.errors.hasSuffix(" --erasures none\n"), "\(refused)")
                #expect(try await stage.run(back + ["--erasures", "none"]).exit == .code(0))
                let earlier = try await stage.start(past)
                let old = try await stage.run(
                    ["counter", "increment", Self.name, "--by", "5", "--request-id", "\(Self.key)-3"], at: earlier)
                #expect(old.exit == .code(65), "\(old)")

                // The restored cluster's list names her too, and its error has the command that applies it.
                let other = stage.folder + "/other.json"
                #expect(try await stage.run(["cluster", "erasures", "--to", other], at: restored).exit == .code(0))
                let asked = try await stage.run([
                    "journal", "restore", "--from", backup, "--data", stage.folder + "/decided", "--erasures", other,
                    "--dry-run",
                ])
                #expect(asked.exit == .code(65) && asked.errors.contains("counter/\(Self.name)"), "\(asked)")
                let command = try #require(asked.errors.split(separator: "\n").first { $0.hasPrefix("  holdfast ") })
                let applied = try await stage.run(command.split(separator: " ").dropFirst().map(String.init))
                #expect(applied.output.contains("Removed: counter/\(Self.name)\n"), "\(applied)")

                let wrong = try await stage.run([
                    "journal", "restore", "--from", backup, "--data", stage.folder + "/new", "--erasures",
                    stage.folder + "/backup/manifest.json",
                ])
                #expect(wrong.exit == .code(64), "\(wrong)")
            }
        }

        @Test func `each erasure that fails has its exit code`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                for (arguments, code) in [
                    (["entity", "erase", "counter", "a"], 64), (["entity", "erase", "counter", "a", "--yes"], 66),
                    (["entity", "erase", "nothing", "a", "--yes"], 66),
                    (["entity", "erase", "counter", "", "--yes"], 64), (["check", "--data", node.launch.data], 0),
                    (["check"], 64), (["kinds"], 0),
                    (["kinds", "activate", "counter", "1"], 0), (["kinds", "activate", "counter", "2"], 65),
                    (["kinds", "activate", "nothing", "1"], 66),
                    (["kinds", "activate", "counter", "new"], 64), (["entity", "rebuild", "counter", "a"], 66),
                    (["entity", "rebuild", "nothing"], 66),
                    (["check", "--from", "nowhere"], 66), (["check", "--connect", node.address], 0),
                ] as [([String], Int32)] {
                    let result = try await stage.run(arguments, at: arguments[0] == "check" ? nil : node)
                    #expect(result.exit == .code(code), "\(arguments): \(result)")
                }
            }
        }
    }
}
