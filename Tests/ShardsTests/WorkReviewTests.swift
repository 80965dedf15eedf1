import HoldfastEntities
import HoldfastJSON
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

    @Test func `an effect must be readable if the program has its handler`() throws {
        #expect(try review(#""perform":{"effect":"mail","payload":{"to":"a"}}"#).unreadable.map(\.name) == ["mail"])
        let other = try review(#""perform":{"effect":"fax","payload":{}}"#)
        #expect(other.unreadable.isEmpty && other.unhandledEffects == ["fax"])
    }
}
