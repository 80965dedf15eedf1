import ArgumentParser
import Foundation
import HoldfastDirectory
import HoldfastEntities
import HoldfastGateway
import HoldfastNode
import HoldfastOperations
import Logging

/// The cluster's address, and how long to wait for it.
struct ClusterOptions: ParsableArguments {
    static let defaultAddress = "127.0.0.1:7400"

    @Option(
        help: ArgumentHelp(
            """
            The addresses of the cluster's nodes. One reachable node is enough. Default: the environment variable \
            HOLDFAST_CONNECT, or \(defaultAddress). You can repeat this option.
            """,
            valueName: "host:port[,host:port…]"))
    var connect: [String] = []

    @Option(
        help: ArgumentHelp(
            "How many seconds to keep trying before the command fails. Default: 10, or 60 for long operations.",
            valueName: "seconds"))
    var timeout: Seconds?

    @OptionGroup var tls: TLSOptions

    /// For one request.
    var limit: Duration { timeout?.duration ?? .seconds(10) }
    /// For operations that copy data or wait for nodes.
    var longLimit: Duration { timeout?.duration ?? .seconds(60) }

    func addresses(environment: [String: String] = ProcessInfo.processInfo.environment) -> [String] {
        let named = connect.isEmpty ? [environment["HOLDFAST_CONNECT"] ?? ""] : connect
        let list = named.flatMap { $0.split(separator: ",") }.map { $0.trimmingCharacters(in: .whitespaces) }
            .filter { !$0.isEmpty }
        return list.isEmpty && connect.isEmpty ? [Self.defaultAddress] : list
    }

    /// The addresses to connect to.
    /// - Throws: for a URL, which names a node's HTTP port.
    func seeds() throws(CommandFailure) -> [String] {
        let addresses = addresses()
        guard let url = addresses.first(where: { $0.contains("://") }) else { return addresses }
        let host = url.firstMatch(of: #/://(?:[^/]*@)?(\[[^\]]+\]|[^:/?#]+)/#).map { String($0.1) } ?? "HOST"
        let usual = Self.defaultAddress.replacing("127.0.0.1", with: host)
        throw .usage(
            "\(connect.isEmpty ? "HOLDFAST_CONNECT" : "--connect") takes HOST:PORT, not a URL. The command line does "
                + "not use a node's HTTP port, but the port of its --listen option. By default, that is \(usual).")
    }

    /// Whether the option or the environment names a cluster.
    var isNamed: Bool { !connect.isEmpty || ProcessInfo.processInfo.environment.nonEmpty("HOLDFAST_CONNECT") != nil }

    /// Runs `body` with a connection to the cluster, and closes it.
    func withCluster<Value>(within timeout: Duration? = nil, _ body: (Cluster) async throws -> Value) async throws
        -> Value
    {
        let cluster = try await Cluster.connect(
            to: try seeds(), timeout: timeout ?? limit, tls: try tls.files(), logger: .silent)
        return try await cluster.closing(after: body)
    }

    /// This program's code for a kind. Connects to the cluster only if the name alone does not tell.
    func code(of kind: String, id: String? = nil) async throws -> (any Entity.Type)? {
        let program = Program.current
        if let own = program.kinds.first(where: { $0.kind == kind }) { return own }
        guard program.allKinds.contains(where: { $0.kind == kind }) else { return nil }
        return try await withCluster { try await program.code(of: kind, id: id, in: $0, timeout: limit) }
    }

    /// Connects to the cluster for a change that `cluster log` records.
    func act<Value>(_ body: (LocalOperator) async throws -> Value) async throws -> Value {
        try await withCluster { try await body(LocalOperator(cluster: $0, timeout: limit)) }
    }
}

/// Changes a cluster on behalf of the command line's user, and records that in `cluster log`.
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

/// Selects a node's journal, a backup or a cluster.
struct SourceOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("A node's data directory. The node may be running.", valueName: "dir"),
        completion: .directory)
    var data: String?

    @Option(help: ArgumentHelp("The backup of a node or a cluster.", valueName: "path"), completion: .file())
    var from: String?

    @OptionGroup var cluster: ClusterOptions

    func validate() throws {
        let count = [data != nil, from != nil, !cluster.connect.isEmpty].count { $0 }
        guard count == 1 || (count == 0 && cluster.isNamed) else {
            throw ValidationError("name one of --data DIR, --from BACKUP and --connect HOST:PORT.")
        }
    }
}

/// The certificate with which a command connects to a cluster with TLS.
struct TLSOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The PEM file with the cluster's CA certificate. Default: HOLDFAST_TLS_CA.", valueName: "file"))
    var tlsCa: String?

    @Option(
        help: ArgumentHelp("The client's certificate, in PEM. Default: HOLDFAST_TLS_CERTIFICATE.", valueName: "file"))
    var tlsCertificate: String?

    @Option(
        help: ArgumentHelp(
            "The PEM file with the certificate's private key. Default: HOLDFAST_TLS_KEY.", valueName: "file"))
    var tlsKey: String?

    /// Nil without TLS.
    func files() throws(CommandFailure) -> TLSFiles? {
        let environment = ProcessInfo.processInfo.environment
        return try TLSFiles(
            tlsCa ?? environment.nonEmpty("HOLDFAST_TLS_CA"),
            tlsCertificate ?? environment.nonEmpty("HOLDFAST_TLS_CERTIFICATE"),
            tlsKey ?? environment.nonEmpty("HOLDFAST_TLS_KEY"))
    }
}

extension TLSFiles {
    /// All three files, or none.
    init?(_ ca: String?, _ certificate: String?, _ key: String?) throws(CommandFailure) {
        let named = [("--tls-ca", ca), ("--tls-certificate", certificate), ("--tls-key", key)]
        let missing = named.filter { $0.1 == nil }.map(\.0)
        guard missing.count < named.count else { return nil }
        guard let ca, let certificate, let key else {
            throw .usage(
                "TLS needs --tls-ca, --tls-certificate and --tls-key; \(missing.joined(separator: " and ")) "
                    + "\(missing.count == 1 ? "is" : "are") missing")
        }
        self.init(ca: ca, certificate: certificate, key: key)
    }
}

extension Logger {
    /// For clients on the command line, whose errors end the command.
    static let silent = Logger(label: "holdfast.client", factory: { _ in SwiftLogNoOpLogHandler() })
}
