import ArgumentParser
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastProtocol

struct CounterList: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List counters with their values.",
        discussion: """
            Prints ID and value, separated by a tab, for each counter that has events. The list is read shard by \
            shard, not at one point in time. For example:
              counter list --prefix views:
              counter list --order-by "balance desc" --limit 10
            """)

    @OptionGroup var filter: FilterOptions
    @OptionGroup var range: ListOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var format: CSVOptions

    func validate() throws { try format.check(beside: output) }

    func run() async throws {
        var rows = RowStream(["id", "balance", "revision"], output, format) { cells in cells[0] + "\t" + cells[1] }
        try await range.list(Counter.kind, filter, in: cluster, output) { counters in
            try rows.print(counters.map(row))
        }
        filter.noteDoubt(output)
    }

    private func row(of counter: ListedEntity) throws -> [JSONValue] {
        if counter.state == nil {
            StandardError.note("“\(counter.id)” is in quarantine, so its value is unknown.", asJSON: output.json)
        }
        let balance = try counter.state.map { try JSON.decode(Counter.self, from: $0.bytes).balance }
        return [.string(counter.id), balance.map(JSONValue.integer) ?? .null, JSONValue(counter.revision)]
    }
}
