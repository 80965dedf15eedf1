import HoldfastNode

/// What the crash test knows about the cause of a failed run. It blames a command only if the journals prove it.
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
                "Your commands run in /bin/sh, and must take the cluster's addresses from "
                + "HOLDFAST_URLS or HOLDFAST_CONNECT."
        } else if workload.isServerSilent {
            observation = "The server has sent no request to the test's cluster."
            advice =
                "It must take the cluster's addresses from HOLDFAST_URLS or HOLDFAST_CONNECT, and the test must call "
                + "it. Check that no file, such as .env, overrides those variables. Its output is in server.log."
        } else if failure.part == "coverage", workload.rejected.allSatisfy(\.isRoutine) {
            observation = "The run has tested too little: \(failure.reason)."
            advice = "Your commands have passed, but that proves little."
        } else if let doubled = workload.unanswered?.doubled, let first = doubled.first {
            observation = Self.observation(about: doubled, first: first)
            advice =
                "If they were one call, send its ID as the key, with nothing generated. If not, see the roles."
        } else {
            observation = "The journals prove no cause."
            advice = "See what each role did after its faults."
        }
    }

    private static func observation(about doubled: [UnansweredCommands.Entry], first: UnansweredCommands.Entry)
        -> String
    {
        var named: Set<Role> = []
        let roles = doubled.map { Role(of: $0.proxied) }.filter { named.insert($0).inserted }
        let others = roles.count > rolesMax ? " and \(counted(roles.count - rolesMax, "more role"))" : ""
        let key = first.next == .committedWithoutKey ? "without a key" : "with a generated key"
        return "Doubled: \(roles.prefix(rolesMax).map(\.text).joined(separator: ", "))\(others). "
            + "A command lost its response \(CommandStory.time(of: first.fault)), and a like one followed \(key). "
            + "The journals show that both changed the balance."
    }

    private static let rolesMax = 4
}
