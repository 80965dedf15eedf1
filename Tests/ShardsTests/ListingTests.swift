import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

/// The entities that a list takes from memory, in addition to the newest checkpoint.
@Suite(.queued) struct ListingTests {
    private func changed(_ replica: Replica) -> [String]? {
        replica.machine.changedEntities { _ in true }.map { rows in
            Set(rows.map { "\(String(decoding: $0.entity, as: UTF8.self)) \($0.revision)" }).sorted()
        }
    }

    @Test func `the changed entities are those committed since the checkpoint, also while the next is written`() throws
    {
        var leader = try Leader()
        _ = try leader.run(.increment("a", by: 1))
        _ = try leader.run(.increment("b", by: 1))
        #expect(changed(leader.replica) == ["a 1", "b 1"])
        try leader.send(.increment("c", by: 1))
        #expect(changed(leader.replica) == ["a 1", "b 1"], "what is proposed may still be lost")
        try leader.commit()
        _ = leader.replica.machine.beginCheckpoint()
        _ = try leader.run(.increment("b", by: 1))
        #expect(changed(leader.replica) == ["a 1", "b 2", "c 1"])
        _ = try leader.replica.finishCheckpoint()
        #expect(changed(leader.replica) == ["b 2"])
        #expect(leader.replica.machine.changedEntities { $0 == [97] }?.isEmpty == true)
    }

    @Test func `an erased entity that is not in memory is hidden until the checkpoint has removed it`() throws {
        var leader = try Leader()
        _ = try leader.run(.increment("a", by: 1))
        try leader.replica.checkpoint()
        try leader.replica.restart()
        var follower = leader.replica
        try leader.erase("a")
        try leader.commit()
        try follower.follow(leader.log)
        func isHidden(_ id: UInt8, at revision: UInt64) -> Bool {
            follower.machine.staleStates.isErased(
                EntityRow(entity: [id], stored: StoredState(revision: revision, state: Array("{}".utf8))))
        }
        #expect(changed(follower) == [], "memory does not hide the journal's row")
        #expect(isHidden(97, at: 1) && !isHidden(97, at: 3) && !isHidden(98, at: 1))
        let begun = follower.machine.beginCheckpoint()
        #expect(isHidden(97, at: 1))
        _ = follower.machine.makeCheckpoint()
        #expect(isHidden(97, at: 1))
        follower.machine.checkpointWritten(try #require(begun))
        #expect(!isHidden(97, at: 1))
    }

    @Test func `a listed state of an earlier version is marked as such`() throws {
        struct Second: Entity {
            static let kind = "counter"
            static let commands: Commands<Self> = [:]
            static let version: UInt32 = 2
            func apply(_: Never) {}
        }
        var runtime = KindRuntime(Second.self)
        let form = KindForm(version: 2, members: [:])
        runtime.form = form
        let machine = try Replica(runtime).machine
        // After an early activation, states have the id of their form until that is recorded.
        let found = [1, machine.codeID, form.id].map {
            machine.staleStates.isOfOtherCode(StoredState(revision: 1, state: Array("{}".utf8), version: $0))
        }
        #expect(found == [true, false, false])
    }

    @Test func `states that a follower never had are loaded first`() throws {
        var leader = try Leader()
        _ = try leader.run(.increment("a", by: 1))
        try leader.replica.checkpoint()
        try leader.replica.restart()
        var follower = leader.replica
        _ = try leader.run(.increment("a", by: 1))
        try follower.follow(leader.log)
        #expect(changed(follower) == nil)
        let loads = follower.machine.loadsForListing(limit: 10) { _ in true }
        #expect(loads.map(\.entity) == [[97]])
        for load in loads { try follower.machine.loaded(load, follower.journal.answer(load)) }
        #expect(changed(follower) == ["a 2"] && follower.machine.loadsForListing(limit: 10) { _ in true }.isEmpty)
    }
}
