import ArgumentParser
import HoldfastEntities
import HoldfastNode
import HoldfastOperations

struct CounterCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "counter",
        abstract: "Increment and read the built-in counters.",
        subcommands: [CounterIncrement.self, CounterGet.self])
}

struct CounterIncrement: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "increment",
        abstract: "Add to a counter and print its new value.",
        discussion: """
            An increment that is repeated with the same --request-id counts once, and prints its first result. Ids \
            are remembered for at least ten minutes, and as long as they are among the last 100,000 of their shard.
            """)

    @Argument(help: ArgumentHelp("The counter: 1 to 512 bytes of UTF-8.", valueName: "id"))
    var id: String

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("How much to add; may be negative.", valueName: "n"),
        transform: WholeNumber.option)
    var by: Int64 = 1

    @OptionGroup var options: SendOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let entity = try EntityID(id)
        let request = options.makeRequestID()
        do {
            let receipt = try await cluster.withCluster { cluster in
                let counters = try await cluster.entities(Counter.self, timeout: self.cluster.limit)
                return try await counters[entity].send(
                    Counter.Increment(by: by), requestID: request, ifRevision: options.revision)
            }
            output.show(
                EntityReport(entity: id, value: receipt.reply, requestID: request, receipt: ReceiptLine(receipt)),
                text: "\(receipt.reply)")
        } catch let error as CommandError<Counter.Overflow> {
            throw CommandFailure(error, requestID: request)
        } catch let failure as Failure {
            throw CommandFailure(failure, requestID: request)
        }
    }
}

struct CounterGet: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Print a counter's value.",
        discussion: "A counter without events is 0.")

    @Argument(help: ArgumentHelp("The counter: 1 to 512 bytes of UTF-8.", valueName: "id"))
    var id: String

    @OptionGroup var options: ReadOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let entity = try EntityID(id)
        try await cluster.withCluster { cluster in
            let counters = try await cluster.entities(Counter.self, timeout: self.cluster.limit)
            let (counter, revision) = try await counters[entity].state(consistency: options.consistency)
            output.show(
                EntityReport(entity: id, value: counter.balance, revision: revision), text: "\(counter.balance)")
        }
    }
}
