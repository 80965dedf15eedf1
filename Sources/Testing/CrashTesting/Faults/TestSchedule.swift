import HoldfastProcesses

/// When the faults of `crash-test --test` strike.
///
/// Each fault waits for a command, which the proxy holds until the fault is in force. In the first pass, the proxy also
/// holds new commands between the faults, so that a test of 30 calls meets them all. In later passes, the test runs
/// undisturbed for some seconds between two faults, so that a long test can finish.
extension Nemesis {
    /// How long a fault waits for something that may never come, such as the retry of an interrupted command.
    static let patience = Duration.seconds(5)
    /// The proxy cannot see where a service's calls end. It assumes that a call sends at most so many requests after
    /// the one that a fault has interrupted.
    static let callLength = 4
    /// How long faults that follow each other may delay one call. The guide promises at most 55 seconds, and the rest is
    /// for the call itself.
    private static let delayMax = Duration.seconds(45)

    /// Causes faults until the test is over.
    func followTest(_ workload: ShellWorkload) async throws {
        var plan = NemesisPlan(settings)
        changeGate { $0.close() }
        defer { changeGate { $0.open() } }
        try await workload.start()
        await workload.waitForFirstRequest(within: settings.duration, test.progress)
        while case let step = plan.next(), await canBegin(step, workload) {
            if !step.isInFirstPass { changeGate { $0.open() } }
            if step.isInFirstPass, step.fault == .reads { try await letReadsRepeat() }
            if await isSkipped(step, workload) {
                await workload.excuseTime(false)
                try await Task.sleep(for: .milliseconds(50))
            } else if try await prepare(step, workload) {
                try await give(step, workload)
            }
        }
        changeGate { $0.open() }
        // The check may need the server.
        if record.fault == .workload, let proxy = fleet.proxy {
            try await wait(Self.patience) { proxy.serverCallCount > serverCallsAtRestart }
        }
        try await fleet.checkAlive()
        if let failure = fleet.proxy?.record.failure { throw ChildError(failure) }
        await reportCoverage(workload)
    }

    /// A server that responds first can outlast its test, so its waiting commands still get the quick faults.
    private func canBegin(_ step: PlannedFault, _ workload: ShellWorkload) async -> Bool {
        guard await workload.isOver else { return true }
        return await workload.hasCallers && step.isInFirstPass && step.fault.isQuick && !waiting.isEmpty
    }

    private func isSkipped(_ step: PlannedFault, _ workload: ShellWorkload) async -> Bool {
        let fault = step.fault
        if skipNote(fault) != nil || (fault == .reads && !hasRepeatedReads) { return true }
        let isFirstWithhold = step.isInFirstPass && fault == .withhold
        if isFirstWithhold, coverage.lacking(.withhold).isEmpty { return true }
        // Another fault has already waited in vain for a command over HTTP.
        if fault.needsHTTPCommands, fleet.proxy?.callCount == 0, waiting.isEmpty,
            coverage.tried.contains(where: \.needsHTTPCommands)
        {
            coverage.tried.insert(fault)
            return true
        }
        // The user wants each fault that is named, whatever it costs.
        let isNamed = workload.settings.requiresAllFaults
        if await workload.timeLeft <= (isNamed ? .zero : NemesisPlan.timeNeeded(for: fault)) {
            coverage.skipped[fault] = "it did not fit into the time that was left. Raise --seconds"
            return true
        }
        if isFirstWithhold, !isNamed, !coverage.tried.contains(.withhold), areAllCommandsSuspect {
            coverage.skipped[fault] = "it was put off, as earlier faults seemed to have lost or doubled commands"
            return true
        }
        coverage.skipped[fault] = nil
        return false
    }

    /// If so, `withhold` would only delay the verdict by minutes.
    private var areAllCommandsSuspect: Bool {
        let entries = fleet.proxy?.record.unanswered.entries ?? []
        let suspects = entries.filter { !$0.countsAttempts && CommandStory($0).suspicion <= .lost }
        return !suspects.isEmpty && families.isSubset(of: suspects.map(\.family))
    }

    private func give(_ step: PlannedFault, _ workload: ShellWorkload) async throws {
        let before = fleet.proxy?.injected ?? [:]
        let recorded = report.records.count
        // A test often sets up data for its server, or checks it, with a client that does not retry.
        let sparesTest =
            workload.settings.server != nil && (step.fault == .doubt || (step.isInFirstPass && !families.isEmpty))
        fleet.proxy?.changeFaults { $0.sparesTest = sparesTest }
        try await strike(step)
        coverage.given[step.fault, default: []].formUnion(injected(since: before))
        if await !workload.isOver { coverage.tried.insert(step.fault) }
        if report.records.count > recorded { try await waitForLongFault(step, workload) }
    }

    private func reportCoverage(_ workload: ShellWorkload) async {
        coverage.usesHTTP = fleet.proxy?.callCount != 0
        let areRequired = workload.settings.requiresAllFaults
        let hasReads = fleet.proxy?.changeFaults { $0.hasReads } ?? false
        coverage.hasRepeatedReads = hasRepeatedReads
        let outcomes = await workload.faultOutcomes()
        coverage.fruitless = Set(outcomes.filter { $0.value == .nothing }.keys)
        coverage.hasServer = workload.settings.server != nil
        report.missed = coverage.missed(
            of: settings.faults.filter { $0 != .reads || hasReads || areRequired },
            struck: Set(outcomes.keys).subtracting(coverage.fruitless).filter { skipNote($0) == nil },
            areRequired: areRequired, skipNote: skipNote)
        if settings.faults.contains(.reads), hasRepeatedReads {
            report.readsSpared = fleet.proxy?.changeFaults { $0.rareReadCount } ?? 0
        }
        if coverage.lacking(.withhold).isEmpty {
            report.partlyWithheld = fleet.proxy?.changeFaults { $0.partlyWithheld } ?? []
        }
    }

    /// The fault `reads` spares the first reads of each entity, so a few calls must pass if no other fault has let them.
    private func letReadsRepeat() async throws {
        guard let proxy = fleet.proxy, proxy.changeFaults({ $0.hasReads }) else { return }
        let turns = AnswerFaults.repeatedReadsMin * Self.callLength - proxy.changeGate { $0.heldCount }
        for _ in 0..<max(0, turns) where !hasRepeatedReads { try await takeTurn { hasRepeatedReads } }
    }

    private var hasRepeatedReads: Bool { fleet.proxy?.changeFaults { !$0.repeatedReads.isEmpty } ?? false }

    // MARK: Between two faults

    /// Lets the callers get over the previous fault, and waits for the command that triggers this one.
    /// - Returns: false if no caller is left.
    func prepare(_ step: PlannedFault, _ workload: ShellWorkload) async throws -> Bool {
        guard let proxy = fleet.proxy else { return false }
        if record.fault == .workload {
            // The test's own requests do not show that its server has started.
            try await pause(settings.timeout) {
                serverCallsAtRestart == 0 || proxy.serverCallCount > serverCallsAtRestart || !waiting.isEmpty
            }
            proxy.noteFault(nil)
        }
        if record.fault.isQuick {
            slowestRecovery = max(slowestRecovery, .nanoseconds(test.now - (triggeredAt ?? 0)))
        }
        if !step.isInFirstPass {
            try await letTestRun(step, workload)
        } else if wouldDelayCallTooLong(step.fault) {
            try await letCallsFinish()
        }
        guard try await waitForCommand(to: step.fault, workload), await canBegin(step, workload) else { return false }
        disturbedSince = disturbedSince ?? test.now
        try await fleet.checkAlive()
        return true
    }

    /// Letting calls finish uses up commands of a short test, so it happens only when necessary.
    private func wouldDelayCallTooLong(_ fault: Fault) -> Bool {
        // `lag` itself lets the calls finish.
        guard let disturbedSince, fault != .lag else { return false }
        let expected = fault.isQuick ? slowestRecovery : NemesisPlan.timeNeeded(for: fault)
        return .nanoseconds(test.now - disturbedSince) + expected > Self.delayMax
    }

    private func letTestRun(_ step: PlannedFault, _ workload: ShellWorkload) async throws {
        changeGate { $0.open() }
        await workload.excuseTime(false)
        fleet.proxy?.noteEndOfFault()
        await workload.waitUntilActive(since: workload.activity(), within: settings.duration)
        try await pause(Self.patience / settings.pace) { fleet.proxy?.areInterruptedCommandsDone == true }
        try await pause(NemesisPlan.pause / settings.pace + .milliseconds(step.calm))
    }

    /// Lets each caller send just enough commands to finish its call, so that no call waits for two long faults.
    func letCallsFinish(turns: Int = callLength) async throws {
        fleet.proxy?.noteEndOfFault()
        try await pause(Self.patience) { fleet.proxy?.areInterruptedCommandsDone == true }
        try await pause(NemesisPlan.pause) { !waiting.isEmpty }
        for _ in 0..<turns where !waiting.isEmpty { try await takeTurn() }
        disturbedSince = nil
    }

    /// Waits until the proxy holds a command. If commands bypass it, any activity will do.
    /// - Returns: false if no caller is left.
    func waitForCommand(to fault: Fault, _ workload: ShellWorkload) async throws -> Bool {
        changeGate { $0.close() }
        await workload.excuseTime(false)
        let mayBypass = workload.settings.server == nil || fleet.proxy?.hasNativeServer == true
        let isBypassed = mayBypass && families.isEmpty && !fault.needsHTTPCommands
        if !isBypassed { try await pause(Self.patience) { !waiting.isEmpty } }
        // Taken first, so that a command that arrives just now is not missed.
        let activity = await workload.activity()
        // The first command that has bypassed the proxy is itself the first trigger.
        if waiting.isEmpty, !isBypassed || triggeredAt != nil {
            await workload.waitUntilActive(since: activity, within: settings.duration)
        }
        try Task.checkCancellation()
        if await workload.isOver { return await workload.hasCallers && !waiting.isEmpty }
        await workload.excuseTime(true)
        triggeredAt = test.now
        return true
    }

    // MARK: The gate

    /// The commands that the proxy holds.
    var waiting: [ProxiedCommand] { fleet.proxy?.changeGate { $0.waiting } ?? [] }
    /// The families of all commands that have come to the gate.
    var families: Set<ProxiedCommand> { fleet.proxy?.changeGate { $0.families } ?? [] }

    func changeGate(_ body: (inout CommandGate) -> Void) { fleet.proxy?.changeGate(body) }

    /// Lets the waiting commands pass, and waits for their callers' next ones. So each caller advances by one command,
    /// however many callers there are.
    /// - Returns: the commands that have passed.
    @discardableResult
    func takeTurn(orUntil condition: () -> Bool = { false }) async throws -> [ProxiedCommand] {
        let admitted = fleet.proxy?.changeGate { $0.admitAll() } ?? []
        // A caller that has finished must not hold up the others for long.
        try await pause(.seconds(1)) { waiting.count >= max(1, admitted.count) || condition() }
        try await pause(NemesisPlan.pause) { !waiting.isEmpty || condition() }
        return admitted
    }

    // MARK: Waiting

    /// Waits for so long, but only until the test is over, or the condition holds.
    func pause(_ limit: Duration, orUntil condition: () -> Bool = { false }) async throws {
        _ = await waitUntil(within: limit, every: .milliseconds(20)) {
            condition() ? true : await test.workload?.isOver == true
        }
        try Task.checkCancellation()
    }

    /// The same, but a server that has outlasted its test still counts as a caller.
    func wait(_ limit: Duration, orUntil condition: () -> Bool = { false }) async throws {
        _ = await waitUntil(within: limit, every: .milliseconds(20)) {
            condition() ? true : await test.workload?.hasCallers == false
        }
        try Task.checkCancellation()
    }
}
