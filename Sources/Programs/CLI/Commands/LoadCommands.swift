import ArgumentParser
import Foundation
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import Synchronization

struct EntityLoad: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "load",
        abstract: "Send a command exactly once for each line of a file.",
        discussion: """
            The file needs the column `id`, and a column for each field of the command. An optional column `key` \
            gives each line an idempotency key. Each entity receives its commands in the order of the file. For \
            example: entity load account deposit deposits.csv

            \(LoadOptions.discussion)
            """)

    @Argument(help: "The entities' kind, such as `counter`.")
    var kind: String

    @Argument(help: ArgumentHelp("The command's name.", valueName: "command"))
    var name: String

    @OptionGroup var options: LoadOptions

    func run() async throws { try await options.load(kind: kind, command: name) }
}

struct CounterLoading: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "load",
        abstract: "Increment a counter exactly once for each line of a file.",
        discussion: """
            The file needs the columns `id` (the counter) and `by` (the amount). An optional column `key` gives \
            each line an idempotency key.\n\n\(LoadOptions.discussion)
            """)

    @OptionGroup var options: LoadOptions

    func run() async throws { try await options.load(kind: Counter.kind, command: "increment") }
}

struct LoadOptions: ParsableArguments, Sendable {
    static let discussion = """
        All lines are checked before the first is sent. The cluster records the load, so loading the same file \
        again sends only the lines that have not been applied yet. A line that appears in several files is applied \
        each time, unless it has an idempotency key. If the file may conflict with an earlier load, nothing is \
        sent. The exit code is then 65, as it is if lines were refused. You can repeat --column, --ignore, --decimals, --skip-line and --key-from.
        """

    @Argument(
        help: ArgumentHelp(
            "A CSV file with a header, JSON lines, or a JSON array. Use - for standard input.", valueName: "file"),
        completion: .file())
    var path: String

    @Option(
        name: .customLong("column"),
        help: ArgumentHelp(
            """
            Map a field to a column with a different name. For example, id=customer reads the ID from the column \
            customer. You can repeat this option.
            """, valueName: "name=header")
    )
    var columns: [String] = []

    @Option(
        help: ArgumentHelp(
            "Treat a column as if the file did not have it. You can repeat this option.", valueName: "header"))
    var ignore: [String] = []

    @Option(
        help: ArgumentHelp(
            """
            Convert a field's decimal numbers to integers by moving the decimal point this many places to the \
            right. For example, by=2 loads 27.50 as 2750. You can repeat this option.
            """, valueName: "name=places"))
    var decimals: [String] = []

    @Option(
        help: ArgumentHelp("The decimal separator that the file uses: point or comma.", valueName: "mark"),
        transform: { text in
            let marks: [String: Character] = ["point": ".", ".": ".", "comma": ",", ",": ","]
            guard let mark = marks[text] else { throw ValidationError("it must be point or comma.") }
            return mark
        })
    var decimalMark: Character?

    @Option(
        help: ArgumentHelp(
            "Skip one line, such as a total. Give its line number, or `last`. You can repeat this option.",
            valueName: "line"))
    var skipLine: [String] = []

    @Flag(help: "Skip lines whose ID or a required value is empty.")
    var skipEmpty = false

    @Flag(help: "Skip lines with a cell such as Total, Subtotal or “Total: Account”, and “ann Total” below “ann”.")
    var skipTotals = false

    @Flag(help: "Read quotes as ordinary characters.")
    var noQuotes = false

    @Flag(
        help: """
            Load lines that look like mistakes, such as a row of totals, as ordinary data. The command prints a \
            note instead of rejecting the file.
            """)
    var asWritten = false

    @Option(
        help: ArgumentHelp(
            """
            Derive each line's idempotency key from this column, so that a line that appears in several files is \
            applied once. \
            You can repeat this option.
            """, valueName: "header"))
    var keyFrom: [String] = []

    @Flag(
        help: """
            Derive each line's idempotency key from all of its columns. Use this only if rows never change between \
            files. Identical lines within one file are all applied.
            """)
    var keyFromLine = false

    @Flag(
        help: """
            Allow idempotency keys to be derived from different columns than in earlier loads, for example for a new \
            data source.
            """)
    var newColumns = false

    @Option(
        help: ArgumentHelp(
            """
            How far back this file can overlap with earlier loads. For example, 7d promises that it repeats no \
            line that was first loaded more than seven days ago. Use it with --key-from or --key-from-line. By \
            default, the file may overlap with any earlier load.
            """, valueName: "time"),
        transform: { text in
            guard let period = Period(text) else { throw ValidationError("it must be a time, as in 12h or 7d.") }
            return Duration.seconds(period.seconds)
        })
    var overlap: Duration?

    @Option(
        help: ArgumentHelp("Write the refused lines to this file, with the reasons.", valueName: "file"),
        completion: .file())
    var refused: String?

    @Option(
        help: ArgumentHelp(
            """
            Mark this as a new load with a label, such as a date. The file is then applied even if an earlier load \
            had the same lines or the same name.
            """, valueName: "text"))
    var label: String?

    @Flag(help: "Send only the lines that were appended since this file was last loaded.")
    var grown = false

    @Flag(
        help: """
            When comparing this file with earlier loads, ignore the columns that the command does not read. Use \
            this if only those columns have changed.
            """)
    var ignoreUnused = false

    @Flag(
        help: """
            Load the file although it disagrees with earlier loads, for example in its --decimals or in the spelling \
            of the dates in its keys.
            """)
    var confirm = false

    @Flag(
        help: """
            When resuming a load, skip lines that may already have been applied but whose idempotency keys have \
            expired. You must also pass --refused, and the skipped lines are written to that file.
            """)
    var skipDoubtful = false

    @Flag(
        help: "Check the file and send nothing. If a cluster is reachable, also show the warnings about earlier loads.")
    var dryRun = false

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    private func fileOptions() throws -> FileLoad.Options {
        var options = FileLoad.Options()
        options.columns = columns
        options.ignoredColumns = ignore
        for option in decimals {
            let parts = option.split(separator: "=")
            guard parts.count == 2, let places = Int(parts[1]) else {
                throw CommandFailure.usage("--decimals is “\(option)”; write NAME=PLACES, as in --decimals by=2")
            }
            options.decimals[String(parts[0])] = places
        }
        options.decimalMark = decimalMark
        for line in skipLine where line != "last" {
            guard let number = Int(line) else {
                throw CommandFailure.usage("--skip-line is “\(line)”; write a line's number, or last")
            }
            options.skippedLines.insert(number)
        }
        options.skipsLastLine = skipLine.contains("last")
        options.skipsEmpty = skipEmpty
        options.skipsTotals = skipTotals
        options.hasQuotes = !noQuotes
        options.isAsWritten = asWritten
        options.keyColumns = keyFrom
        options.makesKeyFromLine = keyFromLine
        options.hasNewColumns = newColumns
        options.overlap = overlap
        options.ignoresUnused = ignoreUnused
        options.isConfirmed = confirm
        options.label = label ?? ""
        options.hasGrown = grown
        options.refusedPath = refused
        options.skipsDoubtful = skipDoubtful
        options.timeout = cluster.longLimit
        return options
    }

    func load(kind: String, command: String) async throws {
        let options = try fileOptions()
        let kinds = dryRun ? Self.offlineKinds(for: command) : [try await cluster.code(of: kind)].compactMap { $0 }
        guard !dryRun else {
            let comparison = try checking {
                try FileLoad.comparison(
                    of: path, command: command, ofKind: kind, knownKinds: kinds, options: options, progress: $0)
            }
            return await preview(comparison)
        }
        let load = try checking {
            try FileLoad(path, command: command, ofKind: kind, knownKinds: kinds, options: options, progress: $0)
        }
        for line in load.notes { note(line) }
        let shown = Set(load.notes)
        let exitCode = Mutex<Int32?>(nil)
        try await withSignalHandler {
            try await cluster.withCluster { try await send(load, to: $0, shown: shown) { exitCode.withLock { $0 } } }
        } handler: {
            await Interruption.handle { code in
                exitCode.withLock { $0 = code }
                let start = StandardError.isTerminal ? "\n" : ""
                note(start + "Finishing the lines in flight. A second Ctrl-C stops at once.")
            }
        }
    }

    /// A dry run must also work without a cluster, so it waits only briefly for one that the user has not named.
    private func preview(_ comparison: LoadComparison) async {
        var report = comparison.report
        let patience = cluster.isNamed || cluster.timeout != nil ? cluster.limit : .seconds(1)
        do {
            report.warnings = try await cluster.withCluster(within: patience) {
                try await comparison.warnings(in: $0, timeout: cluster.limit)
            }
        } catch {
            let reason = CommandFailure.describing(error).message
            report.notes.append("The file was not compared with earlier loads: \(reason)")
        }
        let lines = "\(grouped(report.lines)) \(report.lines == 1 ? "line" : "lines")"
        show(report, text: "\(lines) checked, nothing sent")
    }

    /// Without a cluster, only the command's name can tell a built-in ledger from an application's.
    private static func offlineKinds(for command: String) -> [any Entity.Type] {
        Ledger.commands.offered.contains { $0.name == command } ? Program.current.allKinds : Program.current.kinds
    }

    /// Shows a progress bar, unless the file is small.
    private func checking<Value>(_ body: (OperationProgress) throws -> Value) throws -> Value {
        try output.withProgress("checking", .bytes) { bar in
            try body { bytes, size in if bytes >= 1 << 20 { bar.show(bytes, of: size) } }
        }
    }

    /// - Parameter signalExit: the exit code, once a signal has arrived.
    private func send(
        _ load: FileLoad, to cluster: Cluster, shown: Set<String>, signalExit: @escaping @Sendable () -> Int32?
    ) async throws {
        let bar = ProgressBar("loading", .count("lines"), isQuiet: output.json)
        let report: FileLoad.Report
        do {
            defer { bar.end() }
            report = try await load.send(
                to: cluster, progress: { bar.show($0, of: $1) }, until: { signalExit() != nil })
        }
        let total = grouped(report.lines)
        if report.remaining > 0, let code = signalExit() {
            showNotes(of: report, except: shown)
            let done = grouped(report.lines - report.remaining)
            note("Stopped after \(done) of \(total) lines. Load the file again to complete it.")
            Foundation.exit(code)
        }
        let earlier = report.refusedEarlier > 0 ? ", \(grouped(report.refusedEarlier)) refused earlier" : ""
        let undelivered = report.undelivered > 0 ? ", \(grouped(report.undelivered)) with an undelivered `also`" : ""
        show(
            report, except: shown,
            text: "\(grouped(report.applied)) applied, \(grouped(report.repeated)) repeated, "
                + "\(grouped(report.refused)) refused\(earlier)\(undelivered)")
        if report.refused == 0, report.undelivered > 0 {
            throw CommandFailure(
                .findings, "unfinished",
                "\(grouped(report.undelivered)) of \(total) lines took effect, but a change of their `also` was "
                    + "refused or dropped. Do not load them again. The ledgers' events `undelivered` list the refusals."
            )
        }
        guard report.refused > 0 else { return }
        let label = report.refused == report.lines ? ", with a new --label if they are unchanged" : ""
        throw CommandFailure(
            .refused, "refused",
            "\(grouped(report.refused)) of \(total) lines \(report.refused == 1 ? "was" : "were") refused. "
                + "Loading the file again does not retry them. Read the reasons, and load those that should still count "
                + "as a file of their own\(label).")
    }

    private func show(_ report: FileLoad.Report, except shown: Set<String> = [], text: String) {
        var report = report
        // It may come from a variable that is not set.
        if label == "" { report.notes.append("--label is empty, and has no effect.") }
        showNotes(of: report, except: shown)
        output.show(report, text: text)
    }

    private func showNotes(of report: FileLoad.Report, except shown: Set<String>) {
        for line in report.notes where !shown.contains(line) { note(line) }
        for line in report.warnings { note("Warning: \(line)") }
        if !report.warnings.isEmpty, !confirm { note("The load needs --confirm.") }
    }

    /// Not with `--json`, where standard error has only errors.
    private func note(_ text: String) {
        if !output.json { StandardError.line(text) }
    }
}
