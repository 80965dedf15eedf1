import HoldfastPrimitives
import TestSupport
import Testing

@Suite(.queued) struct TraceparentTests {
    private static let ids = "000000000000000100000000000000ab-00000000000000cd"

    @Test(arguments: [("00", "ff", "03"), ("00", "02", "02"), ("00", "fc", "00"), ("cc", "ff-future", "01")])
    func `unknown flags are not passed on`(version: String, flags: String, kept: String) {
        #expect(Traceparent("\(version)-\(Self.ids)-\(flags)")?.description == "00-\(Self.ids)-\(kept)")
    }

    @Test func `a long tracestate loses whole entries from its end`() throws {
        let parent = try #require(Traceparent("00-\(Self.ids)-01"))
        let longest = "a=1,b=" + String(repeating: "x", count: 506)
        #expect(parent.with(state: longest).state == longest)
        #expect(parent.with(state: longest + ",c=3").state == longest)
        #expect(parent.with(state: longest + "x,c=3").state == "a=1")
        #expect(parent.with(state: longest.dropFirst(4) + "xxxxx") == parent && parent.with(state: "") == parent)
    }
}
