import ArgumentParser
import HoldfastEntities
import HoldfastGateway
import HoldfastJSON
import HoldfastNode
import HoldfastOperations

struct CounterCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "counter",
        abstract: "Change and read the built-in counters.",
        subcommands: [
            CounterIncrement.self, CounterSet.self, CounterGet.self, CounterTTL.self, CounterList.self, CounterSum.self,
            CounterHistory.self, CounterLoading.self,
        ])
}

struct CounterIncrement: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "increment",
        abstract: "Add to a counter and print its new value.",
        discussion: """
            An increment that would cross --min or --max is refused with exit code 65, and changes nothing. For \
            example, to allow 100 calls a minute: counter increment alice --max 100 --expires-in 60

            An increment that is repeated with the same --key counts once, and prints its first result. \
            This idempotency key is remembered for 35 days, or for the period set with `kinds set`.
            """,
        aliases: ["add"])

    @Argument(help: ArgumentHelp("The counter's ID: 1 to 512 bytes of UTF-8.", valueName: "id"))
    var id: String

    @Argument(help: ArgumentHelp("How much to add; 1 by default.", valueName: "amount"), transform: WholeNumber.option)
    var amount: Int64?

    @Option(
        name: .customLong("by"), parsing: .unconditional,
        help: ArgumentHelp("How much to add, in place of <amount>; may be negative.", valueName: "n"),
        transform: WholeNumber.option)
    var namedAmount: Int64?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("Refuse a negative amount if the value would end up below this limit.", valueName: "n"),
        transform: WholeNumber.option)
    var min: Int64?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("Refuse a positive amount if the value would end up above this limit.", valueName: "n"),
        transform: WholeNumber.option)
    var max: Int64?

    @Option(
        number: """
            Reset the counter to 0 after this many seconds. If a reset is already scheduled, its time does not \
            change.
            """,
        in: Counter.Add.expiryRange)
    var expiresIn: Int64?

    @OptionGroup var sender: CounterSender

    var by: Int64 { amount ?? namedAmount ?? 1 }

    func validate() throws {
        if amount != nil, namedAmount != nil {
            throw ValidationError("give the amount either after the ID or with --by.")
        }
        if let min, let max, min > max { throw ValidationError("--min is \(min), which is above --max, \(max).") }
    }

    func run() async throws {
        // Stored idempotency keys belong to `increment`.
        guard min != nil || max != nil || expiresIn != nil else {
            return try await sender.send(Counter.Increment(by: by), to: id)
        }
        try await sender.send(Counter.Add(by: by, min: min, max: max, expiresIn: expiresIn), to: id)
        sender.output.noteIgnored(IgnoredFields.idleLimit(by: by, min: min, max: max), by: id)
    }
}

struct CounterSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Set a counter and print its previous value.",
        discussion: "Setting a counter cancels its pending expiry.")

    @Argument(help: ArgumentHelp("The counter's ID: 1 to 512 bytes of UTF-8.", valueName: "id"))
    var id: String

    /// A list, as the parser would otherwise take a negative number for an option.
    @Argument(
        parsing: .allUnrecognized,
        help: ArgumentHelp("The new value: exactly one integer, which may be negative.", valueName: "n"))
    var words: [String]

    @OptionGroup var sender: CounterSender

    func run() async throws {
        guard words.count == 1, let value = WholeNumber.parse(words[0], as: Int64.self) else {
            let advice = words.lazy.compactMap { Guesses.advice(on: $0, after: ["counter", "set"]) }.first
            throw CommandFailure.usage(advice ?? "“\(words.joined(separator: " "))” is not one whole number of 64 bits")
        }
        try await sender.send(Counter.SetBalance(to: value), to: id)
    }
}

/// The options of the commands that change a counter.
struct CounterSender: ParsableArguments {
    @OptionGroup var options: SendOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    /// Prints the reply.
    func send<C: Command<Counter>>(_ command: C, to id: String) async throws where C.Reply == Int64 {
        _ = try EntityID(id)
        let request = options.makeRequestID()
        do {
            let receipt = try await cluster.withCluster { cluster in
                _ = try await cluster.counters(timeout: self.cluster.limit)
                // A typed refusal would lack what the shard adds to its message.
                let message = try command.encodedMessage()
                return try await RawEntity(cluster, Counter.kind, id, timeout: self.cluster.limit).send(
                    message.name, String(decoding: message.payload, as: UTF8.self), requestID: request,
                    ifRevision: options.revision)
            }
            let value = try JSON.decode(Int64.self, from: receipt.reply)
            output.show(
                EntityReport(entity: id, value: value, requestID: request, receipt: ReceiptLine(receipt)),
                text: "\(value)")
        } catch let failure as Failure {
            throw CommandFailure(failure, requestID: request)
        }
    }
}

struct CounterGet: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Print the values of counters.",
        discussion: """
            A counter without events has the value 0. For several counters, each line contains an ID and a value, \
            separated by a tab. The counters are not read at a single point in time.
            """)

    @Argument(help: ArgumentHelp("The IDs of the counters, each 1 to 512 bytes of UTF-8.", valueName: "id"))
    var ids: [String]

    @OptionGroup var options: ReadOptions
    @OptionGroup var past: PastOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    /// Reads under way.
    private static let readsMax = 256

    func run() async throws {
        let entities = try ids.map { try EntityID($0) }
        try await cluster.withCluster { cluster in
            let counters = try await cluster.counters(timeout: self.cluster.limit)
            for start in stride(from: 0, to: ids.count, by: Self.readsMax) {
                let positions = start..<min(start + Self.readsMax, ids.count)
                let reads = positions.map { position in Task { try await read(counters[entities[position]]) } }
                for (id, read) in zip(ids[positions], reads) {
                    let (counter, revision) = try await read.value
                    output.show(
                        EntityReport(entity: id, value: counter.balance, revision: revision),
                        text: (ids.count > 1 ? Printable.text(id) + "\t" : "") + "\(counter.balance)")
                }
            }
        }
        past.noteDate(output)
    }

    private func read(_ counter: EntityReference<Counter>) async throws -> (state: Counter, revision: UInt64) {
        if let time = past.at { return try await counter.state(asOf: time) }
        return try await counter.state(consistency: options.consistency)
    }
}

extension Cluster {
    /// Waits for a new node that serves already, but has not registered the kind yet.
    func waitForKind(_ kind: String, timeout: Duration) async throws(Failure) {
        do { try await requireKind(kind, timeout: timeout) } catch {
            guard error.code == .unknownKind else { throw error }
            // A coordinator that runs the kind has this request retried; any other refuses it.
            _ = try await questions(about: kind, timeout: timeout)
        }
    }

    func counters(timeout: Duration) async throws(Failure) -> EntityCollection<Counter> {
        do { return try await entities(Counter.self, timeout: timeout) } catch {
            guard error.code == .unknownKind else { throw error }
        }
        try await waitForKind(Counter.kind, timeout: timeout)
        return try await entities(Counter.self, timeout: timeout)
    }
}
