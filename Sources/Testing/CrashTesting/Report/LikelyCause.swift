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
        } else {
            (observation, advice) = Self.explain(workload, lastFault: report.records.last?.fault)
        }
    }

    /// Explains a failed test or check by the commands that the faults have interrupted.
    private static func explain(_ workload: WorkloadReport, lastFault: Fault?) -> (String, String) {
        // Only the service knows which of these it has mishandled, so all are named.
        let suspects = workload.unanswered?.suspects ?? []
        var observations = suspects.map(\.text)
        var advices = suspects.compactMap(\.story.advice)
        if suspects.isEmpty {
            let hasRateLimits = workload.unanswered?.commands.contains(where: \.countsAttempts) == true
            let others = hasRateLimits ? "Apart from rate limits, which may count a call twice, no" : "No"
            observations = ["Unknown. The evidence fits no cause. \(others) HTTP command seems to be lost or doubled."]
        }
        // A test that does not retry also leaves commands behind, but it cannot double one.
        let mayHaveGivenUp =
            (lastFault == .workload || lastFault == .withhold) && !suspects.contains { $0.story.suspicion == .doubled }
        if workload.isTest, !workload.run.passed, let lastFault, suspects.isEmpty || mayHaveGivenUp {
            observations.append("The last fault before the test failed was `\(lastFault.rawValue)`.")
            if let advice = advice(aboutTestThatFailsAfter: lastFault) { advices.append(advice) }
        }
        let failedCommand = workload.run.passed ? "check" : workload.name
        if advices.isEmpty { advices = ["The output of the \(failedCommand) is below."] }
        var given: Set<String> = []
        advices.removeAll { !given.insert($0).inserted }
        return (observations.joined(separator: " "), advices.joined(separator: " "))
    }

    private static func advice(aboutTestThatFailsAfter fault: Fault) -> String? {
        switch fault {
        case .workload, .withhold:
            "If the test stopped at an error or a broken connection, make it retry each call, as a real caller must."
        case .lag: "One node was behind, so a local read may have returned an old value."
        case .away: "One node was silent. If a call took too long, give the client all nodes' URLs and a timeout."
        case .reads: "Reads failed for longer than the client retries. Do not take a failed read for a value."
        default: nil
        }
    }
}
