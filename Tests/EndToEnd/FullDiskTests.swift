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
                try await stage.load(counters: 100, times: 100, at: node)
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
