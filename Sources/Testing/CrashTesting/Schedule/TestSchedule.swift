import HoldfastPrimitives

/// Decides when the faults of `crash-test --test` strike, and which requests the proxy holds or fails. It has no clock
/// and does no I/O: the proxy reports each request, and `Nemesis.followTest` carries out each step.
///
/// A fault waits for a command, which the proxy holds until the fault is in force. The kills of the server, `errors`,
/// `withhold` and `doubt` are aimed at each role of command (`RoleCoverage`). The other faults come from the plan, and
/// take the commands that no role needs. After the plan's first pass, the test runs undisturbed for some seconds
/// between two faults, so that a long test can finish.
///
/// It keeps these rules, which `ScheduleModelTests` checks:
/// - A command waits if its role has not met a strike that it could take (`StrikeChoice.needs`).
/// - No fault begins that could delay a call beyond the guide's limit (`Callers.canBear`). This rule overrides the
///   first.
/// - The time of the faults does not count against the test's limit (`isExcused`), and the faults come to an end.
struct TestSchedule: Sendable {
    typealias Ticket = CommandGate.Ticket

    enum Step: Equatable, Sendable {
        case wait
        /// Wait, and call `noteActivity` if the user's commands have sent anything since this step was first returned.
        case watchActivity
        /// Put the fault in force, and call `noteInForce`. If it ends by itself, as a kill of nodes does, record it and
        /// call `noteRestored`.
        case begin(PlannedFault)
        /// Kill the server and call `noteKill`. Then start it, and call `noteRestart`.
        case killServer(PlannedFault)
        /// The fault has struck.
        case record(detail: String, until: Duration?)
        /// End the fault.
        case heal
        case finish
    }

    enum TestState: Sendable {
        case running
        /// The test has passed, but its server may have work left.
        case passed
        case over
    }

    /// How long a fault waits for something that may never come, such as the retry of an interrupted command.
    static let patience = Duration.seconds(5)

    private enum Phase: Equatable {
        /// No fault is in force, although callers may still be recovering.
        case calm
        /// `Nemesis` carries out a step.
        case busy(holdsAll: Bool)
        /// The struck attempts are on their way.
        case striking
        case killing
        case withholding(until: Duration, lastRetry: Duration)
        case lagging(turnsLeft: Int)
        /// `reads` waits for its first read.
        case choosingReads(until: Duration)
        /// The callers run freely under `lag`, `reads` or `away`.
        case open(until: Duration)
    }

    /// How long a restarted server, or a caller that a fault has struck, may take to come back.
    private let timeout: Duration
    private var now: Duration
    private var generator: RandomGenerator
    private var test = TestState.running
    private var phase = Phase.calm
    private var episode: Episode?
    private var pendingSteps: [Step] = []
    private var hasActivity = false

    private var plan: TestPlan
    private var callers: Callers
    private var withheld = WithheldCommands()
    private(set) var server: ServerWatch
    private(set) var roles = RoleCoverage()
    private(set) var reads = ReadFaults()

    init(_ settings: CrashTestSettings, impossible: Set<Fault>, at now: Duration) {
        self.now = now
        timeout = settings.timeout
        generator = RandomGenerator(seed: settings.seed)
        plan = TestPlan(settings, impossible: impossible, at: now)
        server = ServerWatch(exists: settings.workload?.server != nil, at: now)
        callers = Callers(hasServer: server.exists, at: now)
    }

    private var gate: CommandGate { callers.gate }
    private var choice: StrikeChoice {
        StrikeChoice(plan: plan, roles: roles, callers: callers, isTestRunning: test == .running)
    }

    var coverage: Coverage { plan.coverage }
    /// The fault that is to blame for a command that fails now.
    var fault: Fault? { episode?.step.fault }
    /// Whether the faults hold the test up.
    var isExcused: Bool { episode != nil || gate.hasWaiting }
    /// Whether a connection that is to break must stay silent until the server is dead.
    var isStalling: Bool { fault == .workload && (phase == .striking || phase == .killing) }

    private mutating func advance(to time: Duration) {
        if isExcused { callers.noteDelay(max(.zero, time - now), until: time) }
        now = max(now, time)
    }

    // MARK: Requests

    /// - Returns: nil if the faults leave this request alone.
    mutating func noteArrival(of request: ProxiedRequest, at time: Duration) -> Ticket? {
        advance(to: time)
        if request.isOfServer { noteServerRequest(hasCommands: !request.commands.isEmpty) }
        guard server.isTarget(request) else { return nil }
        let attempt = callers.gate.arrive(request.commands, at: now, delay: callers.delay.total)
        if let role = attempt.role {
            let spared: [Fault] = server.isReplacedByTest ? [.workload, .doubt] : []
            roles.add(role, faults: plan.faultsOfRoles.filter { !spared.contains($0) })
        }
        let retries = withheld.faults(for: request.commands)
        if let read = request.read {
            callers.gate.pass(attempt, with: reads.fails(read, at: now) ? [0: .unavailable] : [:])
        } else if !retries.isEmpty {
            callers.gate.pass(attempt, with: retries)
            noteWithheldRetry()
        } else if test == .over || gate.hasPassed(attempt) || !holds(attempt) {
            callers.gate.pass(attempt)
        }
        return attempt.ticket
    }

    /// What the proxy does to an attempt, by the positions of its commands. Nil while it must wait.
    func faults(for ticket: Ticket) -> [Int: AnswerFault]? { gate[ticket]?.faults }

    /// - Parameters:
    ///   - acknowledged: the positions that have got a final response. A read has position 0.
    ///   - isFailed: whether the proxy has failed it.
    mutating func noteEnd(of ticket: Ticket, acknowledged: Set<Int>, isFailed: Bool, at time: Duration) {
        advance(to: time)
        guard let attempt = gate[ticket] else { return }
        let keepsKeys = attempt.role.flatMap { roles[$0] }?.given.contains(.killAfterCommit) == true
        let isNews = callers.noteEnd(
            of: attempt, acknowledged: acknowledged, isByFault: episode != nil, keepsKeys: keepsKeys, at: now)
        if isNews, let role = attempt.role { roles.noteResponse(of: role) }
        for (position, command) in attempt.commands where acknowledged.contains(position) {
            guard let role = withheld.noteResponse(to: command) else { continue }
            roles.noteRetriesToTheEnd(of: role)
            plan.coverage.given[.withhold, default: []].insert(.unknownBeforeCommit)
        }
        guard phase == .striking, let strike = attempt.strike, let role = attempt.role,
            episode?.targets.contains(where: { $0.strike == strike }) == true
        else { return }
        if strike.response == nil ? !acknowledged.isEmpty : isFailed {
            episode?.noteHit(of: role, by: strike, at: now)
        } else {
            roles.noteMiss(of: role)
            withheld.remove(attempt.keyed)
        }
    }

    private mutating func noteServerRequest(hasCommands: Bool) {
        let news = server.noteRequest(hasCommands: hasCommands, at: now)
        callers.note(news, at: now)
        if news.firstStart != nil { reads = ReadFaults() }
        if news.endsReplacement { roles = RoleCoverage() }
    }

    /// In the first pass, the other callers advance only while the withheld commands are retried. Otherwise a caller
    /// that gives up early could finish a short test while the fault goes on.
    private mutating func noteWithheldRetry() {
        guard case .withholding(let until, _) = phase else { return }
        phase = .withholding(until: until, lastRetry: now)
        for attempt in gate.waiting where choice.needs(of: attempt).isEmpty { callers.gate.release(attempt) }
    }

    private func holds(_ attempt: CommandGate.Attempt) -> Bool {
        let needs = choice.needs(of: attempt)
        switch phase {
        case .calm: return !needs.isEmpty || episode != nil || callers.delay.isCounting || plan.dueSince != nil
        case .busy(let holdsAll): return !needs.isEmpty || holdsAll
        case .striking, .killing, .lagging: return true
        case .withholding: return !needs.isEmpty || plan.step.isInFirstPass
        // To hold it is to end the fault, which other callers may still be meeting.
        case .choosingReads, .open: return needs.contains { $0.isFirst || !isAnybodyStuck }
        }
    }

    // MARK: Other events

    mutating func note(_ state: TestState) { test = state }

    mutating func noteActivity() { hasActivity = true }

    /// The server has connected to a cluster port.
    mutating func noteNativeServer() { server.isNative = true }

    mutating func noteInForce(at time: Duration) {
        advance(to: time)
        guard let step = episode?.step, let targets = episode?.targets, phase == .busy(holdsAll: true) else { return }
        callers.noteInForce(at: now)
        switch step.fault {
        case .workload, .errors, .withhold, .doubt:
            phase = .striking
            for target in targets {
                callers.gate.release(target.attempt, with: target.strike, at: target.position)
                if step.fault.isLong { withheld.add(target) }
            }
            callers.gate.passOverWaiting()
        case .lag where step.isInFirstPass && gate.hasWaiting:
            // A stale read needs only a few commands, and a short test has none to spare.
            phase = .lagging(turnsLeft: CallDelay.callLength - 1)
            releaseTurn()
        case .lag, .away:
            let end = now + .milliseconds(step.down)
            phase = .open(until: end)
            pendingSteps.append(.record(detail: "", until: end))
            callers.gate.releaseAll()
        case .reads:
            reads.failRepeated(true)
            phase = .choosingReads(until: now + Self.patience)
            callers.gate.releaseAll()
        default:
            // In the first pass, the other commands are kept for the next faults.
            for attempt in gate.waiting.prefix(step.isInFirstPass ? 1 : .max) { callers.gate.release(attempt) }
            callers.gate.passOverWaiting()
            phase = .busy(holdsAll: step.isInFirstPass)
        }
    }

    mutating func noteRestored(at time: Duration) {
        advance(to: time)
        plan.finishStep(isTried: test == .running)
        calmDown()
    }

    /// The server's connections have closed, or it has survived.
    mutating func noteKill(at time: Duration) {
        advance(to: time)
        server.noteKill(at: now)
        callers.noteKill()
        phase = .busy(holdsAll: true)
    }

    /// - Parameter hasDied: false if the server has survived, so that it cannot be killed.
    mutating func noteRestart(hasDied: Bool, at time: Duration) {
        advance(to: time)
        if hasDied { recordHits(until: nil) } else { plan.impossible.insert(.workload) }
        if hasDied { server.noteRestart(at: now) }
        calmDown()
    }

    // MARK: Steps

    mutating func next(at time: Duration) -> Step {
        advance(to: time)
        if pendingSteps.isEmpty {
            // It may add steps that come before the one that it returns.
            let last = step()
            pendingSteps.append(last)
        }
        return pendingSteps.removeFirst()
    }

    /// Lets every command pass from now on.
    mutating func finish() {
        test = .over
        phase = .calm
        episode = nil
        withheld.removeAll()
        reads.failEachOnce(forTurns: 0)
        reads.failRepeated(false)
        callers.gate.releaseAll()
    }

    private mutating func step() -> Step {
        guard test != .over else { return endEarly() }
        switch phase {
        case .calm: return decide()
        case .busy, .killing: return .wait
        case .striking: return followStrikes()
        case .withholding(let until, let lastRetry): return followWithholding(until: until, lastRetry: lastRetry)
        case .lagging(let turnsLeft): return followLag(turnsLeft: turnsLeft)
        case .open(let until): return followOpenFault(until: until)
        case .choosingReads(let until):
            guard let end = reads.failUntil else { return followOpenFault(until: until) }
            phase = .open(until: end)
            return .record(detail: "", until: end)
        }
    }

    /// The fault during which the test has ended belongs into the report.
    private mutating func endEarly() -> Step {
        switch phase {
        case .striking where fault != .workload && episode?.hits.isEmpty == false: recordHits(until: nil)
        case .lagging: pendingSteps.append(.record(detail: "", until: nil))
        case .choosingReads where reads.failUntil != nil: pendingSteps.append(.record(detail: "", until: nil))
        default: break
        }
        finish()
        return .finish
    }

    // MARK: Between two faults

    private mutating func decide() -> Step {
        // A server that responds first can outlast its test, so its waiting commands still get the quick faults.
        guard test == .running || gate.hasWaiting else {
            return gate.awaitsResponse && now - callers.quietSince < Self.patience ? .wait : .finish
        }
        guard haveCallersRecovered else { return .wait }
        endEpisode()
        let wasDue = plan.dueSince != nil
        plan.update(at: now, undisturbedSince: callers.undisturbedSince, roleCount: roles.entries.count, reads: reads)
        if !wasDue, plan.dueSince != nil, !plan.step.isInFirstPass, plan.step.fault.strikesRoles {
            // Nobody knows how many callers there are, so the fault takes all that come within a turn.
            callers.expected = .max
            callers.quietSince = now
            return .wait
        }
        guard gate.hasWaiting else { return decideWithoutCommand() }
        callers.endTurn()
        dropStrikesWithoutTime()
        let waiting = gate.waiting
        if waiting.contains(where: { !choice.wanted(by: $0).isEmpty }) { plan.noteWant() }
        if test == .running, plan.canBegin, plan.step.fault.strikesRoles, !plan.step.isInFirstPass {
            let strikes = plan.strikesOfLaterPass
            for role in waiting.compactMap(\.role) { roles.want(strikes, of: role) }
            plan.noteWant()
            plan.finishStep(isTried: true)
        }
        let targets = choice.targets(using: &generator)
        if let fault = targets.first?.strike.fault { return begin(plan.step(for: fault), at: targets) }
        let isPossible = test == .running || (plan.step.isInFirstPass && plan.step.fault.isQuick)
        if isPossible, plan.canBegin, !plan.step.fault.strikesRoles, callers.canBear(plan.step.fault) {
            return begin(plan.step)
        }
        releaseTurn()
        return test == .running ? .wait : .finish
    }

    /// Commands may bypass the proxy, or not come at all. Then any activity triggers the plan's next fault.
    private mutating func decideWithoutCommand() -> Step {
        guard let dueSince = plan.dueSince else { return .wait }
        let fault = plan.step.fault
        let isBypassed = (!server.exists || server.isNative) && roles.entries.isEmpty && !fault.needsHTTPCommands
        guard isBypassed || now - max(dueSince, callers.quietSince) >= Self.patience else {
            hasActivity = false
            return .wait
        }
        guard hasActivity else { return .watchActivity }
        if fault.strikesRoles, fault != .workload {
            if server.exists, roles.entries.isEmpty, !server.isReplacedByTest {
                server.isReplacedByTest = true
                callers.quietSince = now
            } else {
                plan.finishStep(isTried: true)
            }
            return .wait
        }
        if !callers.canBear(fault) {
            guard now - callers.undisturbedSince >= NemesisPlan.pause else { return .wait }
            callers.forgetDelay()
        }
        let step = plan.step
        if fault == .workload { plan.finishStep(isTried: true) }
        return begin(step)
    }

    private var haveCallersRecovered: Bool {
        if let restartedAt = server.restartedAt, now - restartedAt < timeout { return false }
        return callers.haveRecovered(at: now, patience: episode == nil ? .zero : timeout)
    }

    private mutating func endEpisode() {
        server.stopAwaitingRestart()
        guard let ended = episode.take(), ended.showsRecovery else { return }
        callers.budget.noteRecovery(from: ended.step.fault, took: now - ended.beganAt)
    }

    private mutating func releaseTurn() {
        callers.releaseTurn(at: now)
        plan.noteTurn()
        reads.noteTurn()
    }

    private mutating func dropStrikesWithoutTime() {
        for role in Set(gate.waiting.compactMap(\.role)) {
            roles.drop(of: role, for: .time) { [plan, now] in $0.fault.isLong && !plan.hasTime(for: $0.fault, at: now) }
            for (fault, obstacle) in roles[role]?.obstacles ?? [:] { plan.coverage.skipped[fault] = obstacle.rawValue }
        }
    }

    private mutating func begin(_ step: PlannedFault, at targets: [Episode.Target] = []) -> Step {
        episode = Episode(step, at: now, targets: targets)
        phase = .busy(holdsAll: true)
        hasActivity = false
        callers.noteFault()
        if !step.fault.strikesRoles { plan.noteBeginning() }
        return .begin(step)
    }

    // MARK: During a fault

    private mutating func followStrikes() -> Step {
        guard let episode else { return .wait }
        if gate.inFlight.contains(where: { $0.strike != nil }), now - episode.beganAt < Self.patience { return .wait }
        guard !episode.hits.isEmpty || episode.targets.isEmpty else {
            withheld.removeAll()
            calmDown()
            return .wait
        }
        switch episode.step.fault {
        case .workload:
            guard now >= episode.killTime else { return .wait }
            if !episode.hasFailedCommand { callers.endTurn() }
            phase = .killing
            return .killServer(episode.step)
        case .errors:
            // The reads of the next call fail too.
            reads.failEachOnce(forTurns: CallDelay.callLength)
            recordHits(until: nil)
            calmDown()
        default:
            let end = withheld.isEmpty ? now : episode.lastHitAt + NemesisPlan.timeNeeded(for: episode.step.fault)
            recordHits(until: end)
            phase = .withholding(until: end, lastRetry: now)
        }
        return .wait
    }

    private mutating func recordHits(until end: Duration?) {
        guard let episode else { return }
        roles.note(episode.hits)
        plan.coverage.given[episode.step.fault, default: []].formUnion(episode.hits.compactMap(\.strike.response))
        pendingSteps.append(.record(detail: episode.detail, until: end))
    }

    private mutating func followWithholding(until end: Duration, lastRetry: Duration) -> Step {
        let isAbandoned = gate.hasWaiting && now - lastRetry >= NemesisPlan.pause
        guard now >= end || isAbandoned else { return .wait }
        callers.expected = gate.waiting.count
        for (command, role) in now >= end ? withheld.expire() : [:] {
            callers.gate.expect([command], as: role)
            callers.expected += 1
        }
        withheld.removeAll()
        calmDown()
        return .heal
    }

    private mutating func followLag(turnsLeft: Int) -> Step {
        let isCut = gate.waiting.contains { !choice.needs(of: $0).isEmpty }
        let isSilent =
            !gate.hasWaiting && now - callers.quietSince >= (gate.awaitsResponse ? Self.patience : NemesisPlan.pause)
        if !isCut, !isSilent, test == .running {
            guard gate.hasWaiting, haveCallersRecovered else { return .wait }
            callers.endTurn()
            if turnsLeft > 0, callers.canBear(.lag) {
                phase = .lagging(turnsLeft: turnsLeft - 1)
                releaseTurn()
                return .wait
            }
        }
        pendingSteps.append(.record(detail: "", until: nil))
        return endPlannedFault(isCut: isCut)
    }

    /// Only a command that its role needs waits here. It ends the fault, which then comes again later.
    private mutating func followOpenFault(until end: Duration) -> Step {
        callers.watchOpenFault(isNodeAway: fault == .away, at: now)
        // Once the test has passed, a silent node matters only to a server that still waits for a response.
        let isDone = test == .passed && (fault == .lag || (fault == .away && !isAnybodyStuck))
        guard now >= end || isDone || gate.hasWaiting else { return .wait }
        callers.expected = 0
        return endPlannedFault(isCut: now < end && !isDone)
    }

    private var isAnybodyStuck: Bool { callers.isAnybodyStuck(at: now) }

    private mutating func endPlannedFault(isCut: Bool) -> Step {
        if isCut {
            plan.cutStepShort(isTested: !isAnybodyStuck)
        } else {
            plan.finishStep(isTried: test == .running)
        }
        reads.failRepeated(false)
        calmDown()
        return .heal
    }

    private mutating func calmDown() {
        phase = .calm
        callers.quietSince = now
        callers.noteFault()
    }
}
