import Foundation
import HoldfastProtocol

/// An alert rule for Prometheus, with its line of the runbook.
struct Alert {
    var name: String
    var problem: ProblemType?
    var severity: String
    /// How long the expression must be true, in Prometheus' notation.
    var delay: String
    var expression: String
    var summary: String
    var advice: String

    /// The labels that the nodes of one cluster share.
    private static let cluster = "job, namespace"

    /// One for each type of problem, and some that need a history or an outside view.
    static let all: [Alert] =
        ProblemType.allCases.map(Alert.init) + [
            Alert(
                name: "HoldfastDown", severity: "critical", delay: "1m", expression: down,
                summary: "Prometheus cannot scrape any node",
                advice: """
                    Start the nodes. If they are already running, check the token and CA certificate of the \
                    Prometheus scrape job. The job's name must contain `holdfast`. If you have shut the cluster \
                    down permanently, silence this alert for a day.
                    """),
            Alert(
                name: "HoldfastRequestsFailing", severity: "critical", delay: "5m",
                expression: #"sum by (\#(cluster)) (rate(holdfast_requests_failed_total{outcome!="invalid"}[2m])) > 0"#,
                summary: "requests keep failing",
                advice: """
                    Run `holdfast cluster status`. If it shows no problem, check the metric \
                    `holdfast_requests_refused_overload_total` for overload.
                    """),
            Alert(
                name: "HoldfastCertificateLastDays", severity: "critical", delay: "1m",
                expression: "holdfast_tls_certificate_expiry_timestamp_seconds - time() < 2 * 86400",
                summary: "a certificate in a node's chain expires within two days",
                advice: ProblemType.certificateExpiring.advice),
            Alert(
                name: "HoldfastArchiveLongBehind", severity: "critical", delay: "5m", expression: archiveLongBehind,
                summary: "a restore from the archive would lose more than an hour of data, or is not possible at all",
                advice:
                    """
                    Run `holdfast cluster status` to see what is wrong with the archive, and fix it. Until the \
                    archive has caught up, take regular backups with `holdfast cluster backup --to DIRECTORY`.
                    """),
            Alert(
                name: "HoldfastDiskFilling", severity: "warning", delay: "30m",
                expression: "predict_linear(holdfast_disk_free_bytes[6h], 86400) < 0 and holdfast_disk_free_bytes",
                summary: "a disk will be full within a day if it keeps filling at the current rate",
                advice: ProblemType.diskLow.advice),
            Alert(
                name: "HoldfastNodeNotScraped", severity: "warning", delay: "2m", expression: notScraped,
                summary:
                    "Prometheus cannot scrape a running node, so that node's disk and certificate are not monitored",
                advice: "Read the target's error in Prometheus. Check the node's HTTP port, tokens and certificate."),
            Alert(
                name: "HoldfastNodeFlapping", severity: "warning", delay: "15s", expression: flapping,
                summary: "a node has restarted three times, or was unreachable four times, within 30 minutes",
                advice: """
                    Read the node's log, and check its memory and network. Do not stop any other node until this \
                    one is stable.
                    """),
            Alert(
                name: "HoldfastRulesMismatch", severity: "warning", delay: "30m", expression: mismatch,
                summary: """
                    a node runs a different version of Holdfast than these alert rules were written for, so the \
                    rules may miss problems
                    """,
                advice: "Finish the upgrade, and load the rules that `holdfast manual alert-rules` prints."),
        ]

    /// A job is a cluster's if it had nodes within a day. One that had none is judged by its name, unless it has answered
    /// as another program, such as `holdfast-worker`.
    private static var down: String {
        let named = #"up{job=~".*holdfast.*"}"#
        let seen = "last_over_time(holdfast_replicas[1d])"
        return "(group by (\(cluster)) (\(seen)) unless on (\(cluster)) up == 1)"
            + " or (max by (\(cluster)) (max_over_time(\(named)[1d])) == 0 and on (\(cluster)) \(named))"
            + " or (absent(\(named)) unless on () \(seen))"
    }

    /// Only the coordinator has the metric, so its last value bridges an election. An archive that could never be begun
    /// has only the problem.
    private static var archiveLongBehind: String {
        let restorable = "max by (\(cluster)) (last_over_time(holdfast_archive_restorable_time_seconds[2m]))"
        return "time() - \(restorable) > 3600 or time() - min by (\(cluster)) (\(starts(of: .archiveBehind))) > 3600"
    }

    /// A node that is down is not connected either, and has an alert of its own.
    private static var notScraped: String {
        "up == 0 and on (\(cluster)) "
            + "max by (\(cluster)) (holdfast_peers_connected) >= count by (\(cluster)) (holdfast_peers_connected)"
    }

    /// Each outage may be too short for `HoldfastNodeUnreachable`. This counts their beginnings, as the start time
    /// of one outage changes with the nodes that report it. A node that restarts is also unreachable, which needs no
    /// second alert.
    private static var flapping: String {
        let begins = "\(starts(of: .nodeUnreachable)) unless \(starts(of: .nodeUnreachable, modifier: " offset 15s"))"
        return "changes(holdfast_starts_total[30m]) >= 3 or on (\(cluster)) count_over_time((\(begins))[30m:15s]) >= 4"
    }

    /// Nodes whose types of problem are not exactly those of this program. Every release has `holdfast_replicas`.
    private static var mismatch: String {
        let names = ProblemType.allCases.map(\.rawValue)
        let count = "count without (problem)"
        return "holdfast_replicas unless (\(count) (holdfast_problems) == \(names.count) and "
            + #"\#(count) (holdfast_problems{problem=~"\#(names.joined(separator: "|"))"}) == \#(names.count))"#
    }

    static var ruleFile: String {
        func quoted(_ text: String) -> String { "'\(text.replacing("'", with: "''"))'" }
        let rules = all.map { alert in
            """
                  - alert: \(alert.name)
                    expr: \(quoted(alert.expression))
                    for: \(alert.delay)
                    labels: {severity: \(alert.severity)}
                    annotations:
                      summary: \(quoted(alert.summary))
                      runbook: \(quoted(Program.current.naming(alert.advice)))
            """
        }
        let head = ["# Printed by `holdfast manual alert-rules`.", "groups:", "  - name: holdfast", "    rules:"]
        return (head + rules).joined(separator: "\n")
    }
}

extension Alert {
    /// One series for each problem of a type, however many nodes report it. What a node says about the reach of others
    /// counts only if it has a coordinator, or if no node has: otherwise it is cut off itself.
    private static func starts(of type: ProblemType, modifier: String = "") -> String {
        var series = #"holdfast_problem_start_time_seconds{problem="\#(type.rawValue)"}\#(modifier)"#
        if type.dependsOnReach {
            let connected = "holdfast_coordinator\(modifier) > 0"
            series =
                "(\(series) and on (\(cluster), instance) \(connected)) or (\(series) unless on (\(cluster)) \(connected))"
        }
        return "min by (\(cluster), nodes, subject) (\(series))"
    }

    private init(_ type: ProblemType) {
        var expression = Self.starts(of: type)
        if type == .nodeUnreachable { expression += " unless on (\(Self.cluster)) \(Self.starts(of: .noMajority))" }
        self.init(
            name: "Holdfast" + type.rawValue.split(separator: "-").map(\.capitalized).joined(), problem: type,
            severity: type.isCritical ? "critical" : "warning",
            // Restarts and rollouts should raise no alert.
            delay: type.isCritical ? "15s" : type == .versionsDiffer ? "30m" : "2m", expression: expression,
            summary: type.summary, advice: type.advice)
    }
}
