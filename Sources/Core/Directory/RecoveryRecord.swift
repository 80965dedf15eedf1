package import HoldfastPrimitives

/// A recovery from a lost majority: the nodes that it gives up, and the groups that continue with new members.
package struct RecoveryRecord: Hashable, Codable, Sendable {
    /// The nodes that this recovery and all earlier ones gave up. Sorted. Only nodes of equal lineage work together.
    package var lineage: [NodeID]
    /// See `Term.epoch`.
    package var epoch: UInt64
    /// Sorted by group. The directory is always the first, as it must append this record without an election.
    package var takeovers: [Takeover]

    package init(lineage: [NodeID], epoch: UInt64, takeovers: [Takeover]) {
        self.lineage = lineage
        self.epoch = epoch
        self.takeovers = takeovers
    }
}

/// How one group continues after a recovery.
package struct Takeover: Hashable, Codable, Sendable {
    package var group: GroupID
    /// The node whose log becomes the group's.
    package var node: NodeID
    /// The last entry that a remaining node knows to be committed.
    package var committed: LogIndex
    /// The end of that log; 0 if nothing of the group is left.
    package var kept: LogIndex
    /// Whether a majority of the old voters remains, so that no committed entry is lost.
    package var isComplete: Bool
    /// The new members. Sorted.
    package var voters: [NodeID]
    package var learners: [NodeID]

    package init(
        group: GroupID, node: NodeID, committed: LogIndex, kept: LogIndex, isComplete: Bool, voters: [NodeID],
        learners: [NodeID]
    ) {
        self.group = group
        self.node = node
        self.committed = committed
        self.kept = kept
        self.isComplete = isComplete
        self.voters = voters
        self.learners = learners
    }
}

extension DirectoryState {
    /// The nodes that recoveries have given up. Sorted.
    package var lineage: [NodeID] { recoveries.last?.lineage ?? [] }

    /// The events that carry out a recovery; nil if it does not fit this directory.
    package func events(of recovery: RecoveryRecord) -> [DirectoryEvent]? {
        let remaining = Set(members.filter { $0.status != .removed }.map(\.id)).subtracting(recovery.lineage)
        let fits = recovery.takeovers.allSatisfy { takeover in
            let nodes = takeover.voters + takeover.learners
            return (takeover.group == .directory || shard(takeover.group) != nil) && takeover.kept.rawValue < 1 << 62
                && takeover.voters.contains(takeover.node) && remaining.intersection(nodes).count == nodes.count
        }
        guard fits, let last = recovery.lineage.last, last.slot < members.count + Limits.lostNodesMax,
            let address = try? NodeAddress("unknown:1")
        else { return nil }
        var events: [DirectoryEvent] = []
        // These joined in entries that are lost. Shards may name them, so no other node may get their numbers.
        for node in stride(from: nextNode.rawValue, through: last.rawValue, by: 1).map(NodeID.init(_:)) {
            events += [
                .memberJoined(
                    node: node, name: "node-\(node)", address: address, file: .zero, startCounter: 0, process: .zero),
                .statusChanged(node: node, status: .removed),
            ]
        }
        events.append(.recovered(recovery: recovery))
        // That event unpins every shard that is taken over, and its meaning is fixed by the logs that contain it.
        let pins = recovery.takeovers.compactMap { takeover -> ShardPlacement? in
            guard let pinned = shard(takeover.group)?.pinnedLeader, remaining.contains(pinned) else { return nil }
            return ShardPlacement(
                group: takeover.group, replicas: Set(takeover.voters + takeover.learners + [pinned]).sorted(),
                preferredLeader: takeover.node, pinnedLeader: pinned)
        }
        return pins.isEmpty ? events : events + [.shardsPlaced(placements: pins)]
    }

    /// The lost nodes leave like removed ones, so the planner replaces their replicas in all shards.
    mutating func apply(_ recovery: RecoveryRecord) {
        recoveries.append(recovery)
        for offset in recovery.lineage.compactMap(memberOffset) where members[offset].status != .removed {
            members[offset].status = .leaving
        }
        for offset in shards.indices where shards[offset].pinnedLeader.map(recovery.lineage.contains) == true {
            shards[offset].pinnedLeader = nil
        }
        for takeover in recovery.takeovers {
            guard let offset = shardOffset(takeover.group) else {
                directoryVoters = takeover.voters
                continue
            }
            // A first voter that has no replica yet must not begin the shard again.
            shards[offset].initialVoters = []
            shards[offset].replicas = (takeover.voters + takeover.learners).sorted()
            shards[offset].preferredLeader = takeover.node
            shards[offset].pinnedLeader = nil
            // The index may go back: the directory may know members from entries that are lost.
            shards[offset].reported = ReportedConfiguration(
                group: takeover.group, index: takeover.kept.next, voters: takeover.voters, learners: takeover.learners)
        }
    }
}

extension [RecoveryRecord] {
    /// The epoch of each group's newest takeover.
    package var epochs: [GroupID: UInt64] {
        Dictionary(flatMap { record in record.takeovers.map { ($0.group, record.epoch) } }) { $1 }
    }
}
