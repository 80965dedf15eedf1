import ArgumentParser
import Foundation
import HoldfastCLI
import HoldfastCertificates
import HoldfastOperations

struct CertificatesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "certificates",
        abstract: "Create the certificates of a cluster.",
        discussion: """
            Certificates and keys are stored in one directory; only the user who owns the keys may read them:
              holdfast certificates ca
              holdfast certificates node node1 --host db1.example.org --host 10.0.0.1
              holdfast certificates client operator

            Pass --tls-ca, --tls-certificate and --tls-key to each node, and to every command that connects to a \
            node. A node reloads certificates that were replaced (--replace) without a restart. Keep the CA's key \
            off the nodes' machines.
            """,
        subcommands: [CertificatesAuthority.self, CertificatesNode.self, CertificatesClient.self])
}

/// The folder and validity of certificates.
struct CertificateOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The directory of certificates; created if missing.", valueName: "dir"))
    var directory = "certificates"

    @Flag(help: "Replace an existing certificate and key.")
    var replace = false

    @OptionGroup var output: OutputOptions
}

struct CertificatesAuthority: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ca", abstract: "Create a certificate authority: ca.pem and its key, ca.key.",
        discussion: "Replacing the CA invalidates all certificates that it has issued.")

    @Option(number: "How many days the certificate is valid. Default: 3650.", valueName: "days")
    var days = 3_650

    @Option(help: ArgumentHelp("The CA's name.", valueName: "name"))
    var name = "Holdfast CA"

    @OptionGroup var options: CertificateOptions

    func run() throws {
        let folder = CertificateFolder(path: options.directory)
        try folder.makeAuthority(name: name, days: days, replacing: options.replace).report(options.output)
    }
}

struct CertificatesNode: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "node", abstract: "Create a node's certificate: NAME.pem and its key, NAME.key.")

    @Argument(help: "The base name of the certificate and key files.")
    var name: String

    @Option(
        help: ArgumentHelp(
            "A host name or IP address of the node, as in its --advertise or --listen. You can repeat this option.",
            valueName: "host"))
    var host: [String]

    @Option(number: "How many days the certificate is valid. Default: 365.", valueName: "days")
    var days = 365

    @OptionGroup var options: CertificateOptions

    func run() throws {
        let folder = CertificateFolder(path: options.directory)
        try folder.issue(name, .node(hosts: host), days: days, replacing: options.replace).report(options.output)
    }
}

struct CertificatesClient: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "client", abstract: "Create a client's certificate: NAME.pem and its key, NAME.key.",
        discussion: "Anybody who has this certificate and its key has full access to the cluster.")

    @Argument(help: "The base name of the certificate and key files.")
    var name: String

    @Option(number: "How many days the certificate is valid. Default: 365.", valueName: "days")
    var days = 365

    @OptionGroup var options: CertificateOptions

    func run() throws {
        let folder = CertificateFolder(path: options.directory)
        try folder.issue(name, .client, days: days, replacing: options.replace).report(options.output)
    }
}

/// A folder of certificates and keys, `NAME.pem` and `NAME.key`, including the CA's.
struct CertificateFolder {
    var path: String

    private static let authority = "ca"
    /// Certificates are valid from this long ago, for machines with slow clocks.
    private static let skewSeconds = 3_600.0

    struct Made: Encodable, Hashable {
        var certificate: String
        var key: String
        var notValidAfter: String

        func report(_ output: OutputOptions) {
            output.show(self, text: "\(certificate), valid until \(notValidAfter); its key: \(key)")
        }
    }

    func makeAuthority(name: String, days: Int, replacing isReplaced: Bool) throws(CommandFailure) -> Made {
        try DurableFile.makeFolder(path, otherwise: "Name another one with --directory.")
        return try FileLock.holding(path) { () throws(CommandFailure) in
            try checkAbsent(Self.authority, isReplaced)
            let validity = try validity(days)
            let issued: CertificateAuthority.Issued
            do throws(CertificateError) {
                issued = try CertificateAuthority.make(name: name, validity: validity)
            } catch {
                throw .usage(error.message)
            }
            return try write(Self.authority, issued, validity)
        }
    }

    func issue(
        _ name: String, _ use: CertificateAuthority.Use, days: Int, replacing isReplaced: Bool
    ) throws(CommandFailure) -> Made {
        guard !name.isEmpty, name != Self.authority, name.utf8.count <= 64, !name.contains("/"), !name.hasPrefix(".")
        else {
            throw .usage(
                "“\(name)” cannot be the name of the files: 1 to 64 bytes, not “ca”, no slash, no dot at the beginning")
        }
        guard FileManager.default.fileExists(atPath: file(Self.authority, "pem")) else {
            throw noAuthority(file(Self.authority, "pem"))
        }
        guard !FileManager.default.contentsEqual(atPath: file(name, "pem"), andPath: file(Self.authority, "pem")) else {
            throw .usage(
                "\(file(name, "pem")) is the CA's certificate, as on a file system that ignores case; choose another name"
            )
        }
        // With a lock, as two commands could otherwise mix their keys and certificates.
        return try FileLock.holding(path) { () throws(CommandFailure) in
            try checkAbsent(name, isReplaced)
            let validity = try validity(days)
            let certificate = try read(file(Self.authority, "pem"))
            let key = try read(file(Self.authority, "key"))
            let issued: CertificateAuthority.Issued
            do throws(CertificateError) {
                let authority = try CertificateAuthority(certificatePEM: certificate, keyPEM: key)
                issued = try authority.issue(name: name, use: use, validity: validity)
            } catch {
                throw .usage("no certificate can be made with the CA in \(path): \(error.message)")
            }
            return try write(name, issued, validity)
        }
    }

    // MARK: Files

    private func file(_ name: String, _ kind: String) -> String { "\(path)/\(name).\(kind)" }

    private func validity(_ days: Int) throws(CommandFailure) -> ClosedRange<Date> {
        guard (1...36_500).contains(days) else { throw .usage("--days is \(days); it must be from 1 to 36500") }
        let now = Date()
        return now.addingTimeInterval(-Self.skewSeconds)...now.addingTimeInterval(Double(days) * 86_400)
    }

    private func checkAbsent(_ name: String, _ isReplaced: Bool) throws(CommandFailure) {
        for file in [file(name, "pem"), file(name, "key")]
        where !isReplaced && FileManager.default.fileExists(atPath: file) {
            throw .usage("\(file) is there already; --replace replaces it")
        }
    }

    private func read(_ file: String) throws(CommandFailure) -> String {
        guard let bytes = FileManager.default.contents(atPath: file) else {
            throw noAuthority(file)
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    private func noAuthority(_ file: String) -> CommandFailure {
        .noSuchThing("\(file) cannot be read; `\(Program.current.name) certificates ca --directory \(path)` makes a CA")
    }

    private func write(
        _ name: String, _ issued: CertificateAuthority.Issued, _ validity: ClosedRange<Date>
    ) throws(CommandFailure) -> Made {
        // The key first: a node that reads the files in between finds a key that does not match, and keeps the old
        // pair.
        for (kind, text, mode) in [("key", issued.keyPEM, UInt16(0o600)), ("pem", issued.certificatePEM, 0o644)] {
            AtomicFile.deleteStaleDrafts(of: file(name, kind))
            try AtomicFile.replace(Array(text.utf8), at: file(name, kind), mode: mode)
        }
        return Made(
            certificate: file(name, "pem"), key: file(name, "key"),
            notValidAfter: validity.upperBound.formatted(.iso8601))
    }
}
