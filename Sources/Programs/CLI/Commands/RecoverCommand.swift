import ArgumentParser
import HoldfastDirectory
import HoldfastEngine
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives

struct ClusterRecover: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract: "Resume service on the remaining nodes after a majority is permanently lost.",
        discussion: """
            A recovery may lose acknowledged commands, so bring a lost node back instead if you can. Without --yes \
            it only reports, shard by shard, what is kept and what may be lost. Every node must either respond or \
            be named as lost. The named nodes can never rejoin the cluster. If the command is interrupted, run it \
            again.
            """)

    @Argument(help: ArgumentHelp("The lost nodes, by number or name.", valueName: "node"))
    var lost: [String] = []

    @Flag(
        help: """
            Perform the recovery. You confirm that the named nodes are stopped, and not merely isolated by a network \
            partition.
            """)
    var yes = false

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        var recovery = try await ClusterRecovery(seeds: try cluster.seeds(), tls: try cluster.tls.files(), lost: lost)
        let plan = try recovery.plan()
        let nodes = "\(plan.record.lineage.count == 1 ? "node" : "nodes") \(plan.record.lineage.listed)"
        if !output.json { Report(plan).print() }
        if plan.isDone {
            return output.show(Report(plan), text: "The cluster was recovered without \(nodes) before, as above.")
        }
        guard yes else {
            return output.show(
                Report(plan),
                text: plan.hasBegun
                    ? "This recovery has begun. Run it again with --yes to finish it."
                    : "Nothing was changed. Stop \(nodes) for good, then run this again with --yes.")
        }
        let done = try await output.whileWaiting("recovering") {
            try await recovery.run(source: OperatorAct.localSource, timeout: cluster.longLimit)
        }
        if !output.json, done.record != plan.record {
            StandardOutput.line("The logs grew before they were frozen. This is what was done:")
            Report(done).print()
        }
        output.show(
            Report(done),
            text: "Recovered without \(nodes). Add new nodes now: the cluster copies the missing replicas to them.")
    }

    private struct Report: Encodable {
        struct Shard: Encodable {
            var shard: String
            var node: NodeID
            var committed: LogIndex
            var kept: LogIndex
            var complete: Bool
        }

        var lost: [NodeID]
        var recovered: Bool
        var shards: [Shard]
        /// How many shards have a majority.
        var untouched: Int
        /// What may rest on lost entries; empty if no shard can lose any.
        var check: [String]

        private static let consequences = [
            "Acknowledged commands may be undone.",
            "A message between entities may have arrived although its sender's decision is lost, or the reverse: a "
                + "transfer may be credited and never debited. The cluster cannot detect this. Compare the entities "
                + "of these shards with their partners; `holdfast journal export` on a lost node's data directory "
                + "shows the lost entries. Also see `holdfast outbox list --parked`.",
            "Effects stay sent, and effects and timers may run again.",
            "Consumers and read models that had read lost entries stop, and must be reset or rebuilt.",
            "Erasures among the lost entries must be repeated.",
        ]

        init(_ plan: RecoveryPlan) {
            lost = plan.record.lineage
            recovered = plan.isDone
            shards = plan.record.takeovers.map {
                Shard(
                    shard: plan.kinds.name(of: $0.group), node: $0.node, committed: $0.committed, kept: $0.kept,
                    complete: $0.isComplete)
            }
            untouched = plan.kinds.reduce(1) { $0 + $1.shards } - shards.count
            check = plan.record.takeovers.contains { !$0.isComplete && $0.group != .directory } ? Self.consequences : []
        }

        func print() {
            func entries(after: LogIndex, through: LogIndex) -> String {
                after < through ? "\(after.next)-\(through)" : "none"
            }
            var table = TextTable(
                ("SHARD", .left), ("FROM NODE", .right), ("KNOWN COMMITTED", .right), ("TAKEN AS COMMITTED", .right),
                ("MAY BE LOST", .left))
            for shard in shards {
                table.add(
                    shard.shard, "\(shard.node)", entries(after: .zero, through: shard.committed),
                    entries(after: shard.committed, through: shard.kept),
                    shard.complete ? "nothing" : shard.kept == .zero ? "EVERYTHING" : "from \(shard.kept.next) on")
            }
            table.print()
            let empty = shards.count { !$0.complete && $0.kept == .zero }
            if empty > 0 {
                StandardOutput.line(
                    "No replica is left of \(counted(empty, "shard, which starts", "shards, which start")) empty.")
            }
            if shards.contains(where: { !$0.complete && $0.committed < $0.kept }) {
                StandardOutput.line("If the lost nodes replaced entries that are taken as committed, theirs are lost.")
            }
            if untouched > 0 {
                StandardOutput.line(
                    "\(counted(untouched, "other shard has", "other shards have")) a majority and no loss.")
            }
            if !check.isEmpty { StandardOutput.line("If entries are lost, check what rested on them:") }
            for line in check { StandardOutput.line("- " + Program.current.naming(line)) }
            StandardOutput.flush()
        }
    }
}
