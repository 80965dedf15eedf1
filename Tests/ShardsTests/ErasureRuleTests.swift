import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastEntities
@testable import HoldfastShards

/// An erasure of the copy's own cluster covers what was written before it. The operator decides on all others.
@Suite(.queued) struct ErasureRuleTests {
    struct Row: Sendable, CustomTestStringConvertible {
        var testDescription: String
        /// The listed erasure has revision 5 and index 50. An own list was saved at 200.
        var time: Int64?
        var isOwn: Bool
        var own: [ErasureFacts]
        var write: (time: Int64, revision: UInt64, index: UInt64)
        var verdict: ErasureVerdict

        init(
            _ name: String, time: Int64? = nil, isOwn: Bool = true, own: [(UInt64, UInt64, Int64?)] = [],
            write: (time: Int64, revision: UInt64, index: UInt64), _ verdict: ErasureVerdict
        ) {
            (testDescription, self.time, self.isOwn, self.write, self.verdict) = (name, time, isOwn, write, verdict)
            self.own = own.map { ErasureFacts(revision: $0.0, index: LogIndex($0.1), time: $0.2) }
        }
    }

    static let rows: [Row] = [
        Row("written before", time: 100, write: (99, 4, 40), .covered),
        Row("written in the same millisecond", time: 100, write: (100, 4, 40), .covered),
        Row("written before, with more revisions", time: 100, write: (99, 9, 90), .covered),
        Row("written later, after a recovery", time: 100, write: (101, 4, 40), .undecided),
        Row("reused after this erasure", time: 100, own: [(5, 50, 100)], write: (100, 6, 51), .unaffected),
        Row("reused under a slow clock", time: 100, own: [(0, 9, 100)], write: (90, 1, 10), .unaffected),
        Row("reused twice under a slow clock", time: 100, own: [(7, 60, 101)], write: (90, 8, 61), .unaffected),
        Row("reused after an earlier erasure", time: 100, own: [(9, 90, 50)], write: (60, 10, 91), .covered),
        Row("reused, and written later", time: 100, own: [(5, 40, 50)], write: (120, 6, 91), .undecided),
        Row("this erasure is trimmed in the copy", time: 100, own: [(5, 50, nil)], write: (100, 6, 51), .unaffected),
        Row("another one is trimmed in the copy", time: 100, own: [(5, 20, nil)], write: (60, 6, 21), .covered),
        Row("no time", write: (99, 4, 40), .covered),
        Row("no time, the revision of release 0.2", write: (99, 5, 40), .covered),
        Row("no time, more revisions", write: (99, 6, 60), .undecided),
        Row("no time, written after the list was saved", write: (201, 4, 40), .undecided),
        Row("no time, reused twice", own: [(8, 70, nil)], write: (300, 9, 71), .unaffected),
        Row("no time, erased again", own: [(2, 20, nil)], write: (99, 4, 40), .covered),
        Row("no time, only refusals between", own: [(5, 20, nil)], write: (99, 5, 40), .covered),
        Row("another cluster, looks older", time: 100, isOwn: false, write: (60, 4, 40), .undecided),
        Row("another cluster, looks newer", time: 100, isOwn: false, write: (120, 4, 40), .undecided),
        Row(
            "another cluster, taken over", time: 100, isOwn: false, own: [(5, 9, 100)], write: (60, 6, 10), .unaffected),
        Row(
            "another cluster, taken over and erased again", time: 100, isOwn: false, own: [(5, 9, 100), (7, 12, 150)],
            write: (160, 8, 13), .unaffected),
        Row(
            "another cluster, and an own erasure that looks later", time: 100, isOwn: false, own: [(7, 12, 150)],
            write: (160, 8, 13), .undecided),
        Row("another cluster, no time", isOwn: false, write: (99, 4, 40), .undecided),
        Row(
            "another cluster, no time, another erasure", isOwn: false, own: [(7, 20, 10)], write: (99, 8, 40),
            .undecided),
        Row(
            "another cluster, no time, this erasure", isOwn: false, own: [(5, 50, nil)], write: (99, 6, 51), .unaffected
        ),
    ]

    @Test(arguments: rows) func `each case has its verdict, and a decision changes only the open ones`(row: Row) {
        let write = LastWrite(
            time: WallTime(milliseconds: row.write.time), revision: row.write.revision, index: LogIndex(row.write.index)
        )
        for decision in [ErasureVerdict.undecided, .covered, .ignored] {
            let origin = ListOrigin(
                cluster: "one", ownUntil: row.isOwn ? WallTime(milliseconds: 200) : nil, decision: decision)
            let erasure = ListedErasure(ErasureFacts(revision: 5, index: LogIndex(50), time: row.time), from: origin)
            #expect(erasure.verdict(on: write, own: row.own) == (row.verdict == .undecided ? decision : row.verdict))
        }
    }

    private func judgement(writtenAt time: Int64, _ decision: ErasureVerdict) -> Judgement {
        let id = Array("credit:@acme".utf8)
        let erased = ErasedEntity(
            entity: String(Erasure.hash(id, .zero), radix: 16), revision: 5, keys: [], index: LogIndex(50), time: 100)
        var listed = ListedErasures()
        let origin = ListOrigin(cluster: "other", ownUntil: nil, decision: decision)
        listed.add(ListPart(shard: 0, pepper: .zero, erased: [erased], origin: origin))
        return Judgement(of: id, LastWrite(time: WallTime(milliseconds: time)), by: listed.listings(of: id)) { _ in [] }
    }

    @Test func `an open question names its cluster, and whether the entity looks newer`() {
        #expect(judgement(writtenAt: 100, .undecided).undecided == ["other": false])
        #expect(judgement(writtenAt: 101, .undecided).undecided == ["other": true])
        #expect(judgement(writtenAt: 101, .covered).undecided.isEmpty)
    }

    @Test(arguments: [(50, 100), (100, 101), (900, 901)] as [(Int64, Int64)])
    func `a copy records an erasure with its time, unless that would precede its last one`(last: Int64, time: Int64) {
        let recorded = judgement(writtenAt: 0, .covered)
            .erasure(pepper: .zero, after: ErasureFacts(revision: 2, index: nil, time: last))
        #expect(recorded.revision == 5 && recorded.time == time)
    }
}
