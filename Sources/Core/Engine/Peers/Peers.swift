internal import HoldfastPrimitives

/// The other nodes, as this one knows them.
struct Peers {
    private var byID: [NodeID: PeerLink] = [:]
    /// Their ids, sorted.
    private(set) var order: [NodeID] = []
    /// What they said in handshakes, including starts that the directory may not know yet.
    var identities: [NodeID: KnownPeer] = [:]
    /// The other members' addresses as last reported to the shell.
    var addresses: [EngineOutputs.PeerAddress] = []

    subscript(peer: NodeID) -> PeerLink? { byID[peer] }
    var links: some Collection<PeerLink> { byID.values }
    var connected: [NodeID] { order.filter { byID[$0]!.isConnected } }

    mutating func add(_ peer: NodeID) {
        byID[peer] = PeerLink()
        order = byID.keys.sorted()
    }

    /// Whether the node is connected and not silent.
    func isInReach(_ peer: NodeID) -> Bool { byID[peer].map { $0.isConnected && !$0.isSuspected } ?? false }
}

/// Another node: what waits to be sent to it, and when it was last heard.
final class PeerLink {
    var isConnected = false
    var startCounter: UInt64 = 0
    /// The wire protocol's version; the oldest until a stream is up.
    var version = UInt16(FormatVersion.oldest)
    /// The kinds that its program runs; nil until reported.
    var kinds: Set<String>?
    /// Code versions above 1, by kind.
    var versions: [String: UInt32] = [:]
    /// When the last message from it arrived; nil if none ever has.
    var lastHeard: Instant?
    /// The last reading of its clock, and when it arrived.
    var clock: (wall: WallTime, at: Instant)?
    /// Since when messages have arrived without a gap.
    var heardSince: Instant?
    var lastSent: Instant = .zero
    /// Whether the groups know that it is silent.
    var isSuspected = false
    /// The highest number of a request that it forwarded. Numbers grow, so a lower or equal one is a duplicate.
    var newestForward: UInt64 = 0
    /// Whether it announced that its process is about to end.
    var hasLeft = false
    /// When it last reported an impaired disk; nil if never.
    var saidImpaired: Instant?
    // Unchecked: as in `Engine`.
    @exclusivity(unchecked) var main = ByteWriter(reserving: 0)
    var bulk = ByteWriter(reserving: 0)
    /// Frames closed because they were full.
    @exclusivity(unchecked) var closed: [(bytes: [UInt8], isBulk: Bool)] = []
}
