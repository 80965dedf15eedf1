import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// Changes of the directory have three outcomes and a request id, as commands have.
@Suite(.queued) struct DirectoryChangeTests {
    private func body(_ command: DirectoryCommand) throws -> [UInt8] {
        try JSON.encode(DirectoryChange(command, request: .random()))
    }

    @Test(arguments: [false, true])
    func `a late copy of a change does not undo a newer one`(wasPaused: Bool) throws {
        let node = try LoneNode()
        let pause = try body(.pauseEffects(handler: "mail"))
        let earlier = wasPaused ? [try body(.pauseEffects(handler: "mail"))] : []
        for body in try earlier + [pause, body(.resumeEffects(handler: "mail")), pause] {
            let _: ClusterMap = try node.document(node.ask(.cluster(.directory(body))))
        }
        let directory = try #require(node.engine.directory)
        #expect(directory.pausedEffects.isEmpty)
        #expect(try JSON.decode(DirectoryState.self, from: JSON.encode(directory)) == directory)
    }

    @Test func `the coordinator's map does not show a kind before it is committed`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        let coordinator = try #require(cluster.engines.first { $0.isCoordinator }).node
        cluster.loses = { _, _ in true }
        let registration = try body(.registerKind(name: "late", shards: 1, replication: nil))
        cluster.ask(.cluster(.directory(registration)), at: coordinator)
        let token = cluster.ask(.cluster(.shardMap), at: coordinator)
        try cluster.deliver()
        guard case .document(let json)? = cluster.responses[token] else { throw LoneNode.Unanswered() }
        #expect(try JSON.decode(ClusterMap.self, from: json).kinds.map(\.name) == [Counter.kind])
    }

    @Test func `a change that a silent coordinator may have made is not reported as undone`() throws {
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1)
        let other = try #require(cluster.engines.first { !$0.isCoordinator }).node
        cluster.loses = { sender, _ in sender != other }
        let token = cluster.ask(.cluster(.directory(try body(.pauseEffects(handler: "mail")))), at: other)
        try cluster.pass(.seconds(7))
        guard case .failed(let failure)? = cluster.responses[token] else { throw LoneNode.Unanswered() }
        #expect(failure.outcome == .unknown)
    }
}
