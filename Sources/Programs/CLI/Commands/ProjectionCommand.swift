import ArgumentParser
import HoldfastNode
import HoldfastOperations

struct ProjectionCommand: AsyncParsableCommand {
    static var configuration: CommandConfiguration { Program.current.forApplications(description) }

    private static let description = CommandConfiguration(
        commandName: "projection",
        abstract: "List, rebuild and unblock this binary's read models.",
        subcommands: [ProjectionList.self, ProjectionRebuild.self, ProjectionSkip.self, ProjectionAccept.self])

    /// The program's read models.
    /// - Throws: 66 for an unknown name.
    static func models(with name: String) async throws -> any ReadModelSet {
        let models = Program.current.readModels
        let names = try await models?.standings().map(\.name) ?? []
        guard let models, names.contains(name) else {
            let others = names.isEmpty ? "this program has none" : "there are: \(names.joined(separator: ", "))"
            throw CommandFailure.noSuchThing("there is no read model “\(name)”; \(others)")
        }
        return models
    }
}

struct ProjectionRebuild: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rebuild",
        abstract: "Rebuild the rows of a read model from the first event.",
        discussion: """
            The new rows are built in a second file. Readers see the old rows until the rebuild has caught up.
            """)

    @Argument(help: "The projection's name, from `projection list`.")
    var name: String

    @OptionGroup var output: OutputOptions

    func run() async throws {
        try await ProjectionCommand.models(with: name).rebuild(name)
        output.show(
            ["rebuilding": name],
            text: "the rows of \(Printable.text(name)) are being rebuilt; the old ones stay until then")
    }
}

struct ProjectionSkip: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "skip",
        abstract: "Skip the events that a read model fails to apply, so that it can continue.",
        discussion: """
            Prints the skipped events. Later events are applied within ten seconds. A rebuild tries the skipped \
            events again.
            """)

    @Argument(help: "The projection's name, from `projection list`.")
    var name: String

    @OptionGroup var output: OutputOptions

    func run() async throws {
        let stops = try await ProjectionCommand.models(with: name).skip(name)
        guard !stops.isEmpty else {
            throw CommandFailure.noSuchThing("\(name) is not blocked; nothing was skipped")
        }
        for stop in stops {
            output.show(stop, text: Printable.text("\(stop.kind)/\(stop.id)  \(stop.revision)  \(stop.error)"))
        }
    }
}

struct ProjectionAccept: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "accept",
        abstract: "Let a read model continue with rows that were made without the current upcasts.",
        discussion: """
            A read model stops if new upcasts change the values of old events, and the history is too trimmed for a \
            rebuild. Convert its rows first, or they will mix both meanings of those events.
            """)

    @Argument(help: "The projection's name, from `projection list`.")
    var name: String

    @OptionGroup var output: OutputOptions

    func run() async throws {
        guard try await ProjectionCommand.models(with: name).accept(name) else {
            throw CommandFailure.noSuchThing("\(name) does not wait for its rows to be accepted; nothing has changed")
        }
        output.show(["accepted": name], text: "\(Printable.text(name)) continues with its rows")
    }
}

struct ProjectionList: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the read models with their lag in log entries and their state.")

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        guard let states = try await Program.current.readModels?.standings(), !states.isEmpty else { return }
        let models = try await cluster.withCluster { cluster in
            try await ReadModelDocument.list(states, of: cluster, timeout: self.cluster.limit)
        }
        var table = TextTable(
            ("NAME", .left), ("VERSION", .right), ("BEHIND", .right), ("STATE", .left), ("FILE", .left))
        for model in models {
            table.add(
                model.name, model.version.map(String.init) ?? "-", model.behind.map(String.init) ?? "-", model.state,
                model.path)
        }
        output.show(models, table: table)
    }
}
