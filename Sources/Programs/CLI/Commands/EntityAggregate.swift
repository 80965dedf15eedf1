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
            Prints the requested results in the order count, sum, min, max, separated by tabs. By default, it prints \
            only the count. A value is a field of the state or an expression. The result is exact and covers \
            all shards; otherwise the command fails. With --group-by, it prints a line for each group, which begins \
            with its key. For example:
              entity aggregate ledger --sum balance --prefix usage:@acme:2026-12
              entity aggregate ledger --sum balance --prefix usage: --group-by tag
            """)

    @Argument(help: "The entities' kind, such as `counter`.")
    var kind: String

    @Flag(help: "Print the number of entities that match the filters. Entities without events are not counted.")
    var count = false

    @Option(
        help: ArgumentHelp(
            "Print the sum of this field or expression, which must be an integer for each entity.",
            valueName: "value"))
    var sum: String?

    @Option(help: ArgumentHelp("Print the minimum of this field or expression.", valueName: "value"))
    var min: String?

    @Option(help: ArgumentHelp("Print the maximum of this field or expression.", valueName: "value"))
    var max: String?

    @OptionGroup var grouping: GroupOptions
    @OptionGroup var filter: FilterOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var format: CSVOptions

    func validate() throws { try format.check(beside: output) }

    func run() async throws {
        let values: ListQuery = [.sum: sum, .min: min, .max: max].compactMapValues { $0 }
        let result = try await output.whileWaiting("scanning") {
            try await cluster.aggregate(values, by: grouping, of: kind, filter)
        }
        output.show(result, withCount: count || values.isEmpty, asCSV: format.csv)
    }
}

struct GroupOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Group the entities by `tag`, a field or an expression. At most 100,000 groups are allowed.",
            valueName: "value"))
    var groupBy: String?
}

/// The command `sum` of a built-in kind.
struct BalanceSum<Kind: Entity>: AsyncParsableCommand, ShowingCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "sum",
            abstract: "Print the sum of all \(Kind.kind)s, or of those that match.",
            discussion: "Short for: entity aggregate \(Kind.kind) --sum balance")
    }

    @OptionGroup var grouping: GroupOptions
    @OptionGroup var filter: FilterOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var format: CSVOptions

    func validate() throws { try format.check(beside: output) }

    func run() async throws {
        let result = try await output.whileWaiting("scanning") {
            try await cluster.aggregate([.sum: "balance"], by: grouping, of: Kind.kind, filter)
        }
        output.show(result, withCount: false, asCSV: format.csv)
    }
}

extension ClusterOptions {
    fileprivate func aggregate(_ values: ListQuery, by grouping: GroupOptions, of kind: String, _ filter: FilterOptions)
        async throws
        -> AggregateDocument
    {
        var query = values.merging(filter.query) { $1 }
        query[.group] = grouping.groupBy
        for (parameter, text) in query { try parameter.require(text) }
        return try await withCluster { try await $0.questions(about: kind, timeout: limit).aggregate(query) }
    }
}

extension OutputOptions {
    /// One line, or one for each group.
    fileprivate func show(_ result: AggregateDocument, withCount: Bool, asCSV: Bool) {
        func values(_ row: AggregateDocument) -> [(title: String, value: JSONValue)] {
            let count = withCount ? Optional(JSONValue(row.count)) : .none
            return zip(["count", "sum", "min", "max"], [count, row.sum.map(JSONValue.integer), row.min, row.max])
                .compactMap { title, value in value.map { (title, $0) } }
        }
        let rows = result.groups ?? [result]
        if asCSV {
            Spreadsheet.print(header: (result.groups == nil ? [] : ["group"]) + values(result).map(\.title))
            for row in rows { Spreadsheet.print((row.key.map { [$0] } ?? []) + values(row).map(\.value)) }
            return
        }
        // A text keeps its quotes if it would look like the group of null, or of a number.
        let others = Set(rows.compactMap(\.key).filter { $0.string == nil }.map(\.description))
        let lines = rows.map { row in
            let key = row.key.map { key in key.string.flatMap { others.contains($0) ? nil : $0 } ?? key.description }
            return ((key.map { [Printable.text($0)] } ?? []) + values(row).map(\.value.description)).joined(
                separator: "\t")
        }
        show(result, lines: lines)
    }
}
