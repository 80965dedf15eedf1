import Foundation
import HoldfastJSON
import HoldfastProcesses
import Testing

extension EndToEnd {
    @Suite struct KeyWindows {
        @Test(arguments: [[], ["--retain", "0"]])
        func `the window and its keys outlast restarts, new replicas, backups and exports`(retention: [String])
            async throws
        {
            try await Stage.run { stage in
                let arguments = retention + ["--shards", "2", "--checkpoint-entries", "2"]
                var node = try await stage.startOne(arguments: arguments)
                func run(_ words: String..., at node: ChildNode? = nil) async throws -> String {
                    let result = try await stage.run(words + (node.map { ["--connect", $0.address] } ?? []))
                    try #require(result.exit == .code(0), "\(result)")
                    return result.output
                }
                func check(_ node: ChildNode) async throws {
                    #expect(try await run("kinds", at: node).contains("20 for 35d"))
                    let again = try await run("counter", "increment", "a", "--request-id", "k3", "--json", at: node)
                    #expect(again.contains(#""replayed":true"#), "\(again)")
                    #expect(try await stage.get("a", at: node).line == "20")
                }
                for wrong in ["35", "0s", "3651d", "1.5h"] {
                    let result = try await stage.run(["kinds", "set", "counter", "--remember-keys", wrong], at: node)
                    #expect(result.exit == .code(64) && result.errors.contains("from 1s to 3650d"), "\(result)")
                }
                let set = try await run("kinds", "set", "counter", "--remember-keys", "35d", "--json", at: node)
                #expect(set == #"{"kind":"counter","rememberKeysSeconds":3024000}"# + "\n")
                _ = try await stage.increment("erased", by: 1, requestID: "secret", at: node)
                for number in 0..<20 { _ = try await stage.increment("a", by: 1, requestID: "k\(number)", at: node) }
                _ = try await run("entity", "erase", "counter", "erased", "--yes", at: node)
                await node.stop()
                #expect(try stage.content(node.launch.data + "/journal.db").range(of: Data("secret".utf8)) == nil)
                node = try await stage.restart(node)
                try await check(node)

                let (backup, export) = (stage.folder + "/backup.db", stage.folder + "/export.jsonl")
                _ = try await run("cluster", "backup", "--to", backup, at: node)
                _ = try await run("journal", "export", "--data", node.launch.data, "--to", export)
                let (restored, imported) = (try stage.launch("restored"), try stage.launch("imported"))
                _ = try await run("journal", "restore", "--from", backup, "--data", restored.data, "--erasures", "none")
                _ = try await run("journal", "import", "--from", export, "--data", imported.data)
                for launch in [restored, imported] { try await check(try await stage.start(launch)) }

                let second = try await stage.start(stage.launch("second", seeds: [node.address], arguments: arguments))
                _ = try await run("cluster", "remove", "1", at: second)
                _ = try await run("cluster", "wait", "1", "--settled", at: second)
                try await check(second)
                #expect(try await stage.increment("erased", by: 1, requestID: "secret", at: second).exit == .code(65))
                _ = try await run("journal", "verify", "--data", second.launch.data)
            }
        }
    }
}
