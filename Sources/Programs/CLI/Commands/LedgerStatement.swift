import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol

struct LedgerStatement: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "statement",
        abstract: "Print a ledger's events with their notes, and the balance after each event.",
        discussion: "For a paid call that has been settled, it shows the call's key instead of the name of its hold.")

    @OptionGroup var ledger: LedgerArgument

    @Option(
        help: ArgumentHelp("Include only events after this revision.", valueName: "revision"),
        transform: WholeNumber.option)
    var after: UInt64 = 0

    @Option(
        help: ArgumentHelp(
            "Include only events recorded at or after this time: 2026-12-01, 2026-12-01T12:00:00Z, or 3d ago.",
            valueName: "time"),
        transform: { try PastMoment($0, now: Date(), day: .first).time })
    var since: WallTime?

    @Option(
        help: ArgumentHelp(
            "Include only events recorded at or before this time, or the end of this day in UTC.", valueName: "time"),
        transform: { try PastMoment($0, now: Date(), day: .last).time })
    var until: WallTime?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var format: CSVOptions

    func validate() throws {
        try format.check(beside: output)
        if let since, let until, since > until { throw ValidationError("--since is later than --until.") }
    }

    func run() async throws {
        try await cluster.withLedger(ledger.id) { _, cluster in
            var reader = EventReader(kind: Ledger.kind, id: ledger.id, after: after, output: output)
            try await reader.skipErasure(in: cluster, timeout: self.cluster.limit)
            let search = since.map {
                StatementPeriod(
                    kind: Ledger.kind, id: ledger.id, since: $0, cluster: cluster, timeout: self.cluster.limit)
            }
            if let start = try await search?.start(after: reader.after) {
                reader = EventReader(kind: Ledger.kind, id: ledger.id, after: start, output: output)
            }
            if format.csv {
                Spreadsheet.print(header: ["revision", "time", "event", "by", "balance", "why"])
            } else if !output.json {
                StandardOutput.line(Self.line("REVISION", "TIME", "EVENT", "BY", "BALANCE", "WHY"))
            }
            let period = (since?.milliseconds ?? .min)...(until?.milliseconds ?? .max)
            // A settlement follows its reservation, so each page is printed once the next one has been read.
            var (previous, page): ([EntityEvent], [EntityEvent]) = ([], [])
            var isLast = false
            repeat {
                var next: [EntityEvent] = []
                // The times of an entity's events never go back.
                if !isLast, page.last?.recordedAt ?? .min <= period.upperBound {
                    (next, isLast) = try await reader.next(of: cluster, timeout: self.cluster.limit)
                    if let trimmed = reader.skippedThrough, try await search?.follows(trimmedThrough: trimmed) != true {
                        try requireWholePeriod(trimmedThrough: trimmed, nextTime: next.first?.recordedAt)
                    }
                } else {
                    isLast = true
                }
                try show(page.filter { period.contains($0.recordedAt) }, among: previous + page + next)
                (previous, page) = (page, next)
            } while !isLast || !page.isEmpty
        }
    }

    /// Trimmed events are also known to be outside the period if a later event of the ledger precedes it too.
    /// - Parameter nextTime: the time of the first event after the trimmed ones; nil if there is none.
    func requireWholePeriod(trimmedThrough revision: UInt64?, nextTime: Int64?) throws(Failure) {
        guard let revision, since != nil || until != nil else { return }
        if let since, let nextTime, nextTime < since.milliseconds { return }
        var failure = Failure(
            .historyTrimmed,
            "the statement may be incomplete, because the events up to revision \(revision) are trimmed and may be in "
                + "the period. Get them with `archive fetch`, or pass --after \(revision) for the remaining ones")
        failure.resumeAfter = revision
        throw failure
    }

    /// - Parameter neighbours: the events in which to look for the calls' keys.
    private func show(_ events: [EntityEvent], among neighbours: [EntityEvent]) throws {
        guard !events.isEmpty else { return }
        guard !output.json else { return output.show(events, kind: Ledger.kind, id: ledger.id) }
        let keys = try CallKeys(settledIn: neighbours)
        for stored in events {
            let event = try JSON.decode(Ledger.Event.self, from: stored.event.bytes)
            let (by, balance, reasons) = Self.parts(of: event, keys)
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
            blanks(revision, 8) + revision, time + blanks(time, 24), type + blanks(type, 13), blanks(by, 10) + by,
            blanks(balance, 10) + balance,
        ]
        return (cells + (why.isEmpty ? [] : [why])).joined(separator: "  ")
    }

    private static func parts(of event: Ledger.Event, _ keys: CallKeys) -> (
        by: Int64, balance: Int64, reasons: [String?]
    ) {
        func others(_ from: String?, _ also: [Ledger.Change]?) -> [String?] {
            let changes = also?.map { "\($0.by) to \($0.kind == .counter ? "counter " : "")\($0.id)" }
            return [from.map { "from \($0)" }, changes.map { "also " + $0.joined(separator: ", ") }]
        }
        switch event {
        case .added(let by, let balance, let note, let from, let also):
            return (by, balance, [note] + others(from, also))
        case .reserved(let by, let balance, let hold, let estimate, let until, let note),
            .extended(let by, let balance, let hold, let estimate, let until, let note):
            return (by, balance, [note, "\(keys.label(of: hold)) of \(estimate) until \(until.iso8601)"])
        case .settled(let by, let balance, let hold, let estimate, let late, let note, let from, let also):
            return (
                by, balance,
                [note, "\(keys.label(of: hold)) of \(estimate)", late == true ? "late" : nil] + others(from, also)
            )
        case .released(let by, let balance, let hold, let estimate),
            .expired(let by, let balance, let hold, let estimate):
            return (by, balance, ["\(keys.label(of: hold)) of \(estimate)"])
        case .forgotten(let by, let balance, let through):
            return (by, balance, ["holds that ran out by \(through.iso8601)"])
        case .undelivered(let by, let balance, let revision, let change, let reason):
            return (by, balance, ["\(change.id) has refused \(change.by) of revision \(revision): \(reason)"])
        case .windowStarted(let by, let balance, let until, _, _): return (by, balance, ["until \(until.iso8601)"])
        case .windowEnded(let by, let balance): return (by, balance, [])
        }
    }
}

/// The keys of paid calls, by the names of their holds.
///
/// A client names a hold `attempt~CALL~RANDOM`, where CALL is only a digest of the key. The key itself is stored with
/// the settlement, as `settle:KEY`, so it is unknown for a call that has not been settled on this ledger.
struct CallKeys {
    private var keys: [Substring: Substring] = [:]

    init(settledIn events: [EntityEvent]) throws {
        let prefix = "settle:"
        for stored in events {
            guard let key = stored.requestID, key.hasPrefix(prefix),
                case .settled(_, _, let hold, _, _, _, _, _) = try JSON.decode(
                    Ledger.Event.self, from: stored.event.bytes),
                let call = Ledger.call(ofHold: hold)
            else { continue }
            keys[call] = key.dropFirst(prefix.count)
        }
    }

    /// `call KEY` if the key is known, and otherwise `hold NAME`.
    func label(of hold: String) -> String {
        Ledger.call(ofHold: hold).flatMap { keys[$0] }.map { "call \($0)" } ?? "hold \(hold)"
    }
}
