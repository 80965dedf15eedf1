internal import Synchronization

/// An event that happens or fails once. Any number of tasks may wait for it.
package final class Latch: Sendable {
    private struct State {
        var result: Result<Void, any Error>?
        var waiters: [UInt64: CheckedContinuation<Void, any Error>] = [:]
    }

    private let state = Mutex(State())
    private let lastKey = Atomic<UInt64>(0)

    package init() {}

    /// Nil unless the event has failed.
    package var failure: (any Error)? {
        if case .failure(let error)? = state.withLock({ $0.result }) { error } else { nil }
    }

    /// Later calls are ignored.
    package func open(_ result: Result<Void, any Error> = .success(())) {
        let waiters = state.withLock { state in
            state.result = state.result ?? result
            return exchange(&state.waiters, with: [:])
        }
        for key in waiters.keys.sorted() { waiters[key]?.resume(with: result) }
    }

    /// - Throws: the failure, or `CancellationError` if the task is cancelled first.
    package func wait() async throws {
        let key = lastKey.add(1, ordering: .relaxed).newValue
        try await withTaskCancellationHandler {
            try await withCheckedThrowingContinuation { continuation in
                let result = state.withLock { state -> Result<Void, any Error>? in
                    if let result = state.result { return result }
                    if Task.isCancelled { return .failure(CancellationError()) }
                    state.waiters[key] = continuation
                    return nil
                }
                if let result { continuation.resume(with: result) }
            }
        } onCancel: {
            // A waiter that is not registered yet sees the cancellation itself, as it checks under the same lock.
            state.withLock { $0.waiters.removeValue(forKey: key) }?.resume(throwing: CancellationError())
        }
    }
}
