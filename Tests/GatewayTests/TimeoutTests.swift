import HoldfastEntities
import HoldfastNode
import HoldfastProtocol
import NIOCore
import Synchronization
import TestSupport
import Testing

@testable import HoldfastGateway

/// No client can hold a connection, a slot, a stream or memory for an unlimited time.
@Suite(.queued, .endsIfHung) struct TimeoutTests {
    private static let head =
        "POST /v1/entities/counter/alice/increment HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n"
    private let backend = ScriptedBackend { _ in .failed(RequestFailure(.notCommitted, .unavailable, "at last")) }

    private let clock = ManualClock()

    private final class ManualClock: Sendable {
        private let time = Mutex(NIODeadline.uptimeNanoseconds(0))

        var now: NIODeadline { time.withLock { $0 } }

        /// Returns once the gateway has checked its limits at the new time.
        func advance(by amount: TimeAmount, in gateway: Gateway) async throws {
            time.withLock { $0 = $0 + amount }
            try await gateway.mapConnections { $0.checkTimeouts(at: self.now) }
        }
    }

    private func useManualClock(_ configuration: inout GatewayConfiguration) {
        configuration.clock = { clock.now }
        configuration.pauseTimeout = .seconds(30)
    }

    @Test func `a slow body is accepted while it makes progress, and a stalled one times out`() async throws {
        try await GatewayStage.serve(backend, change: useManualClock) { gateway, address in
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send(Self.head + "Content-Length: 9\r\n\r\n")
                for (offset, byte) in #"{"by": 1"#.utf8.enumerated() {
                    try await writer.send([byte])
                    try await wait("the byte's arrival") { gateway.responder.arrivingBytes.used == offset + 1 }
                    try await clock.advance(by: .seconds(29), in: gateway)
                }
                try await writer.send("}")
                #expect(try await reader.read(until: "at last"))
                try await writer.send(Self.head + "Content-Length: 9\r\n\r\n{")
                try await wait("the byte's arrival") { gateway.responder.arrivingBytes.used == 1 }
                try await clock.advance(by: .seconds(31), in: gateway)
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
            useManualClock(&configuration)
            configuration.streamsMax = 1
        }
        try await GatewayStage.runNodeAlone { node in
            // A few megabytes of events, which is more than the sockets' buffers hold.
            let note = try await node.entities(Note.self, timeout: hangLimit)["long"]
            for _ in 0..<24 { try await note.send(Note.Write(text: String(repeating: "x", count: 500_000))) }
            try await GatewayStage.serve(node, change: change) { gateway, address in
                let rest = "HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n"
                try await HTTPConnection.with(address) { _, writer in
                    try await writer.send("GET /v1/entities/note/long/events " + rest)
                    try await wait("the stream's start") { gateway.responder.streams.count == 1 }
                    try await wait("the stream's end") {
                        try await clock.advance(by: .seconds(31), in: gateway)
                        return gateway.responder.streams.count == 0
                    }
                    try await HTTPConnection.with(address) { reader, writer in
                        try await writer.send("GET /v1/entities/note/short/events " + rest)
                        _ = try await reader.read(until: "\r\n\r\n")
                        #expect(try HTTPAnswer(reader.received).status == 200)
                    }
                }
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
        try await GatewayStage.serve(backend, change: { $0.arrivingBytesMax = 1_000 }) { gateway, address in
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send(Self.head + "Expect: 100-continue\r\nContent-Length: 999\r\n\r\n")
                #expect(try await reader.read(until: "100 Continue"))
                try await writer.send(String(repeating: " ", count: 900))
                try await wait("the bytes' arrival") { gateway.responder.arrivingBytes.used == 900 }
                let refusal = try await HTTPAnswer.to(
                    "POST", "/v1/entities/counter/bob/increment", body: String(repeating: " ", count: 198) + "{}",
                    at: address)
                #expect(refusal.status == 503 && refusal.errorCode == "overloaded", "\(refusal)")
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
