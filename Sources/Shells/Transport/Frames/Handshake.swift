public import HoldfastPrimitives

/// The versions of the wire protocol that this build speaks.
public enum WireVersion {
    /// See `docs/reference/wire-protocol.md`.
    public static let supported: ClosedRange<UInt16> = UInt16(FormatVersion.oldest)...UInt16(FormatVersion.newest)
}

/// Identifies a side of a connection in the handshake.
public struct HandshakeIdentity: Hashable, Sendable {
    /// Nil: not (yet) part of a cluster, or a client that accepts any.
    public var cluster: UniqueID?
    /// Nil: a client, or a node that has not joined.
    public var node: NodeID?
    /// The node's journal file; zero for a client.
    public var file: UniqueID
    /// The starts of the node's journal, which reveal an old or copied folder. Empty for a client.
    public var starts: StartHistory
    /// Where others reach the node, as `host:port`; empty for a client.
    public var address: String
    /// The nodes that recoveries of the cluster have given up, as far as this side knows. Sorted.
    package var lineage: [NodeID] = []

    public init(
        cluster: UniqueID?, node: NodeID?, file: UniqueID, starts: StartHistory, address: String
    ) {
        self.cluster = cluster
        self.node = node
        self.file = file
        self.starts = starts
        self.address = address
    }

    /// A client's identity, without file and address. With a `cluster`, nodes of other clusters reject it.
    public static func client(of cluster: UniqueID? = nil) -> HandshakeIdentity {
        HandshakeIdentity(cluster: cluster, node: nil, file: .zero, starts: StartHistory(), address: "")
    }

    /// Why a node with this identity must reject `hello`; nil if its owner may decide.
    ///
    /// Keeps clusters apart if addresses are mixed up, and prevents a node from talking to itself or to the wrong node.
    func refusal(of hello: Hello) -> Rejection? {
        if let theirs = hello.identity.cluster, let ours = cluster, theirs != ours {
            return Rejection(
                .otherCluster, "this node belongs to cluster \(ours), not \(theirs); check the addresses of the seeds")
        }
        let isPeer = hello.role == .peerMain || hello.role == .peerBulk
        if isPeer && (cluster == nil || node == nil) {
            return Rejection(.notReady, "this node has not joined a cluster yet")
        }
        if let expected = hello.expected, expected != node {
            let own = node.map { "node \($0)" } ?? "a node that has not joined yet"
            return Rejection(.otherNode, "this is \(own), not node \(expected)")
        }
        if isPeer && hello.identity.node == node {
            return Rejection(.otherFile, "both sides claim to be node \(hello.identity.node?.description ?? "0")")
        }
        return nil
    }
}

/// The first frame on a connection, from the side that dialed.
public struct Hello: Hashable, Sendable {
    public enum Role: UInt8, Hashable, Sendable {
        /// A node that sends the messages of all groups.
        case peerMain = 1
        /// A node that sends what must not delay a heartbeat.
        case peerBulk = 2
        /// A client or command line: requests one way, answers the other.
        case client = 3
        /// A node that does not serve yet. To a node of another cluster, it means that the sender gives up its start.
        case joiner = 4
    }

    /// Protocol versions that the sender speaks.
    public var versions: ClosedRange<UInt16>
    public var role: Role
    public var identity: HandshakeIdentity
    /// The node that the sender means to reach; nil: any.
    public var expected: NodeID?

    public init(
        role: Role, identity: HandshakeIdentity, expected: NodeID? = nil,
        versions: ClosedRange<UInt16> = WireVersion.supported
    ) {
        self.versions = versions
        self.role = role
        self.identity = identity
        self.expected = expected
    }

    /// Why `welcome` is not a valid answer to this hello: another node or cluster listens at the address.
    func mismatch(with welcome: Welcome) -> Rejection? {
        guard versions.contains(welcome.version) else {
            return Rejection(.version, "the response uses protocol version \(welcome.version), which was not offered")
        }
        if let ours = identity.cluster, welcome.identity.cluster != ours {
            let theirs = welcome.identity.cluster.map { "cluster \($0)" } ?? "no cluster"
            return Rejection(.otherCluster, "the node there belongs to \(theirs), not to cluster \(ours)")
        }
        if let expected, welcome.identity.node != expected {
            let theirs = welcome.identity.node.map { "node \($0)" } ?? "not a member"
            return Rejection(.otherNode, "the node there is \(theirs), not node \(expected)")
        }
        if let node = welcome.identity.node, identity.lineage.contains(node) {
            return Rejection(.otherLineage, "the cluster was recovered without node \(node), which responds there")
        }
        return nil
    }
}

/// The answer to a `Hello` that is accepted.
public struct Welcome: Hashable, Sendable {
    /// The version both sides speak from now on: the highest they share.
    public var version: UInt16
    public var identity: HandshakeIdentity

    public init(version: UInt16, identity: HandshakeIdentity) {
        self.version = version
        self.identity = identity
    }
}

/// The answer to a `Hello` that is refused; the connection ends with it.
public struct Rejection: Hashable, Sendable {
    public struct Code: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
        public var rawValue: UInt16
        public init(rawValue: UInt16) { self.rawValue = rawValue }

        /// No protocol version in common.
        public static let version = Code(rawValue: 1)
        /// The sides belong to different clusters.
        public static let otherCluster = Code(rawValue: 2)
        /// The node that answers is not the one that was meant.
        public static let otherNode = Code(rawValue: 3)
        /// A newer start of the same node is known: an old copy of its file is running, or an old connection.
        public static let staleStart = Code(rawValue: 4)
        /// Not a member of the cluster (yet, or any more).
        public static let notMember = Code(rawValue: 5)
        /// The node cannot serve yet; the same handshake may be accepted later.
        public static let notReady = Code(rawValue: 6)
        /// Too many connections.
        public static let overloaded = Code(rawValue: 7)
        /// The handshake is malformed.
        public static let malformed = Code(rawValue: 8)
        /// The node's number belongs to another journal file: a copied folder, or a restored backup.
        public static let otherFile = Code(rawValue: 9)
        /// The certificate does not name the node's host.
        public static let untrusted = Code(rawValue: 10)
        /// The sides have not been through the same recoveries.
        package static let otherLineage = Code(rawValue: 11)

        public var description: String {
            switch self {
            case .version: "version"
            case .otherCluster: "other-cluster"
            case .otherNode: "other-node"
            case .staleStart: "stale-start"
            case .notMember: "not-member"
            case .notReady: "not-ready"
            case .overloaded: "overloaded"
            case .malformed: "malformed"
            case .otherFile: "other-file"
            case .untrusted: "untrusted"
            case .otherLineage: "other-lineage"
            default: "code \(rawValue)"
            }
        }
    }

    public var code: Code
    /// What is wrong and what to do. At most 1,024 bytes of UTF-8 are sent.
    public var message: String

    public init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    /// For a side that speaks none of the versions of this build.
    init(unsupported versions: ClosedRange<UInt16>) {
        let ours = WireVersion.supported
        let previous = FormatVersion.releases(withVersion: ours.lowerBound)
        let advice =
            versions.upperBound < ours.lowerBound
            ? "Upgrade the older side to \(previous) first, or stop all nodes and start them with the newer release"
            : "Upgrade the older side, one release at a time"
        self.init(
            .version,
            "this node runs \(FormatVersion.releases(withVersion: ours.upperBound)) (protocol versions "
                + "\(ours.lowerBound) to \(ours.upperBound)), and cannot work with "
                + "\(FormatVersion.releases(withVersion: versions.upperBound)) (protocol versions "
                + "\(versions.lowerBound) to \(versions.upperBound)). \(advice)")
    }
}
