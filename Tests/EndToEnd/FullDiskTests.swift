import Foundation
import HoldfastProcesses
import Testing

extension EndToEnd {
    @Suite(.needsMounts) struct FullDisk {
        @Test func `a backup, export or restore reports a full disk, and leaves nothing on it`() async throws {
            try await Stage.run { stage in
                let disk = stage.folder + "/disk"
                try FileManager.default.createDirectory(atPath: disk, withIntermediateDirectories: true)
                let node = try await stage.startOne()
                // More than the small disk can hold, at about 100 bytes an entry.
                var operations = 0
                while operations < 10_000 {
                    let load = try await stage.run(
                        ["bench", "--json", "--seconds", "1", "--callers", "32", "--entities", "100"], at: node)
                    try #require(load.exit == .code(0), "\(load)")
                    let done =
                        try #require(try JSONSerialization.jsonObject(with: Data(load.output.utf8)) as? [String: Any])[
                            "operations"] as? Int
                    operations += try #require(done.flatMap { $0 > 0 ? $0 : nil }, "\(load)")
                }
                try #require(await succeeds("mount", "-t", "tmpfs", "-o", "size=256k", "tmpfs", disk))
                do {
                    for arguments in [
                        ["journal", "backup", "--to", disk + "/b.db", "--data", node.launch.data],
                        ["journal", "export", "--to", disk + "/e.jsonl", "--data", node.launch.data],
                        ["cluster", "backup", "--to", disk + "/b", "--connect", node.address],
                        ["journal", "restore", "--from", node.launch.data + "/journal.db", "--data", disk + "/new"],
                    ] {
                        let result = try await stage.run(arguments)
                        #expect(result.exit == .code(74), "\(arguments): \(result)")
                        #expect(
                            result.errors.lowercased().contains("full") || result.errors.contains("No space"),
                            "\(arguments): \(result)")
                        #expect(try FileManager.default.contentsOfDirectory(atPath: disk) == [], "\(arguments)")
                    }
                    #expect(try await stage.increment("alice", by: 1, at: node).line == "1")
                } catch {
                    _ = await succeeds("umount", "-l", disk)
                    throw error
                }
                _ = await succeeds("umount", "-l", disk)
            }
        }
    }
}
