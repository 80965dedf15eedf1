import HoldfastEntities
import HoldfastPrimitives
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

@Suite(.queued) struct RolledBackDiskTests {
    @Test func `a log that contradicts its leader stops the node, with the shard's name and advice`() throws {
        let node = try LoneNode()
        let replica = try #require(node.engine.replica(GroupID(1)))
        node.engine.step(replica) { _, outputs in outputs.fault = "the reason" }
        let message = try #require(node.engine.outputs.fault).message
        #expect(message.contains("counter/0") && message.contains("the reason") && message.contains("node repair"))
    }
}
