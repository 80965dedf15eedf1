import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastShards

struct CheckCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Check before a rollout that this binary can read all existing data.",
        discussion: """
            Run the new binary's `check` on a data directory, a backup, or a cluster (of which it takes a \
            temporary backup). It compares the code with the recorded schema as the nodes do, reads every \
            event, and rebuilds every stored state. The check fails if stored data has a field that the new code \
            would silently ignore. To drop a field on purpose, remove it in an upcast (a schema migration). \
            It also fails if a pending timer, message, follow-up or effect can no longer be read, or the \
            latest command of each name that a current leader has sent as a message, timer or follow-up. A stored \
            kind that this binary does not include fails the check too.

            Exits with 0 if all data is readable and every rebuilt state equals the stored one. If you have \
            increased a kind's version number, its states are allowed to differ. The exit code is 1 if the check \
            fails, and 74 if the file is damaged.
            """)

    @OptionGroup var source: SourceOptions
    @Option(help: ArgumentHelp("Stored kinds that another program runs, separated by commas.", valueName: "names"))
    var exceptKinds: String?
    @OptionGroup var output: OutputOptions

    func run() async throws {
        if let data = source.data { return try check(try JournalReader(directory: data)) }
        if let from = source.from { return try check(try BackupSource(from).reader) }
        let path = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-check-\(UUID().uuidString)")
            .path
        Drafts.add(path)
        defer {
            try? FileManager.default.removeItem(atPath: path)
            Drafts.remove(path)
        }
        _ = try await ClusterBackup.make(path, from: source.cluster, isQuiet: output.json)
        try check(try BackupSource(path).reader)
    }

    private func check(_ reader: JournalReader) throws {
        defer { reader.close() }
        let found = try output.verify(reader, label: "checking")
        let damage = found.damage
        let work = damage.isEmpty ? try reviewWork(in: reader) : WorkReview(for: [], effects: [:])
        let sent = work.unreadableIfSentAgain.map(SentFinding.init)
        let current = sent.filter(\.byCurrentLeader)
        let stored = damage.isEmpty ? try reader.shards().compactMap { ShardID($0.shard)?.kind } : []
        let unchecked = Set(stored).subtracting(found.reviews.map(\.kind)).filter { !StableName.isReserved($0) }
            .sorted()
        let absent = Program.current.kinds.map { $0.kind }.filter { !found.reviews.map(\.kind).contains($0) }
        let excepted = exceptKinds.map(NodeSettings.names) ?? []
        let missing = unchecked.filter { !excepted.contains($0) }.map { kind in
            Printable.text(
                "\(kind): this binary does not include the stored kind. If you renamed it, restore its name. If another "
                    + "program runs it, pass --except-kinds \(kind)")
        }
        let omissions = Verification.kinds.filter { absent.contains($0.name) }.compactMap { kind in
            kind.form?.omission.map { "\(kind.name): nodes would refuse the new kind: \($0)" }
        }
        let obstacles = work.unreadable.map(\.line) + current.map(\.line) + missing + omissions
        let isHarmful = found.reviews.contains { $0.isHarmful } || !obstacles.isEmpty
        let report = CheckReport(
            sound: !isHarmful && damage.isEmpty, kinds: found.reviews.map(KindFindings.init), absent: absent,
            unchecked: unchecked, unreadableWork: work.unreadable, unreadableCommands: sent,
            unhandledEffects: work.unhandledEffects.sorted(), placeholders: found.placeholderCount,
            problems: damage + omissions)
        let notes = absent.map { "\($0): nothing to compare: the data does not have this kind" }
        output.show(report, lines: found.reviews.flatMap(\.lines) + obstacles + notes + found.placeholderLines + damage)
        for finding in sent where !finding.byCurrentLeader && !output.json { StandardError.line(finding.warning) }
        for effect in report.unhandledEffects where !output.json {
            StandardError.line(
                "warning: pending effects “\(Printable.text(effect))” were not checked, because this binary has no "
                    + "handler for them. If you renamed the effect, keep the old handler until none is pending.")
        }
        guard damage.isEmpty else {
            throw CommandFailure.corrupt("\(reader.path) is damaged; `holdfast journal verify` says what to do.")
        }
        guard isHarmful else { return }
        throw CommandFailure(
            .findings, "not-ready", "this program is not compatible with this data: do not roll it out.")
    }

    /// The entries after a checkpoint add and complete work. Those before it still show what the code sends.
    private func reviewWork(in reader: JournalReader) throws -> WorkReview {
        var review = WorkReview(
            for: try reader.applicable(Verification.kinds), effects: Program.current.effects.readers)
        try reader.withSnapshot {
            for replica in try reader.shards() {
                guard let kind = ShardID(replica.shard)?.kind else { continue }
                var work = try SentMessages(after: reader.residentCheckpoint(of: replica.group)?.state)
                let first = min(replica.firstIndex, replica.checkpointIndex.next)
                try reader.forEachBatch(of: replica, from: max(first, LogIndex(1))) { entries in
                    for entry in entries {
                        review.follow(entry, of: kind, in: replica.group)
                        if entry.index > replica.checkpointIndex { work.follow(entry) }
                    }
                }
                for item in work.pending { review.check(item, of: kind) }
            }
        }
        return review
    }
}

extension WorkReview.Finding {
    fileprivate var line: String {
        Printable.text(
            "\(kind): the command or effect “\(name)” (\(count) pending) cannot be "
                + "read and would be stuck, for example for \(entity): \(reason). Keep its name, and make new "
                + "fields optional, until none is pending"
        )
    }
}

/// A command that the serving code may send again, and that this program cannot read.
private struct SentFinding: Encodable {
    var sender: String
    /// The receiving kind.
    var kind: String
    var name: String
    var reason: String
    /// If not, code that no longer runs may have sent it.
    var byCurrentLeader: Bool

    init(sender: String, finding: WorkReview.Finding, byCurrentLeader: Bool) {
        self.sender = sender
        self.byCurrentLeader = byCurrentLeader
        kind = finding.kind
        name = finding.name
        reason = finding.reason
    }

    var line: String {
        Printable.text(
            "\(kind): the command “\(name)” cannot be read as the serving code of “\(sender)” sends it: \(reason). "
                + "Keep reading the old fields until a new version of “\(sender)” no longer sends them")
    }

    var warning: String {
        Printable.text(
            "warning: the command “\(name)” of “\(kind)” cannot be read as “\(sender)” last sent it: \(reason). "
                + "Do not roll out this program if the serving code still sends it like that.")
    }
}

private struct CheckReport: Encodable {
    var sound: Bool
    var kinds: [KindFindings]
    /// The program's kinds that the data does not have.
    var absent: [String]
    /// The stored kinds that the program does not have.
    var unchecked: [String]
    var unreadableWork: [WorkReview.Finding]
    var unreadableCommands: [SentFinding]
    var unhandledEffects: [String]
    var placeholders: Int64
    var problems: [String]
}

/// The output of `check --json` for a kind.
private struct KindFindings: Encodable {
    var kind: String
    var version: UInt32
    var newest: UInt32
    var entities: Int64
    var remade: Int64
    var differing: Int64
    var undeclared: Int64
    var stranded: Int64
    var misled: Int64
    var unreadable: [Event]
    var unreadFields: [Field]
    var examples: [String]
    var hasForm: Bool
    var formChange: String?
    var refusal: String?

    struct Event: Encodable {
        var type: String
        var count: Int64
        var entity: String
        var revision: UInt64
        var reason: String
    }

    struct Field: Encodable {
        var path: String
        /// `event` or `state`.
        var source: String
        var count: Int64
        var entity: String
        var revision: UInt64
    }

    init(_ review: KindReview) {
        kind = review.kind
        version = review.version
        newest = review.newest
        entities = review.entities
        remade = review.rebuilt
        differing = review.differing
        undeclared = review.undeclared
        stranded = review.stranded
        misled = review.misled
        hasForm = review.hasForm
        formChange = review.formChange
        refusal = review.refusal
        unreadable = review.unreadable.map {
            Event(type: $0.name, count: $0.count, entity: $0.entity, revision: $0.revision, reason: $0.reason)
        }
        unreadFields = review.unread.map {
            Field(
                path: $0.field.path, source: $0.field.source.rawValue, count: $0.count, entity: $0.entity,
                revision: $0.revision)
        }
        examples = [review.undeclaredExample, review.misledExample, review.difference].compactMap { $0 }
    }
}

extension KindReview {
    /// What would happen, the worst first.
    fileprivate var lines: [String] {
        var lines: [String] = []
        func report(_ text: String) { lines.append("\(kind): \(Printable.text(text))") }
        let raise = "the version is still \(version): raise it"
        if newest > version {
            report(
                "version \(newest) has written events here, but this program has version \(version): it would "
                    + "serve nothing. Roll out version \(newest) or a newer one")
        }
        if let refusal { report("nodes would refuse this code: \(refusal)") }
        if let formChange, refusal == nil { report("\(formChange), but \(raise)") }
        for event in unreadable {
            report(
                "\(counted(event.count, "event")) “\(event.name)” cannot be read, the first at revision "
                    + "\(event.revision) of \(event.entity): \(event.reason). Their entities would be in quarantine. "
                    + "Convert them in `upcasts`")
        }
        for found in unread {
            report(
                "no code reads the field “\(found.field.path)” of \(counted(found.count, found.field.source.rawValue)), "
                    + "for example at revision \(found.revision) of \(found.entity), so its value would be ignored. "
                    + found.field.advice(for: max(version, 2)))
        }
        if undeclared > 0 {
            report("\(counted(undeclared, "state")) would change, but \(raise). \(undeclaredExample ?? "")")
        }
        // The rest describes the rollout of a new version.
        guard formChange == nil, refusal == nil else { return lines }
        if stranded > 0 {
            report(
                "\(counted(stranded, "state")) of earlier versions cannot be rebuilt, as events are trimmed: the "
                    + "kind needs `upgrade`")
        }
        if misled > 0 {
            let states = counted(misled, "state")
            report("`upgrade` and a rebuild from events disagree on \(states). \(misledExample ?? "")")
        }
        if differing > 0 {
            report("\(counted(differing, "state")) will change, as version \(version) is new: \(difference ?? "")")
        }
        if rebuilt > 0 {
            report("\(rebuilt) of \(counted(entities, "state")) will be rebuilt from events at first use")
        }
        if lines.isEmpty {
            let states = counted(entities, "stored state stays as it is", "stored states stay as they are")
            report("every event can be read" + (entities == 0 ? "" : ", and \(states)"))
        }
        if entities == 0, !StableName.isReserved(kind) {
            report(
                "no stored states to compare, so a change of `apply`\(hasForm ? "" : " or of a stored property") would go "
                    + "unnoticed. Nodes store states within a minute of a command")
        }
        return lines
    }
}
