import ArgumentParser
import Foundation
import HoldfastGateway
import HoldfastJournal
import HoldfastOperations

struct JournalExport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Write everything that a journal or a backup holds of the entities as JSON lines.",
        discussion: """
            One entry a line, with its shard, index and time; `docs/reference/journal-format.md` describes the lines. A running node's export is as of one \
            moment. `holdfast journal import` makes a new cluster of it.
            """)

    @Option(help: ArgumentHelp("The node's folder.", valueName: "dir"), completion: .directory)
    var data: String?

    @Option(help: ArgumentHelp("The backup of a node or a cluster.", valueName: "path"), completion: .file())
    var from: String?

    @Option(
        help: ArgumentHelp("The file to make. Without it, standard output.", valueName: "file"), completion: .file())
    var to: String?

    @OptionGroup var output: OutputOptions

    func validate() throws {
        guard (data == nil) != (from == nil) else { throw ValidationError("name one of --data DIR and --from BACKUP.") }
    }

    func run() throws {
        let reader = try data.map { try JournalReader(directory: $0) } ?? BackupSource(from!).reader
        defer { reader.close() }
        let sink = try LineSink(path: to)
        do {
            let bar = ProgressBar("exporting", .count("entries"), isQuiet: output.json)
            defer { bar.end() }
            let entries = try Exportation.write(
                reader, progress: { bar.show($0, of: $1) }, line: { try sink.write($0) })
            try sink.finish()
            guard let to else { return }
            bar.end()
            if output.json {
                StandardOutput.json(Exported(path: to, entries: entries, lines: sink.lines))
            } else {
                StandardOutput.line("\(to): \(entries) entries in \(sink.lines) lines")
            }
        } catch {
            sink.discard()
            throw error
        }
    }

    private struct Exported: Encodable {
        var path: String
        var entries: Int
        var lines: Int
    }
}

struct JournalImport: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Make a new node's folder from an export.",
        discussion: """
            As with a restore, the node that starts on the folder is a cluster of one, with a UUID of its own. A line that cannot be used is \
            named by its number, and then nothing is made.
            """)

    @Option(help: ArgumentHelp("The export. Without it, standard input.", valueName: "file"), completion: .file())
    var from: String?

    @Option(
        help: ArgumentHelp("The folder to make; if it is there, it must be empty.", valueName: "dir"),
        completion: .directory)
    var data: String

    @OptionGroup var output: OutputOptions

    func run() throws {
        var lines = try LineSource(path: from)
        defer { lines.end() }
        let folder = try NewFolder(data, for: "import")
        let size = from.flatMap { try? FileManager.default.attributesOfItem(atPath: $0)[.size] as? Int }
        do {
            let bar = ProgressBar("importing", .bytes, isQuiet: output.json)
            defer { bar.end() }
            var importation = Importation(name: from ?? "standard input")
            try importation.write(&lines, to: folder.draft) { bar.show($0, of: size.map(Int64.init)) }
            try folder.moveIntoPlace()
            bar.end()
            show(importation.summary)
        } catch {
            folder.discard()
            throw folder.explaining(error)
        }
    }

    private func show(_ summary: Importation.Summary) {
        guard !output.json else { return StandardOutput.json(summary) }
        StandardOutput.line(
            "\(data): \(summary.entries) entries of \(summary.shards) shards, as cluster \(summary.cluster)")
        StandardOutput.line("Start it with: holdfast node --data \(data)")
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

    private static let bufferBytes = 256 << 10

    /// - Throws: 74 if the file exists, or cannot be created.
    init(path: String?) throws(CommandFailure) {
        self.path = path
        guard let path else {
            (target, draft, file) = (nil, "", STDOUT_FILENO)
            return
        }
        if FileKind.isStream(path) {
            (target, draft, file) = (nil, "", open(path, O_WRONLY | O_CLOEXEC))
            guard file >= 0 else { throw DurableFile.failed(path) }
            return
        }
        let target = try DurableFile.resolved(path)
        self.target = target
        draft = target + "." + Leftovers.name(for: "export")
        guard !FileManager.default.fileExists(atPath: target) else {
            throw CommandFailure(
                .journal, "cannot-write",
                "there is a file \(path) already, and an export replaces none. Name another one.")
        }
        Leftovers.add(draft)
        file = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 else {
            let code = errno
            Leftovers.remove(draft)
            throw DurableFile.failed(path, at: draft, code)
        }
    }

    /// Writes a line, which includes its line end.
    func write(_ line: [UInt8]) throws(CommandFailure) {
        buffer += line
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
        try DurableFile.place(draft, as: target)
        Leftovers.remove(draft)
    }

    func discard() {
        guard target != nil else { return }
        if file >= 0 { close(file) }
        unlink(draft)
        Leftovers.remove(draft)
    }

    private func drain() throws(CommandFailure) {
        var written = 0
        while written < buffer.count {
            let count = buffer.withUnsafeBytes {
                Foundation.write(file, $0.baseAddress! + written, buffer.count - written)
            }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else {
                // The reader has ended, as with `head`.
                if target == nil, errno == EPIPE { CommandExit.done.exit() }
                throw DurableFile.failed(path ?? "standard output")
            }
            written += count
        }
        buffer.removeAll(keepingCapacity: true)
    }
}
