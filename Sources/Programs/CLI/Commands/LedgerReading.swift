import ArgumentParser
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import HoldfastProtocol

struct LedgerBalance: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "balance",
        abstract: "Print a ledger's balance, the amount that its holds reserve, and the amount that is available.",
        discussion: """
            A ledger without events has the balance 0. The output also lists changes that this ledger sent with \
            --also and that their receivers refused.
            """)

    @OptionGroup var ledger: LedgerArgument
    @OptionGroup var options: ReadOptions
    @OptionGroup var past: PastOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        try await cluster.withLedger(ledger.id) { reference, _ in
            let report: Report
            if let time = past.at {
                let state = try await reference.state(asOf: time).state
                report = Report(
                    entity: ledger.id, balance: state.balance, held: state.held, available: state.available,
                    undelivered: state.undelivered)
            } else {
                // Not the state, which has all holds.
                let reply = try await reference.ask(Ledger.UndeliveredChanges(), consistency: options.consistency)
                report = Report(
                    entity: ledger.id, balance: reply.balance, held: reply.held, available: reply.available,
                    undelivered: reply.undelivered)
            }
            output.show(report, text: figuresText(report.balance, report.held, report.available))
            for change in report.undelivered where !output.json {
                StandardError.line("undelivered since revision \(change.revision): \(Printable.text("\(change)"))")
            }
        }
        past.noteDate(output)
    }

    private struct Report: Encodable {
        var entity: String
        var balance, held, available: Int64
        var undelivered: [Ledger.Undelivered]
    }
}

struct LedgerHolds: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(commandName: "holds", abstract: "List a ledger's open holds.")

    @OptionGroup var ledger: LedgerArgument
    @OptionGroup var options: ReadOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var format: CSVOptions

    func validate() throws { try format.check(beside: output) }

    func run() async throws {
        var holds: [Ledger.OpenHold] = []
        try await cluster.withLedger(ledger.id) { reference, _ in
            var after: String?
            repeat {
                let page = try await reference.ask(Ledger.OpenHolds(after: after), consistency: options.consistency)
                holds += page.holds
                after = page.next
            } while after != nil
        }
        if format.csv {
            Spreadsheet.print(header: ["hold", "estimate", "until"])
            for hold in holds {
                Spreadsheet.print([.string(hold.hold), .integer(hold.by), .string(hold.until.iso8601)])
            }
            return
        }
        var table = TextTable(("HOLD", .left), ("ESTIMATE", .right), ("UNTIL", .left))
        for hold in holds { table.add(hold.hold, "\(hold.by)", hold.until.iso8601) }
        output.show(holds, table: table)
    }
}
