/// The place of a test in its `NemesisPlan`: which fault comes next, whether it is due, and whether the strikes of
/// roles must give way to it.
struct TestPlan: Sendable {
    /// The faults that each role meets when it first appears.
    let faultsOfRoles: [Fault]
    /// Whether the user has named the faults. The run then fails unless it meets each.
    let isNamed: Bool
    var impossible: Set<Fault>
    var coverage = Coverage()
    private(set) var step: PlannedFault
    /// Nil while the step is not due.
    private(set) var dueSince: Duration?

    /// The kills of each new role use up time that a call may wait. Only so many roles may postpone a named fault
    /// that way.
    private static let postponingRolesMax = 4

    private let pace: Int64
    /// Time that is excused does not move it, so the plan cannot keep a run going forever.
    private let deadline: Duration
    private var plan: NemesisPlan
    /// Roles come at any time, so their draws must not change which nodes the seed selects.
    private var planOfRoles: NemesisPlan
    private var turns = 0
    private var turnOfLastWant: Int?
    private var roleCount = 0
    private var isInForce = false
    /// Whether `reads` waits until a read has been repeated.
    private var awaitsReads = false

    init(_ settings: CrashTestSettings, impossible: Set<Fault>, at now: Duration) {
        self.impossible = impossible
        isNamed = settings.workload?.requiresAllFaults == true
        pace = settings.pace
        deadline = now + settings.duration
        plan = NemesisPlan(settings)
        planOfRoles = plan
        faultsOfRoles = plan.firstPass.filter(\.strikesRoles)
        step = plan.next()
        dueSince = now
    }

    /// The user wants each fault that is named, whatever it costs.
    func hasTime(for fault: Fault, at now: Duration) -> Bool {
        deadline - now > (isNamed ? .zero : NemesisPlan.timeNeeded(for: fault))
    }

    /// Skips the steps that cannot happen, and finds out whether the next one is due.
    mutating func update(at now: Duration, undisturbedSince: Duration, roleCount: Int, reads: ReadFaults) {
        self.roleCount = roleCount
        awaitsReads = false
        for _ in 0..<2 * Fault.allCases.count {
            guard isSkipped(at: now, reads: reads) else {
                let pause = step.isInFirstPass ? .zero : NemesisPlan.pause / pace + .milliseconds(step.calm)
                if dueSince == nil, now - undisturbedSince >= pause { dueSince = now }
                return
            }
            advance()
        }
    }

    private mutating func isSkipped(at now: Duration, reads: ReadFaults) -> Bool {
        let fault = step.fault
        let hasRoles = roleCount > 0
        if impossible.contains(fault) { return true }
        if fault == .reads, !reads.hasRepeated {
            // It spares the first reads of each entity, so a few calls must pass if no other fault has let them.
            awaitsReads =
                step.isInFirstPass && reads.hasReads && hasRoles
                && turns < ReadFaults.repeatedMin * CallDelay.callLength
            if !awaitsReads { return true }
        }
        // The roles meet these faults by themselves.
        if step.isInFirstPass, fault.strikesRoles, hasRoles, missingStrikes.isEmpty { return true }
        // Another fault has already waited in vain for a command over HTTP.
        if fault.needsHTTPCommands, !hasRoles, coverage.tried.contains(where: \.needsHTTPCommands) {
            coverage.tried.insert(fault)
            return true
        }
        // The first role's kills alone may outlast a short limit.
        if (step.isInFirstPass && fault.isQuick) || hasTime(for: fault, at: now) { return false }
        coverage.skipped[fault] = RoleCoverage.Obstacle.time.rawValue
        return true
    }

    // MARK: Roles and the plan

    /// Which of a role's strikes may come now, the most urgent first.
    func allowed(of wanted: Set<Strike>) -> [Strike] {
        let strikes = wanted.filter { !impossible.contains($0.fault) }.sorted()
        // Even a test with a single command meets the kill of a node.
        if step.isInFirstPass, step.fault.isQuick, !step.fault.strikesRoles { return strikes.filter(\.isFirst) }
        guard isUrgent else { return strikes }
        let isOverdue = roleCount > Self.postponingRolesMax && !isInForce
        return (isOverdue ? [] : strikes.filter(\.fault.isQuick)) + missingStrikes
    }

    /// A run must not fail for a missing fault because its roles have used up the commands.
    private var isUrgent: Bool {
        isNamed && step.isInFirstPass && !step.fault.isQuick && !coverage.tried.contains(step.fault)
    }

    private var missingStrikes: [Strike] {
        guard isUrgent else { return [] }
        return Strike.all(of: step.fault).filter { $0.response.map(coverage.lacking(step.fault).contains) == true }
    }

    /// A role that wants a strike may come again with the next call, so the step leaves the callers a few turns.
    var canBegin: Bool {
        guard dueSince != nil, !awaitsReads else { return false }
        if step.isInFirstPass, step.fault.isQuick { return true }
        return turnOfLastWant.map { turns - $0 >= CallDelay.callLength } ?? true
    }

    /// A waiting command belongs to a role that wants a strike.
    mutating func noteWant() { turnOfLastWant = turns }

    mutating func noteTurn() { turns += 1 }

    mutating func noteBeginning() { isInForce = true }

    /// What the step asks of the roles that it finds. One response of `withhold` is enough for a pass.
    var strikesOfLaterPass: [Strike] {
        let strikes = Strike.all(of: step.fault).filter(\.isPromised)
        return step.fault.isLong ? [strikes[Int(step.choices % UInt64(strikes.count))]] : strikes
    }

    mutating func step(for fault: Fault) -> PlannedFault { planOfRoles.step(for: fault) }

    // MARK: The end of a step

    /// - Parameter isTried: whether the test has outlasted it.
    mutating func finishStep(isTried: Bool) {
        if isTried { coverage.tried.insert(step.fault) }
        coverage.cutShort.remove(step.fault)
        advance()
    }

    /// The step stays, and comes again, unless it has been tested and would keep another named fault waiting.
    /// - Parameter isTested: whether all callers had got past the fault.
    mutating func cutStepShort(isTested: Bool) {
        isInForce = false
        if isTested {
            coverage.tried.insert(step.fault)
            coverage.cutShort.remove(step.fault)
            if isNamed { advance() }
        } else if !coverage.tried.contains(step.fault) {
            coverage.cutShort.insert(step.fault)
        }
    }

    private mutating func advance() {
        step = plan.next()
        dueSince = nil
        isInForce = false
    }
}
