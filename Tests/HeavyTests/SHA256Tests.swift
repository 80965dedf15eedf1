import Crypto
import TestSupport
import Testing

@testable import HoldfastGateway

@Suite(.queued) struct SHA256Tests {
    @Test func `the hash equals that of swift-crypto for every length around the block size`() {
        for count in 0...260 {
            let message = (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 151 &+ count) }
            let digest = message.withUnsafeBufferPointer { HoldfastGateway.SHA256.hash($0[...]) }
            #expect(digest.bytes == Array(Crypto.SHA256.hash(data: message)))
        }
    }

    /// The example in FIPS 180-4.
    @Test func `abc`() {
        #expect("abc".withBytes(HoldfastGateway.SHA256.hash).bytes.prefix(4) == [0xBA, 0x78, 0x16, 0xBF])
    }
}
