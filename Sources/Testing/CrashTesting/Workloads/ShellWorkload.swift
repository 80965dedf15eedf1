import Foundation
import HoldfastProcesses

/// The user's own commands for a crash test.
package struct WorkloadSettings: Sendable {
    /// A shell command that uses the cluster during the faults.
    var command: String
    /// A shell command that judges the result.
    package var check: String?
    /// How long `command` may go on after the faults.
    package var grace = Duration.seconds(10)

    package init(command: String) { self.command = command }

    /// How long `check` may take.
    var checkLimit: Duration { max(grace, .seconds(60)) }
}

/// Runs the user's commands against a fleet.
actor ShellWorkload {
    nonisolated let settings: WorkloadSettings
    private let fleet: Fleet
    private let folder: String
    /// Nil before the start, and while a fault has killed it.
    private var job: ShellJob?
    /// `activity` when the job was started.
    private var activityAtStart: Int64 = 0
    private var activityAtFirstFault: Int64?

    /// How long a command may take to end after SIGTERM.
    private static let stopPatience = Duration.seconds(5)

    init(_ settings: WorkloadSettings, fleet: Fleet, folder: String) {
        self.settings = settings
        self.fleet = fleet
        self.folder = folder
    }

    /// Whether it has ended by itself.
    var hasEnded: Bool { job?.exit != nil }

    func start() async throws(ChildError) {
        activityAtStart = await activity()
        job = try begin(settings.command, log: "workload.log")
    }

    /// Waits until it has sent something since its start, or has ended. A fault before that would test nothing.
    @discardableResult
    func waitUntilActive(within limit: Duration) async -> Bool {
        let before = activityAtStart
        return await waitUntil(within: limit, every: .milliseconds(50)) { @Sendable in
            await self.hasEnded ? true : await self.activity() != before
        }
    }

    /// - Parameter activity: the value of `activity()` just before the fault.
    func noteFault(after activity: Int64) { activityAtFirstFault = activityAtFirstFault ?? activity }

    /// Whether it has sent something since the first fault began.
    func hasMetFault() async -> Bool {
        guard let activityAtFirstFault else { return false }
        return await activity() != activityAtFirstFault
    }

    /// `kill -9` of all its processes.
    /// - Returns: false if it had ended before.
    func kill() async -> Bool {
        guard let running = job, running.exit == nil else { return false }
        job = nil
        await running.kill()
        return true
    }

    /// Once the faults are over: lets it end by itself, or stops it.
    func finish() async -> CommandResult {
        guard let job else { return result(false, "it could not be started", log: "workload.log") }
        let half = settings.grace / 2
        _ = await Self.waitForExit(of: job, within: half)
        let before = await activity()
        if let exit = await Self.waitForExit(of: job, within: half) {
            _ = await job.stop(patience: Self.stopPatience)
            return result(exit == .code(0), "it ended with \(exit)", log: "workload.log")
        }
        let isActive = await activity() != before
        let hasStopped = await job.stop(patience: Self.stopPatience)
        // A shell reports the death of its command as 128 plus the signal.
        let failure = job.exit.flatMap { [.code(0), .code(128 + SIGTERM), .signal(SIGTERM)].contains($0) ? nil : $0 }
        let late = "it still ran \(Self.text(settings.grace)) after the last fault"
        let ending =
            if !isActive {
                "it hangs: \(late), and sent nothing in the last \(Self.text(half)). If it needs longer, raise --grace"
            } else if hasStopped, let failure {
                "\(late), and after SIGTERM it ended with \(failure)"
            } else if hasStopped {
                "\(late), and was stopped with SIGTERM. To let it finish, raise --grace"
            } else {
                "\(late), and did not end within \(Self.text(Self.stopPatience)) of SIGTERM"
            }
        return result(isActive && hasStopped && failure == nil, ending, log: "workload.log")
    }

    /// Runs the check; nil if there is none.
    func check() async -> CommandResult? {
        guard let command = settings.check else { return nil }
        let job: ShellJob
        do { job = try begin(command, log: "check.log") } catch { return result(false, "\(error)", log: "check.log") }
        let exit = await Self.waitForExit(of: job, within: settings.checkLimit)
        _ = await job.stop(patience: Self.stopPatience)
        let ending =
            exit.map { "it ended with \($0)" }
            ?? "it did not end within \(Self.text(settings.checkLimit)). If it needs longer, raise --grace"
        return result(exit == .code(0), ending, log: "check.log")
    }

    private func begin(_ command: String, log: String) throws(ChildError) -> ShellJob {
        let environment = [
            "HOLDFAST_URLS": fleet.httpPorts.map { "http://127.0.0.1:\($0)" }.joined(separator: ","),
            "HOLDFAST_CONNECT": fleet.addresses.joined(separator: ","),
        ]
        return try ShellJob(command, environment: environment, logFile: "\(folder)/\(log)")
    }

    private static func waitForExit(of job: ShellJob, within limit: Duration) async -> ExitStatus? {
        _ = await waitUntil(within: limit, every: .milliseconds(10)) { job.exit != nil }
        return job.exit
    }

    /// Changes with each request over HTTP, and with each command of a native client.
    func activity() async -> Int64 {
        let positions = await fleet.folders.map { (try? JournalScan(folder: $0).lastCommandPosition()) ?? 0 }
        return positions.reduce(Int64(fleet.proxy?.callCount ?? 0), +)
    }

    private func result(_ hasPassed: Bool, _ ending: String, log: String) -> CommandResult {
        CommandResult(passed: hasPassed, ending: ending, output: Self.lastLines(of: "\(folder)/\(log)"))
    }

    private static func lastLines(of path: String) -> [String] {
        guard let file = FileHandle(forReadingAtPath: path), let size = try? file.seekToEnd() else { return [] }
        defer { try? file.close() }
        try? file.seek(toOffset: size - min(size, 4_096))
        let text = String(decoding: (try? file.readToEnd()) ?? Data(), as: UTF8.self)
        return text.split(whereSeparator: \.isNewline).suffix(10).map(String.init)
    }

    private static func text(_ duration: Duration) -> String { String(format: "%g s", duration / .seconds(1)) }
}

/// How one of the user's commands has ended.
struct CommandResult: Encodable, Sendable {
    var passed: Bool
    var ending: String
    /// Its last lines.
    var output: [String]
}
