import ArgumentParser
import HoldfastDirectory
import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

struct KindsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kinds",
        abstract: "Show and change entity kinds: their versions, and how long they remember idempotency keys.",
        subcommands: [KindsList.self, KindsSet.self, KindsActivate.self], defaultSubcommand: KindsList.self)
}

struct KindsList: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Show each kind's version on every node and shard, and its idempotency keys.",
        discussion: """
            The old version serves a shard until a majority of the shard's nodes run a newer one. Entities that the \
            running code cannot read are quarantined; they are listed with the reason after their first use.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let timeout = cluster.limit
        let (kinds, status) = try await cluster.withCluster { cluster in
            let status = try await cluster.status(timeout: timeout)
            var kinds = try await KindDocument.all(of: cluster, own: [:], timeout: timeout)
            for (position, kind) in kinds.enumerated() {
                // A kind that nobody serves must still be listed.
                let code = try? await Program.current.code(
                    of: kind.kind, id: nil, in: cluster, timeout: min(timeout, .seconds(1)))
                kinds[position].program = code?.versionNumber
            }
            return (kinds, status)
        }
        guard !output.json else { return kinds.forEach { StandardOutput.json($0) } }
        var table = TextTable(
            ("KIND", .left), ("THIS PROGRAM", .left), ("MEMBERS", .left), ("SHARDS", .left), ("KEYS", .left))
        for kind in kinds {
            table.add(
                kind.kind, kind.program.map { "\($0)" } ?? "-",
                Self.members(running: Dictionary(kind.members.map { ($0.node, $0.version) }) { $1 }, kind.kind, status),
                Self.groups(
                    kind.shards.map { (Version($0.version), String($0.shard.dropFirst(kind.kind.count + 1))) }),
                Self.keys(kind.shards.compactMap(\.keys)))
        }
        table.print()
        for kind in kinds where kind.tagged == true {
            StandardOutput.line("\(kind.kind) has tags, and accepts atomic requests")
        }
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

    /// `1200 for 35d`; `for 10m to 35d` after a change that did not reach all shards.
    private static func keys(_ shards: [ShardKeys]) -> String {
        let windows = Set(shards.map(\.rememberSeconds)).sorted().map { Period(seconds: $0).description }
        guard let shortest = windows.first, let longest = windows.last else { return "-" }
        return "\(shards.reduce(0) { $0 &+ $1.count }) for \(shortest)" + (windows.count > 1 ? " to \(longest)" : "")
    }

    /// `1 on 1, none on 2, unknown on 3`: every member, also those that lack the kind or do not answer.
    static func members(running versions: [NodeID: UInt32], _ kind: String, _ status: ClusterStatus) -> String {
        let nodes = status.members.filter { $0.status != .removed }.map(\.node)
        return groups(nodes.map { (status.isLacking(kind, on: $0) ? .lacking : Version(versions[$0]), "\($0)") })
    }

    /// `2 on 1 3, 1 on 2`: the newest version first.
    private static func groups(_ found: [(version: Version, name: String)]) -> String {
        let versions = Set(found.map(\.version)).sorted(by: >)
        if versions.count == 1 { return "all \(versions[0].text)" }
        return versions.map { version in
            "\(version.text) on " + found.filter { $0.version == version }.map(\.name).joined(separator: " ")
        }.joined(separator: ", ")
    }

    private enum Version: Hashable, Comparable {
        case unknown, lacking
        case number(UInt32)

        init(_ number: UInt32?) { self = number.map(Version.number) ?? .unknown }

        var text: String {
            switch self {
            case .unknown: "unknown"
            case .lacking: "none"
            case .number(let number): "\(number)"
            }
        }
    }
}

struct KindsSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Set how long a kind remembers idempotency keys.",
        discussion: """
            A command that is sent again under its key within this time gets the original response, and is not applied \
            twice. The default is 35d. Generated keys last ten minutes, unless this time is shorter. A longer time does \
            not bring back forgotten keys, and a shorter one forgets older keys at once.
            """)

    @Argument(help: "The kind, such as `counter`.")
    var kind: String

    @Option(
        help: ArgumentHelp(
            "How long to remember idempotency keys, as in 90s, 10m, 2h or 35d; at most 3650d.", valueName: "time"),
        transform: window)
    var rememberKeys: Period

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    private static func window(_ text: String) throws -> Period {
        guard let period = Period(text), Limits.keyWindowSeconds.contains(period.seconds) else {
            throw ValidationError("it must be a whole number with a unit, from 1s to 3650d: 90s, 10m, 2h or 35d.")
        }
        return period
    }

    func run() async throws {
        let settings = KindSettingsDocument(kind: kind, rememberKeysSeconds: rememberKeys.seconds)
        try await cluster.act { try await $0.set(settings) }
        if output.json { StandardOutput.json(settings) }
    }
}

struct KindsActivate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "activate",
        abstract: "Activate a version of a kind that a majority does not run yet, or that the nodes refuse.",
        discussion: """
            A version is activated automatically once a majority of a shard's nodes run it. Use this command if \
            some nodes cannot be upgraded, or if `kinds list` names an obstacle that does not apply to your data. \
            Activation cannot be undone. Afterwards, only nodes with this version \
            or a newer one can serve the kind, so the kind is unavailable while all of those nodes are down.
            """)

    @Argument(help: "The kind's name, such as `order`.")
    var kind: String

    @Argument(help: "The version number, as `kinds list` shows it.", transform: WholeNumber.option)
    var version: UInt32

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        try await cluster.act { try await $0.activate(kind, version: version) }
        if output.json { StandardOutput.json(ActivationDocument(kind: kind, version: version)) }
    }
}
