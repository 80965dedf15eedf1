import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// The digests by which replicas compare their states.
@Suite(.queued) struct StateDigestTests {
    private func page(_ states: [(id: String, revision: UInt64, state: String)], isLast: Bool = true) -> StateDigests {
        var digests = StateDigests(index: LogIndex(7))
        for state in states {
            _ = digests.add(
                EntityRow(
                    entity: Array(state.id.utf8),
                    stored: StoredState(revision: state.revision, state: Array(state.state.utf8), version: 1)))
        }
        digests.isLast = isLast
        return digests
    }

    @Test(arguments: [
        (#"{"a":1,"b":[2,3]}"#, #"{"b":[2,3],"a":1}"#, true), (#"{"b":[2,3]}"#, #"{"b":[3,2]}"#, false),
        (#"[[1,2],[3]]"#, #"[[3],[1,2]]"#, false), (#"{"a":1}"#, #"{"a":2}"#, false),
        (#"{"a":1,"b":2}"#, #"{"a":2,"b":1}"#, false),
        (#"{"a":"x\"]"}"#, #"{"a":"x\"}"}"#, false), (#"[[1],[2]]"#, #"[[1,2]]"#, false), ("3", "4", false),
        (#"{"a":{}}"#, #"{"a":[]}"#, false),
    ])
    func `only equal values have equal digests`(one: String, other: String, isSame: Bool) {
        #expect(StateDigests.compare([page([("a", 1, one)]), page([("a", 1, other)])]).differing.isEmpty == isSame)
    }

    @Test func `element order is ignored in a comparison with a page of release 0_3`() throws {
        var old = page([("a", 1, "[1,2]"), ("b", 1, "[1,2]")])
        let bytes = old.encoded().count
        old.dropOrder()
        #expect(old.encoded().count == bytes - 16)
        let pages = [try StateDigests(encoded: old.encoded()), page([("a", 1, "[2,1]"), ("b", 1, "[1,3]")])]
        #expect(StateDigests.compare(pages).differing == [Array("b".utf8)])
    }

    @Test func `states are compared at equal revisions, up to the last id that all pages cover`() throws {
        let one = page([("a", 1, "1"), ("b", 2, "2"), ("c", 1, "3")], isLast: false)
        let other = page([("a", 1, "1"), ("b", 2, "9"), ("c", 2, "4"), ("d", 1, "5")])
        let third = page([("a", 1, "1"), ("b", 2, "2"), ("c", 1, "3"), ("d", 1, "6")])
        let found = StateDigests.compare([one, other, third])
        #expect(found.differing == [Array("b".utf8)])
        #expect(found.through == Array("c".utf8) && found.count == 3)
        #expect(try StateDigests(encoded: other.encoded()) == other)
        #expect(StateDigests.compare([other, third]).differing == [Array("b".utf8), Array("d".utf8)])
    }
}

extension StateDigestTests {
    @Test func `two replicas are compared although the first has a state of another version`() {
        let pages = [(1, 7), (2, 8), (2, 9)].map { (version: UInt32, digest: UInt64) in
            StateDigests(
                index: .zero,
                states: [StateDigests.Digest(entity: [97], revision: 1, version: version, digest: digest)], isLast: true
            )
        }
        #expect(StateDigests.compare(pages).differing == [[97]])
    }
}
