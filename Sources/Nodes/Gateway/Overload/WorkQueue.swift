internal import HoldfastEngine
internal import HoldfastPrimitives

/// Decides which requests of one class start, wait or are rejected. It is a value without a clock, which `Admission`
/// shares between threads.
///
/// It uses CoDel with adaptive LIFO (Ben Maurer, "Fail at Scale", ACM Queue, 2015). During a burst, requests wait in
/// the order of their arrival for most of the timeout. During an overload, a newcomer is rejected unless it can start
/// within `delayMax`, and the newest request starts first, because the callers of the oldest are the next to give up.
///
/// CoDel's fixed interval cannot tell the two apart here, as a few importers keep a long queue and are served well. So
/// an overload begins once the delay does harm: a caller gives up, the quota is full, or a request has waited for half
/// of the timeout. It ends `overloadMemory` after the last rejection.
struct WorkQueue<Waiter> {
    /// How long a request may wait if it arrives during an overload.
    static var delayMax: Span { Window.latencyTarget / 2 }
    /// Longer than the pause that `Retry-After` asks for, so that the returning callers do not count as a new burst.
    static var overloadMemory: Span { .seconds(2) }

    private struct Waiting {
        var waiter: Waiter
        var sizes: Window.Sizes
        var deadline: Instant
    }

    private let timeout: Span
    private var waiting = WaitQueue<Waiting>()
    private var window = Window()
    private var overloadedUntil = Instant.zero

    init(timeout: Span) { self.timeout = timeout }

    var isEmpty: Bool { waiting.isEmpty }

    // MARK: Overload

    private func isOverloaded(now: Instant) -> Bool { now < overloadedUntil }

    mutating func noteOverload(now: Instant) { overloadedUntil = now + Self.overloadMemory }

    /// A caller that leaves while nothing is delayed says nothing about the load.
    /// - Parameter threadDelay: how long requests of this class currently wait for a thread after they have started.
    mutating func noteGivingUp(threadDelay: Span, now: Instant) {
        if max(threadDelay, waiting.delay(now: now)) > Self.delayMax { noteOverload(now: now) }
    }

    mutating func admitsNewcomer(threadDelay: Span, now: Instant) -> Bool {
        if threadDelay > timeout / 2 { noteOverload(now: now) }
        guard isOverloaded(now: now) else { return true }
        // Half of the window starts within `delayMax`.
        let recentSize = waiting.elements(within: Self.delayMax, now: now).reduce(0) { $1.sizes.values.reduce($0, +) }
        guard threadDelay > Self.delayMax || recentSize > Int(window.limit / 2) else { return true }
        noteOverload(now: now)
        return false
    }

    /// Whether the node retries a request that a shard's leader has rejected for overload. It does so only in a burst.
    mutating func mayRetry(after wait: Span, isGone: Bool, now: Instant) -> Bool {
        if isGone || wait > timeout / 2 { noteOverload(now: now) }
        return !isOverloaded(now: now)
    }

    // MARK: Requests

    /// Starts a request if none waits and there is room.
    mutating func startAtOnce(_ sizes: Window.Sizes, now: Instant) -> Window.Ticket? {
        let isOverloaded = isOverloaded(now: now)
        guard waiting.isEmpty, window.hasRoom(isOverloaded: isOverloaded) else { return nil }
        return window.start(sizes, isOverloaded: isOverloaded, now: now)
    }

    mutating func add(_ waiter: Waiter, _ sizes: Window.Sizes, now: Instant) {
        // After this long, too little of the timeout is left to start.
        let waitMax = timeout / 10 * 9
        let deadline = now + (isOverloaded(now: now) ? min(Self.delayMax, waitMax) : waitMax)
        waiting.append(Waiting(waiter: waiter, sizes: sizes, deadline: deadline), now: now)
    }

    /// Starts a waiting request, if there is room.
    mutating func next(now: Instant) -> (waiter: Waiter, ticket: Window.Ticket)? {
        let isOverloaded = isOverloaded(now: now)
        guard window.hasRoom(isOverloaded: isOverloaded),
            let request = (isOverloaded ? waiting.popNewest() : waiting.popOldest())?.element
        else { return nil }
        return (request.waiter, window.start(request.sizes, isOverloaded: isOverloaded, now: now))
    }

    mutating func noteFlushTime(_ span: Span) { window.flushTime = span }

    /// See `Window.finish`.
    mutating func finish(_ ticket: Window.Ticket, in shards: [Int?]? = nil, wasServed: Bool, now: Instant) {
        window.finish(ticket, in: shards, wasServed: wasServed, now: now)
    }

    /// Call it several times a second while requests wait.
    /// - Returns: the requests that no longer wait, and have to be rejected.
    mutating func review(now: Instant, isGone: (Waiter) -> Bool) -> [Waiter] {
        // During an overload, a slow request is more likely to wait for CPU time than for a silent shard.
        window.releaseStalled(afterAtLeast: isOverloaded(now: now) ? Self.overloadMemory : .zero, now: now)
        let removed = waiting.remove { isGone($0.waiter) || now > $0.deadline }
        if !removed.isEmpty || waiting.delay(now: now) > timeout / 2 { noteOverload(now: now) }
        return removed.map(\.waiter)
    }
}
