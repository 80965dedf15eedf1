import Foundation
import HoldfastJSON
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
                    ["entity", "erase", "counter", Self.name, "--yes", "--json"], at: nodes[0])
                let receipt = try JSONValue.parse(erased.output)
                #expect(receipt["receipt"]?["revision"]?.integer == 31, "\(erased)")
                #expect(receipt["pending"]?.array?.count == 1, "\(erased)")
                try await expectClean([nodes[0], nodes[1]], "with a node away")
                let repeated = try await stage.runToTimeout(
                    ["entity", "erase", "counter", "--prefix", Self.name, "--yes", "--wait"], at: nodes[0],
                    saying: "0 erased")
                #expect(repeated.exit == .code(69) && repeated.output.contains("0 erased"), "\(repeated)")

                nodes[2] = try await stage.restart(nodes[2])
                let again = try await stage.run(
                    ["entity", "erase", "counter", Self.name, "--yes", "--wait"], at: nodes[2])
                #expect(again.exit == .code(0) && again.output.contains("revision 31"), "\(again)")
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
                #expect(
                    try await stage.run(["journal", "restore", "--from", backup, "--data", plain.data]).exit == .code(0)
                )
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
                #expect(
                    try await stage.run(["journal", "restore", "--from", later, "--data", past.data, "--until", time])
                        .exit == .code(0))
                let earlier = try await stage.start(past)
                let old = try await stage.run(
                    ["counter", "increment", Self.name, "--by", "5", "--request-id", "\(Self.key)-3"], at: earlier)
                #expect(old.exit == .code(65), "\(old)")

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
