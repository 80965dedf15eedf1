import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

@Suite(.queued, .endsIfHung) struct TombstoneTests {
    private func command(to id: String, key: String) -> CommandRequest {
        .increment(id, by: 1, .key(key))
    }

    private var settings: ShardSettings {
        var settings = ShardSettings()
        settings.cleanEntitiesMax = 1
        (settings.memory.keysMin, settings.memory.keysPerBucket, settings.memory.keysFor) = (8, 2, .zero)
        return settings
    }

    @Test func `tombstones leave memory with their checkpoint, and come back with their entities`() throws {
        var leader = try Leader(settings: settings)
        for id in ["a", "b", "c"] {
            _ = try leader.run(command(to: id, key: "old"))
            try leader.erase(id)
            try leader.commit()
        }
        #expect(leader.replica.machine.tombstones.memoryBytes > 0)
        try leader.replica.checkpoint()
        #expect(leader.replica.machine.tombstones.memoryBytes == 0 && leader.replica.machine.entities.count == 1)
        #expect(try leader.send(command(to: "a", key: "old")).code == .erased)
        #expect(try leader.run(command(to: "b", key: "new"))?.revision == 3)
    }

    @Test func `a checkpoint has the times of erasures`() throws {
        var leader = try Leader()
        _ = try leader.run(command(to: "a", key: "old"))
        try leader.erase("a")
        try leader.commit()
        let time = try #require(leader.replica.erasures.erased.first?.time)
        _ = leader.replica.machine.beginCheckpoint()
        let bytes = try #require(try leader.replica.finishCheckpoint()).encoded()
        #expect(try ShardCheckpoint(encoded: bytes).tombstones.map(\.time) == [time])
        #expect(leader.replica.erasures.erased.map(\.time) == [time])
    }

    @Test func `a new leader knows the erased keys of an id that had no events when it was erased`() throws {
        var leader = try Leader()
        var follower = try Replica()
        var refused = command(to: "a", key: "old")
        refused.expectedRevision = 7
        _ = try leader.run(refused)
        try leader.erase("a")
        try leader.commit()
        try follower.follow(leader.log)
        try follower.checkpoint()
        #expect(try leader.run(command(to: "a", key: "new"))?.revision == 1)
        try follower.follow(leader.log)
        #expect(try follower.submit(command(to: "a", key: "old")).code == .erased)
    }

    /// The leader writes no checkpoint, so it has all tombstones in memory, and serves as the model.
    @Test(arguments: UInt64(1)...12) func `checkpoints, evictions and restarts change no tombstone`(seed: UInt64) throws
    {
        var random = RandomGenerator(seed: seed)
        var roomy = settings
        roomy.cleanEntitiesMax = 100
        var leader = try Leader(settings: roomy)
        var follower = try Replica(settings: settings)
        try follower.follow(leader.log)
        for step in 0..<120 {
            let id = "\(random.next() % 4)"
            switch random.next() % 8 {
            case 0, 1: _ = try leader.run(command(to: id, key: "\(step)"))
            case 2, 3: try leader.erase(id, key: "\(step)")
            case 4: _ = follower.machine.beginCheckpoint()
            case 5: _ = try follower.finishCheckpoint()
            case 6: if step.isMultiple(of: 3) { try follower.restart() }
            default:
                #expect(try follower.state(id) == leader.replica.state(id))
                #expect(
                    follower.machine.tombstone(of: Array(id.utf8))
                        == leader.replica.machine.tombstone(of: Array(id.utf8)))
            }
            try leader.commit()
            try follower.follow(leader.log)
            try #require(follower.erasures == leader.replica.erasures)
            #expect(
                follower.journal.tombstones.count
                    == (ShardCheckpoint.rowCounts(in: follower.journal.meta).tombstones ?? 0))
        }
    }
}
