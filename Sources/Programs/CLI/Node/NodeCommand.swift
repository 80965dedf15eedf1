import ArgumentParser
import Foundation
import HoldfastDirectory
import HoldfastEntities
import HoldfastGateway
import HoldfastNode
import HoldfastOperations
import HoldfastProtocol
import Logging

struct NodeCommand: AsyncParsableCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "node",
            abstract: Program.current.isBuiltIn
                ? "Run a node that serves counters and ledgers."
                : "Run a node with the entities of this program.",
            discussion: """
                A single node needs only --data. For several nodes, give each its own name, and give all of them \
                --found and the same seeds. The first of three is started like this:

                  \(Program.current.name) node --data data/1 --name node1 --listen 127.0.0.1:7400 \\
                    --found --seed 127.0.0.1:7400 --seed 127.0.0.1:7401 --seed 127.0.0.1:7402

                The first seed creates the cluster once all seeds are running without data, and the others join it. \
                A node that already has data rejoins its cluster. Without seeds, a node that has lost its data \
                creates a second cluster.

                Options override environment variables (HOLDFAST_LISTEN for --listen), which override the \
                configuration file. --print-config shows the result.

                Prints `ready` on standard output once the node serves requests, and logs to standard error. On \
                SIGTERM or SIGINT the node transfers the leadership of its shards, flushes its journal, and exits \
                with 0. A second signal stops it immediately.
                """,
            subcommands: [NodeRepair.self])
    }

    @OptionGroup var options: NodeOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let resolved = try options.resolve()
        let settings = resolved.settings
        if options.printConfig {
            await resolved.print(output)
            return try settings.check()
        }
        try settings.check()
        StandardError.writeInBackground()
        let program = Program.current
        let logger = Logger(label: program.name) { _ in
            var handler = LineLogHandler(program: program)
            handler.logLevel = settings.logLevel ?? .info
            return handler
        }
        for unknown in resolved.unknownVariables {
            logger.warning(
                "ignoring an unknown variable",
                metadata: ["variable": "\(unknown.variable)", "nearest": "\(unknown.nearest)"])
        }
        let configuration = try settings.configuration(logger: logger)
        let httpPort = try settings.gatewayConfiguration(beside: configuration).map {
            (configuration) throws(NodeError) in try GatewayPort(configuration)
        }
        try await checkShards(settings)
        let heals = settings.heal ?? false
        let run = NodeRun(
            configuration: configuration, httpPort: httpPort, kinds: try settings.chosenKinds(),
            optionalKinds: await settings.applicableOptionalKinds(), shards: settings.shards,
            isJSON: output.json,
            services: { try await program.allServices(of: $0) + (heals ? [Healing(node: $0, logger: logger)] : []) }
        )
        try await configuration.completingAdvice { try await run.run() }
    }

    /// Reports a wrong number of shards before the node joins. If the node is a member already, or no seed answers, the
    /// cluster refuses it later.
    private func checkShards(_ settings: NodeSettings) async throws {
        guard let shards = settings.shards, let seeds = settings.seeds, !seeds.isEmpty, let data = settings.data,
            !FileManager.default.fileExists(atPath: data + "/journal.db"),
            let cluster = try? await Cluster.connect(
                to: seeds, timeout: .seconds(1), tls: try settings.tls(), logger: .silent)
        else { return }
        let map = try? await cluster.clusterMap(timeout: .seconds(1))
        await cluster.close()
        let own = try settings.chosenKinds().map { $0.kind }
        guard let kind = map?.kinds.first(where: { own.contains($0.name) && !$0.accepts(shards: shards) }) else {
            return
        }
        throw CommandFailure.usage(
            "the cluster has \(counted(kind.shards, "shard")) of “\(kind.name)”, "
                + "not \(shards): leave --shards out, or give \(kind.shards)")
    }
}

struct NodeRepair: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "repair",
        abstract: "Replace a node whose data directory is damaged or out of date.",
        discussion: """
            Stop the node, and run this command with the node's usual options. The old files are set aside, never \
            deleted. A new node joins and copies the replicas from its peers, and the old node is removed from the \
            cluster. Then start the node as before.

            The repair starts only if every shard of the old node still has a majority of its replicas on other \
            nodes.
            """)

    @OptionGroup var options: NodeOptions

    @Option(help: ArgumentHelp("The old node's number or name, if its journal is unreadable.", valueName: "node"))
    var replaces: String?

    @Option(help: ArgumentHelp("How long to wait for the replicas. Default: 600.", valueName: "seconds"))
    var timeout = Seconds(600)

    @OptionGroup var output: OutputOptions

    func run() async throws {
        let settings = try options.resolve().settings
        try settings.check()
        guard let data = settings.data, settings.seeds?.isEmpty == false else {
            throw CommandFailure.usage(
                "--seed is missing: name a healthy node of the cluster, as in --seed 127.0.0.1:7400")
        }
        var configuration = try settings.configuration(logger: .silent)
        // The application may have set its own.
        configuration.logger = .silent
        let bar = ProgressBar("filling", .count("replicas"), isQuiet: output.json)
        defer { bar.end() }
        let done = try await configuration.completingAdvice {
            try await NodeReplacement.replace(
                configuration, try settings.chosenKinds() + settings.applicableOptionalKinds(), replaces,
                timeout.duration,
                { path in
                    if !output.json { StandardOutput.line("\(data) is set aside as \(path)") }
                    StandardOutput.flush()
                },
                bar.show)
        }
        let hasItsName = configuration.name.isEmpty || configuration.name == done.newName
        let pins = done.pinned.isEmpty ? "" : " It has the pinned shards: \(done.pinned.joined(separator: ", "))."
        output.show(
            Replaced(replaced: done.replaced, node: done.node, name: done.newName, setAside: done.setAside),
            text:
                "node \(done.node) has replaced node \(done.replaced) (\(done.name)) and has all its replicas",
            "It is named \(done.newName)\(hasItsName ? "" : "; --name does not change that")." + pins,
            "Start it as before. Once it works, \(done.setAside) may be deleted.")
    }

    private struct Replaced: Encodable {
        var replaced: UInt32
        var node: UInt32
        var name: String
        var setAside: String
    }
}
