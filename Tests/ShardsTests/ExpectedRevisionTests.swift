import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

/// Commands that require a certain revision of the entity.
@Suite(.queued) struct ExpectedRevisionTests {
    private func increment(by amount: Int64, at revision: UInt64, _ request: RequestID? = nil, isRetry: Bool = false)
        -> CommandRequest
    {
        var command = CommandRequest.increment(by: amount, request, isRetry: isRetry)
        command.expectedRevision = revision
        return command
    }

    @Test func `a command takes effect at the revision that it expects, and at no other`() throws {
        var leader = try Leader()
        _ = try leader.run(increment(by: 10, at: 0))
        #expect(try leader.replica.ask("alice").json == "10")
        for revision in [UInt64(0), 2, .max] {
            guard case .answer(let answer, _) = try leader.send(increment(by: 1, at: revision)) else {
                Issue.record("expected \(revision), which it is not at")
                continue
            }
            #expect(answer.outcome.isMismatch && answer.revision == 1, "\(answer)")
        }
        _ = try leader.run(increment(by: 1, at: 1))
        #expect(try leader.replica.ask("alice").json == "11")
    }

    @Test func `the expected revision includes proposals that are not committed yet`() throws {
        var leader = try Leader()
        try leader.send(.increment(by: 10))
        guard case .answer(let answer, let after) = try leader.send(increment(by: 1, at: 0)) else {
            Issue.record("the entity is at revision 1 already")
            return
        }
        #expect(answer.outcome.isMismatch && after == LogIndex(2), "it may be told only once that has committed")
    }

    @Test(
        "a retry of a command that took effect gets its answer, whatever the revision is now",
        arguments: [RequestID.request(1), .key("k")])
    func retried(_ id: RequestID) throws {
        var leader = try Leader()
        let first = try #require(try leader.run(increment(by: 10, at: 0, id)))
        _ = try leader.run(.increment(by: 1))
        #expect(try leader.send(increment(by: 10, at: 0, id, isRetry: true)) == .done(first))
        try leader.replica.restart()
        try leader.replica.follow(leader.log)
        #expect(try leader.send(increment(by: 10, at: 0, id, isRetry: true)) == .done(first))
    }

    @Test func `a mismatch is recorded if a duplicate may arrive, so that none takes effect later`()
        throws
    {
        for (id, isRetry) in [(RequestID.key("k"), false), (.key("l"), true), (.request(1), true)] {
            var leader = try Leader()
            let told = try #require(try leader.run(increment(by: 10, at: 1, id, isRetry: isRetry)))
            #expect(told.outcome.isMismatch && told.revision == 0)
            _ = try leader.run(.increment(by: 1))
            // Now the entity has the revision that the late copy expects.
            #expect(try leader.send(increment(by: 10, at: 1, id)) == .done(told), "\(id)")
            #expect(try leader.replica.ask("alice").json == "1")
            // The same on a replica that only knows the log.
            var next = leader
            next.replica = try Replica()
            try next.replica.follow(leader.log)
            #expect(try next.send(increment(by: 10, at: 1, id)) == .done(told), "\(id)")
        }
    }

    @Test func `a command that expects another revision is not tried, and a refusal is no mismatch`() throws {
        var leader = try Leader()
        var suspect = increment(by: 1, at: 7)
        suspect.attempt = .afterLoss
        guard case .answer(let answer, _) = try leader.send(suspect) else {
            Issue.record("the entity's code is not asked")
            return
        }
        #expect(answer.outcome.isMismatch)
        _ = try leader.run(.increment(by: .max))
        guard case .answer(let refused, _) = try leader.send(increment(by: 1, at: 1)) else {
            Issue.record("the sum does not fit")
            return
        }
        #expect(refused.outcome.isRefusal && !refused.outcome.isMismatch)
    }
}
