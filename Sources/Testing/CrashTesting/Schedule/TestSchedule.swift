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
/// - A command waits if its role has not met a strike that it could take (`needs`).
/// - No fault begins that could delay a call beyond the guide's limit (`fits`). This rule overrides the first.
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
    /// How long a turn waits for a caller that may have finished.
    private static let turnTime = Duration.seconds(1)
    /// How long a command is stalled before the kill, so that a server that responds first has done so.
    private static let stallTime = Duration.seconds(1)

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

    private struct Target {
        let attempt: CommandGate.Attempt
        let role: Role
        let strike: Strike
        let position: Int

        var command: ProxiedCommand? { attempt.commands[position].flatMap { $0.key == nil ? nil : $0 } }
    }

    /// One fault, from its beginning until the callers have recovered.
    private struct Episode {
        let step: PlannedFault
        let beganAt: Duration
        var targets: [Target] = []
        var hits: [(role: Role, strike: Strike)] = []
        var lastHitAt = Duration.zero
    }

    private let settings: CrashTestSettings
    private let hasServer: Bool
    private let startedAt: Duration
    private var now: Duration
    private var generator: RandomGenerator
    private var test = TestState.running
    private var phase = Phase.calm
    private var episode: Episode?
    private var pendingSteps: [Step] = []

    private var plan: TestPlan
    private var gate = CommandGate()
    private var budget: DelayBudget
    private(set) var delay = CallDelay()
    private(set) var roles = RoleCoverage()
    private(set) var reads = ReadFaults()
    /// How many attempts have had to wait in the whole run.
    private(set) var heldCount = 0

    /// How many callers should come back to the gate, and since when nothing has changed for them.
    private var callersExpected = 0
    private var quietSince: Duration
    private var undisturbedSince: Duration
    /// When a request last failed, or had been in flight for longer than a turn.
    private var troubledAt = Duration.zero
    /// False while a kill has shown for each role that it repeats its commands with their keys.
    private var mayChangeKeys = false
    private var hasActivity = false
    private var readFailedAt: Duration?
    private var readErrorTurnsLeft = 0

    private var withheld: [ProxiedCommand: Target] = [:]
    /// The commands whose `withheldAfterCommit` has had its whole time.
    private var doubted: [ProxiedCommand: Role] = [:]

    private var hasServerRequests = false
    private var hasNativeServer = false
    private var killedAt = Duration.zero
    /// Whether no turn has ended since then.
    private var isRetryAfterKill = false
    /// Nil once the restarted server has sent a request.
    private var restartedAt: Duration?
    /// A test often sets up or checks data with a client that does not retry. So its own commands fail only if a fault
    /// has waited in vain for those of its server.
    private(set) var strikesTestInsteadOfServer = false

    init(_ settings: CrashTestSettings, impossible: Set<Fault>, at now: Duration) {
        self.settings = settings
        self.now = now
        hasServer = settings.workload?.server != nil
        startedAt = now
        quietSince = now
        undisturbedSince = now
        generator = RandomGenerator(seed: settings.seed)
        plan = TestPlan(settings, impossible: impossible, at: now)
        budget = DelayBudget(hasServer: hasServer)
    }

    var coverage: Coverage { plan.coverage }
    /// The fault that is to blame for a command that fails now.
    var fault: Fault? { episode?.step.fault }
    /// Whether the faults hold the test up.
    var isExcused: Bool { episode != nil || gate.hasWaiting }
    /// Whether a connection that is to break must stay silent until the server is dead.
    var isStalling: Bool { fault == .workload && (phase == .striking || phase == .killing) }

    private mutating func advance(to time: Duration) {
        if isExcused {
            delay.add(max(.zero, time - now))
            undisturbedSince = time
        }
        now = max(now, time)
    }

    // MARK: Requests

    /// - Returns: nil if the faults leave this request alone.
    mutating func noteArrival(of request: ProxiedRequest, at time: Duration) -> Ticket? {
        advance(to: time)
        if request.isOfServer { noteServerRequest(hasCommands: !request.commands.isEmpty) }
        let isTarget =
            request.isOfServer == hasServer || strikesTestInsteadOfServer || (request.isRead && !hasServerRequests)
        guard isTarget, request.isRead || !request.commands.isEmpty else { return nil }
        let attempt = gate.arrive(request.commands, at: now, delay: delay.total)
        if let role = attempt.role {
            let spared: [Fault] = strikesTestInsteadOfServer ? [.workload, .doubt] : []
            roles.add(role, faults: plan.faultsOfRoles.filter { !spared.contains($0) })
        }
        let retries = request.commands.compactMapValues { withheld[$0]?.strike.response }
        if let read = request.read {
            gate.pass(attempt, with: reads.fails(read, at: now) ? [0: .unavailable] : [:])
        } else if !retries.isEmpty {
            gate.pass(attempt, with: retries)
            noteWithheldRetry()
        } else if test == .over || gate.hasPassed(attempt) || !holds(attempt) {
            gate.pass(attempt)
        } else {
            heldCount += 1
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
        if acknowledged.count < max(1, attempt.commands.count) { troubledAt = now }
        if attempt.role == nil, acknowledged.isEmpty, delay.isCounting { readFailedAt = now }
        if gate.end(ticket, acknowledged: acknowledged, isByFault: episode != nil) {
            delay.noteResponse()
            if let role = attempt.role { roles.noteResponse(of: role) }
            if attempt.role.flatMap({ roles[$0] })?.given.contains(.killAfterCommit) != true { mayChangeKeys = true }
            quietSince = now
        }
        for (position, command) in attempt.commands where acknowledged.contains(position) {
            guard let role = doubted.removeValue(forKey: command) else { continue }
            roles.noteRetriesToTheEnd(of: role)
            plan.coverage.given[.withhold, default: []].insert(.unknownBeforeCommit)
        }
        guard phase == .striking, let strike = attempt.strike, let role = attempt.role,
            episode?.targets.contains(where: { $0.strike == strike }) == true
        else { return }
        if strike.response == nil ? !acknowledged.isEmpty : isFailed {
            episode?.hits.append((role, strike))
            episode?.lastHitAt = now
        } else {
            roles.noteMiss(of: role)
            for command in attempt.keyed { withheld[command] = nil }
        }
    }

    private mutating func noteServerRequest(hasCommands: Bool) {
        if !hasServerRequests {
            hasServerRequests = true
            reads = ReadFaults()
            budget.noteFirstStart(took: now - startedAt)
            if !delay.isCounting { delay.noteFault(after: min(now - startedAt, DelayBudget.startMax)) }
        }
        if restartedAt.take() != nil {
            delay.noteRestart(after: now - killedAt)
            quietSince = now
        }
        if hasCommands, strikesTestInsteadOfServer {
            strikesTestInsteadOfServer = false
            roles = RoleCoverage()
        }
    }

    /// In the first pass, the other callers advance only while the withheld commands are retried. Otherwise a caller
    /// that gives up early could finish a short test while the fault goes on.
    private mutating func noteWithheldRetry() {
        guard case .withholding(let until, _) = phase else { return }
        phase = .withholding(until: until, lastRetry: now)
        releaseThoseWithoutNeeds()
    }

    private func holds(_ attempt: CommandGate.Attempt) -> Bool {
        let needs = needs(of: attempt)
        switch phase {
        case .calm: return !needs.isEmpty || episode != nil || delay.isCounting || plan.dueSince != nil
        case .busy(let holdsAll): return !needs.isEmpty || holdsAll
        case .striking, .killing, .lagging: return true
        case .withholding: return !needs.isEmpty || plan.step.isInFirstPass
        // To hold it is to end the fault, which other callers may still be meeting.
        case .choosingReads, .open: return needs.contains { $0.isFirst || !isAnybodyStuck }
        }
    }

    /// The strikes that this attempt could take for its role, the most urgent first.
    private func needs(of attempt: CommandGate.Attempt) -> [Strike] {
        // Only a test whose server is killed must be able to retry for long, so that one command can take all errors.
        let sparesErrors = !plan.faultsOfRoles.contains(.workload) && attempt.role.map(roles.hasHadEnoughErrors) == true
        return wanted(by: attempt).filter { strike in
            !gate.targets(of: strike, in: attempt).isEmpty && !(strike == .killAfterFirstAttempt && isRetryAfterKill)
                && !(strike.fault == .errors && sparesErrors)
        }
    }

    private func wanted(by attempt: CommandGate.Attempt) -> [Strike] {
        let strikes = plan.allowed(of: attempt.role.map(roles.wanted) ?? [])
        return test == .running ? strikes : strikes.filter(\.fault.isQuick)
    }

    private mutating func releaseThoseWithoutNeeds() {
        for attempt in gate.waiting where needs(of: attempt).isEmpty { gate.release(attempt) }
    }

    // MARK: Other events

    mutating func note(_ state: TestState) { test = state }

    mutating func noteActivity() { hasActivity = true }

    /// The server has connected to a cluster port, so its commands may bypass the proxy.
    mutating func noteNativeServer() { hasNativeServer = true }

    mutating func noteInForce(at time: Duration) {
        advance(to: time)
        guard let step = episode?.step, let targets = episode?.targets, phase == .busy(holdsAll: true) else { return }
        callersExpected = gate.waiting.count
        quietSince = now
        troubledAt = now
        switch step.fault {
        case .workload, .errors, .withhold, .doubt:
            phase = .striking
            for target in targets {
                gate.release(target.attempt, with: target.strike, at: target.position)
                if step.fault.isLong, let command = target.command { withheld[command] = target }
            }
            gate.passOverWaiting()
        case .lag where step.isInFirstPass && gate.hasWaiting:
            // A stale read needs only a few commands, and a short test has none to spare.
            phase = .lagging(turnsLeft: CallDelay.callLength - 1)
            releaseTurn()
        case .lag, .away:
            let end = now + .milliseconds(step.down)
            phase = .open(until: end)
            pendingSteps.append(.record(detail: "", until: end))
            gate.releaseAll()
        case .reads:
            reads.failRepeated(true)
            phase = .choosingReads(until: now + Self.patience)
            gate.releaseAll()
        default:
            // In the first pass, the other commands are kept for the next faults.
            for attempt in gate.waiting.prefix(step.isInFirstPass ? 1 : .max) { gate.release(attempt) }
            gate.passOverWaiting()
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
        callersExpected = max(callersExpected, gate.waiting.count)
        killedAt = now
        isRetryAfterKill = true
        gate.stopAwaiting()
        // The calls begin again, and commands with new keys would count as further turns.
        if mayChangeKeys { delay.repeatTurns() }
        phase = .busy(holdsAll: true)
    }

    /// - Parameter hasDied: false if the server has survived, so that it cannot be killed.
    mutating func noteRestart(hasDied: Bool, at time: Duration) {
        advance(to: time)
        if hasDied { recordHits(until: nil) } else { plan.impossible.insert(.workload) }
        if hasDied, hasServerRequests { restartedAt = now }
        calmDown()
    }

    // MARK: Steps

    /// - Parameter doubled: the commands that seem to have been sent again with another key.
    mutating func next(at time: Duration, doubled: () -> [ProxiedCommand]) -> Step {
        advance(to: time)
        if pendingSteps.isEmpty {
            // It may add steps that come before the one that it returns.
            let last = step(doubled: doubled)
            pendingSteps.append(last)
        }
        return pendingSteps.removeFirst()
    }

    /// Lets every command pass from now on.
    mutating func finish() {
        test = .over
        phase = .calm
        episode = nil
        withheld = [:]
        reads.failEachOnce(false)
        reads.failRepeated(false)
        gate.releaseAll()
    }

    private mutating func step(doubled: () -> [ProxiedCommand]) -> Step {
        guard test != .over else { return endEarly() }
        switch phase {
        case .calm: return decide(doubled: doubled)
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

    private mutating func decide(doubled: () -> [ProxiedCommand]) -> Step {
        // A server that responds first can outlast its test, so its waiting commands still get the quick faults.
        guard test == .running || gate.hasWaiting else {
            return gate.awaitsResponse && now - quietSince < Self.patience ? .wait : .finish
        }
        guard haveCallersRecovered else { return .wait }
        endEpisode()
        let wasDue = plan.dueSince != nil
        plan.update(at: now, undisturbedSince: undisturbedSince, roleCount: roles.entries.count, reads: reads)
        if !wasDue, plan.dueSince != nil, !plan.step.isInFirstPass, plan.step.fault.strikesRoles {
            // Nobody knows how many callers there are, so the fault takes all that come within a turn.
            callersExpected = .max
            quietSince = now
            return .wait
        }
        guard gate.hasWaiting else { return decideWithoutCommand() }
        endTurn()
        dropHopelessStrikes(doubled: doubled)
        let waiting = gate.waiting
        if waiting.contains(where: { !wanted(by: $0).isEmpty }) { plan.noteWant() }
        if test == .running, plan.canBegin, plan.step.fault.strikesRoles, !plan.step.isInFirstPass {
            let strikes = plan.strikesOfLaterPass
            for role in waiting.compactMap(\.role) { roles.want(strikes, of: role) }
            plan.noteWant()
            plan.finishStep(isTried: true)
        }
        let targets = chooseTargets(among: waiting)
        if let fault = targets.first?.strike.fault { return begin(plan.step(for: fault), at: targets) }
        let isPossible = test == .running || (plan.step.isInFirstPass && plan.step.fault.isQuick)
        if isPossible, plan.canBegin, !plan.step.fault.strikesRoles, fits(plan.step.fault) { return begin(plan.step) }
        releaseTurn()
        return test == .running ? .wait : .finish
    }

    /// Commands may bypass the proxy, or not come at all. Then any activity triggers the plan's next fault.
    private mutating func decideWithoutCommand() -> Step {
        guard let dueSince = plan.dueSince else { return .wait }
        let fault = plan.step.fault
        let isBypassed = (!hasServer || hasNativeServer) && roles.entries.isEmpty && !fault.needsHTTPCommands
        guard isBypassed || now - max(dueSince, quietSince) >= Self.patience else {
            hasActivity = false
            return .wait
        }
        guard hasActivity else { return .watchActivity }
        if fault.strikesRoles, fault != .workload {
            if hasServer, roles.entries.isEmpty, !strikesTestInsteadOfServer {
                strikesTestInsteadOfServer = true
                quietSince = now
            } else {
                plan.finishStep(isTried: true)
            }
            return .wait
        }
        if !fits(fault) {
            guard now - undisturbedSince >= NemesisPlan.pause else { return .wait }
            delay.reset()
        }
        let step = plan.step
        if fault == .workload { plan.finishStep(isTried: true) }
        return begin(step)
    }

    /// Whether a caller may be about to repeat a read that has failed.
    private var isReaderAway: Bool { readFailedAt.map { now - $0 < NemesisPlan.pause } ?? false }

    private var haveCallersRecovered: Bool {
        if let restartedAt, now - restartedAt < settings.timeout { return false }
        let isMissing = gate.awaitsResponse || gate.hasInterrupted || isReaderAway
        guard gate.hasWaiting else { return episode == nil || !isMissing || now - quietSince >= settings.timeout }
        let quiet = now - quietSince
        let count = gate.waiting.count
        if count >= callersExpected, !gate.awaitsResponse {
            // A caller that returns from a pause must not be taken for another one that is in the middle of its call.
            if count >= gate.callersMax { return true }
            if !isReaderAway, gate.dropped.isEmpty {
                return !(delay.isCounting && gate.isTurnComplete) || quiet >= Self.turnTime / 2
            }
        }
        guard isMissing, delay.longest < budget.delayMax else { return quiet >= Self.turnTime }
        return quiet >= (gate.awaitsResponse ? Self.patience : NemesisPlan.pause)
    }

    private mutating func endEpisode() {
        restartedAt = nil
        guard let ended = episode.take(), ended.step.fault.isQuick else { return }
        // Only a caller whose command has failed comes back as soon as it can.
        guard !ended.step.fault.strikesRoles || ended.hits.contains(where: { $0.strike.response != nil }) else {
            return
        }
        budget.noteRecovery(from: ended.step.fault, took: now - ended.beganAt)
    }

    private mutating func endTurn() {
        if !gate.dropped.isEmpty {
            gate.forgetDropped()
            mayChangeKeys = true
            delay.repeatTurns()
        }
        if gate.isTurnComplete, delay.hasResponse, let arrival = gate.waiting.map(\.delayAtArrival).min() {
            delay.endTurn(nextArrivedAt: arrival)
            isRetryAfterKill = false
        }
        gate.stopAwaiting()
    }

    private mutating func releaseTurn() {
        callersExpected = gate.waiting.count
        quietSince = now
        gate.releaseAll()
        plan.noteTurn()
        readErrorTurnsLeft = max(0, readErrorTurnsLeft - 1)
        if readErrorTurnsLeft == 0 { reads.failEachOnce(false) }
    }

    private mutating func dropHopelessStrikes(doubled: () -> [ProxiedCommand]) {
        var doubledRoles: Set<Role>?
        for role in Set(gate.waiting.compactMap(\.role)) {
            roles.drop(of: role, for: .time) { [plan, now] in $0.fault.isLong && !plan.hasTime(for: $0.fault, at: now) }
            guard let entry = roles[role] else { continue }
            // If its commands are doubled already, `withhold` would only delay the verdict by minutes.
            if !plan.isNamed, entry.obstacles[.withhold] == nil, entry.missed.contains(where: { $0.fault == .withhold })
            {
                doubledRoles = doubledRoles ?? Set(doubled().filter { !gate.isInProgress($0) }.map { Role(of: $0) })
                if doubledRoles?.contains(role) == true {
                    roles.drop(of: role, for: .doubled) { $0.fault == .withhold }
                }
            }
            for (fault, obstacle) in roles[role]?.obstacles ?? [:] { plan.coverage.skipped[fault] = obstacle.rawValue }
        }
    }

    /// Chooses the most urgent strike, and all attempts that can share it. The quick strikes come before the long ones.
    private mutating func chooseTargets(among waiting: [CommandGate.Attempt]) -> [Target] {
        let choices = waiting.map { needs(of: $0).first { fits($0.fault) } }
        let strikes = choices.compactMap { $0 }
        guard let first = strikes.filter(\.fault.isQuick).min() ?? strikes.min() else { return [] }
        var targets: [Target] = []
        for (attempt, choice) in zip(waiting, choices) where choice?.fault == first.fault {
            guard let role = attempt.role else { continue }
            var strike = choice == first ? first : nil
            if first.fault.isLong {
                // Concurrent callers of one role get different responses.
                strike = (needs(of: attempt) + Strike.allCases).first { strike in
                    strike.fault == first.fault && !gate.targets(of: strike, in: attempt).isEmpty
                        && !targets.contains { $0.role == role && $0.strike == strike }
                }
            }
            guard let strike, let position = gate.targets(of: strike, in: attempt).randomElement(using: &generator)
            else { continue }
            targets.append(Target(attempt: attempt, role: role, strike: strike, position: position))
        }
        return targets
    }

    private func fits(_ fault: Fault) -> Bool { budget.allows(fault, after: delay.longest) }

    private mutating func begin(_ step: PlannedFault, at targets: [Target] = []) -> Step {
        episode = Episode(step: step, beganAt: now, targets: targets)
        phase = .busy(holdsAll: true)
        hasActivity = false
        delay.noteFault()
        if !step.fault.strikesRoles { plan.noteBeginning() }
        return .begin(step)
    }

    // MARK: During a fault

    private mutating func followStrikes() -> Step {
        guard let episode else { return .wait }
        if gate.inFlight.contains(where: { $0.strike != nil }), now - episode.beganAt < Self.patience { return .wait }
        guard !episode.hits.isEmpty || episode.targets.isEmpty else {
            withheld = [:]
            calmDown()
            return .wait
        }
        switch episode.step.fault {
        case .workload:
            // After a response, the kill comes at a random point of what the server does next.
            let isStalled = episode.hits.contains { $0.strike.response != nil }
            let time = isStalled ? Self.stallTime : .milliseconds(episode.step.choices % 100)
            guard now - episode.lastHitAt >= time else { return .wait }
            if !isStalled { endTurn() }
            phase = .killing
            return .killServer(episode.step)
        case .errors:
            // The reads of the next call fail too.
            reads.failEachOnce(true)
            readErrorTurnsLeft = CallDelay.callLength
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
        let others = Set(episode.hits.map(\.role)).count - 1
        let detail = episode.hits.first.map { role, strike in
            ", \(strike.text): \(role.text)" + (others > 0 ? " and \(others) more" : "")
        }
        pendingSteps.append(.record(detail: detail ?? "", until: end))
    }

    private mutating func followWithholding(until end: Duration, lastRetry: Duration) -> Step {
        let isAbandoned = gate.hasWaiting && now - lastRetry >= NemesisPlan.pause
        guard now >= end || isAbandoned else { return .wait }
        callersExpected = gate.waiting.count
        for (command, target) in withheld where now >= end {
            gate.expect([command], as: target.role)
            callersExpected += 1
            if target.strike == .withheldAfterCommit { doubted[command] = target.role }
        }
        withheld = [:]
        calmDown()
        return .heal
    }

    private mutating func followLag(turnsLeft: Int) -> Step {
        let isCut = gate.waiting.contains { !needs(of: $0).isEmpty }
        let isSilent = !gate.hasWaiting && now - quietSince >= (gate.awaitsResponse ? Self.patience : NemesisPlan.pause)
        if !isCut, !isSilent, test == .running {
            guard gate.hasWaiting, haveCallersRecovered else { return .wait }
            endTurn()
            if turnsLeft > 0, fits(.lag) {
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
        if gate.inFlight.contains(where: { now - $0.sentAt > Self.turnTime }) { troubledAt = now }
        if fault == .away, now - troubledAt >= Self.patience {
            // The callers have got around the silent node.
            delay.reset()
            delay.noteFault()
            gate.forgetDropped()
        }
        // Once the test has passed, a silent node matters only to a server that still waits for a response.
        let isDone = test == .passed && (fault == .lag || (fault == .away && !isAnybodyStuck))
        guard now >= end || isDone || gate.hasWaiting else { return .wait }
        callersExpected = 0
        return endPlannedFault(isCut: now < end && !isDone)
    }

    private var isAnybodyStuck: Bool { !gate.inFlight.isEmpty || gate.hasInterrupted || isReaderAway }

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
        quietSince = now
        delay.noteFault()
    }
}
