import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

@Suite("Places of sessions", .queued)
struct SessionEpochTests {

    private func begin(
        _ leader: inout Leader, _ client: UInt64, at epoch: Int64, wall: Int64 = 1_000
    ) -> Submission {
        leader.replica.machine.submit(
            .increment(by: 1, .request(1, of: client, opened: epoch)), wall: WallTime(milliseconds: wall))
    }

    @Test(
        "a session begins only at an epoch that the shard has issued",
        arguments: [2, 1_700_000_000_000, .max - 1, .max, .min] as [Int64])
    func strange(epoch: Int64) throws {
        var leader = try Leader()
        _ = try leader.run(.increment(by: 1, .request(1, of: 1)))
        #expect(leader.replica.machine.nextSessionEpoch == 1)
        #expect(begin(&leader, 2, at: epoch).code == .sessionExpired)
        // A known session does not allow a later one of its client.
        #expect(begin(&leader, 1, at: epoch).code == .sessionExpired)
        #expect(begin(&leader, 2, at: 0).isProposal)
        #expect(begin(&leader, 2, at: 1).isProposal)
    }

    @Test("an expired client continues in a newer epoch, at each replica and after each restart")
    func next() throws {
        var leader = try Leader(settings: SessionTests.settings { $0.memory.sessionsMax = 1 })
        for client in 1...5 as ClosedRange<UInt64> {
            let epoch = leader.replica.machine.nextSessionEpoch
            #expect(epoch == Int64(client) - 1)
            _ = try leader.run(.increment(by: 1, .request(1, of: client, opened: epoch)))
            if client > 1 { #expect(begin(&leader, 9, at: epoch - 1).code == .sessionExpired) }
            try leader.replica.checkpoint()
            try leader.replica.restart()
            #expect(leader.replica.machine.nextSessionEpoch == epoch + 1)
        }
    }

    @Test("a client's clock cannot set the epoch")
    func clocks() throws {
        var leader = try Leader()
        let (now, hour): (Int64, Int64) = (1_700_000_000_000, 3_600_000)
        #expect(begin(&leader, 1, at: now + 25 * hour, wall: now).code == .sessionExpired)
        #expect(begin(&leader, 1, at: .max, wall: now).code == .sessionExpired)
        #expect(begin(&leader, 1, at: .max, wall: .max).code == .sessionExpired)
        #expect(begin(&leader, 1, at: now, wall: now).code == .sessionExpired)
    }

    @Test("a shard at the maximum epoch reports an error instead of overflowing")
    func last() throws {
        let table = SessionTable(settings: ShardSettings(), restored: [], forgottenOpened: .max)
        #expect(table.nextEpoch == .max)
        #expect(SessionTable(settings: ShardSettings(), restored: [], forgottenOpened: .min).nextEpoch == 0)
    }
}
