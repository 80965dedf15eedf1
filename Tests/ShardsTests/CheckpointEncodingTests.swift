import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

@Suite("Checkpoints as bytes", .queued)
struct CheckpointEncodingTests {
    /// A checkpoint with everything: a healthy and a quarantined entity, a reply and a refusal, with a session and with
    /// a key, and a forgotten session.
    private static func sample() throws -> ShardCheckpoint {
        var leader = try Leader(settings: SessionTests.settings { $0.memory.sessionsMax = 1 })
        _ = try leader.run(.increment("alice", by: .max, .request(1, of: 1, opened: 0)))
        _ = try leader.run(.increment("alice", by: 1, .request(1, of: 2, opened: 1), isRetry: true))
        _ = try leader.run(.increment("bob", by: 3, .request(2, of: 2, opened: 1)))
        _ = try leader.run(.increment("bob", by: 4, .key("ä")))
        _ = leader.replica.machine.beginCheckpoint()
        var checkpoint = try leader.replica.made()
        checkpoint.entities.append(
            EntityRow(
                entity: [0x71],
                stored: StoredState(revision: 4, state: Array("{}".utf8), unapplied: Array("[1]".utf8))))
        return checkpoint
    }

    @Test("a checkpoint survives a round trip")
    func roundTrip() throws {
        let sample = try Self.sample()
        #expect(sample.sessionsRemoved == [1])
        #expect(sample.sessions.first?.replies.count == 2)
        let copy = try ShardCheckpoint(encoded: sample.encoded())
        var left = FakeJournal()
        left.write(sample)
        var right = FakeJournal()
        right.write(copy)
        #expect(left == right)
        #expect(copy.sessionsRemoved == sample.sessionsRemoved)
        #expect(copy.encoded() == sample.encoded())
    }

    @Test("a checkpoint that is truncated, too long or of another version is refused")
    func truncated() throws {
        let bytes = try Self.sample().encoded()
        for count in 0..<bytes.count {
            #expect(throws: MalformedBytes.self) { try ShardCheckpoint(encoded: Array(bytes[..<count])) }
        }
        #expect(throws: MalformedBytes.self) { try ShardCheckpoint(encoded: bytes + [0]) }
        #expect(throws: MalformedBytes.self) { try ShardCheckpoint(encoded: [6] + bytes.dropFirst()) }
    }

    @Test("no damage to a checkpoint causes a trap")
    func damaged() throws {
        let bytes = try Self.sample().encoded()
        var random = RandomGenerator(seed: 11)
        for _ in 0..<5_000 {
            var damaged = bytes
            for _ in 0..<Int.random(in: 1...3, using: &random) {
                damaged[Int.random(in: 0..<damaged.count, using: &random)] = UInt8.random(in: 0...255, using: &random)
            }
            _ = try? ShardCheckpoint(encoded: damaged)
        }
    }
}
