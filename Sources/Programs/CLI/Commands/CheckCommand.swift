import ArgumentParser
import Foundation
import HoldfastJournal
import HoldfastNode
import HoldfastOperations

struct CheckCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Before a rollout: read all data with this program's code, and say what would change.",
        discussion: """
            Run the new program's `check` over a node's folder, a backup, or a cluster (of which it takes a backup first). Every event is read, every \
            state is rebuilt. Exit code 0: nothing is lost sight of, and nothing changes but what a raised version says; 1: see what it found; 74: the \
            file itself is damaged.
            """)

    @Option(help: ArgumentHelp("A node's folder; the node may run.", valueName: "dir"))
    var data: String?

    @Option(help: ArgumentHelp("A backup: of a node, or the folder of a cluster's.", valueName: "file"))
    var from: String?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    private var isCluster: Bool {
        !cluster.connect.isEmpty
            || (data == nil && from == nil && !(ProcessInfo.processInfo.environment["HOLDFAST_CONNECT"] ?? "").isEmpty)
    }

    func validate() throws {
        guard [data != nil, from != nil, isCluster].count(where: { $0 }) == 1 else {
            throw ValidationError("name one of --data DIR, --from BACKUP and --connect HOST:PORT.")
        }
    }

    func run() async throws {
        if let data { return try check(try JournalReader(directory: data)) }
        if let from { return try check(try BackupSource(from).reader) }
        let path = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-check-\(UUID().uuidString)")
            .path
        defer { try? FileManager.default.removeItem(atPath: path) }
        let folder = try NewFolder(path, for: "backup")
        do {
            _ = try await cluster.withCluster {
                try await ClusterBackup.make(folder, from: $0, within: cluster.limit, isQuiet: output.json)
            }
        } catch {
            folder.discard()
            throw folder.explaining(error)
        }
        try check(try BackupSource(path).reader)
    }

    private func check(_ reader: JournalReader) throws {
        defer { reader.close() }
        let bar = ProgressBar("reading", .count("entries"), isQuiet: output.json)
        let total = try reader.rowCountMax()
        let found = try reader.verify(replaying: Verification.kinds) { bar.show($0, of: total) }
        bar.end()
        let isHarmful = found.reviews.contains { $0.isHarmful }
        // A state that differs only because the code has changed is not damaged; it is reported below.
        let damage = found.problems.filter { problem in
            !found.reviews.contains { $0.undeclaredExample.map(problem.contains) ?? false }
        }
        if output.json {
            StandardOutput.json(
                CheckReport(
                    sound: !isHarmful && damage.isEmpty, kinds: found.reviews.map(KindFindings.init), problems: damage))
        } else {
            for review in found.reviews { for line in review.lines { StandardOutput.line(line) } }
            for problem in damage { StandardOutput.line(problem) }
        }
        guard damage.isEmpty else {
            throw CommandFailure(
                .journal, "corrupt", "\(reader.path) is damaged; `holdfast journal verify` says what to do.")
        }
        guard isHarmful else { return }
        throw CommandFailure(.findings, "not-ready", "this program must not be rolled out over this data as it is.")
    }
}

private struct CheckReport: Encodable {
    var sound: Bool
    var kinds: [KindFindings]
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
    var examples: [String]

    struct Event: Encodable {
        var type: String
        var count: Int64
        var entity: String
        var revision: UInt64
        var reason: String
    }

    init(_ review: KindReview) {
        (kind, version, newest, entities) = (review.kind, review.version, review.newest, review.entities)
        (remade, differing, undeclared, stranded, misled) = (
            review.remade, review.differing, review.undeclared, review.stranded, review.misled
        )
        unreadable = review.unreadable.map {
            Event(type: $0.name, count: $0.count, entity: $0.entity, revision: $0.revision, reason: $0.reason)
        }
        examples = [review.undeclaredExample, review.misledExample, review.difference].compactMap { $0 }
    }
}

extension KindReview {
    /// What would happen, the worst first.
    fileprivate var lines: [String] {
        var lines: [String] = []
        func say(_ text: String) { lines.append("\(kind): \(Printable.text(text))") }
        if newest > version {
            say(
                "version \(newest) has decided here, and this program has version \(version): it would serve nothing. Roll out version \(newest) or a newer one"
            )
        }
        for event in unreadable {
            say(
                "\(event.count) events “\(event.name)” cannot be read, the first at revision \(event.revision) of \(event.entity): \(event.reason). Their entities "
                    + "would be in quarantine. Say in `upcasts` how they read now")
        }
        if undeclared > 0 {
            say(
                "\(undeclared) states come out otherwise, and the version is still \(version): raise it. \(undeclaredExample ?? "")"
            )
        }
        if stranded > 0 {
            say(
                "\(stranded) states of earlier versions have no events any more and are not taken on: the kind needs `upgrade` for them"
            )
        }
        if misled > 0 {
            say(
                "\(misled) states are taken on by `upgrade` to something else than their events make. \(misledExample ?? "")"
            )
        }
        if differing > 0 {
            say(
                "\(differing) states will say something else than before, as version \(version) is new: \(difference ?? "")"
            )
        }
        if remade > 0 { say("\(remade) of \(entities) states are rebuilt from their events at first use") }
        // States are written with a shard's first checkpoint.
        if lines.isEmpty {
            say(
                "every event can be read, and "
                    + (entities == 0 ? "no states are stored yet" : "\(entities) stored states stay as they are"))
        }
        return lines
    }
}
