import HoldfastProcesses

/// The course of `crash-test --test`, and the faults that are aimed at the cluster's callers.
extension Nemesis {
    /// How long a fault of the proxy waits for commands.
    private static let patience = Duration.seconds(5)

    /// Causes faults until the test is over. One that has begun has its whole time, as long as any caller is left.
    func followTest(_ workload: ShellWorkload) async throws {
        var plan = NemesisPlan(settings)
        try await workload.start()
        await workload.waitForFirstRequest(within: settings.duration, test.progress)
        while await !workload.isOver {
            let step = plan.next()
            guard skipNote(step.fault) == nil, step.fault != .reads || hasRepeatedReads else {
                try await Task.sleep(for: .milliseconds(50))
                continue
            }
            try await wait(.milliseconds(step.calm))
            try await fleet.checkAlive()
            if await workload.isOver { break }
            let before = fleet.proxy?.injected ?? [:]
            let recorded = report.records.count
            if !isFutile(step.fault) { try await strike(step) }
            coverage.given[step.fault, default: []].formUnion(injected(since: before))
            if await !workload.isOver { coverage.tried.insert(step.fault) }
            guard report.records.count > recorded else { continue }
            try await waitForLongFault(workload)
            try await letCallersFinish(workload)
        }
        try await fleet.checkAlive()
        if let failure = fleet.proxy?.record.failure { throw ChildError(failure) }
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

    /// Waits between two faults, so that no call is delayed by both.
    ///
    /// The proxy cannot see where a service's calls end. So it waits for the commands that the fault has interrupted,
    /// and then leaves time for the remaining commands of their calls.
    private func letCallersFinish(_ workload: ShellWorkload) async throws {
        guard let proxy = fleet.proxy else { return }
        func pause(_ limit: Duration, orUntil condition: () -> Bool = { false }) async {
            _ = await waitUntil(within: limit, every: .milliseconds(50)) { condition() ? true : await workload.isOver }
        }
        proxy.noteEndOfFault()
        let activity = await workload.activity()
        // The test's own requests do not show that its server has started.
        if record.fault == .workload, serverCallsAtRestart > 0 {
            await pause(settings.timeout) { proxy.serverCallCount > serverCallsAtRestart }
        }
        await workload.waitUntilActive(since: activity, within: settings.duration)
        await pause(Self.patience / settings.pace) { proxy.areInterruptedCommandsDone }
        await pause(.seconds(NemesisPlan.pauseSeconds) / settings.pace)
        try Task.checkCancellation()
    }

    /// Whether an earlier fault has already waited in vain for the first HTTP request.
    private func isFutile(_ fault: Fault) -> Bool {
        fault.needsHTTPCommands && fleet.proxy?.callCount == 0 && coverage.tried.contains(where: \.needsHTTPCommands)
    }

    private var hasRepeatedReads: Bool { fleet.proxy?.changeFaults { !$0.repeatedReads.isEmpty } ?? false }

    private func injected(since before: [AnswerFault: Int]) -> [AnswerFault] {
        (fleet.proxy?.injected ?? [:]).filter { $0.value != before[$0.key] }.map(\.key)
    }

    /// Waits for so long, but only until no caller is left, or the condition holds.
    private func wait(_ limit: Duration, orUntil condition: () -> Bool = { false }) async throws {
        _ = await waitUntil(within: limit, every: .milliseconds(50)) {
            condition() ? true : await test.workload?.hasCallers == false
        }
        try Task.checkCancellation()
    }

    // MARK: Answers

    /// Puts the proxy into a mode, from now until `time` after it has first failed a command.
    /// - Returns: whether it has failed one.
    private func inject(_ mode: AnswerFaults.Mode, for time: Duration) async throws -> Bool {
        guard let proxy = fleet.proxy, let workload = test.workload else { return false }
        let before = proxy.injected
        proxy.changeFaults { $0.mode = mode }
        // Each command that the mode lets pass may take as long to come.
        for _ in 0...AnswerFaults.passedMax {
            let calls = proxy.callCount
            let activity = await workload.activity()
            // Only now, as a caller whose command has failed may send no other.
            if proxy.injected != before { break }
            // Silence must not use up the fault's turn, as while a server starts after the test's first command.
            await workload.waitUntilActive(since: activity, within: settings.duration)
            try await wait(Self.patience) { proxy.injected != before }
            if proxy.callCount == calls { break }
        }
        if proxy.injected != before { try await wait(time) }
        return proxy.injected != before
    }

    func dropAnswers(_ step: PlannedFault) async throws {
        guard let proxy = fleet.proxy else { return }
        let before = proxy.answersDropped
        proxy.changeFaults { $0.mode = .dropping }
        defer { proxy.changeFaults { $0.heal() } }
        try await Task.sleep(for: .milliseconds(step.down))
        record.hasHappened = proxy.answersDropped > before
    }

    func answerWithErrors(_ step: PlannedFault) async throws {
        guard let proxy = fleet.proxy else { return }
        defer { proxy.changeFaults { $0.heal() } }
        let before = proxy.injected
        record.hasHappened = try await inject(.errors, for: .milliseconds(step.down))
        guard record.hasHappened else { return }
        try await wait(Self.patience) { coverage.lacking(.errors).allSatisfy(injected(since: before).contains) }
    }

    /// Returns once the commands are chosen; see `waitForLongFault`.
    func withholdAnswers(_ step: PlannedFault, _ mode: AnswerFaults.Mode) async throws {
        guard let proxy = fleet.proxy else { return }
        record.hasHappened = try await inject(mode, for: .milliseconds(step.down))
        record.endedAt = proxy.changeFaults { faults in
            faults.mode = .none
            return faults.withheldUntil ?? 0
        }
        if !record.hasHappened { proxy.changeFaults { $0.heal() } }
    }

    /// Returns once a read has failed; see `waitForLongFault`.
    func failReads() async throws {
        guard let proxy = fleet.proxy else { return }
        proxy.changeFaults { $0.failRepeatedReads() }
        try await wait(Self.patience) { proxy.changeFaults { $0.readsFailUntil != nil } }
        let end = proxy.changeFaults { $0.endChoiceOfReads() }
        record.hasHappened = end != nil
        record.endedAt = end ?? 0
    }

    // MARK: Processes and nodes

    /// A server is idle at most moments, so it is killed at three chosen ones.
    func killWorkload(_ step: PlannedFault) async throws {
        guard let workload = test.workload else { return }
        guard settings.isTest else { return record.hasHappened = try await killAndStart(workload, step) }
        // While it acts on an answer.
        if let proxy = fleet.proxy, case let calls = proxy.serverCallCount, calls > 0 {
            try await wait(Self.patience) { proxy.serverCallCount != calls }
        } else {
            await workload.waitUntilActive(since: workload.activity(), within: Self.patience)
        }
        record.hasHappened = try await killAndStart(workload, step)
        // While it waits for one. Each stall needs its own kill, as a caller that waits meets only the first.
        for afterCommit in [true, false] where !hasWorkloadSurvived {
            try await letCallersFinish(workload)
            if await workload.isOver { return record.isWhole = false }
            _ = try await inject(.stalling(afterCommit: afterCommit), for: .seconds(1))
            record.isWhole = try await killAndStart(workload, step)
        }
        if hasWorkloadSurvived { record.hasHappened = false }
    }

    /// The end of the user's command does not prove the end of the workload, which a daemon such as Docker may run.
    /// So its connections must close, and it must send nothing until it is restarted.
    /// - Returns: false if it was too late for a kill, or the workload has survived.
    private func killAndStart(_ workload: ShellWorkload, _ step: PlannedFault) async throws -> Bool {
        let proxy = fleet.proxy
        guard await workload.kill() else {
            proxy?.changeFaults { $0.heal() }
            return false
        }
        // Before the end of a stall, which closes the stalled connections.
        let hasClosed = await waitUntil(within: Self.patience) { proxy?.isWorkloadConnected != true }
        let signsOfLife = proxy?.workloadSignsOfLife
        proxy?.changeFaults { $0.heal() }
        try await Task.sleep(for: .milliseconds(step.down))
        hasWorkloadSurvived = !hasClosed || proxy?.workloadSignsOfLife != signsOfLife
        if let note = skipNote(.workload) {
            test.progress(note)
            // A test lists the note among its missed faults.
            if !settings.isTest { report.notes.append(note) }
        }
        serverCallsAtRestart = proxy?.serverCallCount ?? 0
        try await workload.start()
        return !hasWorkloadSurvived
    }

    /// Cuts a node off from the others, while callers still reach it.
    func letFallBehind(_ step: PlannedFault) async throws {
        let victim = step.victims[0]
        let flows = (0..<fleet.count).filter { $0 != victim }
            .flatMap { [Relay.Flow(from: $0, to: victim), Relay.Flow(from: victim, to: $0)] }
        fleet.relay?.change { $0.blocked = Set(flows) }
        defer { fleet.relay?.heal() }
        try await wait(.milliseconds(step.down))
    }

    /// Returns at once; see `waitForLongFault`.
    func keepAway(_ step: PlannedFault) async {
        await fleet.pause(step.victims[0])
        record.endedAt = test.now + step.down * 1_000_000
    }

    /// Waits until a long fault, such as `withhold`, has had its time.
    private func waitForLongFault(_ workload: ShellWorkload) async throws {
        guard record.fault.isLong else { return }
        var rest: Duration { .nanoseconds(record.endedAt - test.now) }
        _ = await waitUntil(within: rest, every: .milliseconds(50)) { await workload.isOver }
        if rest > .zero, !Task.isCancelled, await workload.hasCallers {
            test.progress("the test has passed; the server gets the rest of the fault")
        }
        try await wait(rest)
        await heal()
    }

    /// Ends all faults that do not end by a restart.
    func heal() async {
        fleet.proxy?.changeFaults { $0.heal() }
        fleet.relay?.heal()
        for position in 0..<fleet.count { await fleet.resume(position) }
        for position in report.records.indices.suffix(1) {
            report.records[position].endedAt = min(report.records[position].endedAt, test.now)
        }
    }
}
