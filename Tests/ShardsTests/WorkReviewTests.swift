import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

@Suite(.queued) struct WorkReviewTests {
    private func review(_ order: String) throws -> WorkReview {
        var review = WorkReview(
            for: [KindRuntime(Counter.self)], effects: ["mail": { _ = try JSON.decode([String: Int].self, from: $0) }])
        let json = #"{"id":1,"entity":"a","since":0,"order":{\#(order)}}"#
        review.check(try WorkItem(json: Array(json.utf8)), of: "counter")
        return review
    }

    @Test(arguments: [("increment", "by", 0), ("raise", "by", 1), ("increment", "amount", 1)])
    func `a renamed command or field is found wherever it is pending`(name: String, field: String, count: Int) throws {
        let command = #""command":"\#(name)","payload":{"\#(field)":1}"#
        for order in [
            #""timer":{"name":"t","after":1,\#(command)}"#,
            #""tell":{"kind":"counter","id":"b",\#(command)}"#,
            #""tell":{"kind":"other","id":"b","command":"x","payload":{},"refused":{\#(command)}}"#,
            #""perform":{"effect":"mail","payload":{},"done":{\#(command)}}"#,
        ] {
            #expect(try review(order).unreadable.count == count, "\(order)")
        }
    }

    /// The findings after a kind `shop` has sent these fields, each with a version of its code, and at the end serves
    /// in `serving`. The commands are from term 1, and the last entry is from `term`.
    private func unreadable(after sent: [(field: String, version: UInt32)], serving: UInt32, term: Term = Term(1))
        -> [String]
    {
        var review = WorkReview(for: [KindRuntime(Counter.self)], effects: [:])
        let actions = sent.map {
            (#"[{"tell":{"kind":"counter","id":"b","command":"increment","payload":{"\#($0.field)":1}}}]"#, $0.version)
        }
        for (json, version) in actions + [("", serving)] {
            let details = EntryRecord.Details(
                age: .zero, version: version, salt: .zero, metadata: [], actions: Array(json.utf8))
            let payload = EntryRecord(at: .zero, details: details).encoded()
            let entry = Entry(
                term: json.isEmpty ? term : Term(1), index: LogIndex(1), type: .record, payload: payload, checksum: 0)
            review.follow(entry, of: "shop", in: GroupID(1))
        }
        return review.unreadableIfSentAgain.map { "\($0.sender) \($0.finding.name)\($0.isByCurrentLeader ? "" : "?")" }
    }

    @Test func `a command that is no longer pending counts while its sender may send it again`() {
        #expect(unreadable(after: [("by", 1), ("amount", 1)], serving: 1) == ["shop increment"])
        #expect(unreadable(after: [("amount", 1), ("by", 1)], serving: 1) == [])
        #expect(unreadable(after: [("amount", 2), ("by", 1)], serving: 2) == ["shop increment"])
        #expect(unreadable(after: [("amount", 1)], serving: 2) == [])
    }

    @Test func `a command from before a restart may come from code that no longer runs`() {
        #expect(unreadable(after: [("amount", 1)], serving: 1, term: Term(2)) == ["shop increment?"])
    }

    @Test func `an effect must be readable if the program has its handler`() throws {
        #expect(try review(#""perform":{"effect":"mail","payload":{"to":"a"}}"#).unreadable.map(\.name) == ["mail"])
        let other = try review(#""perform":{"effect":"fax","payload":{}}"#)
        #expect(other.unreadable.isEmpty && other.unhandledEffects == ["fax"])
    }
}
