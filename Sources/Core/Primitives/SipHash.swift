/// SipHash-1-3 (Aumasson and Bernstein, 2012) under the key 0, for input that callers choose. Unlike for XXH64, no
/// shortcut is known that finds many inputs with one hash.
package struct SipHash {
    private var state: (UInt64, UInt64, UInt64, UInt64) = (
        0x736F_6D65_7073_6575, 0x646F_7261_6E64_6F6D, 0x6C79_6765_6E65_7261, 0x7465_6462_7974_6573
    )

    /// The hash of `prefix` as 8 bytes, least significant first, followed by `bytes`.
    package static func hash(_ prefix: UInt64, _ bytes: [UInt8]) -> UInt64 {
        var hash = SipHash()
        hash.absorb(prefix)
        var last = UInt64(truncatingIfNeeded: 8 + bytes.count) << 56
        bytes.withUnsafeBytes { bytes in
            let end = bytes.count & ~7
            for offset in stride(from: 0, to: end, by: 8) {
                hash.absorb(UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)))
            }
            for offset in end..<bytes.count { last |= UInt64(bytes[offset]) &<< UInt64(8 * (offset - end)) }
        }
        hash.absorb(last)
        hash.state.2 ^= 0xFF
        for _ in 0..<3 { hash.round() }
        return hash.state.0 ^ hash.state.1 ^ hash.state.2 ^ hash.state.3
    }

    @inline(__always)
    private mutating func absorb(_ word: UInt64) {
        state.3 ^= word
        round()
        state.0 ^= word
    }

    @inline(__always)
    private mutating func round() {
        func rotated(_ value: UInt64, _ bits: UInt64) -> UInt64 { value &<< bits | value &>> (64 - bits) }
        state.0 &+= state.1
        state.2 &+= state.3
        state.1 = rotated(state.1, 13) ^ state.0
        state.3 = rotated(state.3, 16) ^ state.2
        state.0 = rotated(state.0, 32)
        state.2 &+= state.1
        state.0 &+= state.3
        state.1 = rotated(state.1, 17) ^ state.2
        state.3 = rotated(state.3, 21) ^ state.0
        state.2 = rotated(state.2, 32)
    }
}
