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
        } else if let rejected = workload.rejected.first(where: { !$0.isRoutine }) {
            observation = "Requests were rejected with \(rejected.summary). The first was \(rejected.example.text)."
            advice =
                rejected.code == "request-id-conflict"
                ? "A retry must send the same command and payload as the first attempt. Compute values such as "
                    + "expiresIn only once, and give different commands different keys."
                : "Check that every attempt sends a complete, valid request. The node said: \(rejected.example.message)"
        } else if failure.part == "coverage" {
            observation = "The run has tested too little: \(failure.reason)."
            advice = "No bug was found in your service."
        } else if let stories = workload.unanswered?.suspects, !stories.isEmpty {
            // Only the service knows which of these it has mishandled, so all are named.
            var given: Set<String> = []
            observation = stories.map(\.text).joined(separator: " ")
            advice = stories.map { Self.advice(about: $0.first) }.filter { given.insert($0).inserted }.joined(
                separator: " ")
        } else {
            let hasRateLimits = workload.unanswered?.commands.isEmpty == false
            observation =
                hasRateLimits
                ? "Unknown. Only commands on expiring counters with a maximum were left without a final response. "
                    + "Those need the call's key only if they must count each call once, which a rate limit need not."
                : "Unknown. The crash test saw no HTTP command that was left without a final response."
            advice =
                "Compare the time of the failure with the faults. Look for stale or failed reads, missing timeouts, "
                + "and commands that were never sent after a restart."
        }
    }

    private static func advice(about entry: UnansweredCommands.Entry) -> String {
        if entry.key == nil { return "Send an idempotency key with each command, or a retry is applied a second time." }
        if entry.outcome == .notCommitted {
            return "Retry a command that was turned away, or report the failure to your own caller."
        }
        return "A command without a response counts twice if it is sent again with a new key, and is overlooked if it "
            + "is treated as failed. Derive the key from the call, and retry with it until you get a final response."
    }
}
