package import ArgumentParser
import CHoldfastPlatform
import Foundation
package import HoldfastEntities
import HoldfastGateway
import HoldfastLedger
package import HoldfastNode
import HoldfastOperations
package import ServiceLifecycle

/// A program with Holdfast's commands: `holdfast` itself, or an application's own.
package struct Program: Sendable {
    package var name: String
    /// The kinds that its nodes register at their start.
    package var kinds: [any Entity.Type]
    /// The handlers of its entities' effects.
    package var effects = EffectHandlers()
    package var readModels: (any ReadModelSet)?
    /// Services that run beside its node while that serves.
    package var services: @Sendable (Node) async throws -> [any Service] = { _ in [] }
    /// Its own HTTP operations.
    package var routes: [HTTPRoute] = []
    /// Additional commands.
    package var commands: [any ProgramCommand.Type] = []
    /// Changes the configuration from options and variables.
    package var configure: @Sendable (inout NodeConfiguration) -> Void = { _ in }
    /// The parser leaves hidden commands out of completions too, so none is hidden then.
    private var isPrintingCompletions = false

    package init(name: String, kinds: [any Entity.Type]) {
        self.name = name
        self.kinds = kinds
    }

    func allServices(of node: Node) async throws -> [any Service] {
        try await (readModels?.services(beside: node) ?? []) + services(node)
    }

    /// The program whose command is running. The parser creates commands by type, so they find it here.
    @TaskLocal package static var current = builtIn
    /// `holdfast` without the commands that the modules above this one add.
    package static let builtIn = Program(name: "holdfast", kinds: [Counter.self])

    var isBuiltIn: Bool { name == Self.builtIn.name }

    /// With the built-in ledgers, whose name a cluster may use for an application's kind.
    package var allKinds: [any Entity.Type] { kinds + (isBuiltIn ? [Ledger.self] : []) }

    /// This program's code for a kind of a cluster. An application's kind `ledger` is not the built-in one.
    /// - Parameter id: the command's entity. A command without one needs every shard, so any may be asked.
    func code(of kind: String, id: String?, in cluster: Cluster, timeout: Duration) async throws(Failure)
        -> (any Entity.Type)?
    {
        guard isBuiltIn, kind == Ledger.kind else { return kinds.first { $0.kind == kind } }
        return try await cluster.hasBuiltInLedgers(asking: id ?? "any", timeout: timeout) ? Ledger.self : nil
    }

    /// Runs the command that the arguments name, and ends the process with its exit code.
    package func main() async -> Never {
        // Writing to a closed pipe must fail instead of ending the process.
        signal(SIGPIPE, SIG_IGN)
        ProcessTraps.takeOver()
        // The default of macOS is 256, and each connection takes one file. On Linux, the operator sets the limit.
        if holdfast_is_macos() { holdfast_raise_open_files_limit(10_240) }
        let arguments = Array(CommandLine.arguments.dropFirst())
        var program = self
        program.isPrintingCompletions = arguments.contains { $0.hasPrefix("--generate-completion-script") }
        let status = await Self.$current.withValue(program) { await Invocation(arguments).run() }
        status.exit()
    }

    /// Properties of `NodeConfiguration`, and the options that set them.
    private static let options = [
        ("`advertisedAddress`", "--advertise"), ("`isInsecureAllowed`", "--insecure"),
        ("`tls`", "--tls-ca, --tls-certificate, --tls-key"),
    ]

    /// Replaces `holdfast` and properties in messages by this program's name and its options.
    func naming(_ text: String) -> String {
        var text = text
        if text.contains("`") {
            for (property, option) in Self.options { text = text.replacing(property, with: option) }
        }
        guard !isBuiltIn, text.contains("holdfast ") else { return text }
        for command in subcommands.compactMap({ $0.configuration.commandName }) {
            text = text.replacing("holdfast \(command)", with: "\(name) \(command)")
        }
        return text
    }

    /// All commands. Applications do not get those marked `builtInOnly`.
    private var subcommands: [any ParsableCommand.Type] {
        func builtInOnly(_ command: any ParsableCommand.Type) -> (any ParsableCommand.Type)? {
            isBuiltIn ? command : nil
        }
        let all: [(any ParsableCommand.Type)?] = [
            NodeCommand.self, builtInOnly(CounterCommand.self), builtInOnly(LedgerCommand.self), EntityGroup.self,
            EventsCommand.self,
            ConsumerCommand.self, OutboxCommand.self, EffectsCommand.self, TimersCommand.self, KindsCommand.self,
            CheckCommand.self, DoctorCommand.self, ClusterCommand.self, JournalCommand.self, ArchiveCommand.self,
            ProjectionCommand.self,
            ShellCommand.self, TokenCommand.self, builtInOnly(InitCommand.self), DevCommand.self, ClientCommand.self,
            BenchCommand.self, SimulateCommand.self, builtInOnly(DemoCommand.self),
            ManualCommand.self,
        ]
        return all.compactMap { $0 } + commands
    }

    /// Hides a command from the standard binary's `--help`, because it is of no use with the built-in kinds. It still
    /// runs, and the manual describes it.
    func forApplications(_ command: CommandConfiguration) -> CommandConfiguration {
        var command = command
        command.shouldDisplay = !isBuiltIn || isPrintingCompletions
        return command
    }

    /// The sections of `--help`. They list names, because modules above this one add commands.
    private static let tasks: KeyValuePairs<String, [String]> = [
        "Getting started": ["demo", "node", "manual"],
        "Data": ["counter", "ledger", "entity", "events", "shell"],
        "Background work": ["consumer", "projection", "outbox", "effects", "timers"],
        "Cluster administration": ["cluster", "kinds", "doctor", "check"],
        "Storage and backup": ["journal", "archive"],
        "Security": ["token", "certificates"],
        "Development": ["init", "dev", "client"],
        "Testing": ["crash-test", "simulate", "bench"],
    ]

    var configuration: CommandConfiguration {
        var ungrouped = subcommands.map { (name: $0.configuration.commandName, type: $0) }
        let groups = Self.tasks.map { task, names in
            let commands = names.compactMap { name in
                ungrouped.firstIndex { $0.name == name }.map { ungrouped.remove(at: $0).type }
            }
            return CommandGroup(name: task, subcommands: commands)
        }
        let exitCodes = CommandExit.allCases.map { "\($0.rawValue) \($0.meaning)" }.joined(separator: ", ")
        let kinds = kinds.map { $0.kind }.joined(separator: ", ")
        return CommandConfiguration(
            commandName: name,
            abstract: isBuiltIn ? "Durable, sharded, event-sourced entities." : "Run and operate nodes with \(kinds).",
            discussion: (isBuiltIn ? "\(Self.firstSteps)\n\n\(Self.otherCommands)\n\n" : "")
                + "Exit codes: \(exitCodes).",
            version: Self.version, subcommands: ungrouped.map { $0.type }, groupedSubcommands: groups)
    }

    private static let otherCommands =
        "`holdfast manual commands` also lists the commands for Swift applications with their own kinds."

    private static let version = "0.12.0-dev"

    private static let firstSteps = """
        Start a node, and talk to it:
          holdfast node --data data/1
          holdfast counter increment alice --by 10
          holdfast counter get alice
        To start several nodes as one cluster, see `holdfast node --help`.
        """
}

/// A program's own command. It is parsed and run like the others, with the same error messages.
package typealias ProgramCommand = AsyncParsableCommand

/// The root of the command line.
struct HoldfastCommand: AsyncParsableCommand {
    static var configuration: CommandConfiguration { Program.current.configuration }
}
