import Foundation
import HoldfastJSON
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// Journals whose oldest entries are gone, so that only a checkpoint has their effects.
    @Suite struct TrimmedJournal {
        private func startTrimmedNode(_ stage: Stage) async throws -> ChildNode {
            let settings = stage.folder + "/settings.json"
            try Data(#"{"checkpoint-entries": 200, "retain": 10}"#.utf8).write(to: URL(fileURLWithPath: settings))
            let node = try await stage.start(
                stage.launch("node1", arguments: ["--config", settings, "--shards", "1"]))
            _ = try await stage.increment("early", by: 1, at: node)
            _ = try await stage.run(["counter", "increment", "refused", "--max", "0"], at: node)
            try await stage.load(counters: 30, times: 100, at: node)
            let data = ["--data", node.launch.data]
            func first() async throws -> Int64 {
                let lines = try await stage.run(["journal", "retention", "--json"] + data).output.split(
                    separator: "\n")
                return try lines.map { try JSONValue.parse(String($0)) }.first {
                    $0["shard"]?.string == "counter/0"
                }?["first"]?.integer ?? 0
            }
            _ = await waitUntil(within: hangLimit, every: .milliseconds(100)) { (try? await first()) ?? 0 > 100 }
            try #require(try await first() > 100)
            return node
        }

        @Test func `trimmed events are named, and an id of which only a key is left is erased`() async throws {
            try await Stage.run { stage in
                let node = try await startTrimmedNode(stage)
                let events = try await stage.run(["events", "list", "counter", "early", "--json"], at: node)
                let note = #"{"note":"revisions 1 to 1 are trimmed."}"# + "\n"
                #expect(events.output.isEmpty && events.errors == note, "\(events)")
                let erased = try await stage.run(["entity", "erase", "counter", "--prefix", "ref", "--yes"], at: node)
                #expect(erased.exit == .code(0) && erased.errors.contains("1 id without events"), "\(erased)")
            }
        }

        @Test func `compacting a trimmed journal frees space and keeps the states`() async throws {
            try await Stage.run { stage in
                let node = try await startTrimmedNode(stage)
                let data = ["--data", node.launch.data]
                let sum = try await stage.get("load-1", at: node).line
                let busy = try await stage.run(["journal", "compact"] + data)
                #expect(busy.exit == .code(69) && busy.errors.contains("in use"), "\(busy)")
                await node.stop()
                let compacted = try await stage.run(["journal", "compact", "--json"] + data)
                #expect(compacted.exit == .code(0), "\(compacted)")
                let report = try JSONValue.parse(compacted.line)
                #expect(report["bytesAfter"]?.integer ?? .max < report["bytesBefore"]?.integer ?? 0, "\(report)")
                #expect(try await stage.run(["journal", "verify"] + data).exit == .code(0))
                let back = try await stage.restart(node)
                #expect(try await stage.get("load-1", at: back).line == sum)
            }
        }

        @Test func `a backup of a trimmed journal can be restored, and its export imported`() async throws {
            try await Stage.run { stage in
                let node = try await startTrimmedNode(stage)
                let sum = try await stage.get("load-1", at: node).line
                try #require(Int(sum) ?? 0 > 0, "\(sum)")
                let (backup, export) = (stage.folder + "/b", stage.folder + "/e")
                #expect(try await stage.run(["cluster", "backup", "--to", backup], at: node).exit == .code(0))
                #expect(try await stage.run(["journal", "export", "--from", backup, "--to", export]).exit == .code(0))
                for (name, arguments) in [("restore", ["--from", backup]), ("import", ["--from", export])] {
                    let launch = try stage.launch(name)
                    let made = try await stage.run(["journal", name, "--data", launch.data] + arguments)
                    #expect(made.exit == .code(0), "\(made)")
                    #expect(try await stage.get("load-1", at: stage.start(launch)).line == sum)
                }
            }
        }
    }
}
