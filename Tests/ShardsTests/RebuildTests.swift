import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

/// A stored state that this program cannot read is rebuilt from its events.
@Suite(.queued) struct RebuildTests {
    private static let events = StoredState(
        events: [EventRun(Array(#"[{"incremented":{"by":2}},{"incremented":{"by":3}}]"#.utf8), of: 1)],
        insteadOf: StoredState(revision: 2, state: Array("{}".utf8)))

    /// A counter with two events and a state from another version, up to the request for its events.
    private func asked() throws -> (Replica, LoadRequest) {
        var leader = try Leader()
        _ = try leader.run(.increment(by: 2))
        _ = try leader.run(.increment(by: 3))
        try leader.replica.checkpoint()
        var replica = leader.replica
        try replica.restart()
        guard case .needs(let first) = ask(&replica) else { throw Unexpected("nothing is to be loaded") }
        try replica.machine.loaded(first, LoadResult(state: StoredState(revision: 2, state: Array("{}".utf8))))
        guard case .needs(let second) = ask(&replica) else { throw Unexpected("its events are not asked for") }
        return (replica, second)
    }

    private func ask(_ replica: inout Replica) -> Reading {
        replica.machine.ask(entity: Array("alice".utf8), query: "balance", payload: [], on: .newest)
    }

    @Test func `an unreadable state is rebuilt from events`() throws {
        var (replica, request) = try asked()
        #expect(request.isRebuild)
        try replica.machine.loaded(request, LoadResult(state: Self.events))
        #expect(ask(&replica).json == "5")
    }

    @Test func `events that crash a process are not applied`() throws {
        var (replica, request) = try asked()
        try replica.machine.loaded(request, LoadResult(state: Self.events), isFatal: true)
        #expect(ask(&replica).code == .quarantined)
    }

    private static func part(_ events: String) -> StoredState {
        StoredState(
            events: [EventRun(Array(events.utf8), of: 1)], insteadOf: StoredState(revision: 2, state: Array("{}".utf8)))
    }

    @Test func `a rebuild that another load finishes does not begin again`() throws {
        var (replica, request) = try asked()
        try replica.machine.loaded(request, LoadResult(state: Self.part(#"[{"incremented":{"by":2}}]"#), isPart: true))
        guard case .needs(let next) = ask(&replica) else { throw Unexpected("the rest is not asked for") }
        // The engine asks for the next part in this way while an operator waits.
        replica.machine.rebuild(next.entity)
        try replica.machine.loaded(next, LoadResult(state: Self.part(#"[{"incremented":{"by":3}}]"#)))
        #expect(!replica.machine.isRebuilding(next.entity))
        #expect(ask(&replica).json == "5")
    }

    @Test func `a long history is read in parts, each once`() throws {
        var (replica, request) = try asked()
        let first = LoadResult(state: Self.part(#"[{"incremented":{"by":2}}]"#), isPart: true)
        try replica.machine.loaded(request, first)
        guard case .needs(let next) = ask(&replica) else { throw Unexpected("the rest is not asked for") }
        #expect(next.isRebuild && next.origin == 1)
        // Another request had asked for the same events.
        try replica.machine.loaded(request, first)
        try replica.machine.loaded(next, LoadResult(state: Self.part(#"[{"incremented":{"by":3}}]"#)))
        #expect(ask(&replica).json == "5")
        #expect(replica.machine.partlyRebuilt.isEmpty)
    }

    @Test func `a part that crashes a process is not applied, nor are later parts`() throws {
        var (replica, request) = try asked()
        try replica.machine.loaded(
            request, LoadResult(state: Self.part(#"[{"incremented":{"by":2}}]"#), isPart: true), isFatal: true)
        guard case .needs(let next) = ask(&replica) else { throw Unexpected("the rest is not asked for") }
        try replica.machine.loaded(next, LoadResult(state: Self.part(#"[{"incremented":{"by":3}}]"#)))
        #expect(ask(&replica).code == .quarantined)
        #expect(replica.machine.newestRevision(of: Array("alice".utf8)) == 2)
    }

    @Test func `a program without the kind keeps replicating, and serves it again once the kind returns`() throws {
        var leader = try Leader()
        _ = try leader.run(.increment(by: 2))
        var replica = try Replica(KindRuntime(absent: Counter.kind))
        try replica.follow(leader.log)
        _ = try leader.run(.increment(by: 3))
        try replica.follow(leader.log)
        var late = replica
        late.machine.begin(KindRuntime(Counter.self))
        #expect(try late.ask("alice").json == "5", "its events are in memory")

        // Events can leave memory to make room, as the journal has them.
        let row = try #require(try replica.checkpoint()?.entities.first)
        #expect(row.stored() == StoredState(revision: 2, state: StoredState.lost, version: 0))
        try replica.restart(KindRuntime(Counter.self))
        guard case .needs(let first) = ask(&replica) else { throw Unexpected("nothing is to be loaded") }
        try replica.machine.loaded(first, replica.journal.answer(first))
        guard case .needs(let events) = ask(&replica) else { throw Unexpected("its events are not asked for") }
        try replica.machine.loaded(events, LoadResult(state: Self.events))
        #expect(ask(&replica).json == "5")
    }

    @Test func `a readable state is rebuilt once the journal has it, and includes events that arrive meanwhile`()
        throws
    {
        var leader = try Leader()
        _ = try leader.run(.increment(by: 2))
        _ = try leader.run(.increment(by: 3))
        var follower = try Replica()
        try follower.follow(leader.log)
        let alice = Array("alice".utf8)
        follower.machine.rebuild(alice)
        #expect(follower.machine.loadsForRebuilds(limit: 9).isEmpty)
        #expect(follower.machine.wantsCheckpoint)
        guard case .reject(let failure) = ask(&follower) else { throw Unexpected("somebody is answered meanwhile") }
        #expect(failure.code == .overloaded)

        #expect(follower.machine.beginCheckpoint() != nil)
        _ = try leader.run(.increment(by: 4))
        try follower.follow(leader.log)
        // The answer to an earlier request arrives too early.
        try follower.machine.loaded(follower.machine.load(of: alice), LoadResult())
        #expect(follower.machine.loadsForRebuilds(limit: 9).isEmpty)
        _ = try follower.finishCheckpoint()
        let loads = follower.machine.loadsForRebuilds(limit: 9)
        #expect(loads.count == 1 && loads[0].isRebuild)
        try follower.machine.loaded(loads[0], LoadResult(state: Self.events))
        #expect(!follower.machine.isRebuilding(alice))
        #expect(ask(&follower).json == "9")
        #expect(try follower.image().entities[alice]?.revision == 3)
    }

    @Test func `a quarantined state is not served until other code takes over, or an operator releases it`()
        throws
    {
        var leader = try Leader()
        _ = try leader.run(.increment(by: 2))
        for end in [Action.release("alice"), nil] {
            leader.replica.machine.note(.quarantine("alice"))
            try commitNotes(of: &leader)
            guard case .reject(let failure) = try leader.send(.increment(by: 1)) else {
                throw Unexpected("a command is taken")
            }
            #expect(failure.code == .quarantined)
            // A restart remembers this, and so does a replica that starts from a checkpoint.
            try leader.replica.checkpoint()
            #expect(
                try ShardMachine(
                    runtime: leader.replica.runtime, settings: leader.replica.settings,
                    restored: leader.replica.journal.restored
                ).quarantines == [Array("alice".utf8)])
            if let end {
                leader.replica.machine.note(end)
                try commitNotes(of: &leader)
            } else {
                let payload = leader.replica.machine.payload(
                    of: .activation(version: 2), wall: .zero, at: .zero, salt: .zero)
                leader.log.append(.record, payload)
                try leader.commit()
            }
            #expect(try leader.replica.ask("alice").json == "2")
        }
    }

    private func commitNotes(of leader: inout Leader) throws {
        let payload = leader.replica.machine.noteRecord(wall: .zero, at: .zero, salt: .zero)
        leader.log.append(.record, try #require(payload))
        leader.replica.machine.notesRecorded()
        try leader.commit()
    }
}
