import ArgumentParser
import Foundation
import HoldfastArchive
import HoldfastEngine
import HoldfastEntities
import HoldfastGateway
import HoldfastJSON
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import HoldfastShards

struct JournalCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "journal",
        abstract: "Inspect, verify, back up and restore a node's journal.",
        discussion: """
            `status`, `events`, `verify`, `backup`, `export` and `retention` only read the journal, so the node may \
            be running.
            """,
        subcommands: [
            JournalStatusCommand.self, JournalEvents.self, JournalVerify.self, JournalBackup.self, JournalRestore.self,
            JournalExport.self, JournalImport.self, JournalRetention.self, JournalCompact.self,
        ])
}

/// Selects the journal.
struct JournalOption: ParsableArguments {
    @Option(help: ArgumentHelp("The node's data directory.", valueName: "dir"), completion: .directory)
    var data: String
}

struct JournalStatusCommand: ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract:
            "Show which node a journal belongs to, what it is known to lack, and which log entries it contains.",
        discussion: """
            COMMITTED is the index of the last log entry that the journal records as committed; the SQL views show \
            events up to that entry. CHECKPOINT is the index at which the entities' states were last saved.
            """)

    @OptionGroup var journal: JournalOption
    @OptionGroup var output: OutputOptions

    func run() throws {
        let reader = try JournalReader(directory: journal.data)
        defer { reader.close() }
        let report = Report(
            path: reader.path, identity: try reader.identity(), shards: try reader.shards(),
            status: try JournalStatus(ofFile: reader.path))
        if output.json { StandardOutput.json(report) } else { report.print() }
    }

    private struct Report: Encodable {
        var path: String
        var file: String
        var cluster: String?
        var node: UInt32?
        var name: String?
        var startCounter: UInt64
        var shards: [ShardLine]
        var journalStatus: JournalStatus

        struct ShardLine: Encodable {
            var shard: String
            var term: UInt64
            var vote: UInt32?
            var first: UInt64
            var last: UInt64
            var commit: UInt64
            var checkpoint: UInt64
        }

        init(path: String, identity: FileIdentity, shards: [ShardStatus], status: JournalStatus) {
            journalStatus = status
            self.path = path
            file = identity.file.description
            cluster = identity.cluster?.description
            node = identity.node?.rawValue
            name = identity.name
            startCounter = identity.starts.count
            self.shards = shards.map { shard in
                ShardLine(
                    shard: shard.shard, term: shard.term.rawValue, vote: shard.vote?.rawValue,
                    first: shard.firstIndex.rawValue, last: shard.lastIndex.rawValue,
                    commit: shard.commitIndex.rawValue, checkpoint: shard.checkpointIndex.rawValue)
            }
        }

        func print() {
            StandardOutput.line("journal  \(path)")
            StandardOutput.line("file     \(file), opened \(counted(startCounter, "time"))")
            StandardOutput.line("cluster  \(cluster ?? "none yet")")
            StandardOutput.line("node     \(node.map { "\($0)" } ?? "none yet")\(name.map { " (\($0))" } ?? "")")
            StandardOutput.line("views    \(journalStatus.text)")
            StandardOutput.line("")
            var table = TextTable(
                ("SHARD", .left), ("TERM", .right), ("FIRST", .right), ("LAST", .right), ("COMMITTED", .right),
                ("CHECKPOINT", .right))
            for shard in shards {
                table.add(
                    shard.shard, "\(shard.term)", "\(shard.first)", "\(shard.last)", "\(shard.commit)",
                    "\(shard.checkpoint)")
            }
            table.print()
        }
    }
}

struct JournalEvents: ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "events",
        abstract: "List the committed events, in the order in which this node wrote them.",
        discussion: """
            Prints time, entity, revision and event. Changes to the cluster's metadata appear under the name \
            `directory`.
            """)

    @Option(help: ArgumentHelp("List only the events of this entity. Give its ID, or KIND/ID.", valueName: "entity"))
    var entity: String?

    @Flag(
        help: "With --entity: print the positions of the entity's rows, for SELECT … FROM events WHERE position IN (…)."
    )
    var positions = false

    @OptionGroup var journal: JournalOption
    @OptionGroup var output: OutputOptions

    func validate() throws {
        guard !positions || entity != nil else { throw ValidationError("--positions needs --entity.") }
    }

    func run() throws {
        let reader = try JournalReader(directory: journal.data)
        defer { reader.close() }
        if positions, let entity { return try list(Self.names(entity).compactMap(\.id), reader) }
        // An id may contain a slash, so the argument can be an id or a kind and an id. Shows both.
        let names = entity.map(Self.names) ?? [(kind: nil, id: nil)]
        var hasEvents = false
        for (kind, id) in names {
            try reader.forEachEvent(entity: id) { event in
                guard kind == nil || kind == event.kind else { return true }
                // Hides the directory's events if an entity was named.
                if entity != nil, event.shard == "directory" { return true }
                output.show(EventDocument(event))
                hasEvents = true
                return true
            }
        }
        if let entity, !hasEvents, !output.json {
            StandardError.line("this journal has no event of “\(Printable.text(entity))”")
        }
        let status = try JournalStatus(ofFile: reader.path)
        output.note(status)
        // Every line of the standard output is an event.
        if output.json, status.complete == false {
            StandardError.line(String(decoding: try JSON.encode(["journalStatus": status]), as: UTF8.self))
        }
    }

    private func list(_ ids: [String], _ reader: JournalReader) throws {
        var found: Set<Int64> = []
        for id in ids { found.formUnion(try reader.positionsOfEvents(entity: id)) }
        let sorted = found.sorted()
        output.show(["positions": sorted], text: sorted.map(String.init).joined(separator: ","))
    }

    static func names(_ text: String) -> [(kind: String?, id: String?)] {
        var names: [(kind: String?, id: String?)] = [(nil, text)]
        if let slash = text.firstIndex(of: "/") {
            names.append((String(text[..<slash]), String(text[text.index(after: slash)...])))
        }
        return names
    }
}

struct JournalRetention: ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "retention",
        abstract: "Show how much history each shard has, and how much --retain would delete.",
        discussion: """
            By default a node keeps the whole history. `holdfast node --retain N` keeps the newest N entries of \
            each shard. Older entries are deleted once a majority of the shard's replicas has a checkpoint that \
            includes them. Entities' states, idempotency keys and revisions are kept, but their older events are \
            deleted. `holdfast journal compact` then makes the file smaller.
            """)

    @Option(number: "Count the entries that --retain N would delete.")
    var keep: UInt64?

    @OptionGroup var journal: JournalOption
    @OptionGroup var output: OutputOptions

    func run() throws {
        let reader = try JournalReader(directory: journal.data)
        defer { reader.close() }
        let shards = try reader.shards().map { Line($0, keep: keep) }
        let space = try reader.space()
        guard !output.json else { return shards.forEach { StandardOutput.json($0) } }
        var table = TextTable(
            ("SHARD", .left), ("FIRST", .right), ("LAST", .right), ("HELD", .right), ("CHECKPOINT", .right),
            ("WOULD GO", .right))
        for line in shards {
            table.add(
                line.shard, "\(line.first)", "\(line.last)", "\(line.held)", "\(line.checkpoint)",
                line.wouldGo.map { "\($0)" } ?? "")
        }
        table.print()
        StandardOutput.line("")
        StandardOutput.line(
            "The file has \(grouped(space.bytes >> 20)) MiB, of which "
                + "\(grouped(space.freeBytes >> 20)) MiB are free for use.")
    }

    private struct Line: Encodable {
        var shard: String
        var first: UInt64
        var last: UInt64
        var held: UInt64
        var checkpoint: UInt64
        /// Entries that would be deleted; nil if not requested.
        var wouldGo: UInt64?

        init(_ status: ShardStatus, keep: UInt64?) {
            shard = status.shard
            first = status.firstIndex.rawValue
            last = status.lastIndex.rawValue
            held = last >= first ? last - first + 1 : 0
            checkpoint = status.checkpointIndex.rawValue
            guard let keep else { return }
            let newest = status.commitIndex.rawValue
            let limit = min(checkpoint, newest > keep ? newest - keep : 0)
            wouldGo = limit >= first ? limit - first + 1 : 0
        }
    }
}

struct JournalCompact: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compact",
        abstract: "Shrink a stopped node's journal by reclaiming the space of deleted rows.",
        discussion: """
            The new file is verified before it replaces the old one, so the disk needs room for both. Use it to return \
            space to the file system after trimming (`holdfast node --retain`) or after many shards have moved away. A \
            node reuses that space even without compaction.
            """)

    @OptionGroup var journal: JournalOption
    @OptionGroup var output: OutputOptions

    func run() throws {
        var options = JournalOptions()
        options.createsFile = false
        let file = try JournalFile.openRecovered(directory: journal.data, options: options)
        let copying = WaitingLine("copying", isQuiet: output.json)
        defer { copying.end() }
        let found = try output.withProgress("verifying") { bar in
            try file.compact { entries in
                copying.end()
                bar.show(entries, of: nil)
            }
        }
        output.show(
            Compacted(
                path: journal.data, bytesBefore: found.bytesBefore, bytesAfter: found.bytesAfter,
                entries: found.verification.entries),
            text:
                "\(journal.data): \(Self.text(found.bytesBefore)) before, \(Self.text(found.bytesAfter)) now, verified")
    }

    private static func text(_ bytes: Int) -> String { "\(grouped(bytes >> 10)) KiB" }

    private struct Compacted: Encodable {
        var path: String
        var bytesBefore: Int
        var bytesAfter: Int
        var entries: Int64
    }
}

struct JournalVerify: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Verify a journal, a backup, an archive, or all journals of a cluster.",
        discussion: """
            With --data or --from, all checksums are recomputed, and the states of this binary's kinds are rebuilt \
            from their events and compared with the stored ones. For an archive, every segment is read, and the latest \
            state is restored in a temporary directory.

            With --connect, every node reads its own journal, and the replicas of each shard are compared. The first \
            differing entry is reported, as are entities with different states. Comparing states appends an entry to \
            each shard.

            Exits with 74 if it finds damage (1 with --connect), and with 69 if a node could not be checked. `holdfast \
            node repair` replaces a damaged node from its peers.
            """)

    @Flag(help: "With --connect: only compare the last checksums, without reading older entries.")
    var quick = false

    @OptionGroup var source: SourceOptions
    @OptionGroup var store: StoreOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        if let archive = try await store.archive(ifAt: source.from) { return try await verify(archive) }
        if let data = source.data { return try verify(try JournalReader(directory: data)) }
        if let from = source.from { return try verify(backup: from) }
        let report = try await source.cluster.withCluster { cluster in
            let bar = ProgressBar("reading", isQuiet: output.json)
            defer { bar.end() }
            return try await ClusterVerification(
                cluster, isQuick: quick, limit: source.cluster.limit, progress: bar.show
            ).run()
        }
        output.show(report, lines: report.lines)
        try report.check()
    }

    private func verify(_ archive: Archive) async throws {
        let status = try await output.withBytesRead { try await archive.verify(progress: $0) }
        guard status.problems.isEmpty else {
            output.show(VerificationReport(path: archive.address, problems: status.problems), lines: status.problems)
            return try archive.requireSound(status.problems)
        }
        let scratch = try DurableFile.makeTemporaryFolder("holdfast-verify", otherwise: "Set TMPDIR to another one.")
        defer { scratch.delete() }
        let journal = try await output.withBytesRead {
            try await archive.writeJournal(in: scratch.path + "/archive", progress: $0)
        }
        let reader = try JournalReader(file: journal.path)
        defer { reader.close() }
        let found = try output.verify(reader)
        let sound = "sound: \(counted(status.objects, "object")); the newest moment has \(found.text)"
        output.show(VerificationReport(found, path: archive.address), lines: found.isSound ? [sound] : found.problems)
        try archive.requireSound(found.problems)
    }

    private func verify(backup path: String) throws {
        let source = try BackupSource(path)
        defer { source.reader.close() }
        var found = try output.withProgress("verifying") {
            try source.inspect(replaying: Verification.kinds, progress: $0.show)
        }
        found.noteLostStates()
        let verdict = source.manifest == nil ? "sound" : "sound, and matches its manifest"
        try report(found, ofFile: source.path, ifSound: verdict)
    }

    private func verify(_ reader: JournalReader) throws {
        defer { reader.close() }
        try report(try output.verify(reader), ofFile: reader.path, ifSound: "sound")
    }

    private func report(_ found: Verification, ofFile path: String, ifSound verdict: String) throws {
        var lines = found.placeholderLines + found.problems
        if found.hasMoreProblems { lines.append("… and more") }
        if found.isSound { lines.append("\(verdict): \(found.text)") }
        try output.show(found, ofFile: path, lines: lines)
        guard found.isSound else {
            let count = "\(found.hasMoreProblems ? "more than " : "")\(counted(found.problems.count, "problem"))"
            throw CommandFailure.corrupt(
                source.data.map {
                    "\(path) is damaged: \(count). Stop the node and repair it from its peers: holdfast "
                        + "node repair --data \($0) --seed HOST:PORT. Without other nodes, restore a backup."
                } ?? "\(path) is damaged: \(count). Use another backup.")
        }
    }
}

struct VerificationReport: Encodable {
    var path: String
    var sound = false
    var entries: Int64 = 0
    var shards = 0
    var entities: Int64 = 0
    /// How many of them were rebuilt from their events.
    var replayed: Int64 = 0
    var placeholders: Int64 = 0
    var problems: [String]
    /// Nil for an archive, and for a damaged file.
    var journalStatus: JournalStatus?

    init(path: String, problems: [String]) {
        self.path = path
        self.problems = problems
    }

    init(_ found: Verification, path: String) {
        self.path = path
        sound = found.isSound
        entries = found.entries
        shards = found.groups
        entities = found.entities
        replayed = found.replayed
        placeholders = found.placeholderCount
        problems = found.problems
    }
}

extension OutputOptions {
    /// Verifies a journal with this program's kinds, and shows the progress.
    func verify(_ reader: JournalReader, label: String = "verifying") throws -> Verification {
        let total = try reader.rowCountMax()
        var found = try withProgress(label) { bar in
            try reader.verify(replaying: reader.applicable(Verification.kinds)) { bar.show($0, of: total) }
        }
        found.noteLostStates()
        return found
    }

    /// Shows the result of verifying a file. A sound one may still lack something, so this adds its status.
    func show(_ found: Verification, ofFile path: String, lines: [String]) throws {
        var report = VerificationReport(found, path: path)
        if found.isSound { report.journalStatus = try JournalStatus(ofFile: path) }
        show(report, lines: lines)
        if let status = report.journalStatus { note(status) }
    }

    fileprivate func note(_ status: JournalStatus) {
        guard !json, status.complete == false else { return }
        StandardError.line(
            "note: this file's views are \(status.text). For complete numbers, ask the cluster, or read a new "
                + "`holdfast cluster backup`\(status.messagesUnderWay > 0 ? ", taken while `outbox list` is empty" : "")."
        )
    }
}

extension JournalStatus {
    fileprivate var text: String {
        if complete != false {
            let trimmed = shardsTrimmed > 0 ? "; older events of \(counted(shardsTrimmed, "shard")) are trimmed" : ""
            let newest = newestEntryAt.map { "; the newest entry is from \($0)" } ?? ""
            return (complete == true ? "complete" : "complete unless other nodes have newer commands") + newest
                + trimmed
        }
        var reasons: [String] = []
        if unconfirmedEvents > 0 {
            reasons.append(
                "\(counted(unconfirmedEvents, "event")) not known to be committed (view `unconfirmed_events`)")
        }
        if erasuresUnderWay > 0 { reasons.append("\(counted(erasuresUnderWay, "erasure")) under way") }
        if shardsMissing != 0 {
            reasons.append("\(shardsMissing.map { counted($0, "shard") } ?? "the directory") missing or behind")
        }
        if messagesUnderWay > 0 { reasons.append("\(counted(messagesUnderWay, "message")) under way between entities") }
        if placeholders > 0 { reasons.append("\(counted(placeholders, "placeholder")) instead of states") }
        if let loss { reasons.append("the file is damaged: \(loss)") }
        return "incomplete: " + reasons.joined(separator: ", ")
    }
}

extension Verification {
    /// The kinds whose states this program can rebuild.
    static var kinds: [KindRuntime] { KindRuntime.withForms(Program.current.allKinds + SystemKinds.all) }

    var placeholderCount: Int64 { placeholders.reduce(0) { $0 + $1.count } }

    /// The placeholders that can be rebuilt. The others are among the problems.
    var placeholderLines: [String] { placeholders.filter { !$0.isTrimmed }.map { Printable.text($0.text) } }

    var text: String {
        "\(counted(entries, "entry", "entries")) of \(counted(groups, "group")), \(counted(entities, "entity state"))"
            + (replayed > 0 ? ", \(replayed) of them compared with their events" : "")
    }
}

extension ClusterVerification.Report {
    fileprivate var lines: [String] {
        var lines = problems + differing.map { "the replicas have different states of \(Printable.text($0))" }
        lines += unchecked.map { "not checked: \($0)" }
        guard sound else { return lines }
        let entries = shards.reduce(UInt64(0)) { $0 &+ $1.index }
        lines.append(
            "sound: \(counted(shards.count, "group")), \(counted(entries, "entry", "entries"))"
                + "\(states > 0 ? ", \(counted(states, "state"))" : ""), equal on all nodes that were asked")
        return lines
    }
}
