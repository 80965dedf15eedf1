import Foundation
import Holdfast
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import TestSupport
import Testing

extension EndToEnd {
    /// What operators' commands say they have done, and what they have not.
    @Suite struct Reports {
        @Test func `the version is the newest one of the changelog`() async throws {
            try await Stage.run { stage in
                let changelog = URL(filePath: #filePath).deletingLastPathComponent().path + "/../../CHANGELOG.md"
                let lines = try String(contentsOfFile: changelog, encoding: .utf8).split(separator: "\n")
                let heading = try #require(lines.first { $0.hasPrefix("## ") })
                let version = heading.dropFirst(3).replacing(" (unreleased)", with: "-dev")
                #expect(try await stage.run(["--version"]).line == String(version))
            }
        }

        @Test func `a backup reports its number of entries, and a restore that pins and names are gone`()
            async throws
        {
            try await Stage.run { stage in
                let node = try await stage.startOne(
                    arguments: ["--shards", "1", "--retain", "10", "--checkpoint-entries", "10"])
                try await stage.incrementEach("c", 0..<60, at: node)
                try #require(try await stage.run(["cluster", "move", "counter/0", "1"], at: node).exit == .code(0))
                func entries(in source: [String]) async throws -> Int {
                    let export = try await stage.run(["journal", "export"] + source)
                    try #require(export.exit == .code(0), "\(export)")
                    return export.output.split(separator: "\n").dropFirst().dropLast()
                        .count { !$0.contains(#""type":"checkpoint""#) }
                }
                let end = ContinuousClock.now + hangLimit
                while try await entries(in: ["--data", node.launch.data]) > 30 {
                    try #require(ContinuousClock.now < end, "nothing was trimmed")
                    try await Task.sleep(for: .milliseconds(200))
                }
                let backup = stage.folder + "/backup"
                let taken = try await stage.run(["cluster", "backup", "--to", backup], at: node)
                let count = try await entries(in: ["--from", backup])
                #expect(count >= 10 && taken.output.contains("with \(count) entries, verified"), "\(taken)")

                var launch = try stage.launch("other")
                let restore = try await stage.run(["journal", "restore", "--from", backup, "--data", launch.data])
                #expect(restore.output.contains("No longer pinned to a node: counter/0"), "\(restore)")
                let first = try await stage.start(launch)
                #expect(try await stage.run(["cluster", "members"], at: first).output.contains("other"))
                _ = await first.stop()
                launch.name = "renamed"
                let restored = try await stage.start(launch)
                let (warning, limit) = ("--name is not used", ContinuousClock.now + hangLimit)
                while !restored.endOfLog(lines: 100).contains(warning) {
                    try #require(ContinuousClock.now < limit, "no warning about the name")
                    try await Task.sleep(for: .milliseconds(100))
                }
                #expect(!node.endOfLog(lines: 100).contains(warning))
            }
        }

        @Test func `a dead node leaves the cluster unsettled, and a move to it unfinished`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree(arguments: ["--shards", "1", "--down-after-seconds", "600"])
                let status = try await Cluster.connect(to: [nodes[0].address]).closing { try await $0.status() }
                let busy = status.shards.compactMap(\.owner).map { Int($0.rawValue) }
                let idle = try #require((1...3).first { !busy.contains($0) })
                let other = nodes[idle % 3]
                nodes[idle - 1].kill()
                _ = await nodes[idle - 1].waitForExit()
                let wait = try await stage.runToTimeout(
                    ["cluster", "wait", "3", "--settled"], at: other, saying: "node \(idle) does not respond")
                #expect(wait.exit == .code(69) && wait.errors.contains("node \(idle) does not respond"), "\(wait)")
                let move = try await stage.runToTimeout(
                    ["cluster", "move", "counter/0", "\(idle)"], at: other, saying: "The move continues")
                #expect(move.exit == .code(75) && move.errors.contains("The move continues"), "\(move)")
            }
        }

        @Test func `a recovery warns about messages, and exits with 75 if it times out after it has begun`()
            async throws
        {
            try await Stage.run { stage in
                let nodes = try await stage.startThree(arguments: ["--shards", "1"])
                for node in nodes[1...] { node.kill() }
                for node in nodes[1...] { _ = await node.waitForExit() }
                let recover = ["cluster", "recover", "2", "3"]
                let report = try await stage.run(recover, at: nodes[0])
                #expect(report.output.contains("a transfer may be credited and never debited"), "\(report)")

                // This leaves time for only the first step, as a pause of 50 ms follows each.
                let cut = try await stage.run(recover + ["--yes", "--timeout", "0.05"], at: nodes[0])
                #expect(cut.exit == .code(75), "\(cut)")
                try await wait("the recovery has begun") {
                    try await stage.run(recover, at: nodes[0]).output.contains("This recovery has begun")
                }
            }
        }
    }
}
