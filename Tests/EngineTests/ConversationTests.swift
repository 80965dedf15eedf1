import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastEngine

/// A node's answers, request by request.
@Suite(.queued) struct ConversationTests {
    private static let transcripts = Transcripts()

    private static func text(_ response: Response?) -> String {
        func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
        return switch response {
        case .committed(let done): "committed at \(done.index), revision \(done.revision): \(text(done.reply))"
        case .answered(let answer): "answered as of \(answer.index), revision \(answer.revision): \(text(answer.value))"
        case .refused(let refused): "refused: \(refused.message)"
        case .failed(let failure): "\(failure.outcome), \(failure.failure.code): \(failure.failure.message)"
        case .document(let body): text(body)
        case nil: "no answer yet"
        }
    }

    private func command(_ name: String, _ payload: String, to id: String, key: String? = nil) -> Request {
        .command(
            EntityCommand(
                kind: "counter", entity: Array(id.utf8), name: name, payload: Array(payload.utf8),
                request: key.map { .key(Array($0.utf8)) }))
    }

    private func query(_ name: String, of id: String, kind: String = "counter") -> Request {
        .query(
            EntityQuery(
                kind: kind, entity: Array(id.utf8), name: name, payload: name.isEmpty ? [] : Array("{}".utf8),
                consistency: .linearizable))
    }

    @Test func `a node answers commands, questions and mistakes`() throws {
        let node = try LoneNode()
        var lines: [String] = []
        func ask(_ what: String, _ request: Request) {
            let token = node.ask(request)
            lines.append("\(what)\n  \(Self.text(node.responses[token]))")
        }
        ask("increment alice by 5 under the key k", command("increment", #"{"by":5}"#, to: "alice", key: "k"))
        ask("the same again", command("increment", #"{"by":5}"#, to: "alice", key: "k"))
        ask("increment alice by 6 under the key k", command("increment", #"{"by":6}"#, to: "alice", key: "k"))
        ask("the balance of alice", query("balance", of: "alice"))
        ask("the state of alice", query("", of: "alice"))
        ask("the state of bob, whom nobody has touched", query("", of: "bob"))
        ask("increment alice by the largest number", command("increment", #"{"by":9223372036854775807}"#, to: "alice"))
        ask("an unknown command", command("double", "{}", to: "alice"))
        ask("an unknown query", query("half", of: "alice"))
        ask("an unknown kind", query("balance", of: "alice", kind: "account"))
        ask("a payload that is no number", command("increment", #"{"by":"five"}"#, to: "alice"))
        ask("an id that is too long", query("balance", of: String(repeating: "x", count: 513)))
        #expect(Self.transcripts.difference(lines.joined(separator: "\n"), "conversation") == nil)
    }
}
