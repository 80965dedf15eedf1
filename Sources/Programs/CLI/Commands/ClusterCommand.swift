import ArgumentParser
import Foundation
import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol

struct ClusterCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Show and change the cluster's nodes and shard leaders.",
        subcommands: [
            ClusterStatusCommand.self, ClusterMembers.self, ClusterShards.self, ClusterWait.self, ClusterMove.self,
            ClusterRemove.self, ClusterRecover.self, ClusterBackup.self, ClusterFinalize.self, ClusterErasures.self,
            ClusterLog.self,
        ])
}

struct ClusterStatusCommand: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the cluster's problems, nodes and shard leaders.",
        discussion: """
            Each problem is listed with its start time, the affected nodes and a remedy. If the node cannot reach the \
            cluster's coordinator, the command shows that node's own view, which may be stale, and exits with 69.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let report = try await cluster.withCluster { try await ClusterOverview.of($0, timeout: cluster.limit) }
        if output.json { StandardOutput.json(report) } else { report.print() }
        guard report.coordinator == 0 else { return }
        throw CommandFailure(.unavailable, "unavailable", "no coordinator responds, so this is what one node knows.")
    }
}

struct ClusterMembers: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "members",
        abstract: "List the nodes of the cluster.")

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let report = ClusterOverview(try await cluster.withCluster { try await $0.status(timeout: cluster.limit) })
        output.show(report.members, table: report.memberTable)
    }
}

struct ClusterShards: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "shards",
        abstract: "List the shards: their leaders, their replicas, and which of them are behind.",
        discussion: """
            The REPLICAS column lists the numbers of the nodes that store the shard. `+4` means that node 4 is \
            getting a replica, and `-2` that node 2 is giving its replica up. The cluster's metadata group is \
            listed as the shard `directory`; nodes in parentheses are its non-voting replicas.
            """)

    @Option(
        name: .customLong("of"),
        help: ArgumentHelp("List only the shard of this entity, as in counter/alice.", valueName: "kind/id"))
    var entity: String?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let parts = entity?.split(separator: "/", maxSplits: 1).map(String.init)
        guard parts?.count ?? 2 == 2 else { throw ValidationError("--of needs KIND/ID, as in counter/alice.") }
        let report = try await cluster.withCluster { access in
            var report = ClusterOverview(try await access.status(timeout: cluster.limit))
            guard let parts else { return report }
            let number = try await access.questions(about: parts[0], timeout: cluster.limit).shard(
                of: EntityID(parts[1]))
            report.shards.removeAll { $0.shard != "\(parts[0])/\(number)" }
            return report
        }
        output.show(report.shards, table: report.shardTable)
    }
}

struct ClusterWait: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "wait",
        abstract: "Wait until this many nodes are up.")

    @Argument(help: "The number of nodes to wait for.", transform: WholeNumber.option)
    var members: Int

    @Flag(help: "Also wait until every node responds or has been replaced, and the cluster has finished moving shards.")
    var settled = false

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func validate() throws {
        guard members >= 1 else { throw ValidationError("a cluster has at least 1 member, not \(members).") }
    }

    func run() async throws {
        let end = ContinuousClock.now + cluster.longLimit
        let up = try await output.whileWaiting("waiting") {
            try await cluster.withCluster(within: cluster.longLimit) { cluster in
                if settled { return try await cluster.waitUntilSettled(members: members, timeout: end - .now) }
                return try await cluster.waitFor(members: members, timeout: end - .now)
            }
        }
        output.show(["up": up], text: "\(counted(up, "member is", "members are")) up")
    }
}

struct ClusterMove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "move",
        abstract: "Make a node the leader of a shard.",
        discussion: """
            If the node has no replica of the shard, it first receives one. It becomes the leader once it has \
            caught up, without interrupting clients. The shard then stays pinned to that node. To unpin it, run \
            this command with `any` as the node.
            """)

    @Argument(help: ArgumentHelp("The shard, as in counter/7.", valueName: "shard"))
    var shard: String

    @Argument(help: ArgumentHelp("The node's number or name, or `any` to let the cluster choose.", valueName: "node"))
    var node: String

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let end = ContinuousClock.now + cluster.longLimit
        try await cluster.withCluster(within: cluster.longLimit) { cluster in
            let map = try await cluster.clusterMap()
            let group = try map.group(shard)
            let target = node == "any" ? nil : try map.node(node)
            try await LocalOperator(cluster: cluster, timeout: end - .now).move(shard, group: group, to: target?.id)
            guard let target else {
                return output.show(Moved(shard: shard), text: "\(shard) is unpinned: the cluster chooses its leader")
            }
            let bar = ProgressBar("copying", isQuiet: output.json)
            let hasMoved = await waitUntil(within: end - .now, every: .milliseconds(50)) {
                let status = try? await cluster.status(timeout: .seconds(2))
                let state = status?.shards.first { $0.group == group }
                if bar.isShown, let total = state?.commit {
                    let replica = try? await cluster.replicaStatus(of: group, on: target.id, timeout: .seconds(2))
                    bar.show(Int64(clamping: replica?.committed.rawValue ?? 0), of: Int64(clamping: total.rawValue))
                }
                return state?.owner == target.id
            }
            bar.end()
            guard hasMoved else {
                throw CommandFailure(
                    .outcomeUnknown, "unfinished",
                    "\(shard) is still moving to node \(target.id). The move continues; `holdfast cluster shards` "
                        + "shows its progress.")
            }
            output.show(
                Moved(shard: shard, owner: target.id.rawValue),
                text: "the leader of \(shard) is now node \(target.id) (\(target.name))")
        }
    }

    private struct Moved: Encodable {
        var shard: String
        var owner: UInt32?
    }
}

struct ClusterRemove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Move a node's shards to others and remove it from the cluster.",
        discussion: """
            The node may be down. Its shards are copied to other nodes first, if there are any to take them. The \
            cluster never reuses the node's number, and rejects its journal from then on. To add the machine \
            again, start the node with an empty data directory.
            """)

    @Argument(help: ArgumentHelp("The node's number or name.", valueName: "node"))
    var node: String

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let end = ContinuousClock.now + cluster.longLimit
        try await cluster.withCluster(within: cluster.longLimit) { cluster in
            let target = try await cluster.clusterMap().node(node)
            let status = try await cluster.status(timeout: self.cluster.limit)
            try check(status, target)
            try await LocalOperator(cluster: cluster, timeout: end - .now).remove(target.id)
            let obstacle = Self.obstacle(to: target.id, status)
            if let obstacle, !output.json { StandardError.line("Waiting: \(obstacle)") }
            let bar = ProgressBar("moving", .count("replicas"), isQuiet: output.json)
            func replicas(in status: ClusterStatus) -> Int64 {
                Int64(status.shards.count { $0.voters.contains(target.id) })
            }
            let isRemoved = await waitUntil(within: end - .now, every: .milliseconds(50)) {
                if bar.isShown, let latest = try? await cluster.status(timeout: .seconds(2)) {
                    bar.show(replicas(in: status) - replicas(in: latest), of: replicas(in: status))
                }
                let map = try? await cluster.clusterMap(timeout: .seconds(2))
                return map?.members.first { $0.id == target.id }?.status == .removed
            }
            bar.end()
            guard isRemoved else {
                let latest = try? await cluster.status(timeout: .seconds(2))
                let advice =
                    Self.obstacle(to: target.id, latest ?? status) ?? "`holdfast cluster members` shows its progress."
                throw CommandFailure(
                    .outcomeUnknown, "unfinished",
                    "node \(target.id) is still being emptied. The removal continues; \(advice)")
            }
            output.show(
                Removed(node: target.id.rawValue, name: target.name),
                text: "node \(target.id) (\(target.name)) has been emptied and removed")
        }
    }

    /// Names the kinds whose only replicas have nowhere to go; nil if there are none.
    private static func obstacle(to node: NodeID, _ status: ClusterStatus) -> String? {
        let others = status.programs.filter { $0.node != node }
        let kinds = Set(status.shards.filter { $0.voters == [node] }.compactMap { ShardID($0.shard)?.kind })
            .subtracting(others.flatMap(\.kinds).map(\.kind)).filter { !StableName.isReserved($0) }
        guard !kinds.isEmpty else { return nil }
        return "no other node runs \(Problem.list(kinds.sorted())). Start one that does, to take over the shards."
    }

    /// Without a majority, a shard can neither remove nor add members, so the removal would never end.
    private func check(_ status: ClusterStatus, _ target: Member) throws {
        let reachable = Set(status.members.filter(\.isReachable).map(\.node))
        let stuck = status.shards.filter { shard in
            shard.voters.contains(target.id) && 2 * shard.voters.count(where: reachable.contains) <= shard.voters.count
        }
        guard !stuck.isEmpty else { return }
        let names = Problem.list(stuck.map(\.shard))
        let away = Set(stuck.flatMap(\.voters)).subtracting(reachable).sorted().map { "node \($0)" }.joined(
            separator: ", ")
        throw CommandFailure(
            .unavailable, "no-majority",
            "node \(target.id) cannot be removed: \(names) \(stuck.count == 1 ? "has" : "have") lost the "
                + "majority of the replicas (\(away) cannot be reached), and a change of members needs a majority; "
                + "nothing was done. \(ProblemType.noMajority.advice)")
    }

    private struct Removed: Encodable {
        var node: UInt32
        var name: String
    }
}

struct ClusterFinalize: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "finalize",
        abstract: "Finish an upgrade by enabling the new version's data formats.",
        discussion: """
            After a rolling upgrade, the cluster keeps writing the older formats so that nodes can be downgraded. \
            After you finalize, it writes the new formats, and rejects peers that do not support them. Never start \
            such a release on one of its data directories. Every node must be up and run this version.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let floor = try await cluster.act { try await $0.finalizeFormat() }
        output.show(
            ["format": floor], text: "the cluster runs on format \(floor), and rejects peers that do not support it")
    }
}

struct ClusterErasures: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "erasures",
        abstract: "Save the list of erasures, to apply it to a restored backup.",
        discussion: """
            An older backup still contains entities that were erased later. Keep a recent list with your backups, \
            for `journal restore --erasures` after the cluster is lost, and for `archive erase`. The file keeps the \
            erasures that it already has, even those of another cluster.

            The file contains keyed hashes of the erased IDs and tags, and the hash keys. Anybody who has it can test \
            whether an ID was erased, so only the user who owns the file can read it.
            """)

    @Option(help: ArgumentHelp("The file to write or update.", valueName: "file"), completion: .file())
    var to: String

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let new = try await cluster.withCluster { try await $0.erasures(timeout: cluster.limit) }
        let list = try ErasureFile.save(new, to: to, timeout: cluster.limit)
        let until = list.completeUntil.map { Timestamp.iso8601(milliseconds: $0) }
        let kept = list.count > new.count ? ", of which \(list.count - new.count) only the file had" : ""
        let text =
            "\(to): \(counted(list.count, "erasure"))\(kept)"
            + (until.map { "; complete for cluster \(list.cluster) until \($0)" } ?? "")
        // The list must be all that a pipe gets.
        guard !["/dev/stdout", "/dev/fd/1"].contains(to) else { return StandardError.note(text, asJSON: output.json) }
        output.show(
            Written(erasures: list.count, shards: list.shards.count, file: to, completeUntil: until), text: text)
    }

    private struct Written: Encodable {
        var erasures: Int
        var shards: Int
        var file: String
        var completeUntil: String?
    }
}

struct ClusterLog: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "log",
        abstract: "List the audit log of operators' actions, oldest first.",
        discussion: """
            The CALLER column shows the name in the operator's certificate or token. The SOURCE column shows where \
            the action came from: `http`, a node's `--heal` setting, or the user and host that ran the command. \
            The cluster keeps \(DirectoryState.actsMax) audit records, which contain no entity IDs.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let acts = try await cluster.withCluster { try await $0.acts(timeout: cluster.limit) }.map(ActDocument.init)
        var table = TextTable(
            ("TIME", .left), ("CALLER", .left), ("SOURCE", .left), ("ACTION", .left), ("SUBJECT", .left))
        for act in acts { table.add(act.time, act.caller ?? "-", act.source, act.action, act.subject) }
        output.show(acts, table: table)
    }
}

/// The output for people.
extension ClusterOverview {
    func print() {
        for line in summary + [""] { StandardOutput.line(line) }
        memberTable.print()
        for line in problemLines { StandardOutput.line(line) }
    }

    var problemLines: [String] {
        problems.flatMap { problem in
            [
                "", problem.name + (problem.since.map { " since \($0)" } ?? ""), "  " + Printable.text(problem.message),
                "  " + Program.current.naming(problem.advice),
            ]
        }
    }

    var summary: [String] {
        let up = members.count { $0.status == "up" && $0.reachable }
        // Without the directory, which is not a shard of entities.
        let owned = shards.count { $0.owner != nil && $0.shard != "directory" }
        let count = shards.count { $0.shard != "directory" }
        let owners = "\(count), \(owned == count ? "all" : "\(owned)") with a leader"
        let timers = heldTimers.map {
            [
                "timers       \($0.count) suspended since the restore, the oldest due at \($0.since): "
                    + "`\(Program.current.name) timers release` releases them"
            ]
        }
        return [
            "cluster      \(cluster)",
            "members      \(members.count { $0.status != "removed" }), \(up) up",
            "shards       \(coordinator == 0 ? "unknown" : owners)",
            "coordinator  \(coordinator == 0 ? "none responds" : "node \(coordinator)")",
            "settled      \(unsettledReason.map { "no: \($0)" } ?? "yes")",
            "problems     \(problems.isEmpty ? noProblems : "\(problems.count), see below")",
        ] + copyLines + zoneLines + (timers ?? []) + (untilFinalized.map { ["upgrade      \($0)"] } ?? [])
    }

    /// A silent node becomes a problem only after some seconds, as it may be restarting.
    private var noProblems: String {
        members.contains { !$0.reachable && $0.status != "removed" } ? "none yet, but a node is silent" : "none"
    }

    /// Also where it is no problem: one node is a valid cluster, and a program may ask for fewer replicas.
    private var copyLines: [String] {
        let shards = shards.filter { $0.shard != "directory" }
        guard let fewest = shards.map(\.voters.count).min(), (1...2).contains(fewest) else { return [] }
        let affected = shards.filter { $0.voters.count == fewest }
        let kinds = Set(affected.compactMap { ShardID($0.shard)?.kind }).sorted()
        let scope = affected.count == shards.count ? "" : " of \(Problem.list(kinds))"
        let risk = fewest == 1 ? "a lost disk loses data" : "a lost node stops shards"
        let isSmall = members.count { $0.status != "removed" } < 3
        let cure = isSmall ? "; it takes three nodes to survive the loss of one" : ""
        return ["copies       only \(fewest)\(scope): \(risk)\(cure)"]
    }

    /// As in `a (preferred): 1 2; b: 3`.
    private var zoneLines: [String] {
        var nodes: [String: String] = [:]
        for member in members where member.status != "removed" {
            guard let name = member.details.zone else { continue }
            nodes["\(Zone(name: name, isPreferred: member.details.preferred == true))", default: ":"] +=
                " \(member.node)"
        }
        guard !nodes.isEmpty else { return [] }
        let list = nodes.map { $0.key + $0.value }.sorted().joined(separator: "; ")
        return ["zones        \(list)"] + (zoneWarning.map { ["warning      \($0)"] } ?? [])
    }

    var memberTable: TextTable {
        var table = TextTable(
            ("NODE", .right), ("NAME", .left), ("ADDRESS", .left), ("STATUS", .left), ("LEADS", .right),
            ("REPLICAS", .right))
        table.style("STATUS") { $0 == "up" ? .green : $0.hasPrefix("down") || $0.hasSuffix("silent") ? .red : .yellow }
        for member in members {
            let isSilent = !member.reachable && member.status != "removed" && member.status != "down"
            table.add(
                "\(member.node)", member.name, member.address, member.status + (isSilent ? ", silent" : ""),
                coordinator == 0 ? "?" : "\(member.owns)", coordinator == 0 ? "?" : "\(member.replicas)")
        }
        return table
    }

    var shardTable: TextTable {
        var table = TextTable(
            ("SHARD", .left), ("LEADER", .right), ("REPLICAS", .left), ("COMMIT", .right), ("TERM", .right),
            ("BEHIND", .left))
        table.style("LEADER") { $0 == "none" ? .red : nil }
        table.style("BEHIND") { _ in .yellow }
        for shard in shards {
            table.add(
                shard.shard, shard.owner.map { "\($0)" } ?? "none", shard.replicaText,
                shard.commit.map { "\($0)" } ?? "?", shard.term.map { "\($0)" } ?? "?", shard.behindText)
        }
        return table
    }
}

extension ClusterOverview.ShardLine {
    /// `1 2 3`; `1 2 +3` while 3 is being added; `1 2 -4` while 4 is being removed.
    var replicaText: String {
        var parts = voters.map { wanted.contains($0) || wanted.isEmpty ? "\($0)" : "-\($0)" }
        // Nodes that do not vote in the directory are its learners permanently.
        parts += learners.map { shard == "directory" ? "(\($0))" : "+\($0)" }
        return parts.joined(separator: " ")
    }

    var behindText: String {
        behind.sorted { (UInt32($0.key) ?? 0) < (UInt32($1.key) ?? 0) }
            .map { "node \($0.key) by \($0.value)" }.joined(separator: ", ")
    }
}
