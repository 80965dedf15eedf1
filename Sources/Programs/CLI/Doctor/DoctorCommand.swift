import ArgumentParser
import CHoldfastPlatform
import Foundation
import HoldfastClient
import HoldfastGateway
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import HoldfastTestSwitches

struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Check this machine, a node's data directory and configuration, or a cluster.",
        discussion: """
            Checks this machine, and the data directory, configuration or cluster that the options name. The node may \
            be running. Changes nothing, except for a temporary file with which it measures the disk's flush latency. \
            Reads the same environment variables as `node`. Without options, it also checks the cluster at \
            \(ClusterOptions.defaultAddress), if there is one.

            Prints one line for each check: `ok`, `note`, or `problem` with advice. Exits with 1 if there is a \
            problem.
            """)

    @Option(
        help: ArgumentHelp("A node's data directory. Default: the configured one.", valueName: "dir"),
        completion: .directory)
    var data: String?

    @Option(
        help: ArgumentHelp("A node's configuration file. Default: HOLDFAST_CONFIG.", valueName: "file"),
        completion: .file()
    )
    var config: String?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let certificates = try cluster.tls.files()
        var findings: [Finding] = []
        func add(_ found: [Finding]) {
            for var finding in found {
                finding.message = Program.current.naming(finding.message)
                finding.advice = finding.advice.map(Program.current.naming)
                findings.append(finding)
                if !output.json { StandardOutput.line(finding.line(hasColor: Terminal.hasColor()), isOwn: true) }
            }
            // The next checks may take long.
            if !output.json { StandardOutput.flush() }
        }
        add(MachineChecks.read().findings)
        let configuration = await ConfigurationChecks.read(
            file: config, data: data, environment: ProcessInfo.processInfo.environment)
        add(configuration.findings)
        add(TestSwitch.on(in: ProcessInfo.processInfo.environment).map(Finding.init(testSwitch:)))
        add(await CertificateChecks.read([configuration.tls, certificates]).map(\.finding))
        if let folder = configuration.data { add(FolderChecks.read(folder).findings) }
        add(await clusterFindings())

        let problems = findings.count { !$0.well }
        if output.json { StandardOutput.json(Report(well: problems == 0, checks: findings)) }
        guard problems > 0 else { return }
        throw CommandFailure(
            .findings, "problems-found",
            "\(problems) of \(findings.count) checks found a problem; each says what to do.")
    }

    private struct Report: Encodable {
        var well: Bool
        var checks: [Finding]
    }

    private func clusterFindings() async -> [Finding] {
        guard cluster.isNamed || (data == nil && config == nil) else { return [] }
        let limit = cluster.isNamed ? cluster.limit : min(cluster.limit, .seconds(1))
        do {
            return try await cluster.withCluster(within: limit) { connected in
                let checks = await ClusterChecks.read(connected, timeout: cluster.limit)
                let findings = checks.findings
                // A scan would wait for unavailable shards, and add load to a cluster that is in trouble.
                guard findings.allSatisfy(\.well) else { return findings }
                return findings + (await TagChecks.findings(about: checks.kinds, in: connected, timeout: cluster.limit))
            }
        } catch {
            let reason = CommandFailure.describing(error).message
            guard cluster.isNamed else {
                return [.ok(.cluster, "no cluster was checked: \(reason)", "Use --connect for that.")]
            }
            return [.problem(.cluster, reason, nil)]
        }
    }
}

/// The result of one check of `doctor`.
struct Finding: Encodable, Hashable {
    enum Check: String, Encodable, CaseIterable {
        case sqlite
        case openFiles = "open-files"
        case system
        case configuration, certificates, folder, journal
        case fileSystem = "file-system"
        case space, flushes, cluster, members, shards, clocks, disks, versions, kinds, outbox, timers, effects, readers
    }

    var check: Check
    /// Whether nothing has to be done.
    var well: Bool
    var message: String
    /// What to do, in whole sentences; nil if the message includes that. On a passed check it is shown as a note.
    var advice: String?

    static func ok(_ check: Check, _ message: String, _ advice: String? = nil) -> Finding {
        Finding(check: check, well: true, message: message, advice: advice)
    }

    static func problem(_ check: Check, _ message: String, _ advice: String?) -> Finding {
        Finding(check: check, well: false, message: message, advice: advice)
    }

    private static let nameWidth = Check.allCases.map(\.rawValue.count).max() ?? 0

    /// `problem  file-system    data/1 is on tmpfs, which … Put the folder on a disk.`
    func line(hasColor: Bool) -> String {
        let (word, style): (String, TextStyle) =
            !well ? ("problem", .red) : advice != nil ? ("note", .yellow) : ("ok", .green)
        func padding(after text: String, to width: Int) -> String {
            String(repeating: " ", count: max(0, width - text.count) + 2)
        }
        return (hasColor ? style.applied(to: word) : word) + padding(after: word, to: 7) + check.rawValue
            + padding(after: check.rawValue, to: Self.nameWidth)
            + Printable.text(message + (advice.map { (message.hasSuffix(".") ? " " : ". ") + $0 } ?? ""))
    }
}

extension Finding {
    init(testSwitch: TestSwitch) {
        self = .problem(
            .configuration, "\(testSwitch.rawValue) is set, a switch for tests that \(testSwitch.effect)",
            "Unset it, and restart the nodes that were started with it.")
    }
}

/// Limits of this machine that concern every node.
struct MachineChecks {
    /// The version of SQLite that this program uses.
    var sqlite: String
    /// How many files a process may have open; a connection is one.
    var openFiles: UInt64

    static func read() -> MachineChecks {
        MachineChecks(sqlite: JournalFile.sqliteVersion, openFiles: holdfast_open_files_limit())
    }

    var findings: [Finding] { [sqliteFinding, openFilesFinding] + systemFindings }

    private var systemFindings: [Finding] {
        guard holdfast_is_macos() else { return [] }
        let message = "the SQLite of macOS may not flush the drive, so a power cut can lose acknowledged commands"
        return [.ok(.system, message, "Use macOS for development only.")]
    }

    // MARK: SQLite

    private var sqliteFinding: Finding {
        if Self.parts(of: sqlite).lexicographicallyPrecedes([3, 38]) {
            return .ok(
                .sqlite, "SQLite \(sqlite) is older than 3.38, so select, where, order-by and aggregates fail",
                "Install a newer one, or use the released program, which has its own.")
        }
        guard Self.hasWALResetBug(sqlite) else {
            return .ok(.sqlite, "SQLite \(sqlite) has no known bug that affects journals")
        }
        return .ok(
            .sqlite, "SQLite \(sqlite) has the WAL-reset bug (https://sqlite.org/wal.html#walresetbug)",
            "Nodes are safe from it, as a read transaction keeps the log from being reset while they copy it; let no "
                + "other program write to the journal.")
    }

    /// Versions from 3.7.0 to 3.51.2, except 3.44.6 and 3.50.7.
    static func hasWALResetBug(_ version: String) -> Bool {
        let parts = parts(of: version)
        func isBefore(_ other: [Int]) -> Bool { parts.lexicographicallyPrecedes(other) }
        let hasFix =
            !isBefore([3, 51, 3]) || (!isBefore([3, 50, 7]) && isBefore([3, 51]))
            || (!isBefore([3, 44, 6]) && isBefore([3, 45]))
        return !isBefore([3, 7]) && !hasFix
    }

    private static func parts(of version: String) -> [Int] { version.split(separator: ".").map { Int($0) ?? 0 } }

    // MARK: Open files

    /// With fewer, a node has no room for its journal, its peers and a few clients.
    private static let openFilesMin: UInt64 = 256
    /// Enough for the largest number of clients, and the node's own files.
    private static let openFilesEnough: UInt64 = 10_240

    private var openFilesFinding: Finding {
        let count = openFiles > 1 << 30 ? "any number of files" : "\(grouped(openFiles)) files"
        let message = "a process started here may have \(count) open"
        let advice = "Raise it with `ulimit -n 65536`; a service has its own limit (LimitNOFILE under systemd)."
        if openFiles < Self.openFilesMin {
            return .problem(.openFiles, message + ", too few for a node: each connection takes one", advice)
        }
        if openFiles < Self.openFilesEnough {
            return .ok(
                .openFiles, message + "; each connection takes one, and further connections have to wait", advice)
        }
        return .ok(.openFiles, message)
    }
}

/// A node's configuration, read as by `node`.
struct ConfigurationChecks {
    /// The node's folder, from the configuration or the option.
    var data: String?
    /// The node's certificates.
    var tls: TLSFiles?
    var findings: [Finding] = []

    static func read(file: String?, data: String?, environment: [String: String]) async -> ConfigurationChecks {
        let file = file ?? environment.nonEmpty("HOLDFAST_CONFIG")
        // An operator's environment may have variables with certificates for commands, which are not a node's.
        let isNode = file != nil || environment.nonEmpty(Setting.variable("data")) != nil
        var checks = ConfigurationChecks(data: data)
        guard isNode else { return checks }
        do {
            let options = data.map { ["data": $0] } ?? [:]
            let resolved = try ResolvedSettings(options: options, environment: environment, file: file)
            checks.data = resolved.settings.data
            checks.findings = resolved.unknownVariables.map { unknown in
                .problem(
                    .configuration, "the variable \(unknown.variable) is not a setting, and is ignored",
                    "If \(unknown.nearest) was meant, rename it.")
            }
            let (configuration, survey) = try await check(resolved.settings)
            checks.tls = configuration.tls
            checks.findings.append(
                .ok(.configuration, "a node can start with the settings of \(file ?? "the environment")"))
            checks.findings += survey.certificateDefects.map {
                .problem(.certificates, "the node's TLS files do not work, so \($0)", "Correct or replace the files.")
            }
            // Only a note, as a cluster works without a seed, and the name may resolve on the node's machine.
            checks.findings += await configuration.unresolvedSeeds().map {
                .ok(
                    .configuration, "a seed does not resolve: \($0)",
                    "If its server is gone, replace it in the seeds of every node.")
            }
        } catch {
            let reason = CommandFailure.describing(error).message
            checks.findings.append(.problem(.configuration, "no node starts with these settings: \(reason)", nil))
        }
        return checks
    }

    /// - Throws: the errors of a start before it uses the folder or a port.
    private static func check(_ settings: NodeSettings) async throws -> (NodeConfiguration, StartSurvey) {
        var settings = settings
        // The command line of `node` may set it.
        settings.data = settings.data ?? "data"
        try settings.check()
        let configuration = try settings.configuration(logger: .silent)
        let survey = try await configuration.survey()
        if let gateway = settings.gatewayConfiguration(beside: configuration) {
            _ = try GatewayPort(unreserved: gateway)
        }
        return (configuration, survey)
    }
}

/// A certificate, and the time of the check.
struct CertificateChecks {
    var term: CertificateTerm
    /// Seconds since 1970.
    var now: Int64

    /// The certificates of a configuration or of this command's options. Errors in them are reported elsewhere.
    static func read(_ files: [TLSFiles?]) async -> [CertificateChecks] {
        var checks: [CertificateChecks] = []
        let now = Int64(Date().timeIntervalSince1970)
        for files in files.compactMap({ $0 }) {
            for term in (try? await files.terms()) ?? [] where !checks.contains(where: { $0.term == term }) {
                checks.append(CertificateChecks(term: term, now: now))
            }
        }
        return checks
    }

    var finding: Finding {
        let file = term.file
        let end = Self.day(term.end)
        let advice =
            "Replace it (`holdfast certificates`, or your own CA); nodes and clients reload it without a restart."
        return switch term.validity(at: now) {
        case .valid: .ok(.certificates, "\(file) is valid until \(end)")
        case .endsSoon:
            .problem(.certificates, "\(file) is valid until \(end) only; then connections with it are refused", advice)
        case .ended: .problem(.certificates, "\(file) has expired on \(end); connections with it are refused", advice)
        case .early:
            .problem(
                .certificates, "\(file) is not yet valid; it begins on \(Self.day(term.begin))",
                "Check this machine's clock. If it is right, replace the certificate.")
        }
    }

    private static func day(_ time: Int64) -> String {
        Date(timeIntervalSince1970: Double(time)).formatted(.iso8601.year().month().day())
    }
}
