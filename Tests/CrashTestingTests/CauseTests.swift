import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct CauseTests {
    private let proxy: HTTPProxy
    private let add = "/v1/entities/counter/rate/add"

    init() throws { proxy = try HTTPProxy(targets: [], ports: [], serverPorts: [], queries: [:], seed: 1) }

    private func error(_ code: String) -> String { #"{"error":{"code":"\#(code)","message":"<why>"}}"# }

    private func post(_ path: String, _ body: String = "", key: String = "k", gets status: Int, _ response: String) {
        let message = HTTPMessage(
            startLine: "POST \(path) HTTP/1.1", fields: [("idempotency-key", key)], body: Array(body.utf8))
        let request = ProxiedRequest(message, queries: [:])
        let answer = HTTPMessage(startLine: "HTTP/1.1 \(status)", body: Array(response.utf8))
        let results = request.results(in: answer, under: [:])
        proxy.note(.init(results: results, status: status, body: answer.body), of: request, since: .now)
    }

    private func report(passes: Bool = false) -> CrashTestReport {
        var report = CrashTestReport(seed: 1, nodes: 3)
        report.faults = ["errors": 1]
        report.workload = WorkloadReport(
            command: "true", isTest: true, run: CommandResult(passed: passes, ending: "it ended", output: []),
            requestsFailed: 0, receipts: 0, areJournalsChecked: true, commands: 1,
            unanswered: UnansweredReport(proxy.record.unanswered, folders: []), rejected: proxy.record.rejections.groups
        )
        report.conclude()
        return report
    }

    @Test(arguments: [true, false]) func `the verdict counts rejections by code, but no refusals`(passes: Bool) {
        for key in ["first", "second"] { post(add, key: key, gets: 409, error("request-id-conflict")) }
        post("/v1/atomic", gets: 400, error("malformed"))
        post(add, gets: 422, error("refused"))
        let report = report(passes: passes)
        #expect(report.verdict.contains("rejected: 2 × 409 request-id-conflict, 1 × 400 malformed"))
        #expect(!report.verdict.contains("422") && report.passed == passes && (report.likelyCause == nil) == passes)
        #expect(report.lines.contains { $0.hasPrefix("rejected:") && $0.hasSuffix("POST \(add), key first") })
    }

    @Test func `a batch counts for each rejected item, or once if it is rejected as a whole`() {
        let items = ["a", "b"].map { #"{"kind":"counter","id":"\#($0)","command":"add","key":"k\#($0)"}"# }
        let batch = #"{"requests":[\#(items.joined(separator: ","))]}"#
        post("/v1/batch", batch, gets: 200, #"{"results":[{"status":200},{"status":409,"body":\#(error("c"))}]}"#)
        post("/v1/batch", batch, gets: 415, "")
        let groups = proxy.record.rejections.groups
        #expect(groups.map(\.summary) == ["1 × 409 c", "1 × 415 without a code"])
        #expect(groups[0].example.text.hasSuffix("POST /v1/batch, add on counter `b`, key kb"))
    }

    @Test func `the likely cause is the strongest evidence`() {
        var cause: String { report().likelyCause?.observation ?? "" }
        post(add, gets: 412, error("revision-differs"))
        #expect(cause.hasPrefix("Unknown"))
        post(add, key: "lost", gets: 504, "")
        #expect(cause.hasPrefix("1 command on counter `rate` may have been committed"))
        post(add, gets: 400, error("malformed"))
        #expect(cause.contains("1 × 400 malformed"))
    }

    @Test func `many commands with one outcome do not hide those with another`() throws {
        for number in 0..<10 { post("/v1/entities/counter/c\(number)/add", gets: 504, "") }
        post(add, gets: 503, error("unavailable"))
        let cause = try #require(report().likelyCause)
        let turnedAway = "1 command on counter `rate` was turned away"
        #expect(cause.observation.contains("9 commands on other entities") && cause.observation.contains(turnedAway))
        #expect(cause.advice.contains("Derive the key") && cause.advice.contains("report the failure"))
        #expect(report().workload?.unanswered?.examples.last?.summary.hasPrefix(turnedAway) == true)
    }

    @Test func `the page leads with the cause, and has tables in place of terminal output`() {
        post(add, key: "lost", gets: 504, "")
        post(add, gets: 400, error("malformed"))
        let page = ReportPage(report()).html
        let titles = page.split(separator: "\n").filter { $0.hasPrefix("<h2>") }.map { $0.dropFirst(4).dropLast(5) }
        #expect(
            titles.prefix(4) == ["Likely cause", "Results", "Rejected requests", "Commands without a final response"])
        #expect(page.contains("<td>400 malformed</td><td>1</td>") && page.contains("<th>test</th><td>FAILED"))
        #expect(page.contains("&lt;why>") && !page.contains("<why>"))
    }
}
