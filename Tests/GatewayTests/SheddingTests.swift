import HoldfastEngine
import HoldfastNode
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastGateway

/// Callers, and a node with the real quota, queue and shedder, in virtual milliseconds. Its event loop begins a turn's
/// commands at no cost, and then works on them at a fixed rate. Its disk flushes together all that were done during the
/// previous flush.
private struct Model {
    enum Outcome { case waiting, served, rejected, abandoned }

    struct Request {
        var size: Int
        var sent: Int64
        var leaves: Int64
        /// The commands that are neither flushed nor dropped.
        var open = 0
        var outcome = Outcome.waiting

        var lane: Lane { size < 30 ? .small : .bulk }
        var share: Quota.Share { size < 30 ? .smallBatches : .bulkBatches }
    }

    /// Commands in a second.
    static let capacity = 600
    private static let stepLength: Int64 = 5

    var flush: Int64 = 5
    var isDiskStalled = false
    var isPaused = false
    var commandsPerTurn = NodeCall.perTurn
    private(set) var time: Int64 = 0
    private(set) var requests: [Request] = []
    private(set) var longestWait = Span.zero
    /// The quota holds four seconds of work, which is more than most callers wait.
    private(set) var quota = Quota(requestsMax: 150, streamsMax: 0)
    private var shedder = Shedder(timeout: .seconds(10))
    private var queue = FairQueue<Int>(lanes: Lane.allCases.count)
    private var unread: [Int] = []
    private var waiting: [Int] = []
    private var begun: ArraySlice<Int> = []
    private var unflushed: [Int] = []
    private var flushing: (commands: [Int], end: Int64) = ([], 0)
    private var generator: RandomGenerator

    init(seed: UInt64 = 1) { generator = RandomGenerator(seed: seed) }

    private var now: Instant { Instant.zero + .milliseconds(time) }

    @discardableResult
    mutating func send(size: Int, timeout: Int64) -> Int {
        requests.append(Request(size: size, sent: time, leaves: time + timeout))
        unread.append(requests.count - 1)
        return requests.count - 1
    }

    /// Sends requests at random times, and returns their numbers.
    /// - Parameter load: as a multiple of the capacity.
    @discardableResult
    mutating func run(seconds: Int64, load: Double = 0, size: Int = 1, timeout: Int64 = 10_000) -> Range<Int> {
        let first = requests.count
        let perStep = load * Double(Self.capacity) / Double(size) * Double(Self.stepLength) / 1_000
        for _ in 0..<seconds * 1_000 / Self.stepLength {
            let extra = Double.random(in: 0..<1, using: &generator)
            for _ in 0..<Int(perStep + extra) { send(size: size, timeout: timeout) }
            step()
        }
        return first..<requests.count
    }

    func count(_ outcome: Outcome, among numbers: some Sequence<Int>) -> Int {
        numbers.count { requests[$0].outcome == outcome }
    }

    mutating func step() {
        time += Self.stepLength
        guard !isPaused else { return }
        for number in exchange(&unread, with: []) { admit(number) }
        if time.isMultiple(of: 50) { noteDisconnections() }
        for _ in 0..<Self.capacity * Int(Self.stepLength) / 1_000 {
            if begun.isEmpty { beginTurn() }
            if let number = begun.popFirst() { unflushed.append(number) }
        }
        guard !isDiskStalled, flushing.end <= time else { return }
        for number in flushing.commands { endCommand(of: number) }
        flushing = (unflushed, unflushed.isEmpty ? time : time + flush)
        unflushed = []
    }

    private mutating func beginTurn() {
        while begun.count < commandsPerTurn, let (number, since) = queue.next() {
            longestWait = max(longestWait, now - since)
            if requests[number].outcome == .waiting { begun.append(number) } else { endCommand(of: number) }
        }
    }

    private mutating func admit(_ number: Int) {
        let request = requests[number]
        requests[number].outcome = .rejected
        let delay = queue.delay(in: request.lane.rawValue, now: now)
        guard shedder.admitsNewcomer(in: request.lane, delay: delay, now: now) else { return }
        guard quota.acquire(Quota.Slot(share: request.share, count: request.size)) == nil else {
            return shedder.beginDropping(in: request.lane, now: now)
        }
        requests[number].outcome = .waiting
        requests[number].open = request.size
        waiting.append(number)
        for _ in 0..<request.size { queue.append(number, to: request.lane.rawValue, now: now) }
    }

    private mutating func noteDisconnections() {
        waiting = waiting.filter { requests[$0].outcome == .waiting }
        for number in waiting where requests[number].leaves <= time {
            requests[number].outcome = .abandoned
            shedder.noteGivingUp(
                in: requests[number].lane, after: .milliseconds(time - requests[number].sent), now: now)
        }
    }

    private mutating func endCommand(of number: Int) {
        quota.release(Quota.Slot(share: requests[number].share))
        requests[number].open -= 1
        guard requests[number].open == 0, requests[number].outcome == .waiting else { return }
        requests[number].outcome = requests[number].leaves > time ? .served : .abandoned
    }
}

@Suite(.queued) struct SheddingTests {
    enum Trigger: CaseIterable { case overload, burst, stalledDisk, pause }

    @Test(arguments: Trigger.allCases, [Int64(1), 30, 400, 1_000])
    func `the earlier rate returns after a trigger, and no request waits forever`(trigger: Trigger, flush: Int64) {
        for seed in UInt64(1)...3 {
            var generator = RandomGenerator(seed: seed * 10_000 + UInt64(flush))
            let size = [4, 30, 100][Int(seed) - 1]
            let length = Int64.random(in: 1...6, using: &generator)
            let timeout = 2 * flush + Int64.random(in: 1_500...3_000, using: &generator)
            var model = Model(seed: generator.next())
            model.flush = flush
            model.run(seconds: 2, load: 0.3, size: size, timeout: timeout)
            model.isDiskStalled = trigger == .stalledDisk
            model.isPaused = trigger == .pause
            if trigger == .burst { for _ in 0..<10_000 / size { model.send(size: size, timeout: timeout) } }
            let load = trigger == .overload ? Double.random(in: 2...6, using: &generator) : 0.3
            model.run(seconds: length, load: load, size: size, timeout: timeout)
            model.isDiskStalled = false
            model.isPaused = false
            model.run(seconds: 3, load: 0.3, size: size, timeout: timeout)
            let later = model.run(seconds: 5, load: 0.3, size: size, timeout: timeout)
            model.run(seconds: 4)
            #expect(!later.isEmpty && model.count(.served, among: later) == later.count, "seed \(seed)")
            #expect(Quota.Share.allCases.allSatisfy { model.quota.used($0) == 0 }, "seed \(seed)")
            #expect(model.longestWait <= .seconds(5), "seed \(seed)")
        }
    }

    @Test(arguments: [(Int64(1), Int64(2_000)), (1, 30_000), (400, 3_000), (1_000, 4_000)], [4, 100])
    func `a lasting overload is served at the node's capacity`(disk: (flush: Int64, timeout: Int64), size: Int) {
        var model = Model()
        model.flush = disk.flush
        model.run(seconds: 7, load: 3, size: size, timeout: disk.timeout)
        let lasting = model.run(seconds: 10, load: 3, size: size, timeout: disk.timeout)
        model.run(seconds: 4)
        #expect(model.count(.served, among: lasting) * size > 8 * Model.capacity)
    }

    @Test func `turns without a limit hide the delay, and most callers give up`() {
        var model = Model()
        model.commandsPerTurn = .max
        model.run(seconds: 7, load: 3, size: 100, timeout: 1_000)
        let lasting = model.run(seconds: 10, load: 3, size: 100, timeout: 1_000)
        model.run(seconds: 4)
        #expect(model.count(.abandoned, among: lasting) > model.count(.served, among: lasting))
    }

    @Test func `a burst is served, even if one of its callers gives up`() {
        var model = Model()
        let burst = (0..<20).map { _ in model.send(size: 100, timeout: 10_000) }
        let impatient = model.send(size: 100, timeout: 1_000)
        let small = model.run(seconds: 5, load: 0.1, size: 2, timeout: 200)
        model.run(seconds: 1)
        #expect(model.requests[impatient].outcome == .abandoned)
        #expect(model.count(.served, among: burst) == burst.count)
        #expect(model.count(.served, among: small) == small.count)
    }

    /// Four importers keep a queue of over three seconds, and fit into the quota.
    @Test(arguments: [4, 24])
    func `an import is rejected only beyond the quota, and never delays small requests`(importers: Int) {
        var model = Model()
        var batches = (0..<importers).map { _ in model.send(size: 500, timeout: 10_000) }
        var small: [Int] = []
        for _ in 0..<12 {
            small += model.run(seconds: 1, load: 0.05, size: 2, timeout: 200)
            for index in batches.indices where model.requests[batches[index]].outcome != .waiting {
                batches[index] = model.send(size: 500, timeout: 10_000)
            }
        }
        model.run(seconds: 5)
        #expect(model.count(.served, among: small) == small.count)
        #expect((model.count(.rejected, among: model.requests.indices) == 0) == (importers == 4))
    }

    @Test func `a slow disk causes no rejection, even while callers give up`() {
        var model = Model()
        model.flush = 1_000
        let all = model.run(seconds: 10, load: 0.5, size: 10, timeout: 1_500)
        #expect(model.count(.abandoned, among: all) > 0 && model.count(.rejected, among: all) == 0)
    }

    @Test func `a leader's rejection is retried during a burst, and goes to the caller during an overload`() {
        var shedder = Shedder(timeout: .seconds(10))
        func mayRetry(_ lane: Lane, after milliseconds: Int64, at seconds: Int64) -> Bool {
            shedder.mayRetry(in: lane, after: .milliseconds(milliseconds), now: .zero + .seconds(seconds))
        }
        #expect(mayRetry(.bulk, after: 6_000, at: 10))
        #expect(!mayRetry(.bulk, after: 9_500, at: 10))
        shedder.noteGivingUp(in: .bulk, after: .seconds(2), now: .zero + .seconds(10))
        shedder.noteGivingUp(in: .small, after: .milliseconds(5), now: .zero + .seconds(10))
        #expect(!mayRetry(.bulk, after: 600, at: 11))
        #expect(mayRetry(.bulk, after: 5, at: 11))
        #expect(mayRetry(.small, after: 600, at: 11))
        #expect(mayRetry(.bulk, after: 600, at: 14))
    }
}
