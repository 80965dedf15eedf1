import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastGateway

/// The HTTP status for each failure of a node.
@Suite(.queued, .endsIfHung) struct FailureTests {
    private static let path = "/v1/entities/counter/alice/increment"

    private func answer(
        _ response: Response, _ fields: [String] = [], method: String = "POST", path: String = path
    ) async throws -> HTTPAnswer {
        let box = Box()
        try await GatewayStage.run(ScriptedBackend { _ in response }) { address in
            await box.set(
                try await HTTPAnswer.to(method, path, fields, body: method == "POST" ? #"{"by":1}"# : nil, at: address))
        }
        return try #require(await box.answer)
    }

    private actor Box {
        var answer: HTTPAnswer?
        func set(_ new: HTTPAnswer) { answer = new }
    }

    @Test func `not committed is a 503 with Retry-After`() async throws {
        let soon = try await answer(
            .failed(RequestFailure(.notCommitted, .overloaded, "too much", retryAfterMilliseconds: 100)))
        #expect(soon.status == 503 && soon.errorCode == "overloaded" && soon.fields["retry-after"] == "1", "\(soon)")
        let later = try await answer(
            .failed(RequestFailure(.notCommitted, .unavailable, "nobody", retryAfterMilliseconds: 2_001)))
        #expect(later.status == 503 && later.fields["retry-after"] == "3", "\(later)")
        let unsaid = try await answer(.failed(RequestFailure(.notCommitted, .timedOut, "late")))
        #expect(unsaid.status == 503 && unsaid.fields["retry-after"] == "1", "\(unsaid)")
    }

    @Test func `events that are all trimmed are a 410, not an empty list`() async throws {
        let page = try JSON.encode(EventPage(events: [], through: .zero, isLast: true))
        let state = Answered(group: GroupID(1), shard: 0, index: .zero, term: .zero, revision: 5, value: [])
        let backend = ScriptedBackend { request in
            if case .history = request { .document(page) } else { .answered(state) }
        }
        try await GatewayStage.run(backend) { address in
            for (after, status) in [(0, 410), (4, 410), (5, 200), (6, 409)] {
                let answer = try await HTTPAnswer.to("GET", "/v1/entities/counter/a/events?after=\(after)", at: address)
                #expect(answer.status == status, "\(answer)")
            }
        }
    }

    @Test func `an unknown outcome is a 504 with the caller's key`() async throws {
        let keyed = try await answer(
            .failed(RequestFailure(.unknown, .timedOut, "no answer")), ["Idempotency-Key: mine"])
        #expect(keyed.status == 504 && keyed.errorCode == "outcome-unknown", "\(keyed)")
        #expect(keyed.json["error"]?["requestID"]?.string == "mine")
        #expect(keyed.fields["x-request-id"] == "mine")
        let bare = try await answer(.failed(RequestFailure(.unknown, .timedOut, "no answer")))
        #expect(bare.status == 504 && bare.message.contains("Idempotency-Key"), "\(bare)")
    }

    @Test func `an unanswered read is a 503, whatever outcome the node reports`() async throws {
        let unknown = try await answer(
            .failed(RequestFailure(.unknown, .timedOut, "late")), method: "GET", path: "/v1/entities/counter/alice")
        #expect(unknown.status == 503, "\(unknown)")
        let cluster = try await answer(
            .failed(RequestFailure(.notCommitted, .unavailable, "nobody")), method: "GET", path: "/v1/cluster")
        #expect(cluster.status == 503, "\(cluster)")
    }

    @Test func `an unexpected response from the node is a 500`() async throws {
        let odd = try await answer(.document([]), method: "GET", path: "/v1/entities/counter/alice")
        #expect(odd.status == 500 && odd.errorCode == "unreadable-reply", "\(odd)")
        let events = try await answer(.document([0x7B]), method: "GET", path: "/v1/entities/counter/alice/events")
        #expect(events.status == 500, "\(events)")
    }

    @Test func `a node with a stalled loop fails the liveness probe at once`() async throws {
        let backend = ScriptedBackend(isAlive: false) { _ in
            try? await Task.sleep(for: .seconds(3_600))
            return .document([])
        }
        try await GatewayStage.run(backend) { address in
            let health = try await HTTPAnswer.to("GET", "/healthz", at: address)
            #expect(health.status == 503 && health.json["status"]?.string == "not alive", "\(health)")
        }
    }

    @Test func `the readiness probe gives its reasons, and does not affect the liveness probe`() async throws {
        try await GatewayStage.run(ScriptedBackend(reasons: ["the disk is full"]) { _ in .document([]) }) { address in
            let ready = try await HTTPAnswer.to("GET", "/readyz", at: address)
            #expect(ready.status == 503 && ready.json["reasons"]?[0]?.string == "the disk is full", "\(ready)")
            #expect(try await HTTPAnswer.to("GET", "/readyz?shards=any", at: address).status == 200)
            #expect(try await HTTPAnswer.to("GET", "/readyz?shards=7", at: address).status == 503)
            #expect(try await HTTPAnswer.to("GET", "/healthz", at: address).status == 200)
        }
        try await GatewayStage.run(ScriptedBackend(concerns: ["a long read"]) { _ in .document([]) }) { address in
            let ready = try await HTTPAnswer.to("GET", "/readyz", at: address)
            #expect(ready.status == 200 && ready.json["concerns"]?[0]?.string == "a long read", "\(ready)")
        }
        try await GatewayStage.runNode { address in
            // The new shards must elect their owners first.
            let ready = try await eventually {
                try await HTTPAnswer.to("GET", "/readyz", at: address)
            } until: {
                $0.status == 200
            }
            #expect(ready.status == 200 && ready.json["status"]?.string == "ready", "\(ready)")
        }
    }

    @Test func `a page of an allowed origin can read every error, also for incomplete requests`() async throws {
        let (gate, opening) = AsyncStream.makeStream(of: Void.self)
        let (arrivals, arrival) = AsyncStream.makeStream(of: Void.self)
        let backend = ScriptedBackend { _ in
            arrival.yield()
            for await _ in gate {}
            return .failed(RequestFailure(.notCommitted, .unavailable, "at last"))
        }
        let origin = "Origin: https://shop.example"
        let change = { @Sendable (configuration: inout GatewayConfiguration) in
            configuration.origins = ["https://shop.example"]
            (configuration.requestsMax, configuration.headerBytesMax) = (1, 1_000)
            configuration.pauseTimeout = .milliseconds(100)
        }
        try await GatewayStage.run(backend, change: change) { address in
            async let pending = HTTPAnswer.to("POST", Self.path, body: "{}", at: address)
            for await _ in arrivals { break }
            let question = try await HTTPAnswer.to(
                "OPTIONS", Self.path, [origin, "Access-Control-Request-Method: POST"], at: address)
            #expect(question.status == 204, "a browser shows its page nothing else: \(question)")
            let head = "HTTP/1.1\r\nHost: a\r\n\(origin)\r\n"
            for (request, status) in [
                ("POST \(Self.path) \(head)Connection: close\r\n\r\n", 503),
                ("GET /healthz \(head)", 408),
                ("POST /v1/cluster/move \(head)Content-Type: application/json\r\nContent-Length: 9\r\n\r\n{", 408),
                (
                    "POST /v1/cluster/move \(head)Content-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n",
                    400
                ),
                ("GET /healthz \(head)no field\r\n\r\n", 400),
                ("GET /healthz \(head)X: \(String(repeating: "x", count: 2_000))\r\n\r\n", 431),
            ] {
                let answer = try await HTTPAnswer.to(Array(request.utf8), at: address)
                #expect(answer.status == status, "\(request): \(answer)")
                #expect(
                    answer.fields["access-control-allow-origin"] == "https://shop.example", "\(request): \(answer)")
            }
            opening.finish()
            #expect(try await pending.message == "at last")
        }
    }

    @Test func `concurrent requests beyond the limit are refused at once`() async throws {
        let (gate, opening) = AsyncStream.makeStream(of: Void.self)
        let (arrivals, arrival) = AsyncStream.makeStream(of: Void.self)
        let backend = ScriptedBackend { _ in
            arrival.yield()
            for await _ in gate {}
            return .failed(RequestFailure(.notCommitted, .unavailable, "at last"))
        }
        try await GatewayStage.run(backend, change: { $0.requestsMax = 1 }) { address in
            async let pending = HTTPAnswer.to("POST", Self.path, body: "{}", at: address)
            for await _ in arrivals { break }
            let refused = try await HTTPAnswer.to("POST", Self.path, body: "{}", at: address)
            #expect(refused.status == 503 && refused.errorCode == "overloaded", "\(refused)")
            #expect(refused.fields["retry-after"] == "1")
            // The refused request's body is not read as the next request, and health checks are answered all the same.
            try await HTTPConnection.with(address) { reader, writer in
                let command =
                    "POST \(Self.path) HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n{\"by\": 1}"
                try await writer.send(command + "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n")
                _ = try await reader.read(until: "alive")
                let text = String(decoding: reader.received, as: UTF8.self)
                let (first, second) = (text.firstRange(of: "503 Service Unavailable"), text.firstRange(of: "200 OK"))
                #expect(
                    first.map { first in second.map { first.lowerBound < $0.lowerBound } ?? false } ?? false, "\(text)")
            }
            opening.finish()
            #expect(try await pending.message == "at last")
            // The slot is free again.
            #expect(try await HTTPAnswer.to("POST", Self.path, body: "{}", at: address).message == "at last")
        }
    }

    @Test func `requests in a row on one connection need one slot`() async throws {
        let (gate, opening) = AsyncStream.makeStream(of: Void.self)
        let (arrivals, arrival) = AsyncStream.makeStream(of: Void.self)
        let backend = ScriptedBackend { _ in
            arrival.yield()
            for await _ in gate {}
            return .failed(RequestFailure(.notCommitted, .unavailable, "at last"))
        }
        let command =
            "POST \(Self.path) HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}"
        try await GatewayStage.run(backend, change: { $0.requestsMax = 1 }) { address in
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send(command + command + command)
                for await _ in arrivals { break }
                opening.finish()
                _ = try await reader.read { $0.ranges(of: "at last").count == 3 }
                let text = String(decoding: reader.received, as: UTF8.self)
                #expect(text.ranges(of: "at last").count == 3, "\(text)")
            }
            // And it is free again.
            #expect(try await HTTPAnswer.to("POST", Self.path, body: "{}", at: address).message == "at last")
        }
    }
}
