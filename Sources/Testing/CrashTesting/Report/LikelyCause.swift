import HoldfastNode

/// The best explanation that the crash test has for a failed run of the user's commands.
struct LikelyCause: Encodable, Sendable {
    var observation: String
    var advice: String

    /// Nil if the run has passed or has no verdict.
    init?(of report: CrashTestReport) {
        guard let workload = report.workload, !report.isInterrupted, report.toolFailure == nil,
            let failure = report.workloadFailures.first
        else { return nil }
        if let finding = report.findings.first {
            observation = "Holdfast itself has failed: \(finding)."
            advice = "Please report this, with the journals and logs of the run."
        } else if let server = workload.server, server.isJudged, !server.passed, !workload.isServerSilent {
            observation = "The server did not last: \(server.ending)."
            advice = "Its output is in server.log."
        } else if !workload.hasSentAnything {
            let commands = workload.server == nil ? "\(workload.name)" : "server or the test"
            observation =
                "No HTTP request and no command has reached the cluster, so the \(commands) may not have started."
            advice =
                "Read the output below. Your commands run in /bin/sh, and must take the cluster's addresses from "
                + "HOLDFAST_URLS or HOLDFAST_CONNECT."
        } else if workload.isServerSilent {
            observation = "The server has sent no request to the test's cluster."
            advice =
                "It must take the cluster's addresses from HOLDFAST_URLS or HOLDFAST_CONNECT, and the test must call "
                + "it. Check that no file, such as .env, overrides those variables. Its output is in server.log."
        } else if failure.part == "coverage", workload.rejected.allSatisfy(\.isRoutine) {
            observation = "The run has tested too little: \(failure.reason)."
            advice = "No bug was found in your service."
        } else {
            // Only the service knows which of these it has mishandled, so all are named.
            let clues = Self.clues(in: report, workload)
            var given: Set<String> = []
            observation = clues.map(\.observation).joined(separator: " ")
            advice = clues.map(\.advice).filter { given.insert($0).inserted }.joined(separator: " ")
        }
    }

    private init(_ observation: String, advice: String) {
        self.observation = observation
        self.advice = advice
    }

    /// What the proxy has seen, the strongest evidence first. A test may provoke a rejection on purpose.
    private static func clues(in report: CrashTestReport, _ workload: WorkloadReport) -> [LikelyCause] {
        var clues = (workload.unanswered?.suspects ?? []).compactMap { story, text in
            story.advice.map { LikelyCause(text, advice: $0) }
        }
        if let reuse = clue(aboutReused: report.reusedKeys.ofFinishedCalls) { clues.append(reuse) }
        clues += report.outlastedWindows.map(clue(about:))
        if let rejected = workload.rejected.first(where: { !$0.isRoutine }) { clues.append(clue(about: rejected)) }
        guard clues.isEmpty else { return clues }
        // Every correct retry of a call with several commands repeats a key, so these say little beside other evidence.
        if let reuse = clue(aboutReused: report.reusedKeys.all) { return [reuse] }
        let hasRateLimits = workload.unanswered?.commands.contains(where: \.countsAttempts) == true
        let others = hasRateLimits ? "Apart from rate limits, which may count a call twice, no" : "No"
        return [
            LikelyCause(
                "Unknown. The evidence fits no cause. \(others) HTTP command seems to be lost or doubled.",
                advice: "The output of the \(workload.run.passed ? "check" : workload.name) is below.")
        ]
    }

    private static func clue(aboutReused commands: [ProxiedCommand]) -> LikelyCause? {
        guard let first = commands.first, let key = first.key else { return nil }
        let others = commands.count > 1 ? " So did \(counted(commands.count - 1, "other key"))." : ""
        return LikelyCause(
            "The key `\(key)` of `\(first.name)` on \(first.kind) `\(first.id)` had been acknowledged, and came "
                + "again after a restart of the server.\(others)",
            advice: "A repeated key gets the stored response and has no effect, which is right only for a retry of the "
                + "same call. Do not number keys in memory, and send a call's remaining commands after a replay too.")
    }

    private static func clue(about window: OutlastedWindows.Finding) -> LikelyCause {
        let command = window.command
        return LikelyCause(
            "The faults delayed `\(command.name)` on \(command.kind) `\(command.id)` by "
                + "\(window.delay.components.seconds) s in total, beyond its `expiresIn` window of \(window.seconds) s.",
            advice: "If the test expects a rate limit to be reached or a hold to last, give it a window that is longer "
                + "than the run, such as an hour.")
    }

    private static func clue(about rejected: Rejections.Group) -> LikelyCause {
        LikelyCause(
            "Requests were rejected with \(rejected.summary). The first was \(rejected.example.text).",
            advice: rejected.code == "request-id-conflict"
                ? "A retry must send the same command and payload as the first attempt. Compute values such as "
                    + "expiresIn only once, and give different commands different keys."
                : "Check that every attempt sends a complete, valid request. The node said: \(rejected.example.message)"
        )
    }
}
