import HoldfastProcesses

/// The load of `crash-test --test` and `--run`: the user's commands send the requests, and judge the result.
package struct ShellLoad: CrashLoad {
    package let kinds: [String] = []
    /// Waiting for expiries would reset the counters that the check reads.
    package let waitsForWork = false
    private var result: CommandResult?
    private var hasSentAnything = false
    private var outcomes: [Fault: Evidence.Outcome] = [:]
    private var record = HTTPProxy.Record()

    package init() {}

    package mutating func runCallers(in test: CrashTest) async {
        guard let workload = test.workload else { return }
        while !test.isEnding, !Task.isCancelled, await !workload.isOver {
            try? await Task.sleep(for: .milliseconds(20))
        }
        result = await workload.finish()
        await withoutCancellation {
            while !test.isEnding { try? await Task.sleep(for: .milliseconds(20)) }
        }
        record = test.fleet.proxy?.record ?? record
        record.timeline.end(at: test.clock.time(of: await workload.endedAt ?? .now))
        hasSentAnything = await workload.hasSentAnything()
        outcomes = await workload.faultOutcomes()
    }

    package func readAll(in test: CrashTest) async {}

    package func check(_ folders: [String], in test: CrashTest, _ report: inout CrashTestReport) async throws {
        guard let workload = test.workload, let result else { return }
        report.timeline = record.timeline
        report.operations = record.timeline.intervals.reduce(0) { $0 + $1.answered }
        report.operationsPerSecond = report.seconds > 0 ? Double(report.operations) / report.seconds : 0
        var part = WorkloadReport(
            command: workload.settings.command, isTest: workload.settings.isTest, isManual: test.settings.isManual,
            run: result,
            requestsFailed: record.calls - report.operations, receipts: record.receipts.count,
            hasMetFault: outcomes.values.contains { $0 != .nothing })
        part.hasSentAnything = hasSentAnything
        // The missed faults of a test are listed already.
        let untested: [Evidence.Outcome] = part.isTest ? [.onlyReadsOrRefusals] : [.onlyReadsOrRefusals, .nothing]
        part.faultsWithoutEffect = outcomes.filter { untested.contains($0.value) }.keys.map(\.rawValue).sorted()
        for (fault, count) in record.injected { part.failedOnPurpose[fault.rawValue] = count }
        if !test.isAbandoned, let journals = await proof(of: folders, in: test) {
            test.fail(journals.findings)
            report.entriesCompared = journals.entriesCompared
            report.replicasCompared = journals.replicas
            part.areJournalsChecked = !test.isAbandoned
            part.receiptsTrimmed = part.receipts - journals.receiptsChecked
            part.commands = max(journals.commands, part.receipts)
        }
        // A role that first comes after the test is listed too, but not one of the check.
        if let schedule = test.fleet.proxy?.schedule, !schedule.server.isReplacedByTest {
            report.roles = RoleReport(schedule.roles)
        }
        if let command = workload.settings.check {
            // It would compare the cluster with records that the test has not finished.
            if await workload.isTestCutOff || test.isAbandoned {
                part.check = CommandResult(passed: false, isJudged: false, ending: "it was not run", output: [])
            } else {
                test.progress("running the check")
                part.check = await workload.check(command)
            }
        }
        part.server = await workload.stopServer(hasTestPassed: result.passed && !test.isAbandoned)
        part.isServerSilent = await workload.isServerSilent
        // The server may have repeated some since the test's end.
        let latest = test.fleet.proxy?.record ?? record
        part.unanswered = UnansweredReport(latest.unanswered, receipts: latest.receipts, folders: folders)
        part.rejected = latest.rejections.groups
        do { try part.unanswered?.write(in: test.settings.folder) } catch {
            report.notes.append("the list of commands without a response could not be written: \(error)")
        }
        report.workload = part
    }

    /// Nil if the journals cannot be read.
    private func proof(of folders: [String], in test: CrashTest) async -> WorkloadProof? {
        var journals: WorkloadProof
        do { journals = try WorkloadProof(folders: folders, receipts: record.receipts) } catch {
            await test.abandon(after: error)
            return nil
        }
        // Each replica overwrites erased entities in its own time.
        if journals.findings.count > 0, journals.hasBlankEntries {
            _ = await waitUntil(within: test.settings.timeout, every: .milliseconds(500)) {
                journals = (try? WorkloadProof(folders: folders, receipts: record.receipts)) ?? journals
                return journals.findings.count == 0
            }
        }
        return journals
    }
}
