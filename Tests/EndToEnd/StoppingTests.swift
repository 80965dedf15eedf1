import Foundation
import HoldfastJournal
import HoldfastPrimitives
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct Stopping {
        /// Without a checkpoint at shutdown, the view would show the states of the last one.
        @Test func `after a clean stop, the view of states has the newest ones`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                for number in 0..<20 { _ = try await stage.increment("c\(number)", by: Int64(number), at: node) }
                node.terminate()
                #expect(await node.waitForExit() == .code(0), "\(node.endOfLog())")
                let reader = try JournalReader(directory: node.launch.data)
                defer { reader.close() }
                for shard in try reader.shards() where shard.group != .directory {
                    #expect(shard.checkpointIndex == shard.lastIndex || shard.lastIndex.rawValue <= 1, "\(shard)")
                }
                #expect(try reader.verify().entities >= 20)
            }
        }

        /// The limit that is too low depends on the allocator, so a signal stands in for the failed allocation.
        @Test(.needs("prlimit"), arguments: ["--data", "--as"])
        func `a node that crashes under a limit on its address space names that limit`(option: String) async throws {
            try await Stage.run { stage in
                var launch = try stage.launch("node")
                launch.runner = [try #require(installed("prlimit")), "\(option)=\(1 << 40)"]
                let node = try await stage.start(launch)
                kill(node.pid, SIGABRT)
                _ = await node.waitForExit()
                #expect(node.endOfLog().contains("Remove `ulimit -d` and `ulimit -v`"), "\(node.endOfLog())")
            }
        }

        @Test func `a node that waits for a missing majority still stops on request`() async throws {
            try await Stage.run { stage in
                let first = try await stage.startOne()
                let second = try await stage.start(stage.launch("node2", seeds: [first.address]))
                _ = try await stage.run(["cluster", "wait", "2", "--settled"], at: first)
                for node in [first, second] { node.kill() }
                for node in [first, second] { _ = await node.waitForExit() }
                let alone = try stage.begin(second.launch)
                #expect(
                    await waitUntil(within: hangLimit) { alone.endOfLog().contains("cannot reach a node") },
                    "\(alone.endOfLog())")
                alone.terminate()
                #expect(await alone.waitForExit(timeout: hangLimit) == .code(0), "\(alone.endOfLog())")
            }
        }
    }
}
