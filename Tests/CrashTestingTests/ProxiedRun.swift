import HoldfastJSON

@testable import HoldfastCrashTesting

/// A server's requests, as the real proxy records them, and the changes that they leave in a journal.
final class ProxiedRun {
    let proxy: HTTPProxy
    private var changes: [JournalScan.Change] = []
    private var storedKeys: Set<[String]> = []
    private var index: Int64 = 0

    init() throws { proxy = try HTTPProxy(targets: [], ports: [], serverPorts: [], queries: [:]) }

    /// What becomes of an attempt.
    enum Fate {
        case acknowledged, refused
        /// It is acknowledged, but its event has no amount.
        case unchanged
        case failed(AnswerFault)
        /// The node dies before it responds.
        case cutOff(hasCommitted: Bool)

        static let lost = failed(.brokenAfterCommit)
    }

    func add(
        _ key: String?, to id: String = "calls", _ fate: Fate = .acknowledged, payload: String = #"{"by":1}"#,
        during fault: Fault = .workload
    ) {
        post("entities/counter/\(id)/add", payload, key: key, fate, during: fault)
    }

    /// An atomic request to ledgers.
    func atomic(_ name: String, _ payloads: [String: String], key: String, _ fate: Fate = .acknowledged) {
        let items = payloads.map { #"{"id":"\#($0)","command":"\#(name)","payload":\#($1)}"# }.joined(separator: ",")
        post("atomic", #"{"kind":"ledger","commands":[\#(items)]}"#, key: key, fate, during: .workload)
    }

    private func post(_ path: String, _ body: String, key: String?, _ fate: Fate, during fault: Fault) {
        var message = HTTPMessage(startLine: "POST /v1/\(path) HTTP/1.1", body: Array(body.utf8))
        if let key { message.fields = [("idempotency-key", key)] }
        var request = ProxiedRequest(message, queries: [:])
        request.isOfServer = true
        proxy.noteFault(fault)
        func results(_ response: HTTPMessage) -> [Int: ProxiedRequest.Result] {
            let results = request.results(in: response, under: [:])
            _ = proxy.note(response, with: results, to: request)
            return results
        }
        var ending = HTTPProxy.Ending.lost
        switch fate {
        case .acknowledged: ending = .init(results: results(commit(request)), status: 200)
        case .unchanged: ending = .init(results: results(commit(request, isChange: false)), status: 200)
        case .refused: ending = .init(results: results(HTTPMessage(startLine: "HTTP/1.1 422")), status: 422)
        case .failed(let response):
            ending = .init(results: response.followsCommit ? results(commit(request)) : [:], faults: [0: response])
        case .cutOff(let hasCommitted): if hasCommitted { _ = commit(request) }
        }
        proxy.note(ending, of: request, since: .now)
    }

    private func commit(_ request: ProxiedRequest, isChange: Bool = true) -> HTTPMessage {
        var response = HTTPMessage(startLine: "HTTP/1.1 200 OK")
        for command in request.commands.values {
            if let key = command.key, !storedKeys.insert([command.id, key]).inserted {
                response.fields = [("idempotent-replayed", "true")]
                continue
            }
            index += 1
            response.body += #"{"receipt":{"shard":"s/0","index":\#(index),"term":1,"revision":1}}"#.utf8
            guard isChange, command.name != "reserve" else { continue }
            changes.append(.init(kind: command.kind, entity: command.id, shard: "s/0", index: index, key: command.key))
        }
        return response
    }

    /// - Parameter check: whether it has passed; nil for a run without one.
    func report(testPasses: Bool = true, check: Bool? = false, isManual: Bool = false, output: [String] = [])
        -> CrashTestReport
    {
        let record = proxy.record
        var report = CrashTestReport(seed: 1, nodes: 3)
        report.faults = ["workload": 1]
        report.workload = WorkloadReport(
            command: "true", isTest: true, isManual: isManual,
            run: CommandResult(passed: testPasses, ending: "it ended", output: output),
            check: check.map { CommandResult(passed: $0, ending: "it ended", output: output) }, requestsFailed: 0,
            receipts: 0, areJournalsChecked: true, commands: 1,
            unanswered: UnansweredReport(record.unanswered, receipts: record.receipts, changes: changes),
            rejected: record.rejections.groups)
        report.conclude()
        return report
    }

    /// The IDs of the commands that a failed run calls doubled.
    var doubled: [String] { report().workload?.unanswered?.doubled.map(\.id) ?? [] }
    var isUnverified: Bool { report(check: nil).failed == ["unverified"] }
    var stories: [String] { report().workload?.unanswered?.stories.map(\.text) ?? [] }
}
