import Foundation
import HoldfastProcesses

/// The user's own commands for a crash test.
package struct WorkloadSettings: Sendable {
    /// A shell command that uses the cluster during the faults.
    var command: String
    /// Whether `command` must end by itself. Faults then go on until it does, and the run's duration is its time limit.
    package var isTest = false
    /// Whether a test fails unless it has met each fault.
    package var requiresAllFaults = false
    /// A shell command that runs beside a test, until the check is done.
    package var server: String?
    /// A shell command that judges the result.
    package var check: String?
    /// How long `command` may go on after the faults, unless it is a test.
    package var grace = Duration.seconds(10)
    /// The names of each kind's queries.
    package var queries: [String: [String]] = [:]

    package init(command: String) { self.command = command }
}

/// Runs the user's commands against a fleet.
actor ShellWorkload {
    /// Changes with each request over HTTP, and with each command of a native client.
    struct Activity: Equatable {
        fileprivate var calls = 0
        fileprivate var positions: Int64 = 0
    }

    nonisolated let settings: WorkloadSettings
    private let run: CrashTestSettings
    private let fleet: Fleet
    /// These two are nil before the start, and while a fault has killed them.
    private var job: ShellJob?
    private var server: ShellJob?
    private var isServerPaused = false
    private var deadline: ContinuousClock.Instant?
    /// The time for which faults have held the test up. It does not count against the time limit.
    private var excusedTime = Duration.zero
    private var excusedSince: ContinuousClock.Instant?
    /// When the command ended, or was told to.
    private(set) var endedAt: ContinuousClock.Instant?
    private(set) var isTestCutOff = false
    /// Whether the server has run until the end without contacting the cluster.
    private(set) var isServerSilent = false
    private var activityAtStart = Activity()
    private var activityAtFirstStart: Activity?
    /// Just before each fault's first time.
    private var atFault: [Fault: (activity: Activity, evidence: Evidence)] = [:]

    init(_ settings: WorkloadSettings, in run: CrashTestSettings, fleet: Fleet) {
        self.settings = settings
        self.run = run
        self.fleet = fleet
    }

    /// How long a command may take to end after SIGTERM.
    private var stopPatience: Duration { run.minimum == nil ? .seconds(5) : run.timeout }
    private var log: String { settings.isTest ? "test.log" : "workload.log" }
    private var isLate: Bool { excusedSince == nil && deadline.map { $0 + excusedTime < .now } ?? false }

    /// Begins or ends a period in which faults hold the test up.
    func excuseTime(_ isExcused: Bool) {
        if let excusedSince { excusedTime += .now - excusedSince }
        excusedSince = isExcused ? .now : nil
    }

    /// Whether the command or the server has ended, or a test's time is up.
    var isOver: Bool { endedAt != nil || job?.exit != nil || server?.exit != nil || isLate }

    /// Whether a fault can still change the verdict. After a test has passed, its server may have work left.
    var hasCallers: Bool {
        guard isOver else { return true }
        return job?.exit == .code(0) && !isTestCutOff && server != nil && server?.exit == nil
    }

    /// Starts what does not run: all at first, and later what a fault has killed.
    func start() async throws(ChildError) {
        activityAtStart = await activity()
        activityAtFirstStart = activityAtFirstStart ?? activityAtStart
        if server == nil, let command = settings.server {
            server = try begin(command, log: "server.log", isServer: true)
        }
        guard job == nil else { return }
        job = try begin(settings.command, log: log)
        if settings.isTest { deadline = .now + run.duration }
    }

    /// `kill -9` of all processes of a test's server, or of a command that is no test.
    /// - Returns: false if it is too late for that.
    func kill() async -> Bool {
        guard hasCallers, let running = settings.isTest ? server.take() : job.take() else { return false }
        await running.kill()
        return true
    }

    func pauseServer(_ isPaused: Bool) {
        guard isPaused != isServerPaused else { return }
        isServerPaused = isPaused
        if isPaused { server?.pause() } else { server?.resume() }
    }

    // MARK: Activity

    func activity() async -> Activity {
        let positions = await fleet.folders.map { (try? JournalScan(folder: $0).lastCommandPosition()) ?? 0 }
        return Activity(calls: fleet.proxy?.activityCount ?? 0, positions: positions.reduce(0, +))
    }

    private func isActive(since before: Activity) async -> Bool {
        if fleet.proxy?.activityCount != before.calls { return true }
        return await activity().positions != before.positions
    }

    /// Waits until it has sent something, or is over. A fault before that would test nothing.
    /// - Parameter earlier: by default, its last start.
    @discardableResult
    func waitUntilActive(since earlier: Activity? = nil, within limit: Duration) async -> Bool {
        let before = earlier ?? activityAtStart
        return await waitUntil(within: limit, every: .milliseconds(50)) { @Sendable in
            await self.isOver ? true : await self.isActive(since: before)
        }
    }

    /// The same after the first start. A command that fails to start need not exit, so this says what it waits for.
    @discardableResult
    func waitForFirstRequest(within limit: Duration, _ progress: @Sendable (String) -> Void) async -> Bool {
        let start = ContinuousClock.now
        var rest: Duration { start + limit - .now }
        while await !waitUntilActive(within: min(Self.noticeInterval, rest)) {
            guard rest > .zero, !Task.isCancelled else { return false }
            progress(
                "no HTTP request and no command has reached the cluster in \((.now - start).components.seconds) s. "
                    + "The faults begin with the first one that is sent to HOLDFAST_URLS or HOLDFAST_CONNECT")
            for name in (settings.server == nil ? [] : ["server.log"]) + [log] {
                let lines = Self.lastLines(of: "\(run.folder)/\(name)").suffix(3)
                for line in lines.isEmpty ? ["(no output)"] : lines { progress("  \(name): \(line)") }
            }
        }
        return true
    }

    private static let noticeInterval = Duration.seconds(5)

    func hasSentAnything() async -> Bool { await isActive(since: activityAtFirstStart ?? activityAtStart) }

    func evidence() async -> Evidence {
        var evidence = Evidence(countsAllCommands: settings.server == nil || fleet.proxy?.hasNativeServer == true)
        for folder in await fleet.folders {
            guard let scan = try? JournalScan(folder: folder) else { continue }
            evidence.positions.commands += (try? scan.lastCommandPosition()) ?? 0
            evidence.positions.effects += (try? scan.lastCommandPosition(withEffect: true)) ?? 0
        }
        evidence.responses = fleet.proxy?.responses ?? evidence.responses
        return evidence
    }

    func note(_ fault: Fault, after activity: Activity, _ evidence: Evidence) {
        atFault[fault] = atFault[fault] ?? (activity, evidence)
    }

    /// The faults during or after which anything was sent, each with what came of that.
    func faultOutcomes() async -> [Fault: Evidence.Outcome] {
        let now = await evidence()
        var outcomes: [Fault: Evidence.Outcome] = [:]
        for (fault, before) in atFault where await isActive(since: before.activity) {
            outcomes[fault] = now.outcome(since: before.evidence)
        }
        return outcomes
    }

    // MARK: Verdicts

    /// Once it or the faults are over: judges the command, and stops what is left of it.
    func finish() async -> CommandResult {
        guard let job else { return result(nil, "it was not running", log: log) }
        let isActive = settings.isTest ? false : await waitForGrace(of: job)
        let exit = job.exit
        let wasLate = isLate
        endedAt = .now
        isTestCutOff = settings.isTest && exit == nil
        let hasStopped = await stop(job)
        if let exit { return result(exit == .code(0), "it ended with \(exit)", log: log) }
        if wasLate { return result(false, Self.tooLong(run.duration, raise: "--seconds"), log: log) }
        if settings.isTest || Task.isCancelled {
            return result(nil, "it was stopped, as the run could not go on", log: log)
        }
        return resultAfterGrace(of: job, isActive: isActive, hasStopped: hasStopped)
    }

    /// - Returns: whether it has sent something in the second half.
    private func waitForGrace(of job: ShellJob) async -> Bool {
        _ = await Self.waitForExit(of: job, within: settings.grace / 2)
        let before = await activity()
        _ = await Self.waitForExit(of: job, within: settings.grace / 2)
        return await waitUntilActive(since: before, within: (run.minimum?.commands ?? 0) > 0 ? run.timeout : .zero)
    }

    private func resultAfterGrace(of job: ShellJob, isActive: Bool, hasStopped: Bool) -> CommandResult {
        let late = "it still ran \(Self.text(settings.grace)) after the last fault"
        guard isActive else {
            let silence = "sent nothing in the last \(Self.text(settings.grace / 2))"
            return result(false, "it hangs: \(late), and \(silence). If it needs longer, raise --grace", log: log)
        }
        guard hasStopped else {
            return result(false, "\(late), and did not end within \(Self.text(stopPatience)) of SIGTERM", log: log)
        }
        let advice = "To let it finish, use --test in place of --run"
        // A shell reports the death of its command as 128 plus the signal.
        if let exit = job.exit, ![.code(0), .code(128 + SIGTERM), .signal(SIGTERM)].contains(exit) {
            return result(false, "\(late), and after SIGTERM it ended with \(exit). \(advice)", log: log)
        }
        var cutOff = result(nil, "\(late), and was stopped with SIGTERM. \(advice)", log: log)
        // An endless load is a right use of --run.
        cutOff.passed = true
        return cutOff
    }

    func check(_ command: String) async -> CommandResult {
        let job: ShellJob
        do { job = try begin(command, log: "check.log") } catch { return result(false, "\(error)", log: "check.log") }
        let limit = max(settings.isTest ? run.duration : settings.grace, .seconds(60))
        let exit = await Self.waitForExit(of: job, within: limit)
        _ = await stop(job)
        if let exit { return result(exit == .code(0), "it ended with \(exit)", log: "check.log") }
        if Task.isCancelled { return result(nil, "it was stopped", log: "check.log") }
        return result(false, Self.tooLong(limit, raise: settings.isTest ? "--seconds" : "--grace"), log: "check.log")
    }

    /// Nil if there is no server.
    /// - Parameter hasTestPassed: if not, the server may have had no reason to contact the cluster.
    func stopServer(hasTestPassed: Bool) async -> CommandResult? {
        guard settings.server != nil else { return nil }
        guard let server else { return result(nil, "it was not running", log: "server.log") }
        let exit = server.exit
        _ = await stop(server)
        guard let exit else {
            isServerSilent = fleet.proxy?.serverCallCount == 0 && fleet.proxy?.hasNativeServer == false
            guard isServerSilent else { return result(true, "it ran until the end", log: "server.log") }
            return result(hasTestPassed ? false : nil, "it sent no request to the test's cluster", log: "server.log")
        }
        let advice = exit == .code(0) ? ". It must stay in the foreground" : ""
        return result(false, "it ended by itself with \(exit)\(advice)", log: "server.log")
    }

    // MARK: Processes

    private func begin(_ command: String, log: String, isServer: Bool = false) throws(ChildError) -> ShellJob {
        let ports = isServer ? fleet.serverPorts : fleet.httpPorts
        var environment = [
            "HOLDFAST_URLS": ports.map { "http://127.0.0.1:\($0)" }.joined(separator: ","),
            "HOLDFAST_CONNECT": (isServer ? fleet.serverAddresses : fleet.addresses).joined(separator: ","),
            // The user's certificates are for another cluster. An empty variable counts as not set.
            "HOLDFAST_TLS_CA": "", "HOLDFAST_TLS_CERTIFICATE": "", "HOLDFAST_TLS_KEY": "",
        ]
        environment["HOLDFAST_CONTROL"] = fleet.controlPort.map { "http://127.0.0.1:\($0)" }
        return try ShellJob(command, environment: environment, logFile: "\(run.folder)/\(log)")
    }

    private func stop(_ job: ShellJob) async -> Bool {
        await withoutCancellation { [stopPatience] in await job.stop(patience: stopPatience) }
    }

    private static func waitForExit(of job: ShellJob, within limit: Duration) async -> ExitStatus? {
        _ = await waitUntil(within: limit, every: .milliseconds(10)) { job.exit != nil }
        return job.exit
    }

    /// - Parameter hasPassed: nil if it is not judged.
    private func result(_ hasPassed: Bool?, _ ending: String, log: String) -> CommandResult {
        CommandResult(
            passed: hasPassed ?? false, isJudged: hasPassed != nil, ending: ending,
            output: Self.lastLines(of: "\(run.folder)/\(log)"))
    }

    private static func lastLines(of path: String) -> [String] {
        guard let file = FileHandle(forReadingAtPath: path), let size = try? file.seekToEnd() else { return [] }
        defer { try? file.close() }
        try? file.seek(toOffset: size - min(size, 16_384))
        let text = String(decoding: (try? file.readToEnd()) ?? Data(), as: UTF8.self)
        return text.split(whereSeparator: \.isNewline).suffix(50).map(String.init)
    }

    private static func tooLong(_ limit: Duration, raise option: String) -> String {
        "it did not end within \(text(limit)). If it needs longer, raise \(option)"
    }

    private static func text(_ duration: Duration) -> String { String(format: "%g s", duration / .seconds(1)) }
}

/// How one of the user's commands has ended.
struct CommandResult: Encodable, Sendable {
    /// Whether the run can pass with it.
    var passed: Bool
    /// False if it was cut off, so that its exit code says nothing.
    var isJudged = true
    var ending: String
    /// Its last lines.
    var output: [String]
}
