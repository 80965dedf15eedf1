import HoldfastEntities
import HoldfastNode
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastGateway

@Suite(.queued) struct QuotaTests {
    @Test(arguments: Quota.Share.allCases)
    func `a full share leaves the others free`(full: Quota.Share) {
        var quota = Quota(requestsMax: 2, streamsMax: 3)
        let all = Quota.Slot(share: full, count: quota.limit(full))
        #expect(quota.acquire(all) == nil)
        for share in Quota.Share.allCases {
            #expect(quota.acquire(Quota.Slot(share: share)) == (share == full ? .shareIsFull : nil))
        }
        quota.release(all)
        #expect(quota.used(full) == 0)
    }

    @Test(arguments: [0, 1])
    func `a stuck shard cannot take the slots of other shards`(count: Int) {
        var quota = Quota(requestsMax: 20, streamsMax: 0)
        let stuck = Quota.Slot(share: .requests, count: count, shard: 0)
        let sound = Quota.Slot(share: .requests, count: count, shard: 5)
        let refusals = (0..<18).map { _ in quota.acquire(stuck) }
        #expect(refusals == Array(repeating: nil, count: 16) + [.shardIsFull, .shardIsFull])
        for _ in 0..<40 {
            #expect(quota.acquire(sound) == nil)
            quota.release(sound)
        }
        quota.release(stuck)
        #expect(quota.acquire(stuck) == nil)
    }

    @Test func `requests are not limited by shard until a look-up of their kind succeeds`() async throws {
        let lookUps = Atomic(0)
        let backend = ScriptedBackend { _ in
            lookUps.add(1, ordering: .relaxed)
            return .document([])
        }
        var configuration = GatewayConfiguration(address: "127.0.0.1:0")
        configuration.requestsMax = 1
        let admission = Admission(configuration, backend)
        let end = ContinuousClock.now + hangLimit
        while lookUps.load(ordering: .relaxed) < 2, ContinuousClock.now < end {
            #expect(try admission.acquire(.requests, count: 0, inShardOf: "cart", [97], for: .small).shard == nil)
            try await Task.sleep(for: .milliseconds(1))
        }
        #expect(lookUps.load(ordering: .relaxed) >= 2)
    }
}
