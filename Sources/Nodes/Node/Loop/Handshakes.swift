internal import HoldfastEngine
internal import HoldfastPrimitives
internal import HoldfastTransport

/// Decides which nodes and clients may connect, and what it means when this node is rejected. These are the
/// `TransportDelegate` methods for handshakes.
extension NodeLoop {
    func admit(_ hello: Hello) -> Admission {
        // Nodes that check their seeds name no cluster. Peers and clients that know it can use other nodes meanwhile.
        guard hasStarted || hello.identity.cluster == nil else {
            return .reject(Rejection(.notReady, "this node is still checking its seeds"))
        }
        let isPeer = hello.role == .peerMain || hello.role == .peerBulk
        // Before the version, because a node that a recovery gave up must stop instead of being upgraded.
        if isPeer, hello.identity.node.map(engine.lineage.contains) ?? false, let rejection = meet(hello.identity) {
            return .reject(rejection)
        }
        // A node that cannot read what this cluster writes is rejected.
        let floor = engine.formatFloor
        guard hello.role == .client || UInt32(hello.versions.upperBound) >= floor else {
            return .reject(
                Rejection(
                    .version,
                    "this cluster was finalized to format \(floor) by "
                        + "\(FormatVersion.releases(withVersion: UInt16(clamping: floor))), and the other node runs "
                        + "\(FormatVersion.releases(withVersion: hello.versions.upperBound)): upgrade it"))
        }
        guard isPeer else { return .welcome }
        guard let node = hello.identity.node, node != engine.node else {
            return .reject(Rejection(.malformed, "a node of the cluster must send its own node id"))
        }
        if let rejection = meet(hello.identity) { return .reject(rejection) }
        return .welcome
    }

    func meet(_ identity: HandshakeIdentity) -> Rejection? {
        guard let node = identity.node else { return nil }
        switch engine.refusal(of: node, file: identity.file, starts: identity.starts, lineage: identity.lineage) {
        case nil:
            engine.meet(identity)
            otherClusters.admitted(identity)
            return nil
        case .removed:
            return Rejection(
                .notMember,
                "node \(node) has been removed from the cluster; start it with an empty data directory to join again")
        case .lost:
            return Rejection(
                .notMember,
                "a recovery of the cluster has given up node \(node). Its data directory may contain entries that the cluster lost: "
                    + "`holdfast journal export` reads them. Start it with an empty data directory to join again")
        case .otherLineage:
            return Rejection(
                .otherLineage,
                "recoveries have given up the nodes \(engine.lineage) on node \(engine.node), and \(identity.lineage) on "
                    + "node \(node). If `holdfast cluster recover` was interrupted, run it again")
        case .otherFile:
            return Rejection(
                .otherFile,
                "node \(node) is known with another journal file: this data directory is not the one that belongs to it. Start the one that "
                    + "does; if it is lost, `holdfast node repair`, with the node's options and a --seed, sets "
                    + "this one aside and joins again")
        case .otherStart:
            return Rejection(
                .staleStart,
                "this data directory misses a later start of node \(node): it is an old copy, or a copy of one in use. "
                    + "Start the newest one; if it is lost, `holdfast node repair`, with the node's options and a "
                    + "--seed, sets this one aside and joins again")
        }
    }

    func rejected(by peer: PeerEndpoint, _ rejection: Rejection) {
        // The rejection has no field for the other cluster's ID.
        if rejection.code == .otherCluster { identify(peer.address) }
        // A single node's knowledge may be out of date. But these codes mean that our own file is in doubt, or that a
        // committed entry of the directory has removed this node forever. A node of another cluster may have got a dead
        // member's address.
        guard [.staleStart, .otherFile, .notMember].contains(rejection.code) else { return }
        fail(
            NodeError(
                rejection.code == .notMember ? .removed : .refused,
                "node \(peer.node) at \(peer.address) refuses this node: \(rejection.message)"))
    }
}

extension Engine {
    /// A node's identity from a handshake.
    func meet(_ identity: HandshakeIdentity) {
        guard identity.cluster == cluster, identity.lineage == lineage, let peer = identity.node,
            !identity.address.isEmpty
        else { return }
        meet(peer, at: identity.address, starts: identity.starts)
    }
}
