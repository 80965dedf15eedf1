import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

@Suite(.queued) struct KeyIndexTests {
    private func hash(_ number: Int) -> UInt64 { KeyIndex.hash(entity: [97], key: Array("\(number)".utf8)) }

    /// Journals store them. The numbers are from another implementation of SipHash-1-3.
    @Test func `hashes never change`() {
        #expect(KeyIndex.hash(entity: Array("alice".utf8), key: Array("order 7".utf8)) == 0xA268_6530_9442_360F)
        #expect(KeyIndex.hash(entity: Array("0123456789abcdef".utf8), key: Array(0..<41)) == 0x05D0_0168_F941_7687)
    }

    @Test func `no key is missed while the index grows, forgets and shrinks`() {
        var index = KeyIndex(forgottenThrough: .zero)
        let count = 90_000
        for number in 1...count {
            index.insert(hash(number), at: LogIndex(UInt64(number)))
            if number > 80_000 { index.forget(through: LogIndex(UInt64(number - 80_000))) }
        }
        let found = (1...count).filter { index.candidates(for: hash($0)).contains(LogIndex(UInt64($0))) }
        #expect(found == Array(10_001...count))
        #expect((count + 1...count + 10_000).count { !index.candidates(for: hash($0)).isEmpty } < 10)
        for _ in 0..<64 { index.forget(through: LogIndex(UInt64(count - 100))) }
        #expect(index.count <= 2_000 && index.memoryBytes < 40_000)
        #expect((count - 99...count).allSatisfy { index.candidates(for: hash($0)) == [LogIndex(UInt64($0))] })
    }

    @Test(arguments: [0, 100, 60_000])
    func `an index that is built at once has every key in 10 bytes, whatever number was expected`(expected: Int) {
        var builder = KeyIndex.Builder(forgottenThrough: LogIndex(10), expected: expected)
        for number in 1...40_010 { builder.add(hash(number), at: LogIndex(UInt64(number))) }
        let index = builder.finish()
        let found = (1...40_010).filter { index.candidates(for: hash($0)).contains(LogIndex(UInt64($0))) }
        #expect(found == Array(11...40_010) && index.count == 40_000)
        #expect(index.memoryBytes <= 10 * 40_000 + 64 * 32)
    }

    @Test func `keys with one hash, and indexes with the same low bits, are all candidates`() {
        var index = KeyIndex(forgottenThrough: .zero)
        let far = LogIndex(5 + 1 << 36)
        for number in [3, 5] as [UInt64] { index.insert(0, at: LogIndex(number)) }
        #expect(index.candidates(for: 0) == [LogIndex(3), LogIndex(5)])
        index.insert(7, at: far)
        #expect(index.candidates(for: 7) == [LogIndex(5), far])
        index.forget(through: LogIndex(5))
        #expect(index.candidates(for: 7) == [far])
    }
}
