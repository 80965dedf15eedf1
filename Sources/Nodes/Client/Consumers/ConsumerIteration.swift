internal import HoldfastProtocol
internal import Synchronization

/// One iteration over a `Consumer`, to which its changes refer.
///
/// An application may acknowledge a change after its loop has ended, so the reader must outlive the iterator. It must
/// not live as long as the changes do, because a shared reader keeps its shards until it is released. So it is released
/// once the iterator is gone and the last change is acknowledged.
final class ConsumerIteration: Sendable {
    /// Only the iterator holds it.
    final class Running {
        let iteration: ConsumerIteration

        init(_ session: ReaderSession) { iteration = ConsumerIteration(session) }

        deinit { iteration.update { $0.isRunning = false } }
    }

    private struct State {
        var session: ReaderSession?
        var isRunning = true
        /// The changes are numbered from 1.
        var delivered = 0
        var acknowledged = 0
    }

    let name: String
    private let state: Mutex<State>

    private init(_ session: ReaderSession) {
        name = session.name
        state = Mutex(State(session: session))
    }

    /// - Returns: the number of the change.
    func noteDelivery() -> Int {
        state.withLock { state in
            state.delivered += 1
            return state.delivered
        }
    }

    func acknowledge(change number: Int, at position: FeedPosition, in shard: Int) async throws {
        // Without a reader, every change is acknowledged already.
        guard let session = state.withLock({ $0.session }) else { return }
        try await session.acknowledge(position, ofChangeIn: shard)
        update { $0.acknowledged = max($0.acknowledged, number) }
    }

    private func update(_ change: (inout State) -> Void) {
        state.withLock { state in
            change(&state)
            if !state.isRunning, state.acknowledged == state.delivered { state.session = nil }
        }
    }
}
