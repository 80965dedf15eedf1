import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct RequestOrderTests {
    private func increment(_ entity: String, key: String?) -> Request {
        .command(
            EntityCommand(
                kind: Counter.kind, entity: Array(entity.utf8), name: "increment", payload: Array(#"{"by":1}"#.utf8),
                request: key.map { .key(Array($0.utf8)) }))
    }

    @Test func `an entity's requests keep their order while its state and keys are read`() throws {
        var settings = EngineSettings()
        settings.shard.cleanEntitiesMax = 1
        settings.checkpointInterval = .milliseconds(100)
        let node = try LoneNode(settings: settings)
        let replica = try #require(node.engine.replica(GroupID(1)))
        for entity in ["a", "b", "c"] { _ = node.ask(increment(entity, key: "k")) }
        try node.pass(.seconds(1)) { replica.checkpoints.written == replica.applied }
        let query = EntityQuery(
            kind: Counter.kind, entity: Array("d".utf8), name: "balance", payload: [], consistency: .linearizable)
        let requests = [
            increment("d", key: nil), increment("d", key: "k1"), .query(query), increment("d", key: nil),
            increment("d", key: "k2"), .query(query),
        ]
        node.turn { engine in
            for (position, request) in requests.enumerated() { engine.request(request, token: 100 + UInt64(position)) }
            #expect(replica.callers.parkedCount == requests.count)
        }
        let revisions: [UInt64?] = requests.indices.map { position in
            switch node.responses[100 + UInt64(position)] {
            case .committed(let committed)?: committed.revision
            case .answered(let answered)?: answered.revision
            default: nil
            }
        }
        #expect(revisions == [1, 2, 2, 3, 4, 4])
        #expect(!replica.callers.hasLines)
    }
}
