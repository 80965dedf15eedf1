import HoldfastPrimitives
import Testing

@Suite struct TraceparentTests {
    private static let ids = "000000000000000100000000000000ab-00000000000000cd"

    @Test(arguments: [("00", "ff", "03"), ("00", "02", "02"), ("00", "fc", "00"), ("cc", "ff-future", "01")])
    func `unknown flags are not passed on`(version: String, flags: String, kept: String) {
        #expect(Traceparent("\(version)-\(Self.ids)-\(flags)")?.description == "00-\(Self.ids)-\(kept)")
    }
}
