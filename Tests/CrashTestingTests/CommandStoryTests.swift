import TestSupport
import Testing

@testable import HoldfastCrashTesting

/// The likely cause tells bugs apart by the fault, the outcome and the next command.
@Suite(.queued) struct CommandStoryTests {
    private static let random = ["8c0f6f0e3c0b4b539a430d6a1c2f7e55", "0d6a1c2f7e558c0f6f0e3c0b4b539a43"]
    private let proxy: HTTPProxy

    init() throws { proxy = try HTTPProxy(targets: [], ports: [], serverPorts: [], queries: [:]) }

    /// The server sends a command, which fails as told or else is acknowledged.
    private func send(
        _ key: String?, to id: String = "calls", by amount: Int = 1, _ response: AnswerFault? = nil,
        isCutOff: Bool = false, during fault: Fault? = nil
    ) {
        var message = HTTPMessage(
            startLine: "POST /v1/entities/counter/\(id)/add HTTP/1.1", body: Array(#"{"by":\#(amount)}"#.utf8))
        if let key { message.fields = [("idempotency-key", key)] }
        var request = ProxiedRequest(message, queries: [:])
        request.isOfServer = true
        proxy.noteFault(fault)
        _ = proxy.noteArrival(of: request)
        let ending = HTTPProxy.Ending(
            results: response?.followsCommit == false ? [:] : [0: .init(status: 200)],
            faults: response.map { [0: $0] } ?? [:], status: response == nil ? 200 : nil)
        proxy.note(isCutOff ? HTTPProxy.Ending(results: [:]) : ending, of: request, since: .now)
    }

    private func cause(ofTestThatFailsAfter fault: Fault? = nil) throws -> LikelyCause {
        var report = CrashTestReport(seed: 1, nodes: 3)
        report.faults = ["kill": 1]
        report.records = [FaultRecord(fault: fault ?? .kill, victims: [], at: 0)]
        report.workload = WorkloadReport(
            command: "true", isTest: true, run: CommandResult(passed: fault == nil, ending: "it ended", output: []),
            check: CommandResult(passed: false, ending: "it ended", output: []), requestsFailed: 0, receipts: 0,
            areJournalsChecked: true, commands: 1, unanswered: UnansweredReport(proxy.record.unanswered, folders: []))
        report.reusedKeys = proxy.record.reusedKeys
        report.conclude()
        return try #require(report.likelyCause)
    }

    @Test(arguments: [random, ["call-2-1799054400", "call-2-1799054402"], ["2@09:00:01", "2@09:00:03"]])
    func `a key that changes with a restart doubles a committed command`(keys: [String]) throws {
        send(keys[1] + "0", .brokenBeforeCommit, during: .workload)
        send(keys[0], .brokenAfterCommit, during: .workload)
        send(keys[1])
        let cause = try cause()
        #expect(
            cause.observation
                == "The server was killed after 1 `add` command on counter `calls` had committed. It then "
                + "sent the same command with another key. The key `\(keys[0])` was followed by `\(keys[1])`.")
        #expect(cause.advice.contains("Derive the key") && !cause.advice.contains("respond"))
        #expect(try self.cause(ofTestThatFailsAfter: .away).advice == cause.advice)
    }

    @Test func `a server that responds first loses the command that it was killed before`() throws {
        send("call-2", .brokenBeforeCommit, during: .workload)
        send("call-7", .brokenAfterCommit, during: .workload)
        send("call-12")
        let cause = try cause()
        #expect(
            cause.observation == "The server was killed before 1 `add` command on counter `calls` had committed. It "
                + "never sent it again with its key.")
        #expect(cause.advice.contains("before you respond") && !cause.advice.contains("key"))
    }

    @Test(arguments: [random, ["order-100234", "order-100235"]])
    func `the next call is not taken for a retry if the server keeps its keys`(keys: [String]) throws {
        send("kept", .brokenAfterCommit, during: .workload)
        send("kept")
        send(keys[0], .unavailable, during: .withhold)
        send(keys[1])
        let cause = try cause()
        #expect(
            cause.observation == "During the fault `withhold`, 1 `add` command on counter `calls` failed without a "
                + "commit. After that, the server never sent it again with its key.")
        #expect(cause.advice.contains("ignored the error"))
    }

    @Test(arguments: ["call-5-retry", random[0]])
    func `a new key after a lost response is a retry even if the server keeps its keys`(next: String) throws {
        send("kept", .brokenAfterCommit, during: .workload)
        send("kept")
        send("call-5", .unknownAfterCommit, during: .withhold)
        send(next)
        let cause = try cause()
        #expect(cause.observation.contains("with another key") && cause.advice.hasSuffix("Retry with the same key."))
    }

    @Test func `a command that was not stalled may come again within its second, and vouches for no key`() throws {
        send("call-0-1799054400", .brokenAfterCommit, during: .workload)
        send("call-0-1799054402")
        send("call-1-1799054402", isCutOff: true, during: .workload)
        send("call-1-1799054402")
        #expect(try cause().observation.contains("sent the same command with another key"))
    }

    @Test func `a command that keeps its key does not vouch for another command of the call`() throws {
        send("call-1", to: "calls:@acme:day", .brokenAfterCommit, during: .workload)
        send("call-1", to: "calls:@acme:day")
        send(Self.random[0], to: "calls:@acme", .brokenAfterCommit, during: .workload)
        send(Self.random[1], to: "calls:@acme")
        #expect(try cause().observation.contains("sent the same command with another key"))
    }

    @Test(arguments: ["call-N-T", "T:N"])
    func `concurrent callers are paired with their own retries`(pattern: String) {
        func key(_ call: Int, at time: Int) -> String {
            pattern.replacing("N", with: "\(call)").replacing("T", with: "\(1_799_054_400 + time)")
        }
        func command(_ key: String) -> ProxiedCommand {
            ProxiedCommand(kind: "counter", id: "a", name: "add", key: key)
        }
        var unanswered = UnansweredCommands()
        for call in 1...4 { unanswered.note(.init(outcome: .committed, sentAt: ""), of: command(key(call, at: 0))) }
        for call in [3, 1, 4, 2] { unanswered.noteArrival(of: command(key(call, at: 2)), payload: nil) }
        #expect(unanswered.entries.map(\.nextKey) == (1...4).map { key($0, at: 2) })
    }

    @Test func `a retry without a key is named`() throws {
        send(nil, .unknownAfterCommit, during: .errors)
        send(nil)
        let cause = try cause()
        #expect(cause.observation.hasPrefix("During the fault `errors`") && cause.observation.contains("without a key"))
    }

    @Test func `a command with another payload, or during the retries, is no repeat`() {
        send(Self.random[0], .unknownAfterCommit, during: .withhold)
        send(Self.random[1])
        send(Self.random[0], .unknownAfterCommit, during: .withhold)
        send(Self.random[1] + "0", by: 2)
        #expect(proxy.record.unanswered.entries.map(\.isRepeated) == [false])
    }

    @Test(arguments: [Fault.lag, .away, .reads, .workload, .withhold])
    func `evidence that fits no cause says so, and does not blame the last fault`(fault: Fault) throws {
        send(Self.random[0], .unavailable, during: .errors)
        send(Self.random[1])
        let cause = try cause(ofTestThatFailsAfter: fault)
        #expect(
            cause.observation == "Unknown. The evidence fits no cause. No HTTP command seems to be lost or doubled.")
        #expect(cause.advice == "The output of the test is below.")
    }

    @Test func `an acknowledged key that comes again after a restart is reported`() throws {
        for key in ["call-1", "call-2", "call-2", "call-3"] { send(key) }
        #expect(try cause().observation.hasPrefix("Unknown"))
        proxy.noteKill()
        for key in ["call-1", "call-2"] { send(key) }
        #expect(
            try cause().observation == "The key `call-1` of `add` on counter `calls` had been acknowledged, and came "
                + "again after a restart of the server. So did 1 other key.")
    }

    @Test func `the replay in the retry of an interrupted call is reported only if nothing else is`() throws {
        send("call-1", to: "quota")
        send("call-1", to: "bill", .brokenBeforeCommit, during: .workload)
        proxy.noteKill()
        send("call-1", to: "quota")
        #expect(try !cause().observation.contains("`quota`"))
        send("call-1", to: "bill")
        #expect(try cause().observation.hasPrefix("The key `call-1` of `add` on counter `quota`"))
    }
}
