import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

@Suite(.queued) struct WorkListTests {
    @Test func `timers that share a template come back byte for byte`() throws {
        var random = RandomGenerator(seed: 1)
        func pick(_ choices: String...) -> String { choices[Int(random.next() % UInt64(choices.count))] }
        let items = try (1...300).map { id in
            let name = pick("\u{E9}", "e\u{301}")
            let repetition = pick("", #""every":5,"#, #""schedule":{"cron":"* * * * *","zone":"UTC"},"#)
            let command = #""command":"\#(pick("x", "y"))","payload":\#(pick("{}", "1"))"#
            let order = #"{"timer":{"name":"\#(name)","after":\#(id),\#(repetition)\#(command)}}"#
            let parked = pick("", "", #","parked":"no""#)
            return try WorkItem(
                json: Array(#"{"id":\#(id),"entity":"e","order":\#(order),"since":1,"due":9\#(parked)}"#.utf8))
        }
        #expect(WorkList(items.reversed()).ascending.map(\.json) == items.map(\.json))
        #expect(MemoryLayout<CompactTimer>.stride == 48)
    }
}
