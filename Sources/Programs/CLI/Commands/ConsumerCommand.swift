import ArgumentParser
import HoldfastEntities
import HoldfastNode

struct ConsumerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "consumer",
        abstract: "Manage consumers: readers of events whose positions the cluster stores.",
        discussion: """
            A consumer is created when you first read with its name, using `events follow KIND --consumer NAME`, \
            or `changes(as:)` in Swift.
            """,
        subcommands: [
            ConsumerList.self, ConsumerPause.self, ConsumerResume.self, ConsumerSkip.self, ConsumerReset.self,
            ConsumerDelete.self,
        ])
}

struct ConsumerList: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the consumers with their kind, lag in log entries, and reader.",
        discussion: """
            Instead of its reader, a consumer shows `paused`, or `blocked` if its handler keeps failing at an event. \
            `cluster status` names that event.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let consumers = try await cluster.withCluster {
            let table = $0.consumers(timeout: cluster.limit)
            return try await table.addingControls(to: table.list()).map { ConsumerDocument($0) }
        }
        guard !consumers.isEmpty else { return }
        var table = TextTable(
            ("NAME", .left), ("KIND", .left), ("BEHIND", .right), ("ACKNOWLEDGED", .left), ("READER", .left))
        for consumer in consumers {
            table.add(
                consumer.name, consumer.kind, consumer.behind.map(String.init) ?? "of another history",
                consumer.acknowledgedAt ?? "never",
                consumer.paused == true ? "paused" : consumer.blocked == true ? "blocked" : consumer.reader ?? "-")
        }
        output.show(consumers, table: table)
    }
}

struct ConsumerPause: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pause",
        abstract: "Pause all readers of a consumer until it is resumed, even across restarts.",
        discussion: "A reader notices the pause within a second, and first finishes its current event or batch.")

    @Argument(help: "The consumer's name.")
    var name: String

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        try await cluster.act { try await $0.pauseConsumer(name, true) }
        if output.json { StandardOutput.json(["name": name]) }
    }
}

struct ConsumerResume: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resume",
        abstract: "Resume a consumer that an operator or a crash has paused.")

    @Argument(help: "The consumer's name.")
    var name: String

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        try await cluster.act { try await $0.pauseConsumer(name, false) }
        if output.json { StandardOutput.json(["name": name]) }
    }
}

struct ConsumerSkip: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "skip",
        abstract: "Skip the one event at which a consumer's handler has crashed or keeps throwing.",
        discussion: "`cluster status` names the event. No other can be skipped, and a paused consumer stays paused.")

    @Argument(help: "The consumer's name.")
    var name: String

    @Argument(help: "The ID of the event's entity.")
    var id: String

    @Argument(help: "The event's revision.")
    var revision: UInt64

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let skipped = try await cluster.act { try await $0.skipEvent(of: id, revision: revision, forConsumer: name) }
        if output.json { StandardOutput.json(["name": name]) }
        guard skipped.isPaused else { return }
        StandardError.note(
            "the consumer is still paused. `\(Program.current.name) consumer resume \(name)` continues it.",
            asJSON: output.json)
    }
}

struct ConsumerReset: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reset",
        abstract: "Move a consumer to another position in its feed.",
        discussion:
            "A `ConsumerService` continues there by itself. Any other running reader stops with an error, and you "
            + "must restart it.")

    @Argument(help: "The consumer's name.")
    var name: String

    @Option(
        help: ArgumentHelp(
            "The new position: `oldest`, `now`, or a position that `events follow --json` printed.",
            valueName: "position"))
    var to: String

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let start = try FeedStart(argument: to)
        let position = try await cluster.act { try await $0.resetConsumer(name, to: start) }
        if output.json { StandardOutput.json(["name": name, "position": position.map { "\($0)" }]) }
    }
}

struct ConsumerDelete: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete",
        abstract: "Delete a consumer and its position.",
        discussion: "The next reader with this name creates a new consumer.")

    @Argument(help: "The consumer's name.")
    var name: String

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        try await cluster.act { try await $0.deleteConsumer(name) }
        if output.json { StandardOutput.json(["name": name]) }
    }
}

extension FeedStart {
    /// `oldest`, `now` or a position.
    init(argument: String) throws {
        switch argument {
        case "oldest": self = .oldest
        case "now": self = .now
        default: self = .after(try FeedPosition(argument))
        }
    }
}
