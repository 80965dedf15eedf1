import Foundation
public import HoldfastEntities
public import HoldfastNode
public import HoldfastOperationSupport
import HoldfastProcesses

/// A file of commands that is checked and ready to be sent: what `holdfast entity load` does, for programs.
///
/// ```swift
/// let load = try FileLoad("usage.csv", command: "increment", of: Counter.self)
/// let report = try await load.send(to: cluster)
/// ```
/// The file is CSV with a header, JSON lines, or a JSON array. The cluster records the load, so sending the same file again only
/// completes what is missing. `docs/guides/load-a-file.md` has the rules. Messages name the options as the command does.
public struct FileLoad: Sendable {
    /// How to read and send the file.
    public struct Options: Sendable {
        /// Values to read from other columns than those of their names, each as in `id=customer` or `by=data.tokens`.
        public var columns: [String] = []
        /// Columns to treat as if the file did not have them.
        public var ignoredColumns: [String] = []
        /// Members that count in a smaller unit: with `["by": 2]`, `27.50` is 2750. Nothing is rounded.
        public var decimals: [String: Int] = [:]
        /// What begins a fraction: `.` or `,`. If nil, a number that could be read in both ways is refused, unless
        /// the other numbers of its column show the mark.
        public var decimalMark: Character?
        /// Lines that are no commands, as an editor counts.
        public var skippedLines: Set<Int> = []
        /// Whether the last line is no command, but a total, say.
        public var skipsLastLine = false
        /// Whether to skip lines whose id or a required member is empty.
        public var skipsEmpty = false
        /// Whether to skip lines with a cell such as `Total`, `Subtotal` or `Total: Account`, and `ann Total` below `ann`.
        public var skipsTotals = false
        /// If false, quotes in CSV are ordinary characters.
        public var hasQuotes = true
        /// Whether to load lines that only look like a mistake, with a note.
        public var isAsWritten = false
        /// Makes each line's key from these columns, so that it counts once in files that overlap.
        public var keyColumns: [String] = []
        /// Makes the key from all columns that are not ignored. Equal lines within one file all count, and a line
        /// counts again if a later file changes it.
        public var makesKeyFromLine = false
        /// Whether keys may be made from other columns than in all earlier loads, as for a new source.
        public var hasNewColumns = false
        /// With keys that are made: the file shares no line with loads that are older than this. If nil, it may with all.
        public var overlap: Duration?
        /// Tells this load from others with the same lines, which then count again: a date, say.
        public var label = ""
        /// Whether the file may have been loaded when it was shorter. Then only its new lines are sent.
        public var hasGrown = false
        /// Whether to compare the file with earlier ones by its commands alone, as unused cells may have changed.
        public var ignoresUnused = false
        /// Whether to load the file despite ``FileLoad/warnings(in:)``.
        public var isConfirmed = false
        /// Where to write refused lines, with the reasons.
        public var refusedPath: String?
        /// Whether to treat lines as refused if the cluster no longer knows whether they have counted. It needs
        /// `refusedPath`.
        public var skipsDoubtful = false
        /// How long to wait for nodes that fail.
        public var timeout = Duration.seconds(60)

        /// The defaults.
        public init() {}

        var makesKeys: Bool { makesKeyFromLine || !keyColumns.isEmpty }
        var decimalsText: String { decimals.map { " --decimals \($0.lowercased())=\($1)" }.sorted().joined() }

        func validate() throws(OperationFailure) {
            guard !skipsDoubtful || refusedPath != nil else {
                throw .usage("--skip-doubtful needs --refused FILE, which then lists the skipped lines.")
            }
            guard refusedPath != "" else { throw .usage("--refused is empty; name a file. Nothing was sent.") }
            guard [makesKeyFromLine, !keyColumns.isEmpty, hasGrown].count(where: { $0 }) <= 1 else {
                throw .usage("--key-from-line, --key-from and --grown each say which lines are new; use only one.")
            }
            guard !skipsDoubtful || !makesKeys else {
                throw .usage(
                    "--skip-doubtful cannot be used when keys are made, as the next export would send those lines again."
                )
            }
            guard !hasNewColumns || makesKeys else {
                throw .usage("--new-columns needs --key-from-line or --key-from.")
            }
            if let overlap, !makesKeys || overlap <= .zero || overlap >= .seconds(3_650 * 86_400) {
                throw .usage("--overlap needs --key-from-line or --key-from, and a time above 0 and below 3650d.")
            }
            guard decimals.values.allSatisfy({ (0...18).contains($0) }) else {
                throw .usage("--decimals takes 0 to 18 places, as 64 bits hold no more; round the file's numbers.")
            }
            guard ".,".contains(decimalMark ?? ".") else { throw .usage("--decimal-mark is a point or a comma.") }
        }
    }

    /// What became of the lines. The four numbers after `lines` add up to it, unless the load was stopped or only checked.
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
        /// How many lines took effect on their ledger, in this run or an earlier one, while
        /// a change of their `also` was refused or dropped.
        public var undelivered = 0
        /// What was skipped or assumed, and the first refusals. Show them to a person.
        public var notes: [String]
        /// How the file may disagree with earlier loads. These stop a load unless it is confirmed.
        public var warnings: [String] = []

        /// How many lines have not been sent.
        public var remaining: Int { lines - applied - repeated - refused - refusedEarlier }

        init(_ file: CheckedFile) {
            load = file.id
            lines = file.content.lines
            notes = file.notes + [file.summary]
        }
    }

    var file: CheckedFile
    let spool: Spool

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
        let target = try LoadTarget(kind: kind, command: command, options: options, kinds: knownKinds)
        spool = try Spool()
        file = try Self.read(path, as: target, into: spool, progress: progress)
    }

    /// Only checks the file, which needs neither a cluster nor a temporary file.
    public static func check(
        _ path: String, command: String, ofKind kind: String, knownKinds: [any Entity.Type] = [],
        options: Options = Options(), progress: OperationProgress = { _, _ in }
    ) throws(OperationFailure) -> Report {
        try comparison(
            of: path, command: command, ofKind: kind, knownKinds: knownKinds, options: options, progress: progress
        ).report
    }

    /// Checks the file as `check` does, and keeps what is needed to compare it with earlier loads.
    package static func comparison(
        of path: String, command: String, ofKind kind: String, knownKinds: [any Entity.Type], options: Options,
        progress: OperationProgress
    ) throws(OperationFailure) -> LoadComparison {
        let target = try LoadTarget(kind: kind, command: command, options: options, kinds: knownKinds)
        return LoadComparison(file: try read(path, as: target, into: nil, progress: progress))
    }

    /// The notes on the file itself, with which the notes of the report begin.
    package var notes: [String] { Report(file).notes }

    /// Describes how the file may disagree with earlier loads, such as by its `decimals`. Nothing is sent.
    ///
    /// `send` fails with these warnings unless ``Options/isConfirmed`` is set. Call this first to let a person decide.
    public func warnings(in cluster: Cluster) async throws(OperationFailure) -> [String] {
        do {
            return try await LoadComparison(file: file).warnings(in: cluster, timeout: file.target.options.timeout)
        } catch {
            throw .describing(error)
        }
    }

    /// Sends the lines that the cluster does not have. Refused lines are no error: see the report.
    /// - Parameters:
    ///   - progress: gets the number of lines that are done.
    ///   - isStopping: once it returns true, the load ends after the lines under way, and leaves none in doubt. A
    ///     cancelled task may leave some.
    /// - Throws: `similar-load` if lines may count twice, or in another unit; `in-doubt`; and why the cluster does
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
        _ path: String, as target: LoadTarget, into spool: Spool?, progress: OperationProgress
    ) throws(OperationFailure) -> CheckedFile {
        let options = target.options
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
        var marks: [String: Character] = [:]
        func check(as target: LoadTarget) throws -> CheckedFile {
            try spool?.removeAll()
            var writer = spool.map(Spool.Writer.init)
            var file = try CheckedFile(
                TextLines(file: descriptor, name: name), name: name, target: target,
                keepsSource: options.refusedPath != nil, progress: { progress($0, size) },
                keep: { try writer?.add($0, $1) }, settle: { marks = $0 })
            try writer?.flush()
            // A pipe has no name. With `--grown` it is taken as one file, so that another one cannot pass for its growth.
            let hasName = isRegular && path != "-" && !path.hasPrefix("/dev/")
            file.knownAs = hasName ? URL(filePath: path).lastPathComponent : options.hasGrown ? "-" : nil
            return file
        }
        let start = lseek(descriptor, 0, SEEK_CUR)
        do {
            do { return try check(as: target) } catch {
                // A number that shows a column's decimal mark may come after one that needs it.
                guard !marks.isEmpty, isRegular, lseek(descriptor, start, SEEK_SET) == start else { throw error }
            }
            var settled = target
            settled.settle(marks)
            return try check(as: settled)
        } catch {
            throw .describing(error)
        }
    }
}
