import ArgumentParser
import HoldfastDirectory
import HoldfastEntities
import HoldfastGateway
import HoldfastNode

struct ClusterLog: AsyncParsableCommand, ShowingCommand {
    static let configuration = CommandConfiguration(
        commandName: "log",
        abstract: "List what operators did, oldest first.",
        discussion: """
            CALLER is the name in the certificate or token. SOURCE is `http`, or the user and host that the command \
            line stated. The cluster keeps \(DirectoryState.actsMax) acts, without entities' ids.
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

extension ClusterOptions {
    /// Records what the operator did. The act is done even if that fails.
    /// - Parameter subject: without entities' ids.
    func audit(_ action: String, _ subject: String, in cluster: Cluster) async {
        do {
            let act = OperatorAct(source: OperatorAct.localSource, action: action, subject: subject)
            try await cluster.record(act, timeout: limit)
        } catch {
            StandardError.line("warning: this was done, but may be missing in `cluster log`: \(error.message)")
        }
    }

    /// Runs `body` with a connection to the cluster, and records it if it succeeds.
    func act<Value>(_ action: String, _ subject: String, _ body: (Cluster) async throws -> Value) async throws -> Value
    {
        try await withCluster { cluster in
            let value = try await body(cluster)
            await audit(action, subject, in: cluster)
            return value
        }
    }
}
