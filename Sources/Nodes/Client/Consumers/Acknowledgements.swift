internal import HoldfastEntities
internal import Synchronization

/// The acknowledgements of one reader of a consumer.
///
/// The application can acknowledge only the changes that it gets. So the reader itself acknowledges the events that its
/// filter skips, but never while a change before them is unacknowledged.
final class Acknowledgements: Sendable {
    private struct State {
        var acknowledged: FeedPosition?
        /// The earliest time at which skipped events are acknowledged.
        var next = ContinuousClock.now

        func covers(_ position: FeedPosition) -> Bool {
            acknowledged.map { $0.merged(with: position).cursors == $0.cursors } ?? false
        }
    }

    let claim: any ConsumerClaim
    private let state = Mutex(State())
    private let interval: Duration

    /// - Parameter interval: how often skipped events are acknowledged at most, as that writes a log entry.
    init(_ claim: any ConsumerClaim, every interval: Duration = .seconds(1)) {
        self.claim = claim
        self.interval = interval
    }

    /// Waits while the cluster is unreachable.
    func acknowledge(_ position: FeedPosition) async throws {
        try await retrying { try await claim.acknowledge(position) }
        record(position)
    }

    /// - Parameters:
    ///   - delivered: the position of the last change that the application has got; nil if there was none.
    ///   - position: the filter has skipped all events from `delivered` up to here.
    func acknowledgeSkipped(after delivered: FeedPosition?, through position: FeedPosition) async {
        let isDue = state.withLock { state in
            guard state.next <= .now, delivered.map(state.covers) ?? true, !state.covers(position) else { return false }
            state.next = .now + interval
            return true
        }
        // A failure loses nothing, and a reader that has lost the name gets the error from its next request.
        guard isDue, (try? await claim.acknowledge(position, isCancellable: true)) != nil else { return }
        record(position)
    }

    private func record(_ position: FeedPosition) {
        state.withLock {
            $0.acknowledged = $0.acknowledged?.merged(with: position) ?? position
            $0.next = .now + interval
        }
    }
}
