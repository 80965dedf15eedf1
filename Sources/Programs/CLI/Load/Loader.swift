import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives

/// Sends those lines of a file that the cluster does not have.
///
/// A load goes in steps. Its record allows a step before its lines are sent, and counts it as done once all have their
/// answer. So a crash leaves one step in doubt, and the keys of its lines tell which have taken effect.
struct Loader {
    struct Settings: Sendable {
        var hasGrown = false
        var skipsDoubtful = false
        var refusedPath: String?
        var timeout = Duration.seconds(60)
    }

    struct Report: Encodable, Equatable, Sendable {
        var load: String
        var lines: Int
        var applied = 0
        var repeated = 0
        var refused = 0
    }

    private(set) var report: Report
    /// For people, about how the load went.
    private(set) var notes: [String] = []

    private let file: CheckedFile
    private let cluster: Cluster
    private let settings: Settings
    private let table: LoadTable
    private var lines: Spool.Reader
    private var refusedFile: RefusedLines?
    private var refusalsShown = 0
    private let isStopping: () -> Bool
    private let progress: (Int) -> Void

    private static let refusalsShownMax = 10

    /// - Parameters:
    ///   - isStopping: if true, the load ends after the current step, with no line in doubt.
    ///   - progress: gets the number of lines that are done.
    init(
        _ file: CheckedFile, _ spool: Spool, to cluster: Cluster, _ settings: Settings,
        isStopping: @escaping () -> Bool = { false }, progress: @escaping (Int) -> Void = { _ in }
    ) async throws {
        (self.file, self.cluster, self.settings) = (file, cluster, settings)
        (self.isStopping, self.progress) = (isStopping, progress)
        table = try await LoadTable(cluster, kind: file.target.kind, timeout: settings.timeout)
        lines = Spool.Reader(spool)
        report = Report(load: file.id, lines: file.content.lines)
    }

    /// - Returns: how many lines are done; all, unless the load was stopped.
    mutating func run() async throws -> Int {
        guard file.content.lines > 0 else { return 0 }
        var record = try await table.record(file.id)
        if record.plan == nil {
            let previous = try await shorterLoad()
            if let previous {
                let done = try await complete(previous.id, previous.record, isWanted: previous.record.isUnfinished)
                guard done == previous.record.lines else { return done }
            }
            let plan = LoadRecord.Plan(
                content: file.content, step: file.step, previous: previous?.id, skipped: previous?.record.lines ?? 0)
            record = try await table.begin(file.id, plan)
        }
        try requireSameFile(as: record)
        if !record.isUnfinished {
            notes.append("These lines were loaded at \(record.time). To count them once more, add --label.")
        }
        let done = try await complete(file.id, record, isWanted: true)
        report.repeated = done - report.applied - report.refused
        if let path = settings.refusedPath, report.refused > refusedFile?.count ?? 0 {
            let missing = report.refused - (refusedFile?.count ?? 0)
            notes.append("This run has not written the refusals of other runs (\(grouped(missing))) to \(path).")
        }
        return done
    }

    // MARK: Earlier loads

    /// The longest load whose lines this file begins with.
    /// - Throws: if the file resembles an earlier load, and may be a copy of it or not.
    private mutating func shorterLoad() async throws -> (id: String, record: LoadRecord)? {
        let loads = try await table.loads(beginningWith: file.content.head).filter { $0.id != file.id }
        var (shorter, edited): ((id: String, record: LoadRecord)?, LoadRecord?)
        for load in loads.sorted(by: { $0.record.lines < $1.record.lines }) {
            guard let content = load.record.plan?.content else { continue }
            if (1..<file.content.lines).contains(content.lines),
                hexadecimal(try lines.line(at: content.lines - 1).order) == content.order
            {
                shorter = load
            } else if content.opening != nil, content.opening == file.content.opening {
                edited = load.record
            }
        }
        guard !file.isKeyed else { return shorter }
        if let edited {
            throw similar(
                "has the same first \(CheckedFile.openingLines) lines as a file that was loaded at \(edited.time), "
                    + "but differs later. If it was edited or cut, load only the lines that are new")
        }
        if let id = shorter?.id, let other = loads.first(where: { $0.record.plan?.previous == id }) {
            throw similar("continues an earlier load, but so did another file at \(other.record.time)")
        }
        if let record = shorter?.record, !settings.hasGrown {
            throw similar(
                "begins with the \(counted(record.lines, "line")) of a load at \(record.time). If the file has "
                    + "grown, add --grown to send only the rest")
        }
        return shorter
    }

    /// The record's id covers the lines, but neither their order nor the unused columns.
    private func requireSameFile(as record: LoadRecord) throws(CommandFailure) {
        guard let content = record.plan?.content, record.isUnfinished || !file.isKeyed else { return }
        if content.order != file.content.order {
            let advice = record.isUnfinished ? ", which is unfinished. Complete it in its own order" : ""
            throw similar("has the lines of a load at \(record.time) in another order\(advice)")
        }
        if content.unused != file.content.unused, !record.isUnfinished {
            throw similar("has the commands of a load at \(record.time), and differs only in unused columns")
        }
    }

    private func similar(_ finding: String) -> CommandFailure {
        CommandFailure(
            .refused, "similar-load",
            "\(file.name) \(finding). If all its lines are new, add --label with a name for it, such as its date. "
                + "Nothing was sent.")
    }

    // MARK: Steps

    /// Sends what is missing of this file's load, or of a shorter one that it continues.
    /// - Parameter isWanted: whether its refusals belong in the report.
    /// - Returns: how many lines are done.
    private mutating func complete(_ id: String, _ record: LoadRecord, isWanted: Bool) async throws -> Int {
        var record = record
        if let restarted = try await table.restartIfSetBack(id, record) {
            // The keys of a file in another order belong to other places in it.
            if id == file.id { try requireSameFile(as: restarted) }
            notes = [
                "A restore or recovery may have undone lines of this load, so they were sent again under their keys."
            ]
            record = restarted
        }
        guard let plan = record.plan else { return 0 }
        if let previous = plan.previous, record.done == plan.skipped, record.sent > plan.skipped {
            let done = try await complete(previous, try await table.record(previous), isWanted: false)
            guard done == plan.skipped else { return done }
        }
        if record.isUnfinished, refusedFile == nil, let path = settings.refusedPath {
            refusedFile = try RefusedLines(path: path, of: file, keeping: record.done > plan.skipped ? record.done : 0)
        }
        func end(after done: Int) -> Int { min(done + plan.step, plan.content.lines) }
        while record.isUnfinished, !isStopping() || record.sent > record.done {
            progress(record.done)
            let isAllowed = record.sent > record.done
            let done = isAllowed ? end(after: record.done) : record.done
            do {
                let refused = isAllowed ? try await send(record.done..<done, of: id, record) : 0
                let isLast = isStopping()
                record = try await table.advance(
                    id, record, done: done, sent: isLast ? done : end(after: done), refused: refused)
                if isLast { break }
            } catch {
                throw stopped(by: error, record)
            }
        }
        if isWanted { report.refused += record.refused }
        return record.done
    }

    /// - Returns: how many were refused.
    private mutating func send(_ step: Range<Int>, of id: String, _ record: LoadRecord) async throws -> Int {
        var items: [LineSender.Item] = []
        for index in step { items.append(LineSender.Item(index: index, line: try lines.line(at: index).line)) }
        let sender = LineSender(
            cluster: cluster, target: file.target, load: id, position: try FeedPosition(record.beforeDoubt),
            timeout: settings.timeout)
        var outcome = await sender.send(items, stopsAtDoubt: !settings.skipsDoubtful)
        report.applied += outcome.applied
        if let failure = outcome.failure { throw failure }
        guard outcome.doubtful.isEmpty || settings.skipsDoubtful else {
            let (first, last) = (outcome.doubtful.map(\.line.number).min() ?? 0, items.last?.line.number ?? 0)
            throw CommandFailure(
                .refused, "in-doubt",
                "lines \(first) to \(last) of \(file.name) may have been sent before, and the cluster has forgotten "
                    + "keys since. It cannot tell which of them have counted, so the load stops there. Add "
                    + "--skip-doubtful --refused FILE to load the rest and get the lines in doubt with their keys. "
                    + "`holdfast kinds set \(file.target.kind) --remember-keys` gives later loads more time.")
        }
        for item in outcome.doubtful {
            let key = String(decoding: sender.key(of: item), as: UTF8.self)
            outcome.refused.append((item.index, item.line, "in doubt: it may have counted, under the key \(key)"))
        }
        outcome.refused.sort { $0.index < $1.index }
        try refusedFile?.append(outcome.refused)
        for (_, line, reason) in outcome.refused.prefix(Self.refusalsShownMax - refusalsShown) {
            notes.append("line \(line.number): \(Printable.text(reason))")
            refusalsShown += 1
        }
        return outcome.refused.count
    }

    private func stopped(by error: any Error, _ record: LoadRecord) -> CommandFailure {
        var failure = CommandFailure.describing(error)
        // Running it again does not help with these.
        guard failure.code != "in-doubt", failure.code != Failure.Code.unknownCommand.rawValue else { return failure }
        // Exit code 69 would say that nothing happened.
        if failure.kind == .unavailable { (failure.kind, failure.code) = (.outcomeUnknown, "outcome-unknown") }
        failure.message =
            "the load stopped with \(grouped(record.done)) of \(grouped(file.content.lines)) lines done, and up to "
            + "\(grouped(record.sent - record.done)) more under way. Run it again soon to complete it; no line will "
            + "count twice. The cause: \(failure.message)"
        return failure
    }
}

extension LoadRecord {
    fileprivate var lines: Int { plan?.content.lines ?? 0 }
    fileprivate var isUnfinished: Bool { done < lines }
    fileprivate var time: String { Timestamp.iso8601(milliseconds: begunAt?.milliseconds ?? 0) }
}
