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

    @Test func `receipts are counted as a set would count them`() {
        var generator = RandomGenerator(seed: 1)
        let indexes = (0..<300).map { _ in Int64.random(in: 1...300, using: &generator) }
        var receipts = Receipts()
        for index in indexes { receipts.insert(Receipts.Receipt(shard: "s", index: index, term: 1)) }
        let distinct = Set(indexes)
        for first in Int64(0)...301 { #expect(receipts.count(in: "s", from: first) == distinct.count { $0 >= first }) }
    }
}
