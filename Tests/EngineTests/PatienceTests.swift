import HoldfastDirectory
import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct PatienceTests {
    private func settings(electionMilliseconds: Int64) -> EngineSettings {
        var settings = EngineSettings()
        settings.raft.electionTimeout = .milliseconds(electionMilliseconds)
        return settings
    }

    @Test(arguments: [600, 20_000] as [Int64])
    func `a silent node keeps its shard and its status for the election timeout`(milliseconds: Int64) throws {
        let cluster = try ThreeEngines(
            KindRuntime(Counter.self), shards: 3, settings: settings(electionMilliseconds: milliseconds))
        let silent = try #require(cluster.engines.first { !$0.isCoordinator })
        let coordinator = try #require(cluster.engines.first { $0.isCoordinator })
        func owned() -> Int? { coordinator.clusterStatus()?.shards.count { $0.owner == silent.node } }
        func gained() -> UInt64 { cluster.engines.reduce(0) { $0 + $1.leaderships.gained } }
        let before = gained()
        cluster.brokenLinks = Set(cluster.engines.map { [$0.node, silent.node] })
        try cluster.pass(.milliseconds(milliseconds - 200))
        #expect(gained() == before && owned() == 1)
        #expect(coordinator.directory?.member(silent.node)?.status == .up)
        try cluster.pass(.milliseconds(500))
        #expect(gained() == before + 1 && owned() == 0)
    }

    @Test(arguments: [(600, 1_000), (20_000, 20_400)] as [(Int64, Int64)])
    func `a disk counts as stalled later, too`(milliseconds: Int64, stalledAfter: Int64) throws {
        let node = try LoneNode(settings: settings(electionMilliseconds: milliseconds))
        let engine = node.engine
        // The batch is never reported as written.
        engine.disk.batch.trim(GroupID(1), before: LogIndex(1))
        var outputs = EngineOutputs()
        engine.flush(into: &outputs)
        var time: Int64 = 0
        while !engine.disk.isImpaired, time < 60_000 {
            time += 50
            engine.beginTurn(now: node.now + .milliseconds(time), wall: node.wall)
            engine.tick()
        }
        #expect(time == stalledAfter + 50)
    }

    @Test(arguments: [100, 600, 700, 100_000] as [Int64])
    func `only a longer election timeout changes the detectors, and it lengthens all`(milliseconds: Int64) {
        func detectors(_ settings: EngineSettings) -> [Span] {
            [
                settings.peerTimeout, settings.pauseLimit, settings.diskPatience, settings.strandedAfter,
                settings.checkpointPatience, settings.plan.aliveWithin,
            ]
        }
        let lengthened = settings(electionMilliseconds: milliseconds).lengthened
        for (new, old) in zip(detectors(lengthened), detectors(EngineSettings())) {
            #expect(milliseconds > 600 ? new > old : new == old)
        }
        #expect(lengthened.plan.downAfter == .seconds(milliseconds == 100_000 ? 100 : 10))
        #expect(lengthened.plan.replaceAfter == .seconds(milliseconds == 100_000 ? 100 : 60))
    }
}
