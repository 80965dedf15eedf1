import Foundation
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct WorkloadTests {
    @Test func `the proxy finds each receipt of a batch, and none in an id`() {
        let answer =
            #"{"results":[{"body":{"reply":1,"receipt":{"shard":"counter/3","index":7,"term":1,"revision":2}}},"#
            + #"{"body":{"id":"\"receipt\":{\"shard\":\"counter/1\",\"index\":1,\"term\":1}"}},"#
            + #"{"body":{"reply":1,"receipt":{"shard":"counter/0","index":9,"term":4,"revision":1}}},{"receipt":{"shard":"c"#
        let bytes = Array(answer.utf8)
        let expected: [Receipts.Receipt] = [
            .init(shard: "counter/3", index: 7, term: 1), .init(shard: "counter/0", index: 9, term: 4),
        ]
        #expect(Receipts.find(in: bytes) == expected)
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
        #expect(try WorkloadProof(folders: [folder], receipts: Receipts()).commands == count)
        #expect(try JournalScan(folder: folder).lastCommandPosition(withEffect: true) == Int64(count))
    }

    @Test func `a change is a caller's command with an amount`() throws {
        let folder = NSTemporaryDirectory() + "/holdfast-workload-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var calls = [1, 2, 3, 4].map { CounterCall(entity: 0, caller: 0, number: $0, by: 1, from: 0, to: 1) }
        for position in calls.indices { calls[position].index = numericCast(position + 1) }
        var journal = try FakeJournal(folder)
        let names = RequestNames(sessions: [nil])
        try journal.write(calls, names)
        try journal.execute(
            """
            UPDATE journal SET events = '[{"incremented":{"by":0}}]' WHERE log_index = 2;
            UPDATE journal SET request_key = NULL WHERE log_index > 2;
            UPDATE journal SET session_client = 1, session_opened = \(SessionRequest.channelEpoch), request_number = 1
            WHERE log_index = 4
            """)
        let scan = try JournalScan(folder: folder)
        #expect(try scan.changes(of: [["counter", names.entity(0)]]).map(\.index) == [1])
        #expect(try scan.changes(of: [["ledger", names.entity(0)]]).isEmpty)
    }

    @Test(arguments: [(1, 3, 0), (1, 2, 1), (2, 3, 1)])
    func `a receipt must be in the journal, with its term`(index: Int, term: Int, findings: Int) throws {
        let folder = NSTemporaryDirectory() + "/holdfast-workload-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var call = CounterCall(entity: 0, caller: 0, number: 1, by: 1, from: 0, to: 1)
        (call.value, call.ending, call.group, call.term, call.index, call.revision) = (1, .answered, 1, 3, 1, 1)
        var journal = try FakeJournal(folder)
        try journal.write([call], RequestNames(sessions: [nil]))
        let receipt = Receipts.Receipt(shard: "counter/0", index: Int64(index), term: UInt64(term))
        var receipts = Receipts()
        receipts.insert(receipt)
        let proof = try WorkloadProof(folders: [folder], receipts: receipts)
        #expect(proof.commands == 1)
        #expect(proof.findings.count == findings)
    }

    @Test(arguments: [(1, 0), (2, 1), (3, 1), (4, 0)])
    func `replicas must be equal where both have committed entries`(changed: Int, findings: Int) throws {
        let folder = NSTemporaryDirectory() + "/holdfast-workload-\(UUID().uuidString.prefix(8))"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var calls = [1, 2, 3, 4].map { CounterCall(entity: 0, caller: 0, number: $0, by: 1, from: 0, to: 1) }
        for position in calls.indices { calls[position].index = numericCast(position + 1) }
        let changes = [
            "/a": "UPDATE journal SET reply = '7' WHERE log_index = \(changed)",
            "/b": "DELETE FROM journal WHERE log_index = 1; UPDATE groups SET first_index = 2, commit_index = 3",
        ]
        for (name, change) in changes {
            var journal = try FakeJournal(folder + name)
            try journal.write(calls, RequestNames(sessions: [nil]))
            try journal.execute(change)
        }
        let proof = try WorkloadProof(folders: [folder + "/a", folder + "/b"], receipts: Receipts())
        #expect(proof.findings.count == findings)
        #expect(proof.entriesCompared == (findings == 0 ? 2 : 0))
    }

    @Test(arguments: [Fault.doubt, .errors, .withhold, .workload])
    func `a fault is met only once commands have got each of its answers`(fault: Fault) {
        let promised = Coverage().lacking(fault)
        func missed(given: [AnswerFault], struck: Set<Fault>) -> [String]? {
            Coverage(given: [fault: Set(given)]).missed(of: [fault], struck: struck, areRequired: true) { _ in nil }?
                .faults
        }
        #expect(!promised.isEmpty && missed(given: promised, struck: [fault]) == nil)
        #expect(missed(given: promised, struck: []) == [fault.rawValue])
        for answer in promised {
            #expect(
                missed(given: promised.filter { $0 != answer }, struck: [fault]) == ["\(fault) (\(answer.rawValue))"])
        }
    }

    @Test func `default faults may be missed, but not all of them`() {
        func fails(struck: Set<Fault>) -> Bool? {
            Coverage().missed(of: [.errors, .kill], struck: struck, areRequired: false) { _ in nil }?.areRequired
        }
        #expect(fails(struck: [.errors]) == true)
        #expect(fails(struck: [.errors, .kill]) == false)
    }

    @Test func `the service left compares the rate of responses during the faults with that between them`() throws {
        var report = CrashTestReport(seed: 1, nodes: 3)
        let second: Int64 = 1_000_000_000
        // The service takes two seconds to start, and nothing is sent after the last fault.
        for (position, rate) in [0, 0, 100, 50, 50, 100, 0, 100].enumerated() {
            for number in 0..<Int64(rate) {
                let end = Int64(position) * second + number * second / Int64(rate)
                report.timeline.add(Timeline.Call(from: end, to: end, isAnswered: true))
            }
        }
        report.timeline.end(at: 20 * second)
        report.seconds = 8
        report.conclude()
        #expect(report.serviceLeft == nil)
        report.records = [
            FaultRecord(fault: .kill, victims: [0], at: 3 * second, endedAt: 5 * second),
            FaultRecord(fault: .killall, victims: [], at: 6 * second, endedAt: 7 * second),
        ]
        report.conclude()
        let left = try #require(report.serviceLeft)
        #expect(left.responsesPerSecondBetweenFaults == 100 && left.percent == 33)
        #expect(left.percentByFault == ["kill": 50, "killall": 0] && report.passed)
        #expect(report.lines.contains { $0.hasPrefix("service left:    33%") })
    }

    @Test func `a long run has no more intervals, and silence at its end is a gap`() {
        var report = CrashTestReport(seed: 1, nodes: 3)
        let second: Int64 = 1_000_000_000
        for end in stride(from: second, through: 5_000 * second, by: Int(second)) {
            report.timeline.add(Timeline.Call(from: end - 1_030, to: end, isAnswered: true))
        }
        report.timeline.end(at: 5_018 * second)
        report.conclude()
        let intervals = report.timeline.intervals
        #expect(intervals.count <= Timeline.intervalsMax && intervals.map(\.answered).reduce(0, +) == 5_000)
        #expect(intervals[0].median == 1_024 && intervals[0].slowest == 1_030)
        #expect(report.longestGapMilliseconds == 18_000)
        #expect(report.reservations == ["no HTTP request was completed in the last 18 s"])
    }

    @Test func `the page has the longest gap, and shows the user's text as text`() {
        var report = CrashTestReport(seed: 1, nodes: 3)
        for (tenths, isAnswered) in [(1, true), (2, true), (5, false), (9, true), (10, true)] {
            report.timeline.add(Timeline.Call(from: 0, to: Int64(tenths) * 100_000_000, isAnswered: isAnswered))
        }
        let result = CommandResult(
            passed: false, ending: "it ended with exit code 1", output: ["</pre><script>\u{1B}[2J"])
        report.workload = WorkloadReport(
            command: "a <b && c", run: result, requestsFailed: 1, receipts: 0, areJournalsChecked: true)
        report.conclude()
        #expect(report.longestGapMilliseconds == 700)
        #expect(report.failed == ["workload", "coverage"])
        #expect(report.lines.contains { $0.hasSuffix(#"<script>\u001b[2J"#) })
        let page = ReportPage(report).html
        #expect(page.contains("<b>0.70 s</b>") && page.contains("a &lt;b &amp;&amp; c") && !page.contains("<script"))
    }
}
