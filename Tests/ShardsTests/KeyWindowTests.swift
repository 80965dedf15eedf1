import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

@Suite(.queued) struct KeyWindowTests {
    private static let settings = {
        var settings = ShardSettings()
        (settings.memory.keysMin, settings.memory.keysPerBucket, settings.cachedKeysMax) = (1, 1, 1)
        return settings
    }()

    private func days(_ count: Int64) -> Instant { .zero + .seconds(count * 86_400) }

    private func set(days count: Int64, on leader: inout Leader, at instant: Instant) throws {
        let payload = leader.replica.machine.keyRecord(
            .rememberKeys(milliseconds: count * 86_400_000), version: 1, wall: .zero, at: instant, salt: .zero)
        leader.log.append(.record, try #require(payload))
        try leader.commit()
    }

    private func knows(_ key: String, _ leader: Leader) throws -> Bool {
        var copy = leader
        return try !copy.send(.increment(by: 1, .key(key))).isProposal
    }

    @Test func `a key lasts as long as the log says, on every replica and across restarts`() throws {
        var (leader, follower) = (try Leader(settings: Self.settings), try Replica(settings: Self.settings))
        try set(days: 35, on: &leader, at: days(0))
        for day in [0, 1, 34] as [Int64] { _ = try leader.run(.increment(by: 1, .key("day \(day)")), at: days(day)) }
        try follower.follow(leader.log)
        try follower.checkpoint()
        try follower.restart()
        #expect(try knows("day 0", leader))
        _ = try leader.run(.increment(by: 1, .key("day 35")), at: days(35))
        #expect(try !knows("day 0", leader) && knows("day 1", leader))
        try set(days: 2, on: &leader, at: days(35))
        #expect(try !knows("day 1", leader) && knows("day 34", leader))
        try set(days: 100, on: &leader, at: days(35))
        _ = try leader.run(.increment(by: 1, .key("day 99")), at: days(99))
        #expect(try !knows("day 1", leader) && knows("day 34", leader))
        try follower.follow(leader.log)
        #expect(try leader.replica.image() == follower.image())
    }

    @Test func `a new key needs no read, also after a restart, unless the journal has keys that are not listed`() throws
    {
        var leader = try Leader()
        _ = try leader.run(.increment(by: 1, .key("old")))
        try leader.replica.checkpoint()
        func loads(of key: String, _ change: (inout KeyIndex) -> Void = { _ in }) throws -> (Int, isNew: Bool) {
            var (copy, restored) = (leader, leader.replica.journal.restored)
            var index = try #require(restored.keyIndex.take())
            change(&index.chosen)
            restored.keyIndex = RestoredKeyIndex(index)
            copy.replica.machine = try ShardMachine(
                runtime: copy.replica.runtime, settings: .init(), restored: restored)
            _ = try copy.replica.ask("alice")
            copy.replica.journal.loads = 0
            let isNew = try copy.send(.increment(by: 1, .key(key))).isProposal
            return (copy.replica.journal.loads, isNew)
        }
        #expect(try loads(of: "new") == (0, true))
        #expect(try loads(of: "old") == (1, false))
        #expect(try loads(of: "new") { $0.unlistedThrough = LogIndex(2) } == (1, true))
        let collision = KeyIndex.hash(entity: Array("alice".utf8), key: Array("new".utf8))
        #expect(try loads(of: "new") { $0.insert(collision, at: LogIndex(2)) } == (1, true))
    }

    @Test func `a machine that gets no index asks the journal`() throws {
        var leader = try Leader()
        let first = try #require(try leader.run(.increment(by: 1, .key("old"))))
        try leader.replica.checkpoint()
        var restored = leader.replica.journal.restored
        restored.keyIndex = RestoredKeyIndex()
        leader.replica.machine = try ShardMachine(
            runtime: leader.replica.runtime, settings: .init(), restored: restored)
        #expect(try leader.send(.increment(by: 1, .key("old"))) == .done(first))
    }

    @Test func `a full shard answers a retry whose key is only in the journal`() throws {
        var settings = Self.settings
        settings.keysMax = 1
        var leader = try Leader(settings: settings)
        let first = try #require(try leader.run(.increment(by: 1, .key("a"))))
        try leader.replica.checkpoint()
        try leader.replica.restart()
        #expect(try leader.send(.increment(by: 1, .key("b"))).code == .keysFull)
        #expect(try leader.send(.increment(by: 1, .key("a"))) == .done(first))
    }

    @Test func `an answer from before an erasure is not shown, even if the erasure does not list its key`() throws {
        var leader = try Leader()
        _ = try leader.run(.increment(by: 1, .key("a")))
        try leader.replica.checkpoint()
        // The erasure's traces come from this log.
        leader.log.entries[1] = Entry(following: 0, term: Term(1), index: LogIndex(2), type: .empty, payload: [])
        #expect(try leader.erase("alice") == nil)
        try leader.commit()
        #expect(leader.replica.erasures.erased.map(\.keys) == [[]])
        #expect(try leader.send(.increment(by: 1, .key("a"))).code == .erased)
    }
}
