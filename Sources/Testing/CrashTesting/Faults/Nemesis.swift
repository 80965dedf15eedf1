import Foundation
import HoldfastDirectory
import HoldfastEngine
internal import HoldfastNode
import HoldfastPrimitives
import HoldfastProcesses
internal import HoldfastProtocol

/// Applies the plan's faults until the time is over, and leaves all nodes running.
final class Nemesis {
    let test: CrashTest
    /// Knows the shards' owners.
    let cluster: Cluster
    /// The fault that is under way.
    var record = FaultRecord(fault: .kill, victims: [], at: 0)
    var report: CrashTestReport
    /// How many HTTP requests the server had sent before its last restart.
    var serverCallsAtRestart = 0
    /// Whether the server, or the command of `--run`, was still connected after a kill.
    var hasWorkloadSurvived = false
    /// What the user's commands had done before the fault that is under way.
    private var before: (activity: ShellWorkload.Activity, evidence: Evidence)?
    private var generator: RandomGenerator

    var settings: CrashTestSettings { test.settings }
    var fleet: Fleet { test.fleet }

    init(_ test: CrashTest, cluster: Cluster) {
        self.test = test
        self.cluster = cluster
        report = CrashTestReport(seed: test.settings.seed, nodes: test.settings.nodes)
        report.clock = test.clock
        generator = RandomGenerator(seed: ~test.settings.seed)
    }

    /// Returns a report of the faults. Ends early if a node does not return, or ended on its own.
    func run() async -> CrashTestReport {
        let begin = test.now
        do {
            if let workload = test.workload, let proxy = fleet.proxy, let port = fleet.controlPort {
                try await ManualFaults(self, workload, proxy).run(on: port)
            } else if let workload = test.workload, settings.isTest {
                try await followTest(workload)
            } else {
                report.notes = Fault.allCases.filter(settings.faults.contains).compactMap(skipNote)
                try await followPlan(from: begin)
            }
        } catch {
            await test.abandon(after: error)
        }
        await heal()
        report.seconds = Double(test.now - begin) / 1e9
        for record in report.records { report.faults[record.name, default: 0] += 1 }
        let missed = settings.faults.filter { report.faults[$0.rawValue] == nil && skipNote($0) == nil }
        if settings.workload != nil, !settings.isTest, !missed.isEmpty {
            let names = Set(missed.map(\.rawValue)).sorted().joined(separator: ", ")
            report.notes.append("not tested, as the run ended before they struck: \(names)")
        }
        report.answersDropped = fleet.proxy?.answersDropped
        report.killedAgain = report.records.count(where: \.wasKilledAgain)
        report.startMilliseconds = Spread(nanoseconds: report.records.flatMap { $0.startTimes.map(\.nanoseconds) })
        return report
    }

    /// Why a fault is not possible in this run; nil if it is.
    func skipNote(_ fault: Fault) -> String? {
        switch fault {
        case .full where fleet.disks.isEmpty: "full: skipped, as this user cannot mount a file system here"
        case .netns where fleet.network == nil:
            "netns: skipped, as this user cannot make network namespaces here, or `ip` is not installed"
        case .flip, .old, .gone:
            settings.nodes < 3 ? "\(fault): skipped, as it takes three nodes to survive the loss of one's files" : nil
        case .workload where hasWorkloadSurvived:
            "workload: skipped, as the \(settings.isTest ? "server" : "workload") has survived the kill of its "
                + "command. If a daemon such as Docker runs it, run the crash test in the same container"
        case .lag, .away: settings.nodes < 3 ? "\(fault): skipped, as it takes three nodes to serve without one" : nil
        default: nil
        }
    }

    private func followPlan(from start: Int64) async throws {
        var begin = start
        var plan = NemesisPlan(settings)
        var isFinalized = settings.earlierProgram == nil
        if let workload = test.workload {
            try await workload.start()
            // A service that is slow to start must not use up the time for faults.
            let limit = max(settings.duration, workload.settings.grace, settings.limit(promised: .zero))
            if await workload.waitForFirstRequest(within: limit, test.progress) { begin = test.now }
        }
        let minimum = settings.minimum ?? CrashTestMinimum(faults: 0, commands: 0)
        var owed = Set(settings.strikesEachFault ? settings.faults.filter { skipNote($0) == nil } : [])
        for stepsDone in 0... {
            let step = plan.next()
            let isOvertime = test.now - begin >= settings.duration.nanoseconds && stepsDone >= minimum.faults
            if isOvertime, !owed.isEmpty, !owed.contains(step.fault) { continue }
            if stepsDone <= minimum.faults, test.workload == nil { try await test.waitForAnswers(minimum.commands) }
            await test.workload?.waitUntilActive(within: settings.duration - .nanoseconds(test.now - begin))
            try await Task.sleep(for: .milliseconds(step.calm))
            try await fleet.checkAlive()
            if !isFinalized, owed.isEmpty, test.now - begin > settings.duration.nanoseconds / 3 * 2,
                stepsDone >= minimum.faults * 2 / 3
            {
                try await finishUpgrade()
                isFinalized = true
            }
            if await test.workload?.isOver == true {
                if !isFinalized { try await finishUpgrade() }
                return
            }
            guard test.now - begin < settings.duration.nanoseconds || stepsDone < minimum.faults || !owed.isEmpty
            else { return }
            guard skipNote(step.fault) == nil, step.fault != .upgrade || !isFinalized else { continue }
            try await strike(step)
            owed.remove(step.fault)
        }
    }

    /// Causes one fault, and records it.
    func strike(_ planned: PlannedFault) async throws {
        let step = await beginRecord(planned)
        // A fault that is interrupted belongs into the report too.
        do { try await cause(step) } catch  where Task.isCancelled {}
        if record.hasHappened { await endRecord() }
        try Task.checkCancellation()
    }

    /// - Returns: the step with its final victims.
    func beginRecord(_ planned: PlannedFault) async -> PlannedFault {
        var step = planned
        let owners = settings.isTest ? [] : await owners()
        if step.strikesOwner { aim(&step, owners) }
        // The number of a test's strikes varies, and must not change what the seed draws for the nodes.
        for victim in step.victims where !(settings.isTest && step.fault.strikesRoles) {
            await fleet.useSeeds(Bool.random(using: &generator), for: victim)
        }
        record = FaultRecord(fault: step.fault, victims: step.victims, at: test.now)
        for (group, owner) in owners where step.victims.contains(owner) { record.groups.append(group) }
        if let workload = test.workload { before = await (workload.activity(), workload.evidence()) }
        fleet.proxy?.noteFault(step.fault)
        return step
    }

    /// - Parameter detail: what the fault has struck, for the line of progress.
    func endRecord(detail: String = "") async {
        if let workload = test.workload, let before {
            // Only the restarted server can show that it has survived.
            let isRestart = record.fault == .workload && settings.isTest
            await workload.note(record.fault, after: isRestart ? workload.activity() : before.activity, before.evidence)
        }
        record.endedAt = max(record.endedAt, test.now)
        record.restartedAt = min(record.restartedAt, test.now)
        test.progress(describe(record, detail: detail))
        // A series of errors is one fault.
        if record.fault == .errors, let previous = report.records.last, previous.fault == .errors {
            record.at = previous.at
            report.records.removeLast()
        }
        report.records.append(record)
    }

    private func cause(_ step: PlannedFault) async throws {
        // These let a test's command go on once they are in force.
        let waitsUntilInForce =
            step.fault == .answers || (step.isInFirstPass && [.kill, .killall].contains(step.fault))
        if !waitsUntilInForce { releaseCommands() }
        switch step.fault {
        case .kill, .killall: try await kill(step)
        case .pause: try await pause(step)
        case .terminate: try await terminate(step)
        case .point: try await killAtPoint(step)
        case .cut: try await partition(step)
        case .netns: try await losePackets(step)
        case .delay: try await delay(step)
        case .full: try await fill(step)
        case .flip: try await flip(step)
        case .old: try await putBackOldCopy(step)
        case .twice: try await startTwice(step)
        case .reader, .locker: try await openTransaction(step)
        case .clock: try await stepClocks(step)
        case .gone: try await removeFiles(step)
        case .trap, .loop: try await runBrokenCode(step)
        case .upgrade: try await changePrograms(step)
        case .answers: try await dropAnswers(step)
        case .workload:
            if let workload = test.workload { record.hasHappened = try await killAndStart(workload, step) }
        case .errors, .doubt, .withhold, .lag, .away, .reads, .manual:
            throw ChildError("the fault \(step.fault) needs --test")
        }
    }

    // MARK: Processes and clocks

    private func kill(_ step: PlannedFault) async throws {
        if step.fault == .killall {
            try await fleet.killAll()
        } else {
            for victim in step.victims { try await fleet.kill(victim) }
        }
        if step.isInFirstPass { releaseCommands() }
        try await Task.sleep(for: .milliseconds(step.down))
        if let after = step.killAgainAfter {
            _ = try await fleet.start(step.victims[0])
            try await Task.sleep(for: .milliseconds(after))
            try await fleet.kill(step.victims[0])
            record.wasKilledAgain = true
        }
        try await restart(step.victims)
    }

    private func pause(_ step: PlannedFault) async throws {
        for victim in step.victims { await fleet.pause(victim) }
        try await Task.sleep(for: .milliseconds(step.down))
        for victim in step.victims { await fleet.resume(victim) }
    }

    private func terminate(_ step: PlannedFault) async throws {
        for victim in step.victims {
            let (exit, time) = await fleet.terminate(victim)
            if exit != .code(0) {
                let end = exit.map { "ended with \($0)" } ?? "did not end"
                test.fail("node\(victim + 1) \(end) \(time) after SIGTERM; it must exit 0 within 5 s")
            }
        }
        try await Task.sleep(for: .milliseconds(step.down))
        try await restart(step.victims)
    }

    /// Moves the victims' wall clocks, each by its own step. They continue from there; no later fault corrects them.
    private func stepClocks(_ step: PlannedFault) async throws {
        var generator = RandomGenerator(seed: step.choices)
        for victim in step.victims { try fleet.clocks[victim].set(SteppedClock.draw(&generator)) }
        try await Task.sleep(for: .milliseconds(step.down))
    }

    /// Starts all victims at once and waits until they serve.
    func restart(_ victims: [Int]) async throws {
        record.restartedAt = test.now
        record.startTimes = try await withThrowingTaskGroup(of: Duration.self) { group in
            for victim in victims { group.addTask { [fleet] in try await fleet.startUntilReady(victim) } }
            return try await group.reduce(into: []) { $0.append($1) }
        }
    }

    /// The owner of each shard's group, as a position in the fleet; empty if the cluster does not answer.
    private func owners() async -> [(group: UInt32, owner: Int)] {
        guard let map = try? await cluster.clusterMap(timeout: .seconds(1)) else { return [] }
        return map.owners.enumerated().compactMap { offset, owner in
            guard let address = map.members.first(where: { $0.id.rawValue == owner })?.address.description,
                let position = fleet.addresses.firstIndex(of: address)
            else { return nil }
            return (UInt32(offset + 1), position)
        }
    }

    /// Replaces the first victim by the node that owns most shards.
    private func aim(_ step: inout PlannedFault, _ owners: [(group: UInt32, owner: Int)]) {
        let counts = (0..<fleet.count).map { node in owners.count { $0.owner == node } }
        guard let most = counts.max(), most > 0, let target = counts.firstIndex(of: most) else { return }
        if let index = step.victims.firstIndex(of: target) {
            step.victims.swapAt(0, index)
        } else {
            step.victims[0] = target
        }
    }

    private func describe(_ record: FaultRecord, detail: String) -> String {
        let names = record.victims.isEmpty || !detail.isEmpty ? detail : " " + record.victimNames
        let again = record.wasKilledAgain ? ", one of them killed again while it started" : ""
        let start = record.startTimes.max().map { ", ready after \($0.nanoseconds / 1_000_000) ms" } ?? ""
        let end = record.fault.isLong ? ", at most until \(test.clock.timeOfDay(record.endedAt))" : ""
        return "\(test.clock.timeOfDay(record.at)) \(record.fault.rawValue)\(names)\(again)\(start)\(end)"
    }

    // MARK: The network

    /// Isolates the victims: completely, in one direction, or from some of the others; with or without clients.
    private func partition(_ step: PlannedFault) async throws {
        guard let relay = fleet.relay else { return }
        let flows = blockedFlows(step)
        relay.change { $0.blocked = flows }
        try await Task.sleep(for: .milliseconds(step.down))
        relay.heal()
    }

    /// Makes the same partitions without a relay. Some complete ones disconnect the node's virtual cable.
    private func losePackets(_ step: PlannedFault) async throws {
        guard let network = fleet.network else { return }
        if step.choices % 4 == 0 {
            for victim in step.victims { try await network.plug(victim, isIn: false) }
            try await Task.sleep(for: .milliseconds(step.down))
            for victim in step.victims { try await network.plug(victim, isIn: true) }
        } else {
            let flows = blockedFlows(step)
            try await network.lose(flows)
            try await Task.sleep(for: .milliseconds(step.down))
            try await network.restore(flows)
        }
    }

    private func blockedFlows(_ step: PlannedFault) -> Set<Relay.Flow> {
        var generator = RandomGenerator(seed: step.choices)
        let others = (0..<settings.nodes).filter { !step.victims.contains($0) }
        let part = Array(others.shuffled(using: &generator).prefix(max(1, others.count / 2)))
        let isPartial = Int.random(in: 0..<3, using: &generator) == 0
        let direction = Int.random(in: 0..<3, using: &generator)
        let withClients = Bool.random(using: &generator)
        var flows: Set<Relay.Flow> = []
        for victim in step.victims {
            for other in isPartial ? part : others {
                if direction != 1 { flows.insert(Relay.Flow(from: victim, to: other)) }
                if direction != 2 { flows.insert(Relay.Flow(from: other, to: victim)) }
            }
            if withClients, !isPartial {
                flows.insert(Relay.Flow(from: nil, to: victim))
                flows.insert(Relay.Flow(from: victim, to: nil))
            }
        }
        return flows
    }

    /// Delays each piece of data by a random time, and breaks the victim's connections within a frame.
    private func delay(_ step: PlannedFault) async throws {
        guard let relay = fleet.relay else { return }
        var generator = RandomGenerator(seed: step.choices)
        let longest = Int64.random(in: 2...150, using: &generator)
        relay.change { $0.delay = 0...longest }
        try await Task.sleep(for: .milliseconds(step.down / 2))
        relay.change { rules in
            for other in 0..<settings.nodes {
                rules.breaking.insert(Relay.Flow(from: step.victims[0], to: other))
                rules.breaking.insert(Relay.Flow(from: other, to: step.victims[0]))
            }
        }
        try await Task.sleep(for: .milliseconds(step.down / 2))
        relay.heal()
    }
}
