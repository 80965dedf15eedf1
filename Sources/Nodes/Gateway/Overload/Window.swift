internal import HoldfastPrimitives

/// Limits how many commands of batches and atomic requests, or how many scans, a node has begun and not finished. It is
/// a value without a clock.
///
/// This is the only limit that follows latency instead of a queue's own delay. It is needed because begun work is
/// forwarded to other nodes, where it waits unseen and cannot be dropped. Too much of it would make other commands time
/// out. A fixed limit would be either too high for a slow CPU or too low for a slow disk.
///
/// The limit grows while requests take less than a *target*, and shrinks while they take more. Time on a disk is no
/// evidence of load, so the target allows for the node's own flushes. The network and the disks of other nodes are not
/// measured, so the target also rises if even the smallest window misses it. It falls again when requests become
/// faster, or when a larger window misses the new target too, which shows that the load is the cause.
struct Window {
    typealias Ticket = Int
    /// The number of a request's commands for each shard, as in `Quota.Slot`. Those without a known shard count as a
    /// shard of their own.
    typealias Sizes = [Int?: Int]

    /// How long a request should run, unless it takes longer even without load.
    static let latencyTarget = Span.milliseconds(500)
    /// So many commands may run however small the limit is, as it shrinks in a failover. That does not hold during an
    /// overload, when a very slow node would need longer for them than its callers wait.
    static let sizeMin = 128
    /// A commit waits for up to three flushes, and the rest leaves time for the work.
    private static let flushesPerTarget = 3.5
    private static let targetMax = 4.0

    private struct Running {
        let size: Int
        let since: Instant
        /// Whether the window could not have been smaller when it started.
        let hadSmallestWindow: Bool
        /// The commands that have no response yet.
        var open: Sizes
        /// Whether all other commands were served.
        var wasServed = true
    }

    /// A shard with open commands.
    private struct BusyShard {
        var size = 0
        /// When it last served a command or got its first one, and the newest request at that time.
        var silentSince: (time: Instant, ticket: Ticket)
        /// The commands of a stalled shard take no room.
        var isStalled = false

        var countedSize: Int { isStalled ? 0 : size }
    }

    /// How long the node's disk currently needs for a flush.
    var flushTime = Span.zero
    private(set) var limit = Double(Self.sizeMin)
    private var running: [Ticket: Running] = [:]
    private var shards: [Int: BusyShard] = [:]
    /// The open commands of the shards that are not stalled.
    private var size = 0
    private var nextTicket: Ticket = 0
    /// As a multiple of the lowest target, from 1 to `targetMax`.
    private var target = 1.0
    private var lastResponse = Instant.zero
    /// The newest request of which a command was served.
    private var newestServed: Ticket = 0

    /// The last request that starts may exceed the limit, so that one of any size can.
    func hasRoom(isOverloaded: Bool) -> Bool { size < max(Int(limit), Self.smallestLimit(isOverloaded)) }

    private static func smallestLimit(_ isOverloaded: Bool) -> Int { isOverloaded ? 1 : sizeMin }

    mutating func start(_ sizes: Sizes, isOverloaded: Bool, now: Instant) -> Ticket {
        nextTicket += 1
        running[nextTicket] = Running(
            size: sizes.values.reduce(0, +), since: now,
            hadSmallestWindow: Int(limit) <= Self.smallestLimit(isOverloaded), open: sizes)
        for (shard, size) in sizes { change(shard ?? -nextTicket, now: now) { $0.size += size } }
        return nextTicket
    }

    /// Ends a request's commands for these shards, or with nil all that are open.
    /// - Parameter wasServed: false if they were rejected, have timed out, or their caller has left. Such requests may
    ///   end quickly, and must not widen the window.
    mutating func finish(_ ticket: Ticket, in ended: [Int?]? = nil, wasServed: Bool, now: Instant) {
        guard var request = running.removeValue(forKey: ticket) else { return }
        for shard in ended ?? Array(request.open.keys) {
            guard let count = request.open.removeValue(forKey: shard) else { continue }
            change(shard ?? -ticket, now: now) { [nextTicket] shard in
                shard.size -= count
                if wasServed { (shard.silentSince, shard.isStalled) = ((now, nextTicket), false) }
            }
        }
        lastResponse = now
        if wasServed { newestServed = max(newestServed, ticket) } else { request.wasServed = false }
        if request.open.isEmpty { adjust(after: request, now: now) } else { running[ticket] = request }
    }

    /// Frees the room of silent shards and long scans, so that they hold up no others.
    ///
    /// A shard is stalled if it is silent for twice as long as expected, and either another has overtaken it or nothing
    /// responds. Otherwise it waits for CPU time, and starting more would make that worse.
    mutating func releaseStalled(afterAtLeast shortest: Span, now: Instant) {
        let expected = target * max(1, Double(size) / max(limit, Double(Self.sizeMin)))
        let longest = max(2 * expected, targets(in: shortest))
        for (key, shard) in shards where !shard.isStalled {
            let (time, ticket) = shard.silentSince
            if targets(in: now - (ticket <= newestServed ? time : max(time, lastResponse))) > longest {
                change(key, now: now) { $0.isStalled = true }
            }
        }
    }

    /// Keeps `size` up to date.
    private mutating func change(_ key: Int, now: Instant, _ body: (inout BusyShard) -> Void) {
        var shard = shards[key] ?? BusyShard(silentSince: (now, nextTicket))
        size -= shard.countedSize
        body(&shard)
        size += shard.countedSize
        shards[key] = shard.size > 0 ? shard : nil
    }

    /// Adjusts the target, and replaces the request's share of the limit by one that would have met it. That at most
    /// doubles the share.
    private mutating func adjust(after request: Running, now: Instant) {
        // A window that is not in use says nothing about what the cluster could do with more.
        let mayGrow = request.wasServed && Double(size + request.size) >= limit / 2
        let duration = targets(in: now - request.since)
        if duration > 1, request.hadSmallestWindow, request.wasServed {
            target = min(max(target, duration + 1), Self.targetMax)
        } else {
            // The target moves halfway to the goal while all running requests finish once. A commit takes from one to
            // three flushes, so only a much faster request shows that the disk has recovered.
            let goal = duration > target ? 1 : min(max(1, 3 * duration), target)
            target += (goal - target) * Double(request.size) / Double(max(size + request.size, 1)) / 2
        }
        // The time by which the target was raised is not due to the load.
        let factor = 1 / max(duration - (target - 1), mayGrow ? 0.5 : 1)
        limit = max(1, limit + Double(request.size) * (factor - 1))
    }

    /// The span as a multiple of the lowest target.
    private func targets(in span: Span) -> Double {
        let lowest = max(Double(Self.latencyTarget.nanoseconds), Double(flushTime.nanoseconds) * Self.flushesPerTarget)
        return Double(span.nanoseconds) / lowest
    }
}
