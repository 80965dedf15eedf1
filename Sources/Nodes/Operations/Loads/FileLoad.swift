import Foundation
public import HoldfastEntities
public import HoldfastNode
import HoldfastProcesses

/// A file of commands that is checked and ready to be sent: what `holdfast entity load` does, for programs.
///
/// ```swift
/// let load = try FileLoad("usage.csv", command: "increment", of: Counter.self)
/// let report = try await load.send(to: cluster)
/// ```
/// The file is CSV with a header, or JSON lines. The cluster records the load, so sending the same lines again only
/// completes what is missing. `docs/guides/load-a-file.md` has the rules. Messages name the options as the command does.
public struct FileLoad: Sendable {
    /// How to read and send the file.
    public struct Options: Sendable {
        /// Values to read from other columns than those of their names, each as in `id=customer`.
        public var columns: [String] = []
        /// Tells this load from others with the same lines, which then count again: a date, say.
        public var label = ""
        /// Whether the file may have been loaded when it was shorter. Then only its new lines are sent.
        public var hasGrown = false
        /// Where to write refused lines, with the reasons.
        public var refusedPath: String?
        /// Whether to treat lines as refused if the cluster no longer knows whether they have counted. It needs
        /// `refusedPath`.
        public var skipsDoubtful = false
        /// How long to wait for nodes that fail.
        public var timeout = Duration.seconds(60)

        /// The defaults.
        public init() {}
    }

    /// What became of the lines. The four numbers add up to `lines`, unless the load was stopped or only checked.
    public struct Report: Encodable, Equatable, Sendable {
        /// The id of the load's record.
        public var load: String
        /// How many commands the file has.
        public var lines: Int
        /// They took effect now.
        public var applied = 0
        /// They had taken effect before.
        public var repeated = 0
        /// They were refused in this load, by this run or an earlier one. No run retries them.
        public var refused = 0
        /// They were refused while the file was shorter.
        public var refusedEarlier = 0
        /// What was skipped or assumed, and the first refusals. Show them to a person.
        public var notes: [String]

        /// How many lines have not been sent.
        public var remaining: Int { lines - applied - repeated - refused - refusedEarlier }

        init(_ file: CheckedFile) {
            load = file.id
            lines = file.content.lines
            notes = file.notes
        }
    }

    var file: CheckedFile
    let spool: Spool
    let options: Options

    /// Reads and checks all lines, and keeps them in a temporary file. Nothing is sent.
    /// - Parameters:
    ///   - path: `-` for standard input.
    ///   - progress: gets the bytes read.
    /// - Throws: `malformed`, with line and column of the first flaws.
    public init<E: Entity>(
        _ path: String, command: String, of _: E.Type, options: Options = Options(),
        progress: OperationProgress = { _, _ in }
    ) throws(OperationFailure) {
        try self.init(
            path, command: command, ofKind: E.kind, knownKinds: [E.self], options: options, progress: progress)
    }

    /// The same for a kind by its name. Unless it is among `knownKinds`, every column is sent, and the nodes check it.
    public init(
        _ path: String, command: String, ofKind kind: String, knownKinds: [any Entity.Type] = [],
        options: Options = Options(), progress: OperationProgress = { _, _ in }
    ) throws(OperationFailure) {
        let target = try LoadTarget(kind: kind, command: command, titles: options.columns, kinds: knownKinds)
        self.options = options
        spool = try Spool()
        var writer = Spool.Writer(spool)
        file = try Self.read(path, as: target, options, progress: progress) { try writer.add($0, $1) }
        try writer.flush()
    }

    /// Only checks the file, which needs neither a cluster nor a temporary file.
    public static func check(
        _ path: String, command: String, ofKind kind: String, knownKinds: [any Entity.Type] = [],
        options: Options = Options(), progress: OperationProgress = { _, _ in }
    ) throws(OperationFailure) -> Report {
        let target = try LoadTarget(kind: kind, command: command, titles: options.columns, kinds: knownKinds)
        return Report(try read(path, as: target, options, progress: progress) { _, _ in })
    }

    /// Sends the lines that the cluster does not have. Refused lines are no error: see the report.
    /// - Parameters:
    ///   - progress: gets the number of lines that are done.
    ///   - isStopping: once it returns true, the load ends after the lines under way, and leaves none in doubt. A
    ///     cancelled task may leave some.
    /// - Throws: `similar-load` if the file may be a changed copy of an earlier one; `in-doubt`; and why the cluster does
    ///   not answer, after which it is safe to send again.
    public func send(
        to cluster: Cluster, progress: @escaping OperationProgress = { _, _ in },
        until isStopping: @escaping @Sendable () -> Bool = { false }
    ) async throws(OperationFailure) -> Report {
        do {
            var loader = try await Loader(self, to: cluster, isStopping: isStopping) {
                progress(Int64($0), Int64(file.content.lines))
            }
            return try await loader.run()
        } catch {
            throw .describing(error)
        }
    }

    private static func read(
        _ path: String, as target: LoadTarget, _ options: Options, progress: OperationProgress,
        keep: (LoadLine, LineHashes) throws -> Void
    ) throws(OperationFailure) -> CheckedFile {
        guard !options.skipsDoubtful || options.refusedPath != nil else {
            throw .usage("--skip-doubtful needs --refused FILE, which then lists the skipped lines.")
        }
        guard options.refusedPath != "" else { throw .usage("--refused is empty; name a file. Nothing was sent.") }
        let name = path == "-" ? "standard input" : path
        let descriptor = path == "-" ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC)
        var status = stat()
        guard descriptor >= 0, fstat(descriptor, &status) == 0 else {
            throw .noSuchThing("\(name) cannot be read: \(errorText())")
        }
        defer { if path != "-" { close(descriptor) } }
        let isRegular = status.st_mode & S_IFMT == S_IFREG
        let size = isRegular ? Int64(status.st_size) : nil
        var other = stat()
        if let refused = options.refusedPath, isRegular, stat(refused, &other) == 0,
            (other.st_dev, other.st_ino) == (status.st_dev, status.st_ino)
        {
            throw .usage("--refused would overwrite \(name); name another file.")
        }
        do {
            return try CheckedFile(
                TextLines(file: descriptor, name: name), name: name, target: target, label: options.label,
                keepsSource: options.refusedPath != nil, progress: { progress($0, size) }, keep: keep)
        } catch {
            throw .describing(error)
        }
    }
}
