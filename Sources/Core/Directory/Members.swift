package import HoldfastPrimitives

/// A node of the cluster. Removed members stay in the list, as their ids are never reused.
package struct Member: Hashable, Codable, Sendable {
    package var id: NodeID
    /// Unique among the members that are not removed, except that a repaired node has its predecessor's at once.
    package var name: String
    /// Where other nodes reach it, as of its newest start.
    package var address: NodeAddress
    /// The UUID of its journal file.
    package var file: UniqueID
    /// How often a node has opened that file. A start that does not raise it comes from an old copy of the file.
    package var startCounter: UInt64
    /// Random for each process: distinguishes a repeated message about one start from another start of a copied folder.
    package var process: UniqueID
    package var status: MemberStatus
    /// As of its newest start; nil if it has none.
    package var zone: Zone?

    package init(
        id: NodeID, name: String, address: NodeAddress, file: UniqueID, startCounter: UInt64, process: UniqueID,
        status: MemberStatus
    ) {
        self.id = id
        self.name = name
        self.address = address
        self.file = file
        self.startCounter = startCounter
        self.process = process
        self.status = status
    }
}

public enum MemberStatus: String, Hashable, Codable, Sendable, CaseIterable {
    /// Has an id, but the coordinator has no message from it yet.
    case joining
    case up
    /// Is being emptied, then removed. It may be dead.
    case leaving
    /// Silent for longer than `PlanSettings.downAfter`. It keeps its replicas until a spare takes over.
    case down
    /// Has no replicas and never returns; its file is refused.
    case removed

    /// Whether the node has joined and is not leaving, so that it counts as a host of replicas.
    var isActive: Bool { self == .up || self == .down }
}

extension [Member] {
    /// The one that a name means. A repaired node takes it over when its predecessor begins to leave.
    package func named(_ name: String) -> Member? {
        let namesakes = filter { $0.name == name && $0.status != .removed }
        return namesakes.first { $0.status.isActive } ?? namesakes.last
    }
}

/// A process with a journal that wants to join.
struct Arrival {
    var file: UniqueID
    var name = ""
    var address: NodeAddress
    var startCounter: UInt64
    var process: UniqueID
}

extension DirectoryState {
    func found(_ cluster: UniqueID, _ founder: Arrival) throws(DirectoryRefusal) -> [DirectoryEvent] {
        if isFounded {
            if self.cluster == cluster, member(file: founder.file)?.id == NodeID(1) { return [] }
            throw DirectoryRefusal(.alreadyFounded, "this directory already belongs to cluster \(self.cluster)")
        }
        guard cluster != .zero else {
            throw DirectoryRefusal(.alreadyFounded, "a cluster is founded under a UUID of its own, not under zeros")
        }
        // The founder is up at once, as there is no coordinator yet.
        return [
            .clusterFounded(cluster: cluster), try joined(founder), .statusChanged(node: nextNode, status: .up),
        ]
    }

    func join(_ arrival: Arrival) throws(DirectoryRefusal) -> [DirectoryEvent] {
        // A node asks again if the answer was lost, or if it crashed before it stored its id.
        if let member = member(file: arrival.file) { return try started(member.id, arrival) }
        let present = members.count { $0.status != .removed }
        guard present < Limits.nodesMax else {
            throw DirectoryRefusal(
                .tooManyNodes,
                "the cluster has \(present) nodes, and \(Limits.nodesMax) is the most; remove one first")
        }
        return [try joined(arrival)]
    }

    private func joined(_ arrival: Arrival) throws(DirectoryRefusal) -> DirectoryEvent {
        .memberJoined(
            node: nextNode, name: try name(for: arrival), address: arrival.address, file: arrival.file,
            startCounter: arrival.startCounter, process: arrival.process)
    }

    private func name(for arrival: Arrival) throws(DirectoryRefusal) -> String {
        if arrival.name.isEmpty {
            // Another node may already have this name.
            var name = "node-\(nextNode)"
            while members.named(name) != nil { name += "x" }
            return name
        }
        try Names.checkNode(arrival.name)
        if let other = members.named(arrival.name) {
            throw DirectoryRefusal(
                .nameTaken,
                "the name '\(arrival.name)' belongs to node \(other.id) at \(other.address); choose another, or first run `holdfast cluster remove \(other.id)` if that node is lost"
            )
        }
        return arrival.name
    }

    /// The events of a `join`, with the name of the member that the new node replaces, unless a third has that by now.
    package func naming(_ events: [DirectoryEvent], after predecessor: NodeID) -> [DirectoryEvent] {
        guard let old = member(predecessor), old.status != .removed || members.named(old.name) == nil,
            events.count == 1,
            case .memberJoined(let node, _, let address, let file, let start, let process) = events[0]
        else { return events }
        return [
            .memberJoined(
                node: node, name: old.name, address: address, file: file, startCounter: start, process: process)
        ]
    }

    func started(_ node: NodeID, _ arrival: Arrival) throws(DirectoryRefusal) -> [DirectoryEvent] {
        guard let member = member(node) else { throw .unknownNode("\(node)") }
        guard member.file == arrival.file else {
            throw DirectoryRefusal(
                .otherFile,
                "node \(node) has the journal \(member.file), not \(arrival.file); start with an empty data directory to join as a new node"
            )
        }
        guard member.status != .removed else {
            throw DirectoryRefusal(
                .removedNode,
                "node \(node) was removed from the cluster, and the cluster went on without it; start with an empty data directory to join as a new node"
            )
        }
        let isSameStart = member.startCounter == arrival.startCounter && member.process == arrival.process
        if isSameStart && member.address == arrival.address { return [] }
        guard isSameStart || arrival.startCounter > member.startCounter else {
            throw DirectoryRefusal(
                .staleJournal,
                "node \(node) has started \(member.startCounter) times as far as the cluster knows, this journal counts \(arrival.startCounter): it is an older copy, or two processes run on copies of one data directory. Start on the newest copy; if it is lost, `holdfast node repair`, with the node's options and a --seed, sets this one aside and joins again"
            )
        }
        return [
            .memberStarted(
                node: node, startCounter: arrival.startCounter, process: arrival.process, address: arrival.address)
        ]
    }

    func setStatus(_ node: NodeID, _ status: MemberStatus) throws(DirectoryRefusal) -> [DirectoryEvent] {
        guard let member = member(node) else { throw .unknownNode("\(node)") }
        switch (member.status, status) {
        case let (old, new) where old == new: return []
        case (.joining, .up), (.up, .down), (.down, .up): break
        case (.leaving, .removed): try checkEmpty(node)
        default:
            throw DirectoryRefusal(
                .statusConflict, "node \(node) is \(member.status.rawValue) and cannot become \(status.rawValue)")
        }
        return [.statusChanged(node: node, status: status)]
    }

    /// A removed node must not be in any configuration, as its vote would be missing.
    private func checkEmpty(_ node: NodeID) throws(DirectoryRefusal) {
        if let shard = shards.first(where: { $0.replicas.contains(node) || $0.reported.contains(node) }) {
            throw DirectoryRefusal(.notEmpty, "node \(node) still has a replica of \(shard.name)")
        }
        if directoryVoters.contains(node) {
            throw DirectoryRefusal(.notEmpty, "node \(node) is still a voter of the directory")
        }
    }

    func remove(_ node: NodeID) throws(DirectoryRefusal) -> [DirectoryEvent] {
        guard let member = member(node) else { throw .unknownNode("\(node)") }
        if member.status == .leaving || member.status == .removed { return [] }
        guard members.contains(where: { $0.id != node && $0.status == .up }) else {
            throw DirectoryRefusal(
                .lastNode, "node \(node) cannot be removed: no other node is up that could take over its replicas")
        }
        let unpinned = shards.filter { $0.pinnedLeader == node }.map(\.unpinned)
        let leaving = DirectoryEvent.statusChanged(node: node, status: .leaving)
        return unpinned.isEmpty ? [leaving] : [leaving, .shardsPlaced(placements: unpinned)]
    }

    func setDirectoryVoters(_ voters: [NodeID]) throws(DirectoryRefusal) -> [DirectoryEvent] {
        let voters = try checkedNodes(voters, of: "the directory")
        return voters == directoryVoters ? [] : [.directoryVotersChanged(voters: voters)]
    }

    /// `nodes` sorted, if each is a member and occurs once.
    func checkedNodes(_ nodes: [NodeID], of what: String) throws(DirectoryRefusal) -> [NodeID] {
        let sorted = nodes.sorted()
        guard !sorted.isEmpty else { throw DirectoryRefusal(.malformedPlacement, "\(what) is left without a node") }
        for (offset, node) in sorted.enumerated() {
            guard let member = member(node), member.status != .removed else { throw .unknownNode("\(node)") }
            guard offset == 0 || sorted[offset - 1] != node else {
                throw DirectoryRefusal(.malformedPlacement, "node \(node) occurs twice among the nodes of \(what)")
            }
        }
        return sorted
    }

    func finalizeFormat(_ floor: UInt32) throws(DirectoryRefusal) -> [DirectoryEvent] {
        if floor <= formatFloor { return [] }
        guard floor <= FormatVersion.newest else {
            throw DirectoryRefusal(
                .unknownFormat, "this program knows formats up to \(FormatVersion.newest), not \(floor)")
        }
        return [.formatFinalized(floor: floor)]
    }

    /// The most handlers that can be paused.
    private static let pausedEffectsMax = 256

    func pauseEffects(_ handler: String) throws(DirectoryRefusal) -> [DirectoryEvent] {
        guard !pausedEffects.contains(handler) else { return [] }
        guard (1...64).contains(handler.utf8.count) else {
            throw DirectoryRefusal(.malformedName, "the name of an effect's handler has 1 to 64 bytes")
        }
        guard pausedEffects.count < Self.pausedEffectsMax else {
            throw DirectoryRefusal(
                .malformedName, "\(pausedEffects.count) handlers are paused, and no more can be; resume one first")
        }
        return [.effectsPaused(handler: handler)]
    }
}
