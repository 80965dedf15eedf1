import Foundation
import Holdfast
import HoldfastEntities
import HoldfastNode
import HoldfastProtocol
import TestSupport
import Testing

@Suite(.queued, .endsIfHung) struct RebuildOutcomeTests {
    /// Loses the answers to rebuilds.
    private struct Lossy: RequestSender {
        let node: Node

        func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E> {
            try await node.entities(kind, shards: shards)
        }

        func perform(_ request: Request, timeout: Duration) async -> Response {
            let response = await node.perform(request, timeout: timeout)
            guard case .cluster(.replica(let inquiry)) = request, case .rebuild = inquiry.request else {
                return response
            }
            return .failed(RequestFailure(.unknown, .timedOut, "no answer came"))
        }
    }

    @Test func `a rebuild without an answer is not reported as undone`() async throws {
        var configuration = NodeConfiguration(dataDirectory: NSTemporaryDirectory() + "/holdfast-\(UUID())")
        defer { try? FileManager.default.removeItem(atPath: configuration.dataDirectory) }
        configuration.listenAddress = "127.0.0.1:0"
        let node = try await Node.start(configuration, kinds: [Counter.self])
        try await node.entities(Counter.self, shards: 1)["a"].send(Counter.Increment(by: 1))
        let failure = await #expect(throws: Failure.self) {
            _ = try await Lossy(node: node).rebuildStates("a", of: Counter.kind)
        }
        await node.stop()
        let message = try #require(failure).message
        #expect(message.contains("may still finish it") && !message.contains("nothing was rebuilt"), "\(message)")
    }
}
