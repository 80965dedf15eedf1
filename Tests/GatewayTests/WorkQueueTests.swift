import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastGateway

/// Callers, a queue and a cluster that finishes commands in order and at a fixed rate, in simulated milliseconds.
private struct Model {
    struct Caller {
        var size: Int
        var arrived: Int64
        var leaves: Int64
    }

    /// Commands in a second.
    let capacity: Int
    /// The time that a request takes in addition to its CPU time.
    var latency: Int64 = 5
    /// The duration of a flush. A request waits for the current one and its own, and sometimes for a third.
    var flush: Int64 = 0
    private(set) var queue = WorkQueue<Caller>(timeout: .seconds(10))
    private(set) var time: Int64 = 0
    private(set) var succeeded = 0
    private(set) var refused = 0
    private(set) var longestWait: Int64 = 0
    private var running: [(caller: Caller, ticket: UInt64, end: Int64)] = []
    private var busyUntil = 0.0
    private var generator = RandomGenerator(seed: 1)

    init(capacity: Int) { self.capacity = capacity }

    private var now: Instant { Instant.zero + .milliseconds(time) }

    mutating func send(size: Int, timeout: Int64) {
        guard !queue.isFull(now: now) else {
            refused += size
            return queue.noteOverload(now: now)
        }
        queue.add(Caller(size: size, arrived: time, leaves: time + timeout), [.unknown: size], now: now)
    }

    /// Sends requests at random times, and returns the successful commands in each second as a share of the capacity.
    @discardableResult
    mutating func run(seconds: Int, load: Double = 0, size: Int = 100, timeout: Int64 = 2_000) -> Double {
        let before = succeeded
        longestWait = 0
        let chance = load * Double(capacity) / Double(size) / 1_000
        for _ in 0..<seconds * 1_000 {
            for _ in 0..<4 where Double.random(in: 0..<4, using: &generator) < chance {
                send(size: size, timeout: timeout)
            }
            step()
        }
        return Double(succeeded - before) / Double(seconds * capacity)
    }

    private mutating func step() {
        time += 1
        while let request = running.first, request.end <= time {
            running.removeFirst()
            queue.finish(request.ticket, wasServed: request.caller.leaves > time, now: now)
            if request.caller.leaves > time { succeeded += request.caller.size }
        }
        if time.isMultiple(of: 50) {
            for caller in queue.review(now: now, isGone: { [time] in $0.leaves <= time }) { refused += caller.size }
        }
        while let (caller, ticket) = queue.next(now: now) {
            longestWait = max(longestWait, time - caller.arrived)
            busyUntil = max(busyUntil, Double(time)) + Double(caller.size * 1_000) / Double(capacity)
            var end = Int64(busyUntil) + latency
            if flush > 0 { end = (end / flush + (Int.random(in: 0..<4, using: &generator) == 0 ? 3 : 2)) * flush }
            running.insert((caller, ticket, end), at: running.lastIndex { $0.end <= end }.map { $0 + 1 } ?? 0)
        }
    }
}

@Suite(.queued) struct WorkQueueTests {
    @Test(arguments: [(1_200, 100), (1_200, 4), (20_000, 1_000)], [Int64(2_000), 30_000])
    func `three times the capacity is refused early, and costs nothing once it is over`(
        cluster: (capacity: Int, size: Int), timeout: Int64
    ) {
        var model = Model(capacity: cluster.capacity)
        model.run(seconds: 2, load: 0.5, size: cluster.size, timeout: timeout)
        #expect(model.run(seconds: 20, load: 3, size: cluster.size, timeout: timeout) > 0.8)
        #expect(model.run(seconds: 5, load: 3, size: cluster.size, timeout: timeout) > 0.9)
        #expect(model.refused > 0)
        model.run(seconds: 1, load: 0.3, size: cluster.size, timeout: timeout)
        let refused = model.refused
        #expect(model.run(seconds: 5, load: 0.3, size: cluster.size, timeout: timeout) > 0.2)
        #expect(model.refused == refused)
    }

    @Test(arguments: [4, 100], [Int64(1_000), 2_000])
    func `the requests that were taken for a burst do not stop the service when their callers give up`(
        size: Int, timeout: Int64
    ) {
        var model = Model(capacity: 1_200)
        model.latency = 300
        model.run(seconds: 2, load: 0.3, size: size, timeout: timeout)
        #expect(model.run(seconds: 8, load: 3, size: size, timeout: timeout) > 0.7)
        #expect(model.run(seconds: 8, load: 3, size: size, timeout: timeout) > 0.9 && model.longestWait < 1_000)
    }

    @Test func `a long burst does not shut out the requests that follow it`() {
        var model = Model(capacity: 1_200)
        for _ in 0..<80 { model.send(size: 100, timeout: 10_000) }
        model.run(seconds: 10, load: 0.05, size: 4, timeout: 10_000)
        #expect(model.succeeded > 8_000 && model.refused == 0)
    }

    /// A fast node whose requests become slower than they were when it was idle, and a very slow one.
    @Test(arguments: [(900, Int64(300), Int64(30_000)), (60, 5, 2_000)])
    func `an overload with small requests ends with its cause`(capacity: Int, latency: Int64, timeout: Int64) {
        var model = Model(capacity: capacity)
        model.run(seconds: 2, load: 0.3, size: 3, timeout: timeout)
        model.latency = latency
        model.run(seconds: 14, load: 3, size: 3, timeout: timeout)
        #expect(model.run(seconds: 8, load: 3, size: 3, timeout: timeout) > 0.7)
        model.run(seconds: 2, load: 0.3, size: 3, timeout: timeout)
        let refused = model.refused
        #expect(model.run(seconds: 5, load: 0.3, size: 3, timeout: timeout) > 0.2)
        #expect(model.refused == refused)
    }

    @Test func `a node that needs most of a second for one batch still finishes batches in time`() {
        var model = Model(capacity: 150)
        model.run(seconds: 2, load: 0.5)
        model.run(seconds: 20, load: 3)
        #expect(model.run(seconds: 5, load: 3) > 0.7)
    }

    @Test(arguments: [4, 100, 1_000])
    func `a burst that can be finished within the timeout succeeds, even on a node that was idle`(size: Int) {
        var model = Model(capacity: 1_200)
        for _ in 0..<8_000 / size { model.send(size: size, timeout: 10_000) }
        model.run(seconds: 10)
        #expect(model.succeeded == 8_000)
    }

    @Test(arguments: [true, false])
    func `only requests that were served raise the amount that may run`(wasServed: Bool) {
        var queue = WorkQueue<String>(timeout: .seconds(10))
        for _ in 0..<10 {
            if let ticket = queue.startAtOnce([.unknown: 200], now: .zero) {
                queue.finish(ticket, wasServed: wasServed, now: .zero)
            }
        }
        let started = (0..<2).compactMap { _ in queue.startAtOnce([.unknown: 200], now: .zero) }
        #expect(started.count == (wasServed ? 2 : 1))
    }

    @Test func `requests that finish together do not let far more run than before`() {
        var queue = WorkQueue<String>(timeout: .seconds(10))
        var sizes: [Int] = []
        // Each round takes the target's time, and its requests finish in one flush.
        for round in Int64(0)..<8 {
            let start = Instant.zero + .milliseconds(500 * round)
            let tickets = (0..<1_000).compactMap { _ in queue.startAtOnce([.unknown: 10], now: start) }
            for ticket in tickets { queue.finish(ticket, now: start + .milliseconds(500)) }
            sizes.append(10 * tickets.count)
        }
        #expect(sizes.allSatisfy { $0 == 130 }, "\(sizes)")
    }

    /// With longer flushes, a commit takes most of the callers' two seconds, and some requests are refused.
    @Test(arguments: [3, 100], [Int64(250), 300, 400])
    func `a slow disk or network does not limit the rate, nor loosen the limit afterwards`(size: Int, flush: Int64) {
        var model = Model(capacity: 2_000)
        model.run(seconds: 2, load: 0.3, size: size)
        model.flush = flush
        model.run(seconds: 10, load: 0.3, size: size)
        let refused = model.refused
        #expect(model.run(seconds: 6, load: 0.3, size: size) > 0.24 && model.refused == refused)
        model.flush = 0
        model.run(seconds: 2, load: 0.3, size: size)
        #expect(model.run(seconds: 6, load: 3, size: size, timeout: 1_000) > 0.7)
    }

    @Test func `requests for a shard that does not respond make room for others`() {
        var queue = WorkQueue<String>(timeout: .seconds(10))
        for _ in 0..<32 { #expect(queue.startAtOnce([.unknown: 4], now: .zero) != nil) }
        #expect(queue.startAtOnce([.unknown: 4], now: .zero) == nil)
        queue.add("other", [ShardKey(value: 1): 4], now: .zero)
        let started = [Int64(950), 1_050].map { milliseconds -> String? in
            let now = Instant.zero + .milliseconds(milliseconds)
            #expect(queue.review(now: now) { _ in false }.isEmpty)
            return queue.next(now: now)?.waiter
        }
        #expect(started == [nil, "other"])
    }

    @Test(arguments: [false, true])
    func `batches that keep arriving for a shard that does not respond delay others only at first`(isOverloaded: Bool) {
        let (silent, healthy) = (ShardKey(value: 1), ShardKey(value: 2))
        var queue = WorkQueue<Int64>(timeout: .seconds(10))
        var waits: [Int64] = []
        for time in stride(from: Int64(0), to: 9_000, by: 50) {
            let now = Instant.zero + .milliseconds(time)
            if isOverloaded { queue.noteOverload(now: now) }
            queue.add(time, time.isMultiple(of: 200) ? [silent: 70, healthy: 130] : [healthy: 3], now: now)
            let refused = queue.review(now: now) { _ in false }
            #expect(refused.allSatisfy { isOverloaded && $0 <= 2_500 })
            while let (arrived, ticket) = queue.next(now: now) {
                if arrived > 2_500 { waits.append(time - arrived) }
                queue.finish(ticket, in: healthy, now: now)
            }
        }
        #expect(queue.isEmpty && waits.max() == 0)
    }
}
