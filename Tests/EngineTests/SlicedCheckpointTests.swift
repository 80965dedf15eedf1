import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// The engine's part in checkpoints that the journal writes in slices.
@Suite(.queued) struct SlicedCheckpointTests {
    /// A node that has changed this many counters. Its next tick passes their checkpoint to the journal.
    private func node(changing count: Int, isReporting: Bool, ticks: Bool = true) throws -> (LoneNode, ShardReplica) {
        var settings = EngineSettings()
        (settings.checkpointEntities, settings.shard.cleanEntitiesMax) = (count, 1)
        let node = try LoneNode(settings: settings)
        if isReporting { node.turn { $0.slicesReported(through: 0) } }
        for number in 0..<count {
            let command = EntityCommand(
                kind: Counter.kind, entity: Array("\(number)".utf8), name: "increment",
                payload: Array(#"{"by":1}"#.utf8), request: nil)
            _ = node.ask(.command(command))
        }
        if ticks { node.turn(after: .milliseconds(50)) { $0.tick() } }
        return (node, try #require(node.engine.shardReplica(GroupID(1))))
    }

    @Test func `a large checkpoint counts as written when the journal reports it, not with its batch`() throws {
        let (node, replica) = try node(changing: 1_100, isReporting: true)
        for _ in 0..<3 {
            node.turn(after: .milliseconds(50)) {
                $0.slicesReported(through: 0); $0.tick()
            }
        }
        #expect(replica.checkpoints.written == .zero && node.engine.isCheckpointing)
        #expect(replica.shard.changedEntities { _ in true }?.count == 1_100)
        node.turn { $0.slicesReported(through: 1) }
        #expect(replica.checkpoints.written == replica.applied && !node.engine.isCheckpointing)
    }

    @Test(arguments: [false, true])
    func `a stop writes a final checkpoint, unless the disk is full`(isFull: Bool) throws {
        let (node, replica) = try node(changing: 10, isReporting: true, ticks: false)
        node.turn { $0.diskReported(isFull: isFull) }
        node.turn { $0.handOver() }
        for _ in 0..<3 { node.turn(after: .milliseconds(50)) { $0.tick() } }
        #expect((replica.checkpoints.written == .zero) == isFull && !node.engine.isCheckpointing)
    }

    @Test(arguments: [(100, true), (1_100, false)])
    func `a small checkpoint is written with its batch, as is any for a shell that reports nothing`(
        count: Int, isReporting: Bool
    ) throws {
        let (_, replica) = try node(changing: count, isReporting: isReporting)
        #expect(replica.checkpoints.written == replica.applied)
    }
}
