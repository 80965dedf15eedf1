import HoldfastNode
import Synchronization
import TestSupport
import Testing

@testable import HoldfastGateway

@Suite(.queued, .endsIfHung) struct OutboxTests {
    /// Gives up what it is asked for until somebody has brought paper.
    private final class Printer: Sendable {
        private let state = Mutex((hasPaper: false, printed: [String]()))
        func bringPaper() { state.withLock { $0.hasPaper = true } }
        var printed: [String] { state.withLock { $0.printed.sorted() } }

        var handlers: EffectHandlers {
            var effects = EffectHandlers()
            effects.handle(Note.Print.Paper.self) { [self] _, run in
                try state.withLock {
                    guard $0.hasPaper else { throw EffectFailure.givenUp("there is no paper") }
                    $0.printed.append(run.entity)
                }
            }
            return effects
        }
    }

    @Test func `a caller can wait for its command's flow to end, and again under the same key`() async throws {
        let printer = Printer()
        try await GatewayStage.runNode(effects: printer.handlers) { address in
            func print(wait: String) async throws -> HTTPAnswer {
                try await HTTPAnswer.to(
                    "POST", "/v1/entities/note/a/print?wait=\(wait)", ["Idempotency-Key: once"], body: "{}", at: address
                )
            }
            for wait in ["61", "-1", "5s", ""] { #expect(try await print(wait: wait).errorCode == "malformed") }
            let parked = try await print(wait: "60")
            #expect(
                parked.status == 202 && parked.body.contains("waits for an operator; `outbox list` shows it as note/"))
            #expect(parked.json["reply"] == true && parked.json["unfinished"] != nil)
            printer.bringPaper()
            _ = try await HTTPAnswer.to("POST", "/v1/outbox/retry", body: #"{"all":true}"#, at: address)
            let finished = try await print(wait: "60")
            #expect(finished.status == 200 && printer.printed == ["a"])
            #expect(finished.json["receipt"] == parked.json["receipt"])
        }
    }

    @Test func `a caller whose effect was dropped gets 202, alone and in a batch`() async throws {
        let printer = Printer()
        try await GatewayStage.runNode(effects: printer.handlers) { address in
            func print(key: String) async throws -> HTTPAnswer {
                try await .to("POST", "/v1/entities/note/a/print?wait=60", ["Idempotency-Key: \(key)"], at: address)
            }
            #expect(try await print(key: "first").status == 202)
            let outbox = try await HTTPAnswer.to("GET", "/v1/outbox", at: address)
            let id = try #require(outbox.json["items"]?[0]?["id"]?.string)
            _ = try await HTTPAnswer.to("POST", "/v1/outbox/drop", body: #"{"id":"\#(id)"}"#, at: address)
            let dropped = try await print(key: "first")
            #expect(dropped.status == 202 && dropped.body.contains("an operator dropped"), "\(dropped)")
            let body = #"{"requests":[{"kind":"note","id":"a","command":"print","key":"first"}]}"#
            let batch = try await HTTPAnswer.to("POST", "/v1/batch?wait=60", body: body, at: address)
            #expect(batch.json["results"]?[0]?["status"] == 202, "\(batch)")
            printer.bringPaper()
            #expect(try await print(key: "second").status == 200)
        }
    }

    @Test func `waiting callers leave the request slots to others, and are bounded themselves`() async throws {
        var effects = EffectHandlers()
        let (started, start) = AsyncStream.makeStream(of: Void.self)
        let isOver = Mutex(false)
        effects.handle(Note.Print.Paper.self) { _, _ in
            start.yield()
            while !isOver.withLock({ $0 }) { try await Task.sleep(for: .milliseconds(10)) }
        }
        try await GatewayStage.runNode(effects: effects, change: { $0.requestsMax = 1 }) { address in
            try await withThrowingTaskGroup(of: Int.self) { callers in
                var starts = started.makeAsyncIterator()
                for note in 1...9 {
                    callers.addTask {
                        try await HTTPAnswer.to(
                            "POST", "/v1/entities/note/\(note)/print?wait=60", body: "{}", at: address
                        )
                        .status
                    }
                    await starts.next()
                    // The effect may start before the caller's wait does.
                    while try await HTTPAnswer.to("GET", "/v1/entities/counter/a", at: address).status == 503 {}
                }
                #expect(try await callers.next() == 202)
                isOver.withLock { $0 = true }
                #expect(try await callers.reduce(into: []) { $0.append($1) } == Array(repeating: 200, count: 8))
            }
        }
    }

    @Test func `parked work is retried in bulk: by kind, by handler or all of it`() async throws {
        let printer = Printer()
        try await GatewayStage.runNode(effects: printer.handlers) { address in
            func parked() async throws -> [String] {
                try await HTTPAnswer.to("GET", "/v1/outbox?parked=true", at: address).json["items"]?.array?.compactMap {
                    $0["parked"]?.string
                } ?? []
            }
            func retry(_ body: String, _ path: String = "/v1/outbox/retry") async throws -> HTTPAnswer {
                try await HTTPAnswer.to("POST", path, body: body, at: address)
            }
            let notes = ["a", "b", "c", "d"]
            for note in notes {
                #expect(
                    try await HTTPAnswer.to("POST", "/v1/entities/note/\(note)/print", body: "{}", at: address).status
                        == 200)
            }
            while try await parked().count < notes.count { try await Task.sleep(for: .milliseconds(10)) }
            #expect(Set(try await parked()) == ["there is no paper"])

            for body in [#"{"kind":"counter"}"#, #"{"handler":"ink"}"#] {
                #expect(try await retry(body).body == #"{"retried":0}"#)
            }
            for (body, path) in [
                ("{}", "retry"), (#"{"all":false}"#, "retry"), (#"{"id":"note/0-1","all":true}"#, "retry"),
                (#"{"all":true}"#, "drop"), ("{}", "drop"),
            ] {
                let answer = try await retry(body, "/v1/outbox/\(path)")
                #expect(answer.status == 400 && answer.errorCode == "malformed", "\(path) \(body): \(answer)")
            }
            #expect(try await retry(#"{"kind":"nothing"}"#).status == 404)
            #expect(printer.printed.isEmpty)
            #expect(try await parked().count == notes.count)

            // In vain, and they wait again.
            #expect(try await retry(#"{"all":true}"#).body == #"{"retried":4}"#)
            while try await parked().count < notes.count { try await Task.sleep(for: .milliseconds(10)) }
            printer.bringPaper()
            #expect(try await retry(#"{"kind":"note","handler":"paper"}"#).body == #"{"retried":4}"#)
            while printer.printed.count < notes.count { try await Task.sleep(for: .milliseconds(10)) }
            #expect(printer.printed == notes)
        }
    }
}
