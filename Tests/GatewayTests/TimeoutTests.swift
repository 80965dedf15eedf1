import HoldfastEntities
import HoldfastProtocol
import NIOCore
import TestSupport
import Testing

@testable import HoldfastGateway

/// No client can hold a connection, a slot, a stream or memory for an unlimited time.
@Suite(.queued, .timeLimit(.minutes(2))) struct TimeoutTests {
    private static let head =
        "POST /v1/entities/counter/alice/increment HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n"
    private let backend = ScriptedBackend { _ in .failed(RequestFailure(.notCommitted, .unavailable, "at last")) }

    @Test func `a slow body is accepted while it makes progress, and a stalled one times out`() async throws {
        try await GatewayStage.run(backend, change: { $0.pauseTimeout = .seconds(1) }) { address in
            try await HTTPConnection.with(address) { reader, writer in
                // Longer than the time-out in total.
                try await writer.send(
                    Self.head + "Content-Length: 9\r\n\r\n", andSlowly: #"{"by": 1}"#, aByteEvery: .milliseconds(200))
                #expect(try await reader.read(until: "at last"))
                try await writer.send(Self.head + "Content-Length: 9\r\n\r\n{")
                #expect(try await reader.read(until: "HTTP/1.1 408"))
            }
        }
    }

    @Test func `an incomplete request head times out with an error`() async throws {
        try await GatewayStage.run(backend, change: { $0.pauseTimeout = .milliseconds(100) }) { address in
            for start in ["GET /healthz", "GET /healthz HTTP/1.1\r\nHost: a\r\n"] {
                let answer = try await HTTPAnswer.to(Array(start.utf8), at: address)
                #expect(answer.status == 408 && answer.errorCode == "too-slow", "\(answer)")
            }
        }
    }

    @Test func `a client that does not read is disconnected, and its stream's slot is freed`() async throws {
        let change = { @Sendable (configuration: inout GatewayConfiguration) in
            configuration.pauseTimeout = .milliseconds(500)
            configuration.streamsMax = 1
        }
        try await GatewayStage.runNode(change: change) { address in
            // A few megabytes of events, which is more than the sockets' buffers hold.
            let text = String(repeating: "x", count: 500_000)
            for _ in 0..<24 {
                let answer = try await HTTPAnswer.to(
                    "POST", "/v1/entities/note/long/write", body: #"{"text":"\#(text)"}"#, at: address)
                #expect(answer.status == 200, "\(answer)")
            }
            try await HTTPConnection.with(address) { _, writer in
                try await writer.send(
                    "GET /v1/entities/note/long/events HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n")
                let isFree = try await eventually {
                    try await HTTPConnection.with(address) { reader, writer in
                        try await writer.send(
                            "GET /v1/entities/note/short/events HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n"
                        )
                        _ = try await reader.read(until: "\r\n\r\n")
                        return String(decoding: reader.received, as: UTF8.self).contains(" 200 ")
                    }
                } until: {
                    $0
                }
                #expect(isFree)
            }
        }
    }

    @Test func `a slow sender does not take a slot from complete requests`() async throws {
        try await GatewayStage.run(backend, change: { $0.requestsMax = 1 }) { address in
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send(Self.head + "Expect: 100-continue\r\nContent-Length: 2\r\n\r\n")
                #expect(try await reader.read(until: "100 Continue"))
                let answer = try await HTTPAnswer.to(
                    "POST", "/v1/entities/counter/bob/increment", body: "{}", at: address)
                #expect(answer.message == "at last", "\(answer)")
                try await writer.send("{}")
                #expect(try await reader.read(until: "at last"))
            }
        }
    }

    @Test func `bodies that are arriving share a bound`() async throws {
        try await GatewayStage.run(backend, change: { $0.arrivingBytesMax = 1_000 }) { address in
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send(Self.head + "Expect: 100-continue\r\nContent-Length: 999\r\n\r\n")
                #expect(try await reader.read(until: "100 Continue"))
                try await writer.send(String(repeating: " ", count: 900))
                // Gives these bytes time to arrive. Otherwise the other request would be complete and never give up its
                // room.
                try await Task.sleep(for: .milliseconds(100))
                let isRefused = try await eventually {
                    try await HTTPAnswer.to(
                        Array(
                            (Self.head + "Connection: close\r\nContent-Length: 200\r\n\r\n"
                                + String(repeating: " ", count: 198) + "{}").utf8), at: address)
                } until: {
                    $0.status == 503 && $0.errorCode == "overloaded"
                }
                #expect(isRefused.status == 503, "\(isRefused)")
                try await writer.send(String(repeating: " ", count: 97) + "{}")
                #expect(try await reader.read(until: "at last"))
            }
            let answer = try await HTTPAnswer.to(
                "POST", "/v1/entities/counter/bob/increment", body: String(repeating: " ", count: 900), at: address)
            #expect(answer.message == "at last", "what was taken is given back: \(answer)")
        }
    }

    @Test func `a client that does not read keeps no more than a few answers waiting`() async throws {
        let backend = backend
        try await GatewayStage.run(backend, change: { $0.pauseTimeout = .milliseconds(500) }) { address in
            try await HTTPConnection.with(address) { _, writer in
                let requests = String(repeating: "GET / HTTP/1.1\r\nHost: a\r\n\r\n", count: 1_000)
                // All these answers would take hundreds of megabytes. The connection ends before.
                for _ in 0..<100 { try? await writer.send(requests) }
            }
            // A request is counted when its answer is written or its connection has ended.
            let name = #"holdfast_http_request_seconds_count{route="dashboard""#
            let metrics = try await eventually {
                try await HTTPAnswer.to("GET", "/metrics", at: address)
            } until: {
                $0.body.contains(name)
            }
            let served = metrics.body.split(separator: "\n").first { $0.hasPrefix(name) }
            let count = served.flatMap { Int($0.split(separator: " ").last ?? "") }
            #expect((count ?? .max) < 10_000, "\(served ?? "")")
        }
    }
}
