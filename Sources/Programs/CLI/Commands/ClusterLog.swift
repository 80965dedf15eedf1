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
            CALLER is the name in the certificate or token. SOURCE is `http`, `--heal`, or the user and host that \
            the command line stated. The cluster keeps \(DirectoryState.actsMax) acts, without entities' ids.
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

/// Acts for the user of the command line.
struct LocalOperator: ClusterOperator {
    let cluster: any ClusterAccess
    let timeout: Duration

    func audit(_ action: String, _ subject: String) async {
        do {
            let act = OperatorAct(source: OperatorAct.localSource, action: action, subject: subject)
            try await cluster.record(act, timeout: timeout)
        } catch {
            StandardError.line("warning: this was done, but may be missing in `cluster log`: \(error.message)")
        }
    }
}

extension ClusterOptions {
    /// Connects to the cluster for an operator's act.
    func act<Value>(_ body: (LocalOperator) async throws -> Value) async throws -> Value {
        try await withCluster { try await body(LocalOperator(cluster: $0, timeout: limit)) }
    }
}
