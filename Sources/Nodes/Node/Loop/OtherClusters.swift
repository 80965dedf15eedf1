internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastTransport

/// The nodes of other clusters that this node has met at a seed or a member's address, or that have dialed it.
///
/// They are only reported, because a node with outdated data must not be able to stop a cluster. The one exception
/// is `SecondCluster`.
struct OtherClusters {
    private let cluster: UniqueID
    private let node: NodeID
    /// By the address that the other node advertises.
    private var meetings: [String: (cluster: UniqueID, at: Instant)] = [:]
    /// The clusters of the nodes that have given up their start because of this one, by their addresses. Such a node
    /// has exited, so the meeting does not repeat, and must not expire: this node may be the one with outdated data.
    private var yields: [String: UniqueID] = [:]
    private var memberAddresses: Set<NetworkAddress> = []
    /// This node, and the peers that it is connected to.
    private var present: Set<NodeID>
    /// The seeds at which one of those has responded.
    private var ownSeeds: [NetworkAddress: NodeID] = [:]

    /// How long a meeting counts. It outlasts the longest pause between two dials, and a slow handshake.
    static let lifetime = TransportSettings().backoff.longest + SeedProbe.timeout
    /// The addresses come from outside, so their number is bounded. A problem's message names only a few.
    static let countMax = 32

    init(cluster: UniqueID, node: NodeID) {
        self.cluster = cluster
        self.node = node
        present = [node]
    }

    // MARK: Which addresses to ask

    mutating func follow(_ peers: [PeerEndpoint]) {
        memberAddresses = Set(peers.map(\.address))
        for removed in present.subtracting(peers.map(\.node) + [node]) { lost(removed) }
    }

    mutating func connected(_ peer: NodeID) { present.insert(peer) }

    mutating func lost(_ peer: NodeID) {
        present.remove(peer)
        ownSeeds = ownSeeds.filter { $0.value != peer }
    }

    func isMember(_ address: NetworkAddress) -> Bool { memberAddresses.contains(address) }

    /// The seeds that may belong to another cluster, and that nothing else dials. Usually there are none.
    func unexplained(among seeds: [NetworkAddress]) -> [NetworkAddress] {
        seeds.filter { !isMember($0) && ownSeeds[$0] == nil }
    }

    // MARK: Meetings

    /// A node has responded at a seed or a member's address.
    mutating func found(_ identity: HandshakeIdentity, at address: NetworkAddress, now: Instant) {
        if identity.cluster == cluster, let own = identity.node, present.contains(own) { ownSeeds[address] = own }
        met(identity, now: now)
    }

    /// Ignores all but the nodes of other clusters.
    mutating func met(_ identity: HandshakeIdentity, now: Instant) {
        guard let other = identity.cluster(otherThan: cluster) else { return }
        meetings = meetings.filter { now - $0.value.at <= Self.lifetime }
        guard meetings.count < Self.countMax || meetings[identity.address] != nil else { return }
        meetings[identity.address] = (other, now)
    }

    /// A node of another cluster has found this one among its seeds, and exits.
    mutating func yielded(_ identity: HandshakeIdentity) {
        guard let other = identity.cluster(otherThan: cluster) else { return }
        guard yields.count < Self.countMax || yields[identity.address] != nil else { return }
        yields[identity.address] = other
    }

    /// A member has connected. If a node had yielded at its address, the operator has decided for this cluster.
    mutating func admitted(_ member: HandshakeIdentity) { yields[member.address] = nil }

    /// One for each other cluster.
    func problems(now: Instant) -> [Problem] {
        let running = meetings.filter { now - $0.value.at <= Self.lifetime }.mapValues(\.cluster)
        return Set(running.values).union(yields.values).map { other in
            func addresses(in nodes: [String: UniqueID]) -> String {
                Problem.list(nodes.filter { $0.value == other }.keys.sorted())
            }
            let detail =
                yields.values.contains(other)
                ? "whose start at \(addresses(in: yields)) has failed because of this one. This cluster may have "
                    + "outdated data; see the error there. This report ends when a node joins from that address, or "
                    + "when node \(node) restarts"
                : "which runs at \(addresses(in: running))"
            return Problem(
                .twoClusters, nodes: [node], subject: "\(other)",
                "node \(node) of this cluster, \(cluster), has met another cluster, \(other), \(detail)")
        }
    }
}

extension HandshakeIdentity {
    /// The cluster of which it is a member, unless that is `own`. A node without a number has not founded its cluster
    /// yet.
    func cluster(otherThan own: UniqueID) -> UniqueID? { node != nil && cluster != own ? cluster : nil }
}
