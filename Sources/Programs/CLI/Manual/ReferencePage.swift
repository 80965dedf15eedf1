import ArgumentParser
import Foundation
import HoldfastGateway
import HoldfastNode
import HoldfastOperations
import HoldfastProtocol

/// The pages of `docs/reference`, each printed from the list that the program uses. `ReferenceTests` compares
/// them with the files.
enum ReferencePage: String, CaseIterable, ExpressibleByArgument {
    case settings, commands, errors, metrics, http, alerts
    /// `deploy/monitoring/alerts.yml`
    case alertRules = "alert-rules"

    /// In Markdown; the rules in YAML.
    func text() throws -> String {
        let parts =
            switch self {
            case .settings: Self.ofSettings
            case .commands: Self.ofCommands(try .root())
            case .errors: Self.ofErrors
            case .metrics: Self.ofMetrics
            case .http: HTTPReference.paragraphs
            case .alerts: Self.ofAlerts
            case .alertRules: [Alert.ruleFile]
            }
        return parts.joined(separator: "\n\n")
    }

    private static func list(_ items: [(term: String, text: String)]) -> String {
        items.map { "- \($0.term): \($0.text)" }.joined(separator: "\n")
    }

    /// Groups items under what they have in common, so that it is printed once.
    private static func sections<Item>(
        _ items: [Item], heading: (Item) -> String, entry: (Item) -> (term: String, text: String)
    ) -> [String] {
        Dictionary(grouping: items, by: heading).sorted { $0.key < $1.key }.flatMap {
            ["## \($0.key)", list($0.value.map(entry))]
        }
    }

    private static func code(_ text: String) -> String { "`\(text)`" }

    private static func link(_ text: String, toHeading heading: String) -> String {
        "[\(text)](#\(heading.lowercased().replacing(" ", with: "-")))"
    }

    // MARK: Pages

    private static var ofSettings: [String] {
        [
            "# Settings of a node",
            "## Options, environment variables and the configuration file",
            """
            You can give each setting as a command-line option (`--log-level`), as an environment variable \
            (`HOLDFAST_LOG_LEVEL`), or as a key in a configuration file (`log-level`). Options override variables, \
            and variables override the file. The file is JSON or YAML, and you name it with `--config`. `node \
            --print-config` shows each value and where it came from. If a setting is a list, such as `seeds`, \
            repeat its singular option (`--seed`) for each item. In an environment variable, commas separate the \
            items. In the file, you can write any setting that has several items, including `kinds`, either as a list \
            or as one string with commas.
            """,
            list(
                Setting.all.map {
                    ("`\($0.key)` (\($0.values)\($0.defaultText.map { "; default " + $0 } ?? ""))", $0.about)
                }),
            "## Other variables",
            list(Setting.otherVariables.map { (code($0.0), $0.1) }),
        ]
    }

    private static func ofCommands(_ root: CommandHelp) -> [String] {
        let introduction = """
            `\(root.commandName) COMMAND --help` explains a command's options, output, effects and risks. `node` \
            takes [each setting](settings.md) as an option. Every command except `manual` takes `--json`, and all \
            have the same [exit codes](errors.md#exit-codes).
            """
        let commands = root.visibleSubcommands.map { command in
            let names = command.visibleSubcommands.map { code($0.commandName) }.joined(separator: ", ")
            return (
                code(command.commandName), (command.abstract ?? "") + (names.isEmpty ? "" : " Subcommands: \(names).")
            )
        }
        return ["# Commands", introduction, list(commands)]
    }

    private static var ofErrors: [String] {
        let introduction = """
            Every error has a stable code. You find it in `error.code` in HTTP responses and `--json` output, and \
            in `Failure.code` in Swift. **A failed request has changed nothing, unless the error's description \
            says otherwise.** The errors below are grouped by their HTTP status and by the exit code of the \
            command line.
            """
        let errors = sections(ErrorCode.all) { error in
            let exit = error.exits.first.map { "exit code \($0)" }
            return [error.status.map { "HTTP \($0)" } ?? "No HTTP status", exit].compactMap { $0 }.joined(
                separator: ", ")
        } entry: { error in
            let exits = error.exits.dropFirst().map { "\($0)" }.joined(separator: ", ")
            return (
                error.names.map(code).joined(separator: ", ") + (exits.isEmpty ? "" : " (can also exit with \(exits))"),
                error.meaning
            )
        }
        let exits = list(CommandExit.allCases.map { ("\($0.rawValue)", $0.meaning) })
        return ["# Errors", introduction, "## Exit codes", exits] + errors
    }

    private static var ofMetrics: [String] {
        let introduction = """
            `GET /metrics` responds in Prometheus' text format. Counters begin at 0 when the node starts. If your \
            application records metrics with swift-metrics, they appear after the node's own. [Alerts](alerts.md) \
            describes the conditions that need an operator.
            """
        let metrics = sections(Metric.all) {
            "\($0.type.rawValue.capitalized)s"
        } entry: { metric in
            let labels = metric.labels.isEmpty ? "" : "{\(metric.labels.joined(separator: ","))}"
            let alert = metric.concern.isEmpty ? "" : " \(metric.concern)"
            return (code(metric.name + labels), metric.meaning + alert)
        }
        return ["# Metrics", introduction] + metrics
    }

    private static var ofAlerts: [String] {
        let introduction = """
            This runbook says what to do when a Prometheus alert from `deploy/monitoring` fires. Most alerts \
            correspond to a *problem*, which is a condition that the cluster detects itself. Their descriptions \
            begin with the problem's name. `holdfast cluster status` lists the current problems with their details.
            """
        // For each advice, the first alert that gives it.
        var advised: [String: String] = [:]
        var parts = ["# Alerts", introduction]
        for (severity, alerts) in Dictionary(grouping: Alert.all, by: \.severity).sorted(by: { $0.key < $1.key }) {
            let usualDelay = alerts[0].delay
            parts += [
                "## \(severity.capitalized)",
                "These alerts fire when their condition has lasted for \(usualDelay), unless another time is given.",
            ]
            for alert in alerts {
                let problem = alert.problem.map { code($0.rawValue) + ": " } ?? ""
                let summary = alert.summary.prefix(1).uppercased() + String(alert.summary.dropFirst())
                let delay = alert.delay == usualDelay ? "" : " The alert fires after \(alert.delay)."
                let reference = advised[alert.advice].map { "Follow the advice for \(link($0, toHeading: $0))." }
                parts += ["### \(alert.name)", "\(problem)\(summary).\(delay)", reference ?? alert.advice]
                if reference == nil { advised[alert.advice] = alert.name }
            }
        }
        return parts
    }
}

extension Setting {
    /// What it can be: `1–4096 entries`.
    fileprivate var values: String {
        switch type {
        case .text, .names: valueName
        case .flag: "true, false"
        case .list: "\(valueName), …"
        case .number(let range): "\(range.lowerBound)–\(range.upperBound)" + (valueName == "n" ? "" : " \(valueName)")
        case .word(let words): words.joined(separator: ", ")
        }
    }
}
