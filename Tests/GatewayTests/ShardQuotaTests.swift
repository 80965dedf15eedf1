import HoldfastEntities
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastGateway

@Suite(.queued) struct ShardQuotaTests {
    private final class Count: Sendable { let value = Mutex(0) }

    private let backend = ScriptedBackend { _ in .document([]) }

    /// Ids in one of two shards.
    private func ids(in shard: Int) -> [[UInt8]] {
        (0..<200).map { Array("e\($0)".utf8) }.filter { (try? EntityID(utf8: $0))?.shard(of: 2) == shard }
    }

    @Test func `a stuck shard cannot take the slots of other shards`() throws {
        let quota = ShardQuota(20, backend, shards: ["counter": 2])
        let (stuck, sound) = (ids(in: 0), ids(in: 1))
        let taken = stuck.prefix(30).compactMap { try? quota.acquire("counter", $0) }
        #expect(taken.count == 16)
        for id in sound.prefix(40) { quota.release(try quota.acquire("counter", id)) }
        #expect(throws: GatewayError.self) { try quota.acquire("counter", stuck[0]) }
        for slot in taken { quota.release(slot) }
        #expect(try quota.acquire("counter", stuck[0]) != nil)
    }

    @Test func `requests are not limited while their kind's shards are unknown`() throws {
        let quota = ShardQuota(1, backend, shards: ["counter": 1])
        let id = Array("a".utf8)
        // No slot is released, so the second request of a known kind is one too many.
        for _ in 0..<3 { #expect(try quota.acquire("cart", id) == nil) }
        #expect(try quota.acquire("counter", id) != nil)
        #expect(throws: GatewayError.self) { try quota.acquire("counter", id) }
        #expect(try quota.acquire("cart", id) == nil)
    }

    @Test func `a failed look-up of a kind's shards is repeated`() async throws {
        let lookUps = Count()
        let backend = ScriptedBackend { _ in
            lookUps.value.withLock { $0 += 1 }
            return .document([])
        }
        let quota = ShardQuota(1, backend)
        let end = ContinuousClock.now + hangLimit
        while lookUps.value.withLock({ $0 }) < 2, ContinuousClock.now < end {
            quota.release(try quota.acquire("cart", Array("a".utf8)))
            try await Task.sleep(for: .milliseconds(1))
        }
        #expect(lookUps.value.withLock { $0 } >= 2)
    }
}
