import Foundation
import HTTPTypes
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import ServiceLifecycle
import Synchronization
import TestSupport
import Testing

@testable import HoldfastGateway

/// Entities served by the application's own web server.
@Suite(.queued) struct EntityRoutesTests {
    private static var open: GatewayConfiguration {
        var configuration = GatewayConfiguration(address: "127.0.0.1:0")
        configuration.isInsecureAllowed = true
        return configuration
    }

    private static func request(_ method: HTTPRequest.Method, _ path: String, key: String? = nil) -> HTTPRequest {
        var request = HTTPRequest(method: method, scheme: "http", authority: "shop.example", path: path)
        request.headerFields[.init("Idempotency-Key")!] = key
        return request
    }

    private static func text(_ response: EntityRoutes.Response) async throws -> String {
        var bytes: [UInt8] = []
        try await response.write { bytes += $0 }
        return String(decoding: bytes, as: UTF8.self)
    }

    @Test func `routes for another server answer commands, reads and errors as the node's own port does`() async throws
    {
        try await GatewayStage.runNodeAlone { node in
            let routes = try EntityRoutes(node: node, configuration: Self.open)
            let path = "/v1/entities/counter/a"
            for _ in 0..<2 {
                let answer = await routes.answer(
                    to: Self.request(.post, path + "/increment", key: "one"), body: Array(#"{"by":2}"#.utf8))
                #expect(answer.head.status == .ok && answer.head.headerFields[.requestID] == "one")
            }
            let state = await routes.answer(to: Self.request(.get, path))
            let body = try await Self.text(state)
            #expect(body == #"{"state":{"balance":2},"revision":1}"# && state.length == body.utf8.count)
            let head = await routes.answer(to: Self.request(.head, path))
            #expect(head.length == state.length)
            #expect(try await Self.text(head) == "")
            #expect(await routes.answer(to: Self.request(.get, "/visit")).head.status == .notFound)
            let long = [UInt8](repeating: 32, count: 2 << 20)
            #expect(
                await routes.answer(to: Self.request(.post, path + "/increment"), body: long).head.status
                    == .contentTooLarge)
        }
    }

    @Test func `routes need tokens unless they are allowed to have none`() async throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("tokens-\(UUID().uuidString).json")
        defer { try? FileManager.default.removeItem(at: file) }
        var tokens = AccessTokens()
        _ = tokens.create(name: "shop", role: .read, created: "")
        try Data(try JSON.encode(tokens)).write(to: file)
        try await GatewayStage.runNodeAlone { node in
            let error = #expect(throws: NodeError.self) {
                try EntityRoutes(node: node, configuration: GatewayConfiguration(address: "127.0.0.1:0"))
            }
            #expect(error?.message.contains("`tokensFile`") == true)
            let routes = try EntityRoutes(node: node, tokensFile: file.path)
            #expect(await routes.answer(to: Self.request(.get, "/v1/entities/counter/a")).head.status == .unauthorized)
        }
    }

    @Test func `an event stream goes on until the client or the server ends, and frees its slot`() async throws {
        try await GatewayStage.runNodeAlone { node in
            var configuration = Self.open
            configuration.streamsMax = 1
            let routes = try EntityRoutes(node: node, configuration: configuration)
            let increment = Self.request(.post, "/v1/entities/counter/a/increment")
            #expect(await routes.answer(to: increment, body: Array(#"{"by":1}"#.utf8)).head.status == .ok)
            var events = Self.request(.get, "/v1/entities/counter/a/events")
            events.headerFields[.accept] = "text/event-stream"
            struct Gone: Error {}
            do {
                let stream = await routes.answer(to: events)
                #expect(stream.head.status == .ok && stream.length == nil)
                #expect(await routes.answer(to: events).head.status == .serviceUnavailable)
                await #expect(throws: Gone.self) {
                    try await stream.write { bytes in
                        if String(decoding: bytes, as: UTF8.self).contains("incremented") { throw Gone() }
                    }
                }
            }
            let next = await routes.answer(to: events)
            #expect(next.head.status == .ok)
            let reader = StreamReader(next)
            let group = ServiceGroup(configuration: .init(services: [reader], logger: node.logger))
            async let end: Void = group.run()
            while !reader.hasBegun.load(ordering: .relaxed) { try await Task.sleep(for: .milliseconds(5)) }
            await group.triggerGracefulShutdown()
            try await end
        }
    }
}

/// Reads until its stream ends, as it does when a server shuts down gracefully.
private final class StreamReader: Service {
    let response: EntityRoutes.Response
    let hasBegun = Atomic(false)

    init(_ response: EntityRoutes.Response) { self.response = response }

    func run() async throws {
        try await response.write { _ in hasBegun.store(true, ordering: .relaxed) }
    }
}
