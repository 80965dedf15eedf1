import HoldfastLedger
import TestSupport
import Testing

@Suite(.queued) struct HoldNameTests {
    @Test func `only the name of an attempt has a call`() {
        #expect(Ledger.call(ofHold: "attempt~c1~2") == "c1")
        #expect(Ledger.call(ofHold: "plain") == nil)
    }

    @Test func `other estimates make another call only if both attempts have recorded theirs`() throws {
        let (shape, first, second) = ("00000000000000aa", "00000000000000bb", "00000000000000cc")
        func isRetry(paid: String, again: String) throws -> Bool? {
            var ledger = LedgerRunner()
            try ledger.send(Ledger.Reserve(hold: "attempt~c~1.\(paid).\(shape)", by: -1))
            let settlement = try ledger.send(Ledger.Settle(hold: "attempt~c~1.\(paid).\(shape)", by: -1))
            return Ledger.Reserve(hold: "attempt~c~2.\(again).\(shape)", by: -1).isRetry(of: settlement)
        }
        #expect(try isRetry(paid: first, again: first) == true)
        #expect(try isRetry(paid: first, again: second) == false)
        #expect(try isRetry(paid: "0a1b2c3d", again: second) == true)
        #expect(try isRetry(paid: first, again: "0a1b2c3d") == true)
    }
}
