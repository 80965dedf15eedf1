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
    static var configuration: CommandConfiguration { configuration(of: .current) }

    private static func configuration(of program: Program) -> CommandConfiguration {
        CommandConfiguration(
            commandName: "node",
            abstract: program.isBuiltIn
                ? "Run a node with the built-in counter kind." : "Run a node with the entities of this program.",
            discussion: """
                Without --seed and on an empty folder, the node founds a new cluster. With --seed, it joins the cluster of the nodes named, \
                or waits for them; --found lets nodes that name each other begin a cluster. A node that has data finds its cluster again by itself.

                Every setting can be given by an option, by a variable (HOLDFAST_LISTEN for --listen) or in a file (--config), in falling order \
                of weight; --print-config shows what came of it.

                Prints `ready` on standard output once it serves; everything else goes to standard error. SIGTERM or SIGINT: hands over \
                what it owns, flushes, exits 0. A second signal ends it at once.
                """,
            subcommands: [NodeRepair.self])
    }

    @OptionGroup var options: NodeOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let resolved = try options.resolve()
        let settings = resolved.settings
        if options.printConfig {
            resolved.print(isJSON: output.json)
            return try settings.check()
        }
        try settings.check()
        StandardError.writeInBackground()
        let program = Program.current
        let logger = Logger(label: program.name) { label in
            var handler = LineLogHandler(label: label, program: program)
            handler.logLevel = settings.logLevel ?? .info
            return handler
        }
        for unknown in resolved.unknownVariables {
            logger.warning(
                "A variable is no setting.",
                metadata: ["variable": "\(unknown.variable)", "nearest": "\(unknown.nearest)"])
        }
        let configuration = try settings.configuration(logger: logger)
        let entrance = try settings.gatewayConfiguration(beside: configuration).map {
            (configuration) throws(NodeError) in try GatewayEntrance(configuration)
        }
        try await checkShards(settings)
        try await NodeRun(
            configuration: configuration, entrance: entrance, kinds: program.kinds, shards: settings.shards,
            isJSON: output.json,
            services: { try await program.allServices(of: $0) }
        ).run()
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
        let own = Program.current.kinds.map { $0.kind }
        guard let kind = map?.kinds.first(where: { own.contains($0.name) && $0.shards != shards }) else { return }
        throw CommandFailure.usage(
            "the cluster has \(kind.shards) shards of “\(kind.name)”, fixed when it was registered, not \(shards): leave --shards out, or give \(kind.shards)"
        )
    }
}

struct NodeRepair: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "repair",
        abstract: "Replace a node whose folder is damaged, or an old copy, by a new one that its peers fill.",
        discussion: """
            With the node stopped, and the options that it is started with. The folder is set aside under another name, or its files within it, and never deleted. A new \
            node joins in its place, gets replicas of what the old one held, and the old one is taken out of the cluster. When that is done \
            the command ends, and the node can be started as before.

            Nothing is changed unless the peers can do without the old node: of each of its shards a majority must be up without it.
            """)

    @OptionGroup var options: NodeOptions

    @Option(
        help: ArgumentHelp("The old node's number or name, if its journal cannot tell it any more.", valueName: "node"))
    var replaces: String?

    @Option(help: ArgumentHelp("How long to wait for the replicas. Default: 600.", valueName: "seconds"))
    var timeout = Seconds(600)

    @OptionGroup var output: OutputOptions

    func run() async throws {
        let settings = try options.resolve().settings
        try settings.check()
        guard let data = settings.data, settings.seeds?.isEmpty == false else {
            throw CommandFailure.usage(
                "--seed is missing: name a node of the cluster that is well, as in --seed 127.0.0.1:7400")
        }
        var configuration = try settings.configuration(logger: .silent)
        // The application may have set its own.
        configuration.logger = .silent
        let bar = ProgressBar("filling", .count("replicas"), isQuiet: output.json)
        defer { bar.end() }
        let done = try await NodeReplacement.replace(
            configuration, Program.current.kinds, replaces, timeout.duration,
            { place in
                if !output.json { StandardOutput.line("\(data) is set aside as \(place)") }
                StandardOutput.flush()
            },
            bar.show)
        output.show(
            Replaced(replaced: done.replaced, node: done.node, setAside: done.setAside),
            text:
                "node \(done.node) has taken the place of node \(done.replaced) (\(done.name)) and holds what it held",
            "Start it as before. Once all is well, \(done.setAside) may be deleted.")
    }

    private struct Replaced: Encodable {
        var replaced: UInt32
        var node: UInt32
        var setAside: String
    }
}
