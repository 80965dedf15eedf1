import ArgumentParser
import HoldfastDirectory
import HoldfastEntities
import HoldfastNode
import HoldfastProtocol

struct OutboxCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "outbox",
        abstract: "List, retry and drop undelivered messages and effects.",
        subcommands: [OutboxList.self, OutboxRetry.self, OutboxDrop.self])
}

struct OutboxList: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List undelivered messages and effects, and failing timers.",
        discussion: """
            Prints one line for each item, with tabs between the columns. The columns are the item's ID, the \
            sending entity, the message or effect, the number of failed attempts, the reason for parking it, and \
            the last error. Items that are delivered at once do not appear. An effect's idempotency key, which a \
            webhook receives in the webhook-id header, begins with the item's ID.

            If a shard does not respond, the command lists the others and then fails.
            """)

    @Flag(
        help: """
            List only parked items, which are no longer retried automatically and need `outbox retry` or `outbox \
            drop`.
            """)
    var parked = false

    @Option(help: ArgumentHelp("Include only items from entities of this kind.", valueName: "kind"))
    var kind: String?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let (items, failure) = try await cluster.withCluster { cluster in
            var items: [WorkDocument] = []
            var failure: Failure?
            let kinds =
                if let kind { [kind] } else {
                    try await cluster.clusterMap(timeout: self.cluster.limit).kinds.map(\.name)
                }
            for kind in kinds {
                do throws(Failure) {
                    let questions = try await cluster.questions(about: kind, timeout: self.cluster.limit)
                    for (shard, outbox) in await questions.outboxes(isParkedOnly: parked) {
                        switch outbox {
                        case .success(let work): items += work.map { WorkDocument(shard, $0) }
                        // A shard that does not answer is often why the others' messages wait.
                        case .failure(let error): failure = failure ?? error
                        }
                    }
                } catch {
                    failure = failure ?? error
                }
            }
            return (items, failure)
        }
        for item in items {
            let what = item.to.map { "\(item.command ?? "") to \($0.kind)/\($0.id)" } ?? item.name ?? item.type
            let cells = [
                item.id, "\(item.kind)/\(item.entity)", what, "\(item.attempts)", item.parked ?? "",
                item.problem ?? "",
            ]
            output.show(item, text: cells.map { Printable.text($0) }.joined(separator: "\t"))
        }
        if let failure { throw failure }
    }
}

struct OutboxRetry: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "retry", abstract: "Retry parked messages and effects.",
        discussion: "Give one ID, or select parked items with --all, --kind and --handler.")

    @Argument(help: ArgumentHelp("The item's ID from `outbox list`, such as account/3-17.", valueName: "id"))
    var id: String?

    @Flag(help: "Retry all parked items.")
    var all = false

    @Option(help: ArgumentHelp("Retry the parked items from entities of this kind.", valueName: "kind"))
    var kind: String?

    @Option(
        help: ArgumentHelp("Retry only the effects of this handler, as named by `effects list`.", valueName: "handler"))
    var handler: String?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func validate() throws {
        let isForMany = all || kind != nil || handler != nil
        guard (id == nil) == isForMany else {
            throw ValidationError(
                isForMany
                    ? "an id cannot be combined with --all, --kind or --handler."
                    : "give an id, --all, --kind or --handler.")
        }
    }

    func run() async throws {
        if let id { return try await settle(id, isDropped: false, cluster, output) }
        let count = try await cluster.act { acting in
            let count = try await acting.retryWork(ofKind: kind, handler: handler)
            if count == 0, let handler, let known = try? await acting.cluster.handlers(timeout: acting.timeout),
                !known.contains(where: { $0.name == handler })
            {
                StandardError.line("there is no handler “\(Printable.text(handler))”; `effects list` shows them")
            }
            return count
        }
        output.show(["retried": count], text: "tried again: \(count)")
    }
}

struct OutboxDrop: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drop",
        abstract: "Delete a message or an effect without delivering it.",
        discussion: """
            The sending entity gets neither a reply nor a refusal. If the message transfers an amount, that amount \
            is lost.
            """)

    @Argument(help: ArgumentHelp("The item's ID from `outbox list`, such as account/3-17.", valueName: "id"))
    var id: String

    @Flag(help: "Confirm the operation, which cannot be undone.")
    var yes = false

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func validate() throws {
        guard yes else {
            throw ValidationError(
                "dropping cannot be undone, and loses any amount that it carries; add --yes to drop \(id).")
        }
    }

    func run() async throws { try await settle(id, isDropped: true, cluster, output) }
}

private func settle(_ id: String, isDropped: Bool, _ options: ClusterOptions, _ output: OutputOptions) async throws {
    guard let (shard, number) = WorkDocument.parseID(id) else {
        throw ValidationError("the id “\(id)” is not written KIND/SHARD-NUMBER, as in account/3-17.")
    }
    try await options.act { try await $0.settleWork(in: shard, number, isDropped: isDropped) }
    if output.json { StandardOutput.json(["id": id]) }
}

struct EffectsCommand: AsyncParsableCommand {
    static var configuration: CommandConfiguration { Program.current.forApplications(description) }

    private static let description = CommandConfiguration(
        commandName: "effects",
        abstract: "List, pause and resume the handlers of effects.",
        subcommands: [EffectsList.self, EffectsPause.self, EffectsResume.self])
}

struct EffectsList: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the handlers: where they run, how many effects wait, and which are paused.",
        discussion: "A handler runs on the nodes that lead shards. To see the individual effects, run `outbox list`.")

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
        abstract: "Pause a handler on all nodes until it is resumed, even across restarts.",
        discussion: """
            New effects wait in the outbox, and are neither lost nor parked. Effects that are already running \
            finish.
            """)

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
    @Argument(help: ArgumentHelp("The handler's name, from `effects list`.", valueName: "handler"))
    var name: String

    func setPaused(_ isPaused: Bool, _ options: ClusterOptions, _ output: OutputOptions) async throws {
        try await options.act { try await $0.pauseEffects(of: name, isPaused) }
        if output.json { StandardOutput.json(["handler": name]) }
    }
}

struct TimersCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "timers", abstract: "Release the timers that a restore has suspended.",
        subcommands: [TimersRelease.self])
}

struct TimersRelease: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "release",
        abstract: "Release the timers that a restore has suspended.",
        discussion: """
            After a restore, an application's timers that were already due are suspended, as their commands may be \
            obsolete. Later timers fire as usual, and so do those of counters and ledgers. `cluster status` counts \
            the suspended timers, and `entity timers KIND ID` shows or cancels those of an entity.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let count = try await cluster.act { try await $0.releaseTimers() }
        output.show(["released": count], text: "timers released: \(count)")
    }
}
