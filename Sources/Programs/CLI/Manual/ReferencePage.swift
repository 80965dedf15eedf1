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
        var common: [String: CommandHelp.Argument] = [:]
        // For each line about an argument, the first command that has it.
        var described: [String: String] = [:]
        func paragraphs(_ command: CommandHelp, _ path: String, level: String) -> [String] {
            let own = command.visibleArguments.filter { argument in
                guard let name = argument.preferredName?.name else { return true }
                if commonOptions.contains(name) { common[name] = argument }
                return !commonOptions.contains(name) && !(path.hasPrefix("node") && settings.contains(name))
            }
            let needed = own.filter { $0.preferredName == nil || !$0.isOptional }
                .map { $0.isOptional ? "[\($0.usage)]" : $0.usage }
            let usage = needed.isEmpty ? "" : " Usage: " + code(([path] + needed).joined(separator: " "))
            let new = own.filter { described[$0.line] == nil }
            let repeated = own.compactMap { argument -> (command: String, option: String)? in
                guard let first = described[argument.line], let name = argument.preferredName?.name else { return nil }
                return (first, code("--" + name))
            }
            let references = Dictionary(grouping: repeated, by: \.command).sorted { $0.key < $1.key }.map {
                let options = $0.value.map(\.option).joined(separator: ", ")
                return "- \(options): See \(link(code($0.key), toHeading: $0.key))."
            }
            for argument in new { described[argument.line] = path }
            // Examples and tables are laid out for a terminal. The rest of the discussion is left to --help.
            let examples = (command.discussion ?? "").components(separatedBy: "\n\n")
                .filter { $0.contains("\n") || $0.hasPrefix(" ") }.map { "```text\n\($0)\n```" }
            let parts = [
                "\(level) \(code(path))", (command.abstract ?? "") + usage,
                (new.map(\.line) + references).joined(separator: "\n"),
            ]
            let below = command.visibleSubcommands.flatMap { paragraphs($0, path + " " + $0.commandName, level: "###") }
            return parts.filter { !$0.isEmpty } + examples + below
        }
        let commands = root.visibleSubcommands.flatMap { paragraphs($0, $0.commandName, level: "##") }
        return [
            "# Commands",
            """
            This page lists every command of `\(root.commandName)`, and describes each option under the first \
            command that takes it. **`\(root.commandName) COMMAND --help` also explains a command's output, \
            effects and risks.** `node` and `node repair` take [each setting](settings.md) as an option. The [exit \
            codes](errors.md#exit-codes) are the same for all commands.
            """,
            "## Common options",
            "Every command except `manual` takes `--json`. Commands that connect to a cluster take all of these options:",
            commonOptions.compactMap { common[$0]?.line }.joined(separator: "\n"),
        ] + commands
    }

    /// Options that are listed once for all commands.
    private static let commonOptions = ["connect", "timeout", "tls-ca", "tls-certificate", "tls-key", "json"]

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

extension CommandHelp.Argument {
    /// `--limit <n>`
    fileprivate var usage: String {
        let option = preferredName.map { ["--" + $0.name] } ?? []
        return (option + (kind == "flag" ? [] : ["<\(valueName ?? "")>"])).joined(separator: " ")
    }

    /// The argument's item in a list.
    fileprivate var line: String {
        var sentences = [abstract, discussion].compactMap { $0?.replacing("\n", with: " ") }
        if kind != "flag" {
            if let allValues, !allValues.isEmpty {
                sentences.append("Values: `\(allValues.joined(separator: "`, `"))`.")
            }
            if let defaultValue, !defaultValue.isEmpty { sentences.append("Default: `\(defaultValue)`.") }
        }
        return "- `\(usage)`: " + sentences.filter { !$0.isEmpty }.joined(separator: " ")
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
