import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastGateway

/// Callers, a node's quota and queue, and a cluster that works on commands in order and at a fixed rate, in simulated
/// milliseconds.
private struct Model {
    struct Caller {
        var size: Int
        var arrived: Int64
        var leaves: Int64

        var slot: Quota.Slot { Quota.Slot(share: .bulkBatches, count: size) }
    }

    /// Commands in a second.
    let capacity: Int
    /// The time that a request takes in addition to its CPU time.
    var latency: Int64 = 5
    /// The duration of a flush. In a cluster, a request waits for the current one and its own, and sometimes for a third.
    var flush: Int64 = 0
    /// On a single node, a flush begins as soon as a request needs it and the previous one has ended.
    var isSingleNode = false
    /// Whether the flushes are those of the node's own disk, which it measures.
    var isDiskLocal = false
    var isDiskStalled = false
    /// A paused node reads no requests.
    var isPaused = false
    private(set) var quota = Quota(requestsMax: 512, streamsMax: 0)
    private(set) var queue = WorkQueue<Caller>(timeout: .seconds(10))
    private(set) var time: Int64 = 0
    private(set) var succeeded = 0
    private(set) var refused = 0
    /// When the newest request that did not succeed was sent.
    private(set) var lastFailure: Int64 = -1
    private(set) var longestWait: Int64 = 0
    private var unread: [Caller] = []
    private var running: [(caller: Caller, ticket: Window.Ticket, end: Int64)] = []
    private var busyUntil = 0.0
    private var lastFlushStart: Int64 = -10_000
    private var currentFlush: Int64 = 0
    private var flushTime: Int64 = 0
    private var generator: RandomGenerator

    init(capacity: Int, seed: UInt64 = 1) {
        self.capacity = capacity
        generator = RandomGenerator(seed: seed)
    }

    private var now: Instant { Instant.zero + .milliseconds(time) }

    mutating func send(size: Int, timeout: Int64) {
        unread.append(Caller(size: size, arrived: time, leaves: time + timeout))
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
        currentFlush += 1
        guard !isPaused else { return }
        if isDiskLocal, !isDiskStalled, currentFlush >= flush {
            flushTime = max(exchange(&currentFlush, with: 0), flushTime / 2)
            queue.noteFlushTime(.milliseconds(flushTime))
        }
        for caller in exchange(&unread, with: []) { admit(caller) }
        while !isDiskStalled, let (caller, ticket, end) = running.first, end <= time {
            running.removeFirst()
            quota.release(caller.slot)
            queue.finish(ticket, wasServed: caller.leaves > time, now: now)
            if caller.leaves > time { succeeded += caller.size } else { lastFailure = max(lastFailure, caller.arrived) }
        }
        if time.isMultiple(of: 50) {
            if running.contains(where: { (time - 49...time).contains($0.caller.leaves) }) {
                queue.noteGivingUp(threadDelay: .zero, now: now)
            }
            for caller in queue.review(now: now, isGone: { [time] in $0.leaves <= time }) {
                quota.release(caller.slot)
                refuse(caller)
            }
        }
        startWaiting()
    }

    private mutating func admit(_ caller: Caller) {
        guard queue.admitsNewcomer(threadDelay: .zero, now: now) else { return refuse(caller) }
        guard quota.acquire(caller.slot) == nil else {
            queue.noteOverload(now: now)
            return refuse(caller)
        }
        queue.add(caller, [0: caller.size], now: now)
        startWaiting()
    }

    private mutating func refuse(_ caller: Caller) {
        refused += caller.size
        lastFailure = max(lastFailure, caller.arrived)
    }

    private mutating func startWaiting() {
        while let (caller, ticket) = queue.next(now: now) {
            longestWait = max(longestWait, time - caller.arrived)
            busyUntil = max(busyUntil, Double(time)) + Double(caller.size * 1_000) / Double(capacity)
            let end = endOfFlush(after: Int64(busyUntil) + latency)
            running.insert((caller, ticket, end), at: running.lastIndex { $0.end <= end }.map { $0 + 1 } ?? 0)
        }
    }

    private mutating func endOfFlush(after ready: Int64) -> Int64 {
        guard flush > 0 else { return ready }
        guard isSingleNode else {
            return (ready / flush + (Int.random(in: 0..<4, using: &generator) == 0 ? 3 : 2)) * flush
        }
        if ready > lastFlushStart { lastFlushStart = max(ready, lastFlushStart + flush) }
        return lastFlushStart + flush
    }
}

@Suite(.queued) struct WorkQueueTests {
    enum Trigger: CaseIterable { case overload, burst, stalledDisk, pause }

    @Test(arguments: Trigger.allCases, [Int64(1), 30, 300, 400, 1_000])
    func `the earlier rate returns after a trigger, and no request waits forever`(trigger: Trigger, flush: Int64) {
        for seed in UInt64(0)..<2 {
            var generator = RandomGenerator(seed: seed * 10_000 + UInt64(flush))
            let size = [4, 30, 100, 200][Int.random(in: 0..<4, using: &generator)]
            let length = Int.random(in: 1...6, using: &generator)
            let timeout = 3 * flush + Int64.random(in: 1_500...3_000, using: &generator)
            var model = Model(capacity: 2_000, seed: generator.next())
            model.flush = flush
            model.isDiskLocal = true
            model.isSingleNode = seed.isMultiple(of: 2)
            model.run(seconds: flush < 1_000 ? 4 : 12, load: 0.3, size: size, timeout: timeout)
            model.isDiskStalled = trigger == .stalledDisk
            model.isPaused = trigger == .pause
            if trigger == .burst { for _ in 0..<10_000 / size { model.send(size: size, timeout: timeout) } }
            let load = trigger == .overload ? Double.random(in: 2...6, using: &generator) : 0.3
            model.run(seconds: length, load: load, size: size, timeout: timeout)
            model.isDiskStalled = false
            model.isPaused = false
            // With the slowest disk, one commit takes up to three seconds, and the window needs a few to widen.
            let recoverySeconds = flush < 1_000 ? 3 : 10
            model.run(seconds: recoverySeconds, load: 0.3, size: size, timeout: timeout)
            let recovery = model.time
            model.run(seconds: 4, load: 0.3, size: size, timeout: timeout)
            model.run(seconds: 4)
            #expect(model.lastFailure <= recovery, "seed \(seed)")
            #expect(model.quota.used(.bulkBatches) == 0 && model.queue.isEmpty, "seed \(seed)")
        }
    }

    @Test func `a burst is served, even if one of its callers gives up`() {
        var model = Model(capacity: 1_200)
        for number in 0..<41 { model.send(size: 100, timeout: number == 30 ? 1_000 : 10_000) }
        model.run(seconds: 5)
        #expect(model.succeeded == 4_000)
    }

    @Test func `a thread's delay rejects newcomers only once it does harm, and only while it lasts`() {
        var queue = WorkQueue<Int>(timeout: .seconds(10))
        func admits(at seconds: Int64, delay milliseconds: Int64) -> Bool {
            queue.admitsNewcomer(threadDelay: .milliseconds(milliseconds), now: .zero + .seconds(seconds))
        }
        queue.noteGivingUp(threadDelay: .milliseconds(5), now: .zero + .seconds(10))
        #expect(admits(at: 10, delay: 1_000))
        queue.noteGivingUp(threadDelay: .seconds(1), now: .zero + .seconds(10))
        #expect(!admits(at: 11, delay: 1_000))
        #expect(admits(at: 11, delay: 100))
        #expect(admits(at: 14, delay: 1_000))
        #expect(!admits(at: 14, delay: 6_000))
    }

    @Test func `a leader's rejection is retried during a burst, and goes to the caller during an overload`() {
        var queue = WorkQueue<Int>(timeout: .seconds(10))
        func mayRetry(at seconds: Int64, after wait: Int64, isGone: Bool = false) -> Bool {
            queue.mayRetry(after: .seconds(wait), isGone: isGone, now: .zero + .seconds(seconds))
        }
        #expect(mayRetry(at: 10, after: 4))
        #expect(!mayRetry(at: 10, after: 6))
        #expect(!mayRetry(at: 11, after: 1))
        #expect(mayRetry(at: 13, after: 1))
        #expect(!mayRetry(at: 13, after: 1, isGone: true))
    }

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
            if let ticket = queue.startAtOnce([0: 200], now: .zero) {
                queue.finish(ticket, wasServed: wasServed, now: .zero)
            }
        }
        let started = (0..<100).compactMap { _ in queue.startAtOnce([0: 10], now: .zero) }
        #expect(started.count == (wasServed ? 53 : 13))
    }

    @Test func `requests that finish together do not let far more run than before`() {
        var queue = WorkQueue<String>(timeout: .seconds(10))
        var sizes: [Int] = []
        // Each round takes the target's time, and its requests finish in one flush.
        for round in Int64(0)..<8 {
            let start = Instant.zero + .milliseconds(500 * round)
            let tickets = (0..<1_000).compactMap { _ in queue.startAtOnce([0: 10], now: start) }
            for ticket in tickets { queue.finish(ticket, wasServed: true, now: start + .milliseconds(500)) }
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
        for _ in 0..<32 { #expect(queue.startAtOnce([0: 4], now: .zero) != nil) }
        #expect(queue.startAtOnce([0: 4], now: .zero) == nil)
        queue.add("other", [1: 4], now: .zero)
        let started = [Int64(950), 1_050].map { milliseconds -> String? in
            let now = Instant.zero + .milliseconds(milliseconds)
            #expect(queue.review(now: now) { _ in false }.isEmpty)
            return queue.next(now: now)?.waiter
        }
        #expect(started == [nil, "other"])
    }

    @Test(arguments: [false, true])
    func `batches that keep arriving for a shard that does not respond delay others only at first`(isOverloaded: Bool) {
        let (silent, healthy) = (1, 2)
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
                queue.finish(ticket, in: [healthy], wasServed: true, now: now)
            }
        }
        #expect(queue.isEmpty && waits.max() == 0)
    }
}
