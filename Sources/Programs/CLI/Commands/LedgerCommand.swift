import ArgumentParser
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives

struct LedgerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ledger",
        abstract: "Change and read the built-in ledgers: balances with holds.",
        discussion: """
            To spend credits, add a negative amount, \
            and set the lowest allowed balance with --min. To use up a quota, add a positive amount, and set the \
            quota with --max. Both limits count the open holds. A refusal has exit code 65, and changes nothing. \
            To load a file, use `entity load ledger`.
            """,
        subcommands: [
            LedgerAdd.self, LedgerIncrement.self, LedgerReserve.self, LedgerSettle.self, LedgerRelease.self,
            LedgerBalance.self,
            LedgerHolds.self, BalanceGet<Ledger>.self, BalanceTTL<Ledger>.self, BalanceList<Ledger>.self,
            BalanceSum<Ledger>.self, BalanceHistory<Ledger>.self, LedgerStatement.self,
        ])
}

struct LedgerAdd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Add an amount to a ledger's balance.",
        discussion: #"A transfer: ledger add credit:@acme --by -50 --min 0 --also '{"id": "credit:@zeta", "by": 50}'"#)

    @OptionGroup var addition: LedgerAddition

    func run() async throws {
        guard let amount = addition.amount.value else {
            throw CommandFailure.usage("give the amount after the ID, or with --by. Nothing was done.")
        }
        try await addition.send(amount)
    }
}

struct LedgerIncrement: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "increment", abstract: "Add to a ledger as `add` does, but add 1 without an amount.")

    @OptionGroup var addition: LedgerAddition

    func run() async throws { try await addition.send(addition.amount.value ?? 1) }
}

struct LedgerAddition: ParsableArguments {
    @OptionGroup var ledger: LedgerArgument
    @OptionGroup var amount: AmountOptions
    @OptionGroup var limits: LimitOptions
    @OptionGroup var reason: LedgerNote
    @OptionGroup var changes: LedgerChanges
    @OptionGroup var sender: LedgerSender

    func send(_ by: Int64) async throws {
        let command = Ledger.Add(
            by: by, min: limits.min, max: limits.max, expiresIn: limits.expiresIn, per: limits.per, note: reason.note,
            also: changes.list)
        try await sender.send(command, to: ledger.id, within: limits.limit(for: by), waits: changes.list != nil) {
            $0.text
        }
    }
}

struct LedgerReserve: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reserve",
        abstract: "Reserve an amount with a hold, or renew an open hold that has the same name and amount.")

    @OptionGroup var ledger: LedgerArgument
    @OptionGroup var hold: HoldArgument

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "The estimated amount to reserve: negative for credits, positive for a quota.", valueName: "n"),
        transform: WholeNumber.option)
    var by: Int64

    @OptionGroup var limits: LimitOptions

    @Option(
        number: "The hold expires after this many seconds. Default: \(Ledger.Limit.defaultReleaseIn).",
        in: Ledger.Limit.releaseIn)
    var releaseIn: Int64?

    @OptionGroup var reason: LedgerNote
    @OptionGroup var sender: LedgerSender

    func run() async throws {
        let command = Ledger.Reserve(
            hold: hold.name, by: by, min: limits.min, max: limits.max, expiresIn: limits.expiresIn, per: limits.per,
            releaseIn: releaseIn, note: reason.note)
        try await sender.send(command, to: ledger.id, within: limits.limit(for: by)) {
            figuresText($0.balance, $0.held, $0.available) + ", until \($0.until.iso8601)"
        }
    }
}

struct LedgerSettle: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "settle",
        abstract: "Close a hold, and add the actual amount to the balance.",
        discussion:
            """
            Without --strict, the amount is charged even if it exceeds the reserved amount, or if the hold expired \
            up to a day ago. The output reports both cases.
            """
    )

    @OptionGroup var ledger: LedgerArgument
    @OptionGroup var hold: HoldArgument

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("The actual amount, which must have the same sign as the reserved amount.", valueName: "n"),
        transform: WholeNumber.option)
    var by: Int64

    @Flag(help: "Refuse the command if the hold has expired, or if the amount exceeds the reserved amount.")
    var strict = false

    @OptionGroup var reason: LedgerNote
    @OptionGroup var changes: LedgerChanges
    @OptionGroup var sender: LedgerSender

    func run() async throws {
        var command = Ledger.Settle(hold: hold.name, by: by, note: reason.note, also: changes.list)
        if strict { command.strict = true }
        try await sender.send(command, to: ledger.id, waits: changes.list != nil) {
            figuresText($0.balance, $0.held, $0.available)
                + ($0.overrun > 0 ? "; \($0.overrun) above the estimate" : "")
                + ($0.late ? "; the hold had run out" : "")
        }
    }
}

struct LedgerRelease: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "release", abstract: "Close a hold without changing the balance.")

    @OptionGroup var ledger: LedgerArgument
    @OptionGroup var hold: HoldArgument
    @OptionGroup var sender: LedgerSender

    func run() async throws { try await sender.send(Ledger.Release(hold: hold.name), to: ledger.id) { $0.text } }
}

// MARK: Shared options

struct LedgerArgument: ParsableArguments {
    @Argument(help: ArgumentHelp("The ledger's ID: 1 to 512 bytes of UTF-8.", valueName: "id"))
    var id: String
}

struct HoldArgument: ParsableArguments {
    @Argument(help: ArgumentHelp("The hold's name: visible ASCII, without spaces.", valueName: "hold"))
    var name: String
}

struct LedgerNote: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            A description of the change, which appears in the ledger's statement. It can have up to \
            \(Ledger.Limit.noteBytes) bytes.
            """, valueName: "text"))
    var note: String?
}

struct LedgerChanges: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            A change to another ledger or counter, as a JSON object with the fields `id` and `by`, and optionally \
            `hold` or `kind`. The command waits for these changes, and exits with 1 if a receiver refuses one. You \
            can repeat this option.
            """, valueName: "json"),
        transform: { text in
            do { return try JSON.decode(Ledger.Change.self, from: Array(text.utf8), isWhole: true) } catch {
                throw ValidationError("\(error). Write a change as in " + #"{"id": "zeta", "by": 50}."#)
            }
        })
    var also: [Ledger.Change] = []

    var list: [Ledger.Change]? { also.isEmpty ? nil : also }
}

/// The options of the commands that change a ledger.
struct LedgerSender: ParsableArguments {
    @OptionGroup var options: SendOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    /// Prints the reply.
    /// - Parameter waits: for the command's further changes.
    func send<C: Command<Ledger>>(
        _ command: C, to id: String, within limit: Limit = Limit(), waits: Bool = false, text: (C.Reply) -> String
    )
        async throws
    {
        let request = options.makeRequestID()
        let timeout = cluster.limit
        try await cluster.withLedger(id) { _, cluster in
            let receipt = try await cluster.send(
                command, to: id, key: request, ifRevision: options.revision, timeout: timeout)
            let reply = try JSON.encode(receipt.reply)
            // Every reply has the three figures.
            let figures = try JSON.decode(Ledger.Figures.self, from: reply)
            let remaining = limit.remaining(at: figures.balance, held: figures.held, available: figures.available)
            let report = EntityReport(
                kind: Ledger.kind, entity: id, reply: JSONText(checked: reply), remaining: remaining,
                requestID: request,
                receipt: ReceiptLine(receipt))
            let window = report.receipt?.expiresIn.map { "; " + windowText(remaining: remaining, seconds: $0) }
            output.show(report, text: text(receipt.reply) + (window ?? ""))
            guard waits else { return }
            let refusals: String?
            do throws(Failure) {
                refusals = try await cluster.undeliveredMessages(
                    of: Array(id.utf8), receipt, by: Ledger.UndeliveredChanges.self, waiting: timeout, timeout: timeout)
            } catch {
                throw CommandFailure(unknown: error, requestID: request)
            }
            if let refusals { throw CommandFailure(.findings, "unfinished", refusals, requestID: request) }
        }
    }
}

extension Cluster {
    /// False if the cluster's kind `ledger` is an application's own, and so lacks the built-in one's query.
    /// - Parameter id: the ledger to ask, whose shard must be available.
    func hasBuiltInLedgers(asking id: String, timeout: Duration) async throws(Failure) -> Bool {
        try await reply(to: Ledger.UndeliveredChanges(of: 0), of: Array(id.utf8), timeout: timeout) != nil
    }
}

extension ClusterOptions {
    /// Connects to the cluster, and runs `body` with one of its built-in ledgers.
    func withLedger(_ id: String, _ body: (EntityReference<Ledger>, Cluster) async throws -> Void) async throws {
        let entity = try EntityID(id)
        try await withCluster { cluster in
            try await body(try await Ledger.entities(in: cluster, asking: id, timeout: limit)[entity], cluster)
        }
    }
}

func figuresText(_ balance: Int64, _ held: Int64, _ available: Int64) -> String {
    "balance \(balance), held \(held), available \(available)"
}

extension Ledger.Figures {
    fileprivate var text: String { figuresText(balance, held, available) }
}

extension Moment {
    var iso8601: String { Timestamp.iso8601(milliseconds: milliseconds) }
}
