internal import Foundation
internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastNode
package import HoldfastPrimitives
internal import HoldfastProcesses
package import HoldfastProtocol
internal import Logging
internal import Synchronization

/// The settings of a crash test.
package struct CrashTestSettings: Sendable {
    package var nodes = 3
    /// How long faults go on under load, or the time limit of the user's test.
    package var duration = Duration.seconds(30)
    var minimum: CrashTestMinimum?
    package var faults: [Fault] = [.kill, .killall]
    /// Whether the run goes on after `duration` until each of `faults` has struck.
    package var strikesEachFault = false
    /// Divides the undisturbed time between faults.
    package var pace: Int64 = 1
    /// Decides the faults and the callers' operations.
    package var seed: UInt64
    package var callers = 24
    package var entities = 200
    /// How many callers use HTTP, each through one node as long as that answers.
    package var httpCallers = 6
    /// The folder for everything; created if missing.
    package var folder: String
    /// The program that is tested.
    package var executable = ownExecutable()

    /// The program that nodes begin with. They are switched between it and `executable` for two thirds of the time,
    /// then the cluster is finalized. Nil for a single program.
    package var earlierProgram: String?

    /// The user's own commands; nil for a load in this process.
    package var workload: WorkloadSettings?
    /// Settings of the nodes, as variables.
    package var nodeEnvironment: [String: String] = [:]

    /// How long a node may take from its start to `ready`, and the callers to their last answers.
    let timeout = Duration.seconds(60)

    package init(seed: UInt64, folder: String) {
        self.seed = seed
        self.folder = folder
    }

    /// How long to wait for what a node promises within `promised`. A user's test, or a run with a minimum, does not
    /// judge speed.
    func limit(promised: Duration) -> Duration { minimum == nil && !isTest ? promised : timeout }

    var isTest: Bool { workload?.isTest ?? false }
    var isManual: Bool { faults == [.manual] }

    /// The most nodes that may be down at a time, so that the others still serve. One or two nodes cannot serve then
    /// anyway.
    var downMax: Int { max(1, (nodes - 1) / 2) }
}

/// What the callers of a crash test do, and how their answers are checked: counters, an application's entities, or the
/// user's own workload.
package protocol CrashLoad {
    /// The kinds that the nodes must run.
    var kinds: [String] { get }
    /// Whether the checks wait until messages, effects and short timers are done.
    var waitsForWork: Bool { get }
    /// Runs all callers until `test.isEnding`.
    mutating func runCallers(in test: CrashTest) async
    /// Reads every entity, once the cluster has recovered.
    mutating func readAll(in test: CrashTest) async
    /// Compares the journals in the nodes' folders with what callers saw.
    mutating func check(_ folders: [String], in test: CrashTest, _ report: inout CrashTestReport) async throws
}

extension CrashLoad {
    package var waitsForWork: Bool { true }
}

/// A crash test: starts real nodes, loads them, causes faults, waits until they have recovered, and checks everything.
package final class CrashTest: Sendable {
    package let settings: CrashTestSettings
    let fleet: Fleet
    let workload: ShellWorkload?
    /// The cluster before the first fault.
    let map: ClusterMap
    let progress: @Sendable (String) -> Void
    /// Several, as real callers belong to several programs.
    private let clients: [Cluster]
    let clock: RunClock
    private let hasGivenUp = Atomic(false)
    private let toolFailure = Mutex<String?>(nil)
    private let faultsEnded = Atomic<Int64>(.max)
    private let commandsAnswered = Atomic(0)
    private let rejectedForVersion = Atomic(0)
    private let findings = Mutex(Findings())
    private let unanswered = Mutex<[String: Int]>([:])

    /// The time-out of one call, in which the client makes several attempts.
    static let callTimeout = Duration.seconds(5)

    /// With a workload, cancelling the task ends the run early, with a report.
    /// - Throws: if the test cannot be set up. Later problems are in the report.
    package static func run(
        _ load: inout some CrashLoad, settings: CrashTestSettings, progress: @escaping @Sendable (String) -> Void
    ) async throws -> CrashTestReport {
        var settings = settings
        settings.minimum = try CrashTestMinimum.chosen()
        try FileManager.default.createDirectory(atPath: settings.folder, withIntermediateDirectories: true)
        let fleet = try await Fleet.make(settings)
        var clients: [Cluster] = []
        let test: CrashTest
        do {
            progress("starting \(counted(settings.nodes, "node")) in \(settings.folder)")
            for position in 0..<fleet.count { try await fleet.startUntilReady(position) }
            let silent = Logger(label: "holdfast.client", factory: { _ in SwiftLogNoOpLogHandler() })
            for _ in 0..<min(4, settings.callers) {
                clients.append(try await Cluster.connect(to: fleet.addresses, timeout: .seconds(30), logger: silent))
            }
            test = try await CrashTest(settings, fleet, clients, kinds: load.kinds, progress)
        } catch {
            for client in clients { await client.close() }
            await fleet.endAll()
            throw error
        }
        let report = await test.run(&load)
        return await withoutCancellation { await end(fleet, after: report) }
    }

    private static func end(_ fleet: Fleet, after result: CrashTestReport) async -> CrashTestReport {
        var report = result
        await fleet.endAll()
        if report.passed {
            for disk in fleet.disks { await disk.unmount() }
        } else {
            for disk in fleet.disks {
                do { try await disk.unmountKeepingFiles() } catch {
                    report.notes.append("the files in \(disk.folder) could not be kept: \(error)")
                }
            }
        }
        return report
    }

    /// Waits until the cluster is complete and its shards are spread, as killing a node without shards proves little.
    private init(
        _ settings: CrashTestSettings, _ fleet: Fleet, _ clients: [Cluster], kinds: [String],
        _ progress: @escaping @Sendable (String) -> Void
    ) async throws {
        let cluster = clients[0]
        try await cluster.waitFor(members: settings.nodes, timeout: settings.timeout)
        let map = try await cluster.clusterMap(timeout: .seconds(30))
        let known = map.kinds.map(\.name).sorted()
        guard kinds.allSatisfy(known.contains) else {
            throw ChildError(
                "\(settings.earlierProgram ?? settings.executable) runs nodes with \(known), and not all of \(kinds)")
        }
        try await cluster.waitUntilSettled(timeout: settings.timeout)
        _ = await waitUntil(within: .seconds(15), every: .milliseconds(50)) {
            guard let map = try? await cluster.clusterMap(timeout: .seconds(2)) else { return false }
            return Set(map.owners.filter { $0 != 0 }).count >= min(settings.nodes, map.owners.count)
        }
        if let archive = settings.nodeEnvironment["HOLDFAST_ARCHIVE"] {
            try await Self.waitForArchive(at: archive, of: cluster, within: settings.timeout)
        }
        self.settings = settings
        self.fleet = fleet
        workload = settings.workload.map { ShellWorkload($0, in: settings, fleet: fleet) }
        self.map = map
        self.progress = progress
        self.clients = clients
        clock = RunClock()
        fleet.proxy?.use(clock)
    }

    /// Nodes serve although their archive fails, so the run would pass without the archiving that was asked for.
    private static func waitForArchive(at location: String, of cluster: Cluster, within limit: Duration) async throws {
        // An archiver retries, so its first errors may be temporary.
        let patienceEnd = ContinuousClock.now + .seconds(5)
        var obstacle: String?
        do throws(Failure) {
            try await cluster.awaitRound(.wait, timeout: limit) { answer in
                if answer.record.archiver != nil, patienceEnd < .now { obstacle = answer.obstacle }
                return obstacle != nil
            }
        } catch {
            obstacle = error.message
        }
        guard let obstacle else { return }
        throw ChildError(
            "the nodes cannot archive to \(location). Each run starts a new cluster, which needs an empty, writable "
                + "directory or prefix. The archiver reports: \(obstacle)")
    }

    private func run(_ load: inout some CrashLoad) async -> CrashTestReport {
        let minimum = settings.minimum.map { " and at least \(counted($0.faults, "fault"))" } ?? ""
        let course = settings.isTest ? "faults until the test ends, which it must within" : "load and faults for"
        let plan = "\(course) \(settings.duration)\(minimum), seed \(settings.seed)"
        progress(settings.isManual ? "running the test, which chooses its faults" : plan)
        async let faults = causeFaults()
        await load.runCallers(in: self)
        var report = await faults
        report.attemptsUnanswered = unanswered.withLock { $0 }

        let folders = await fleet.folders
        if !isAbandoned {
            progress("waiting for the cluster to recover")
            await waitForRecovery()
            if load.waitsForWork { await waitForWork() }
            if settings.isTest { await waitForMessages() }
            await load.readAll(in: self)
            await waitForCommits(in: folders, areLogsStill: load.waitsForWork)
            progress("checking responses and journals")
        }
        for client in clients { await client.close() }

        do { try await load.check(folders, in: self, &report) } catch { fail("\(error)") }
        report.isInterrupted = workload != nil && Task.isCancelled
        if workload != nil {
            do { try await fleet.checkAlive() } catch { await abandon(after: error) }
        }
        for finding in await withoutCancellation({ await self.stopNodes() }) { fail(finding) }
        report.toolFailure = toolFailure.withLock { $0 }
        (report.findings, report.findingsCount) = findings.withLock { ($0.texts, $0.count) }
        report.conclude()
        return report
    }

    private func causeFaults() async -> CrashTestReport {
        defer { faultsEnded.store(now, ordering: .relaxed) }
        return await Nemesis(self, cluster: clients[clients.count - 1]).run()
    }

    // MARK: For callers and checks

    /// Nanoseconds since the test began.
    package var now: Int64 { clock.now }

    /// Whether faults are over, so that callers begin nothing new.
    package var isEnding: Bool { faultsEnded.load(ordering: .relaxed) != .max }

    /// Whether a run with a workload was interrupted, or cannot go on. What goes wrong then is no finding.
    var isAbandoned: Bool { workload != nil && (Task.isCancelled || hasGivenUp.load(ordering: .relaxed)) }

    /// Notes why the run cannot go on. With a workload, that is a finding only if a node has crashed.
    func abandon(after error: any Error) async {
        defer { hasGivenUp.store(true, ordering: .relaxed) }
        guard workload != nil, await !fleet.hasCrashedNode else { return fail("\(error)") }
        if !isAbandoned { toolFailure.withLock { $0 = "\(error)" } }
    }

    package func fail(_ finding: String) {
        if !isAbandoned { findings.withLock { $0.add(finding) } }
    }

    package func fail(_ more: Findings) {
        if !isAbandoned { findings.withLock { $0.add(more) } }
    }

    package func generator(of caller: Int) -> RandomGenerator {
        RandomGenerator(seed: settings.seed &+ UInt64(caller + 1) &* 0x9E37_79B9)
    }

    /// Runs `body` concurrently for each number below `count`, and returns the results in that order.
    package func concurrently<Value: Sendable>(_ count: Int, _ body: @escaping @Sendable (Int) async -> Value) async
        -> [Value]
    {
        await withTaskGroup(of: (number: Int, value: Value).self) { group in
            for number in 0..<count { group.addTask { (number, await body(number)) } }
            var results: [(number: Int, value: Value)] = []
            for await result in group { results.append(result) }
            return results.sorted { $0.number < $1.number }.map(\.value)
        }
    }

    package func perform(_ request: Request, as caller: Int) async -> Response {
        await clients[caller % clients.count].perform(request, timeout: Self.callTimeout)
    }

    /// Repeats a command until it is answered or rejected. Nil if that takes too long after the last fault.
    package func untilAnswered(countsForMinimum: Bool = true, _ send: (_ attempt: Int) async -> Response) async
        -> Response?
    {
        var attempt = 0
        while now - faultsEnded.load(ordering: .relaxed) < settings.timeout.nanoseconds {
            let response = await send(attempt)
            guard case .failed(let failure) = response else {
                if countsForMinimum { commandsAnswered.add(1, ordering: .relaxed) }
                return response
            }
            count(failure)
            if failure.outcome == .invalid { return response }
            attempt += 1
        }
        return nil
    }

    /// Waits until `count` more commands are answered, unless no node runs the active version of the kind. Only the
    /// next upgrade ends that state.
    /// - Throws: if the answers stop.
    func waitForAnswers(_ count: Int) async throws {
        var answered: Int { commandsAnswered.load(ordering: .relaxed) }
        let wanted = answered + count
        var isRolledBack = settings.earlierProgram != nil
        for position in 0..<fleet.count where await fleet.isCurrent(position) { isRolledBack = false }
        let rejected = rejectedForVersion.load(ordering: .relaxed)
        var isUnserved: Bool { isRolledBack && rejectedForVersion.load(ordering: .relaxed) > rejected }
        while case let before = answered, before < wanted, !isUnserved {
            let hasChanged = await waitUntil(within: settings.timeout, every: .milliseconds(20)) {
                answered > before || isUnserved
            }
            if hasChanged { continue }
            try await fleet.checkAlive()
            throw ChildError("no command was acknowledged for \(settings.timeout), although all nodes are up")
        }
    }

    /// Counts an attempt without an answer, by its error.
    func count(_ failure: RequestFailure) {
        if failure.failure.code == .versionUnreadable { rejectedForVersion.add(1, ordering: .relaxed) }
        let outcome =
            switch failure.outcome {
            case .notCommitted: "not committed"
            case .unknown: "outcome unknown"
            case .invalid: "invalid"
            }
        unanswered.withLock { $0["\(outcome), \(failure.failure.code)", default: 0] += 1 }
    }

    // MARK: After the last fault

    /// Waits until all nodes are up and every replica has all entries.
    private func waitForRecovery() async {
        let hasRecovered = await waitUntil(within: settings.timeout, every: .milliseconds(50)) {
            guard let status = try? await clients[0].status(timeout: .seconds(2)) else { return false }
            return status.isSettled && status.members.allSatisfy { $0.status == .up || $0.status == .removed }
                && status.shards.allSatisfy { $0.behind.allSatisfy { $0.entries == 0 } }
        }
        if !hasRecovered { fail("the cluster has not settled within \(settings.timeout) of the last fault") }
    }

    /// Waits until shards have delivered every message, performed every effect and fired every timer, except repeating
    /// ones and those of a minute or more. What is left after `settings.timeout`, or is parked, is a problem.
    private func waitForWork() async {
        var left: [String] = []
        let isDone = await waitUntil(within: settings.timeout, every: .milliseconds(100)) {
            left = []
            // Of all kinds, as messages may go to any.
            for kind in map.kinds.map(\.name) {
                do throws(Failure) {
                    left += try await clients[0].questions(about: kind, timeout: .seconds(5)).work().filter {
                        $0.work.isShort
                    }.map { "\($0.shard)-\($0.work.summary)" }
                } catch {
                    left.append("\(kind) does not list its open work: \(error)")
                }
            }
            return left.isEmpty
        }
        if !isDone { for text in left { fail("left undone \(settings.timeout) after the last fault: \(text)") } }
    }

    /// Waits until the messages of answered commands have arrived, such as a ledger's `also`, and then those that report
    /// their refusal. It does not wait for later ones, as a server may never stop sending.
    private func waitForMessages() async {
        for _ in 0..<2 {
            var left: Set<String>?
            while left?.isEmpty != true {
                let before = left
                let hasProgressed = await waitUntil(within: settings.timeout, every: .milliseconds(200)) {
                    if let pending = try? await pendingMessages() { left = pending.intersection(left ?? pending) }
                    return left != before
                }
                guard hasProgressed else { return fail("no pending message has arrived for \(settings.timeout)") }
            }
        }
    }

    private func pendingMessages() async throws -> Set<String> {
        var pending: Set<String> = []
        for kind in try await clients[0].clusterMap(timeout: .seconds(5)).kinds.map(\.name) {
            let outbox = try await clients[0].questions(about: kind, timeout: .seconds(5)).work(.outbox)
            for (shard, work) in outbox where work.parked == nil { pending.insert("\(shard)-\(work.number)") }
        }
        return pending
    }

    /// The files must show within seconds that everything is committed.
    /// - Parameter areLogsStill: false if timers may go on appending. Then only what is there now must be committed.
    private func waitForCommits(in folders: [String], areLogsStill: Bool) async {
        var difference: String?
        var ends: [UInt32: Int64]?
        _ = await waitUntil(within: settings.limit(promised: .seconds(10)), every: .milliseconds(100)) {
            difference = areLogsStill ? Self.differenceOfCommits(folders) : Self.missingCommit(folders, &ends)
            return difference == nil
        }
        if let difference { fail(difference) }
    }

    /// - Parameter ends: each group's last entry on any node; set by the first call that can read all files.
    private static func missingCommit(_ folders: [String], _ ends: inout [UInt32: Int64]?) -> String? {
        var replicas: [(node: Int, group: JournalScan.Group, last: Int64)] = []
        do throws(ChildError) {
            for (position, folder) in folders.enumerated() {
                let scan = try JournalScan(folder: folder)
                let last = try scan.lastEntries()
                for group in try scan.groups() { replicas.append((position, group, last[group.replica] ?? 0)) }
            }
        } catch {
            return "\(error)"
        }
        let wanted = ends ?? Dictionary(replicas.map { ($0.group.group, $0.last) }, uniquingKeysWith: max)
        ends = wanted
        return replicas.first { $0.group.commit < wanted[$0.group.group, default: 0] }.map { node, group, _ in
            "\(group.shard): the file of node\(node + 1) shows that \(group.commit) is committed, "
                + "and there were entries up to \(wanted[group.group, default: 0])"
        }
    }

    private static func differenceOfCommits(_ folders: [String]) -> String? {
        var commits: [UInt32: (node: Int, commit: Int64)] = [:]
        do throws(ChildError) {
            for (position, folder) in folders.enumerated() {
                for group in try JournalScan(folder: folder).groups() {
                    if let (node, commit) = commits[group.group], commit != group.commit {
                        return "\(group.shard): the file of node\(node + 1) shows that \(commit) is committed, "
                            + "that of node\(position + 1) shows \(group.commit)"
                    }
                    commits[group.group] = (position, group.commit)
                }
            }
            // All may be equally late, and a single node has no other to differ from.
            guard let folder = folders.first else { return nil }
            let scan = try JournalScan(folder: folder)
            let last = try scan.lastEntries()
            for group in try scan.groups() {
                guard let last = last[group.replica], last > group.commit else { continue }
                return
                    "\(group.shard): the file of node1 shows that \(group.commit) is committed, and has entries up to \(last)"
            }
            return nil
        } catch {
            return "\(error)"
        }
    }

    /// Every node must end on SIGTERM. Returns the findings.
    private func stopNodes() async -> [String] {
        var findings: [String] = []
        for position in 0..<fleet.count {
            let (exit, time) = await fleet.terminate(position)
            guard exit != .code(0) else { continue }
            findings.append(
                "node\(position + 1): \(exit.map { "\($0)" } ?? "no end") \(time) after SIGTERM at the end of the run")
        }
        return findings
    }
}

/// For clean-up that must take its time after an interruption too.
func withoutCancellation<Value: Sendable>(_ body: @escaping @Sendable () async -> Value) async -> Value {
    await Task { await body() }.value
}

extension ShardWork {
    /// False for repeating timers, and for those that are due too late for a test.
    fileprivate var isShort: Bool {
        guard let due else { return true }
        let (span, isFar) = due.subtractingReportingOverflow(since)
        return every == nil && cron == nil && !isFar && span < 60_000
    }

    fileprivate var summary: String {
        let target = toKind.map { " to \($0)/\(toEntity ?? "")" } ?? ""
        return
            "\(number), a \(type) of \(entity)\(target): \(name ?? command ?? ""), tried \(counted(attempts, "time"))\(parked.map { "; parked: \($0)" } ?? "")"
    }
}

extension Duration {
    /// Whole nanoseconds.
    var nanoseconds: Int64 { components.seconds * 1_000_000_000 + components.attoseconds / 1_000_000_000 }
}
