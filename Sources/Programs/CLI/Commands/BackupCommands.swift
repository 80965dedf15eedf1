import ArgumentParser
import CHoldfastPlatform
import Foundation
import HoldfastArchive
import HoldfastEngine
import HoldfastEntities
import HoldfastJSON
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import HoldfastShards

struct ClusterBackup: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Take a consistent backup of a running cluster, and verify it.",
        discussion: """
            Commands pause for a few milliseconds. The backup has every command acknowledged before that pause, and \
            none sent after it. The entries are copied while the cluster runs, from followers if possible.

            The directory contains manifest.json and shards.db, a journal that sqlite3 can read. `holdfast journal \
            verify` checks it, and `holdfast journal restore` creates a new cluster from it.
            """)

    @Option(
        help: ArgumentHelp("The destination directory, which must be empty or not exist yet.", valueName: "dir"),
        completion: .directory)
    var to: String

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let (manifest, verified, messages) = try await Self.make(to, from: cluster, isQuiet: output.json)
        let shards = counted(manifest.shards.count, "shard")
        let entries = counted(verified.shardEntries, "entry", "entries")
        output.show(
            BackupReport(manifest, messagesUnderWay: messages),
            text: "\(to): \(shards) of cluster \(manifest.cluster) with \(entries), verified; commands paused for "
                + "\(manifest.heldMilliseconds) ms",
            "Restore it with: \(Program.current.name) journal restore --from \(to.shellWord) --data NEW-DIRECTORY")
        guard messages > 0, !output.json else { return }
        StandardError.line(
            "note: the backup has \(counted(messages, "message")) under way between entities, which a restored cluster "
                + "delivers. In its SQL views such an amount may be in neither balance. For a bill, back up while "
                + "`holdfast outbox list` is empty.")
    }

    static func make(_ path: String, from cluster: ClusterOptions, isQuiet: Bool) async throws -> Backups.Taken {
        let folder = try NewFolder(path, for: "backup")
        defer { folder.discard() }
        let copying = ProgressBar("copying", isQuiet: isQuiet)
        let verifying = ProgressBar("verifying", isQuiet: isQuiet)
        defer { verifying.end() }
        do {
            let made = try await cluster.withCluster {
                try await Backups.copy(
                    $0, into: folder.draft, within: cluster.limit,
                    // Not earlier, as callers wait for this process while shards are paused.
                    released: ProcessPriority.lower, copying: copying.show, verifying: verifying.show)
            }
            try folder.moveIntoPlace()
            return made
        } catch {
            throw folder.explaining(error)
        }
    }

    /// The manifest as `--json` prints it, which has other keys than the file.
    private struct BackupReport: Encodable {
        var cluster: String
        var takenAt: String
        var heldMilliseconds: Int64
        var file: String
        var fileBytes: Int
        var shards: [BackupManifest.Shard]
        var messagesUnderWay: Int

        init(_ manifest: BackupManifest, messagesUnderWay: Int) {
            self.messagesUnderWay = messagesUnderWay
            cluster = manifest.cluster
            takenAt = manifest.takenAt
            heldMilliseconds = manifest.heldMilliseconds
            file = manifest.file
            fileBytes = manifest.fileBytes
            shards = manifest.shards
        }
    }
}

struct JournalBackup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Copy a consistent snapshot of the journal into one file, and verify the copy.",
        discussion: "The node may run meanwhile. `holdfast journal restore` creates a new cluster from the copy.")

    @Option(help: ArgumentHelp("The file to create; it must not exist.", valueName: "file"), completion: .file())
    var to: String

    @Flag(help: "Copy even if the journal lacks shards, so that a restore needs --partial too.")
    var partial = false

    @OptionGroup var journal: JournalOption
    @OptionGroup var output: OutputOptions

    func run() throws {
        let reader = try JournalReader(directory: journal.data)
        defer { reader.close() }
        let copying = ProgressBar("copying", .bytes, isQuiet: output.json)
        let verifying = ProgressBar("verifying", isQuiet: output.json)
        defer { verifying.end() }
        let total = try reader.rowCountMax()
        // Keeps a link, and creates the file that it points to.
        let target = try DurableFile.resolved(to)
        // Once a signal has deleted this folder, SQLite cannot create another file in it.
        let folder = target + "." + DraftName.make(for: "backup")
        Drafts.add(folder)
        defer { Drafts.deleteAll() }
        guard mkdir(folder, 0o700) == 0 else { throw DurableFile.failed(to, at: folder, errno) }
        let found = try reader.backup(
            to: target, draft: folder + "/journal.db",
            progress: { copied, pages in copying.show(Int64(copied) << 12, of: Int64(pages) << 12) },
            copied: {
                copying.end()
                ProcessPriority.lower()
            },
            verifying: { verifying.show($0, of: total) },
            approve: { if !partial { try Restoration.requireRestorable($0) } })
        let verdict = partial ? "undamaged, but it may lack shards" : "verified"
        try output.show(found, ofFile: to, lines: ["\(to): \(found.text), \(verdict)"])
    }
}

struct JournalRestore: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Create a node's data directory from a backup or an archive.",
        discussion: """
            The node that starts on the directory forms a new cluster with a new UUID, unrelated to the old nodes. \
            Other nodes join it with empty data directories.

            Revisions, timestamps and idempotency keys are preserved. With --until, each shard is restored up to \
            its last entry recorded by that time, according to its leaders' clocks. When you restore a backup, the \
            command first prints how many later entries it leaves out. Restoring from an archive needs free disk \
            space of twice the restored journal's size.

            Entities that were erased after the copy are left out. Without --erasures, the command fetches their \
            list from the copy's own cluster at --connect, which must respond within a second unless you pass \
            --timeout. If that fails and the copy records any erasure, the command refuses.
            """)

    @Option(
        help: ArgumentHelp(
            "A backup, a stopped node's journal.db, or an archive: a directory or s3://BUCKET/PREFIX.",
            valueName: "path"),
        completion: .file())
    var from: String

    @Option(
        help: ArgumentHelp("The destination directory, which must be empty or not exist yet.", valueName: "dir"),
        completion: .directory)
    var data: String

    @Option(help: ArgumentHelp("Fail unless the backup belongs to the cluster with this UUID.", valueName: "uuid"))
    var cluster: String?

    @Option(
        help: ArgumentHelp(
            """
            Restore only entries that were recorded up to this time: 2026-03-01T12:00:00Z, or 10m for ten minutes \
            ago (s, m, h, d). A date means the end of that day in UTC.
            """,
            valueName: "time"),
        transform: { try PastMoment($0, now: Date(), day: .last).time })
    var until: WallTime?

    @Option(
        help: ArgumentHelp(
            """
            Restore these kinds as the backup has them, and apply --until only to the others. Name the trimmed kinds, \
            as in counter. The restore is refused if a message between kinds would be lost or doubled.
            """,
            valueName: "names"))
    var exceptKinds: String?

    @Option(
        help: ArgumentHelp(
            """
            A file that `cluster erasures` wrote, or `none` to bring back the entities that were erased after the \
            copy. Default: the list of the copy's own cluster at --connect.
            """,
            valueName: "file"),
        completion: .file())
    var erasures: String?

    @OptionGroup var decisions: ErasureDecisions

    @Option(
        help: ArgumentHelp(
            "Increase a kind's number of shards to a multiple of the current number, as in counter=40. You can repeat this option.",
            valueName: "kind=count"))
    var shards: [String] = []

    @Option(
        help: ArgumentHelp(
            """
            Enable tags, which atomic requests need, for these kinds, as in counter,ledger. Entities whose IDs \
            already have a tag move to that tag's shard.
            """,
            valueName: "names"))
    var taggedKinds: String?

    @Flag(help: "Restore even if the backup lacks whole shards or their newest entries. Missing shards start empty.")
    var partial = false

    @Flag(help: "Check the backup and show what would be restored, without creating the directory.")
    var dryRun = false

    @OptionGroup var store: StoreOptions
    @OptionGroup var running: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        var options = RestoreOptions(until: until.map(Moment.init))
        options.exceptKinds = Set(exceptKinds.map(NodeSettings.names) ?? [])
        options.shards = try shardCounts()
        options.taggedKinds = Set(taggedKinds.map(NodeSettings.names) ?? [])
        options.kinds = Program.current.allKinds
        options.skipsErasures = erasures == "none"
        options.erasuresFile = options.skipsErasures ? nil : erasures
        if erasures == nil { options.fetchedErasures = await fetchErasures() }
        options.appliedErasures = Set(decisions.applyErasures)
        options.ignoredErasures = Set(decisions.ignoreErasures)
        options.cluster = cluster
        options.isPartial = partial
        options.isDryRun = dryRun
        let isQuiet = output.json
        // The bars of all steps share one line.
        let line = ProgressBar("", isQuiet: isQuiet)
        options.steps = { Self.bar(for: $0, isQuiet: isQuiet).show }
        options.onDraft = { Drafts.add($0) }
        options.onPlan = { plan in
            line.end()
            if !isQuiet { Self.leftOut(plan).forEach(StandardError.line) }
        }
        let report: RestoreReport
        do {
            defer { line.end() }
            if let archive = try await store.archive(ifAt: from) {
                report = try await archive.restore(to: data, options: options)
            } else {
                report = try Backups.restore(from, to: data, options: options)
            }
        }
        report.notes?.forEach(StandardError.line)
        show(report)
    }

    /// The cluster is often lost, so it gets little time for each response. A long list may still take longer.
    private func fetchErasures() async -> Result<ErasureList, OperationFailure> {
        let limit = running.timeout?.duration ?? .seconds(1)
        do {
            return .success(try await running.withCluster(within: limit) { try await $0.erasures(timeout: limit) })
        } catch {
            return .failure(.describing(error))
        }
    }

    private static func bar(for step: RestoreOptions.Step, isQuiet: Bool) -> ProgressBar {
        switch step {
        case .downloading: ProgressBar("reading", .bytes, isQuiet: isQuiet)
        case .verifying: ProgressBar("verifying", isQuiet: isQuiet)
        case .surveying: ProgressBar("reading", .count("shards"), isQuiet: isQuiet)
        case .copying: ProgressBar("restoring", isQuiet: isQuiet)
        case .replaying: ProgressBar("replaying", isQuiet: isQuiet)
        }
    }

    private func shardCounts() throws -> [String: Int] {
        var counts: [String: Int] = [:]
        for text in shards {
            let parts = text.split(separator: "=", omittingEmptySubsequences: false)
            guard parts.count == 2, !parts[0].isEmpty, let count = Int(parts[1]) else {
                throw CommandFailure.usage(
                    "--shards takes a kind and its new number, such as counter=40, not “\(text)”. Nothing was made.")
            }
            guard counts.updateValue(count, forKey: String(parts[0])) == nil else {
                throw CommandFailure.usage("--shards names “\(parts[0])” twice; give one number. Nothing was made.")
            }
        }
        return counts
    }

    private static func leftOut(_ summary: RestoreReport) -> [String] {
        guard let count = summary.leftOut else { return [] }
        let records = summary.kindsAsOf == nil ? "all records" : "all records of the other kinds"
        var lines = summary.cutBack == nil ? ["Nothing is left out: \(records) are of that time or earlier."] : []
        if count > 0, let from = summary.leftOutFrom, let to = summary.leftOutTo {
            let shards = counted(summary.leftOutShards ?? 0, "shard")
            lines = ["Left out: \(counted(count, "record")) of \(shards), recorded from \(from) to \(to)."]
        }
        if let ahead = summary.clockAhead, ahead > 0 {
            lines.append(
                "\(counted(ahead, "record")) with a later time will be restored, as earlier times follow: "
                    + "a node's clock was ahead. `\(Program.current.name) journal events` shows the times.")
        }
        return lines
    }

    private func show(_ summary: RestoreReport) {
        guard !output.json else { return StandardOutput.json(summary) }
        if dryRun {
            StandardOutput.line("\(from) can be restored: \(counted(summary.shards, "shard")). Nothing was made.")
            for line in Self.leftOut(summary) { StandardOutput.line(line) }
        } else {
            let entries = counted(summary.entries, "entry", "entries")
            StandardOutput.line(
                "\(data): \(entries) of \(counted(summary.shards, "shard")), as cluster \(summary.cluster)")
        }
        for kind in summary.multiplied ?? [] {
            StandardOutput.line(
                "\(kind.kind) \(dryRun ? "would have" : "has") \(kind.to) shards instead of \(kind.from)")
        }
        if let archive = summary.archive { StandardOutput.line("The data is as of \(archive.asOf).") }
        for (kind, time) in (summary.kindsAsOf ?? [:]).sorted(by: { $0.key < $1.key }) {
            StandardOutput.line("\(kind) \(dryRun ? "would be" : "is") as of \(time)")
        }
        for line in summary.linesOnErasures(isDryRun: dryRun) { StandardOutput.line(line) }
        for shard in summary.missing { StandardOutput.line("\(shard) starts empty") }
        if let shards = summary.unpinned { StandardOutput.line("No longer pinned to a node: \(Problem.list(shards))") }
        guard !dryRun else { return }
        for line in Self.nextSteps(data, paused: summary.pausedEffects, withoutStates: summary.withoutStates) {
            StandardOutput.line(line)
        }
    }

    /// The last lines of a restore or import.
    static func nextSteps(_ data: String, paused: [String]?, withoutStates: [String]?) -> [String] {
        let program = Program.current.name
        let absent = withoutStates.map { kinds in
            "This program lacks \(Problem.list(kinds)), so the first start replays all their entries in memory. If that "
                + "is too much, run this command again with the application's program."
        }
        let effects = (paused ?? []).map { "The effects of \($0) stay paused until: \(program) effects resume \($0)" }
        return (absent.map { [$0] } ?? []) + effects + [
            "The node keeps the name that it has at its first start, by default node-1.",
            "Start it with: \(program) node --data \(data.shellWord)",
        ]
    }
}

extension OutputOptions {
    /// For an import, with this program's kinds.
    var firstCheckpoints: FirstCheckpoints {
        FirstCheckpoints(kinds: Verification.kinds, progress: ProgressBar("replaying", isQuiet: json).show)
    }
}

/// Lowers this process's priority, so that it does not slow the node whose journal it reads.
enum ProcessPriority {
    /// On a busy machine the process then gets about a tenth of the time of others.
    ///
    /// On Linux each thread has its own priority. The idle class (SCHED_IDLE) would disturb less, but never end on a
    /// machine that is always busy. Do not call it while a node waits for this process.
    static func lower() {
        // Threads started from these inherit the priority.
        let threads = holdfast_is_macos() ? [0] : Paths.entries(in: "/proc/self/task").compactMap { Int32($0) }
        for thread in threads { holdfast_set_niceness(thread, niceness) }
    }

    private static let niceness: Int32 = 10
}
