internal import HoldfastNode
internal import HoldfastPrimitives

/// Decides when newcomers are rejected, from the time that requests wait in their lane of a `FairQueue`. It is a value
/// without a clock.
///
/// This is the CoDel half of FQ-CoDel (RFC 8290): a lane enters a dropping state, and is then held at a target delay.
/// It differs in two ways. It rejects newcomers instead of the oldest requests, because a caller may still wait for
/// those. And a fixed interval cannot tell a burst from an overload, as a few importers keep a long queue and are
/// served well. So the dropping state begins once the delay does harm: a caller gives up, the quota is full, or the
/// delay approaches half of the timeout.
///
/// A request is rejected only while its own lane is delayed, so neither a slow disk nor an overload that has ended
/// rejects any.
struct Shedder {
    /// The delay that is acceptable in the dropping state.
    static let target = Span.milliseconds(250)
    /// How long the dropping state outlasts the last rejection. It is longer than the pause that `Retry-After` asks
    /// for, so that the returning callers do not count as a new burst.
    static let interval = Span.seconds(2)

    /// After this long, too little of the timeout is left for another attempt.
    private let waitMax: Span
    private var droppingUntil = Lane.allCases.map { _ in Instant.zero }

    init(timeout: Span) { waitMax = timeout / 10 * 9 }

    mutating func beginDropping(in lane: Lane, now: Instant) { droppingUntil[lane.rawValue] = now + Self.interval }

    /// A caller that leaves at once says nothing about the load.
    mutating func noteGivingUp(in lane: Lane, after wait: Span, now: Instant) {
        if wait > Self.target { beginDropping(in: lane, now: now) }
    }

    mutating func admitsNewcomer(in lane: Lane, delay: Span, now: Instant) -> Bool {
        if delay > waitMax / 2 { beginDropping(in: lane, now: now) }
        return !drops(in: lane, delay: delay, now: now)
    }

    /// Whether the node retries a request that a shard's leader has rejected for overload. The leader's queue may be on
    /// another node, so the request's own wait stands for its delay.
    mutating func mayRetry(in lane: Lane, after wait: Span, now: Instant) -> Bool {
        wait < waitMax && !drops(in: lane, delay: wait, now: now)
    }

    private mutating func drops(in lane: Lane, delay: Span, now: Instant) -> Bool {
        guard delay > Self.target, now < droppingUntil[lane.rawValue] else { return false }
        beginDropping(in: lane, now: now)
        return true
    }
}
