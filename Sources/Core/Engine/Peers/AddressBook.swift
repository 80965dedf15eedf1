internal import HoldfastDirectory
public import HoldfastPrimitives

/// Decides which nodes to stay connected to, at which addresses, and whether a process is the node that it claims to be
/// or runs on an old copy of that node's folder (hazard amnesia).
///
/// It goes by handshakes as well as by the directory, which learns of a start only once a majority has stored it.
struct AddressBook {
    /// What other nodes reported in handshakes.
    private var identities: [NodeID: PeerIncarnation] = [:]
    /// The other members, as last reported to the shell.
    private(set) var addresses: [EngineOutputs.PeerAddress] = []
    /// The nodes that recoveries have given up. Sorted.
    private(set) var lineage: [NodeID] = []
    private let broken: BrokenRules

    /// In the journal, a node that was given up has a start that no process can follow.
    private static let lostStart = UInt64(Int64.max)

    init(_ known: [PeerIncarnation], broken: BrokenRules) {
        self.broken = broken
        for peer in known {
            if peer.start == Self.lostStart {
                if !broken.contains(.forgetLineage) { lineage.append(peer.node) }
            } else if !broken.contains(.forgetPeers) {
                identities[peer.node] = peer
            }
        }
    }

    /// - Returns: the row for the journal; nil if the node was given up before.
    mutating func giveUp(_ node: NodeID) -> PeerIncarnation? {
        guard !lineage.contains(node) else { return nil }
        lineage = (lineage + [node]).sorted()
        let address = identities.removeValue(forKey: node)?.address ?? ""
        return PeerIncarnation(node: node, address: address, start: Self.lostStart, process: .zero)
    }

    var seenAddresses: Set<String> { Set(identities.values.map(\.address)) }

    func refusal(of peer: NodeID, _ member: Member?, file: UniqueID, starts: StartHistory) -> PeerRefusal? {
        func lacks(_ start: UInt64, _ process: UniqueID) -> Bool {
            if broken.contains(.compareStartCounts), starts.count > start { return false }
            return starts.lacks(start: start, of: process)
        }
        if member?.status == .removed { return .removed }
        if let member, member.file != file { return .otherFile }
        if let known = identities[peer], lacks(known.start, known.process) { return .otherStart }
        if let member, lacks(member.startCounter, member.process) { return .otherStart }
        return nil
    }

    /// - Returns: false if this start of the node, or a later one, is known already.
    mutating func insert(_ peer: PeerIncarnation) -> Bool {
        guard peer.start > (identities[peer.node]?.start ?? 0), peer.start < Self.lostStart,
            !lineage.contains(peer.node)
        else { return false }
        identities[peer.node] = peer
        return true
    }

    /// The nodes that `node` should stay connected to.
    func addresses(in directory: DirectoryState, for node: NodeID) -> [EngineOutputs.PeerAddress] {
        let members = directory.members.filter { $0.id != node && $0.status != .removed && !lineage.contains($0.id) }
        // A new node applies the directory from its first entry on. Nodes that are not in it yet are kept: one of them
        // may be the directory's leader.
        var others: [NodeID: String] = [:]
        for known in addresses { others[known.node] = known.address }
        for peer in identities.values { others[peer.node] = peer.address }
        return members.map { EngineOutputs.PeerAddress(node: $0.id, address: address(of: $0)) }
            + others.keys.sorted().filter { directory.member($0) == nil }.map {
                EngineOutputs.PeerAddress(node: $0, address: others[$0]!)
            }
    }

    /// - Returns: whether they differ from the last ones.
    mutating func update(_ new: [EngineOutputs.PeerAddress]) -> Bool {
        defer { addresses = new }
        return new != addresses
    }

    /// If directory and handshake disagree, the address with the higher start counter wins.
    private func address(of member: Member) -> String {
        guard let known = identities[member.id], known.start > member.startCounter else {
            return member.address.description
        }
        return known.address
    }
}

/// Why a process is not accepted as the node that it claims to be.
public enum PeerRefusal: Hashable, Sendable {
    /// The node has been removed from the cluster.
    case removed
    /// The node has another journal file.
    case otherFile
    /// Another process was seen at one of this node's starts: this one runs on a copy of the folder.
    case otherStart
    /// The cluster was recovered without the node.
    case lost
    /// A recovery has reached only one of the two nodes so far, or each had its own.
    case otherLineage
}

extension Engine {
    /// The nodes that recoveries have given up, sorted. Every handshake names them.
    package var lineage: [NodeID] { addressBook.lineage }

    public func refusal(
        of peer: NodeID, file: UniqueID, starts: StartHistory, lineage theirs: [NodeID] = []
    ) -> PeerRefusal? {
        let member = directory?.member(peer)
        guard theirs != lineage || lineage.contains(peer), !settings.broken.contains(.acceptOtherLineage) else {
            return addressBook.refusal(of: peer, member, file: file, starts: starts)
        }
        // `.lost` ends the other process, so it is only for a node that has had no recovery of its own. A recovery that
        // has only begun is enough: it would discard whatever that node answers meanwhile.
        if lineage.contains(peer), Set(lineage).isSuperset(of: theirs) { return .lost }
        let committed = Set(directory?.lineage ?? [])
        let isLeftOut = committed.contains(peer) || (member?.file != file && committed.count > theirs.count)
        return isLeftOut && committed.isSuperset(of: theirs) ? .lost : .otherLineage
    }

    /// Adds nodes to the lineage, and closes the connections to them. A joining node gets them from the cluster's map.
    package func giveUp(_ nodes: [NodeID]) {
        for lost in nodes {
            guard let row = addressBook.giveUp(lost) else { continue }
            disk.batch.meet(row)
            if peers[lost]?.isConnected == true { peerDisconnected(lost) }
            learnPeers(addressBook.addresses)
            // Also if they are the same, as the shell then rebuilds its handshake.
            outputs.peers = addressBook.addresses
        }
    }

    /// All addresses that nodes of this cluster have had, this node's included.
    public var formerAddresses: Set<String> {
        let members = directory?.members.filter { $0.status != .removed } ?? []
        return addressBook.seenAddresses.union(members.map(\.address.description))
    }

    /// A node has reported in a handshake, in either direction, who it is and where it listens, and was accepted. This
    /// is stored before anything that it sends can count.
    ///
    /// The address is needed when all nodes come back at new ones: they can agree on them only once a majority is
    /// connected. It is also needed by a node that was killed before its disk had the committed directory: it knows
    /// nobody, and must answer those that dial it.
    public func meet(_ peer: NodeID, at address: String, starts: StartHistory) {
        let known = PeerIncarnation(node: peer, address: address, start: starts.count, process: starts.process)
        guard peer != node, addressBook.insert(known) else { return }
        disk.batch.meet(known)
        guard membership.isRestored, let directory else { return }
        if directory.isFounded || !settings.broken.contains(.ignoreDialers) { followMembers(directory) }
    }

    func followMembers(_ directory: DirectoryState) { learnPeers(addressBook.addresses(in: directory, for: node)) }

    /// Sets the nodes to stay connected to. The shell calls it for a joining node, which has no directory yet.
    public func learnPeers(_ addresses: [EngineOutputs.PeerAddress]) {
        let others = addresses.filter { $0.node != node && !lineage.contains($0.node) }
        for address in others { peers.add(address.node) }
        if addressBook.update(others) { outputs.peers = others }
    }
}
