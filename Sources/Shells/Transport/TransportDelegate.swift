public import HoldfastPrimitives

/// Gets the transport's events, always on the transport's event loop.
///
/// Every method may send, flush, or close connections of the same transport.
public protocol TransportDelegate: AnyObject {
    /// Decides on a handshake. The transport has already checked its version, cluster, expected node and start counter;
    /// membership and the node's file are for the delegate to check.
    func admit(_ hello: Hello) -> Admission

    /// A dialed node has identified itself. Returns why it is not accepted, or nil. `admit` is for nodes that dial.
    func meet(_ identity: HandshakeIdentity) -> Rejection?

    /// A main stream to or from `node` is established. Messages on an earlier one in that direction may be lost.
    ///
    /// A higher `startCounter` than before means a new process. `version` is the protocol version of this stream.
    func peerConnected(_ node: NodeID, startCounter: UInt64, version: UInt16, direction: PeerDirection)

    /// A main stream broke, so `node`'s process is probably gone.
    ///
    /// Called once for each loss: not again when the other direction breaks, and not for failed dials.
    func peerDisconnected(_ node: NodeID)

    /// A frame's payload from another node.
    func received(_ frame: [UInt8], from node: NodeID, isBulk: Bool)

    /// After `send` returned false: the stream's queue is half empty again, or the bulk stream is up.
    func peerWritable(_ node: NodeID, isBulk: Bool)

    /// A client or a joining node has been admitted; see `hello.role`.
    func clientConnected(_ client: ConnectionID, hello: Hello)

    /// A frame's payload from a client or a joining node.
    func received(_ frame: [UInt8], from client: ConnectionID)

    /// The connection of an admitted client is closed, by either side. Its id is never used again.
    func clientDisconnected(_ client: ConnectionID)

    /// `peer` rejected our handshake, or another node answers at its address. Called after every attempt; the transport
    /// tries again after growing pauses. Not called when this side rejects the other.
    func rejected(by peer: PeerEndpoint, _ rejection: Rejection)

    /// A node of another cluster has dialed this one, and was rejected. Called for every attempt.
    func dialedFromOtherCluster(with hello: Hello)

    /// Everything readable in this turn has been delivered: step the engine and flush.
    func readCycleEnded()
}

extension TransportDelegate {
    public func peerWritable(_ node: NodeID, isBulk: Bool) {}
    public func dialedFromOtherCluster(with hello: Hello) {}
}

/// Which side dialed a stream between two nodes. A node sends only on the streams it dialed.
public enum PeerDirection: Hashable, Sendable {
    /// Dialed by this node: `send` works.
    case outbound
    /// Dialed by the peer: its frames arrive.
    case inbound
}

/// Another node and where it listens.
public struct PeerEndpoint: Hashable, Sendable {
    public var node: NodeID
    public var address: NetworkAddress

    public init(node: NodeID, address: NetworkAddress) {
        self.node = node
        self.address = address
    }
}

/// An accepted connection of a client or a joining node. Never used twice in one process.
public struct ConnectionID: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    public var rawValue: UInt64

    public init(rawValue: UInt64) { self.rawValue = rawValue }

    public static func < (left: ConnectionID, right: ConnectionID) -> Bool { left.rawValue < right.rawValue }
    public var description: String { "\(rawValue)" }
}

/// The owner's answer to a handshake.
public enum Admission: Hashable, Sendable {
    case welcome
    case reject(Rejection)
}
