import Holdfast
import Synchronization
import TestSupport
import Testing

/// What a stopping node does with an effect handler that is running.
@Suite(.queued, .endsIfHung) struct StoppingEffectTests {
    private struct Mail: Effect { static let name = "mail" }

    private struct Letter: Entity {
        static let kind = "letter"
        static let commands: Commands<Self> = ["post": Post.self]
        func apply(_: Int) {}

        struct Post: Command {
            func decide(_: Letter) -> Decision<Int, Done> { Decision(1).perform(Mail()) }
        }
    }

    private func stop(within timeout: Duration, during handler: @escaping @Sendable (Node) async throws -> Void)
        async throws
    {
        let directory = NodeDirectory()
        let began = Latch()
        var configuration = directory.configuration()
        configuration.handOverTimeout = timeout
        configuration.effects.handle(Mail.self) { _, _, node in
            began.open()
            try await handler(node)
        }
        try await withNode(configuration) { node in
            try await node.entities(Letter.self, shards: 1)["a"].send(Letter.Post())
            try await began.wait()
        }
    }

    @Test func `a handler can finish, and use its node meanwhile`() async throws {
        let revision = Mutex<UInt64?>(nil)
        try await stop(within: hangLimit) { node in
            try await Task.sleep(for: .milliseconds(300))
            let letter = try await node.entities(Letter.self)["a"].state()
            revision.withLock { $0 = letter.revision }
        }
        #expect(revision.withLock { $0 } == 1)
    }

    @Test func `a handler is cancelled after the timeout, and cannot keep the node open`() async throws {
        let wasCancelled = Mutex(false)
        try await stop(within: .zero) { node in
            try? await Task.sleep(for: .seconds(86_400))
            await node.stop()
            wasCancelled.withLock { $0 = Task.isCancelled }
        }
        try await wait("the handler ends") { wasCancelled.withLock { $0 } }
    }
}
