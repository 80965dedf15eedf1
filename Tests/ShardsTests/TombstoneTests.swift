import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

@Suite(.queued, .endsIfHung) struct TombstoneTests {
    /// Each applied entry calls `forgetKeys`. If that visited all tombstones, this would take hours.
    @Test func `an entry does not visit the tombstones whose keys stay`() async throws {
        let (count, pepper): (UInt64, UniqueID) = (100_000, UniqueID(high: 1, low: 2))
        var table = TombstoneTable()
        for number in 1...count {
            let erasure = Erasure(entity: number, pepper: pepper, revision: 1, entries: [], keys: [number])
            table.add(erasure, at: LogIndex(number), term: Term(1))
        }
        for _ in 1...1_000_000 {
            try Task.checkCancellation()
            table.forgetKeys(through: LogIndex(count - 1))
        }
        let erased = table.page(from: 0, count: Int(count) + 1, keysMax: 10).erased
        #expect(erased.filter { !$0.keys.isEmpty }.map(\.index) == [LogIndex(count)])
    }
}
