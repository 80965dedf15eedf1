import Foundation
import Fragile
import Holdfast
import HoldfastProcesses
import HoldfastReadModels
import TestSupport
import Testing

extension EndToEnd {
    /// The projection of `FragileNode` traps at the number 13.
    @Suite struct FatalProjection {
        private func launch(_ stage: Stage) throws -> ChildNode.Launch {
            var launch = try stage.launch("alone")
            launch.executable = (Stage.executable as NSString).deletingLastPathComponent + "/FragileNode"
            launch.environment["SWIFT_BACKTRACE"] = "enable=no"
            return launch
        }

        /// Restarts the node, as a service manager does, until the condition holds.
        /// - Returns: how many processes have ended.
        private func supervise(
            _ node: inout ChildNode, _ launch: ChildNode.Launch, on stage: Stage,
            until isDone: (ChildNode) async throws -> Bool
        )
            async throws -> Int
        {
            var deaths = 0
            try await wait("a node that stays up") {
                if node.process.exit != nil {
                    deaths += 1
                    try #require(deaths < 5, "the node ends again and again")
                    node = try stage.begin(launch)
                    // The new process may end before it is seen to be ready.
                    guard (try? await node.waitUntilReady()) != nil else { return false }
                }
                return try await isDone(node)
            }
            return deaths
        }

        private func isStopped(_ node: ChildNode, _ stage: Stage) async throws -> Bool {
            guard node.endOfLog(lines: 20).contains("has crashed an earlier process") else { return false }
            return try await stage.run(["cluster", "status", "--json"], at: node).output.contains("read-model-stopped")
        }

        @Test func `a projection that traps stops its read model, and its event can be skipped`() async throws {
            try await Stage.run { stage in
                var launch = try launch(stage)
                var node = try await stage.start(launch)
                let cluster = try await Cluster.connect(to: [node.address])
                let entities = try await cluster.entities(Fragile.self, shards: 3)
                // Each of the three shards gets one bad event between two good ones.
                var ids: [Int: String] = [:]
                for number in 0..<20 {
                    ids[try await entities["e\(number)"].send(Fragile.Add(0)).shard.number] = "e\(number)"
                }
                for id in ids.values { for number in [1, 13, 2] { try await entities[id].send(Fragile.Add(number)) } }
                await cluster.close()
                try #require(ids.count == 3)

                let directory = "\(stage.folder)/models"
                let projection = Projection("numbers") { _ in }.following(Fragile.self, erased: .keepRows) { _, _ in }
                let models = ReadModels([projection], in: directory)
                node.kill()
                _ = await node.waitForExit()
                launch.environment["FRAGILE_MODELS"] = directory
                // The first end is the kill. After two traps, the third shard waits without one.
                #expect(try await supervise(&node, launch, on: stage) { try await isStopped($0, stage) } == 3)
                #expect(try await models.standings().first?.stops.map(\.revision) == [3, 3])

                let deaths = try await supervise(&node, launch, on: stage) { _ in
                    _ = try await models.skip("numbers")
                    let sum = try await DatabaseQueue(path: "\(directory)/numbers.db").read {
                        try Int.fetchOne($0, sql: "SELECT sum(number) FROM numbers")
                    }
                    return sum == 9
                }
                #expect(deaths == 1)
            }
        }

        @Test func `a trap in the creation of a projection's tables ends only one process`() async throws {
            try await Stage.run { stage in
                var launch = try launch(stage)
                var node = try await stage.start(launch)
                node.kill()
                _ = await node.waitForExit()
                launch.environment["FRAGILE_MODELS"] = "\(stage.folder)/models"
                launch.environment["FRAGILE_TABLES"] = "1"
                #expect(try await supervise(&node, launch, on: stage) { try await isStopped($0, stage) } == 2)
            }
        }
    }
}
