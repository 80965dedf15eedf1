import Foundation
import HoldfastNode
import HoldfastOperationSupport
import HoldfastPrimitives

/// Sends those lines of a file that the cluster does not have.
///
/// A load goes in steps. Its record allows a step before its lines are sent, and counts it as done once all have their
/// answer. So a crash leaves one step in doubt, and the keys of its lines tell which have taken effect.
struct Loader {
    private let file: CheckedFile
    private let spool: Spool
    private let cluster: Cluster
    private let options: FileLoad.Options
    private let table: LoadTable
    private let isStopping: () -> Bool
    private let progress: (Int) -> Void

    private var report: FileLoad.Report
    private var lines: Spool.Reader
    private var refusedFile: RefusedLines?
    private var refusalsShown: [RefusalKind: Int] = [:]
    private var repeatedKeys: (count: Int, first: LoadLine?) = (0, nil)

    private enum RefusalKind { case refused, inDoubt, undelivered, earlier }

    private static let refusalsShownMax = 10
    /// How long keys must be remembered for files that overlap, unless the options say.
    private static let overlapMin = Duration.seconds(86_400)

    /// - Parameters:
    ///   - isStopping: if true, the load ends after the current step, with no line in doubt.
    ///   - progress: gets the number of lines that are done.
    init(
        _ load: FileLoad, to cluster: Cluster, isStopping: @escaping () -> Bool, progress: @escaping (Int) -> Void
    ) async throws {
        file = load.file
        spool = load.spool
        options = load.file.target.options
        report = FileLoad.Report(load.file)
        self.cluster = cluster
        self.isStopping = isStopping
        self.progress = progress
        table = try await LoadTable(cluster, kind: file.target.kind, timeout: options.timeout)
        lines = Spool.Reader(spool)
    }

    mutating func run() async throws -> FileLoad.Report {
        guard file.content.lines > 0 else { return report }
        var record = try await table.record(file.id)
        if options.makesKeys, record.plan == nil || record.isUnfinished, let advice = try await keyWindowAdvice() {
            throw OperationFailure.usage("\(advice) Nothing was sent.")
        }
        if record.plan == nil { report.warnings = try await LoadComparison(file: file).warnings(in: table) }
        guard report.warnings.isEmpty || options.isConfirmed else {
            throw OperationFailure(
                .refused, "similar-load",
                "\(report.warnings.joined(separator: " ")) If the file is right as it is, add --confirm. Nothing was sent."
            )
        }
        var claim = 0
        while record.plan == nil {
            let others = try await table.loads(beginningWith: file.content.head).filter { $0.id != file.id }
            var earlier = EarlierLoads(of: file, spool, in: table)
            let previous = try await earlier.continued(among: others)
            if let previous {
                let done = try await complete(previous.id, previous.record, isWanted: previous.record.isUnfinished)
                guard done == previous.record.lines else { return try await conclude(previous.id, done: done) }
            }
            let plan = LoadRecord.Plan(
                content: file.content, step: file.step, previous: previous?.id, skipped: previous?.record.lines ?? 0)
            claim = max(claim, others.count) + 1
            try await table.begin(file.id, plan, claiming: file.isKeyed ? nil : claim)
            record = try await table.record(file.id)
        }
        try file.requireSame(as: record)
        if record.isUnfinished { try await table.recordConventions(of: file) }
        // Also for a repeated load, which may have been recorded under another name, or without any.
        _ = try await table.claimName(of: file)
        if !record.isUnfinished {
            let advice = file.isKeyed ? "" : " To count them once more, add --label."
            report.notes.append("These lines were loaded at \(record.time).\(advice)")
        } else if options.hasGrown, !file.isKeyed, let skipped = record.plan?.skipped {
            report.notes.append(
                skipped == 0
                    ? "The file continues no earlier load, so all its lines count."
                    : "The file begins with the \(counted(skipped, "line")) of an earlier load, and only the rest counts."
            )
        }
        return try await conclude(file.id, done: try await complete(file.id, record, isWanted: true))
    }

    /// Nil if the kind remembers keys for long enough.
    private func keyWindowAdvice() async throws -> String? {
        let window = try await table.keyWindow()
        guard window < options.overlap ?? Self.overlapMin else { return nil }
        let days = max(35, (options.overlap?.components.seconds ?? 0) / 86_400 + 1)
        return "“\(file.target.kind)” may forget a key after \(grouped(window.components.seconds)) s, and cannot "
            + "recognize its line in a later file then. Set a time that is longer than your files overlap, as in "
            + "`holdfast kinds set \(file.target.kind) --remember-keys \(days)d`."
    }

    /// Accounts for the lines that this run has not sent.
    private mutating func conclude(_ id: String, done: Int) async throws -> FileLoad.Report {
        let refused = try await table.refusals(through: id)
        report.refusedEarlier = max(0, refused - report.refused)
        report.repeated = done - report.applied - report.refused - report.refusedEarlier
        if let line = repeatedKeys.first {
            report.notes.append(
                "\(counted(repeatedKeys.count, "line has", "lines have")) a key that the same entity had before, in this "
                    + "file, elsewhere, or in an attempt whose response came too late, and did not count again. "
                    + "The first is \(line.key.shown) in line \(line.number)."
            )
        }
        if options.makesKeys, report.applied == report.lines {
            report.notes.append(
                "No line was known by its key. Any that were loaded without keys, or with other columns or values in "
                    + "their keys, have counted again.")
        }
        // The load is complete, so a node that fails now must not fail it.
        if file.isKeyed, !options.makesKeys, report.applied > 0, let advice = try? await keyWindowAdvice() {
            report.notes.append(advice)
        }
        if report.refusedEarlier > 0 {
            report.notes.append(
                "\(counted(report.refusedEarlier, "line was", "lines were")) refused while the file was shorter, and "
                    + "no run retries them.")
        }
        guard let path = options.refusedPath else { return report }
        if refusedFile?.hasReplaced == true { report.notes.append("This load has replaced what was in \(path).") }
        let missing = refused - (refusedFile?.count ?? 0)
        if missing > 0 {
            report.notes.append("This run has not written the refusals of other runs (\(grouped(missing))) to \(path).")
        }
        return report
    }

    // MARK: Steps

    /// Sends what is missing of this file's load, or of a shorter one that it continues.
    /// - Parameter isWanted: whether its refusals belong in the report.
    /// - Returns: how many lines are done.
    private mutating func complete(_ id: String, _ record: LoadRecord, isWanted: Bool) async throws -> Int {
        var record = record
        if let restarted = try await table.restartIfSetBack(id, record) {
            // The keys of a file in another order belong to other places in it.
            if id == file.id { try file.requireSame(as: restarted) }
            // Notes on what had been loaded no longer hold.
            report.notes =
                FileLoad.Report(file).notes + [
                    "A restore or recovery may have undone lines of this load, so they were sent again under their keys."
                ]
            record = restarted
        }
        guard let plan = record.plan else { return 0 }
        if let previous = plan.previous, record.done == plan.skipped, record.sent > plan.skipped {
            let done = try await complete(previous, try await table.record(previous), isWanted: false)
            guard done == plan.skipped else { return done }
        }
        if record.isUnfinished, refusedFile == nil, let path = options.refusedPath {
            refusedFile = try RefusedLines(path: path, of: file, keeping: record.done)
        }
        var oldest: LoadRecord?
        if options.makesKeys, record.isUnfinished {
            oldest = try await table.oldest(
                sharingWith: (id, record), series: file.target.series, overlap: options.overlap)
        }
        let setbacks = try await table.setbacks(of: id)
        let doneBefore = record.done
        if isWanted {
            let earlier = setbacks.filter { $0.key < doneBefore }.compactMap(\.value.last)
            report.undelivered += earlier.flatMap(\.undelivered).count
            // Their positions would name other lines in a file with another order.
            if id != file.id || plan.content.order == file.content.order { try show(earlier: earlier) }
        }
        func end(after done: Int) -> Int { min(done + plan.step, plan.content.lines) }
        while record.isUnfinished, !isStopping() || record.hasStepUnderWay {
            progress(record.done)
            do {
                var done = record.done
                var outcome = LineSender.Outcome()
                if record.hasStepUnderWay {
                    done = end(after: record.done)
                    outcome = try await send(record.done..<done, of: id, record, sharingWith: oldest)
                    let found = LoadTable.Setbacks(
                        refused: outcome.refused.map(\.index), undelivered: outcome.undelivered.map(\.index).sorted())
                    try await table.record(found, of: id, step: record.done, after: setbacks[record.done] ?? [])
                }
                let isLast = isStopping()
                let allowed = isLast ? done : end(after: done)
                record = try await table.advance(
                    id, record, done: done, sent: allowed, refused: outcome.refused.count, entries: outcome.entries)
                if isLast { break }
            } catch {
                throw stopped(by: error, record)
            }
        }
        if isWanted { report.refused += record.refused }
        return record.done
    }

    /// - Parameter oldest: the first load that may have sent some of these lines, if others than this one may have.
    private mutating func send(_ step: Range<Int>, of id: String, _ record: LoadRecord, sharingWith oldest: LoadRecord?)
        async throws -> LineSender.Outcome
    {
        var items: [LineSender.Item] = []
        for index in step { items.append(LineSender.Item(index: index, line: try lines.line(at: index).line)) }
        let sender = LineSender(
            cluster: cluster, target: file.target, load: id,
            position: try FeedPosition(oldest?.start ?? record.beforeDoubt),
            timeout: options.timeout, isTagged: table.isTagged)
        var outcome = await sender.send(items, stopsAtDoubt: !options.skipsDoubtful)
        report.applied += outcome.applied
        repeatedKeys.count += outcome.repeatedKeys.count
        if repeatedKeys.first == nil { repeatedKeys.first = outcome.repeatedKeys.min { $0.index < $1.index }?.line }
        if let failure = outcome.failure { throw failure }
        guard outcome.doubtful.isEmpty || options.skipsDoubtful else {
            let first = outcome.doubtful.map(\.line.number).min() ?? 0
            let last = items.last?.line.number ?? 0
            let advice =
                options.makesKeys
                ? "If the file shares no line with a load as old as \((oldest ?? record).time), give --overlap "
                    + "a time that does not reach back to that load. Otherwise remove such lines first. "
                : "Add --skip-doubtful --refused FILE to load the rest and get the lines in doubt with their keys. "
            throw OperationFailure(
                .refused, "in-doubt",
                "lines \(first) to \(last) of \(file.name) may have been sent before, and the cluster has forgotten "
                    + "keys since. It cannot tell which of them have counted, so the load stops there. "
                    + advice
                    + "`holdfast kinds set \(file.target.kind) --remember-keys` gives later loads more time.")
        }
        for item in outcome.doubtful {
            let key = String(decoding: sender.key(of: item), as: UTF8.self)
            outcome.refused.append((item.index, item.line, "in doubt: it may have counted, under the key \(key)"))
        }
        outcome.refused.sort { $0.index < $1.index }
        try refusedFile?.append(outcome.refused)
        let doubtful = Set(outcome.doubtful.map(\.index))
        for (index, line, reason) in outcome.refused {
            show(reason, of: line, as: doubtful.contains(index) ? .inDoubt : .refused)
        }
        report.undelivered += outcome.undelivered.count
        for (_, line, reason) in outcome.undelivered {
            show("it took effect, but \(reason)", of: line, as: .undelivered)
        }
        if let (line, reason) = outcome.unconfirmed.first {
            report.notes.append(
                "The `also` of \(counted(outcome.unconfirmed.count, "line")) is not confirmed; a refusal shows in the "
                    + "ledger's events `undelivered`. Line \(line.number): \(Printable.text(reason))")
        }
        return outcome
    }

    /// Reports what earlier runs have found. The reasons are not stored, as they may name entities.
    private mutating func show(earlier steps: [LoadTable.Setbacks]) throws {
        let undelivered = steps.flatMap(\.undelivered).sorted()
        for index in undelivered.prefix(Self.refusalsShownMax) {
            let reason = "it took effect in an earlier run, but a change of its `also` was refused or dropped"
            show(reason, of: try lines.line(at: index).line, as: .undelivered)
        }
        let refused = steps.flatMap(\.refused).sorted()
        let reason = "an earlier run has refused it, or skipped it as doubtful"
        for index in refused.prefix(Self.refusalsShownMax) {
            show(reason, of: try lines.line(at: index).line, as: .earlier)
        }
        // An existing file may have the reasons, or corrections.
        guard let path = options.refusedPath, refusedFile == nil, !refused.isEmpty, access(path, F_OK) != 0 else {
            return
        }
        refusedFile = try RefusedLines(path: path, of: file, keeping: 0)
        for step in steps.sorted(by: { $0.refused.lexicographicallyPrecedes($1.refused) }) {
            let found = try step.refused.map { ($0, try lines.line(at: $0).line, RefusedLines.warning + reason) }
            try refusedFile?.append(found)
        }
    }

    private mutating func show(_ refusal: String, of line: LoadLine, as kind: RefusalKind) {
        guard refusalsShown[kind, default: 0] < Self.refusalsShownMax else { return }
        report.notes.append("line \(line.number): \(Printable.text(refusal))")
        refusalsShown[kind, default: 0] += 1
    }

    private func stopped(by error: any Error, _ record: LoadRecord) -> OperationFailure {
        var failure = OperationFailure.describing(error)
        // Running it again does not help with these.
        guard failure.code != "in-doubt", failure.code != Failure.Code.unknownCommand.rawValue else { return failure }
        // Exit code 69 would say that nothing happened.
        if failure.kind == .unavailable {
            failure.kind = .outcomeUnknown
            failure.code = "outcome-unknown"
        }
        failure.message =
            "the load stopped with \(grouped(record.done)) of \(grouped(file.content.lines)) lines done, and up to "
            + "\(grouped(record.sent - record.done)) more under way. Run it again soon to complete it; no line will "
            + "count twice. The cause: \(failure.message)"
        return failure
    }
}

extension LoadRecord {
    /// Whether it allows lines that it does not count as done yet.
    fileprivate var hasStepUnderWay: Bool { sent > done }
}
