import HoldfastProcesses

/// The faults that are aimed at the cluster's callers. Those that only a test has are decided by `TestSchedule`.
extension Nemesis {
    func dropAnswers(_ step: PlannedFault) async throws {
        guard let proxy = fleet.proxy else { return }
        let before = proxy.answersDropped
        proxy.dropAnswers(true)
        defer { proxy.dropAnswers(false) }
        releaseCommands()
        try await Task.sleep(for: .milliseconds(step.down))
        record.hasHappened = proxy.answersDropped > before
    }

    /// The end of the user's command does not prove the end of the workload, which a daemon such as Docker may run.
    /// So its connections must close, and it must send nothing until it is restarted.
    /// - Returns: false if it was too late for a kill, or the workload has survived.
    func killAndStart(_ workload: ShellWorkload, _ step: PlannedFault) async throws -> Bool {
        let proxy = fleet.proxy
        guard await workload.kill() else { return false }
        // Before the end of a stall, which closes the stalled connections.
        let hasClosed = await proxy?.waitForWorkloadToDisconnect() ?? true
        let signsOfLife = proxy?.workloadSignsOfLife
        proxy?.noteKill()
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

    /// Cuts a node off from the others until `heal`, while callers still reach it.
    func letFallBehind(_ victim: Int) {
        let flows = (0..<fleet.count).filter { $0 != victim }
            .flatMap { [Relay.Flow(from: $0, to: victim), Relay.Flow(from: victim, to: $0)] }
        fleet.relay?.change { $0.blocked = Set(flows) }
    }

    /// Ends all faults that do not end by a restart.
    func heal() async {
        fleet.relay?.heal()
        for position in 0..<fleet.count { await fleet.resume(position) }
        await test.workload?.pauseServer(false)
        for position in report.records.indices {
            report.records[position].endedAt = min(report.records[position].endedAt, test.now)
        }
    }
}
