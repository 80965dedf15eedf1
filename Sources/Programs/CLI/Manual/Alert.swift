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
                name: "HoldfastDown", severity: "critical", delay: "1m",
                expression: #"max by (\#(cluster)) (up{job=~".*holdfast.*"}) == 0 or absent(up{job=~".*holdfast.*"})"#,
                summary: "Prometheus can scrape no node",
                advice: "Start the nodes. If they run, check the token and CA of the scrape job, whose name must "
                    + "contain `holdfast`."),
            Alert(
                name: "HoldfastRequestsFailing", severity: "critical", delay: "5m",
                expression: #"sum by (\#(cluster)) (rate(holdfast_requests_failed_total{outcome!="invalid"}[2m])) > 0"#,
                summary: "requests keep failing",
                advice: "Run `holdfast cluster status`. If it shows no problem, look for overload in the metrics."),
            Alert(
                name: "HoldfastCertificateLastDays", severity: "critical", delay: "1m",
                expression: "holdfast_tls_certificate_expiry_timestamp_seconds - time() < 2 * 86400",
                summary: "a node's certificate expires within two days",
                advice: ProblemType.certificateExpiring.advice),
            Alert(
                name: "HoldfastDiskFilling", severity: "warning", delay: "30m",
                expression: "predict_linear(holdfast_disk_free_bytes[6h], 86400) < 0",
                summary: "at this rate a disk is full within a day", advice: ProblemType.diskLow.advice),
            Alert(
                name: "HoldfastRulesMismatch", severity: "warning", delay: "30m", expression: mismatch,
                summary: "these rules are for another version than a node runs, and may miss problems",
                advice: "Finish the upgrade, and load the rules that `holdfast manual alert-rules` prints."),
        ]

    /// Nodes whose types of problem are not exactly those of this program. Every release has `holdfast_replicas`.
    private static var mismatch: String {
        let (names, count) = (ProblemType.allCases.map(\.rawValue), "count without (problem)")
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
    /// Every node reports all problems, so one alert stands for them, and any one node is enough to raise it.
    private init(_ type: ProblemType) {
        func series(_ type: ProblemType) -> String {
            #"holdfast_problem_start_time_seconds{problem="\#(type.rawValue)"}"#
        }
        var expression = "min by (\(Self.cluster), nodes, subject) (\(series(type)))"
        if type == .nodeUnreachable { expression += " unless on (\(Self.cluster)) \(series(.noMajority))" }
        self.init(
            name: "Holdfast" + type.rawValue.split(separator: "-").map(\.capitalized).joined(), problem: type,
            severity: type.isCritical ? "critical" : "warning",
            // Restarts and rollouts should raise no alert.
            delay: type.isCritical ? "15s" : type == .versionsDiffer ? "30m" : "2m", expression: expression,
            summary: type.summary, advice: type.advice)
    }
}
