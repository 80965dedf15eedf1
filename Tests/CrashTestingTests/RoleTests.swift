import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastCrashTesting

/// How commands are told apart, and what the report says about each role.
@Suite(.queued) struct RoleTests {
    private func add(_ key: String? = nil, to id: String = "a") -> ProxiedCommand {
        ProxiedCommand(kind: "counter", id: id, name: "add", key: key)
    }

    private func report(missing missed: [String: [Strike]]) -> CrashTestReport {
        var coverage = RoleCoverage()
        let faults: [Fault] = [.workload, .errors, .withhold]
        for id in ["bill", "views", "likes"] {
            let role = Role(of: add(to: id))
            coverage.add(role, faults: faults)
            coverage.note(faults.flatMap(Strike.all).filter { missed[id]?.contains($0) != true }.map { (role, $0) })
        }
        var report = CrashTestReport(seed: 1, nodes: 3)
        report.faults = ["withhold": 1]
        report.workload = WorkloadReport(
            command: "true", isTest: true, run: CommandResult(passed: true, ending: "it ended", output: []),
            requestsFailed: 0, receipts: 0, areJournalsChecked: true, commands: 1)
        report.roles = RoleReport(coverage)
        report.conclude()
        return report
    }

    @Test func `the commands of one call have different roles, and those of different customers do not`() {
        func roles(_ ids: String...) -> Int { Set(ids.map { Role(of: add(to: $0)) }).count }
        #expect(roles("calls:@acme", "calls:@acme:day", "calls:@acme:month", "bytes:@acme") == 4)
        #expect(roles("calls:@acme:day:1", "calls:@other:day:2") == 1 && roles("order:17", "order:18") == 1)
        #expect(roles("api_calls:@acme", "api_tokens:@acme", "api-calls-1", "api-tokens-1", "api/1/a", "api/1/b") == 6)
        #expect(roles("job-0e7c51d2-beef-4cab-face-52d1c0e7c51d", "job-9b1f0a77-12a4-4d01-8c3e-7f6b0a779b1f") == 1)
        #expect(roles("mail:ann@example.com", "mail:bob@example.org") == 1)
    }

    @Test(arguments: [":", "/", "-", "_", ".", "|", " ", "#", "::"])
    func `only the stated parts of an ID vary, with any separator`(separator: String) {
        let varying = [
            "17", "user17", "@acme", "ann@example.com", "0e7c51d2-beef-4cab-face-52d1c0e7c51d", "V1StGXR8_Z5jdHi6B-myT",
            "qzkxwpvjbgfymhcu",
        ]
        for part in varying where separator != "." || part != "ann@example.com" {
            for name in ["bill", "subscriptionrenewals", "monthlyActiveUsers", "Zähler"] {
                let pattern = IDPattern.of(["api", part, name, "2027"].joined(separator: separator))
                #expect(pattern == ["api", "…", name, "…"].joined(separator: separator))
            }
        }
    }

    @Test(arguments: [
        ("LIMITER/203.0.113.7/login/5/1/minute", "LIMITER/….….….…/login/…/…/minute"),
        ("user-17-calls-2027", "user-…-calls-…"), ("usage:@big-corp:2027-01", "usage:…:…-…"),
        ("mail:ann_lee+x@my-host.example", "mail:…"), ("ann.lee@example.com", "…"), ("calls:@acme/day", "calls:…/day"),
        ("cus_NffrFeUfNV2Hib", "cus_…"), ("token:-x7KfQ_aB3dE9gh==:day", "token:…:day"), ("Order1234567/a", "…/a"),
    ])
    func `real IDs keep their names`(id: String, pattern: String) { #expect(IDPattern.of(id) == pattern) }

    /// Hexadecimal, Base64 for URLs, Base64, the IDs of Stripe and Firebase, ULIDs, and letters alone.
    @Test(arguments: [
        ("a-f0-9", 8), ("a-zA-Z0-9_-", 22), ("a-zA-Z0-9+/", 24), ("a-zA-Z0-9", 14), ("a-zA-Z0-9", 20), ("A-Z0-9", 26),
        ("a-z", 20), ("a-zA-Z", 16),
    ])
    func `random IDs do not use up the roles`(characters: String, length: Int) throws {
        let allowed = try Regex("[\(characters)]")
        let alphabet = (33..<127).map { String(Unicode.Scalar(UInt8($0))) }.filter { $0.contains(allowed) }
        var generator = RandomGenerator(seed: 1)
        let patterns = (0..<300).map { _ in
            IDPattern.of("user/\((0..<length).map { _ in alphabet.randomElement(using: &generator)! }.joined())/views")
        }
        #expect(Set(patterns).count < RoleCoverage.struckMax / 2)
        #expect(patterns.allSatisfy { $0.hasPrefix("user/") && $0.hasSuffix("/views") })
    }

    @Test func `the retry of a part of a batch keeps the batch's role`() {
        var gate = CommandGate()
        let batch = gate.arrive([0: add("k", to: "day"), 1: add("k", to: "month")], at: .zero, delay: .zero)
        gate.release(batch, with: .unavailable, at: 1)
        #expect(gate.faults(of: batch) == [1: .unavailable])
        let retry = gate.arrive([0: add("k", to: "month")], at: .zero, delay: .zero)
        #expect(retry.role?.text == "batches that begin with add on counter `day`")
    }

    @Test func `all attempts with one key go on together, but each without a key is a new command`() {
        var gate = CommandGate()
        let attempts = ["first", nil, "first", nil].map { gate.arrive([0: add($0)], at: .zero, delay: .zero) }
        #expect(gate.waiting.count == 3)
        for attempt in attempts.prefix(2) { gate.release(attempt) }
        #expect(attempts.map { gate.faults(of: $0) != nil } == [true, true, true, false])
        #expect(attempts.map(gate.hasPassed) == [true, false, true, false])
    }

    @Test func `the verdict says nothing about roles that have met every fault`() {
        let report = report(missing: ["views": [.killAfterFirstAttempt]])
        #expect(report.verdict == "passed: test and journals" && report.partlyWithheld.isEmpty)
    }

    @Test func `the verdict, the JSON and the page name each role that has missed a fault, and the run passes`() throws
    {
        let report = report(missing: ["views": Strike.all(of: .workload), "likes": [.withheldAfterCommit]])
        #expect(report.passed && report.partlyWithheld == ["add on counter `likes`"])
        #expect(
            report.lines.last == "passed: test and journals; not tested: workload for add on counter `views`; "
                + "not tested: withhold (unknown-after-commit) for add on counter `likes`")
        let rows = try #require(JSONValue.parse(JSON.encode(report))["roles"]?["all"]?.array)
        #expect(rows.map { $0["missed"]?["workload"]?.array?.count } == [nil, 3, nil])
        let page = ReportPage(report).html
        #expect(page.contains("<td>add on counter <code>views</code></td><td>not tested</td><td>tested</td>"))
        #expect(!page.contains("`"))
    }
}

extension CommandGate {
    fileprivate func faults(of attempt: Attempt) -> [Int: AnswerFault]? { self[attempt.ticket]?.faults }
}
