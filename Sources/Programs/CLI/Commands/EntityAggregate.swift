import ArgumentParser
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastProtocol

struct EntityAggregate: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "aggregate",
        abstract: "Count entities, or print the sum, minimum or maximum of a value.",
        discussion: """
            Prints what is asked for, in the order count, sum, min, max and separated by tabs; by default the count. A \
            value is a member of the state or an SQLite expression. The result is exact and from all shards, or the \
            command fails. For example:
              entity aggregate counter --sum balance --prefix acme:2026-12
            """)

    @Argument(help: "The entities' kind, as in counter.")
    var kind: String

    @Flag(help: "Print the number of entities that have events and match.")
    var count = false

    @Option(help: ArgumentHelp("Print the sum of this value, an integer for each entity.", valueName: "value"))
    var sum: String?

    @Option(help: ArgumentHelp("Print the minimum of this value.", valueName: "value"))
    var min: String?

    @Option(help: ArgumentHelp("Print the maximum of this value.", valueName: "value"))
    var max: String?

    @OptionGroup var filter: FilterOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let values: ListQuery = [.sum: sum, .min: min, .max: max].compactMapValues { $0 }
        let result = try await output.whileWaiting("scanning") { try await cluster.aggregate(values, of: kind, filter) }
        let cells = [
            count || values.isEmpty ? "\(result.count)" : nil, result.sum?.description, result.min?.description,
            result.max?.description,
        ]
        output.show(result, text: cells.compactMap { $0 }.joined(separator: "\t"))
    }
}

struct CounterSum: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "sum",
        abstract: "Print the sum of all counters, or of those that match.",
        discussion: "Short for: entity aggregate counter --sum balance")

    @OptionGroup var filter: FilterOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let result = try await output.whileWaiting("scanning") {
            try await cluster.aggregate([.sum: "balance"], of: Counter.kind, filter)
        }
        output.show(result, text: "\(result.sum ?? 0)")
    }
}

extension ClusterOptions {
    fileprivate func aggregate(_ values: ListQuery, of kind: String, _ filter: FilterOptions) async throws
        -> AggregateDocument
    {
        let query = values.merging(filter.query) { $1 }
        for (parameter, text) in query { try parameter.require(text) }
        return try await withCluster { try await $0.questions(about: kind, timeout: limit).aggregate(query) }
    }
}
