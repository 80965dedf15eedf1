import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import NIOCore
import NIOPosix
import TestSupport
import Testing

@testable import HoldfastGateway

/// Requests that arrive in parts, pipelined or incomplete.
@Suite(.queued, .endsIfHung) struct ConnectionTests {
    private static let path = "/v1/entities/counter/alice/increment"
    private static let head = "POST \(path) HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n"
    private let backend = ScriptedBackend { _ in .failed(RequestFailure(.notCommitted, .unavailable, "at last")) }

    /// Many clients, so that for some the end of the input and the answer meet in one turn of the loop.
    @Test func `clients that stop sending get their answers`() async throws {
        try await GatewayStage.runNode { address in
            try await withThrowingDiscardingTaskGroup { clients in
                for number in 0..<200 {
                    clients.addTask {
                        try await HTTPConnection.with(address) { reader, writer in
                            try await writer.send(
                                "GET /v1/entities/counter/a HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
                            try await Task.sleep(for: .microseconds(20 * number))
                            writer.outbound.finish()
                            #expect(try await reader.read(until: "HTTP/1.1 200"))
                        }
                    }
                }
            }
        }
    }

    /// Unknown paths are answered at once, reads when the node answers, and health checks by a task.
    @Test func `pipelined requests are answered in their order, however each is answered`() async throws {
        let paths = ["/v1/entities/counter/a", "/nothing", "/healthz", "/nothing", "/v1/entities/counter/a"]
        let all = paths + repeatElement("/nothing", count: 3_000) + paths
        try await GatewayStage.runNode { address in
            try await HTTPConnection.with(address) { reader, writer in
                let requests = all.enumerated().map { number, path in
                    "GET \(path) HTTP/1.1\r\nHost: a\r\nIdempotency-Key: \(number)\r\n\r\n"
                }
                async let sent: Void = { [outbound = writer.outbound] in
                    try await outbound.write(ByteBuffer(string: requests.joined()))
                    outbound.finish()
                }()
                try await reader.readToEnd()
                try await sent
                let lines = reader.received.split(separator: 0x0D).map { String(decoding: $0, as: UTF8.self) }
                #expect(lines.filter { $0.hasPrefix("\nX-Request-ID") } == all.indices.map { "\nX-Request-ID: \($0)" })
                #expect(lines.count { $0.hasSuffix("HTTP/1.1 200 OK") } == 6)
            }
        }
    }

    @Test func `a body in pieces is joined, and Expect: 100-continue is answered`() async throws {
        try await GatewayStage.runNode { address in
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send(Self.head + "Expect: 100-continue\r\nContent-Length: 9\r\n\r\n")
                #expect(try await reader.read(until: "HTTP/1.1 100 Continue\r\n\r\n"))
                for piece in ["{\"b", "y\": ", "3}"] { try await writer.send(piece) }
                #expect(try await reader.read(until: #""reply":3"#))
            }
        }
    }

    private static func hasIPv6() async -> Bool {
        let server = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
        return (try? await server.bind(host: "::1", port: 0).get().close()) != nil
    }

    @Test(.enabled("needs IPv6") { await hasIPv6() })
    func `localhost is served at both of its addresses`() async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        try await GatewayStage.run(backend, change: { $0.address = "localhost:0" }) { address in
            let port = try #require(Int(address.split(separator: ":").last ?? ""))
            for host in ["127.0.0.1", "::1"] {
                try await ClientBootstrap(group: group).connect(host: host, port: port).get().close()
            }
        }
    }

    @Test func `an answer that needs no body is sent early, and the body is not parsed as a request`() async throws {
        try await GatewayStage.run(backend) { address in
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send("POST /nowhere HTTP/1.1\r\nHost: a\r\nContent-Length: 22\r\n\r\n")
                #expect(try await reader.read(until: "not-found"))
                try await writer.send("GET /readyz HTTP/1.1\r\n\r\nGET /healthz HTTP/1.1\r\nHost: a\r\n\r\n")
                #expect(try await reader.read(until: "alive"))
                #expect(!String(decoding: reader.received, as: UTF8.self).contains(#""status":"ready""#))
            }
        }
    }

    @Test func `a body that never arrives times out with an error`() async throws {
        try await GatewayStage.run(backend, change: { $0.pauseTimeout = .milliseconds(50) }) { address in
            let answer = try await HTTPAnswer.to(Array((Self.head + "Content-Length: 9\r\n\r\n{").utf8), at: address)
            #expect(
                answer.status == 408 && answer.errorCode == "too-slow" && answer.fields["connection"] == "close",
                "\(answer)")
        }
    }

    @Test func `a connection stays open or closes as the client asks`() async throws {
        try await GatewayStage.run(backend) { address in
            for (version, field, isLast) in [
                ("1.1", "", false), ("1.1", "Connection: close\r\n", true), ("1.0", "", true),
                ("1.0", "Connection: keep-alive\r\n", false),
            ] {
                try await HTTPConnection.with(address) { reader, writer in
                    try await writer.send("GET /healthz HTTP/\(version)\r\nHost: a\r\n\(field)\r\n")
                    if isLast {
                        try await reader.readToEnd()
                        #expect(try HTTPAnswer(reader.received).fields["connection"] == "close")
                    } else {
                        #expect(try await reader.read(until: "alive"))
                        try await writer.send("GET /readyz HTTP/1.1\r\nHost: a\r\n\r\n")
                        #expect(try await reader.read(until: #""status":"ready""#))
                    }
                }
            }
        }
    }

    @Test func `a client that closes its sending side still gets every answer`() async throws {
        // The answers wait for the end of the input, or the gateway could not know which is the last.
        let (sending, sent) = AsyncStream<Void>.makeStream()
        let backend = ScriptedBackend { [answer = backend.answer] request in
            for await _ in sending {}
            return await answer(request)
        }
        try await GatewayStage.serve(backend, change: { _ in }) { gateway, address in
            try await HTTPConnection.with(address) { reader, writer in
                let command = Self.head + "Content-Length: 2\r\n\r\n{}"
                let requests = command + command + "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n"
                try await writer.channel.writeAndFlush(ByteBuffer(string: requests))
                try await writer.channel.close(mode: .output)
                try await wait("the end of the input") {
                    try await gateway.mapConnections { $0.isInputClosed } == [true]
                }
                sent.finish()
                try await reader.readToEnd()
                let text = String(decoding: reader.received, as: UTF8.self)
                #expect(text.ranges(of: "at last").count == 2 && text.contains("alive"), "\(text)")
                #expect(text.ranges(of: "Connection: close").count == 1, "only the last answer says so: \(text)")
            }
            // Within a body, these bytes are not a request.
            try await HTTPConnection.with(address) { reader, writer in
                try await writer.send(Self.head + "Content-Length: 2\r\n\r\n{")
                writer.outbound.finish()
                try await reader.readToEnd()
                let answer = try HTTPAnswer(reader.received)
                #expect(answer.status == 400 && answer.message.contains("did not arrive whole"), "\(answer)")
            }
        }
    }

    @Test func `HEAD is answered without a body, also for an event stream`() async throws {
        try await GatewayStage.runNode { address in
            try await HTTPConnection.with(address) { reader, writer in
                let paths = ["/healthz", "/v1/entities/counter/alice/events"]
                for path in paths {
                    try await writer.send("HEAD \(path) HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n")
                }
                try await writer.send("GET /healthz HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
                try await reader.readToEnd()
                let answers = String(decoding: reader.received, as: UTF8.self).split(separator: "\r\n\r\n")
                #expect(
                    answers.count == 4 && answers.dropLast().allSatisfy { $0.hasPrefix("HTTP/1.1 200 OK") },
                    "\(answers)")
                #expect(
                    answers.count == 4 && answers[1].contains("text/event-stream")
                        && answers[3] == #"{"status":"alive"}"#, "\(answers)")
            }
        }
    }

    @Test func `invalid input after a request gets its error after that request's answer`() async throws {
        try await GatewayStage.run(backend) { address in
            let answer = try await HTTPConnection.with(address) { reader, writer in
                try await writer.send("GET /healthz HTTP/1.1\r\nHost: a\r\n\r\nnonsense\r\n\r\n")
                try await reader.readToEnd()
                return String(decoding: reader.received, as: UTF8.self)
            }
            let told = try #require(answer.firstRange(of: "HTTP/1.1 400 Bad Request"), "\(answer)")
            #expect(
                answer.hasPrefix("HTTP/1.1 200 OK") && answer[..<told.lowerBound].hasSuffix(#"{"status":"alive"}"#),
                "\(answer)")
        }
    }

    @Test func `a connection that was accepted before a shutdown gets its first request answered`() async throws {
        let backend = ScriptedBackend { _ in .failed(RequestFailure(.notCommitted, .unavailable, "answered")) }
        try await withThrowingTaskGroup(of: HTTPAnswer.self) { group in
            let (addresses, address) = AsyncStream.makeStream(of: String.self)
            let (stops, stop) = AsyncStream.makeStream(of: Void.self)
            let (connections, connected) = AsyncStream.makeStream(of: Void.self)
            group.addTask {
                defer { connected.finish() }
                var there = addresses.makeAsyncIterator()
                let listening = await there.next()!
                return try await HTTPConnection.with(listening) { reader, writer in
                    connected.finish()
                    for await _ in stops {}
                    while await Self.isServed(listening) {}
                    try await writer.send(Self.head + "Content-Length: 2\r\n\r\n{}")
                    try await reader.readToEnd()
                    return try HTTPAnswer(reader.received)
                }
            }
            try await GatewayStage.serve(backend, change: { $0.drainTimeout = hangLimit }) { gateway, listening in
                defer { stop.finish() }
                address.yield(listening)
                for await _ in connections {}
                try await wait("the connection is accepted") { gateway.responder.connections.count == 1 }
            }
            let answer = try #require(try await group.next())
            #expect(answer.message == "answered" && answer.fields["connection"] == "close", "\(answer)")
        }
    }

    @Test func `a request under way is answered when the gateway shuts down`() async throws {
        let (gate, opening) = AsyncStream.makeStream(of: Void.self)
        let (arrivals, arrival) = AsyncStream.makeStream(of: String.self)
        let held = ScriptedBackend { _ in
            arrival.yield("")
            for await _ in gate {}
            return .failed(RequestFailure(.notCommitted, .unavailable, "at last"))
        }
        try await withThrowingTaskGroup(of: HTTPAnswer.self) { group in
            let (addresses, address) = AsyncStream.makeStream(of: String.self)
            group.addTask {
                var there = addresses.makeAsyncIterator()
                return try await HTTPConnection.with(await there.next()!) { reader, writer in
                    try await writer.send(Self.head + "Content-Length: 2\r\n\r\n{}")
                    try await reader.readToEnd()
                    return try HTTPAnswer(reader.received)
                }
            }
            try await GatewayStage.run(held) { listening in
                address.yield(listening)
                for await _ in arrivals { break }
                // Opened while the gateway waits for its connections to end.
                Task {
                    while await Self.isServed(listening) {}
                    opening.finish()
                }
            }
            let answer = try #require(try await group.next())
            #expect(answer.message == "at last" && answer.fields["connection"] == "close", "\(answer)")
        }
    }

    private static func isServed(_ address: String) async -> Bool {
        let isServed = try? await HTTPConnection.with(address) { reader, writer in
            try await writer.send("GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n")
            return try await reader.read(until: "alive")
        }
        return isServed ?? false
    }

    @Test func `every answer has a date`() async throws {
        #expect(Timestamp.http(seconds: 784_111_777) == "Sun, 06 Nov 1994 08:49:37 GMT")
        #expect(Timestamp.http(seconds: -1) == "Wed, 31 Dec 1969 23:59:59 GMT")
        #expect(Timestamp.http(seconds: 1_709_164_800) == "Thu, 29 Feb 2024 00:00:00 GMT")
        try await GatewayStage.run(backend) { address in
            let answer = try await HTTPAnswer.to("GET", "/healthz", at: address)
            #expect(answer.fields["date"]?.hasSuffix(" GMT") == true, "\(answer)")
        }
    }
}
