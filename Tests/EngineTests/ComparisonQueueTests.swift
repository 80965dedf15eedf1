import HoldfastEntities
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct ComparisonQueueTests {
    /// No journal answers, so each comparison takes its full time, and the first shard is due again before the last.
    @Test func `every shard gets its comparison although all are always due`() throws {
        var settings = EngineSettings()
        (settings.comparisonInterval, settings.comparisonPatience) = (.milliseconds(100), .milliseconds(500))
        let cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 15, settings: settings)
        var waiting = Set((1...15).map { GroupID($0) })
        for _ in 1...100 {
            try cluster.pass(.milliseconds(100))
            waiting.subtract(cluster.engines.flatMap(\.replicas.shards).filter(\.comparison.isUnderWay).map(\.group))
        }
        #expect(waiting == [])
    }
}
