import HoldfastPrimitives
import TestSupport
import Testing

@Suite(.queued) struct GeneratedKeyTests {
    private static let now = WallTime(milliseconds: 1_800_000_000_000)

    @Test func `a generated key has its mark and its time, and is as long as a UUID`() {
        let key = GeneratedKey.make(at: Self.now)
        #expect(key.hasPrefix("auto~1800000000-") && key.count == 36 && key != GeneratedKey.make(at: Self.now))
        #expect(KeySort(of: Array(key.utf8)) == .generated)
    }

    @Test(arguments: [
        ("auto~1799999401-a", false), ("auto~1799999400-a", true), ("auto~1799999401.123-a", false),
        ("auto~1800009999-a", false), ("auto~0-a", true), ("auto~a", true), ("auto~99999999999999999999-a", true),
        ("payment-1", false), ("auto", false),
    ])
    func `only a generated key without a recent time may be forgotten`(key: String, mayBeForgotten: Bool) {
        #expect((GeneratedKey.timeLeft(of: Array(key.utf8), at: Self.now) == .zero) == mayBeForgotten)
    }
}
