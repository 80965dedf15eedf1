import ArgumentParser
import Foundation
import HoldfastGateway
import HoldfastNode
import HoldfastOperations
import HoldfastProtocol
import HoldfastTestSwitches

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
            "## Switches for tests",
            """
            `crash-test` and Holdfast's own tests set these environment variables. Never set them on a node with \
            real data. A node logs a warning at startup if one is set, and `doctor` reports it. An empty value or \
            `0` turns a switch off.
            """,
            list(TestSwitch.allCases.map { (code($0.rawValue), "This switch \($0.effect).") }),
        ]
    }

    private static func ofCommands(_ root: CommandHelp) -> [String] {
        let settings = Set(Setting.all.map(\.option))
        var shared: [String: CommandHelp.Argument] = [:]
        func paragraphs(_ command: CommandHelp, _ path: String, level: String) -> [String] {
            let own = command.visibleArguments.filter { argument in
                guard let name = argument.preferredName?.name else { return true }
                if Self.shared.contains(name) { shared[name] = argument }
                return !Self.shared.contains(name) && !(path.hasPrefix("node") && settings.contains(name))
            }
            let below = command.visibleSubcommands.flatMap { paragraphs($0, path + " " + $0.commandName, level: "###") }
            var parts = ["\(level) \(code(path))", command.abstract ?? ""]
            if below.isEmpty || !own.isEmpty {
                let needed = own.filter { $0.preferredName == nil || !$0.isOptional }
                let words = needed.map { $0.isOptional ? "[\($0.usage)]" : $0.usage }
                parts.append("Usage: " + code(([path] + words + ["[options]"]).joined(separator: " ")))
                parts.append(list(own.map { (code($0.usage), $0.explanation) }))
            }
            for paragraph in (command.discussion ?? "").components(separatedBy: "\n\n") {
                // Examples and tables are laid out for a terminal.
                let isLaidOut = paragraph.contains("\n") || paragraph.hasPrefix(" ")
                parts.append(isLaidOut ? "```text\n\(paragraph)\n```" : paragraph)
            }
            return parts.filter { !$0.isEmpty } + below
        }
        let commands = root.visibleSubcommands.flatMap { paragraphs($0, $0.commandName, level: "##") }
        return [
            "# Commands",
            """
            This page describes every command of `\(root.commandName)` and its options. `\(root.commandName) \
            COMMAND --help` prints the same information. `node` and `node repair` also take [each \
            setting](settings.md) as an option. The [exit codes](errors.md#exit-codes) are the same for all \
            commands. The [glossary](../concepts/glossary.md) defines terms such as kind, shard and journal.
            """,
            "## Common options",
            "Every command except `manual` takes `--json`. Commands that connect to a cluster take all of these options:",
            list(Self.shared.compactMap { shared[$0] }.map { (code($0.usage), $0.explanation) }),
        ] + commands
    }

    /// Options that are listed once for all commands.
    private static let shared = ["connect", "timeout", "tls-ca", "tls-certificate", "tls-key", "json"]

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
            This runbook explains each Prometheus alert in `deploy/monitoring`, and what to do when it fires. Most \
            alerts correspond to a *problem*, which is a condition that the cluster detects itself. `holdfast \
            cluster status` lists the current problems, each with a message that gives the details. The \
            [glossary](../concepts/glossary.md) defines the other terms.
            """
        func paragraphs(_ alert: Alert) -> [String] {
            let cause = alert.problem.map { "the problem \(code($0.rawValue))" } ?? "this condition"
            let summary = alert.summary.prefix(1).uppercased() + String(alert.summary.dropFirst())
            return [
                "### \(alert.name)", "\(summary). The alert fires when \(cause) has lasted for \(alert.delay).",
                alert.advice,
            ]
        }
        let alerts = Dictionary(grouping: Alert.all, by: \.severity).sorted { $0.key < $1.key }.flatMap {
            ["## \($0.key.capitalized)"] + $0.value.flatMap(paragraphs)
        }
        return ["# Alerts", introduction] + alerts
    }
}

extension CommandHelp.Argument {
    /// `--limit <n>`
    fileprivate var usage: String {
        let option = preferredName.map { ["--" + $0.name] } ?? []
        return (option + (kind == "flag" ? [] : ["<\(valueName ?? "")>"])).joined(separator: " ")
    }

    fileprivate var explanation: String {
        var sentences = [abstract, discussion].compactMap { $0?.replacing("\n", with: " ") }
        if kind != "flag" {
            if let allValues, !allValues.isEmpty {
                sentences.append("Values: `\(allValues.joined(separator: "`, `"))`.")
            }
            if let defaultValue, !defaultValue.isEmpty { sentences.append("The default is `\(defaultValue)`.") }
        }
        return sentences.filter { !$0.isEmpty }.joined(separator: " ")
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
