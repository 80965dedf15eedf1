import HoldfastProcesses

/// The faults that are aimed at the cluster's callers. `TestSchedule.swift` decides when they strike.
extension Nemesis {
    func injected(since before: [AnswerFault: Int]) -> [AnswerFault] {
        (fleet.proxy?.injected ?? [:]).filter { $0.value != before[$0.key] }.map(\.key)
    }

    /// Lets the commands go on that the proxy holds for a fault of the nodes.
    ///
    /// In the first pass, only one does, and the others are kept for the next faults.
    func releaseCommands(for step: PlannedFault) {
        changeGate { step.isInFirstPass ? $0.admitOne() : $0.open() }
    }

    // MARK: Answers

    /// Puts the proxy into a mode until it has failed a command, and for `time` more, which is for concurrent callers.
    /// - Returns: whether it has failed one.
    private func inject(_ mode: AnswerFaults.Mode, for time: Duration) async throws -> Bool {
        guard let proxy = fleet.proxy else { return false }
        let before = proxy.injected
        proxy.changeFaults { $0.mode = mode }
        // A command that the node refuses has no commit whose response could be lost.
        for _ in 0..<Self.callLength where proxy.injected == before {
            let calls = proxy.callCount
            let admitted = proxy.changeGate { $0.admitAll() }
            try await wait(Self.patience) {
                proxy.injected != before || (proxy.callCount != calls && !waiting.isEmpty)
            }
            if admitted.isEmpty, waiting.isEmpty { break }
        }
        guard proxy.injected != before else { return false }
        changeGate { $0.open() }
        defer { changeGate { $0.close() } }
        try await wait(time)
        return true
    }

    func dropAnswers(_ step: PlannedFault) async throws {
        guard let proxy = fleet.proxy else { return }
        let before = proxy.answersDropped
        proxy.changeFaults { $0.mode = .dropping }
        defer { proxy.changeFaults { $0.heal() } }
        try await Task.sleep(for: .milliseconds(step.down))
        record.hasHappened = proxy.answersDropped > before
    }

    /// Goes on until each error was given, also to each command that is sent all the time.
    func answerWithErrors() async throws {
        guard let proxy = fleet.proxy, let workload = test.workload else { return }
        let before = proxy.injected
        proxy.changeFaults { $0.mode = .errors }
        defer { proxy.changeFaults { $0.heal() } }
        var steady: Set<ProxiedCommand>?
        var turnStarts: [Int64] = []
        for _ in AnswerFaults.errors {
            turnStarts.append(test.now)
            let admitted = try await takeTurn().map(\.family)
            let sentInEachTurn = steady?.intersection(admitted) ?? Set(admitted)
            steady = sentInEachTurn
            let given = injected(since: before).count
            let isDone =
                given == AnswerFault.allCases.count && proxy.changeFaults { $0.hasGivenAllErrors(to: sentInEachTurn) }
            if isDone || (given == 0 && admitted.isEmpty) { break }
            guard try await waitForCommand(to: .errors, workload) else { break }
        }
        record.hasHappened = proxy.injected != before
        // The calls that earlier faults have delayed have finished during these turns.
        if turnStarts.count > Self.callLength { disturbedSince = turnStarts.suffix(Self.callLength).first }
    }

    /// Returns once the commands are chosen; see `waitForLongFault`.
    func withholdAnswers(_ step: PlannedFault, _ mode: AnswerFaults.Mode) async throws {
        guard let proxy = fleet.proxy else { return }
        // Otherwise the fault would always take the same command of a call, whatever the seed.
        if !step.isInFirstPass || !coverage.tried.contains(step.fault) {
            let positions = min(Self.callLength, max(1, families.count))
            for _ in 0..<step.choices % UInt64(positions) { try await takeTurn() }
        }
        let lacking = step.isInFirstPass ? coverage.lacking(.withhold).first : nil
        proxy.changeFaults { $0.firstWithholding = lacking?.followsCommit == false ? lacking : nil }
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
        changeGate { $0.open() }
        try await wait(Self.patience) { proxy.changeFaults { $0.readsFailUntil != nil } }
        let end = proxy.changeFaults { $0.endChoiceOfReads() }
        record.hasHappened = end != nil
        record.endedAt = end ?? 0
    }

    // MARK: Processes and nodes

    /// A server is idle at most moments, so it is killed at chosen ones: before a commit, after a commit, and after a
    /// response. The first comes first because only it catches commands that a server has queued in its memory.
    func killWorkload(_ step: PlannedFault) async throws {
        guard let workload = test.workload, let proxy = fleet.proxy else { return }
        guard settings.isTest else { return record.hasHappened = try await killAndStart(workload, step) }
        record.hasHappened = false
        record.isWhole = false
        defer { if hasWorkloadSurvived { record.hasHappened = false } }
        for afterCommit in [false, true] {
            // Each command of a call gets its own kill, as only one of them may lack its key.
            var struck: Set<ProxiedCommand> = []
            for _ in 0..<Self.callLength {
                proxy.noteFault(.workload)
                if !families.isEmpty { _ = try await inject(.stalling(afterCommit: afterCommit), for: .seconds(1)) }
                struck.formUnion(proxy.changeFaults { $0.struckRoles })
                guard try await killAndStart(workload, step) else { return }
                record.hasHappened = true
                guard try await prepare(step, workload) else { return }
                guard try await advanceToCommand(outside: struck) else { break }
            }
        }
        if !waiting.isEmpty {
            let calls = proxy.serverCallCount
            changeGate { $0.admitOne() }
            try await wait(Self.patience) { proxy.serverCallCount != calls }
        }
        proxy.noteFault(.workload)
        record.isWhole = try await killAndStart(workload, step)
    }

    /// Lets commands pass until one with another role waits.
    /// - Returns: false if none has come within the length of a call.
    private func advanceToCommand(outside struck: Set<ProxiedCommand>) async throws -> Bool {
        var isFound: Bool { waiting.contains { !struck.contains($0.role) } }
        var areAllStruck: Bool { fleet.proxy?.changeGate { $0.roles.isSubset(of: struck) } ?? true }
        for _ in 1..<Self.callLength where !isFound && !areAllStruck { try await takeTurn() }
        return isFound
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
        guard step.isInFirstPass, !waiting.isEmpty else {
            changeGate { $0.open() }
            return try await wait(.milliseconds(step.down))
        }
        // A stale read needs only a few commands, and a short test has none to spare.
        try await takeTurn()
        try await letCallsFinish(turns: Self.callLength - 1)
    }

    /// Returns at once; see `waitForLongFault`.
    func keepAway(_ step: PlannedFault) async {
        await fleet.pause(step.victims[0])
        record.endedAt = test.now + step.down * 1_000_000
        fleet.proxy?.noteEndOfFault()
        changeGate { $0.open() }
    }

    /// Waits until a long fault, such as `withhold`, has had its time.
    func waitForLongFault(_ step: PlannedFault, _ workload: ShellWorkload) async throws {
        guard step.fault.isLong, let proxy = fleet.proxy else { return }
        var rest: Duration { .nanoseconds(record.endedAt - test.now) }
        if step.isInFirstPass, step.fault.needsHTTPCommands {
            // A caller that gives up would finish a short test while the fault goes on. So the fault ends if a new
            // command waits and the withheld ones are no longer retried.
            try await wait(rest) { !waiting.isEmpty }
            let before = proxy.injected
            try await wait(min(rest, NemesisPlan.pause)) { proxy.injected != before }
            if proxy.injected == before { return await heal() }
        }
        changeGate { $0.open() }
        try await pause(rest)
        // A silent node matters only to a server that still waits for a command.
        var isServerDone: Bool { step.fault == .away && !proxy.hasOpenCommands }
        if rest > .zero, !isServerDone, await workload.hasCallers {
            test.progress("the test has passed; the server gets the rest of the fault")
        }
        try await wait(rest) { isServerDone }
        changeGate { $0.close() }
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
