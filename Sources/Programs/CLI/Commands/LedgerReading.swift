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

struct LedgerStatement: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "statement",
        abstract: "Print a ledger's events with their notes, and the balance after each event.")

    @OptionGroup var ledger: LedgerArgument

    @Option(
        help: ArgumentHelp("Include only events after this revision.", valueName: "revision"),
        transform: WholeNumber.option)
    var after: UInt64 = 0

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var format: CSVOptions

    func validate() throws { try format.check(beside: output) }

    func run() async throws {
        try await cluster.withLedger(ledger.id) { _, cluster in
            var reader = EventReader(kind: Ledger.kind, id: ledger.id, after: after, output: output)
            if format.csv {
                Spreadsheet.print(header: ["revision", "time", "event", "by", "balance", "why"])
            } else if !output.json {
                StandardOutput.line(Self.line("REVISION", "TIME", "EVENT", "BY", "BALANCE", "WHY"))
            }
            var isLast = false
            while !isLast {
                let events: [EntityEvent]
                (events, isLast) = try await reader.next(of: cluster, timeout: self.cluster.limit)
                try show(events)
            }
        }
    }

    private func show(_ events: [EntityEvent]) throws {
        guard !output.json else { return output.show(events, kind: Ledger.kind, id: ledger.id) }
        for stored in events {
            let event = try JSON.decode(Ledger.Event.self, from: stored.event.bytes)
            let (by, balance, reasons) = Self.parts(of: event)
            let time = Moment(milliseconds: stored.recordedAt).iso8601
            let type = stored.event.onlyMember?.key ?? ""
            let why = Printable.text(reasons.compactMap { $0 }.joined(separator: "; "))
            if format.csv {
                Spreadsheet.print([
                    JSONValue(stored.revision), .string(time), .string(type), .integer(by), .integer(balance),
                    why.isEmpty ? .null : .string(why),
                ])
            } else {
                StandardOutput.line(
                    Self.line("\(stored.revision)", time, type, by == 0 ? "" : "\(by)", "\(balance)", why))
            }
        }
    }

    /// The widths are fixed, as a statement is printed while it is read, and nothing in it may be cut off.
    private static func line(
        _ revision: String, _ time: String, _ type: String, _ by: String, _ balance: String, _ why: String
    ) -> String {
        func blanks(_ text: String, _ width: Int) -> String {
            String(repeating: " ", count: max(0, width - text.count))
        }
        let cells = [
            blanks(revision, 8) + revision, time + blanks(time, 24), type + blanks(type, 11), blanks(by, 10) + by,
            blanks(balance, 10) + balance,
        ]
        return (cells + (why.isEmpty ? [] : [why])).joined(separator: "  ")
    }

    private static func parts(of event: Ledger.Event) -> (by: Int64, balance: Int64, reasons: [String?]) {
        func others(_ from: String?, _ also: [Ledger.Change]?) -> [String?] {
            let changes = also?.map { "\($0.by) to \($0.kind == .counter ? "counter " : "")\($0.id)" }
            return [from.map { "from \($0)" }, changes.map { "also " + $0.joined(separator: ", ") }]
        }
        switch event {
        case .added(let by, let balance, let note, let from, let also):
            return (by, balance, [note] + others(from, also))
        case .reserved(let by, let balance, let hold, let estimate, let until, let note),
            .extended(let by, let balance, let hold, let estimate, let until, let note):
            return (by, balance, [note, "hold \(hold) of \(estimate) until \(until.iso8601)"])
        case .settled(let by, let balance, let hold, let estimate, let late, let note, let from, let also):
            return (
                by, balance, [note, "hold \(hold) of \(estimate)", late == true ? "late" : nil] + others(from, also)
            )
        case .released(let by, let balance, let hold, let estimate),
            .expired(let by, let balance, let hold, let estimate):
            return (by, balance, ["hold \(hold) of \(estimate)"])
        case .forgotten(let by, let balance, let through):
            return (by, balance, ["holds that ran out by \(through.iso8601)"])
        case .undelivered(let by, let balance, let revision, let change, let reason):
            return (by, balance, ["\(change.id) has refused \(change.by) of revision \(revision): \(reason)"])
        }
    }
}
