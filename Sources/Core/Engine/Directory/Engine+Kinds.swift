internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

/// Which node runs which kinds. Nodes tell each other; the directory does not store it, as it changes with each
/// process.
extension Engine {
    /// As far as this node has heard. A node that has not reported its kinds yet is assumed to run all.
    func runs(_ kind: String, on peer: NodeID) -> Bool {
        peer == node ? runtimes[kind] != nil : peers[peer]?.kinds?.contains(kind) ?? true
    }

    func tellKinds(to peer: NodeID) {
        post(.kinds(ownKinds), to: peer)
    }

    /// Repeated, as a message may be lost. A peer without it assumes that this node runs version 1 of every kind.
    func repeatKinds() {
        guard runtimes.contains(where: { $0.value.version > 1 }) || replicas.contains(where: \.isAbsent) else { return }
        for peer in peers.order { tellKinds(to: peer) }
    }

    /// Whether any reachable node runs the kind.
    func isRun(_ kind: String) -> Bool {
        runtimes[kind] != nil || peers.connected.contains { runs(kind, on: $0) }
    }

    /// Kinds of this program that cannot be used yet: not registered, or with shards whose owner is unknown. Shards
    /// without a majority are in `lostMajorities` instead.
    var unservedKinds: [String] {
        runtimes.keys.sorted().filter { kind in
            // The cluster's own kinds are registered at their first use.
            guard let record = router.kinds[kind] else { return !StableName.isReserved(kind) }
            return (0..<record.shards).contains { number in
                let group = GroupID(record.firstGroup.rawValue + UInt32(number))
                if let replica = replica(group) {
                    return replica.raft.leader == nil && !isStranded(replica) || replica.transfers.installing != nil
                }
                return !(router.replicas[group] ?? []).contains(where: peers.isInReach)
            }
        }
    }

    /// Whether the next request is answered, whatever kind of this program it is for.
    public var isServing: Bool { isReady && unservedKinds.isEmpty }
}
