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
        /// One option with commas between its items, where `list` repeats its option.
        case names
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
            "The address on which to listen for nodes and clients. Port 0 selects a free port."),
        Setting(
            "advertise", \.advertise, .text, "host:port",
            """
            The address that other nodes and clients connect to, if it differs from --listen. It is detected \
            automatically if the node listens on 0.0.0.0.
            """
        ) { $0.node.advertisedAddress = $1 },
        Setting(
            "http", \.http, .text, "host:port", sets: \.gateway.address,
            """
            The address on which to serve HTTP, as in 127.0.0.1:7480. Port 0 selects a free port. If this is not \
            set, HTTP is disabled.
            """),
        Setting(
            "http-tokens", \.httpTokens, .text, "file",
            "The file of HTTP tokens, from `holdfast token create`. Without it, HTTP needs no token."
        ) { $0.gateway.tokensFile = $1 },
        Setting(
            "http-origins", \.httpOrigins, .list, "site",
            "An origin whose pages may call the HTTP API from a browser (CORS), as in https://shop.example."
        ) { $0.gateway.origins = Set($1) },
        Setting(
            "http-requests-max", \.httpRequestsMax, .number(1...1 << 20), "n", sets: \.gateway.requestsMax,
            "The maximum number of concurrent HTTP requests. Further requests get status 503."),
        Setting(
            "insecure", \.insecure, .flag, sets: \.isInsecureAllowed,
            """
            Allow the node to listen on non-loopback addresses without TLS, and to serve HTTP on them without TLS \
            or tokens.
            """),
        Setting("tls-ca", \.tlsCA, .text, "file", "The PEM file with the cluster's CA certificate."),
        Setting("tls-certificate", \.tlsCertificate, .text, "file", "The node's certificate, in PEM."),
        Setting("tls-key", \.tlsKey, .text, "file", "The PEM file with the certificate's private key."),
        Setting(
            "seeds", \.seeds, .list, "host:port", sets: \.node.seeds,
            "The address of a node in the cluster that this node should join."),
        Setting(
            "found", \.found, .flag, sets: \.node.foundsAsFirstSeed,
            """
            Bootstrap a new cluster from the nodes in the list of seeds. Set this on all of those nodes. The first \
            seed creates the cluster once all seeds are running with empty data directories.
            """
        ),
        Setting(
            "heal", \.heal, .flag, defaultText: "false",
            """
            Automatically replace a node that lost its disk. If this node joins with an empty data directory, it \
            removes the unreachable node that previously had the same address.
            """),
        Setting("name", \.name, .text, "name", sets: \.node.name, "The node's name; generated if not set."),
        Setting(
            "zone", \.zone, .text, "name",
            """
            The node's failure domain, such as its rack or data centre. The cluster places a shard's replicas \
            in different zones.
            """
        ) { $0.node.engine.zone = $1 },
        Setting(
            "preferred-zone", \.preferredZone, .text, "name",
            """
            The zone in which to place the shards' leaders, as long as its nodes are available. Use the same value \
            on every node.
            """
        ) { $0.node.engine.preferredZone = $1 },
        Setting(
            "copy-bytes-per-second", \.copyBytesPerSecond, .number(1 << 16...1 << 40), "bytes",
            sets: \.node.engine.copyBytesPerSecondMax,
            "The maximum number of bytes per second that the node sends to new replicas of its shards."),
        Setting(
            "kinds", \.kinds, .names, "names",
            """
            The entity kinds to run, separated by commas, as in counter,ledger. By default, a binary runs all of \
            its kinds. An existing cluster then gets the built-in ledgers once it is finalized and all members run them.
            """),
        Setting(
            "tagged-kinds", \.taggedKinds, .names, "names",
            """
            The kinds that must have tags, separated by commas. The node exits if the cluster has one of them without. \
            Every new kind has tags, and an older one gets them with `journal restore --tagged-kinds`.
            """
        ) { $0.node.taggedKinds = Set(NodeSettings.names(in: $1)) },
        Setting(
            "shards", \.shards, .number(1...Limits.shardsPerKindMax), "n",
            defaultText: "what the cluster has, or \(NodeRun.shardsByDefault)",
            """
            The number of shards for each new kind. Only `journal restore --shards` can change it later, and you \
            need not update this setting after such a restore.
            """),
        Setting(
            "retain", \.retain, .number(NodeSettings.retainedEntriesRange), "entries",
            """
            Delete old history, and keep only this many of each shard's newest log entries. Entries after the \
            shard's latest checkpoint are always kept. By default, the whole history is kept.
            """
        ) { $0.node.engine.retainedEntries = $1 },
        Setting(
            "retain-kinds", \.retainKinds, .list, "kind=entries",
            """
            Delete old history of one entity kind, as in counter=10000. It works like --retain, and overrides that \
            setting for this kind's shards.
            """),
        Setting(
            "retain-unread", \.retainUnread, .number(0...1 << 40), "entries", sets: \.node.engine.unreadEntriesMax,
            """
            How many log entries a shard may keep beyond its retention limit because a consumer has not processed \
            them yet.
            """),
        Setting(
            "archive", \.archive, .text, "dir|url",
            """
            Archive the cluster to a shared directory or s3://BUCKET/PREFIX. One node at a time writes the \
            archive. If this is set, --retain deletes only what is archived.
            """),
        Setting(
            "archive-reach", \.archiveReach, .text, "time",
            """
            The archive's retention period: how far into the past you must be able to restore, as in 35d. By \
            default, it is unlimited.
            """),
        Setting(
            "archive-prune", \.archivePrune, .flag, defaultText: "false",
            "Delete archived data that is not needed to restore to a time within --archive-reach."),
        Setting(
            "archive-erase-within", \.archiveEraseWithin, .text, "time",
            defaultText: "\(Period(seconds: ArchiveSettings().eraseWithin.components.seconds))",
            "The deadline for removing an entity's data from the archive after the entity was erased."),
        Setting("s3-endpoint", \.s3Endpoint, .text, "url", "The archive's S3 server, if it is not Amazon's."),
        Setting("s3-region", \.s3Region, .text, "name", "The region of the archive's bucket."),
        Setting(
            "s3-path-style", \.s3PathStyle, .flag, defaultText: "false",
            "Name the archive's bucket in the URL's path instead of the host name."),
        Setting(
            "s3-credentials", \.s3Credentials, .text, "file",
            """
            A file with the bucket's access keys, in the format of ~/.aws/credentials. By default, the AWS_* \
            environment variables are used.
            """),
        Setting(
            "s3-credentials-command", \.s3CredentialsCommand, .text, "command",
            """
            A shell command that prints the bucket's access keys in the format of AWS's credential_process. Use it \
            instead of --s3-credentials.
            """),
        Setting(
            "checkpoint-entries", \.checkpointEntries, .number(1...1 << 30), "entries",
            sets: \.node.engine.checkpointEntries,
            """
            The number of log entries between two checkpoints, which are snapshots of a shard's states. After a \
            restart, a node replays only the entries since the last checkpoint.
            """),
        Setting(
            "entity-memory-bytes", \.entityMemoryBytes, .number(1 << 20...1 << 40), "bytes",
            defaultText: "1/8 of the memory, up to 1 GiB",
            """
            The amount of memory for caching entities. The node reads entities that do not fit from disk when it \
            needs them.
            """
        ) { $0.node.engine.entityMemoryBytes = $1 },
        Setting(
            "state-bytes-max", \.stateBytesMax, .number(1 << 10...1 << 29), "bytes",
            sets: \.node.engine.shard.stateBytesMax,
            """
            The maximum size of an entity's state as JSON. A command that would grow a state beyond it fails. If \
            nodes have different values, each shard uses the value of its leader.
            """),
        Setting(
            "keys-max", \.keysMax, .number(1 << 18...1 << 32), "n", sets: \.node.engine.shard.keysMax,
            """
            The maximum number of chosen idempotency keys that a shard remembers, and likewise of generated ones. The \
            node's memory may allow fewer. At the limit, commands with a new key get status 503. If nodes have \
            different values, each shard uses the value of its leader.
            """),
        Setting(
            "log-level", \.logLevelName, .word(Logger.Level.allCases.map(\.rawValue)), "level",
            defaultText: Logger.Level.info.rawValue, "The lowest level that is logged."),
        Setting(
            "start-timeout-seconds", \.startTimeoutSeconds, time, "seconds",
            """
            How long a starting node waits if its disk is full or its journal is locked. By default, it waits \
            indefinitely.
            """
        ) { $0.node.startTimeout = .seconds($1) },
        Setting(
            "join-timeout-seconds", \.joinTimeoutSeconds, time, "seconds", sets: \.node.joinTimeout.wholeSeconds,
            "How long a node with an empty data directory tries to reach its seed nodes before it gives up."),
        Setting(
            "hand-over-timeout-seconds", \.handOverTimeoutSeconds, time, "seconds",
            sets: \.node.handOverTimeout.wholeSeconds,
            "How long a stopping node may take to transfer the leadership of its shards to other nodes."),
        Setting(
            "heartbeat-interval-milliseconds", \.heartbeatIntervalMilliseconds, time, "ms",
            sets: \.node.engine.raft.heartbeatInterval.inMilliseconds,
            "The time between a leader's heartbeats. It must be at most half of the election timeout."),
        Setting(
            "election-timeout-milliseconds", \.electionTimeoutMilliseconds, time, "ms",
            sets: \.node.engine.raft.electionTimeout.inMilliseconds,
            """
            How long a follower waits to hear from its leader before it starts an election. The actual wait is a \
            random time between this value and twice this value. A value above the default also makes the node \
            wait longer before it treats a silent node, a slow disk or a stalled connection as failed. Use the same \
            value on all nodes.
            """
        ),
        Setting(
            "down-after-seconds", \.downAfterSeconds, time, "seconds", sets: \.node.engine.plan.downAfter.wholeSeconds,
            "A node that is unreachable for this long is marked as `down`. A longer election timeout takes precedence."),
        Setting(
            "replace-after-seconds", \.replaceAfterSeconds, time, "seconds",
            sets: \.node.engine.plan.replaceAfter.wholeSeconds,
            """
            A node that is unreachable for this long is replaced by a spare node, if there is one. A longer election \
            timeout takes precedence.
            """),
    ]

    /// Far beyond any use, and far from overflow in nanoseconds.
    private static let time = ValueType.number(1...86_400_000)

    static let variablePrefix = "HOLDFAST_"

    /// Variables other than settings, with their descriptions.
    static let otherVariables = [
        ("HOLDFAST_CONFIG", "The configuration file of a node, if --config is not given."),
        ("HOLDFAST_CONNECT", "The nodes that commands connect to, if --connect is not given."),
        ("HOLDFAST_URLS", "The nodes' HTTP addresses, which `crash-test` sets for the commands that it runs."),
        ("HOLDFAST_CONTROL", "The address at which a test asks `crash-test --faults manual` for its faults."),
        ("HOLDFAST_HISTORY", "The file in which `shell` keeps its history. An empty value disables the file."),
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
        case .list, .names: "a list of strings, or one string with commas between the items"
        }
    }

    /// Parses a variable; nil if it has another type.
    func value(of text: String) -> (any Sendable)? {
        switch self {
        case .text, .names, .word: text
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

    fileprivate var inMilliseconds: Int {
        get { Int(wholeMilliseconds) }
        set { self = .milliseconds(newValue) }
    }
}
