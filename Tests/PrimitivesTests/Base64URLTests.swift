import HoldfastPrimitives
import TestSupport
import Testing

@Suite(.queued) struct Base64URLTests {
    @Test func `bytes of any length survive a round trip`() {
        for count in 0..<70 {
            let bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 97 &+ count) }
            #expect(Base64URL.decode(Base64URL.encode(bytes)) == bytes)
        }
        #expect(Base64URL.encode([0xFB, 0xFF, 0xFE]) == "-__-" && Base64URL.encode([0x66, 0x6F]) == "Zm8")
    }

    @Test(arguments: ["A", "AB", "Zm9=", "a b", "é", "Zm9vA", "Zm8/", "Zm9"])
    func `text that is not base64url is refused`(
        text: String
    ) {
        #expect(Base64URL.decode(text) == nil)
    }
}
