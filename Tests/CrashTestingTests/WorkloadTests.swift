import Foundation
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct WorkloadTests {
    @Test func `checks of a node's health are no calls`() {
        #expect(HTTPProxy.isProbe(Array("GET /readyz HTTP/1.1\r\n".utf8)))
        #expect(!HTTPProxy.isProbe(Array("GET /v1/entities/counter/readyz HTTP/1.1\r\n".utf8)))
    }

    @Test func `the proxy finds each receipt of a batch, in pieces of any size, and none in an id`() {
        let answer =
            #"{"results":[{"body":{"reply":1,"receipt":{"shard":"counter/3","index":7,"term":1,"revision":2}}},"#
            + #"{"body":{"id":"\"receipt\":{\"shard\":\"counter/1\",\"index\":1,\"term\":1}"}},"#
            + #"{"body":{"reply":1,"receipt":{"shard":"counter/0","index":9,"term":4,"revision":1}}},{"receipt":{"shard":"c"#
        let bytes = Array(answer.utf8)
        let expected: [HTTPProxy.Receipt] = [
            .init(shard: "counter/3", index: 7, term: 1), .init(shard: "counter/0", index: 9, term: 4),
        ]
        for size in 1...bytes.count {
            var scanner = ReceiptScanner()
            let pieces = stride(from: 0, to: bytes.count, by: size).map { Array(bytes[$0...].prefix(size)) }
            #expect(pieces.flatMap { scanner.receipts(after: $0) } == expected, "pieces of \(size) bytes")
        }
    }

    @Test(arguments: [("counter", 1), ("ledger", 1), ("holdfast-load", 0)])
    func `the workload's commands are counted, but not the messages that they send`(kind: String, count: Int) throws {
        let folder = NSTemporaryDirectory() + "/holdfast-workload-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var calls = [1, 2].map { CounterCall(entity: 0, caller: 0, number: $0, by: 1, from: 0, to: 1) }
        (calls[0].index, calls[1].index) = (1, 2)
        var journal = try FakeJournal(folder)
        try journal.write(calls, RequestNames(sessions: [nil]))
        try journal.execute(
            """
            UPDATE groups SET kind = '\(kind)';
            UPDATE journal SET request_key = NULL, session_client = 1, session_opened = \(SessionRequest.channelEpoch),
              request_number = 1 WHERE log_index = 2
            """)
        #expect(try WorkloadProof(folders: [folder], receipts: []).commands == count)
    }

    @Test(arguments: [(1, 3, 0), (1, 2, 1), (2, 3, 1)])
    func `a receipt must be in the journal, with its term`(index: Int, term: Int, findings: Int) throws {
        let folder = NSTemporaryDirectory() + "/holdfast-workload-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var call = CounterCall(entity: 0, caller: 0, number: 1, by: 1, from: 0, to: 1)
        (call.value, call.ending, call.group, call.term, call.index, call.revision) = (1, .answered, 1, 3, 1, 1)
        var journal = try FakeJournal(folder)
        try journal.write([call], RequestNames(sessions: [nil]))
        let receipt = HTTPProxy.Receipt(shard: "counter/0", index: Int64(index), term: UInt64(term))
        let proof = try WorkloadProof(folders: [folder], receipts: [receipt])
        #expect(proof.commands == 1)
        #expect(proof.findings.count == findings)
    }

    @Test func `the page has the longest gap, and shows the user's text as text`() {
        var report = CrashTestReport(seed: 1, nodes: 3)
        report.timeline.calls = [(1, true), (2, true), (5, false), (9, true), (10, true)].map {
            Timeline.Call(from: 0, to: $0 * 100_000_000, isAnswered: $1)
        }
        let result = CommandResult(passed: false, ending: "it ended with exit code 1", output: ["</pre><script>"])
        report.workload = WorkloadReport(command: "a <b && c", run: result, requestsFailed: 1, receipts: 0)
        report.conclude()
        #expect(report.longestGapMilliseconds == 700)
        #expect(report.failed == ["workload", "coverage"])
        let page = ReportPage(report).html
        #expect(page.contains("<b>0.70 s</b>") && page.contains("a &lt;b &amp;&amp; c") && !page.contains("<script"))
    }
}
