import ArgumentParser
import Foundation
import HoldfastNode
import HoldfastOperations
import HoldfastProcesses
import Synchronization

struct EntityLoad: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "load",
        abstract: "Send a command for each line of a file, once.",
        discussion: """
            The file has the columns id, one for each member of the command, and optionally key. Each entity gets its \
            lines in their order. For example: entity load account deposit deposits.csv

            \(LoadOptions.discussion)
            """)

    @Argument(help: "The entities' kind, as in counter.")
    var kind: String

    @Argument(help: ArgumentHelp("The command's name.", valueName: "command"))
    var name: String

    @OptionGroup var options: LoadOptions

    func run() async throws { try await options.load(kind: kind, command: name) }
}

struct CounterLoading: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "load",
        abstract: "Increment a counter for each line of a file, once.",
        discussion: "The file has the columns id, by, and optionally key.\n\n\(LoadOptions.discussion)")

    @OptionGroup var options: LoadOptions

    func run() async throws { try await options.load(kind: Counter.kind, command: "increment") }
}

struct LoadOptions: ParsableArguments, Sendable {
    static let discussion = """
        All lines are checked before the first is sent. The cluster records the load, so loading the same lines again \
        only completes what is missing. The exit code is 65 if lines were refused.
        """

    @Argument(
        help: ArgumentHelp("CSV with a header, or JSON lines; - for standard input.", valueName: "file"),
        completion: .file())
    var path: String

    @Option(
        name: .customLong("column"),
        help: ArgumentHelp("Read a value from another column, as in id=customer. Repeatable.", valueName: "name=header")
    )
    var columns: [String] = []

    @Option(help: ArgumentHelp("Write refused lines here, with the reasons.", valueName: "file"), completion: .file())
    var refused: String?

    @Option(
        help: ArgumentHelp(
            "Tells this load from others with the same lines, which then count again: a date, say.", valueName: "text"))
    var label = ""

    @Flag(help: "The file was loaded when it was shorter: send only its new lines.")
    var grown = false

    @Flag(help: "Treat lines as refused if the cluster no longer knows whether they have counted.")
    var skipDoubtful = false

    @Flag(help: "Only check the file; this needs no cluster.")
    var dryRun = false

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func validate() throws {
        guard !skipDoubtful || refused != nil else {
            throw ValidationError("--skip-doubtful needs --refused FILE, which then lists the skipped lines.")
        }
    }

    func load(kind: String, command: String) async throws {
        let target = try LoadTarget(kind: kind, command: command, titles: columns, kinds: Program.current.kinds)
        guard !dryRun else {
            let file = try check(target) { _, _ in }
            let lines = file.content.lines
            return output.show(
                Loader.Report(load: file.id, lines: lines),
                text: "\(grouped(lines)) \(lines == 1 ? "line" : "lines") checked, nothing sent")
        }
        let spool = try Spool()
        var writer = Spool.Writer(spool)
        let file = try check(target) { try writer.add($0, order: $1) }
        try writer.flush()
        let exitCode = Mutex<Int32?>(nil)
        try await withSignalHandler {
            try await cluster.withCluster { try await send(file, spool, to: $0) { exitCode.withLock { $0 } } }
        } handler: {
            await Interruption.handle { code in
                exitCode.withLock { $0 = code }
                let start = StandardError.isTerminal ? "\n" : ""
                note(start + "Finishing the lines under way. A second Ctrl-C stops at once.")
            }
        }
    }

    private func check(_ target: LoadTarget, keep: (LoadLine, UInt64) throws -> Void) throws -> CheckedFile {
        let name = path == "-" ? "standard input" : path
        let descriptor = path == "-" ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC)
        var status = stat()
        guard descriptor >= 0, fstat(descriptor, &status) == 0 else {
            throw CommandFailure.noSuchThing("\(name) cannot be read: \(errorText())")
        }
        defer { if path != "-" { close(descriptor) } }
        let isRegular = status.st_mode & S_IFMT == S_IFREG
        let size = isRegular ? Int64(status.st_size) : nil
        var other = stat()
        if let refused, isRegular, stat(refused, &other) == 0,
            (other.st_dev, other.st_ino) == (status.st_dev, status.st_ino)
        {
            throw CommandFailure.usage("--refused would overwrite \(name); name another file.")
        }
        let file = try output.withProgress("checking", .bytes) { bar in
            try CheckedFile(
                TextLines(file: descriptor, name: name), name: name, target: target, label: label,
                keepsSource: refused != nil, progress: { if $0 >= 1 << 20 { bar.show($0, of: size) } },
                keep: keep)
        }
        if !file.unusedColumns.isEmpty {
            note("Unused columns: \(Printable.text(file.unusedColumns.prefix(20).joined(separator: ", ")))")
        }
        if !target.knowsMembers, file.table != nil {
            note(
                "This program does not know the members of \(target.command), so values that are JSON are sent as such."
            )
        }
        return file
    }

    /// - Parameter signalExit: the exit code, once a signal has arrived.
    private func send(
        _ file: CheckedFile, _ spool: Spool, to cluster: Cluster, signalExit: @escaping () -> Int32?
    ) async throws {
        let total = file.content.lines
        let bar = ProgressBar("loading", .count("lines"), isQuiet: output.json)
        let settings = Loader.Settings(
            hasGrown: grown, skipsDoubtful: skipDoubtful, refusedPath: refused, timeout: self.cluster.longLimit)
        var loader = try await Loader(file, spool, to: cluster, settings) {
            signalExit() != nil
        } progress: {
            bar.show(Int64($0), of: Int64(total))
        }
        let done: Int
        do {
            defer { bar.end() }
            done = try await loader.run()
        }
        for line in loader.notes { note(line) }
        if done < total, let code = signalExit() {
            note("Stopped after \(grouped(done)) of \(grouped(total)) lines. Load the file again to complete it.")
            Foundation.exit(code)
        }
        let report = loader.report
        output.show(
            report,
            text: "\(grouped(report.applied)) applied, \(grouped(report.repeated)) repeated, "
                + "\(grouped(report.refused)) refused")
        guard report.refused > 0 else { return }
        throw CommandFailure(
            .refused, "refused",
            "\(grouped(report.refused)) of \(grouped(total)) lines \(report.refused == 1 ? "was" : "were") refused. "
                + "Loading the file again does not retry them; load them as a file of their own.")
    }

    /// Not with `--json`, where standard error has only errors.
    private func note(_ text: String) {
        if !output.json { StandardError.line(text) }
    }
}
