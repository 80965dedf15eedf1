import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct ProxyTests {
    private func request(_ line: String, key: String? = nil, body: String = "") -> ProxiedRequest {
        var message = HTTPMessage(startLine: line + " HTTP/1.1", body: Array(body.utf8))
        if let key { message.fields = [("idempotency-key", key)] }
        return ProxiedRequest(message, queries: ["counter": ["balance"]])
    }

    private func add(to id: String, key: String) -> ProxiedRequest {
        request("POST /v1/entities/counter/\(id)/add", key: key)
    }

    private func json(in message: [UInt8]?) throws -> JSONValue {
        var rest = message
        var reader = HTTPReader(bytesMax: 1 << 20)
        let head = try reader.head { rest.take() }
        return try JSONValue.parse(reader.body(after: head) { nil })
    }

    @Test func `messages are found in pieces of any size, and keep their bytes`() throws {
        let messages = [
            ("POST /a HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc", "abc"), ("GET /b HTTP/1.0\n\n", ""),
            ("POST /c HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n1;x\r\na\r\n2\r\nbc\r\n0\r\nA: b\r\n\r\n", "abc"),
        ]
        let bytes = Array(messages.map(\.0).joined().utf8)
        for size in 1...bytes.count {
            var pieces = stride(from: 0, to: bytes.count, by: size).map { Array(bytes[$0...].prefix(size)) }[...]
            var reader = HTTPReader(bytesMax: 1_000)
            for (text, expected) in messages {
                let head = try reader.head { pieces.popFirst() }
                let body = try reader.body(after: head) { pieces.popFirst() }
                let original = reader.takeMessage()
                #expect(body == Array(expected.utf8) && original == Array(text.utf8))
            }
        }
    }

    @Test(arguments: ["-1", "x", "9223372036854775807"])
    func `a wrong length is left to the node`(length: String) {
        let message = Array("POST /a HTTP/1.1\r\nContent-Length: \(length)\r\n\r\n".utf8)
        #expect(throws: HTTPReader.Stop.unreadable) { try json(in: message) }
    }

    @Test func `commands are told from queries and from checks of health`() {
        #expect(request("GET /readyz?x").message.isProbe && !request("GET /v1/entities/counter/readyz").message.isProbe)
        #expect(request("POST /v1/entities/counter/a/balance").commands.isEmpty)
        #expect(
            request("POST /v1/entities/counter/a%2Fb/add?wait=1", key: "k").commands
                == [0: ProxiedCommand(kind: "counter", id: "a/b", name: "add", key: "k")])
    }

    @Test func `an item without a commit never reaches the node, and the others keep their results`() throws {
        let items = ["a", "b", "c", "d"].map { #"{"kind":"counter","id":"\#($0)","command":"add"}"# }
        let batch = request("POST /v1/batch", body: #"{"requests":[\#(items.joined(separator: ","))]}"#)
        let faults: [Int: AnswerFault] = [0: .unavailable, 1: .unknownAfterCommit, 2: .unknownBeforeCommit]
        #expect(
            try json(in: batch.forwarded(under: faults))["requests"]?.array?.map { $0["id"]?.string } == ["b", "d"])
        let answer = HTTPMessage(
            startLine: "HTTP/1.1 200 OK",
            body: Array(#"{"results":[{"status":200,"body":{}},{"status":422,"body":{}}]}"#.utf8))
        let results = batch.results(in: answer, under: faults)
        let changed = try json(in: batch.batchAnswer(answer, results, under: faults))
        #expect(changed["results"]?.array?.compactMap { $0["status"]?.integer } == [503, 504, 504, 422])
        let ending = HTTPProxy.Ending(results: results, faults: faults, status: 200)
        #expect((0..<4).map(ending.unansweredOutcome) == [.notCommitted, .committed, .notCommitted, nil])
    }

    @Test(arguments: [true, false])
    func `each error comes, to one entity or to many`(isOneEntity: Bool) {
        var faults = AnswerFaults(seed: 1)
        faults.mode = .errors
        let given = (0..<11).flatMap {
            faults.choose(for: add(to: isOneEntity ? "a" : "e\($0)", key: "k\($0)"), at: 0).values
        }
        #expect(Set(given).count == 5)
        let families = Set([isOneEntity ? "a" : "e1"].compactMap { add(to: $0, key: "k").commands[0]?.family })
        #expect(faults.hasGivenAllErrors(to: families) && !AnswerFaults(seed: 1).hasGivenAllErrors(to: families))
    }

    @Test func `a command is withheld under its key, for longer than clients retry`() {
        var faults = AnswerFaults(seed: 1)
        func attempt(_ key: String, at second: Int64) -> AnswerFault? {
            faults.choose(for: add(to: "a", key: key), at: second * 1_000_000_000)[0]
        }
        faults.mode = .withholding
        let first = ["a", "b", "c", "d"].map { attempt($0, at: 0) }
        #expect(first == [.unknownAfterCommit, .unknownBeforeCommit, .unavailable, nil])
        faults.mode = .none
        #expect(attempt("a", at: 34) == .unknownAfterCommit)
        #expect(attempt("new", at: 34) == nil && attempt("a", at: 35) == nil)
    }

    @Test func `doubt ends before clients give up, and leaves all responses of withhold to come`() throws {
        var faults = AnswerFaults(seed: 1)
        faults.mode = .doubting
        let chosen = withhold("a", in: &faults)
        let (request, fault) = try #require(chosen)
        faults.mode = .none
        let retries = [19, 20].map { faults.choose(for: request, at: $0 * 1_000_000_000)[0] }
        #expect(fault == .unknownAfterCommit && retries == [.unknownAfterCommit, nil])
        faults.heal()
        faults.mode = .withholding
        #expect(withhold("a", in: &faults)?.1 == .unknownAfterCommit)
    }

    private func withhold(_ id: String, in faults: inout AnswerFaults) -> (ProxiedRequest, AnswerFault)? {
        let request = add(to: id, key: "k")
        return faults.choose(for: request, at: 0)[0].map { (request, $0) }
    }

    @Test func `the first response of withhold can be chosen, and a second caller gets another`() {
        var faults = AnswerFaults(seed: 1)
        faults.firstWithholding = .unavailable
        faults.mode = .withholding
        let given = ["a", "b"].map { faults.choose(for: add(to: "a", key: $0), at: 0)[0] }
        #expect(given == [.unavailable, .unknownAfterCommit])
    }

    @Test func `each command of a single caller first loses the response to a commit, in whichever round`() {
        var faults = AnswerFaults(seed: 1)
        for expected in AnswerFaults.withholdings {
            for id in ["rate", "quota", "usage:acme"] {
                faults.heal()
                faults.mode = .withholding
                #expect(withhold(id, in: &faults)?.1 == expected)
            }
        }
    }

    @Test func `refusals do not use up the turn of the withheld commit`() throws {
        var faults = AnswerFaults(seed: 1)
        faults.mode = .withholding
        for _ in 0..<5 {
            let chosen = withhold("a", in: &faults)
            let (request, fault) = try #require(chosen)
            #expect(fault == .unknownAfterCommit)
            faults.noteRefusal(of: request, at: 0)
            #expect(faults.withheldUntil == nil)
        }
    }

    @Test func `the next fault waits for interrupted commands, but only once for an abandoned one`() {
        let commands = ["retried", "abandoned"].map { ProxiedCommand(kind: "counter", id: "a", name: "add", key: $0) }
        var interrupted = InterruptedCommands()
        interrupted.noteAttempt(of: commands[0])
        interrupted.noteEndOfFault()
        interrupted.noteAttempt(of: commands[1])
        #expect(!interrupted.areDone)
        interrupted.noteResponse(to: commands[0])
        #expect(interrupted.areDone)
        interrupted.noteEndOfFault()
        #expect(!interrupted.areDone)
        interrupted.noteEndOfFault()
        #expect(interrupted.areDone)
    }

    @Test func `a busy entity does not hide that a quiet one lacks answers of withhold`() {
        var faults = AnswerFaults(seed: 1)
        for key in ["a", "b", "c"] {
            _ = faults.choose(for: add(to: "quiet", key: key), at: 0)
            _ = faults.choose(for: add(to: "retried", key: "k"), at: 0)
        }
        for _ in 0..<3 {
            #expect(faults.partlyWithheld == ["add on counter `quiet`"])
            faults.heal()
            faults.mode = .withholding
            for number in 0..<9 { _ = faults.choose(for: add(to: "busy", key: "k\(number)"), at: 0) }
            _ = faults.choose(for: add(to: "quiet", key: "k"), at: 0)
        }
        #expect(faults.partlyWithheld.isEmpty)
    }

    @Test func `a read that was repeated fails for longer than clients retry, and a single one does not`() {
        var faults = AnswerFaults(seed: 1)
        func fails(_ id: String, at second: Int64) -> Bool {
            !faults.choose(for: request("POST /v1/entities/counter/\(id)/balance"), at: second * 1_000_000_000).isEmpty
        }
        #expect(["price", "price", "price", "result"].allSatisfy { !fails($0, at: 0) })
        faults.failRepeatedReads()
        #expect(fails("price", at: 10) && fails("price", at: 44) && !fails("price", at: 45))
        #expect((0..<5).allSatisfy { _ in !fails("result", at: 20) })
    }

    @Test func `batches are named as such, as any of their items may get the answer`() {
        var faults = AnswerFaults(seed: 1)
        for key in ["a", "b", "c"] {
            let items = ["x", "y"].map { #"{"kind":"counter","id":"\#($0)","command":"add","key":"\#(key)"}"# }
            let body = #"{"requests":[\#(items.joined(separator: ","))]}"#
            _ = faults.choose(for: request("POST /v1/batch?wait=1", body: body), at: 0)
        }
        #expect(faults.partlyWithheld == ["batches that begin with add on counter `x`"])
    }

    @Test(arguments: [AnswerFaults.Mode.stalling(afterCommit: true), .doubting, .errors, .withholding])
    func `the test's own commands do not fail in place of its server's`(mode: AnswerFaults.Mode) {
        var faults = AnswerFaults(seed: 1)
        faults.sparesTest = mode != .stalling(afterCommit: true)
        faults.mode = mode
        #expect((0..<9).allSatisfy { faults.choose(for: add(to: "a", key: "k\($0)"), at: 0).isEmpty })
    }

    @Test func `entities with one command each share the answers of withhold, or the verdict names them`() {
        var faults = AnswerFaults(seed: 1)
        for number in 0..<3 { _ = faults.choose(for: add(to: "order:\(number)", key: "k"), at: 0) }
        #expect(faults.partlyWithheld == ["add on counter `order:…`"])
        faults.mode = .withholding
        let given = (3..<9).flatMap { faults.choose(for: add(to: "order:\($0)", key: "k"), at: 0).values }
        #expect(Set(given) == Set(AnswerFaults.withholdings) && faults.partlyWithheld.isEmpty)
    }

    @Test func `the report names the commands that never got an answer`() {
        var unanswered = UnansweredCommands()
        func like(_ key: String) -> ProxiedCommand {
            ProxiedCommand(kind: "counter", id: "likes", name: "add", key: key)
        }
        func fail(_ key: String, _ outcome: UnansweredCommands.Outcome, isReplayed: Bool = false) {
            let sentAt = "2026-03-01T12:00:00.123Z"
            unanswered.note(.init(outcome: outcome, isReplayed: isReplayed, sentAt: sentAt), of: like(key))
        }
        for key in ["a", "b", "c", "d"] { fail(key, .committed) }
        fail("c", .notCommitted)
        unanswered.noteAnswer(to: like("d"))
        fail("d", .committed, isReplayed: true)
        let lines = UnansweredReport(unanswered, folders: []).lines
        #expect(lines[0].contains("3 `add` commands on counter `likes` committed, but the response was lost"))
        #expect(
            Array(lines.dropFirst()) == ["a", "b", "c, 2 attempts"].map { "  12:00:00.123Z add on `likes`, key \($0)" })
        for number in 0..<UnansweredCommands.entriesMax { fail("\(number)", .unknown) }
        #expect(!unanswered.isComplete && unanswered.entries.count == UnansweredCommands.entriesMax)
        #expect(UnansweredReport.literal("$'") == "CAST(x'2427' AS TEXT)")
    }

    @Test func `unanswered commands of one millisecond keep their order`() {
        var unanswered = UnansweredCommands()
        let ids = (0..<20).map { "c\($0)" }
        for id in ids {
            let command = ProxiedCommand(kind: "counter", id: id, name: "add", key: "k")
            unanswered.note(.init(outcome: .unknown, sentAt: "2026-03-01T12:00:00.123Z"), of: command)
        }
        #expect(unanswered.entries.map(\.id) == ids)
    }

    @Test func `receipts are counted as a set would count them`() {
        var generator = RandomGenerator(seed: 1)
        let indexes = (0..<300).map { _ in Int64.random(in: 1...300, using: &generator) }
        var receipts = Receipts()
        for index in indexes { receipts.insert(Receipts.Receipt(shard: "s", index: index, term: 1)) }
        let distinct = Set(indexes)
        for first in Int64(0)...301 { #expect(receipts.count(in: "s", from: first) == distinct.count { $0 >= first }) }
    }
}
