import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastEntities
@testable import HoldfastShards

/// An erasure covers what was written before it, if it was certainly meant for that data.
@Suite(.queued) struct ErasureRuleTests {
    struct Row: Sendable, CustomTestStringConvertible {
        var testDescription: String
        /// The listed erasure has revision 5 and index 50.
        var time: Int64?
        /// Its cluster has run from 80 to 300.
        var origin: ListOrigin
        var own: ErasureFacts?
        var ownOfTag: ErasureFacts?
        var write: (time: Int64, revision: UInt64, index: UInt64)
        var verdict: ErasureVerdict

        init(
            _ name: String, time: Int64? = nil, sharedUntil: Int64? = nil, own: (UInt64, UInt64, Int64?)? = nil,
            tagErasedAt: Int64? = nil, isRelated: Bool = true, others: [Range<Int64>] = [], copyBegan: Int64 = .min,
            write: (time: Int64, revision: UInt64, index: UInt64), _ verdict: ErasureVerdict
        ) {
            (testDescription, self.time, self.write, self.verdict) = (name, time, write, verdict)
            origin = ListOrigin(
                isRelated: isRelated, sharedUntil: sharedUntil.map { WallTime(milliseconds: $0) }, lifetime: 80..<300,
                otherLifetimes: others, copyBegan: copyBegan)
            ownOfTag = tagErasedAt.map {
                ErasureFacts(revision: TagErasure.revision(at: WallTime(milliseconds: $0)), index: nil, time: nil)
            }
            self.own = own.map { ErasureFacts(revision: $0.0, index: LogIndex($0.1), time: $0.2) }
        }
    }

    static let rows: [Row] = [
        Row("written before", time: 100, write: (99, 4, 40), .covered),
        Row("written in the same millisecond", time: 100, write: (100, 4, 40), .covered),
        Row("written before, with more revisions", time: 100, write: (99, 9, 90), .covered),
        Row("written later, with fewer revisions", time: 100, write: (101, 1, 10), .writtenLater),
        Row("written later, after a recovery", time: 100, sharedUntil: 200, write: (101, 4, 40), .writtenLater),
        Row("reused after this erasure", time: 100, own: (5, 50, 100), write: (100, 6, 51), .unaffected),
        Row("reused under a slow clock", time: 100, own: (0, 9, 100), write: (90, 1, 10), .unaffected),
        Row("reused after a later erasure", time: 100, own: (2, 9, 110), write: (120, 3, 10), .unaffected),
        Row("reused after an earlier erasure", time: 100, own: (9, 90, 50), write: (60, 10, 91), .covered),
        Row("reused, and written later", time: 100, own: (5, 40, 50), write: (120, 6, 91), .writtenLater),
        Row("this erasure is trimmed in the copy", time: 100, own: (5, 50, nil), write: (100, 6, 51), .unaffected),
        Row("another one is trimmed in the copy", time: 100, own: (5, 20, nil), write: (60, 6, 21), .covered),
        Row("no time, one history", sharedUntil: 200, write: (99, 4, 40), .covered),
        Row("no time, the revision of release 0.2", sharedUntil: 200, write: (99, 5, 40), .covered),
        Row("no time, more revisions", sharedUntil: 200, write: (99, 6, 60), .undecidable),
        Row("no time, written after the common history", sharedUntil: 200, write: (201, 4, 40), .undecidable),
        Row("no time, another history", write: (99, 4, 40), .undecidable),
        Row("no time, another history's erasure", own: (7, 20, 10), write: (99, 8, 40), .undecidable),
        Row("no time, reused after this erasure", own: (5, 50, nil), write: (99, 6, 51), .unaffected),
        Row("no time, reused twice", sharedUntil: 200, own: (8, 70, nil), write: (300, 9, 71), .unaffected),
        Row("no time, erased again", sharedUntil: 200, own: (2, 20, nil), write: (99, 4, 40), .covered),
        Row("no time, only refusals between", sharedUntil: 200, own: (5, 20, nil), write: (99, 5, 40), .covered),
        Row("reused after an erasure of its tag", time: 100, tagErasedAt: 110, write: (120, 1, 10), .unaffected),
        Row("its tag was erased earlier", time: 100, tagErasedAt: 50, write: (120, 1, 10), .writtenLater),
        Row("the copy's cluster had stopped", time: 100, others: [.min..<80], write: (60, 4, 40), .covered),
        Row("both clusters had run together", time: 100, others: [.min..<81], write: (60, 4, 40), .leftBehind),
        Row("the copy's cluster ran later", time: 100, others: [.min..<101], write: (60, 4, 40), .leftBehind),
        Row("the copy has never run", time: 100, others: [90..<90], copyBegan: 90, write: (60, 4, 40), .covered),
        Row(
            "the copy ran beside its source", time: 100, others: [90..<91], copyBegan: 90, write: (60, 4, 40),
            .leftBehind),
        Row("the copy began later", time: 100, others: [400..<400], copyBegan: 400, write: (60, 4, 40), .leftBehind),
        Row("no time, the copy began later", sharedUntil: 200, copyBegan: 400, write: (60, 4, 40), .leftBehind),
        Row("a third cluster ran meanwhile", time: 100, others: [90..<110], write: (60, 4, 40), .leftBehind),
        Row("a third cluster began later", time: 100, others: [300..<400], write: (60, 4, 40), .covered),
        Row("taken over", time: 100, own: (0, 9, 100), others: [.min..<200], write: (150, 1, 10), .unaffected),
        Row("no time, the ancestor had stopped", sharedUntil: 80, others: [.min..<80], write: (60, 4, 40), .covered),
        Row("no time, the ancestor ran on", sharedUntil: 80, others: [.min..<81], write: (60, 4, 40), .leftBehind),
        Row("unrelated", time: 100, isRelated: false, write: (60, 4, 40), .unrelated),
        Row("unrelated, and reused", time: 100, own: (2, 9, 110), isRelated: false, write: (120, 3, 10), .unaffected),
    ]

    @Test(arguments: rows) func `each case has its verdict`(row: Row) {
        let erasure = ListedErasure(
            ErasureFacts(revision: 5, index: LogIndex(50), time: row.time), from: row.origin)
        let write = LastWrite(
            time: WallTime(milliseconds: row.write.time), revision: row.write.revision, index: LogIndex(row.write.index)
        )
        #expect(erasure.verdict(on: write, own: row.own, ownOfTag: row.ownOfTag) == row.verdict)
    }

    @Test func `a copy records an erasure with its time, and without another history's revision`() {
        let (id, pepper) = (Array("credit:@acme".utf8), UniqueID(high: 1, low: 2))
        let erased = ErasedEntity(
            entity: String(Erasure.hash(id, pepper), radix: 16), revision: 5, keys: [], index: LogIndex(50), time: 100)
        for (sharedUntil, revision) in [(nil, 2), (WallTime(milliseconds: 200), 5)] as [(WallTime?, UInt64)] {
            var listed = ListedErasures()
            let origin = ListOrigin(isRelated: true, sharedUntil: sharedUntil, lifetime: 0..<0, otherLifetimes: [])
            listed.add(ListPart(shard: 0, pepper: pepper, erased: [erased], origin: origin))
            let judgement = Judgement(of: id, LastWrite(), by: listed.listings(of: id)) { _ in nil }
            let recorded = judgement.erasure(pepper: pepper, after: 2)
            #expect(judgement.verdict == .covered && recorded.revision == revision && recorded.time == 100)
        }
    }
}
