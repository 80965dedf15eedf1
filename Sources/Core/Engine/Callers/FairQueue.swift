internal import DequeModule
package import HoldfastPrimitives

/// The work that waits for one thread: the node's event loop, the list threads or the feed thread.
///
/// It follows the scheduler of FQ-CoDel (RFC 8290). Each lane keeps the order of arrival, and the lanes take turns, so
/// no element waits forever and a long lane does not delay a short one. The measure of load is `delay`, the time that
/// an element spends here. The queue never sees how long work takes afterwards, which may depend on a disk or the
/// network. Its owner drops an element whose caller has left, and the gateway's `Shedder` rejects newcomers.
package struct FairQueue<Element> {
    private var lanes: [Deque<(element: Element, since: Instant)>]
    private var nextLane = 0
    private var count = 0

    package init(lanes: Int = 1) { self.lanes = Array(repeating: [], count: lanes) }

    package var isEmpty: Bool { count == 0 }
    var elements: [Element] { lanes.joined().map(\.element) }

    /// How long the oldest element of the lane has waited.
    package func delay(in lane: Int = 0, now: Instant) -> Span { lanes[lane].first.map { now - $0.since } ?? .zero }

    package mutating func append(_ element: consuming Element, to lane: Int = 0, now: Instant) {
        lanes[lane].append((element, now))
        count += 1
    }

    package mutating func next() -> (element: Element, since: Instant)? {
        while count > 0 {
            let lane = nextLane
            nextLane = (lane + 1) % lanes.count
            guard let first = lanes[lane].popFirst() else { continue }
            count -= 1
            return first
        }
        return nil
    }

    /// Removes the oldest elements of each lane while they have ended elsewhere, so that `delay` ignores them.
    package mutating func removeFirst(while hasEnded: (Element) -> Bool) {
        for lane in lanes.indices {
            while let first = lanes[lane].first, hasEnded(first.element) {
                lanes[lane].removeFirst()
                count -= 1
            }
        }
    }
}

extension FairQueue: Sendable where Element: Sendable {}
