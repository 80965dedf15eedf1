import ArgumentParser
import HoldfastGateway
import HoldfastNode

struct EffectsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "effects",
        abstract: "List, pause and resume the handlers of effects.",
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
        let handlers = try await cluster.withCluster { try await $0.handlers(timeout: cluster.limit) }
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
        abstract: "Pause a handler on all nodes, also across restarts.",
        discussion: "Nothing is lost or parked. Running effects finish.")

    @OptionGroup var handler: HandlerName
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws { try await handler.setPaused(true, cluster, output) }
}

struct EffectsResume: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume", abstract: "Resume a paused handler.")

    @OptionGroup var handler: HandlerName
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws { try await handler.setPaused(false, cluster, output) }
}

struct HandlerName: ParsableArguments {
    @Argument(help: ArgumentHelp("The handler's name, from effects list.", valueName: "handler"))
    var name: String

    func setPaused(_ isPaused: Bool, _ options: ClusterOptions, _ output: OutputOptions) async throws {
        try await options.act { try await $0.pauseEffects(of: name, isPaused) }
        if output.json { StandardOutput.json(["handler": name]) }
    }
}
