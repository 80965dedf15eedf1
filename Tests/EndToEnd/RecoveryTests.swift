import Foundation
import Holdfast
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import TestSupport
import Testing

extension EndToEnd {
    /// `docs/examples/drills/lose-a-majority.sh`, with the checks that the script cannot make.
    @Suite struct Recoveries {
        /// `InterruptionTests` checks how soon a lost owner is replaced.
        @Test func `losing one zone fails no command, and losing two costs what the recovery reports`() async throws {
            try await Stage.run { stage in
                let first = try await stage.startOne(arguments: ["--zone", "a"])
                func start(_ number: Int, _ zone: String) async throws -> ChildNode {
                    try await stage.start(
                        stage.launch("node\(number)", seeds: [first.address], arguments: ["--zone", zone]))
                }
                let (zoneB, zoneC) = try await ([start(2, "b"), start(3, "b")], [start(4, "c"), start(5, "c")])
                try await stage.expect(["cluster", "wait", "5", "--settled"], at: first)
                try await Cluster.connect(to: [first.address]).closing { cluster in
                    let counters = try await cluster.entities(Counter.self)
                    let load = Task {
                        var answered: [Place] = []
                        while !Task.isCancelled {
                            answered += await counters.incrementAll()
                            try? await Task.sleep(for: .milliseconds(20))
                        }
                        return answered
                    }
                    defer { load.cancel() }
                    let patient = try await cluster.entities(Counter.self, timeout: hangLimit)
                    var answered = await patient.incrementAll()
                    await kill(zoneC)
                    answered += await patient.incrementAll()
                    #expect(answered.count == 2 * Place.counters && Set(answered.map(\.shard)).count == 10)

                    await kill(zoneB)
                    let report = try await stage.recover(["2", "3", "4", "5", "--yes"], at: first)
                    #expect(await patient.incrementAll().count == Place.counters, "the same client goes on")
                    load.cancel()
                    answered += await load.value
                    let kept = try await stage.entries(of: [first])
                    let before = try await stage.entries(of: zoneB)
                    #expect(before.subtracting(kept) == before.filter(report.givesUp))
                    #expect(kept.isSuperset(of: answered), "the remaining zone was in every last majority")

                    _ = try await [start(6, "b"), start(7, "c")]
                    try await stage.expect(["cluster", "wait", "3", "--settled"], at: first)
                    let voters = try await cluster.status().shards.map { $0.voters.map(\.rawValue) }
                    #expect(Set(voters) == [[1, 6, 7]])
                    try await stage.expect(["journal", "verify"], at: first)
                }
            }
        }

        @Test func `a node that was behind loses what the report says, and never mixes with the others`() async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                let recover = ["cluster", "recover", "--yes"]
                try await stage.expect(recover + ["2", "3"], at: nodes[0], 65, "is not lost")
                try await stage.expect(recover + ["9"], at: nodes[0], 66, "knows a node “9”")
                let answered = try await Cluster.connect(to: [nodes[1].address]).closing { cluster in
                    let counters = try await cluster.entities(Counter.self)
                    let early = await counters.incrementAll()
                    await kill([nodes[0]])
                    return Set(early + (await counters.incrementAll()))
                }
                try await stage.expect(recover + ["1"], at: nodes[1], 65, "counter/0: voters 1 2 3; responding 2 3")
                await kill([nodes[1], nodes[2]])

                var first = try await stage.listen(nodes[0])
                try await stage.expect(recover + ["2"], at: first, 65, "no response from node 3")
                let report = try await stage.recover(["node2", "3"], at: first)
                #expect(try await stage.recover(["2", "3", "--yes"], at: first) == report)
                #expect(try await stage.recover(["2", "3", "--yes"], at: first) == report, "done before")
                #expect(await (try stage.begin(nodes[2].launch)).waitForExit() == .code(76))

                let lost = answered.subtracting(try await stage.entries(of: [first]))
                #expect(lost == answered.filter(report.givesUp) && lost.count >= Place.counters)
                #expect(try await stage.entries(of: [nodes[2]]).isSuperset(of: lost))
                #expect(try await stage.increment("side", by: 1, at: first).line == "1")

                // The other side cannot reach the first, and recovers as well.
                await kill([first])
                let second = try await stage.listen(nodes[1])
                _ = try await stage.recover(["1", "3", "--yes"], at: second)
                first = try await stage.restart(first)
                #expect(try await stage.increment("side", by: 10, at: second).line == "10")
                #expect(try await stage.increment("side", by: 1, at: first).line == "2")
                try await stage.expect(recover + ["--connect", second.address], at: first, 65, "has given it up")
            }
        }
    }
}

/// An entry of a shard's log.
private struct Place: Hashable, Decodable {
    static let counters = 80

    var shard: String
    var index: UInt64
    var term: UInt64
}

private struct Report: Equatable, Decodable {
    struct Shard: Equatable, Decodable {
        var shard: String
        var kept: UInt64
    }

    var shards: [Shard]

    func givesUp(_ place: Place) -> Bool { shards.contains { $0.shard == place.shard && $0.kept < place.index } }
}

private func kill(_ nodes: [ChildNode]) async {
    for node in nodes { node.kill() }
    for node in nodes { _ = await node.waitForExit() }
}

extension EntityCollection<Counter> {
    /// Increments counters of every shard at once, and returns the entries of those that were answered.
    fileprivate func incrementAll() async -> [Place] {
        let tasks = (0..<Place.counters).map { number in
            Task { try await self["c\(number)"].send(Counter.Increment(by: 1)) }
        }
        var places: [Place] = []
        for task in tasks {
            guard let receipt = try? await task.value else { continue }
            places.append(Place(shard: "\(receipt.shard)", index: receipt.index.rawValue, term: receipt.term.rawValue))
        }
        return places
    }
}

extension Stage {
    @discardableResult
    fileprivate func expect(_ arguments: [String], at node: ChildNode?, _ code: Int32 = 0, _ text: String = "")
        async throws -> String
    {
        let result = try await run(arguments, at: node)
        try #require(result.exit == .code(code) && (text.isEmpty || "\(result)".contains(text)), "\(result)")
        return result.output
    }

    fileprivate func recover(_ arguments: [String], at node: ChildNode) async throws -> Report {
        let output = try await expect(["cluster", "recover", "--json"] + arguments, at: node)
        return try JSONDecoder().decode(Report.self, from: Data(output.utf8))
    }

    /// Starts a node that has no majority, and so does not get ready.
    fileprivate func listen(_ node: ChildNode) async throws -> ChildNode {
        let started = try begin(node.launch)
        try await Cluster.connect(to: [node.address]).close()
        return started
    }

    fileprivate func entries(of nodes: [ChildNode]) async throws -> Set<Place> {
        var lines: [Substring] = []
        for node in nodes {
            let export = try await expect(["journal", "export", "--partial", "--data", node.launch.data], at: nil)
            lines += export.split(separator: "\n").dropFirst().dropLast()
        }
        try #require(!lines.isEmpty)
        return Set(try lines.map { try JSONDecoder().decode(Place.self, from: Data($0.utf8)) })
    }
}
