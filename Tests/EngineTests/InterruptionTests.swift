import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// How long commands wait when a node is away, in simulated time. End-to-end tests do the same without a clock.
@Suite(.queued) struct InterruptionTests {
    private let cluster: ThreeEngines
    private let group = GroupID(1)

    init() throws { cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1) }

    private func owner() throws -> Engine {
        try #require(cluster.running.first { $0.replica(group)?.servingTerm != nil })
    }

    /// Whether the owner commits a command while no time passes.
    private func commitsAtOnce() throws -> Bool {
        let command = EntityCommand(
            kind: Counter.kind, entity: Array("a".utf8), name: "increment",
            payload: try JSON.encode(Counter.Increment(by: 1)), request: nil)
        let token = cluster.ask(.command(command), at: try owner().node)
        try cluster.deliver()
        return if case .committed? = cluster.responses[token] { true } else { false }
    }

    @Test func `a silent follower delays no command, before or after it is suspected`() throws {
        let leader = try owner().node
        let silent = try #require(cluster.engines.last { $0.node != leader }).node
        cluster.deaf = [silent]
        cluster.loses = { sender, _ in sender == silent }
        for _ in 0..<80 {
            try #require(try commitsAtOnce())
            try cluster.pass(.milliseconds(50))
        }
    }

    @Test func `a killed owner is replaced within half a second`() throws {
        // The successor first tries commands in a fork, as they may have ended the old owner.
        cluster.performs = { engine, outputs in
            for run in outputs.trials { engine.tried(run, .survived) }
            return !outputs.trials.isEmpty
        }
        cluster.kill(try owner().node.rawValue)
        try cluster.pass(.milliseconds(500))
        #expect(try commitsAtOnce())
    }

    @Test func `an owner that hands over has a successor at once`() throws {
        let leaving = try owner()
        leaving.handOver()
        try cluster.deliver()
        #expect(try owner().node != leaving.node)
        #expect(try commitsAtOnce())
    }
}
