import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct CauseTests {
    private let proxy: HTTPProxy
    private let add = "/v1/entities/counter/rate/add"

    init() throws { proxy = try HTTPProxy(targets: [], ports: [], serverPorts: [], queries: [:]) }

    private func error(_ code: String) -> String { #"{"error":{"code":"\#(code)","message":"<why>"}}"# }

    private func post(_ path: String, _ body: String = "", key: String? = "k", gets status: Int, _ response: String) {
        var message = HTTPMessage(startLine: "POST \(path) HTTP/1.1", body: Array(body.utf8))
        if let key { message.fields = [("idempotency-key", key)] }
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
        #expect(cause.contains("1 `add` command on counter `rate` got no final response, and may have committed"))
        post(add, gets: 400, error("malformed"))
        #expect(cause.contains(#/may have committed.*1 × 400 malformed/#))
    }

    @Test(arguments: [(70, 40, true), (59, 59, false), (110, 40, false)])
    func `a window that has ended only because of the faults is named`(elapsed: Int, delay: Int, isNamed: Bool) {
        var windows = OutlastedWindows()
        for (key, time, delay) in [("first", 0, 0), ("last", elapsed, delay)] {
            windows.note(
                .init(status: 200), of: ProxiedCommand(kind: "counter", id: "rate", name: "add", key: key),
                payload: ["expiresIn": 60], at: .seconds(100 + time), delay: .seconds(90 + delay))
        }
        var report = report()
        report.outlastedWindows = windows.findings
        report.conclude()
        let text = "The faults delayed `add` on counter `rate` by 40 s in total, beyond its `expiresIn` window of 60 s."
        #expect((report.likelyCause?.observation == text) == isNamed && windows.findings.isEmpty != isNamed)
    }

    @Test func `many commands with one outcome do not hide those with another`() throws {
        for number in 0..<10 { post("/v1/entities/counter/c\(number)/add", gets: 504, "") }
        post(add, gets: 503, error("unavailable"))
        let cause = try #require(report().likelyCause)
        let turnedAway = "1 `add` command on counter `rate` failed without a commit"
        #expect(
            cause.observation.contains("10 `add` commands on counter `…`") && cause.observation.contains(turnedAway))
        #expect(cause.advice.contains("Retry with the same key") && cause.advice.contains("ignored the error"))
        #expect(report().workload?.unanswered?.examples.first?.summary.contains(turnedAway) == true)
    }

    @Test func `every command and family of IDs is reported, however late it comes`() throws {
        func send(_ command: String, customer: Int) {
            let items = ["credit", "quota", "usage"].map { #"{"id":"\#($0):@c\#(customer)","command":"\#(command)"}"# }
            post("/v1/atomic", #"{"kind":"ledger","commands":[\#(items.joined(separator: ","))]}"#, gets: 504, "")
        }
        for customer in 0..<9 { send("reserve", customer: customer) }
        send("settle", customer: 9)
        let report = report()
        #expect(report.workload?.unanswered?.examples.count == 6)
        #expect(report.lines.contains { $0.contains("9 `reserve` commands on ledger `credit:…`") })
        #expect(report.lines.contains { $0.contains("reserve on `credit:@c0` in an atomic request") })
        #expect(report.likelyCause?.observation.contains("1 `settle` command on ledger `credit:@c9`") == true)
        let page = ReportPage(report).html
        #expect(page.contains("1 <code>settle</code> command on ledger <code>credit:@c9</code>") && !page.contains("`"))
    }

    @Test(arguments: [nil, "8c0f6f0e-3c0b-4b53-9a43-0d6a1c2f7e55", "8c0f6f0e3c0b4b539a430d6a1c2f7e55"])
    func `a rate limit without the call's key is listed, but not blamed`(key: String?) throws {
        let limit = #"{"by":1,"max":5,"expiresIn":60}"#
        let item = #"{"kind":"counter","id":"rate","command":"add","payload":\#(limit)}"#
        post(add, limit, key: key, gets: 504, "")
        post("/v1/batch", #"{"requests":[\#(item)]}"#, key: nil, gets: 504, "")
        let alone = try #require(report().likelyCause)
        #expect(alone.observation.hasPrefix("Unknown") && !alone.advice.contains("key"))

        post("/v1/entities/counter/usage/add", #"{"by":1}"#, key: key, gets: 504, "")
        post("/v1/entities/counter/quota/add", limit, key: "call-1", gets: 504, "")
        let cause = try #require(report().likelyCause).observation
        #expect(cause.contains("`usage`") && cause.contains("`quota`") && !cause.contains("`rate`"))
        #expect(report().workload?.unanswered?.examples.last?.summary.contains("`rate`") == true)
    }

    @Test(arguments: [("attempt~call~1", true, "call"), ("input", true, "random"), ("input", false, "call")])
    func `a settlement is followed under the key that a node stores`(hold: String, hasOwnKey: Bool, key: String) {
        let payload = #"{"hold":"\#(hold)"}"#
        let atomic = #"{"kind":"ledger","commands":[{"id":"a","command":"settle","payload":\#(payload)}]}"#
        for (path, body) in [("/v1/atomic", atomic), ("/v1/entities/ledger/a/settle", payload)] {
            let message = HTTPMessage(
                startLine: "POST \(path) HTTP/1.1",
                fields: [("settlement-key", "call")] + (hasOwnKey ? [("idempotency-key", "random")] : []),
                body: Array(body.utf8))
            #expect(ProxiedRequest(message, queries: [:]).commands[0]?.key == key)
        }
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
