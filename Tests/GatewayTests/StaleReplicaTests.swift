import HoldfastClient
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization
import TestSupport
import Testing

@testable import HoldfastGateway

/// Streams of events do not rely on a replica that has stopped receiving them.
@Suite(.queued, .endsIfHung) struct StaleReplicaTests {
    /// Stands between the readers and a real node.
    private final class Fault: Sendable {
        enum State { case none, stalled, cutOff }
        let state = Mutex(State.none)
        let refusals = Mutex(0)

        func response(to request: Request, from node: Node) async throws -> Response {
            let state = state.withLock { $0 }
            guard state != .none else { return await node.perform(request, timeout: hangLimit) }
            switch request {
            case .history(let history) where history.consistency == .local:
                return .document(try JSON.encode(EventPage(events: [], through: .zero, isLast: true)))
            case .shard(let question) where question.consistency == .local:
                guard case .read(.events(let selection)) = question.content, case .after(let cursor) = selection.start
                else { return .failed(RequestFailure(.invalid, .malformed, "the reader has no position")) }
                return .document(FeedPage(through: cursor, isLast: true).encoded())
            default:
                guard state == .cutOff else { return await node.perform(request, timeout: hangLimit) }
                refusals.withLock { $0 += 1 }
                return .failed(RequestFailure(.notCommitted, .noMajority, "it is cut off"))
            }
        }

        func backend(_ node: Node, reasons: [String] = []) -> ScriptedBackend {
            ScriptedBackend(reasons: reasons) { request in
                (try? await self.response(to: request, from: node)) ?? .document([])
            }
        }
    }

    private static let paths = ["/v1/events/counter", "/v1/entities/counter/a/events"]

    private static func open(_ path: String, accept: String = "text/event-stream") -> String {
        "GET \(path) HTTP/1.1\r\nHost: h\r\nConnection: close\r\nAccept: \(accept)\r\n\r\n"
    }

    @Test(arguments: paths) func `a stream delivers the events that its replica lacks`(path: String) async throws {
        try await GatewayStage.runNodeAlone { node in
            let fault = Fault()
            let backend = fault.backend(node, reasons: ["the disk is stalled"])
            try await GatewayStage.run(backend, change: { $0.heartbeatSeconds = 1 }) { address in
                try await HTTPConnection.with(address) { reader, writer in
                    try await writer.send(Self.open(path))
                    #expect(try await reader.read(until: "retry: "))
                    fault.state.withLock { $0 = .stalled }
                    try await node.entities(Counter.self, shards: 4)["a"].send(Counter.Increment(by: 77))
                    #expect(try await reader.read(until: #""by":77"#))
                }
            }
        }
    }

    @Test(arguments: paths) func `a browser's stream outlasts the loss of a majority`(path: String) async throws {
        try await GatewayStage.runNodeAlone { node in
            let fault = Fault()
            let backend = fault.backend(node, reasons: ["it has no majority"])
            try await GatewayStage.run(backend, change: { $0.heartbeatSeconds = 1 }) { address in
                try await HTTPConnection.with(address) { reader, writer in
                    try await writer.send(Self.open(path))
                    #expect(try await reader.read(until: "retry: "))
                    fault.state.withLock { $0 = .cutOff }
                    try await wait("the stream asks the leaders") { fault.refusals.withLock { $0 } > 0 }
                    fault.state.withLock { $0 = .none }
                    try await node.entities(Counter.self, shards: 4)["a"].send(Counter.Increment(by: 77))
                    #expect(try await reader.read(until: #""by":77"#))
                }
            }
        }
    }

    @Test(arguments: paths) func `a node that is cut off ends a stream with failover`(path: String) async throws {
        try await GatewayStage.runNodeAlone { node in
            let fault = Fault()
            let backend = fault.backend(node, reasons: ["it has no majority"])
            try await GatewayStage.run(backend, change: { $0.heartbeatSeconds = 1 }) { address in
                try await HTTPConnection.with(address) { reader, writer in
                    try await writer.send(Self.open(path, accept: "text/event-stream; failover=true"))
                    #expect(try await reader.read(until: "retry: "))
                    fault.state.withLock { $0 = .cutOff }
                    #expect(try await reader.read(until: "\r\n0\r\n\r\n"))
                }
            }
        }
    }
}
