import ArgumentParser
import Foundation
import HoldfastGateway
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import HoldfastProcesses

struct JournalExport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Export a journal or a backup as JSON lines.",
        discussion: """
            Each line contains one log entry, with its shard, index and time; `docs/reference/journal-format.md` \
            describes the lines. `holdfast journal import` creates a new cluster from the export.

            The export of a running node is a consistent snapshot. The node's write-ahead log grows until the export \
            ends, so export a backup instead if the node is busy and its journal is large.
            """)

    @Option(help: ArgumentHelp("The node's data directory.", valueName: "dir"), completion: .directory)
    var data: String?

    @Option(help: ArgumentHelp("The backup of a node or a cluster.", valueName: "path"), completion: .file())
    var from: String?

    @Option(help: ArgumentHelp("The file to create. Default: standard output.", valueName: "file"), completion: .file())
    var to: String?

    @Flag(help: "Export even if the journal lacks shards, such as to rescue the commands of a lost node.")
    var partial = false

    @OptionGroup var output: OutputOptions

    func validate() throws {
        guard (data == nil) != (from == nil) else { throw ValidationError("name one of --data DIR and --from BACKUP.") }
    }

    func run() throws {
        let reader = try data.map { try JournalReader(directory: $0) } ?? BackupSource(from!).reader
        defer { reader.close() }
        let sink = try LineSink(path: to)
        defer { sink.discard() }
        let entries = try output.withProgress("exporting") {
            try Exporter.write(reader, isPartial: partial, progress: $0.show, line: sink.write)
        }
        try sink.finish()
        // An export has the unconfirmed events and the erasures, so of all that a file may lack only shards matter.
        let status = try JournalStatus(ofFile: reader.path)
        if let missing = status.shardsMissing, missing > 0, !output.json || to == nil {
            StandardError.line(
                "note: the export is incomplete, with \(counted(missing, "shard")) missing or behind. For all of them, "
                    + "export a `holdfast cluster backup`.")
        }
        guard let to else { return }
        output.show(
            Exported(path: to, entries: entries, lines: sink.lines, journalStatus: status),
            text: "\(to): \(counted(entries, "entry", "entries")) in \(sink.lines) lines")
    }

    private struct Exported: Encodable {
        var path: String
        var entries: Int
        var lines: Int
        var journalStatus: JournalStatus
    }
}

struct JournalImport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Create a node's data directory from an export.",
        discussion: """
            The node that starts on the directory forms a new cluster with a new UUID. If a line is invalid, its \
            number is reported and nothing is created.
            """)

    @Option(help: ArgumentHelp("The export. Default: standard input.", valueName: "file"), completion: .file())
    var from: String?

    @Option(
        help: ArgumentHelp("The destination directory, which must be empty or not exist yet.", valueName: "dir"),
        completion: .directory)
    var data: String

    @Flag(
        help: "Import even if the export lacks entries. Messages between entities may then be lost or delivered twice.")
    var partial = false

    @OptionGroup var output: OutputOptions

    func run() throws {
        var lines = try LineSource(path: from)
        defer { lines.end() }
        let size = from.flatMap { try? FileManager.default.attributesOfItem(atPath: $0)[.size] as? Int }
        var importer = Importer(name: from ?? "standard input", isPartial: partial)
        try NewFolder(data, for: "import").fill { folder in
            try output.withProgress("importing", .bytes) { bar in
                try importer.write(
                    &lines, to: folder.draft, output.firstCheckpoints,
                    verifying: ProgressBar("verifying", isQuiet: output.json).show,
                    progress: { bar.show($0, of: size.map(Int64.init)) })
            }
            try folder.moveIntoPlace()
        }
        let summary = importer.summary
        summary.notes?.forEach(StandardError.line)
        let entries = counted(summary.entries, "entry", "entries")
        output.show(
            summary,
            lines: ["\(data): \(entries) of \(counted(summary.shards, "shard")), as cluster \(summary.cluster)"]
                + JournalRestore.nextSteps(data, paused: summary.pausedEffects, withoutStates: summary.withoutStates))
    }
}

/// The target of an export: standard output, or a file that gets its name when it is complete and durable.
final class LineSink {
    private let path: String?
    /// The file's path, with links resolved; nil for standard output, a pipe or a device.
    private let target: String?
    private let draft: String
    private var file: Int32
    private var buffer: [UInt8] = []
    private(set) var lines = 0
    private lazy var isShown = isatty(file) == 1

    private static let bufferBytes = 256 << 10

    /// - Throws: 74 if the file exists, or cannot be created.
    init(path: String?) throws(CommandFailure) {
        self.path = path
        guard let path else {
            target = nil
            draft = ""
            file = STDOUT_FILENO
            return
        }
        if FileKind.isStream(path) {
            target = nil
            draft = ""
            file = open(path, O_WRONLY | O_CLOEXEC)
            guard file >= 0 else { throw DurableFile.failed(path) }
            return
        }
        let target = try DurableFile.resolved(path)
        self.target = target
        draft = target + "." + DraftName.make(for: "export")
        guard !FileManager.default.fileExists(atPath: target) else {
            throw CommandFailure.cannotWrite("\(path) already exists. Name another one.")
        }
        Drafts.add(draft)
        file = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 else {
            let code = errno
            Drafts.remove(draft)
            throw DurableFile.failed(path, at: draft, code)
        }
    }

    /// Writes a line, which includes its line end.
    func write(_ line: [UInt8]) throws(CommandFailure) {
        // An export has a digest of its bytes, so it is escaped only where nobody can import it.
        buffer += isShown ? Array(Printable.text(String(decoding: line, as: UTF8.self), keepsLines: true).utf8) : line
        lines += 1
        if buffer.count >= Self.bufferBytes { try drain() }
    }

    /// On return the file is durable and has its name.
    func finish() throws(CommandFailure) {
        try drain()
        guard let target else { return }
        guard fsync(file) == 0 else { throw DurableFile.failed(target) }
        close(file)
        file = -1
        try DurableFile.renameWithoutReplacing(draft, to: target)
        Drafts.remove(draft)
    }

    /// Deletes the draft, unless `finish` has given it its name.
    func discard() {
        guard target != nil else { return }
        if file >= 0 { close(file) }
        unlink(draft)
        Drafts.remove(draft)
    }

    private func drain() throws(CommandFailure) {
        guard writeAll(buffer, to: file) else {
            // The reader has ended, as with `head`.
            if target == nil, errno == EPIPE { CommandExit.done.exit() }
            throw DurableFile.failed(path ?? "standard output")
        }
        buffer.removeAll(keepingCapacity: true)
    }
}
