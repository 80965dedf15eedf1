import Foundation
import HoldfastArchive
import HoldfastDirectory
import HoldfastEngine
import HoldfastGateway
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import Logging

/// One setting of a node. Its option, its variable, the checks, `--help` and the reference page are derived from it.
package struct Setting: Sendable {
    package let key: String
    let type: ValueType
    /// How help names the value; empty for a flag.
    let valueName: String
    let about: String
    let defaultText: String?
    let text: @Sendable (NodeSettings) -> String?
    /// The value must have the setting's type.
    let store: @Sendable (inout NodeSettings, any Sendable) -> Void
    let apply: @Sendable (NodeSettings, inout NodeParts) -> Void

    enum ValueType: Hashable, Sendable {
        case text, flag, list
        case number(ClosedRange<Int>)
        case word([String])
    }

    typealias Path<Root, Value> = any WritableKeyPath<Root, Value> & Sendable

    /// - Parameter target: what the setting sets, and where its default is read.
    init<Value: Sendable>(
        _ key: String, _ field: Path<NodeSettings, Value?>, _ type: ValueType, _ valueName: String = "",
        sets target: Path<NodeParts, Value>, _ about: String
    ) {
        let defaultText = Self.text(of: NodeParts()[keyPath: target])
        self.init(key, field, type, valueName, defaultText: defaultText.isEmpty ? nil : defaultText, about) {
            $0[keyPath: target] = $1
        }
    }

    /// - Parameter apply: omit it for settings that `NodeSettings` or `NodeCommand` reads directly.
    init<Value: Sendable>(
        _ key: String, _ field: Path<NodeSettings, Value?>, _ type: ValueType, _ valueName: String = "",
        defaultText: String? = nil, _ about: String,
        apply: @escaping @Sendable (inout NodeParts, Value) -> Void = { _, _ in }
    ) {
        self.key = key
        self.type = type
        self.valueName = valueName
        self.about = about
        self.defaultText = defaultText
        text = { $0[keyPath: field].map(Self.text) }
        store = { $0[keyPath: field] = $1 as? Value }
        self.apply = { settings, parts in
            if let value = settings[keyPath: field] { apply(&parts, value) }
        }
    }

    /// As it would be written in the environment.
    private static func text(of value: some Sendable) -> String {
        (value as? [String])?.joined(separator: ",") ?? "\(value)"
    }
}

extension Setting {
    package static let all: [Setting] = [
        Setting(
            "data", \.data, .text, "dir", sets: \.node.dataDirectory,
            "The data directory, which contains the node's journal; created if missing."),
        Setting(
            "listen", \.listen, .text, "host:port", sets: \.node.listenAddress,
            "Where to listen for nodes and clients; port 0 takes a free one."),
        Setting(
            "advertise", \.advertise, .text, "host:port",
            "The address that others connect to, if not --listen. Detected if the node listens on 0.0.0.0."
        ) { $0.node.advertisedAddress = $1 },
        Setting(
            "http", \.http, .text, "host:port", sets: \.gateway.address,
            "Where to serve HTTP, as in 127.0.0.1:7480; port 0 takes a free one. Without it, no HTTP."),
        Setting(
            "http-tokens", \.httpTokens, .text, "file",
            "The file of HTTP tokens, from `holdfast token create`. Without it, HTTP needs no token."
        ) { $0.gateway.tokensFile = $1 },
        Setting(
            "http-origins", \.httpOrigins, .list, "site",
            "A site whose pages may use HTTP from a browser, as in https://shop.example."
        ) { $0.gateway.origins = Set($1) },
        Setting(
            "http-requests-max", \.httpRequestsMax, .number(1...1 << 20), "n", sets: \.gateway.requestsMax,
            "The most concurrent HTTP requests; further ones get 503."),
        Setting(
            "insecure", \.insecure, .flag, sets: \.isInsecureAllowed,
            "Listen beyond loopback without TLS, and serve HTTP there without TLS or tokens."),
        Setting("tls-ca", \.tlsCA, .text, "file", "The cluster's CA, in PEM."),
        Setting("tls-certificate", \.tlsCertificate, .text, "file", "The node's certificate, in PEM."),
        Setting("tls-key", \.tlsKey, .text, "file", "The key of the certificate, in PEM."),
        Setting("seeds", \.seeds, .list, "host:port", sets: \.node.seeds, "A node of the cluster to join."),
        Setting(
            "found", \.found, .flag, sets: \.node.foundsAsFirstSeed,
            "Set on all nodes of a new cluster: the first seed creates it once all seeds run on empty data directories."
        ),
        Setting(
            "heal", \.heal, .flag, defaultText: "false",
            "After joining on an empty data directory, remove the unreachable node that had this node's address."),
        Setting("name", \.name, .text, "name", sets: \.node.name, "The node's name; generated if not set."),
        Setting(
            "zone", \.zone, .text, "name", "The node's rack or data centre; a shard's replicas go to different zones."
        ) { $0.node.engine.zone = $1 },
        Setting(
            "preferred-zone", \.preferredZone, .text, "name",
            "The zone whose nodes lead the shards while they are up; the same on every node."
        ) { $0.node.engine.preferredZone = $1 },
        Setting(
            "copy-bytes-per-second", \.copyBytesPerSecond, .number(1 << 16...1 << 40), "bytes",
            sets: \.node.engine.copyBytesPerSecondMax, "The most that the node sends to new replicas of its shards."),
        Setting(
            "kinds", \.kinds, .text, "names",
            "The kinds to run, with commas between: counter,ledger adds ledgers. Without it, counters, or all kinds of "
                + "an application."),
        Setting(
            "tagged-kinds", \.taggedKinds, .text, "names",
            "The kinds to create with tags, separated by commas. Atomic requests need them. An existing kind gets tags only "
                + "through `journal restore --tagged-kinds`."
        ) { $0.node.taggedKinds = Set(NodeSettings.names(in: $1)) },
        Setting(
            "shards", \.shards, .number(1...Limits.shardsPerKindMax), "n",
            defaultText: "what the cluster has, or \(NodeRun.shardsByDefault)",
            "Shards of each new kind. Only `journal restore --shards` changes them later, and the earlier number "
                + "stays valid here."),
        Setting(
            "retain", \.retain, .number(0...1 << 40), "entries",
            "Keep this many of each shard's newest entries, and all after its checkpoint. Without it, the whole "
                + "history is kept."
        ) { $0.node.engine.retainedEntries = $1 },
        Setting(
            "retain-unread", \.retainUnread, .number(0...1 << 40), "entries", sets: \.node.engine.unreadEntriesMax,
            "With --retain, keep up to this many more entries for consumers that have not acknowledged them."),
        Setting(
            "archive", \.archive, .text, "dir|url",
            "Archive the cluster to a shared directory or s3://BUCKET/PREFIX, one node at a time. With it, --retain "
                + "deletes only what is archived."),
        Setting(
            "archive-reach", \.archiveReach, .text, "time",
            "How far back restores from the archive must reach, as in 35d. Without it, to the beginning."),
        Setting(
            "archive-prune", \.archivePrune, .flag, defaultText: "false",
            "Delete from the archive what no restore within --archive-reach needs."),
        Setting(
            "archive-erase-within", \.archiveEraseWithin, .text, "time",
            defaultText: "\(Period(seconds: ArchiveSettings().eraseWithin.components.seconds))",
            "How soon an erased entity is removed from the archive's objects."),
        Setting("s3-endpoint", \.s3Endpoint, .text, "url", "The archive's S3 server, if it is not Amazon's."),
        Setting("s3-region", \.s3Region, .text, "name", "The region of the archive's bucket."),
        Setting(
            "s3-path-style", \.s3PathStyle, .flag, defaultText: "false",
            "Name the archive's bucket in the path instead of the host name."),
        Setting(
            "s3-credentials", \.s3Credentials, .text, "file",
            "The bucket's keys, in the format of ~/.aws/credentials. Without it, the AWS_* variables."),
        Setting(
            "s3-credentials-command", \.s3CredentialsCommand, .text, "command",
            "A shell command that prints the bucket's keys as for AWS's credential_process, in place of that file."),
        Setting(
            "checkpoint-entries", \.checkpointEntries, .number(1...1 << 30), "entries",
            sets: \.node.engine.checkpointEntries,
            "Write a shard's checkpoint after this many entries; a restart replays only later ones."),
        Setting(
            "entity-memory-bytes", \.entityMemoryBytes, .number(1 << 20...1 << 40), "bytes",
            defaultText: "1/8 of the memory, up to 1 GiB",
            "The memory for entities; the node reads those that do not fit from disk when it needs them."
        ) { $0.node.engine.entityMemoryBytes = $1 },
        Setting(
            "state-bytes-max", \.stateBytesMax, .number(1 << 10...1 << 29), "bytes",
            sets: \.node.engine.shard.stateBytesMax,
            "Commands that grow a state's JSON beyond this fail; the value of the shard's leader applies."),
        Setting(
            "keys-max", \.keysMax, .number(1 << 18...1 << 32), "n", sets: \.node.engine.shard.keysMax,
            "The most idempotency keys that a shard remembers; further ones get 503. The leader's value applies."),
        Setting(
            "log-level", \.logLevelName, .word(Logger.Level.allCases.map(\.rawValue)), "level",
            defaultText: Logger.Level.info.rawValue, "The lowest level that is logged."),
        Setting(
            "start-timeout-seconds", \.startTimeoutSeconds, time, "seconds",
            "How long a start waits for a full disk or a locked journal. Without it, as long as it takes."
        ) { $0.node.startTimeout = .seconds($1) },
        Setting(
            "join-timeout-seconds", \.joinTimeoutSeconds, time, "seconds", sets: \.node.joinTimeout.wholeSeconds,
            "How long a node on an empty data directory looks for its seeds before it gives up."),
        Setting(
            "hand-over-timeout-seconds", \.handOverTimeoutSeconds, time, "seconds",
            sets: \.node.handOverTimeout.wholeSeconds,
            "How long a stopping node may take to hand over its shards."),
        Setting(
            "heartbeat-interval-milliseconds", \.heartbeatIntervalMilliseconds, time, "ms",
            sets: \.node.engine.raft.heartbeatInterval.wholeMilliseconds,
            "The time between a leader's heartbeats; at most half of the election timeout."),
        Setting(
            "election-timeout-milliseconds", \.electionTimeoutMilliseconds, time, "ms",
            sets: \.node.engine.raft.electionTimeout.wholeMilliseconds,
            "Replicas that hear nothing from their shard's leader for this long, or up to twice as long, elect another."
        ),
        Setting(
            "down-after-seconds", \.downAfterSeconds, time, "seconds", sets: \.node.engine.plan.downAfter.wholeSeconds,
            "A node that is silent for this long is `down`."),
        Setting(
            "replace-after-seconds", \.replaceAfterSeconds, time, "seconds",
            sets: \.node.engine.plan.replaceAfter.wholeSeconds,
            "A node that is silent for this long is replaced by a spare one, if there is any."),
    ]

    /// Far beyond any use, and far from overflow in nanoseconds.
    private static let time = ValueType.number(1...86_400_000)

    static let variablePrefix = "HOLDFAST_"

    /// Variables other than settings, with their descriptions.
    static let otherVariables = [
        ("HOLDFAST_CONFIG", "The configuration file of a node, if --config is not given."),
        ("HOLDFAST_CONNECT", "The nodes that commands connect to, if --connect is not given."),
        ("HOLDFAST_URLS", "The nodes' HTTP addresses, which `crash-test` sets for the commands that it runs."),
        ("HOLDFAST_HISTORY", "Where `shell` keeps its history; empty: nowhere."),
        ("NO_COLOR", "Turns colours off if set."),
    ]

    /// All variables with our prefix.
    static let variables = (all.map(\.variable) + otherVariables.map(\.0)).filter { $0.hasPrefix(variablePrefix) }

    /// The variable of a key: `HOLDFAST_LOG_LEVEL`.
    static func variable(_ key: String) -> String { variablePrefix + key.uppercased().replacing("-", with: "_") }

    package var variable: String { Self.variable(key) }

    /// Without its dashes. Singular for a list, as it is repeated for each item: `--seed`.
    var option: String { type == .list ? String(key.dropLast()) : key }
}

extension Setting.ValueType: CustomStringConvertible {
    /// After “must be”.
    var description: String {
        switch self {
        case .text, .word: "text"
        case .flag: "true or false"
        case .number: "a whole number"
        case .list: "a list of texts"
        }
    }

    /// Parses a variable; nil if it has another type.
    func value(of text: String) -> (any Sendable)? {
        switch self {
        case .text, .word: text
        case .flag:
            switch text.lowercased() {
            case "true", "yes", "1": true
            case "false", "no", "0": false
            default: nil
            }
        case .number: WholeNumber.parse(text, as: Int.self)
        case .list:
            text.split(separator: ",", omittingEmptySubsequences: false).map {
                $0.trimmingCharacters(in: .whitespacesAndNewlines)
            }
        }
    }
}

/// The configurations that the settings change.
struct NodeParts {
    var node = NodeConfiguration(dataDirectory: "")
    var gateway = GatewayConfiguration(address: "")

    var isInsecureAllowed: Bool {
        get { node.isInsecureAllowed }
        set {
            node.isInsecureAllowed = newValue
            gateway.isInsecureAllowed = newValue
        }
    }
}

extension Duration {
    fileprivate var wholeSeconds: Int {
        get { Int(components.seconds) }
        set { self = .seconds(newValue) }
    }
}

extension Span {
    fileprivate var wholeSeconds: Int {
        get { Int(milliseconds / 1_000) }
        set { self = .seconds(Int64(newValue)) }
    }

    fileprivate var wholeMilliseconds: Int {
        get { Int(milliseconds) }
        set { self = .milliseconds(Int64(newValue)) }
    }
}
