import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastGateway
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards

struct JournalCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "journal",
        abstract: "Look into a node's journal, check it, copy it, bring it back.",
        discussion:
            "`status`, `events`, `verify`, `backup`, `export` and `retention` work beside a running node as well as without one, and change nothing.",
        subcommands: [
            JournalStatus.self, JournalEvents.self, JournalVerify.self, JournalBackup.self, JournalRestore.self,
            JournalExport.self,
            JournalImport.self, JournalRetention.self, JournalCompact.self,
        ])
}

/// Selects the journal.
struct JournalOption: ParsableArguments {
    @Option(help: ArgumentHelp("The node's folder.", valueName: "dir"), completion: .directory)
    var data: String
}

struct JournalStatus: ParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show whose file it is and how far each shard's log goes.",
        discussion: "COMMITTED is at most a second behind a running node; entities are stored as of CHECKPOINT.")

    @OptionGroup var journal: JournalOption
    @OptionGroup var output: OutputOptions

    func run() throws {
        let reader = try JournalReader(directory: journal.data)
        defer { reader.close() }
        let report = Report(path: reader.path, identity: try reader.identity(), shards: try reader.shards())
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

        struct ShardLine: Encodable {
            var shard: String
            var term: UInt64
            var vote: UInt32?
            var first: UInt64
            var last: UInt64
            var commit: UInt64
            var checkpoint: UInt64
        }

        init(path: String, identity: FileIdentity, shards: [ShardStatus]) {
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
            StandardOutput.line("file     \(file), opened \(counted(startCounter, "time", "times"))")
            StandardOutput.line("cluster  \(cluster ?? "none yet")")
            StandardOutput.line("node     \(node.map { "\($0)" } ?? "none yet")\(name.map { " (\($0))" } ?? "")")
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

struct JournalEvents: ParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "events",
        abstract: "List the committed events, in the order in which this node wrote them.",
        discussion:
            "One event a line: when, which entity, its revision, and the event. The cluster's own events are those of `directory`."
    )

    @Option(help: ArgumentHelp("Only this entity's events: its id, or KIND/ID.", valueName: "entity"))
    var entity: String?

    @Flag(
        help:
            "With --entity: print where its rows lie, with commas between, for SELECT … FROM events WHERE position IN (…)."
    )
    var positions = false

    @OptionGroup var journal: JournalOption
    @OptionGroup var output: OutputOptions

    func validate() throws {
        guard !positions || entity != nil else { throw ValidationError("--positions is of one entity: give --entity.") }
    }

    func run() throws {
        let reader = try JournalReader(directory: journal.data)
        defer { reader.close() }
        if positions, let entity { return try list(Self.names(entity).compactMap(\.id), reader) }
        // An id may contain a slash, so the argument can be an id or a kind and an id. Shows both.
        let names = entity.map(Self.names) ?? [(kind: nil, id: nil)]
        for (kind, id) in names {
            try reader.forEachEvent(entity: id) { event in
                guard kind == nil || kind == event.kind else { return true }
                // Hides the directory's events if an entity was named.
                if entity != nil, event.shard == "directory" { return true }
                output.show(EventDocument(event))
                return true
            }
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

struct JournalRetention: ParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "retention",
        abstract: "Show how much history each shard holds, and what keeping less would give up.",
        discussion: """
            By default a node keeps the whole history. `holdfast node --retain N` keeps N entries of each shard before its newest checkpoint. Older \
            entries are deleted once a majority of the shard's replicas has a checkpoint that includes them. Entities' states, request ids and \
            revisions stay, their older events do not. `holdfast journal compact` then makes the file smaller.
            """)

    @Option(
        help: ArgumentHelp("Count what this many entries kept would give up.", valueName: "n"),
        transform: WholeNumber.option)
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
            "The file has \(ProgressBar.grouped(Int64(space.bytes >> 20))) MiB, of which \(ProgressBar.grouped(Int64(space.freeBytes >> 20))) MiB are free for use."
        )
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
        abstract: "Rewrite a stopped node's journal without the space of deleted rows.",
        discussion: """
            The new file is verified before it takes the old one's place; until then nothing is changed. Needs as much free space as the new \
            file takes. Worth it after entries were given up (`holdfast node --retain`) or many shards moved away: a node uses that space \
            again by itself.
            """)

    @OptionGroup var journal: JournalOption
    @OptionGroup var output: OutputOptions

    func run() throws {
        var options = JournalOptions()
        options.createsFile = false
        let file = try JournalFile.openRecovered(directory: journal.data, options: options)
        let found = try output.withProgress("verifying") { bar in try file.compact { bar.show($0, of: nil) } }
        output.show(
            Compacted(
                path: journal.data, bytesBefore: found.bytesBefore, bytesAfter: found.bytesAfter,
                entries: found.verification.entries),
            text:
                "\(journal.data): \(Self.text(found.bytesBefore)) before, \(Self.text(found.bytesAfter)) now, verified")
    }

    private static func text(_ bytes: Int) -> String { "\(ProgressBar.grouped(Int64(bytes >> 10))) KiB" }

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
        abstract: "Read a journal, a backup, or the journals of a whole cluster, and take every checksum again.",
        discussion: """
            With --data a node's journal, with --from a backup; the states of this program's kinds, which the view entity_states shows, are also rebuilt \
            from their events and compared. With --connect every node of a running cluster reads its own journal, and each shard's replicas \
            are compared at an index that all of them have. The first difference is named. So are entities of which the replicas have made different states; for \
            that each shard gets one more entry.

            Exit code 74 if anything is wrong, 1 with --connect; 69 if nothing is wrong but a node could not be asked. `holdfast node repair` brings a damaged \
            node back from the others.
            """)

    @Flag(
        help:
            "With --connect: compare the newest entries' checksums only, which cover all before them, and read no more."
    )
    var quick = false

    @OptionGroup var source: SourceOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        if let data = source.data { return try verify(try JournalReader(directory: data)) }
        if let from = source.from { return try verify(backup: from) }
        let report = try await source.cluster.withCluster { cluster in
            let bar = ProgressBar("reading", .count("entries"), isQuiet: output.json)
            defer { bar.end() }
            return try await ClusterVerification(
                cluster, isQuick: quick, limit: source.cluster.limit, progress: bar.show
            ).run()
        }
        if output.json { StandardOutput.json(report) } else { report.print() }
        try report.check()
    }

    private func verify(backup path: String) throws {
        let source = try BackupSource(path)
        guard source.manifest != nil else { return try verify(source.reader) }
        defer { source.reader.close() }
        let found = try output.withProgress("verifying") {
            try source.verify(replaying: Verification.kinds, progress: $0.show)
        }
        output.show(
            VerificationReport(found, path: source.path), text: "sound, and as its manifest says: \(found.text)")
    }

    private func verify(_ reader: JournalReader) throws {
        defer { reader.close() }
        let found = try output.verify(reader)
        if output.json {
            StandardOutput.json(VerificationReport(found, path: reader.path))
        } else {
            for problem in found.problems { StandardOutput.line(problem) }
            if found.isCut { StandardOutput.line("… and more") }
            if found.isSound { StandardOutput.line("sound: \(found.text)") }
        }
        guard found.isSound else {
            let count =
                "\(found.isCut ? "more than " : "")\(counted(found.problems.count, "problem", "problems"))"
            throw CommandFailure.corrupt(
                source.data.map {
                    "\(reader.path) is damaged: \(count). Stop the node and bring it back from the others: "
                        + "holdfast node repair --data \($0) --seed HOST:PORT. Without other nodes, restore a backup."
                } ?? "\(reader.path) is damaged: \(count). Use another backup.")
        }
    }
}

struct VerificationReport: Encodable {
    var path: String
    var sound: Bool
    var entries: Int64
    var shards: Int
    var entities: Int64
    /// How many of them were rebuilt from their events.
    var replayed: Int64
    var problems: [String]

    init(_ found: Verification, path: String) {
        self.path = path
        sound = found.isSound
        entries = found.entries
        shards = found.groups
        entities = found.entities
        replayed = found.replayed
        problems = found.problems
    }
}

extension OutputOptions {
    /// Verifies a journal with this program's kinds, and shows the progress.
    func verify(_ reader: JournalReader) throws -> Verification {
        let total = try reader.rowCountMax()
        return try withProgress("verifying") { bar in
            try reader.verify(replaying: Verification.kinds) { bar.show($0, of: total) }
        }
    }
}

extension Verification {
    /// The kinds whose states this program can rebuild.
    static var kinds: [KindRuntime] { (Program.current.kinds + SystemKinds.all).map { KindRuntime($0) } }

    var text: String {
        "\(entries) entries of \(groups) groups, \(entities) entity states"
            + (replayed > 0 ? ", \(replayed) of them as their events make them" : "")
    }
}

extension ClusterVerification.Report {
    func print() {
        for problem in problems { StandardOutput.line(problem) }
        for entity in differing {
            StandardOutput.line("the replicas have made different states of \(Printable.text(entity))")
        }
        for item in unchecked { StandardOutput.line("not checked: \(item)") }
        guard sound else { return }
        let entries = shards.reduce(UInt64(0)) { $0 &+ $1.index }
        StandardOutput.line(
            "sound: \(shards.count) groups, \(entries) entries\(states > 0 ? ", \(states) states" : ""), equal on all nodes that were asked"
        )
    }

}
