import HoldfastPrimitives

@testable import HoldfastCrashTesting

/// A test, its server, the proxy and a cluster in simulated time, around the real `TestSchedule`.
///
/// The server's client retries a command for 30 seconds, and the test retries a call until it succeeds.
struct ScheduleModel {
    enum Bug: CaseIterable {
        case noKey, ignoresError, ignoresOnly503, ignoresOnly504, newKeyAfterError, otherKeyForRetries
    }

    /// One request of a route.
    struct Command {
        var id: String
        var bug: Bug?
        /// As a rate limit has, so that a retried call counts again.
        var hasRandomKey = false
        var isRefused = false
        var isRead = false

        var isCounted: Bool { !hasRandomKey && !isRefused && !isRead }
    }

    typealias Call = [Command]

    struct Setup {
        /// The calls of each caller.
        var callers: [[Call]]
        var hasServer = true
        var faults: [Fault]?
        var seconds = 1_800
        var serverStart = Duration.milliseconds(500)
        /// How long a request waits for a silent node.
        var failover = Duration.seconds(4)
        /// The longest pause between two calls of a caller.
        var pause = Duration.zero
    }

    private struct Caller {
        var calls: ArraySlice<Call>
        var callNumber = 0
        var callBegan: Duration?
        var isRetry = false
        var position = 0
        var wakesAt = Duration.zero
        var hasFailedOver = false
        /// The command that the client is sending.
        var sending: (command: ProxiedCommand, deadline: Duration, isInDoubt: Bool)?
        var attempt: (ticket: TestSchedule.Ticket, sentAt: Duration)?
        var isStalled = false
    }

    private static let tick = Duration.milliseconds(50)

    private let setup: Setup
    private var generator: RandomGenerator
    private var callers: [Caller]
    private var serverUpAt: Duration
    private var nodesUpAt = Duration.zero
    private var isNodeAway = false
    /// What the driver is waiting for, and reports when it is done.
    private var task: (until: Duration, isRestart: Bool)?
    private var begun: Fault?
    private var committed: Set<ProxiedCommand> = []
    private var errors: [ProxiedCommand: Int] = [:]
    private var keysDrawn = 0
    private var hasSentAnything = false

    private(set) var schedule: TestSchedule
    private(set) var now = Duration.zero
    private(set) var faults: [Fault] = []
    private(set) var longestCall = Duration.zero
    private(set) var unexcusedTime = Duration.zero
    private(set) var hasClientGivenUp = false
    /// By ID, how many commands took effect, less how many should have.
    private(set) var surplus: [String: Int] = [:]
    /// By ID, the responses that the callers have really got during each fault.
    private(set) var seen: [String: [Fault: Set<AnswerFault>]] = [:]
    /// The IDs of the commands that have got 503 although an earlier attempt had committed.
    private(set) var unavailableAfterCommit: Set<String> = []

    init(_ setup: Setup, seed: UInt64) {
        var settings = CrashTestSettings(seed: seed, folder: "")
        settings.faults = setup.faults ?? Fault.defaultsOfTest(hasServer: setup.hasServer)
        settings.duration = .seconds(setup.seconds)
        settings.workload = WorkloadSettings(command: "true")
        settings.workload?.isTest = true
        settings.workload?.server = setup.hasServer ? "true" : nil
        settings.workload?.requiresAllFaults = setup.faults != nil
        self.setup = setup
        generator = RandomGenerator(seed: seed)
        schedule = TestSchedule(settings, impossible: [], at: .zero)
        callers = setup.callers.map { Caller(calls: $0[...]) }
        serverUpAt = setup.hasServer ? setup.serverStart : .zero
    }

    var roles: [RoleCoverage.Entry] { schedule.roles.entries }
    var errorsOfOneCommandMax: Int { errors.values.max() ?? 0 }
    var wrongIDs: [String] { surplus.filter { $0.value != 0 }.keys.sorted() }

    /// - Returns: false if the run has not ended within an hour.
    mutating func run() -> Bool {
        while now < .seconds(3_600) {
            for index in callers.indices { move(index) }
            if callers.allSatisfy(\.calls.isEmpty) { schedule.note(.passed) }
            if hasSentAnything, !drive() { return true }
            if !schedule.isExcused { unexcusedTime += Self.tick }
            now += Self.tick
        }
        return false
    }

    private mutating func draw(upTo limit: Duration) -> Duration {
        limit * Double.random(in: 0...1, using: &generator)
    }

    // MARK: The driver

    /// - Returns: false once the schedule has finished.
    private mutating func drive() -> Bool {
        if let (until, isRestart) = task {
            guard now >= until else { return true }
            task = nil
            if isRestart { schedule.noteRestart(hasDied: true, at: now) } else { schedule.noteRestored(at: now) }
        }
        while task == nil {
            switch schedule.next(at: now) {
            case .wait, .watchActivity: return true
            case .finish: return false
            case .begin(let step): begin(step)
            case .killServer(let step): killServer(for: .milliseconds(step.down))
            case .record: faults += [begun].compactMap { $0 }
            case .heal: isNodeAway = false
            }
        }
        return true
    }

    private mutating func begin(_ step: PlannedFault) {
        begun = step.fault
        if step.fault == .kill || step.fault == .killall {
            let down = Duration.milliseconds(step.down) + .seconds(1)
            task = (now + down, false)
            nodesUpAt = now + (step.fault == .kill ? draw(upTo: .seconds(2)) : down + draw(upTo: .seconds(2)))
            faults.append(step.fault)
        }
        if step.fault == .lag { nodesUpAt = now + draw(upTo: .seconds(4)) }
        if step.fault == .away {
            isNodeAway = true
            for index in callers.indices { callers[index].hasFailedOver = false }
        }
        schedule.noteInForce(at: now)
    }

    private mutating func killServer(for down: Duration) {
        for index in callers.indices where callers[index].callBegan != nil { restartCall(index) }
        schedule.noteKill(at: now)
        task = (now + down, true)
        serverUpAt = now + down + setup.serverStart * 0.9 + draw(upTo: setup.serverStart * 0.1)
    }

    // MARK: Callers

    private mutating func move(_ index: Int) {
        guard let call = callers[index].calls.first, now >= callers[index].wakesAt else { return }
        callers[index].callBegan = callers[index].callBegan ?? now
        guard now >= serverUpAt, !(callers[index].isStalled && schedule.isStalling) else { return }
        callers[index].isStalled = false
        let spec = call[callers[index].position]
        guard let sending = callers[index].sending else {
            return callers[index].sending = (command(spec, of: index), now + .seconds(30), false)
        }
        guard let (ticket, sentAt) = callers[index].attempt else {
            return now < sending.deadline
                ? send(sending.command, asRead: spec.isRead, by: index) : giveUp(spec, by: index)
        }
        guard let planned = schedule.faults(for: ticket) else {
            if now - sentAt >= .seconds(4) { fail(index, isInDoubt: true, pause: .zero) }
            return
        }
        if isNodeAway, !callers[index].hasFailedOver {
            callers[index].hasFailedOver = true
            return callers[index].wakesAt = now + setup.failover
        }
        respond(to: index, spec, with: planned[0])
    }

    private mutating func command(_ spec: Command, of index: Int) -> ProxiedCommand {
        let caller = callers[index]
        var key = "\(index)-\(caller.callNumber)-\(caller.position)"
        if spec.bug == .otherKeyForRetries, caller.isRetry { key += "-retry" }
        if spec.bug == .noKey || spec.hasRandomKey { key = drawKey() }
        return ProxiedCommand(kind: "counter", id: spec.id, name: "add", key: key)
    }

    private mutating func drawKey() -> String {
        keysDrawn += 1
        return "random-\(keysDrawn)"
    }

    private mutating func send(_ command: ProxiedCommand, asRead isRead: Bool, by index: Int) {
        let message = HTTPMessage(
            startLine: "POST /v1/entities/counter/\(command.id)/\(isRead ? "balance" : "add") HTTP/1.1",
            fields: [("idempotency-key", command.key ?? "")])
        var request = ProxiedRequest(message, queries: ["counter": ["balance"]])
        request.isOfServer = setup.hasServer
        callers[index].attempt = schedule.noteArrival(of: request, at: now).map { ($0, now) }
        hasSentAnything = true
    }

    private mutating func respond(to index: Int, _ spec: Command, with fault: AnswerFault?) {
        guard let command = callers[index].sending?.command else { return }
        if fault?.followsCommit != false {
            guard now >= nodesUpAt else { return fail(index, isInDoubt: false, pause: .milliseconds(300)) }
            if spec.isCounted, committed.insert(command).inserted {
                surplus[spec.id, default: 0] += 1
            }
        }
        guard let fault, !(spec.isRefused && fault.followsCommit) else {
            endAttempt(index, acknowledged: [0], isFailed: false)
            return finishCommand(spec, by: index)
        }
        if let cause = schedule.fault { seen[spec.id, default: [:]][cause, default: []].insert(fault) }
        if schedule.fault == .errors { errors[command, default: 0] += 1 }
        if fault == .unavailable, committed.contains(command) { unavailableAfterCommit.insert(spec.id) }
        callers[index].isStalled = fault.status == nil
        let pause = fault == .unavailable || schedule.fault?.isLong == true ? Duration.seconds(1) : .milliseconds(100)
        fail(index, isInDoubt: fault != .unavailable, isByProxy: true, pause: pause)
    }

    private mutating func fail(_ index: Int, isInDoubt: Bool, isByProxy: Bool = false, pause: Duration) {
        endAttempt(index, acknowledged: [], isFailed: isByProxy)
        if isInDoubt { callers[index].sending?.isInDoubt = true }
        callers[index].wakesAt = now + pause + draw(upTo: pause / 2)
    }

    private mutating func endAttempt(_ index: Int, acknowledged: Set<Int>, isFailed: Bool) {
        guard let (ticket, _) = callers[index].attempt.take() else { return }
        schedule.noteEnd(of: ticket, acknowledged: acknowledged, isFailed: isFailed, at: now)
    }

    private mutating func giveUp(_ spec: Command, by index: Int) {
        hasClientGivenUp = true
        switch (spec.bug, callers[index].sending?.isInDoubt) {
        case (.ignoresError, _), (.ignoresOnly503, false), (.ignoresOnly504, true): finishCommand(spec, by: index)
        case (.newKeyAfterError, _):
            let key = drawKey()
            callers[index].sending?.command.key = key
            callers[index].sending?.deadline = now + .seconds(30)
        default: restartCall(index)
        }
    }

    private mutating func restartCall(_ index: Int) {
        endAttempt(index, acknowledged: [], isFailed: false)
        callers[index].sending = nil
        callers[index].position = 0
        callers[index].isRetry = true
        callers[index].wakesAt = now + .milliseconds(200)
    }

    private mutating func finishCommand(_ spec: Command, by index: Int) {
        callers[index].sending = nil
        callers[index].position += 1
        guard let call = callers[index].calls.first, callers[index].position == call.count else { return }
        for spec in call where spec.isCounted { surplus[spec.id, default: 0] -= 1 }
        let done = callers[index]
        longestCall = max(longestCall, now - (done.callBegan ?? now))
        callers[index] = Caller(
            calls: done.calls.dropFirst(), callNumber: done.callNumber + 1, wakesAt: now + draw(upTo: setup.pause),
            hasFailedOver: done.hasFailedOver)
    }
}
