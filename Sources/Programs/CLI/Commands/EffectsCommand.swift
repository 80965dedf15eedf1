import ArgumentParser
import HoldfastGateway
import HoldfastNode

struct EffectsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "effects",
        abstract: "What runs the effects that entities ask for, and have it wait.",
        subcommands: [EffectsList.self, EffectsPause.self, EffectsResume.self])
}

struct EffectsList: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the handlers: where they run, how many effects wait, and which are paused.",
        discussion: "A handler runs on the nodes that own shards. outbox list shows the effects themselves.")

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let handlers = try await cluster.withCluster {
            try await $0.handlers(timeout: cluster.limit).map { HandlerDocument($0) }
        }
        var table = TextTable(("HANDLER", .left), ("NODES", .left), ("WAITING", .right), ("", .left))
        for handler in handlers {
            let nodes = handler.nodes.map { "\($0)" }.joined(separator: " ")
            table.add(
                handler.name, nodes.isEmpty ? "-" : nodes, "\(handler.waiting)",
                handler.paused ? "paused" : "")
        }
        output.show(handlers, table: table)
    }
}

struct EffectsPause: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause",
        abstract: "Have the effects of a handler wait, on every node and over restarts, until they are resumed.",
        discussion: "Nothing is lost or parked. What is being done at the moment comes to its end.")

    @OptionGroup var handler: HandlerName
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws { try await handler.setPaused(true, cluster, output) }
}

struct EffectsResume: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume", abstract: "Have the effects of a paused handler done again.")

    @OptionGroup var handler: HandlerName
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws { try await handler.setPaused(false, cluster, output) }
}

struct HandlerName: ParsableArguments {
    @Argument(help: ArgumentHelp("As effects list shows it.", valueName: "handler"))
    var name: String

    func setPaused(_ isPaused: Bool, _ options: ClusterOptions, _ output: OutputOptions) async throws {
        try await options.withCluster { try await $0.pauseEffects(of: name, isPaused, timeout: options.limit) }
        if output.json { StandardOutput.json(["handler": name]) }
    }
}
