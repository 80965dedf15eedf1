import ArgumentParser
import Foundation
import HoldfastJSON
import HoldfastOperations

struct ManualCommand: ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "manual",
        abstract: "Print the manual page, or a page of the reference.",
        discussion: """
            The man page is in mdoc(7) format, and has the same text as --help. `holdfast manual | man -l -` shows \
            it, and `holdfast manual > /usr/local/share/man/man1/holdfast.1` installs it. Pages of the reference \
            are in Markdown.
            """)

    @Argument(help: "The reference page to print. Omit it to print the man page.")
    var page: ReferencePage?

    func run() throws {
        if let page { return StandardOutput.line(try page.text()) }
        let formatter = DateFormatter()
        formatter.locale = Locale(identifier: "en_US_POSIX")
        formatter.dateFormat = "MMMM d, yyyy"
        for line in ManualPage(root: try .root(), date: formatter.string(from: Date())).lines {
            StandardOutput.line(line)
        }
    }
}

/// The part of the parser's description of a command that the manual uses.
struct CommandHelp: Decodable {
    struct Dump: Decodable {
        var command: CommandHelp
    }

    struct Argument: Decodable {
        var kind: String
        var shouldDisplay: Bool
        var isOptional: Bool
        var isRepeating: Bool
        var names: [Name]?
        var preferredName: Name?
        var valueName: String?
        var abstract: String?
        var discussion: String?
        var defaultValue: String?
        var allValues: [String]?
    }

    struct Name: Decodable {
        var kind: String
        var name: String
    }

    var commandName: String
    var abstract: String?
    var discussion: String?
    var arguments: [Argument]?
    var subcommands: [CommandHelp]?

    /// The subcommands without `help`, including those that the standard binary's `--help` leaves out.
    var visibleSubcommands: [CommandHelp] { subcommands?.filter { $0.commandName != "help" } ?? [] }

    /// The arguments that `--help` lists, without those that every command has.
    var visibleArguments: [Argument] {
        arguments?.filter { $0.shouldDisplay && !["help", "version"].contains($0.preferredName?.name) } ?? []
    }

    /// Describes the running program.
    static func root() throws -> CommandHelp { try of(HoldfastCommand.self) }

    /// Describes a command and all below it. For the root that takes seconds in a debug build.
    static func of(_ command: any ParsableCommand.Type) throws -> CommandHelp {
        try JSON.decode(Dump.self, from: Array(command._dumpHelp().utf8)).command
    }
}

/// Generates a manual page in mdoc(7) from the parser's description of the commands.
struct ManualPage {
    let root: CommandHelp
    let date: String

    var lines: [String] {
        var lines = [
            ".Dd \(date)", ".Dt \(root.commandName.uppercased()) 1", ".Os", ".Sh NAME", ".Nm \(root.commandName)",
        ]
        lines.append(".Nd " + Self.escaped(Self.withoutFullStop(root.abstract ?? "")))
        lines += [".Sh SYNOPSIS", ".Nm", ".Ar command", ".Op Ar options"]
        lines += [".Sh DESCRIPTION"] + Self.text(Self.examples(root.discussion ?? ""))
        lines += [".Sh COMMANDS"]
        for command in root.visibleSubcommands { lines += section(command, path: []) }
        lines += Self.ending
        return lines
    }

    /// A command with its options, followed by its subcommands.
    private func section(_ command: CommandHelp, path: [String]) -> [String] {
        let path = path + [command.commandName]
        let (below, own) = (command.visibleSubcommands, command.visibleArguments)
        var lines: [String] = []
        // A command that only groups others gets no text of its own.
        if below.isEmpty || !own.isEmpty {
            lines.append(".Ss \(root.commandName) " + path.joined(separator: " "))
            lines += Self.text(command.abstract ?? "")
            if let discussion = command.discussion { lines += [".Pp"] + Self.text(discussion) }
            if !own.isEmpty {
                lines.append(".Bl -tag -width Ds")
                for argument in own { lines += Self.item(argument) }
                lines.append(".El")
            }
        }
        for command in below { lines += section(command, path: path) }
        return lines
    }

    private static func item(_ argument: CommandHelp.Argument) -> [String] {
        var line: String
        let value = escaped(argument.valueName ?? "")
        switch argument.kind {
        case "positional": line = ".It Ar \(value)"
        default:
            let names = (argument.names ?? []).map { $0.kind == "long" ? "Fl \\-\($0.name)" : "Fl \($0.name)" }
            line = ".It " + names.joined(separator: " , ")
            if argument.kind == "option" { line += " Ar \(value)" }
        }
        var lines = [line] + text([argument.abstract, argument.discussion].compactMap { $0 }.joined(separator: " "))
        if let values = argument.allValues, !values.isEmpty {
            lines += text("One of " + values.joined(separator: ", ") + ".")
        }
        if let value = argument.defaultValue, argument.kind != "flag" { lines += text("Default: \(value).") }
        return lines
    }

    private static var ending: [String] {
        var lines = [".Sh ENVIRONMENT", ".Bl -tag -width Ds"]
        for (variable, about) in Setting.otherVariables { lines += [".It Ev \(variable)"] + text(about) }
        lines += [
            ".El", ".Sh FILES", ".Bl -tag -width Ds", ".It Pa DIR/journal.db",
            "A node's journal, a database of SQLite: see docs/reference/journal-format.md.", ".El",
            ".Sh EXIT STATUS", ".Bl -tag -width Ds",
        ]
        for exit in CommandExit.allCases { lines += [".It \(exit.rawValue)"] + text(exit.meaning) }
        return lines + [".El", ".Sh SEE ALSO", ".Xr sqlite3 1"]
    }

    // MARK: Text

    private static func withoutFullStop(_ text: String) -> String {
        text.hasSuffix(".") ? String(text.dropLast()) : text
    }

    /// Puts each sentence on its own line, turns blank lines into paragraphs, and keeps indented lines as they are.
    private static func text(_ text: String) -> [String] {
        var lines: [String] = []
        var isLiteral = false
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            let isIndented = line.hasPrefix("  ")
            if isIndented != isLiteral {
                // A display already starts a paragraph.
                if isIndented, lines.last == ".Pp" { lines.removeLast() }
                lines.append(isIndented ? ".Bd -literal -offset indent" : ".Ed")
                isLiteral = isIndented
            }
            let trimmed = String(line.drop { $0 == " " })
            if trimmed.isEmpty {
                if !lines.isEmpty, lines.last != ".Pp", lines.last != ".Ed" { lines.append(".Pp") }
            } else if isIndented {
                lines.append(escaped(trimmed))
            } else {
                // mdoc expects every sentence on a new line.
                lines += sentences(trimmed).map(escaped)
            }
        }
        if isLiteral { lines.append(".Ed") }
        if lines.last == ".Pp" { lines.removeLast() }
        return lines
    }

    private static func sentences(_ text: String) -> [String] {
        var sentences: [String] = []
        var sentence = ""
        var previous: Character = " "
        for character in text {
            if character == " ", previous == "." || previous == "?", sentence.count > 3 {
                sentences.append(sentence)
                sentence = ""
            } else {
                sentence.append(character)
            }
            previous = character
        }
        if !sentence.isEmpty { sentences.append(sentence) }
        return sentences
    }

    /// Leaves out the exit codes, which have their own section.
    private static func examples(_ discussion: String) -> String {
        discussion.components(separatedBy: "Exit codes:").first ?? discussion
    }

    private static func escaped(_ text: String) -> String {
        let escaped = text.replacing("\\", with: "\\e").replacing("`", with: "\\(ga").replacing("…", with: "...")
            .replacing("·", with: "-").replacing("“", with: "\\(lq").replacing("”", with: "\\(rq").replacing(
                "’", with: "'")
        return escaped.hasPrefix(".") || escaped.hasPrefix("'") ? "\\&" + escaped : escaped
    }
}
