import Foundation
import HoldfastArchive
import HoldfastEngine
import HoldfastEntities
import HoldfastGateway
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import Logging

/// The settings of `holdfast node`, described by `Setting.all`. Nil means not set.
struct NodeSettings {
    var data, listen, advertise, http, httpTokens, tlsCA, tlsCertificate, tlsKey, name: String?
    var heal, insecure, found: Bool?
    var seeds, httpOrigins, retainKinds: [String]?
    var shards, httpRequestsMax, retain, retainUnread, checkpointEntries: Int?
    var startTimeoutSeconds, joinTimeoutSeconds, handOverTimeoutSeconds, downAfterSeconds, replaceAfterSeconds: Int?
    var heartbeatIntervalMilliseconds, electionTimeoutMilliseconds: Int?
    var logLevelName, zone, preferredZone, kinds, taggedKinds: String?
    var copyBytesPerSecond, entityMemoryBytes, stateBytesMax, keysMax: Int?
    var archive, archiveReach, archiveEraseWithin, s3Endpoint, s3Region, s3Credentials, s3CredentialsCommand: String?
    var archivePrune, s3PathStyle: Bool?

    var logLevel: Logger.Level? { logLevelName.flatMap { Logger.Level(rawValue: $0) } }

    /// Whether a text is itself a key or token, rather than the name of a file that contains one.
    static func isSecret(_ text: String) -> Bool {
        text.contains("-----BEGIN") || text.hasPrefix("hf_") || text.contains("\n")
            || StoreLocation.mayHoldSecret(text) || text.lowercased().contains("aws_secret_access_key")
    }

    func check() throws(CommandFailure) {
        guard let data, !data.isEmpty else {
            throw .usage("--data is missing: name the directory of the node's journal, as in --data data/1")
        }
        for setting in Setting.all {
            guard let text = setting.text(self) else { continue }
            if setting.valueName == "file", Self.isSecret(text) {
                throw .usage(
                    "\(setting.key) must be the path of a file, not its content; the value looks like a secret "
                        + "and is not shown")
            }
            if case .number(let range) = setting.type, let number = Int(text), !range.contains(number) {
                throw .usage("\(setting.key) is \(number); it must be from \(range.lowerBound) to \(range.upperBound)")
            }
        }
        let running = try (chosenKinds() + optionalKinds).map { $0.kind }
        if let unknown = parts.node.taggedKinds.subtracting(running).min() {
            throw .usage(
                "tagged-kinds has “\(unknown)”, which this node does not run; it runs \(running.joined(separator: ",")). See --kinds"
            )
        }
        _ = try retainedEntriesByKind()
        try checkHTTP()
        try checkHealing()
        var node = parts.node
        try addArchive(to: &node)
        let raft = parts.node.engine.raft
        if heartbeatIntervalMilliseconds != nil, raft.heartbeatInterval * 2 > raft.electionTimeout {
            throw .usage(
                "heartbeat-interval-milliseconds must be at most half of election-timeout-milliseconds, or "
                    + "every delay causes an election")
        }
    }

    /// The items of a list with commas.
    static func names(in list: String) -> [String] {
        list.split(separator: ",", omittingEmptySubsequences: false).map { $0.trimmingCharacters(in: .whitespaces) }
    }

    /// The built-in ledgers, unless the setting `kinds` decides about them.
    var optionalKinds: [any Entity.Type] { Program.current.isBuiltIn && kinds == nil ? [Ledger.self] : [] }

    /// The kinds that the node runs, and registers at its start.
    func chosenKinds() throws(CommandFailure) -> [any Entity.Type] {
        let program = Program.current
        guard let kinds else { return program.kinds }
        let names = Self.names(in: kinds)
        let known = program.allKinds.map { $0.kind }
        if let unknown = names.first(where: { !known.contains($0) }) {
            throw .usage("kinds has “\(unknown)”, which this program lacks; it has \(known.joined(separator: ","))")
        }
        guard !program.isBuiltIn || names.contains(Counter.kind) else {
            throw .usage("kinds must have counter, as ledgers can add to counters: write --kinds counter,ledger")
        }
        return program.allKinds.filter { names.contains($0.kind) }
    }

    static let retainedEntriesRange = 0...1 << 40

    private func retainedEntriesByKind() throws(CommandFailure) -> [String: Int] {
        var entries: [String: Int] = [:]
        for item in (retainKinds ?? []).flatMap(Self.names) {
            let sides = item.components(separatedBy: "=").map { $0.trimmingCharacters(in: .whitespaces) }
            guard sides.count == 2, !sides[0].isEmpty, let count = WholeNumber.parse(sides[1], as: Int.self),
                Self.retainedEntriesRange.contains(count)
            else {
                throw .usage(
                    "retain-kinds contains “\(item)”; write a kind and a number of entries from 0 to "
                        + "\(Self.retainedEntriesRange.upperBound), as in counter=10000")
            }
            guard entries.updateValue(count, forKey: sides[0]) == nil else {
                throw .usage("retain-kinds names “\(sides[0])” twice; give each kind one number of entries")
            }
        }
        return entries
    }

    /// Checked at every start, as the mistake would otherwise only show once the folder is lost.
    private func checkHealing() throws(CommandFailure) {
        guard heal == true else { return }
        guard (seeds ?? []).count > (found == true ? 1 : 0) else {
            throw .usage(
                "--heal needs another node as --seed: without one, a node that lost its data directory founds a "
                    + "second cluster")
        }
        guard (name ?? "").isEmpty else {
            throw .usage("--heal needs a generated name, as the lost member keeps its own: leave --name out")
        }
    }

    private func addArchive(to configuration: inout NodeConfiguration) throws(CommandFailure) {
        guard let archive else {
            let unused = Setting.all.first {
                ($0.key.hasPrefix("archive-") || $0.key.hasPrefix("s3-")) && ![nil, "false"].contains($0.text(self))
            }
            guard let unused else { return }
            throw .usage("\(unused.key) has no effect without the setting `archive`: add that, or leave it out")
        }
        func duration(_ key: String, _ text: String?) throws(CommandFailure) -> Duration? {
            guard let text else { return nil }
            guard let period = Period(text) else {
                throw .usage("\(key) is “\(text)”; it must be a whole number with a unit: 90s, 10m, 2h or 35d")
            }
            return .seconds(period.seconds)
        }
        var settings = ArchiveSettings()
        settings.reach = try duration("archive-reach", archiveReach)
        settings.prunes = archivePrune ?? false
        settings.eraseWithin = try duration("archive-erase-within", archiveEraseWithin) ?? settings.eraseWithin
        var s3 = S3Options(
            endpoint: s3Endpoint, region: s3Region, isPathStyle: s3PathStyle ?? false, credentialsFile: s3Credentials)
        s3.credentialsCommand = s3CredentialsCommand
        try configuration.archive(to: archive, s3: s3, settings: settings)
    }

    private func checkHTTP() throws(CommandFailure) {
        let isSecured = try tls() != nil && httpTokens != nil
        if let http, !(insecure ?? false), !isSecured, !Self.isLoopback(http) {
            throw .usage(
                "--http \(http) is beyond loopback, where anybody who reaches it could read and change "
                    + "everything: give certificates (--tls-ca, --tls-certificate, --tls-key) and tokens "
                    + "(--http-tokens), or use --insecure on a trusted network")
        }
        if let http, http == parts.node.listenAddress, !http.hasSuffix(":0") {
            throw .usage("--http and --listen are both \(http): HTTP takes a port of its own, as 7480")
        }
        for origin in httpOrigins ?? [] {
            let parts = origin.split(separator: "/", omittingEmptySubsequences: false)
            guard parts.count == 3, ["http:", "https:"].contains(parts[0]), parts[1].isEmpty, !parts[2].isEmpty,
                origin == origin.lowercased()
            else {
                throw .usage(
                    "http-origins has “\(origin)”; write an origin in lower case and without a path, as in "
                        + "https://shop.example")
            }
        }
    }

    /// Invalid addresses pass, as the gateway reports them with a reason.
    private static func isLoopback(_ address: String) -> Bool {
        guard let colon = address.lastIndex(of: ":") else { return true }
        let host = address[..<colon].lowercased()
        if host == "localhost" || host == "[::1]" { return true }
        let parts = host.split(separator: ".", omittingEmptySubsequences: false)
        return parts.count == 4 && parts[0] == "127" && parts.allSatisfy { UInt8($0) != nil }
    }

    func tls() throws(CommandFailure) -> TLSFiles? { try TLSFiles(tlsCA, tlsCertificate, tlsKey) }

    private var parts: NodeParts {
        var parts = NodeParts()
        for setting in Setting.all { setting.apply(self, &parts) }
        return parts
    }

    /// Nil if HTTP is not served.
    func gatewayConfiguration(beside node: NodeConfiguration) -> GatewayConfiguration? {
        guard http != nil else { return nil }
        var configuration = parts.gateway
        configuration.logger = node.logger
        configuration.tracer = node.tracer
        configuration.readModels = Program.current.readModels
        configuration.routes = Program.current.routes
        return configuration
    }

    /// - Precondition: `check` has passed.
    func configuration(logger: Logger) throws(CommandFailure) -> NodeConfiguration {
        var configuration = parts.node
        configuration.effects = Program.current.effects
        configuration.logger = logger
        if Program.current.isBuiltIn, try !chosenKinds().contains(where: { $0 == Ledger.self }) {
            configuration.engine.optionalKinds[Ledger.kind] =
                "A cluster gets the built-in ledgers once it is finalized, and no node's --kinds leaves them out"
        }
        configuration.engine.retainedEntriesByKind = try retainedEntriesByKind()
        configuration.tls = try tls()
        try addArchive(to: &configuration)
        Program.current.configure(&configuration)
        return configuration
    }
}

/// A node's settings, and where each comes from.
struct ResolvedSettings {
    private(set) var settings = NodeSettings()
    /// By key.
    private(set) var sources: [String: String] = [:]
    /// Variables that look like misspelt settings. Others with our prefix belong to scripts.
    let unknownVariables: [(variable: String, nearest: String)]

    /// Options override the environment, which overrides the configuration file.
    /// - Parameter options: by key, each of its setting's type.
    /// - Throws: for a file that cannot be used, and values of the wrong type, naming the source.
    init(options: [String: any Sendable], environment: [String: String], file: String?) throws(CommandFailure) {
        let entries = try file.map { file throws(CommandFailure) in try ConfigurationFile(path: file).values() } ?? [:]
        unknownVariables = Self.misspeltVariables(in: environment)
        for setting in Setting.all {
            let value: any Sendable
            let source: String
            var location: String?
            if let option = options[setting.key] {
                value = option
                source = "--" + setting.option
            } else if let text = environment.nonEmpty(setting.variable) {
                guard let read = setting.type.value(of: text) else {
                    throw .usage("\(setting.variable) must be \(setting.type)")
                }
                value = read
                source = setting.variable
            } else if let entry = entries[setting.key] {
                value = entry
                source = file ?? ""
                location = "`\(setting.key)` in the configuration file \(source)"
            } else {
                continue
            }
            if case .word(let words) = setting.type, let word = value as? String, !words.contains(word) {
                throw .usage("\(location ?? source) is “\(word)”; it must be \(words.joined(separator: ", "))")
            }
            setting.store(&settings, value)
            sources[setting.key] = source
        }
    }

    private static func misspeltVariables(in environment: [String: String]) -> [(variable: String, nearest: String)] {
        let prefix = Setting.variablePrefix
        let known = Setting.variables.sorted()
        let names = known.map { String($0.dropFirst(prefix.count)) }
        return environment.keys.sorted().filter { $0.hasPrefix(prefix) && !known.contains($0) }.compactMap { variable in
            NearestName.of(String(variable.dropFirst(prefix.count)), among: names).map { (variable, prefix + $0) }
        }
    }

    /// For `--print-config`.
    func print(_ output: OutputOptions) async {
        let detected = await detectedAddress()
        let lines = Setting.all.map {
            Line(
                setting: $0.key, value: $0.text(settings).map(Self.shown) ?? $0.defaultText,
                source: sources[$0.key] ?? "default", detected: $0.key == "advertise" ? detected : nil)
        }
        var table = TextTable(("SETTING", .left), ("VALUE", .left), ("SOURCE", .left))
        for line in lines {
            table.add(line.setting, line.detected ?? line.value ?? "-", line.detected == nil ? line.source : "detected")
        }
        output.show(lines, table: table)
    }

    /// The address that a node which listens on all addresses would advertise; nil if no such node can start.
    func detectedAddress() async -> String? {
        guard settings.listen != nil, settings.advertise == nil, (try? settings.check()) != nil else { return nil }
        return try? await settings.configuration(logger: .silent).survey().detectedAddress
    }

    private struct Line: Encodable {
        var setting: String
        var value: String?
        var source: String
        var detected: String?
    }

    /// Hides secrets. Settings should contain file names, but someone may have put in a secret by mistake.
    static func shown(_ text: String) -> String { NodeSettings.isSecret(text) ? "(hidden)" : text }
}
