import ArgumentParser
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives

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

    @Option(help: ArgumentHelp("An id of 1 to 255 bytes for safe retries. Default: a random one.", valueName: "id"))
    var requestID: String?

    @OptionGroup var expectation: Expectation
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let entity = try EntityID(id)
        // Made once, before the first attempt, so that every retry is the same increment.
        let request = requestID ?? UniqueID.random().description
        do {
            let receipt = try await cluster.withCluster { cluster in
                let counters = try await cluster.entities(Counter.self, timeout: self.cluster.limit)
                return try await counters[entity].send(
                    Counter.Increment(by: by), requestID: request, ifRevision: expectation.revision)
            }
            output.show(
                Incremented(entity: id, value: receipt.reply, requestID: request, receipt: ReceiptLine(receipt)),
                text: "\(receipt.reply)")
        } catch let error as CommandError<Counter.Overflow> {
            throw CommandFailure(error, requestID: request)
        } catch let failure as Failure {
            throw CommandFailure(failure, requestID: request)
        }
    }

    private struct Incremented: Encodable {
        var entity: String
        var value: Int64
        var requestID: String
        var receipt: ReceiptLine
    }
}

struct CounterGet: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Print a counter's value.",
        discussion: "A counter without events is 0.")

    @Argument(help: ArgumentHelp("The counter: 1 to 512 bytes of UTF-8.", valueName: "id"))
    var id: String

    @Option(help: "linearizable: sees all answered commands; local: reads one replica, which may be stale.")
    var consistency = ReadConsistency.linearizable

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let entity = try EntityID(id)
        try await cluster.withCluster { cluster in
            let counters = try await cluster.entities(Counter.self, timeout: self.cluster.limit)
            let (counter, revision) = try await counters[entity].state(
                consistency: consistency)
            output.show(Value(entity: id, value: counter.balance, revision: revision), text: "\(counter.balance)")
        }
    }

    private struct Value: Encodable {
        var entity: String
        var value: Int64
        var revision: UInt64
    }
}
