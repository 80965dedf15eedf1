import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

/// How a shard handles a command that may have crashed its last owner (hazard trapping-code).
@Suite(.queued) struct TrialTests {
    private func afterLoss(_ id: RequestID?) -> CommandRequest {
        var command = CommandRequest.increment(by: 10, id)
        command.attempt = .afterLoss
        return command
    }

    @Test func `a command whose owner was lost gets a trial before it is decided`() throws {
        var leader = try Leader()
        #expect(try leader.send(afterLoss(.request(1))) == .mustBeTried)
        #expect(try leader.run(afterLoss(.request(1)), trial: .survived)?.outcome.text == "10")
    }

    @Test func `a command that was lost on its way, or is new, gets no trial`() throws {
        var leader = try Leader()
        #expect(try leader.send(.increment(by: 1, .request(1))).isProposal)
        #expect(try leader.send(.increment(by: 1, .request(2), isRetry: true)).isProposal)
    }

    @Test func `a command that an earlier owner recorded is answered without a trial`() throws {
        var leader = try Leader()
        let first = try #require(try leader.run(.increment(by: 10, .request(1))))
        #expect(try leader.send(afterLoss(.request(1))) == .done(first))
    }

    @Test func `a state that crashes the process that loads it quarantines its entity unread, and the shard goes on`()
        throws
    {
        var machine = try ShardMachine(
            runtime: KindRuntime(Counter.self), settings: ShardSettings(),
            restored: RestoredShard(
                index: LogIndex(9), term: Term(1), checksum: 0, sessions: [], forgottenOpened: .min,
                keysForgottenThrough: .zero, meta: []))
        let entity = Array("a".utf8)
        let load = try #require(machine.loadBeforeRead(of: entity, on: .committed))
        let stored = StoredState(revision: 3, state: Array(#"{"balance":7}"#.utf8))
        machine.dryRun(load, LoadResult(state: stored))
        #expect(machine.loadBeforeRead(of: entity, on: .committed) == load, "a rehearsal changes nothing")
        try machine.loaded(load, LoadResult(state: stored), isFatal: true)
        guard case .reject(let failure) = machine.askState(entity: entity, on: .committed) else {
            Issue.record("it is not quarantined")
            return
        }
        #expect(failure.code == .quarantined)
    }

    @Test(arguments: [RequestID.request(1), .key("k")])
    func `a fatal command is refused, and the refusal is what every later attempt gets`(id: RequestID) throws {
        var leader = try Leader()
        let reply = try #require(
            try leader.run(afterLoss(id), trial: .fatal), "the refusal of a fatal command was not recorded")
        #expect(reply.outcome.isFatal)
        #expect(reply.revision == 0)
        #expect(try leader.send(afterLoss(id)) == .done(reply))
        #expect(try leader.send(.increment(by: 10, id)) == .done(reply))
    }
}
