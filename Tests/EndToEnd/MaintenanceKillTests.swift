import Foundation
import HoldfastJournal
import HoldfastPrimitives
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// Kills nodes during checkpoints, trims and snapshot installs. They write checkpoints early and keep little
    /// history.
    @Suite struct MaintenanceKills {
        private func settings(_ stage: Stage) throws -> [String] {
            let path = "\(stage.folder)/settings.json"
            try Data(#"{"checkpoint-entries": 20, "retain": 10}"#.utf8).write(to: URL(fileURLWithPath: path))
            return ["--config", path]
        }

        /// Sends commands until all running nodes have trimmed entries of one shard that the absent node lacks.
        private func load(_ stage: Stage, at running: [ChildNode], beyond absent: ChildNode) async throws {
            func logs(_ node: ChildNode) throws -> [GroupID: (first: LogIndex, last: LogIndex)] {
                let reader = try JournalReader(directory: node.launch.data)
                defer { reader.close() }
                return try reader.shards().reduce(into: [:]) { $0[$1.group] = ($1.firstIndex, $1.lastIndex) }
            }
            let behind = try logs(absent)
            try await wait("trimmed logs") {
                try await stage.load(counters: 100, times: 10, at: running[0])
                let others = try running.map(logs)
                return behind.contains { group, log in
                    others.allSatisfy { ($0[group]?.first ?? .zero) > log.last.next }
                }
            }
        }

        @Test
        func `a node that dies while it installs a checkpoint installs it again, and catches up`()
            async throws
        {
            try await Stage.run { stage in
                let nodes = try await stage.startThree(arguments: try settings(stage))
                #expect(try await stage.increment("alice", by: 3, requestID: "first", at: nodes[0]).line == "3")
                nodes[2].kill()
                _ = await nodes[2].waitForExit()
                try await load(stage, at: [nodes[0], nodes[1]], beyond: nodes[2])
                #expect(try await stage.increment("alice", by: 4, requestID: "second", at: nodes[0]).line == "7")
                var launch = nodes[2].launch
                launch.environment["HOLDFAST_KILL_POINT"] = "install:1"
                let dying = try stage.begin(launch)
                #expect(await dying.waitForExit(timeout: hangLimit) == .signal(9), "\(dying.endOfLog())")
                let again = try await stage.start(nodes[2].launch)
                let wait = try await stage.run(
                    ["cluster", "wait", "3", "--settled", "--timeout", hangLimit.argument], at: again)
                #expect(wait.exit == .code(0), "\(wait)")
                // Without the first node, answered commands must be on the restarted one.
                nodes[0].kill()
                _ = await nodes[0].waitForExit()
                #expect(try await stage.get("alice", at: again).line == "7")
                #expect(try await stage.increment("alice", by: 3, requestID: "first", at: again).line == "3")
                #expect(try await stage.increment("alice", by: 4, requestID: "second", at: again).line == "7")
                let verify = try await stage.run(["journal", "verify", "--data", again.launch.data])
                #expect(verify.exit == .code(0), "\(verify)")
            }
        }

        @Test(arguments: ["checkpoint:3", "reclaim:2"])
        func `a node that dies inside a checkpoint, or while it deletes what is trimmed, loses nothing`(point: String)
            async throws
        {
            try await Stage.run { stage in
                let node = try await stage.startOne(arguments: try settings(stage))
                #expect(try await stage.increment("alice", by: 3, requestID: "first", at: node).line == "3")
                await node.stop()
                var launch = node.launch
                launch.environment["HOLDFAST_KILL_POINT"] = point
                let dying = try await stage.start(launch)
                let load = try ChildProcess.start(
                    ChildProcess.Launch(
                        executable: Stage.executable,
                        arguments: [
                            "bench", "--keep", "--callers", "16", "--entities", "100", "--seconds", hangLimit.argument,
                            "--connect",
                            dying.address,
                        ],
                        errorFile: stage.folder + "/load.err"))
                #expect(await dying.waitForExit(timeout: hangLimit) == .signal(9), "\(dying.endOfLog())")
                // Otherwise its clients would wait for the node until they time out.
                load.signal(SIGKILL)
                let again = try await stage.start(node.launch)
                #expect(try await stage.increment("alice", by: 3, requestID: "first", at: again).line == "3")
                #expect(try await stage.get("alice", at: again).line == "3")
                let verify = try await stage.run(["journal", "verify", "--data", again.launch.data])
                #expect(verify.exit == .code(0), "\(verify)")
            }
        }
    }
}
