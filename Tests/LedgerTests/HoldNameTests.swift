import HoldfastLedger
import TestSupport
import Testing

@Suite(.queued) struct HoldNameTests {
    @Test func `only the name of an attempt has a call`() {
        #expect(Ledger.call(ofHold: "attempt~c1~2") == "c1")
        #expect(Ledger.call(ofHold: "plain") == nil)
    }
}
