import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct CauseTests {
    private let run: ProxiedRun
    private var proxy: HTTPProxy { run.proxy }
    private let add = "/v1/entities/counter/rate/add"

    init() throws { run = try ProxiedRun() }

    private func error(_ code: String) -> String { #"{"error":{"code":"\#(code)","message":"<why>"}}"# }

    private func post(_ path: String, _ body: String = "", key: String? = "k", gets status: Int, _ response: String) {
        var message = HTTPMessage(startLine: "POST \(path) HTTP/1.1", body: Array(body.utf8))
        if let key { message.fields = [("idempotency-key", key)] }
        let request = ProxiedRequest(message, queries: [:])
        let answer = HTTPMessage(startLine: "HTTP/1.1 \(status)", body: Array(response.utf8))
        let results = request.results(in: answer, under: [:])
        proxy.note(.init(results: results, status: status, body: answer.body), of: request, since: .now)
    }

    @Test(arguments: [true, false]) func `the verdict counts rejections by code, but no refusals`(passes: Bool) {
        for key in ["first", "second"] { post(add, key: key, gets: 409, error("request-id-conflict")) }
        post("/v1/atomic", gets: 400, error("malformed"))
        post(add, gets: 422, error("refused"))
        let report = run.report(check: passes)
        #expect(report.verdict.contains("rejected: 2 × 409 request-id-conflict, 1 × 400 malformed"))
        #expect(!report.verdict.contains("422") && report.passed == passes && (report.likelyCause == nil) == passes)
        #expect(report.lines.contains { $0.hasPrefix("rejected:") && $0.contains("POST \(add), key first: <why>") })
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

    @Test(arguments: [true, false])
    func `the terminal has one screen, which begins with the failed output`(testPasses: Bool) {
        let names = (UInt8(ascii: "a")...UInt8(ascii: "z")).map { "role:\(Unicode.Scalar($0))" }
        for name in names {
            run.add(nil, to: name, .lost)
            run.add(nil, to: name)
        }
        let report = run.report(
            testPasses: testPasses, output: (1...50).map { "line \($0)" } + [String(repeating: "x", count: 999)])
        let lines = report.lines
        #expect(lines[0].hasPrefix(testPasses ? "check:" : "test:") && lines[1].hasPrefix("  | line 4"))
        #expect(TerminalReport.height(lines) <= TerminalReport.rows && lines.last == report.verdict)
        #expect(lines.contains { $0.hasSuffix("more lines in the full report") })
        let page = ReportPage(report).html
        #expect(
            page.contains("line 1\n") && names.allSatisfy { page.contains("<td>add on counter <code>\($0)</code>") })
    }

    @Test func `the page begins with the failed output, and shows IDs as text`() {
        run.add("<k>", to: "a%60b", .lost)
        post(add, gets: 400, error("malformed"))
        let page = ReportPage(run.report()).html
        let titles = page.split(separator: "\n").filter { $0.hasPrefix("<h2>") }.map { $0.dropFirst(4).dropLast(5) }
        #expect(titles.prefix(4) == ["What failed", "Likely cause", "What each role did next", "Rejected requests"])
        #expect(page.contains("<td>400 malformed</td><td>1</td>") && page.contains("<th>check</th><td>FAILED"))
        #expect(page.contains(#"<code>a\u0060b</code>, key <code>&lt;k></code>"#) && !page.contains("<why>"))
        #expect(UnansweredReport.literal("$'") == "CAST(x'2427' AS TEXT)")
    }
}
