import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol

struct BalanceHistory<Kind: BalanceKind>: AsyncParsableCommand, ShowingCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: "history",
            abstract: "Print a \(Kind.kind)'s changes, oldest first: when, how much, why and by whom.",
            discussion: """
                Each line has the revision, the time, the amount, the balance afterwards, the cause (add, set, settle or \
                expire), the idempotency key and the caller. The caller is the name of a token or a certificate, so it is \
                empty without authentication. A change through a ledger's `also` has no key, and the caller “ledger/”. \
                The SQL view \(Kind.kind)_history has these columns too.
                """)
    }

    @Argument(help: ArgumentHelp("The \(Kind.kind)'s ID: 1 to 512 bytes of UTF-8.", valueName: "id"))
    var id: String

    @Option(number: "Include only events after this revision.", valueName: "revision")
    var after: UInt64 = 0

    @Option(
        help: ArgumentHelp(
            "Include only changes at or after this time: 2026-12-01, 2026-12-01T12:00:00Z, or 3d ago.",
            valueName: "time"),
        transform: { try PastMoment($0, now: Date(), day: .first).time })
    var since: WallTime?

    @Option(number: "Include only the newest so many changes.", in: 1...UInt64.max)
    var last: UInt64?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var format: CSVOptions

    private static var columns: [String] { ["revision", "time", "amount", "balance", "cause", "key", "caller"] }

    func validate() throws { try format.check(beside: output) }

    func run() async throws {
        _ = try EntityID(id)
        let timeout = cluster.limit
        var rows = RowStream(Self.columns, output, format, hasTitles: true, line: Self.line)
        var lacksCause = false
        try await cluster.withCluster { cluster in
            let entities = try await Kind.entities(in: cluster, asking: id, timeout: timeout)
            var reader = EventReader(kind: Kind.kind, id: id, after: after, output: output)
            try await reader.skipErasure(in: cluster, timeout: timeout)
            var first = reader.after
            if let since {
                let period = StatementPeriod(kind: Kind.kind, id: id, since: since, cluster: cluster, timeout: timeout)
                first = try await period.start(after: first)
            }
            func show(_ page: [[JSONValue]]) {
                rows.print(page)
                lacksCause = lacksCause || page.contains { $0[4].isNull }
            }
            guard let last else {
                _ = try await read(after: first, through: .max, in: cluster, show)
                return
            }
            // Changes during the read would make the list too long.
            let end = try await entities[id].state().revision
            // Not every event of a ledger is a change, so the range grows until it has enough.
            var (start, count, changes) = (end, last, [[JSONValue]]())
            while start > first, changes.count < last {
                let through = start
                start = max(first, start - min(count, start))
                var earlier: [[JSONValue]] = []
                if try await read(after: start, through: through, in: cluster, { earlier += $0 }) { first = start }
                changes = earlier + changes
                count = end - start
            }
            show(Array(changes.suffix(Int(clamping: last))))
        }
        guard lacksCause else { return }
        StandardError.note("some log entries do not show their balance and cause.", asJSON: output.json)
    }

    /// Passes the rows of these revisions to `take`, page by page.
    /// - Returns: whether some of them are trimmed.
    private func read(
        after start: UInt64, through end: UInt64, in cluster: Cluster, _ take: ([[JSONValue]]) -> Void
    )
        async throws -> Bool
    {
        var reader = EventReader(kind: Kind.kind, id: id, after: start, output: output)
        var isTrimmed = false
        while true {
            let (page, isLast) = try await reader.next(of: cluster, timeout: self.cluster.limit)
            isTrimmed = isTrimmed || reader.skippedThrough != nil
            let events = page.filter { $0.revision <= end && $0.recordedAt >= since?.milliseconds ?? .min }
            take(try events.compactMap(Self.row))
            if isLast || reader.after >= end { return isTrimmed }
        }
    }

    private static func row(of stored: EntityEvent) throws -> [JSONValue]? {
        guard let change = try Kind.change(in: stored) else { return nil }
        let strings = [change.cause, stored.requestID, stored.caller].map { $0.map(JSONValue.string) ?? .null }
        let balance = change.balance.map(JSONValue.integer) ?? .null
        let time = Moment(milliseconds: stored.recordedAt).iso8601
        return [JSONValue(stored.revision), .string(time), .integer(change.amount), balance] + strings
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
