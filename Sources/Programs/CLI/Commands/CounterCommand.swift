import ArgumentParser
import HoldfastEntities
import HoldfastNode
import HoldfastOperations

struct CounterCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "counter",
        abstract: "Change and read the built-in counters.",
        subcommands: [
            CounterIncrement.self, CounterSet.self, BalanceGet<Counter>.self, BalanceTTL<Counter>.self,
            BalanceList<Counter>.self, BalanceSum<Counter>.self,
            BalanceHistory<Counter>.self, CounterLoading.self,
        ])
}

struct CounterIncrement: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "increment",
        abstract: "Add to a counter and print its new value.",
        discussion: """
            The amount is 1 by default. An increment that would cross --min or --max is refused with exit code 65. \
            For example, to allow 100 calls a minute: counter increment alice --max 100 --per minute

            While a window is running, standard error shows what remains of the limit, and when the window ends.

            An increment that is repeated with the same --key counts once, and prints its first result. \
            This idempotency key is remembered for 35 days, or for the period set with `kinds set`.
            """,
        aliases: ["add"])

    @Argument(help: ArgumentHelp("The counter's ID: 1 to 512 bytes of UTF-8.", valueName: "id"))
    var id: String

    @OptionGroup var amount: AmountOptions
    @OptionGroup var limits: LimitOptions
    @OptionGroup var sender: CounterSender

    var by: Int64 { amount.value ?? 1 }

    func run() async throws {
        let command = Counter.Add(
            by: by, min: limits.min, max: limits.max, expiresIn: limits.expiresIn, per: limits.per)
        try await sender.send(command, to: id, within: limits.limit(for: by))
    }
}

struct CounterSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Set a counter and print its previous value.",
        discussion: "Setting a counter cancels its window.")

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
    func send<C: Command<Counter>>(_ command: C, to id: String, within limit: Limit = Limit()) async throws
    where C.Reply == Int64 {
        _ = try EntityID(id)
        let request = options.makeRequestID()
        do {
            let receipt = try await cluster.withCluster { cluster in
                _ = try await cluster.counters(timeout: self.cluster.limit)
                return try await cluster.send(
                    command, to: id, key: request, ifRevision: options.revision, timeout: self.cluster.limit)
            }
            let remaining = limit.remaining(at: receipt.reply)
            let report = EntityReport(
                entity: id, value: receipt.reply, remaining: remaining, requestID: request,
                receipt: ReceiptLine(receipt))
            output.show(report, text: "\(receipt.reply)")
            // Scripts read the value from standard output.
            if let seconds = report.receipt?.expiresIn, !output.json {
                StandardError.line(windowText(remaining: remaining, seconds: seconds))
            }
        } catch let failure as Failure {
            throw CommandFailure(failure, requestID: request)
        }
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
