import ArgumentParser
import HoldfastEntities
import HoldfastGateway
import HoldfastNode

struct KindsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kinds",
        abstract: "Show and activate versions of entity kinds.",
        subcommands: [KindsList.self, KindsActivate.self], defaultSubcommand: KindsList.self)
}

struct KindsList: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Show each kind's version on every node and shard.",
        discussion: """
            The old version serves a shard until a majority of the shard's nodes run a newer one. Entities that the \
            running code cannot read are quarantined; they are listed with the reason after their first use.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let own = Dictionary(Program.current.kinds.map { ($0.kind, $0.version) }) { $1 }
        let kinds = try await cluster.withCluster {
            try await KindDocument.all(of: $0, own: own, timeout: cluster.limit)
        }
        guard !output.json else { return kinds.forEach { StandardOutput.json($0) } }
        var table = TextTable(("KIND", .left), ("THIS PROGRAM", .left), ("MEMBERS", .left), ("SHARDS", .left))
        for kind in kinds {
            table.add(
                kind.kind, kind.program.map { "\($0)" } ?? "-",
                Self.groups(kind.members.map { ($0.version, "\($0.node)") }),
                Self.groups(kind.shards.map { ($0.version ?? 0, String($0.shard.dropFirst(kind.kind.count + 1))) }))
        }
        table.print()
        for member in kinds.flatMap(\.members) {
            if let problem = member.problem { StandardOutput.line("node \(member.node) \(Printable.text(problem))") }
        }
        for shard in kinds.flatMap(\.shards) {
            if let problem = shard.problem { StandardOutput.line("\(shard.shard): \(problem)") }
            for entity in shard.quarantined {
                StandardOutput.line(
                    "\(shard.shard): \(Printable.text(entity.id)) is in quarantine: \(Printable.text(entity.reason))")
            }
        }
    }

    /// `2 on 1 3, 1 on 2`: the newest version first.
    private static func groups(_ found: [(version: UInt32, name: String)]) -> String {
        let versions = Set(found.map(\.version)).sorted(by: >)
        if versions.count == 1 { return "all \(name(versions[0]))" }
        return versions.map { version in
            "\(name(version)) on " + found.filter { $0.version == version }.map(\.name).joined(separator: " ")
        }.joined(separator: ", ")
    }

    private static func name(_ version: UInt32) -> String { version == 0 ? "unknown" : "\(version)" }
}

struct KindsActivate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "activate",
        abstract: "Activate a version of a kind before a majority of nodes run it.",
        discussion: """
            A version is activated automatically once a majority of a shard's nodes run it. Use this command if some \
            nodes cannot be upgraded. It cannot be undone: only nodes with this version or a newer one serve the \
            kind, and while all of them are down, its commands and reads are refused.
            """)

    @Argument(help: "The kind, as in order.")
    var kind: String

    @Argument(help: "The version, as kinds shows it.", transform: WholeNumber.option)
    var version: UInt32

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        try await cluster.act { try await $0.activate(kind, version: version) }
        if output.json { StandardOutput.json(ActivationDocument(kind: kind, version: version)) }
    }
}
