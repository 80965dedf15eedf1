import HoldfastCLI
import HoldfastCrashTesting
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct ThreeNodes {
        @Test func `a node that joins serves at once`() async throws {
            try await Stage.run { stage in
                // If the first message were lost, it would be sent again after fifty heartbeats, later than `hangLimit`.
                let arguments = [
                    "--heartbeat-interval-milliseconds", "5000", "--election-timeout-milliseconds", "30000",
                ]
                let first = try await stage.startOne(arguments: arguments)
                #expect(try await stage.increment("alice", by: 1, at: first).line == "1")
                let second = try await stage.start(stage.launch("node2", seeds: [first.address], arguments: arguments))
                #expect(try await stage.get("alice", at: second).line == "1")
            }
        }

        @Test func `nodes killed under load neither lose nor duplicate a command`() async throws {
            try await Stage.run { stage in
                let folder = stage.folder + "/crash-test"
                let result = try await stage.run(
                    ["crash-test", "--nodes", "3", "--seconds", "1", "--seed", "5", "--json", "--folder", folder],
                    environment: CrashTestMinimum(faults: 4, commands: 200).environment)
                #expect(result.exit == .code(0), "\(result)")
                let report = try JSONValue.parse(result.output)
                #expect(report["passed"] == true)
                // A run without kills or without checked operations proves nothing.
                #expect(report["faults"]?["kill"]?.integer ?? 0 >= 2, "\(result.output)")
                #expect(report["faults"]?["killall"]?.integer ?? 0 >= 1, "\(result.output)")
                #expect(report["incrementsAcknowledged"]?.integer ?? 0 > 500, "\(result.output)")
                #expect(report["resent"]?.integer ?? 0 > 0, "\(result.output)")
                #expect(report["entriesCompared"]?.integer ?? 0 > 1_000, "\(result.output)")
            }
        }

        @Test(
            .long, arguments: [["cut", "delay"], ["full", "twice", "reader", "locker", "pause"], ["clock", "kill"]])
        func `faults of network, disk and folder neither lose nor duplicate a command`(faults: [String]) async throws {
            try await Stage.run { stage in
                let folder = stage.folder + "/crash-test"
                let result = try await stage.run(
                    ["crash-test", "--seconds", "1", "--seed", "11", "--json", "--folder", folder, "--faults"]
                        + [faults.joined(separator: ",")],
                    environment: CrashTestMinimum(faults: 5, commands: 100).environment)
                #expect(result.exit == .code(0), "\(result)")
                let report = try JSONValue.parse(result.output)
                #expect(report["passed"] == true)
                #expect(report["entriesCompared"]?.integer ?? 0 > 500, "\(result.output)")
                #expect(report["faults"]?.object?.count ?? 0 > 0, "\(result.output)")
            }
        }

        @Test func `all nodes killed at once come back with everything`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                let counters = (1...8).map { "counter-\($0)" }
                for (position, counter) in counters.enumerated() {
                    let amount = Int64(position + 1)
                    let result = try await stage.increment(counter, by: amount, requestID: "r", at: nodes[position % 3])
                    #expect(result.line == "\(amount)", "\(result)")
                }
                for node in nodes { node.kill() }
                for node in nodes { _ = await node.waitForExit() }
                let back = try nodes.map { try stage.begin($0.launch) }
                for node in back { try await node.waitUntilReady() }
                for (position, counter) in counters.enumerated() {
                    let node = back[(position + 1) % 3]
                    #expect(try await stage.get(counter, at: node).line == "\(position + 1)")
                    let again = try await stage.increment(counter, by: Int64(position + 1), requestID: "r", at: node)
                    #expect(again.line == "\(position + 1)", "\(again)")
                }
            }
        }

        @Test func `a node that is asked to stop hands over, and the others go on`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                #expect(try await stage.increment("alice", by: 1, at: nodes[0]).line == "1")
                let owner = try await stage.owner(of: "alice", among: nodes)
                owner.terminate()
                #expect(await owner.waitForExit(timeout: hangLimit) == .code(0), "\(owner.endOfLog())")
                let other = nodes.first { $0 !== owner }!
                #expect(try await stage.increment("alice", by: 1, at: other).line == "2")
                let back = try await stage.restart(owner)
                #expect(try await stage.get("alice", at: back).line == "2")
            }
        }

        @Test func `a killed owner is replaced, and its counters go on`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                #expect(try await stage.increment("alice", by: 1, requestID: "r1", at: nodes[0]).line == "1")
                let owner = try await stage.owner(of: "alice", among: nodes)
                owner.kill()
                let other = nodes.first { $0 !== owner }!
                #expect(try await stage.increment("alice", by: 1, requestID: "r2", at: other).line == "2")
                #expect(try await stage.increment("alice", by: 1, requestID: "r1", at: other).line == "1")
                #expect(try await stage.get("alice", at: other).line == "2")
            }
        }

        /// `InterruptionTests` shows that no command waits for a time-out either.
        @Test func `no command waits for a paused follower`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                let cluster = try await Cluster.connect(to: nodes.map(\.address))
                // Counters in shards that the first two nodes lead.
                let paused = nodes[2]
                var counters: [String] = []
                for number in 0..<40 where counters.count < 8 {
                    let id = "counter-\(number)"
                    if try await stage.owner(of: id, in: cluster) != paused.address { counters.append(id) }
                }
                let entities = try await cluster.entities(Counter.self, timeout: hangLimit)
                #expect(counters.count == 8)
                for id in counters { _ = try await entities[id].send(Counter.Increment(by: 1)) }
                paused.pause()
                for round: Int64 in 2...50 {
                    for id in counters { #expect(try await entities[id].send(Counter.Increment(by: 1)).reply == round) }
                }
                paused.resume()
                await cluster.close()
            }
        }
    }
}

extension Stage {
    /// The address of the node that owns a counter, once the twenty shards are spread over three nodes. In a settled
    /// cluster the owners may still move, and a shard has none while it does.
    func owner(of id: String, in cluster: Cluster) async throws -> String? {
        let end = ContinuousClock.now + hangLimit
        var map = try await cluster.clusterMap()
        while (1...3).map({ node in map.owners.count { $0 == UInt32(node) } }).sorted() != [6, 7, 7] {
            try #require(ContinuousClock.now < end, "the owners are not spread: \(map.owners)")
            try await Task.sleep(for: .milliseconds(50))
            map = try await cluster.clusterMap()
        }
        guard let kind = map.kinds.first(where: { $0.name == "counter" }) else { return nil }
        let owner = map.owners[Int(kind.group(of: Array(id.utf8)).rawValue) - 1]
        return map.members.first { $0.id.rawValue == owner }?.address.description
    }

    func owner(of id: String, among nodes: [ChildNode]) async throws -> ChildNode {
        let cluster = try await Cluster.connect(to: nodes.map(\.address))
        let address = try await owner(of: id, in: cluster)
        await cluster.close()
        return try #require(nodes.first { $0.address == address })
    }
}
