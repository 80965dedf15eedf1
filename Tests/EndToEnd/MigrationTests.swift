import Foundation
import HoldfastClient
import HoldfastProcesses
import HoldfastProtocol
import Testing

extension EndToEnd {
    /// Starts the folders in `Golden`, which earlier releases wrote in the format of 0.1.
    @Suite struct Migration {
        @Test(arguments: [("0.1.0", 1), ("0.1.0", 3), ("0.2.0", 3)])
        func `a cluster of the first format is migrated when it starts`(release: String, count: Int) async throws {
            try await Stage.run { stage in
                let archive =
                    URL(filePath: #filePath).deletingLastPathComponent().path + "/Golden/\(release)-\(count).tar.gz"
                let unpacked = try await stage.run(
                    ["tar", "-xzf", archive, "-C", stage.folder], executable: "/usr/bin/env")
                try #require(unpacked.exit == .code(0), "\(unpacked)")
                let ports = try FreePorts.pick(count)
                let seeds = ports.map { "127.0.0.1:\($0)" }
                let nodes = try ports.enumerated().map {
                    try stage.begin(stage.launch("node\($0 + 1)", port: $1, seeds: seeds))
                }
                for node in nodes { try await node.waitUntilReady() }

                let cluster = try await Cluster.connect(to: seeds)
                let counters = try await cluster.entities(Counter.self)
                for id in ["a", "b", "c", "d", "e", "f"] {
                    // Retries get the answers that the earlier release gave.
                    #expect(try await counters[id].send(Counter.Increment(by: 1), requestID: "by-1").reply == 1)
                    #expect(try await counters[id].send(Counter.Increment(by: 10), requestID: "by-10").reply == 12)
                    #expect(try await counters[id].send(Counter.Increment(by: 100)).reply == 122)
                }
                // Needs the second format.
                try await counters["a"].erase()
                #expect(try await counters["a"].ask(Counter.Balance()) == 0)
                let end = ContinuousClock.now + .seconds(20)
                while try await cluster.status().format != 2, ContinuousClock.now < end {
                    try await Task.sleep(for: .milliseconds(50))
                }
                #expect(try await cluster.status().format == 2)
                await cluster.close()

                for command in [["journal", "verify"], ["cluster", "finalize"]] {
                    let result = try await stage.run(command, at: nodes[0])
                    #expect(result.exit == .code(0), "\(result)")
                }
            }
        }
    }
}
