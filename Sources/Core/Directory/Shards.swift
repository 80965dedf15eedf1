package import HoldfastPrimitives

/// A kind of entity and its shards. Their number is set when the kind is registered, and only a restore multiplies it.
package struct KindRecord: Hashable, Codable, Sendable {
    package var name: String
    /// 1…`Limits.shardsPerKindMax`.
    package var shards: Int
    /// Replicas wanted per shard; fewer while the cluster has fewer nodes.
    package var replication: Int
    /// Shard `n` is group `firstGroup + n`.
    package var firstGroup: GroupID
    /// The numbers of shards that it had before restores multiplied them, ascending; nil if none did.
    package var formerShards: [Int]?
    /// True or nil, so that the JSON of other kinds has no such field.
    private var tagged: Bool?

    /// Whether ids with the same tag are in the same shard, as atomic requests require.
    package var isTagged: Bool {
        get { tagged == true }
        set { tagged = newValue ? true : nil }
    }

    package var sharding: Sharding { Sharding(shards: shards, isTagged: isTagged) }

    package init(name: String, shards: Int, replication: Int, firstGroup: GroupID) {
        self.name = name
        self.shards = shards
        self.replication = replication
        self.firstGroup = firstGroup
    }

    /// Whether a program may ask for this number of shards: the kind has it, or had it before a restore.
    package func accepts(shards count: Int) -> Bool { count == shards || formerShards?.contains(count) == true }

    /// The number of the shard that contains `entity`. Part of the disk format: never change it.
    package func shard(of entity: [UInt8]) -> Int { sharding.shard(of: entity) }

    /// The group that replicates the shard that contains `entity`.
    package func group(of entity: [UInt8]) -> GroupID {
        GroupID(firstGroup.rawValue + UInt32(shard(of: entity)))
    }
}

/// A shard: where its replicas should be, who should lead it, and which members its group last reported.
package struct ShardRecord: Hashable, Codable, Sendable {
    package var group: GroupID
    package var kind: String
    package var number: Int
    /// The group's first voters, with which every replica's log starts. Sorted.
    package var initialVoters: [NodeID]
    /// The nodes that should have replicas. Sorted; never empty.
    package var replicas: [NodeID]
    /// The node that should lead: one of `replicas`, chosen by the planner so that leaders are spread evenly.
    package var preferredLeader: NodeID?
    /// The leader that an operator chose; the planner keeps it while that node is up.
    package var pinnedLeader: NodeID?
    /// The newest committed configuration that the group's leader reported. At most one change behind the group's own.
    package var reported: ReportedConfiguration

    /// `counter/7`
    package var name: String { "\(kind)/\(number)" }

    var placement: ShardPlacement {
        ShardPlacement(
            group: group, replicas: replicas, preferredLeader: preferredLeader, pinnedLeader: pinnedLeader)
    }

    var unpinned: ShardPlacement { ShardPlacement(group: group, replicas: replicas, preferredLeader: preferredLeader) }
}

/// A group's members as of one entry of its log.
package struct ReportedConfiguration: Hashable, Codable, Sendable {
    package var group: GroupID
    /// The index of the configuration entry; 0 for the group's first one.
    package var index: LogIndex
    /// Sorted.
    package var voters: [NodeID]
    /// Sorted.
    package var learners: [NodeID]

    package init(group: GroupID, index: LogIndex, voters: [NodeID], learners: [NodeID] = []) {
        self.group = group
        self.index = index
        self.voters = voters
        self.learners = learners
    }

    package func contains(_ node: NodeID) -> Bool { voters.contains(node) || learners.contains(node) }
}

/// Where a shard's replicas should be.
package struct ShardPlacement: Hashable, Codable, Sendable {
    package var group: GroupID
    /// Sorted.
    package var replicas: [NodeID]
    package var preferredLeader: NodeID?
    package var pinnedLeader: NodeID?

    package init(
        group: GroupID, replicas: [NodeID], preferredLeader: NodeID?, pinnedLeader: NodeID? = nil
    ) {
        self.group = group
        self.replicas = replicas
        self.preferredLeader = preferredLeader
        self.pinnedLeader = pinnedLeader
    }
}

extension DirectoryState {
    /// The replicas of a shard unless the kind specifies another number.
    static let replicationDefault = 3
    static let replicationRange = 1...7

    func registerKind(
        _ name: String, shards count: Int, replication: Int?, runs: (NodeID) -> Bool
    ) throws(DirectoryRefusal) -> [DirectoryEvent] {
        try Names.checkKind(name)
        guard (1...Limits.shardsPerKindMax).contains(count) else {
            throw DirectoryRefusal(
                .shardCountOutOfRange,
                "'\(name)' cannot have \(count) shards; a kind has 1 to \(Limits.shardsPerKindMax)")
        }
        let copies = replication ?? Self.replicationDefault
        guard Self.replicationRange.contains(copies) else {
            throw DirectoryRefusal(
                .replicationOutOfRange,
                "'\(name)' cannot have \(copies) replicas a shard; \(Self.replicationRange.lowerBound) to \(Self.replicationRange.upperBound) are possible"
            )
        }
        if let known = kind(name) {
            guard known.accepts(shards: count) else {
                throw DirectoryRefusal(
                    .shardCountFixed,
                    "'\(name)' has \(known.shards) shards, not \(count); ask for \(known.shards), use another kind, or multiply them with `journal restore --shards`"
                )
            }
            guard replication == nil || replication == known.replication else {
                throw DirectoryRefusal(
                    .replicationOutOfRange,
                    "'\(name)' was registered with \(known.replication) replicas a shard, not \(copies)")
            }
            return []
        }
        let voters = try firstVoters(
            of: KindRecord(name: name, shards: count, replication: copies, firstGroup: nextGroup), runs: runs)
        return [
            .kindRegistered(
                name: name, shards: count, replication: copies, firstGroup: nextGroup, voters: voters)
        ]
    }

    func place(_ placements: [ShardPlacement]) throws(DirectoryRefusal) -> [DirectoryEvent] {
        var changed: [ShardPlacement] = []
        for var placement in placements {
            guard let shard = shard(placement.group) else { throw .unknownShard("group \(placement.group)") }
            placement.replicas = try checkedNodes(placement.replicas, of: shard.name)
            if let leader = placement.preferredLeader, !placement.replicas.contains(leader) {
                throw DirectoryRefusal(
                    .malformedPlacement, "node \(leader) is to lead \(shard.name) and has no replica of it")
            }
            // An operator has moved the shard meanwhile, so the planner must decide again.
            guard placement.pinnedLeader == shard.pinnedLeader else { continue }
            if placement != shard.placement { changed.append(placement) }
        }
        return changed.isEmpty ? [] : [.shardsPlaced(placements: changed)]
    }

    func report(_ configurations: [ReportedConfiguration]) throws(DirectoryRefusal) -> [DirectoryEvent] {
        var newer: [ReportedConfiguration] = []
        for var configuration in configurations {
            guard let shard = shard(configuration.group) else {
                throw .unknownShard("group \(configuration.group)")
            }
            guard !configuration.voters.isEmpty else {
                throw DirectoryRefusal(.malformedPlacement, "\(shard.name) is reported without voters")
            }
            configuration.voters.sort()
            configuration.learners.sort()
            if configuration.index > shard.reported.index { newer.append(configuration) }
        }
        return newer.isEmpty ? [] : [.configurationsReported(configurations: newer)]
    }

    func move(_ group: GroupID, to node: NodeID) throws(DirectoryRefusal) -> [DirectoryEvent] {
        guard let shard = shard(group) else { throw .unknownShard("group \(group)") }
        guard let member = member(node) else { throw .unknownNode("\(node)") }
        guard member.status == .up else {
            throw DirectoryRefusal(
                .statusConflict, "\(shard.name) cannot move to node \(node), which is \(member.status.rawValue)")
        }
        var placement = shard.placement
        placement.preferredLeader = node
        placement.pinnedLeader = node
        if !placement.replicas.contains(node) {
            if placement.replicas.count >= wantedCount(of: shard), let given = replicaToGiveUp(of: shard) {
                placement.replicas.removeAll { $0 == given }
            }
            placement.replicas.append(node)
            placement.replicas.sort()
        }
        return placement == shard.placement ? [] : [.shardsPlaced(placements: [placement])]
    }

    func unpin(_ group: GroupID) throws(DirectoryRefusal) -> [DirectoryEvent] {
        guard let shard = shard(group) else { throw .unknownShard("group \(group)") }
        return shard.pinnedLeader == nil ? [] : [.shardsPlaced(placements: [shard.unpinned])]
    }

    private func wantedCount(of shard: ShardRecord) -> Int {
        let hosts = members.count(where: \.status.isActive)
        return min(kind(shard.kind)?.replication ?? Self.replicationDefault, hosts)
    }

    /// The replica that a node chosen by an operator replaces: one that is not up, else the one on the fullest node.
    private func replicaToGiveUp(of shard: ShardRecord) -> NodeID? {
        var loads = Array(repeating: 0, count: members.count)
        for node in shards.lazy.flatMap(\.replicas) { loads[node.slot] += 1 }
        return shard.replicas.max { left, right in
            let leftUp = member(left)?.status == .up
            let rightUp = member(right)?.status == .up
            if leftUp != rightUp { return leftUp }
            return (loads[left.slot], left) < (loads[right.slot], right)
        }
    }

}

extension NodeID {
    /// The node's index in arrays by member. Ids are 1, 2, 3 …, and members are never deleted.
    var slot: Int { Int(rawValue) - 1 }
}

extension DirectoryState {
    /// The first replicas of a new kind by the planner's rules, on nodes that are up; each shard's preferred leader first.
    ///
    /// - Throws: `.noNodeUp`, or `.tooManyShards` when a node would get more than `Limits.groupsPerNodeMax` groups.
    private func firstVoters(of kind: KindRecord, runs: (NodeID) -> Bool) throws(DirectoryRefusal) -> [[NodeID]] {
        guard !membersUp.isEmpty else {
            throw DirectoryRefusal(.noNodeUp, "no node is up that could hold the shards; try again when one is")
        }
        var settings = PlanSettings()
        settings.placementsMax = .max
        // During a rolling update only some nodes run the new kind: the others get replicas once they do.
        let isRun = membersUp.contains { runs($0.id) }
        let nodes = members.map { member in
            let report = NodeHealth(
                node: member.id, silence: member.status == .up ? .zero : settings.replaceAfterSpan,
                reachableFor: settings.steadyAfter, kinds: isRun && !runs(member.id) ? Set(kinds.map(\.name)) : nil)
            return NodeView(member, report, settings)
        }
        var next = self
        next.applyKind(kind, Array(repeating: [], count: kind.shards))
        var replicas = ReplicaPlan(next, nodes, settings)
        replicas.placeNewKind()
        // Every node also has the directory's group.
        if let fullest = members.map({ replicas.counts.total($0.id) }).max(), fullest + 1 > Limits.groupsPerNodeMax {
            throw DirectoryRefusal(
                .tooManyShards,
                "with these shards a node would have \(fullest + 1) groups, \(Limits.groupsPerNodeMax) is the most; register fewer shards or add nodes"
            )
        }
        var owners = OwnerPlan(next, replicas.replicas, nodes, settings)
        owners.evenOut(only: kinds.count)
        return kind.offsets.map { offset in
            let (voters, owner) = (replicas.replicas[offset], owners.owners[offset])
            return voters.filter { $0 == owner } + voters.filter { $0 != owner }
        }
    }
}
