import ArgumentParser
import HoldfastJSON
import HoldfastOperations

struct ManualCommand: ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "manual",
        abstract: "Print a page of the reference in Markdown, or the rules for alerts.")

    @Argument(help: "The reference page to print.")
    var page: ReferencePage

    func run() throws { StandardOutput.line(try page.text()) }
}

/// The part of the parser's description of a command that the manual uses.
struct CommandHelp: Decodable {
    struct Dump: Decodable {
        var command: CommandHelp
    }

    struct Argument: Decodable {
        var kind: String
        var shouldDisplay: Bool
        var isRepeating: Bool
        var names: [Name]?
        var preferredName: Name?
        var valueName: String?
        var abstract: String?
    }

    struct Name: Decodable {
        var kind: String
        var name: String
    }

    var commandName: String
    var abstract: String?
    var arguments: [Argument]?
    var subcommands: [CommandHelp]?

    /// The subcommands without `help`, including those that the standard binary's `--help` leaves out.
    var visibleSubcommands: [CommandHelp] { subcommands?.filter { $0.commandName != "help" } ?? [] }

    /// Describes the running program.
    static func root() throws -> CommandHelp { try of(HoldfastCommand.self) }

    /// Describes a command and all below it. For the root that takes seconds in a debug build.
    static func of(_ command: any ParsableCommand.Type) throws -> CommandHelp {
        try JSON.decode(Dump.self, from: Array(command._dumpHelp().utf8)).command
    }
}
