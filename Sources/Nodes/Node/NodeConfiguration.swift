internal import CHoldfastPlatform
internal import Foundation
internal import HoldfastClient
public import HoldfastEngine
internal import HoldfastEntities
package import HoldfastPrimitives
internal import HoldfastTestSwitches
public import Logging
public import Tracing

/// The configuration of a node.
public struct NodeConfiguration: Sendable {
    /// The folder of the node's journal; created if missing.
    public var dataDirectory: String
    /// `host:port` to listen on; port 0 selects a free one.
    public var listenAddress = "127.0.0.1:7400"
    /// Where others reach this node, if not at `listenAddress`. If nil, and the node listens on all addresses, it looks
    /// for one that others can use.
    public var advertisedAddress: String?
    /// Nodes of the cluster to join. Without any, a node with an empty folder founds a cluster. A node with data needs
    /// none.
    public var seeds: [String] = []
    /// Whether a blank node whose own address is the first of `seeds` founds the cluster, once all other seeds answer
    /// and are blank, too. With the same setting on every node, a cluster starts by itself. It never founds a second
    /// one: a node that lost its disk joins.
    public var foundsAsFirstSeed = false
    /// A display name; if empty, the directory chooses one. A node keeps the name that it had at its first start.
    public var name = ""
    /// If set, all connections use TLS, and nodes and clients need certificates of the same CA.
    public var tls: TLSFiles?
    /// Allows the node to listen beyond loopback without `tls`. Then anybody who can reach its port can read and change
    /// everything.
    public var isInsecureAllowed = false
    /// How long a start waits for a full disk or a locked journal; nil waits forever.
    public var startTimeout: Duration?
    /// How long a blank node looks for its seeds.
    public var joinTimeout = Duration.seconds(120)
    /// How long a stopping node tries to transfer its shards.
    public var handOverTimeout = Duration.seconds(3)
    /// Processor time for one command, query or load of an entity. Code that takes longer ends the process, and the
    /// next one knows what it was.
    public var executionTimeout = Duration.seconds(5)
    /// Performs the effects that entities ask for. Use the same handlers on every node, as each shard's owner runs
    /// them.
    public var effects = EffectHandlers()
    /// The kinds that must have tags, which atomic requests need. Registering one fails if the cluster has it without.
    ///
    /// Every new kind has tags. An older kind can get them only through a restore; see `RestoreOptions.taggedKinds`.
    public var taggedKinds: Set<String> = []
    /// For tests of older clusters.
    package var createsKindsWithoutTags = TestSwitch.kindsWithoutTags.isOn
    /// For tests of several clusters in one process: how far the engine's wall clock is ahead.
    package var clockSkew = Duration.zero
    /// Times and limits of the core.
    public var engine = EngineSettings()
    /// Gets the node's log lines.
    public var logger = Logger(label: "holdfast.node")
    /// Gets a span for each request made through the node; nil for none.
    public var tracer = bootstrappedTracer()
    /// Archives the cluster until it is cancelled. The archive's module sets it, as it builds on this one.
    package var archiver: (@Sendable (Node) async -> Void)?
    /// The member whose name this node gets when it joins, because it replaces that member.
    package var predecessor: NodeID?

    /// A node with this folder and default settings.
    public init(dataDirectory: String) {
        self.dataDirectory = dataDirectory
    }
}

/// Reads the system's random numbers 32 at a time, which saves system calls for each command. Used by one thread.
final class EntropyPool {
    private var numbers = [UInt64](repeating: 0, count: 32)
    private var used = 32

    func next() -> UInt64 {
        if used == numbers.count { refill() }
        defer { used += 1 }
        return numbers[used]
    }

    private func refill() {
        used = 0
        let isFilled = numbers.withUnsafeMutableBytes { holdfast_fill_random($0.baseAddress, Int32($0.count)) }
        if !isFilled { for position in numbers.indices { numbers[position] = .random(in: .min ... .max) } }
    }
}
