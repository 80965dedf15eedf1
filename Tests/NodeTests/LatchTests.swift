import TestSupport
import Testing

@testable import HoldfastNode

@Suite(.queued) struct LatchTests {
    @Test func `early and late waiters get the first result`() async throws {
        let latch = Latch()
        async let early: Void = latch.wait()
        latch.open()
        latch.open(.failure(NodeError(.fault, "too late")))
        try await early
        try await latch.wait()
    }

    @Test func `a task that is cancelled waits no longer, and the others go on`() async throws {
        let latch = Latch()
        let other = Task { try await latch.wait() }
        for isEarly in [true, false] {
            let task = Task { try await latch.wait() }
            if !isEarly { await Task.yield() }
            task.cancel()
            await #expect(throws: CancellationError.self) { try await task.value }
        }
        latch.open()
        try await other.value
    }
}
