import Foundation
import HoldfastJSON
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// `holdfast node repair`.
    @Suite struct NodeRepair {
        /// Changes a byte in every copy of an event on the disk.
        private func damage(_ path: String, _ event: String, _ stage: Stage) throws {
            var bytes = try stage.content(path)
            let before = bytes
            while let place = bytes.range(of: Data(event.utf8)) { bytes[place.upperBound - 2] = UInt8(ascii: "2") }
            try #require(bytes != before)
            try bytes.write(to: URL(fileURLWithPath: path))
        }

        private func repair(_ stage: Stage, _ node: ChildNode, seeds: [String], _ arguments: [String] = []) async throws
            -> Stage.Result
        {
            var all = ["node", "repair", "--data", node.launch.data, "--listen", node.address] + arguments
            for seed in seeds { all += ["--seed", seed] }
            return try await stage.run(all)
        }

        @Test func `a damaged node is brought back from its peers by one command`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                for number in 0..<10 { _ = try await stage.increment("c\(number)", by: 4_711, at: nodes[0]) }
                let victim = nodes[2]
                await victim.stop()
                try damage(victim.launch.data + "/journal.db", #"{"by":4711}"#, stage)
                let verify = try await stage.run(["journal", "verify", "--data", victim.launch.data])
                #expect(verify.exit == .code(74) && verify.errors.contains("holdfast node repair"), "\(verify)")

                let result = try await repair(stage, victim, seeds: [nodes[0].address], ["--json"])
                #expect(result.exit == .code(0), "\(result)")
                let report = try JSONValue.parse(result.line)
                #expect(report["replaced"]?.integer == 3 && report["node"]?.integer == 4, "\(report)")
                let aside = try #require(report["setAside"]?.string)
                #expect(FileManager.default.fileExists(atPath: aside + "/journal.db"))

                let back = try await stage.start(victim.launch)
                for number in 0..<10 { #expect(try await stage.get("c\(number)", at: back).line == "4711") }
                let settled = try await stage.run(["cluster", "wait", "3", "--settled"], at: nodes[0])
                #expect(settled.exit == .code(0), "\(settled)")
                let members = try await stage.run(["journal", "verify", "--connect", nodes[0].address])
                #expect(members.exit == .code(0), "\(members)")
            }
        }

        @Test func `a stale copy refuses to start, and the repair that it suggests restores it`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                let victim = nodes[2]
                await victim.stop()
                let (data, copy) = (victim.launch.data, victim.launch.data + ".copy")
                try FileManager.default.copyItem(atPath: data, toPath: copy)
                let second = try await stage.restart(victim)
                _ = try await stage.increment("alice", by: 3, at: nodes[0])
                // The original runs, so its copy does not count as a missing node.
                var stray = victim.launch
                stray.data = copy
                let running = try await stage.run(
                    [
                        "node", "repair", "--data", copy, "--listen", "127.0.0.1:\(try FreePorts.pick(1)[0])", "--seed",
                        nodes[0].address,
                    ],
                    timeout: hangLimit)
                #expect(running.exit == .code(65) && running.errors.contains("runs at"), "\(running)")
                await second.stop()
                try FileManager.default.removeItem(atPath: data)
                try FileManager.default.moveItem(atPath: copy, toPath: data)
                let stale = try stage.begin(victim.launch)
                #expect(await stale.waitForExit(timeout: hangLimit) == .code(74), "\(stale.endOfLog())")
                #expect(stale.endOfLog().contains("holdfast node repair"), "\(stale.endOfLog())")
                let result = try await repair(stage, victim, seeds: [nodes[0].address])
                #expect(result.exit == .code(0), "\(result)")
                let back = try await stage.start(victim.launch)
                #expect(try await stage.get("alice", at: back).line == "3")
            }
        }

        @Test func `a repair that no peer can help with changes nothing`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                let other = try await stage.start(stage.launch("node2", seeds: [node.address]))
                let wait = try await stage.run(["cluster", "wait", "2", "--settled"], at: node)
                #expect(wait.exit == .code(0), "\(wait)")
                _ = try await stage.increment("alice", by: 3, at: node)
                let used = try await repair(stage, other, seeds: [node.address])
                #expect(used.exit == .code(69) && used.errors.contains("in use"), "\(used)")
                await other.stop()
                // Two replicas have no majority if one is missing.
                let two = try await repair(stage, other, seeds: [node.address])
                #expect(two.exit == .code(69) && two.errors.contains("majority"), "\(two)")
                await node.stop()
                let none = try await repair(stage, other, seeds: [node.address])
                #expect(none.exit == .code(69) && none.errors.contains("no healthy peer"), "\(none)")
                let stranger = try await stage.start(stage.launch("stranger"))
                let foreign = try await repair(stage, other, seeds: [stranger.address])
                #expect(foreign.exit == .code(65) && foreign.errors.contains("another one"), "\(foreign)")
                let nowhere = try await stage.run([
                    "node", "repair", "--data", stage.folder + "/nowhere", "--seed", stranger.address,
                ])
                #expect(nowhere.exit == .code(66), "\(nowhere)")
                let names = try FileManager.default.contentsOfDirectory(atPath: stage.folder)
                #expect(!names.contains { $0.contains("set-aside") }, "\(names)")
                _ = try stage.begin(node.launch)
                let back = try await stage.restart(other)
                #expect(try await stage.get("alice", at: back).line == "3")
            }
        }
    }
}
