import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

@Suite(.queued) struct ShardAgeTests {
    static let settings = {
        var settings = ShardSettings()
        settings.memory.keysPerBucket = 4
        settings.memory.keysMin = 8
        settings.memory.keysFor = .seconds(600)
        return settings
    }()

    static func key(_ number: Int) -> RequestID { .key("k\(number)") }

    /// Otherwise, if one owner's clock is minutes ahead, a retry under the next owner takes effect again.
    @Test func `a step of the wall clock does not expire keys`() throws {
        var leader = try Leader(settings: Self.settings)
        let hours: [Int64] = [0, 11 * 60_000, 24 * 3_600_000, .max, .min, 0]
        for number in 0..<40 {
            let wall = WallTime(milliseconds: hours[number % hours.count])
            _ = try leader.run(.increment(by: 1, Self.key(number)), wall: wall, at: .zero + .seconds(Int64(number)))
        }
        for number in 0..<40 {
            guard case .done = try leader.send(.increment(by: 1, Self.key(number)), at: .zero + .seconds(60)) else {
                throw Unexpected("key \(number) is forgotten after a minute")
            }
        }
    }

    @Test func `a shard's age continues from the log under its next owner`() throws {
        var leader = try Leader(settings: Self.settings)
        _ = try leader.run(.increment(by: 1), at: .zero + .seconds(1_000))
        _ = try leader.run(.increment(by: 1), at: .zero + .seconds(1_300))
        var next = try Replica(settings: Self.settings)
        try next.follow(leader.log)
        #expect(next.machine.clock.age == ShardAge(milliseconds: 300_000))
        // Its own clock counts from its own start.
        guard case .propose(let first) = try next.submit(.increment(by: 1), at: .zero + .seconds(5)) else {
            throw Unexpected("no proposal")
        }
        #expect(try EntryRecord(encoded: first.payload).details?.age == ShardAge(milliseconds: 300_000))
        guard case .propose(let later) = try next.submit(.increment(by: 1), at: .zero + .seconds(7)) else {
            throw Unexpected("no proposal")
        }
        #expect(try EntryRecord(encoded: later.payload).details?.age == ShardAge(milliseconds: 302_000))
    }

    /// Otherwise a shard that has reached its limit of keys refuses all commands with keys forever, as only new entries
    /// make it forget old keys.
    @Test func `a shard that is full of keys writes an entry to expire them as soon as some are due`() throws {
        var settings = Self.settings
        settings.keysMax = 12
        var leader = try Leader(settings: settings)
        for number in 0..<12 { _ = try leader.run(.increment(by: 1, Self.key(number)), at: .zero) }

        func refusal(after seconds: Int64) throws -> Int64? {
            guard
                case .reject(let failure) = try leader.send(
                    .increment(by: 1, .key("new")), at: .zero + .seconds(seconds))
            else { return nil }
            return failure.retryAfterMilliseconds
        }
        func agingRecord(after seconds: Int64) -> [UInt8]? {
            leader.replica.machine.agingRecord(
                wall: .zero, at: .zero + .seconds(seconds), salt: .zero)
        }
        #expect(try refusal(after: 100) == 500_000)
        #expect(agingRecord(after: 100) == nil)
        #expect(try refusal(after: 600) == 50)
        let record = try #require(agingRecord(after: 600))
        #expect(agingRecord(after: 600) == nil, "once is enough")
        leader.log.append(.record, record)
        try leader.commit()
        #expect(leader.replica.machine.keyCount(of: .chosen) == 8)
        #expect(try refusal(after: 600) == nil)
    }

    @Test func `keys recorded before shards had an age get a full window from the first entry with one`()
        throws
    {
        var leader = try Leader(settings: Self.settings)
        func old(_ number: Int, wall: Int64) throws {
            let command = CommandRequest.increment(by: 1, Self.key(number))
            let record = EntryRecord(
                entity: command.entity, firstRevision: UInt64(number + 1),
                events: Array(#"[{"incremented":{"by":1}}]"#.utf8),
                request: command.request, fingerprint: 1, reply: Array("\(number + 1)".utf8),
                recordedAt: WallTime(milliseconds: wall))
            _ = leader.log.append(.record, record.encoded())
            try leader.commit()
        }
        // One clock was far ahead, which must not make later keys stay forever.
        for number in 0..<12 { try old(number, wall: number == 3 ? .max : 1_700_000_000_000) }
        _ = try leader.run(.increment(by: 1), at: .zero)
        _ = try leader.run(.increment(by: 1), at: .zero + .seconds(599))
        #expect(leader.replica.machine.keyCount(of: .chosen) == 12)
        _ = try leader.run(.increment(by: 1), at: .zero + .seconds(600))
        #expect(leader.replica.machine.keyCount(of: .chosen) == 8)
        let image = try leader.replica.image()
        var follower = try Replica(settings: Self.settings)
        try follower.follow(leader.log)
        #expect(try follower.image() == image)
    }
}
