internal import HoldfastClient
internal import HoldfastEngine
internal import HoldfastPrimitives
internal import Synchronization

/// The classes of a gateway's requests, which take turns at the node's event loop.
package enum Lane: Int, CaseIterable, Sendable { case small, bulk, lists, events }

/// The calls that a gateway has passed to the node, and that the event loop has not begun.
///
/// They wait here and not among the loop's tasks, because the loop reads its sockets only when no task is ready. Under
/// overload it would stop hearing its peers, and lose its shards.
final class Inbox: Sendable {
    private struct State {
        var calls = FairQueue<NodeCall>(lanes: Lane.allCases.count)
        /// Whether the loop will ask for the next call without being told.
        var isAttended = false
        /// How long reads wait for the journal's threads.
        var listDelay = Span.zero
        var eventDelay = Span.zero
    }

    private let clock = MonotonicClock()
    private let state = Mutex(State())

    /// - Returns: whether the caller must tell the loop.
    func add(_ calls: [NodeCall]) -> Bool {
        let now = clock.now
        return state.withLock { state in
            for call in calls { state.calls.append(call, to: call.lane.rawValue, now: now) }
            return !exchange(&state.isAttended, with: true)
        }
    }

    /// The loop must keep asking until it gets nil.
    func next() -> (element: NodeCall, since: Instant)? {
        state.withLock { state in
            let next = state.calls.next()
            state.isAttended = next != nil
            return next
        }
    }

    func noteDelays(lists: Span, events: Span) {
        state.withLock { state in
            state.listDelay = lists
            state.eventDelay = events
        }
    }

    func delay(in lane: Lane) -> Span {
        state.withLock { state in
            let own = state.calls.delay(in: lane.rawValue, now: clock.now)
            return max(own, lane == .lists ? state.listDelay : lane == .events ? state.eventDelay : .zero)
        }
    }
}
