internal import DequeModule
internal import HoldfastPrimitives

/// Decides when batches and atomic requests start, and which ones are refused, by how long they would wait.
///
/// Work that has started can hardly be stopped, because it is on its way to other nodes. So only as much *runs* as the
/// cluster has recently finished in `delayTarget`. The rest *waits* here in the order of arrival, where it costs nothing
/// and can be dropped. Sizes are numbers of commands and queries.
///
/// A burst and an overload begin in the same way, and the node does not know its callers' timeouts. So it assumes a
/// burst, and lets requests wait for most of its own timeout, until there is evidence to the contrary: a caller gives
/// up, a request waits too long, or a limit is reached. It is then *overloaded*, and refuses each new request that would
/// wait longer than `delayTarget`. That ends `overloadMemory` after the last refusal.
///
/// A value without a clock. `Admission` shares it between threads.
struct WorkQueue<Waiter> {
    typealias Ticket = UInt64

    /// How long requests may wait inside the cluster, and also here while the node is overloaded.
    static var delayTarget: Span { .milliseconds(250) }
    /// Longer than the pause that `Retry-After` asks for, so that the returning callers do not count as a new burst.
    static var overloadMemory: Span { .seconds(2) }
    /// So much may run however low the rate is, as the rate is unknown at first and falls to zero in a failover. That
    /// does not hold during an overload, when a very slow node would need longer for it than its callers wait.
    static var sizeMin: Int { 128 }

    /// A longer duration is a stall, and not a reason to run more.
    private static var latencyMax: Span { .seconds(1) }

    private struct Waiting {
        var waiter: Waiter
        var size: Int
        var since: Instant
    }

    private struct Running {
        var size: Int
        var since: Instant
        /// Whether so little else was running when it started that its duration is not due to the load.
        var measuresLatency: Bool
        /// A stalled request does not count in `runningSize`.
        var isStalled = false
    }

    /// After this long in the queue, too little of the timeout is left to start.
    private let waitMax: Span
    private var waiting: Deque<Waiting> = []
    private var waitingSize = 0
    private var running: [Ticket: Running] = [:]
    private var runningSize = 0
    private var nextTicket: Ticket = 0
    private var overloadedUntil = Instant.zero

    /// The size that is finished in `delayTarget`, as a moving average.
    private var throughput = 0.0
    private var period: (start: Instant, finished: Int)
    /// The duration of a request that does not wait for others. With a slow disk or network, more must run to reach the
    /// same rate. If this is too short, the rate falls and less runs, until it is measured again.
    private var idleLatency = Span.zero
    private var lastFinish = Instant.zero
    /// The newest request that has been served.
    private var newestServed: Ticket = 0

    init(timeout: Span, now: Instant) {
        waitMax = timeout / 10 * 9
        period = (now, 0)
    }

    var isEmpty: Bool { waiting.isEmpty }

    // MARK: Overload

    func isOverloaded(now: Instant) -> Bool { now < overloadedUntil }

    mutating func noteOverload(now: Instant) { overloadedUntil = now + Self.overloadMemory }

    /// Whether a request that arrives now would wait too long.
    func isFull(now: Instant) -> Bool {
        guard let oldest = waiting.first else { return false }
        guard isOverloaded(now: now) else { return now - oldest.since > waitMax / 2 }
        return waitingSize >= Int(throughput)
    }

    // MARK: Requests

    /// Starts a request if none waits and there is room.
    mutating func startAtOnce(size: Int, now: Instant) -> Ticket? {
        waiting.isEmpty && hasRoom(now: now) ? start(size, now) : nil
    }

    mutating func add(_ waiter: Waiter, size: Int, now: Instant) {
        waiting.append(Waiting(waiter: waiter, size: size, since: now))
        waitingSize += size
    }

    /// Starts the oldest waiting request, if there is room.
    mutating func next(now: Instant) -> (waiter: Waiter, ticket: Ticket)? {
        guard hasRoom(now: now), let first = waiting.popFirst() else { return nil }
        waitingSize -= first.size
        return (first.waiter, start(first.size, now))
    }

    /// - Parameter wasServed: false if the request was refused or its caller has left. Such requests end quickly, and
    ///   would pass for a high rate.
    mutating func finish(_ ticket: Ticket, wasServed: Bool = true, now: Instant) {
        guard let request = running.removeValue(forKey: ticket) else { return }
        if !request.isStalled { runningSize -= request.size }
        lastFinish = now
        if wasServed {
            if request.measuresLatency { idleLatency = min(now - request.since, Self.latencyMax) }
            period.finished += request.size
            newestServed = max(newestServed, ticket)
        }
        let periods = Self.periods(in: now - period.start)
        if periods >= 1 {
            throughput = (throughput + Double(period.finished) / periods) / 2
            period = (now, 0)
        } else if now - request.since < Self.delayTarget + idleLatency {
            // Slower requests may finish together in one flush, which says nothing about the rate.
            throughput = max(throughput, Double(period.finished))
        }
    }

    /// Makes room that stalled requests hold, and removes waiting ones that must not start any more. Call it several
    /// times a second while requests wait.
    /// - Returns: the removed requests, which have to be refused.
    mutating func review(now: Instant, isGone: (Waiter) -> Bool) -> [Waiter] {
        // A request waits for a shard that has no leader if it takes twice as long as expected, and either a later one
        // has overtaken it or none finishes. Otherwise it waits for CPU time, and starting more would make that worse.
        // During an overload that is more likely.
        let least = isOverloaded(now: now) ? Self.periods(in: Self.overloadMemory) : 0
        for (ticket, request) in running where !request.isStalled {
            let since = ticket < newestServed ? request.since : max(request.since, lastFinish)
            guard Self.periods(in: now - since) > max(2 * expectedPeriods(of: request), least) else { continue }
            running[ticket]?.isStalled = true
            runningSize -= request.size
        }
        var removed: [Waiting] = []
        waiting.removeAll { request in
            guard isGone(request.waiter) || now - request.since > waitMax else { return false }
            removed.append(request)
            return true
        }
        for request in removed { waitingSize -= request.size }
        if !removed.isEmpty { noteOverload(now: now) }
        return removed.map(\.waiter)
    }

    // MARK: Capacity

    private static func periods(in span: Span) -> Double { Double(span.nanoseconds) / Double(delayTarget.nanoseconds) }

    /// The last request that starts may exceed the limit, so that one of any size can.
    private func hasRoom(now: Instant) -> Bool {
        let least = isOverloaded(now: now) ? 1 : Self.sizeMin
        return runningSize < max(Int(throughput * (1 + Self.periods(in: idleLatency))), least)
    }

    private func expectedPeriods(of request: Running) -> Double {
        max(1 + Self.periods(in: idleLatency), Double(request.size) / max(throughput, Double(Self.sizeMin)))
    }

    private mutating func start(_ size: Int, _ now: Instant) -> Ticket {
        nextTicket += 1
        running[nextTicket] = Running(size: size, since: now, measuresLatency: runningSize < Self.sizeMin)
        runningSize += size
        return nextTicket
    }
}
