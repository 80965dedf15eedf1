import HoldfastProcesses

/// Carries out the steps of a `TestSchedule`.
extension Nemesis {
    /// Causes faults until the test is over.
    func followTest(_ workload: ShellWorkload) async throws {
        guard let proxy = fleet.proxy else { return }
        proxy.follow(settings, impossible: Set(settings.faults.filter { skipNote($0) != nil }))
        defer { proxy.changeSchedule { schedule, _ in schedule.finish() } }
        try await workload.start()
        await workload.waitForFirstRequest(within: settings.duration, test.progress)
        proxy.changeSchedule { schedule, _ in schedule.noteActivity() }
        try await carryOutSteps(of: proxy, for: workload)
        proxy.changeSchedule { schedule, _ in schedule.finish() }
        await heal()
        // The check may need the server.
        if report.records.last?.fault == .workload, await workload.hasCallers {
            _ = await waitUntil(within: TestSchedule.patience) { proxy.serverCallCount > serverCallsAtRestart }
        }
        try Task.checkCancellation()
        try await fleet.checkAlive()
        if let failure = proxy.record.failure { throw ChildError(failure) }
        if let schedule = proxy.schedule { await reportCoverage(of: schedule, workload) }
    }

    private func carryOutSteps(of proxy: HTTPProxy, for workload: ShellWorkload) async throws {
        var activity: ShellWorkload.Activity?
        var hasPassed = false
        while true {
            try Task.checkCancellation()
            let state: TestSchedule.TestState =
                await !workload.isOver ? .running : workload.hasCallers ? .passed : .over
            let (step, isExcused) = proxy.nextStep(state)
            await workload.excuseTime(isExcused)
            if state == .passed, !hasPassed, step == .wait, proxy.schedule?.fault?.isLong == true {
                hasPassed = true
                test.progress("the test has passed; the server gets the rest of the fault")
            }
            if step != .watchActivity { activity = nil }
            switch step {
            case .wait: try await Task.sleep(for: .milliseconds(10))
            case .watchActivity:
                let latest = await workload.activity()
                if let activity, activity != latest { proxy.changeSchedule { schedule, _ in schedule.noteActivity() } }
                activity = latest
                try await Task.sleep(for: .milliseconds(50))
            case .begin(let planned): try await begin(planned, proxy)
            case .killServer(let planned):
                let hasDied = try await killAndStart(workload, planned)
                proxy.changeSchedule { $0.noteRestart(hasDied: hasDied, at: $1) }
            case .record(let detail, let end):
                record.endedAt = end?.nanoseconds ?? 0
                await endRecord(detail: detail)
            case .heal: await heal()
            case .finish: return
            }
        }
    }

    private func begin(_ step: PlannedFault, _ proxy: HTTPProxy) async throws {
        try await fleet.checkAlive()
        guard step.fault.strikesRoles || !step.fault.isQuick else {
            try await strike(step)
            proxy.changeSchedule { $0.noteRestored(at: $1) }
            return
        }
        _ = await beginRecord(step)
        if step.fault == .lag { letFallBehind(step.victims[0]) }
        if step.fault == .away { await fleet.pause(step.victims[0]) }
        releaseCommands()
    }

    /// Lets the commands go on that the proxy holds for the fault.
    func releaseCommands() { fleet.proxy?.changeSchedule { $0.noteInForce(at: $1) } }

    private func reportCoverage(of schedule: TestSchedule, _ workload: ShellWorkload) async {
        var coverage = schedule.coverage
        let areRequired = workload.settings.requiresAllFaults
        let outcomes = await workload.faultOutcomes()
        coverage.usesHTTP = fleet.proxy?.callCount != 0
        coverage.hasRepeatedReads = schedule.reads.hasRepeated
        coverage.fruitless = Set(outcomes.filter { $0.value == .nothing }.keys)
        coverage.hasServer = workload.settings.server != nil
        report.missed = coverage.missed(
            of: settings.faults.filter { $0 != .reads || schedule.reads.hasReads || areRequired },
            struck: Set(outcomes.keys).subtracting(coverage.fruitless).filter { skipNote($0) == nil },
            areRequired: areRequired, skipNote: skipNote)
        if settings.faults.contains(.reads), schedule.reads.hasRepeated {
            report.readsSpared = schedule.reads.rareCount
        }
    }
}
