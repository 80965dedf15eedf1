import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct AtomicRequestTests {
    private func atomic(_ ids: [String], key: String = "k", name: String = #""command":"add""#) -> ProxiedRequest {
        let items = ids.map { #"{"id":"\#($0)",\#(name),"payload":{"by":1}}"# }.joined(separator: ",")
        let message = HTTPMessage(
            startLine: "POST /v1/atomic?wait=1 HTTP/1.1", fields: [("idempotency-key", key)],
            body: Array(#"{"kind":"counter","commands":[\#(items)]}"#.utf8))
        return ProxiedRequest(message, queries: ["counter": ["balance"]])
    }

    @Test func `it fails as a whole`() {
        let retry = atomic(["b", "a"])
        #expect(!retry.isBatch && retry.forwarded(under: [1: .unavailable]) == nil)
        #expect(String(decoding: retry.errorAnswer(504), as: UTF8.self).contains(#""requestID":"k""#))
    }

    @Test(arguments: [200, 422])
    func `all its commands are reported until it gets a final response`(finalStatus: Int) throws {
        let proxy = try HTTPProxy(targets: [], ports: [], serverPorts: [], queries: [:])
        let request = atomic(["a", "b"])
        let items = zip(["a", "b"], [7, 8]).map {
            #"{"id":"\#($0)","reply":1,"receipt":{"shard":"counter/3","index":\#($1),"term":1,"revision":1}}"#
        }
        let commit = HTTPMessage(
            startLine: "HTTP/1.1 200 OK", body: Array(#"{"results":[\#(items.joined(separator: ","))]}"#.utf8))
        let faults: [Int: AnswerFault] = [1: .unknownAfterCommit]
        _ = proxy.note(commit, with: request.results(in: commit, under: faults), to: request)
        proxy.note(.init(results: request.results(in: commit, under: faults), faults: faults), of: request, since: .now)
        let report = UnansweredReport(proxy.record.unanswered, receipts: proxy.record.receipts, changes: [])
        #expect(report.commands.map(\.outcome) == [.committed, .committed])
        #expect(report.stories.map(\.role) == ["atomic requests with add on counter `a`"])
        #expect(proxy.record.receipts.count == 2 && proxy.record.injected == [.unknownAfterCommit: 1])

        let retry = atomic(["b", "a"])
        let results = retry.results(in: HTTPMessage(startLine: "HTTP/1.1 \(finalStatus)"), under: [:])
        proxy.note(.init(results: results, status: finalStatus), of: retry, since: .now)
        #expect(proxy.record.unanswered.entries.isEmpty && proxy.record.rejections.groups.isEmpty)
    }

    @Test(arguments: [#""query":"balance""#, #""command":"balance""#])
    func `queries are a read of their entities`(name: String) {
        let request = atomic(["a", "b"], name: name)
        #expect(request.isRead && request.commands.isEmpty)
        #expect(request.read == atomic(["b", "a"], name: name).read && request.read != atomic(["a"], name: name).read)
    }

    @Test func `a malformed request is left to the node`() {
        for request in [atomic([]), atomic(["a"], name: #""command":7"#), atomic(["\""])] {
            #expect(request.commands.isEmpty && !request.isRead)
        }
    }
}
