internal import DequeModule
package import HoldfastPrimitives

/// The work that waits for a busy thread or for room in a gateway's window, in the order of its arrival.
///
/// As in CoDel (RFC 8289), the measure of load is `delay`, the time that an element spends here. The queue never sees
/// how long the work takes afterwards, which may depend on a disk or the network. Its owner drops an element whose
/// caller has left, and the gateway's `WorkQueue` rejects newcomers while the delay persists.
package struct WaitQueue<Element> {
    package typealias Entry = (element: Element, since: Instant)

    private var entries: Deque<Entry> = []

    package init() {}

    package var isEmpty: Bool { entries.isEmpty }

    /// How long the oldest element has waited.
    package func delay(now: Instant) -> Span { entries.first.map { now - $0.since } ?? .zero }

    package var elements: [Element] { entries.map(\.element) }

    /// The elements that have waited for at most this long.
    package func elements(within span: Span, now: Instant) -> [Element] {
        entries.reversed().prefix { now - $0.since <= span }.map(\.element)
    }

    package mutating func append(_ element: consuming Element, now: Instant) { entries.append((element, now)) }
    package mutating func popOldest() -> Entry? { entries.popFirst() }
    package mutating func popNewest() -> Entry? { entries.popLast() }

    /// Removes the elements that must not wait any longer, and returns them.
    package mutating func remove(where hasEnded: (Element) -> Bool) -> [Element] {
        var removed: [Element] = []
        entries.removeAll { entry in
            guard hasEnded(entry.element) else { return false }
            removed.append(entry.element)
            return true
        }
        return removed
    }
}

extension WaitQueue: Sendable where Element: Sendable {}
