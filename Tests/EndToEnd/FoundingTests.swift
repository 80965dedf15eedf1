import Foundation
import HoldfastJSON
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// Clusters that found themselves, and nodes that return without their disks.
    @Suite struct Founding {
        private func cluster(_ node: ChildNode, _ stage: Stage) async throws -> String? {
            let status = try await stage.run(["cluster", "status", "--json"], at: node)
            return try JSONValue.parse(status.line)["cluster"]?.string
        }

        private func isWaiting(_ node: ChildNode) async -> Bool {
            _ = await waitUntil(within: hangLimit) { node.endOfLog().contains("waiting for the other seeds") }
            return !node.isReady && node.process.exit == nil && node.endOfLog().contains("waiting for the other seeds")
        }

        @Test func `three nodes that name each other as seeds found exactly one cluster`() async throws {
            try await Stage.run { stage in
                let ports = try FreePorts.pick(3)
                let seeds = ports.map { "127.0.0.1:\($0)" }
                let launches = try ports.enumerated().map { position, port in
                    try stage.launch("node\(position)", port: port, seeds: seeds, arguments: ["--found"])
                }
                // The first node waits for the others.
                let first = try stage.begin(launches[0])
                #expect(await isWaiting(first), "\(first.endOfLog())")
                let second = try stage.begin(launches[1])
                let third = try await stage.start(launches[2])
                for node in [first, second] { try await node.waitUntilReady() }
                let wait = try await stage.run(["cluster", "wait", "3", "--settled"], at: third)
                #expect(wait.exit == .code(0), "\(wait)")
                let founded = try await cluster(third, stage)
                _ = try await stage.increment("alice", by: 3, at: third)

                // The first node returns without its disk. It waits as long as no other runs, and then joins the
                // existing cluster.
                for node in [first, second, third] { await node.stop() }
                try FileManager.default.removeItem(atPath: launches[0].data)
                var again = launches[0]
                // Its name still belongs to the old member.
                again.name = ""
                let lost = try stage.begin(again)
                #expect(await isWaiting(lost), "\(lost.endOfLog())")
                let back = [try stage.begin(launches[1]), try stage.begin(launches[2])]
                for node in [lost] + back { try await node.waitUntilReady() }
                #expect(try await cluster(lost, stage) == founded)
                #expect(try await stage.get("alice", at: lost).line == "3")
            }
        }

        @Test(.long) func `two seeds that return empty found no cluster, and join after a recovery`() async throws {
            try await Stage.run { stage in
                let ports = try FreePorts.pick(3)
                let nodes = try ports.map { port in
                    var launch = try stage.launch(
                        "node\(port)", port: port, seeds: ports.map { "127.0.0.1:\($0)" },
                        arguments: ["--found", "--heal"])
                    launch.name = ""
                    return try stage.begin(launch)
                }
                let (lost, survivor) = (nodes.prefix(2), nodes[2])
                for node in nodes { try await node.waitUntilReady() }
                try #require(try await stage.run(["cluster", "wait", "3", "--settled"], at: survivor).exit == .code(0))
                let founded = try await cluster(survivor, stage)
                let members = try await stage.run(["cluster", "members", "--json"], at: survivor).line
                let numbers = try members.split(separator: "\n").map { try JSONValue.parse(String($0)) }
                    .filter { $0["address"]?.string != survivor.address }.compactMap { $0["node"]?.integer }

                for node in lost {
                    node.kill()
                    _ = await node.waitForExit()
                    try FileManager.default.removeItem(atPath: node.launch.data)
                }
                // Until the survivor notices, it may still log joins, and a recovery would have to name those too.
                try #require(await waitUntil(within: hangLimit) { survivor.endOfLog().contains("no-majority") })
                let empty = try lost.map { try stage.begin($0.launch) }
                for node in empty {
                    let waits = await waitUntil(within: hangLimit) { node.endOfLog().contains("no seed has taken") }
                    #expect(waits && !node.isReady, "\(node.endOfLog())")
                }

                let recovery = try await stage.run(
                    ["cluster", "recover", "--yes"] + numbers.map { "\($0)" }, at: survivor)
                try #require(recovery.exit == .code(0), "\(recovery)")
                for node in empty {
                    try await node.waitUntilReady()
                    #expect(try await cluster(node, stage) == founded)
                }
            }
        }

        @Test func `a seed may be a name with several addresses`() async throws {
            try await Stage.run { stage in
                // `localhost` may also mean ::1, where no node listens.
                let first = try await stage.startOne()
                let second = try await stage.start(stage.launch("node2", seeds: ["localhost:\(first.launch.port)"]))
                let wait = try await stage.run(["cluster", "wait", "2"], at: second)
                #expect(wait.exit == .code(0), "\(wait)")
                // The node behind the name restarts, and the name is looked up again.
                await first.stop()
                _ = try await stage.restart(first)
                let again = try await stage.run(
                    ["counter", "increment", "alice", "--connect", "localhost:\(first.launch.port)"])
                #expect(again.line == "1", "\(again)")
            }
        }

        /// A name with three addresses, with a node at each. Whatever their order, two of the three nodes are not at
        /// the first one.
        @Test(.needsMounts) func `every address of a name is tried, by a node that joins and by a client`() async throws
        {
            try await Stage.run { stage in
                let hosts = stage.folder + "/hosts"
                try Data("127.0.0.1 localhost\n127.0.0.1 seeds.test\n127.0.0.2 seeds.test\n127.0.0.3 seeds.test\n".utf8)
                    .write(to: URL(fileURLWithPath: hosts))
                // Gives the process a hosts file of its own.
                let runner = [
                    "/usr/bin/unshare", "--mount", "/bin/sh", "-c", #"mount --bind \#(hosts) /etc/hosts && exec "$@""#,
                    "sh",
                ]
                for number in 1...3 {
                    var launch = try stage.launch("node\(number)")
                    launch.host = "127.0.0.\(number)"
                    let node = try await stage.start(launch)
                    let seed = "seeds.test:\(launch.port)"
                    var joiner = try stage.launch("joiner\(number)", seeds: [seed])
                    joiner.runner = runner
                    let joined = try await stage.start(joiner)
                    let increment = try await stage.run(
                        ["counter", "increment", "alice", "--connect", seed], through: runner)
                    #expect(increment.line == "1", "\(increment)")
                    for node in [joined, node] { await node.stop() }
                }
            }
        }
    }
}
