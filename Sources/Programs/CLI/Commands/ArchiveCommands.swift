import ArgumentParser
import Foundation
import HoldfastArchive
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import Logging
import Synchronization

struct ArchiveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "archive",
        abstract: "Copy a cluster's history continuously to a directory or to S3, and read it there.",
        discussion: "`holdfast journal restore --from` and `holdfast journal verify --from` also take an archive.",
        subcommands: [
            ArchiveRun.self, ArchiveWait.self, ArchiveStatusCommand.self, ArchiveFetch.self, ArchiveErase.self,
            ArchiveBegin.self, ArchiveStop.self,
        ])
}

struct ArchiveRun: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Archive a running cluster continuously, until you stop this command.",
        discussion: """
            Every acknowledged command is archived within 15 s, and commands do not wait for the archive. One \
            archiver runs at a time; others wait to take over. Nodes can also run the archiver themselves, with \
            the setting `archive`.

            Once you have started archiving, nodes with --retain delete only log entries that are already \
            archived. That rule applies even while no archiver is running. To lift it, run `holdfast archive \
            stop`.
            """)

    @Option(help: .archive, completion: .directory)
    var to: String

    @Option(
        help: ArgumentHelp(
            """
            The retention period: how far into the past you must be able to restore, as in 30d. Default: forever.
            """, valueName: "time"),
        transform: duration)
    var reach: Duration?

    @Flag(help: "Permanently delete archived data that is not needed to restore to a time within --reach.")
    var prune = false

    @Option(
        help: ArgumentHelp(
            "Remove erased entities from the stored objects within this time. Default: 24h.", valueName: "time"),
        transform: duration)
    var eraseWithin: Duration?

    @OptionGroup var store: StoreOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    @Sendable private static func duration(_ text: String) throws -> Duration {
        guard let period = Period(text) else {
            throw ValidationError("it must be a time such as 90s, 10m, 24h or 30d.")
        }
        return .seconds(period.seconds)
    }

    func run() async throws {
        var chosen = ArchiveSettings(reach: reach, prunes: prune)
        if let eraseWithin { chosen.eraseWithin = eraseWithin }
        try chosen.check()
        let settings = chosen
        let location = try store.location(to)
        let logger = Logger(label: "holdfast") { _ in LineLogHandler(program: .current) }
        let isRunning = Atomic(false)
        let archiving = Task { [cluster] in
            try await cluster.withCluster { cluster in
                isRunning.store(true, ordering: .relaxed)
                defer { isRunning.store(false, ordering: .relaxed) }
                let archiver = Archiver(
                    of: cluster, to: try await location.open(creating: true), settings: settings, logger: logger)
                try await archiver.checkStore()
                try await cluster.whileArchiving(
                    to: location.address, logger: logger, isPermanent: archiver.isPermanent
                ) {
                    if $0.mayBeginArchive { _ = try? await location.open(creating: true) }
                    try await archiver.run(lease: $0)
                }
            }
        }
        try await Interruption.run(exitCode: 0) {
            do { try await archiving.value } catch  where archiving.isCancelled {}
        } end: { [cluster] in
            if isRunning.load(ordering: .relaxed) { await Self.archiveLastCommands(of: cluster, logger) }
            // Gives the lease back, so that another archiver takes over at once.
            archiving.cancel()
            _ = await archiving.result
        }
    }

    /// As long as a stopping node waits.
    private static let lastRoundLimit = Duration.seconds(3)

    private static func archiveLastCommands(of cluster: ClusterOptions, _ logger: Logger) async {
        do {
            _ = try await cluster.withCluster(within: lastRoundLimit) {
                try await $0.awaitRound(.stop, timeout: lastRoundLimit)
            }
        } catch {
            logger.warning(
                "the archive may lack the last commands; they stay in the journals until an archiver has stored them",
                metadata: ["reason": "\(OperationFailure.describing(error).message)"])
        }
    }
}

struct ArchiveStatusCommand: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the points in time to which an archive can be restored.",
        discussion: """
            This command needs no cluster. It lists the archive's objects, but reads only those that the archiver \
            has not verified yet or whose size has changed. It exits with 74 if an object is missing or damaged. \
            To read every object, use `holdfast journal verify --from`.
            """)

    @Option(help: .archive, completion: .directory)
    var from: String

    @OptionGroup var store: StoreOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let archive = try await Archive.open(store.location(from).open())
        let status = try await output.whileWaiting("listing") { try await archive.status() }
        let size = "\(grouped(status.bytes >> 10)) KiB"
        var lines = ["\(from): cluster \(status.cluster), \(counted(status.objects, "object")), \(size)"]
        for (offset, moments) in status.histories.enumerated() {
            let title = status.histories.count == 1 ? "Restores" : "History \(offset + 1) restores"
            lines.append("\(title) any moment from \(moments.from ?? "the cluster's beginning") to \(moments.through).")
        }
        if status.histories.isEmpty {
            lines.append(
                status.problems.isEmpty
                    ? "Nothing can be restored yet: the first copy is not complete."
                    : "No moment has all its objects. `holdfast journal restore --dry-run` shows whether the rest suffices."
            )
        } else {
            lines.append(
                "This is a quick check. To read every object, as you should for a copy, use `holdfast journal verify`.")
        }
        if status.erasures > 0 {
            let rest =
                status.pendingErasures == 0
                ? "no object has their entities"
                : "objects may still have the entities of \(status.pendingErasures), but no restore or fetch does"
            lines.append("\(counted(status.erasures, "erasure")): \(rest).")
        }
        output.show(status, lines: lines + status.problems)
        try archive.requireSound(status.problems)
    }
}

struct ArchiveFetch: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fetch",
        abstract: "Write an archive's events into one SQLite file.",
        discussion: """
            This command needs no cluster. The file has the same SQL views as a journal. The `events` view shows \
            each event once, including events that the nodes have trimmed, but not those of erased entities. The \
            file contains no entity states.

            With --since or --until, the command fails if the archive may lack events in that range. If the range \
            ends after the newest archived event and the cluster is reachable, the command first waits for the \
            archive to catch up.
            """)

    @Option(help: .archive, completion: .directory)
    var from: String

    @Option(help: ArgumentHelp("The file to create; it must not exist.", valueName: "file"), completion: .file())
    var to: String

    @Option(help: ArgumentHelp("Fetch only events of this kind.", valueName: "kind"))
    var kind: String?

    @Option(help: ArgumentHelp("Include only entities with this ID.", valueName: "id"))
    var entity: String?

    @Option(
        help: ArgumentHelp(
            "Fetch only events recorded at or after this time: 2026-03-01, 2026-03-01T12:00:00Z, or 10m ago.",
            valueName: "time"
        ),
        transform: { try PastMoment($0, now: Date(), day: .first).time })
    var since: WallTime?

    @Option(
        help: ArgumentHelp(
            "Fetch only events recorded at or before this time, or the end of this day in UTC.", valueName: "time"),
        transform: { try PastMoment($0, now: Date(), day: .last).time })
    var until: WallTime?

    @Flag(
        help: """
            If the archive is damaged or lacks events in the time range, fetch the available events and report the \
            gaps.
            """)
    var partial = false

    @OptionGroup var store: StoreOptions
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func validate() throws {
        if let since, let until, since > until { throw ValidationError("--since is later than --until.") }
        if kind == "" || entity == "" { throw ValidationError("--kind or --entity is empty: leave it out to get all.") }
    }

    func run() async throws {
        let archive = try await Archive.open(store.location(from).open())
        let target = try DurableFile.resolved(to)
        guard Paths.status(of: target) == nil else {
            throw CommandFailure.usage("\(to) already exists: name a new file")
        }
        let goesPastEnd = if let until { try await archive.end() < until } else { since != nil }
        if goesPastEnd { await catchUp(archive) }
        let folder = try NewFolder(target, for: "fetch")
        defer { folder.discard() }
        var selection = FetchSelection(kind: kind, entity: entity, since: since, until: until)
        selection.isPartial = partial
        do {
            let fetched = try await output.withBytesRead {
                try await archive.fetch(selection, into: folder.draft, progress: $0)
            }
            try DurableFile.renameWithoutReplacing(folder.draft + "/journal.db", to: target)
            output.show(
                fetched,
                lines: ["\(to): \(counted(fetched.entries, "entry", "entries"))"] + fetched.notes
                    + (until == nil ? ["The archive ends at \(fetched.through)."] : [])
                    + ["Read it with: sqlite3 -readonly \(to) 'SELECT * FROM events'"])
        } catch {
            throw folder.explaining(error)
        }
    }

    /// Only the cluster can tell that it has been idle. If it does not, the fetch refuses the range and says why.
    private func catchUp(_ archive: Archive) async {
        _ = try? await cluster.withCluster(within: cluster.isNamed ? nil : .seconds(1)) {
            guard try await $0.clusterMap().cluster == archive.cluster else { return }
            try await $0.awaitRound(.wait, timeout: cluster.limit)
        }
    }
}

struct ArchiveErase: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "erase",
        abstract: "Remove erased entities from an archive that is no longer written.",
        discussion: """
            This command needs no cluster, only the list from `holdfast cluster erasures`. The list may be from a \
            cluster that was restored from this archive, even with more shards. The command reads the whole archive \
            twice, and is safe to run again. The entities are removed permanently, even from restores to earlier \
            points in time.

            The command names the entities that it removes. If an erasure of another cluster than the archive's \
            names one of them, it changes nothing, and prints the commands that apply or ignore that cluster's \
            erasures.
            """)

    @Option(help: .archive, completion: .directory)
    var from: String

    @Option(
        help: ArgumentHelp("The file of erasures that `cluster erasures` wrote.", valueName: "file"),
        completion: .file())
    var erasures: String

    @OptionGroup var decisions: ErasureDecisions

    @Flag(help: "Show what would be removed, without changing the archive.")
    var dryRun = false

    @OptionGroup var store: StoreOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let list = try ErasureList(file: erasures)
        let archive = try await Archive.open(store.location(from).open())
        let erased = try await output.withBytesRead {
            try await archive.erase(
                list, applying: decisions.applyErasures, ignoring: decisions.ignoreErasures, isDryRun: dryRun,
                progress: $0)
        }
        erased.notes?.forEach(StandardError.line)
        output.show(erased, lines: erased.lines(about: from, isDryRun: dryRun))
    }
}

extension ArgumentHelp {
    fileprivate static var archive: ArgumentHelp {
        ArgumentHelp("The archive: a directory, or s3://BUCKET/PREFIX.", valueName: "address")
    }
}

extension StoreOptions {
    /// The archive at an address that may also name a backup; nil if it does, or if there is no address.
    func archive(ifAt address: String?) async throws -> Archive? {
        if let address, address.contains("://") || Archive.isArchive(folderWith: Paths.entries(in: address)) {
            return try await Archive.open(location(address).open())
        }
        guard endpoint == nil, region == nil, credentialsFile == nil, credentialsCommand == nil, !isPathStyle else {
            throw CommandFailure.usage("the s3 options apply only to --from s3://BUCKET/PREFIX: leave them out")
        }
        return nil
    }
}

extension Archive {
    func requireSound(_ problems: [String]) throws(CommandFailure) {
        guard !problems.isEmpty else { return }
        throw .corrupt(
            "the archive in \(address) is damaged: \(counted(problems.count, "problem")). A restore uses an intact copy "
                + "if there is one, and otherwise refuses. A running archiver copies again what the nodes still have. To "
                + "undo the damage, put the objects back from a copy. Or move them all away, and run `holdfast archive "
                + "begin`.")
    }
}

extension OutputOptions {
    /// Shows how many bytes of an archive are read.
    func withBytesRead<Value>(_ body: (@escaping OperationProgress) async throws -> Value) async rethrows -> Value {
        let bar = ProgressBar("reading", .bytes, isQuiet: json)
        defer { bar.end() }
        return try await body(bar.show)
    }
}
