internal import DequeModule
internal import HoldfastPrimitives

/// The number of a request's commands and queries for each shard.
typealias RequestSizes = [ShardKey: Int]

/// Decides when batches and atomic requests start, and which ones are refused, by how long they would wait.
///
/// Work that has started can hardly be stopped, because it is on its way to other nodes. So the work that *runs* is
/// limited to a *window*, which grows while requests take less than a *target*, and shrinks while they take more. The
/// rest *waits* here, where it costs nothing and can be dropped. Sizes are numbers of commands and queries.
///
/// A slow disk or network delays a request however little runs, and a small window would only lower the rate. So the
/// target rises if even the smallest window misses it. It falls again when requests become faster, or when a larger
/// window makes them miss the new target too, which shows that the load is the cause.
///
/// A burst and an overload begin in the same way, and the node does not know its callers' timeouts. So it assumes a
/// burst, and lets requests wait in the order of arrival for most of its own timeout, until there is evidence to the
/// contrary: a caller gives up, a request has waited for half of that time, or a limit is reached.
///
/// The node is then *overloaded*. It starts the newest request first, because the callers of the oldest are the next to
/// give up. A request that arrives now is refused unless it can start within `delayMax`. That ends `overloadMemory`
/// after the last refusal.
///
/// Work for a shard that does not respond takes no CPU time, so it does not count as running, and leaves its room to
/// the other shards. `ShardQuota` limits it.
///
/// A value without a clock. `Admission` shares it between threads.
struct WorkQueue<Waiter> {
    typealias Ticket = UInt64

    /// How long a request should run, unless it takes longer even without load.
    static var latencyTarget: Span { .milliseconds(500) }
    /// How long a request may wait if it arrives during an overload.
    static var delayMax: Span { latencyTarget / 2 }
    /// Longer than the pause that `Retry-After` asks for, so that the returning callers do not count as a new burst.
    static var overloadMemory: Span { .seconds(2) }
    /// So much may run however small the window is, as it closes in a failover. That does not hold during an overload,
    /// when a very slow node would need longer for it than its callers wait.
    static var sizeMin: Int { 128 }

    /// The highest target. It covers a commit on a disk that is almost slow enough to count as stalled.
    private static var targetMax: Double { 4 }

    private struct Waiting {
        var waiter: Waiter
        var sizes: RequestSizes
        var size: Int
        var since: Instant
        var deadline: Instant
    }

    private struct Running {
        /// The parts that have not finished.
        var sizes: RequestSizes
        var size: Int
        var since: Instant
        /// Whether the window could not have been smaller when it started.
        var hadSmallestWindow: Bool
        /// Whether all parts that have finished were served.
        var wasServed = true
    }

    /// A shard with unfinished work.
    private struct BusyShard {
        var size = 0
        /// When it last served a request or got its first one, and the newest request at that time.
        var silentSince: (time: Instant, ticket: Ticket)
        /// The work of a stalled shard does not count in `runningSize`.
        var isStalled = false

        var countedSize: Int { isStalled ? 0 : size }
    }

    /// After this long in the queue, too little of the timeout is left to start.
    private let waitMax: Span
    private var waiting: Deque<Waiting> = []
    private var running: [Ticket: Running] = [:]
    private var shards: [ShardKey: BusyShard] = [:]
    private var runningSize = 0
    private var nextTicket: Ticket = 0
    private var overloadedUntil = Instant.zero
    private var window = Double(Self.sizeMin)
    /// As a multiple of `latencyTarget`, from 1 to `targetMax`.
    private var target = 1.0
    private var lastFinish = Instant.zero
    /// The newest request that has been served.
    private var newestServed: Ticket = 0

    init(timeout: Span) { waitMax = timeout / 10 * 9 }

    var isEmpty: Bool { waiting.isEmpty }

    // MARK: Overload

    func isOverloaded(now: Instant) -> Bool { now < overloadedUntil }

    mutating func noteOverload(now: Instant) { overloadedUntil = now + Self.overloadMemory }

    /// Whether an overload has already brought as many requests as can start within `delayMax`.
    func isFull(now: Instant) -> Bool {
        guard isOverloaded(now: now) else { return false }
        let recent = waiting.reversed().prefix { now - $0.since <= Self.delayMax }
        return recent.reduce(0) { $0 + $1.size } > Int(window / 2)
    }

    // MARK: Requests

    /// Starts a request if none waits and there is room.
    mutating func startAtOnce(_ sizes: RequestSizes, now: Instant) -> Ticket? {
        waiting.isEmpty && hasRoom(now: now) ? start(sizes, now) : nil
    }

    mutating func add(_ waiter: Waiter, _ sizes: RequestSizes, now: Instant) {
        let size = sizes.values.reduce(0, +)
        let deadline = now + (isOverloaded(now: now) ? min(Self.delayMax, waitMax) : waitMax)
        waiting.append(Waiting(waiter: waiter, sizes: sizes, size: size, since: now, deadline: deadline))
    }

    /// Starts a waiting request, if there is room.
    mutating func next(now: Instant) -> (waiter: Waiter, ticket: Ticket)? {
        guard hasRoom(now: now), let request = isOverloaded(now: now) ? waiting.popLast() : waiting.popFirst() else {
            return nil
        }
        return (request.waiter, start(request.sizes, now))
    }

    /// Ends a request's part for one shard, or with nil all its remaining parts.
    /// - Parameter wasServed: false if it was refused, has timed out, or its caller has left. Such requests may end
    ///   quickly, and must not widen the window.
    mutating func finish(_ ticket: Ticket, in shard: ShardKey? = nil, wasServed: Bool = true, now: Instant) {
        guard var request = running.removeValue(forKey: ticket) else { return }
        for key in shard.map({ [$0] }) ?? Array(request.sizes.keys) {
            guard let part = request.sizes.removeValue(forKey: key) else { continue }
            change(key, now) { [nextTicket] shard in
                shard.size -= part
                if wasServed { (shard.silentSince, shard.isStalled) = ((now, nextTicket), false) }
            }
        }
        lastFinish = now
        if wasServed { newestServed = max(newestServed, ticket) } else { request.wasServed = false }
        if request.sizes.isEmpty { adjustWindow(after: request, now: now) } else { running[ticket] = request }
    }

    /// Makes room that stalled shards hold, and removes waiting requests that must not start any more. Call it several
    /// times a second while requests wait.
    /// - Returns: the removed requests, which have to be refused.
    mutating func review(now: Instant, isGone: (Waiter) -> Bool) -> [Waiter] {
        // A shard is stalled if it is silent for twice as long as expected, and either another has overtaken it or
        // nothing finishes. Otherwise it waits for CPU time, and starting more would make that worse. During an
        // overload that is more likely.
        let expected = target * max(1, Double(runningSize) / max(window, Double(Self.sizeMin)))
        let limit = max(2 * expected, isOverloaded(now: now) ? Self.targets(in: Self.overloadMemory) : 0)
        for (key, shard) in shards where !shard.isStalled {
            let (time, ticket) = shard.silentSince
            if Self.targets(in: now - (ticket <= newestServed ? time : max(time, lastFinish))) > limit {
                change(key, now) { $0.isStalled = true }
            }
        }
        var removed: [Waiter] = []
        waiting.removeAll { request in
            guard isGone(request.waiter) || now > request.deadline else { return false }
            removed.append(request.waiter)
            return true
        }
        if !removed.isEmpty || now - (waiting.first?.since ?? now) > waitMax / 2 { noteOverload(now: now) }
        return removed
    }

    // MARK: Capacity

    /// The span as a multiple of `latencyTarget`.
    private static func targets(in span: Span) -> Double {
        Double(span.nanoseconds) / Double(latencyTarget.nanoseconds)
    }

    /// The last request that starts may exceed the limit, so that one of any size can.
    private func hasRoom(now: Instant) -> Bool { runningSize < max(Int(window), smallestWindow(now: now)) }

    private func smallestWindow(now: Instant) -> Int { isOverloaded(now: now) ? 1 : Self.sizeMin }

    /// Adjusts the target, and replaces the request's share of the window by one that would have met it. That at most
    /// doubles the share.
    private mutating func adjustWindow(after request: Running, now: Instant) {
        // A window that is not in use says nothing about what the cluster could do with more.
        let mayGrow = request.wasServed && Double(runningSize + request.size) >= window / 2
        let duration = Self.targets(in: now - request.since)
        if duration > 1, request.hadSmallestWindow, request.wasServed {
            target = min(max(target, duration + 1), Self.targetMax)
        } else {
            // The target moves halfway to the goal while all running requests finish once. A commit takes from one to
            // three flushes, so only a much faster request shows that the disk has recovered.
            let goal = duration > target ? 1 : min(max(1, 3 * duration), target)
            target += (goal - target) * Double(request.size) / Double(max(runningSize + request.size, 1)) / 2
        }
        // The time by which the target was raised is not due to the load.
        let factor = 1 / max(duration - (target - 1), mayGrow ? 0.5 : 1)
        window = max(1, window + Double(request.size) * (factor - 1))
    }

    private mutating func start(_ sizes: RequestSizes, _ now: Instant) -> Ticket {
        nextTicket += 1
        running[nextTicket] = Running(
            sizes: sizes, size: sizes.values.reduce(0, +), since: now,
            hadSmallestWindow: Int(window) <= smallestWindow(now: now))
        for (key, size) in sizes { change(key, now) { $0.size += size } }
        return nextTicket
    }

    /// Keeps `runningSize` up to date.
    private mutating func change(_ key: ShardKey, _ now: Instant, _ body: (inout BusyShard) -> Void) {
        var shard = shards[key] ?? BusyShard(silentSince: (now, nextTicket))
        runningSize -= shard.countedSize
        body(&shard)
        runningSize += shard.countedSize
        shards[key] = shard.size > 0 ? shard : nil
    }
}
