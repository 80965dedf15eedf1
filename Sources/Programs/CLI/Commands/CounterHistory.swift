import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol

struct CounterHistory: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Print a counter's changes, oldest first: when, how much, why and by whom.",
        discussion: """
            Each line has the revision, the time, the amount, the balance afterwards, the cause (add, set or expire), \
            the idempotency key and the caller. The caller is the name of a token or a certificate, so it is empty \
            without authentication. A change through a ledger's `also` has no key, and the caller “ledger/”. The SQL view counter_history has the same columns.
            """)

    @Argument(help: ArgumentHelp("The counter's ID: 1 to 512 bytes of UTF-8.", valueName: "id"))
    var id: String

    @Option(number: "Include only events after this revision.", valueName: "revision")
    var after: UInt64 = 0

    @Option(
        help: ArgumentHelp(
            "Include only changes at or after this time: 2026-12-01T00:00:00Z, or 3d for three days ago.",
            valueName: "time"),
        transform: { try PastMoment($0, now: Date()).time })
    var since: WallTime?

    @Option(number: "Include only the newest so many changes.", in: 1...UInt64.max)
    var last: UInt64?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var format: CSVOptions

    private static let columns = ["revision", "time", "amount", "balance", "cause", "key", "caller"]

    func validate() throws { try format.check(beside: output) }

    func run() async throws {
        _ = try EntityID(id)
        let timeout = cluster.limit
        var rows = RowStream(Self.columns, output, format, hasTitles: true, line: Self.line)
        var lacksCause = false
        try await cluster.withCluster { cluster in
            let counters = try await cluster.counters(timeout: timeout)
            var reader = EventReader(kind: Counter.kind, id: id, after: after, output: output)
            try await reader.skipErasure(in: cluster, timeout: timeout)
            var start = reader.after
            // With --last, changes during the read would make the list too long.
            var end = UInt64.max
            if let last {
                end = try await counters[id].state().revision
                start = max(start, end - min(last, end))
            }
            if let since {
                let period = StatementPeriod(
                    kind: Counter.kind, id: id, since: since, cluster: cluster, timeout: timeout)
                start = try await period.start(after: start)
            }
            reader = EventReader(kind: Counter.kind, id: id, after: start, output: output)
            while true {
                let (page, isLast) = try await reader.next(of: cluster, timeout: timeout)
                let events = page.filter { $0.revision <= end && $0.recordedAt >= since?.milliseconds ?? .min }
                try rows.print(events.map(Self.row))
                lacksCause = lacksCause || events.contains { $0.counterChange == nil }
                if isLast || reader.after >= end { break }
            }
        }
        guard lacksCause else { return }
        StandardError.note("some log entries do not show their balance and cause.", asJSON: output.json)
    }

    private static func row(of stored: EntityEvent) throws -> [JSONValue] {
        let amount =
            switch try JSON.decode(Counter.Event.self, from: stored.event.bytes) {
            case .incremented(let by): by
            }
        let change = stored.counterChange
        let strings = [change?.cause, stored.requestID, stored.caller].map { $0.map(JSONValue.string) ?? .null }
        let balance: JSONValue = change.map { .integer($0.balance) } ?? .null
        let time = Moment(milliseconds: stored.recordedAt).iso8601
        return [JSONValue(stored.revision), .string(time), .integer(amount), balance] + strings
    }

    /// The widths are fixed, because the lines are printed before the later ones are known. A long cell is never cut
    /// off. The key's column fits a UUID.
    private static func line(_ cells: [String]) -> String {
        let layout: [(width: Int, alignment: TextTable.Alignment)] = [
            (8, .right), (24, .left), (10, .right), (10, .right), (6, .left), (36, .left), (0, .left),
        ]
        let padded = zip(cells, layout).map { cell, column in
            let blanks = String(repeating: " ", count: max(0, column.width - cell.count))
            return column.alignment == .left ? cell + blanks : blanks + cell
        }
        var line = padded.joined(separator: "  ")
        while line.last == " " { line.removeLast() }
        return line
    }
}
